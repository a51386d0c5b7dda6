//! What the test kit, the command and this repository's tests need of the crate's inside.
//!
//! Nothing here is part of the public API, and any version can change it. That is why the kit and
//! the command depend on exactly their own version of the crate.

use std::sync::LazyLock;

pub use crate::error::{HANDLER_FAILED, OwnerKind, SuspectCondition};
#[cfg(feature = "sqs-visibility")]
pub use crate::json::differences;
pub use crate::message::steps::{MAX_RESULT_BYTES, StepTimes, hashed_step_name};
pub use crate::protocol::answer::{
    Cancellation, ClaimAnswer, CommitAnswer, Failure, GroupAnswer, RecordView, ReleaseAnswer,
    SetupFault, StepAnswer, StoreError, WriteResult,
};
pub use crate::protocol::fingerprint::{Chosen, Fingerprint};
pub use crate::protocol::record::{FencingToken, Lease, Moment, Record, Status, StepResults};
pub use crate::protocol::refusal::Refusal;
pub use crate::protocol::request::{
    ClaimRequest, ClaimedSteps, CommitRequest, Completion, CompletionCondition, GroupRequest,
    ReleaseRequest, StepRequest,
};
pub use crate::protocol::{machine, record_id};
pub use crate::sending::sweep_note::SweepNote;
#[cfg(feature = "sqs-visibility")]
pub use crate::sources::sqs::received::to_lambda_record;
use crate::store::AttributeNames;
pub use crate::store::interface::Store;
pub use crate::transaction::convert::{from_item, to_item};
pub use crate::transaction::expression;
pub use crate::transaction::failed_condition::evaluator::condition_holds;
use crate::transaction::item::Item;
pub use crate::transaction::limits::check_write;

/// Parses an item that has the default names of attributes.
pub fn read_record(item: &Item) -> RecordView {
    static NAMES: LazyLock<AttributeNames> = LazyLock::new(AttributeNames::default);
    NAMES.read(item)
}
