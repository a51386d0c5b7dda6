//! Sends messages to SQS.
//!
//! `outbox` sends the messages that handlers commit together with their writes. `entries` has the
//! limits of SQS's batch requests and reads their answers, for both the outbox and `SqsRetries`.

pub(crate) mod entries;
#[cfg(feature = "outbox")]
pub(crate) mod outbox;
