//! The protocol for one key: its record, the requests about the record, and what their answers
//! mean.
//!
//! Nothing here does I/O. The `machine` decides what an attempt does next, the engine performs that
//! action, and a store turns the requests into those of its database. `docs/design.md` has the
//! invariants.

pub(crate) mod answer;
pub(crate) mod cancellation;
pub(crate) mod claim;
pub(crate) mod fingerprint;
pub(crate) mod hash;
pub mod machine;
pub(crate) mod owner;
pub(crate) mod record;
#[doc(hidden)]
pub mod record_id;
pub(crate) mod refusal;
pub(crate) mod request;
pub(crate) mod retention;
pub(crate) mod verdict;
