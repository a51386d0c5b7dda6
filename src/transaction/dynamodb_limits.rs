//! DynamoDB's [limits] for a transaction, and the room that they leave next to an idempotency
//! record.
//!
//! [limits]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Constraints.html

pub(crate) const MAX_ACTIONS: usize = 100;
pub(super) const MAX_WRITES: usize = MAX_ACTIONS - 1;
pub(crate) const MAX_TRANSACTION_BYTES: usize = 4 * 1024 * 1024;
pub(super) const MAX_ITEM_BYTES: usize = 400 * 1024;
pub(crate) const MAX_EXPRESSION_BYTES: usize = 4096;
/// The most operators and functions in one expression.
pub(crate) const MAX_OPERATORS: usize = 300;
pub(super) const MAX_PLACEHOLDER_BYTES: usize = 255;

/// An upper bound of the size of an idempotency record without its result. It covers the attribute
/// names, the key, the token that identifies the attempt, the fingerprint and the timestamps.
pub(crate) const RECORD_OVERHEAD_BYTES: usize = 2 * 1024;

/// A lower bound of the size of an idempotency record without its result. It assumes attribute
/// names of one letter, the shortest key, the status, a token and one timestamp.
const MIN_RECORD_BYTES: usize = 48;

pub(super) const MAX_RESULT_BYTES: usize = MAX_ITEM_BYTES - MIN_RECORD_BYTES;
