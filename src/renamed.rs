//! Deprecated names, so that programs written for earlier versions still compile. They are hidden
//! from the documentation, and most of them only forward to the new name.

use std::time::Duration;

use crate::error::{Error, ErrorKind, TransactionError};
use crate::idempotency::IdempotencyBuilder;
use crate::message::{Delivery, Message};
#[cfg(feature = "sqs")]
use crate::sources::sqs::SqsService;
use crate::store::{
    ClaimRequest, Completion, DynamoDbStore, Record, RecordView, Refusal, ReleaseRequest,
};
use crate::transaction::Transaction;

#[doc(hidden)]
#[deprecated(since = "0.1.0", note = "renamed to `RecordView`")]
pub type Seen = RecordView;

/// Defines the deprecated method `$old`, which calls the method `$new`.
macro_rules! renamed {
    ($note:literal, $old:ident = $new:ident($self:ty $(, $argument:ident: $kind:ty)?) -> $result:ty) => {
        #[doc(hidden)]
        #[deprecated(since = "0.1.0", note = $note)]
        #[allow(missing_docs, reason = "the new name has docs")]
        pub fn $old(self: $self $(, $argument: $kind)?) -> $result {
            self.$new($($argument)?)
        }
    };
}

impl IdempotencyBuilder {
    renamed!("renamed to `cache_completed`", remember_completed = cache_completed(Self, keys: usize) -> Self);
    renamed!("renamed to `min_lease`", lease_at_least = min_lease(Self, duration: Duration) -> Self);
    renamed!("renamed to `max_commit_reserve`", commit_reserve = max_commit_reserve(Self, duration: Duration) -> Self);
    renamed!("renamed to `max_retry_time`", retry_for = max_retry_time(Self, duration: Duration) -> Self);
    renamed!("renamed to `fallback_deadline`", default_time = fallback_deadline(Self, duration: Duration) -> Self);
}

#[cfg(feature = "sqs")]
impl<B> SqsService<B> {
    renamed!("renamed to `group`", group_commits = group(Self, linger: Duration) -> Self);
    renamed!("renamed to `skip_if`", skip = skip_if(Self, rule: impl Fn(&Delivery) -> bool + Send + Sync + 'static) -> Self);
}

impl<R> Transaction<R> {
    renamed!("renamed to `or_else`", otherwise = or_else(Self, alternative: Transaction<R>) -> Self);
    renamed!("renamed to `validate`", check = validate(&Self) -> Result<(), TransactionError>);
}

impl ClaimRequest {
    renamed!("renamed to `classify_refusal`", refused_by = classify_refusal(&Self, record: &Record) -> Refusal);
}

impl Completion {
    renamed!("renamed to `classify_refusal`", refused_by = classify_refusal(&Self, record: &Record) -> Refusal);
}

impl ReleaseRequest {
    renamed!("renamed to `classify_refusal`", refused_by = classify_refusal(&Self, record: &Record) -> Refusal);
}

#[doc(hidden)]
#[allow(non_upper_case_globals, reason = "it was a variant")]
impl Refusal {
    #[deprecated(since = "0.1.0", note = "renamed to `AlreadyApplied`")]
    pub const Landed: Self = Self::AlreadyApplied;
}

#[doc(hidden)]
impl DynamoDbStore {
    #[deprecated(since = "0.1.0", note = "renamed to `REQUIRED_IAM_ACTIONS`")]
    pub const ACTIONS: [&'static str; 4] = Self::REQUIRED_IAM_ACTIONS;

    #[deprecated(
        since = "0.1.0",
        note = "the SDK makes one attempt, and the protocol decides about the next"
    )]
    #[must_use]
    pub fn attempts(self, _: u32) -> Self {
        self
    }
}

impl<B> Message<B> {
    #[doc(hidden)]
    #[deprecated(since = "0.1.0", note = "use `Message::from_source`")]
    #[must_use]
    pub fn with_delivery(self, delivery: Delivery) -> Self {
        let attempt = self.attempt().clone();
        Self::for_attempt(self.body, delivery, attempt)
    }
}

/// Defines deprecated methods of `Error`, each of which says whether the error has one of the
/// listed kinds.
macro_rules! kinds {
    ($($old:ident: $($kind:ident)|+;)*) => {
        #[doc(hidden)]
        #[allow(missing_docs, reason = "`ErrorKind` has docs")]
        impl Error {
            $(#[deprecated(since = "0.1.0", note = "compare `Error::kind`")]
            pub fn $old(&self) -> bool {
                matches!(self.kind(), $(ErrorKind::$kind)|+)
            })*
        }
    };
}

kinds! {
    is_configuration: Configuration;
    is_event: Event | Undone;
    is_key: MissingKey | InvalidKey;
    is_decode: Decode;
    is_handler: Handler | PermanentHandler;
    is_permanent: PermanentHandler;
    is_panic: Panic;
    is_deadline: Deadline;
    is_lease_lost: LeaseLost;
    is_condition: Condition;
    is_commit: Commit;
    is_store: Store;
}
