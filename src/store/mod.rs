//! The DynamoDB table in which idempotency records are kept, and the options for its layout.

mod dynamodb;
mod erased;
pub(crate) mod interface;

#[cfg(feature = "event")]
pub(crate) use self::dynamodb::TOKEN_ATTRIBUTE;
#[cfg(feature = "outbox")]
pub(crate) use self::dynamodb::classify::is_throttling;
pub(crate) use self::dynamodb::classify::read_error;
pub use self::dynamodb::{AttributeNames, DynamoDbStore, ResultFormat};
pub(crate) use self::erased::ErasedStore;
pub(crate) use self::interface::Store;
pub(crate) use crate::protocol::answer::{
    Cancellation, ClaimAnswer, CommitAnswer, Failure, GroupAnswer, RecordView, ReleaseAnswer,
    StepAnswer, StoreError, WriteResult,
};
pub(crate) use crate::protocol::record::{FencingToken, Record};
pub(crate) use crate::protocol::refusal::Refusal;
pub(crate) use crate::protocol::request::{
    ClaimRequest, ClaimedSteps, CommitRequest, Completion, CompletionCondition, GroupRequest,
    ReleaseRequest, StepRequest,
};
