//! The answers that a store gives to each request, and the classes of its failures.
//!
//! A store maps every response of its database to one of these values. What matters most is whether
//! a failed request may have been applied: see [`Failure`].

use std::error::Error as StdError;
use std::fmt;

use super::record::Record;
use crate::transaction::item::Item;
use crate::transaction::write::Write;

/// The answer to a claim.
#[derive(Debug)]
#[non_exhaustive]
pub enum ClaimAnswer {
    /// The key is taken for this attempt.
    Claimed,
    /// The key is taken for this attempt, from an earlier attempt that did not finish before its
    /// lease ended. A store that can't tell answers [`Claimed`](Self::Claimed).
    TookOver,
    /// The key is taken for an attempt with steps. This is the record after the claim, with any
    /// results of steps that earlier attempts have saved.
    Continued(Record),
    /// The condition failed, because of this record.
    Refused(RecordView),
    /// The request failed.
    Failed(StoreError),
}

/// The answer to a commit.
#[derive(Debug)]
#[non_exhaustive]
pub enum CommitAnswer {
    /// Everything is written.
    Committed,
    /// The record is not in progress under this token. Nothing was written.
    RecordRefused(RecordView),
    /// The commit was canceled, but not by the record's condition. Nothing was written.
    Canceled(Cancellation),
    /// The request can never succeed. Nothing was written.
    Impossible {
        /// The position of the write that is to blame, if the store names one.
        write: Option<usize>,
        /// The store's error.
        error: StoreError,
    },
    /// The client token was used before by another request.
    TokenReused(StoreError),
    /// The request failed.
    Failed(StoreError),
}

/// What a store says about each write of a canceled commit.
#[derive(Debug)]
pub struct Cancellation {
    /// Why the record's write was invalid or was not evaluated, if it was.
    pub record: Option<StoreError>,
    /// The results of the handler's writes, in their order. A write without a result has passed.
    pub writes: Vec<WriteResult>,
}

/// The result of one write in a canceled commit.
pub enum WriteResult {
    /// The write did not cause the cancellation.
    Passed,
    /// Its condition is false. The stored item is there if it exists and the write has asked for it.
    False(Option<Item>),
    /// It is invalid ([`Failure::Rejected`]), its item is busy, or its reason is unknown.
    Failed(StoreError),
}

impl Cancellation {
    /// Returns the positions of the writes whose conditions are false.
    pub(crate) fn false_conditions(&self) -> Vec<usize> {
        let is_false = |(at, result)| matches!(result, &WriteResult::False(_)).then_some(at);
        self.writes
            .iter()
            .enumerate()
            .filter_map(is_false)
            .collect()
    }

    /// Returns whether a conflict or throttling has kept such a write from being evaluated.
    pub(super) fn is_busy(&self, writes: &[Write], is_wanted: fn(&Write) -> bool) -> bool {
        writes.iter().zip(&self.writes).any(|(write, result)| {
            is_wanted(write)
                && matches!(result, WriteResult::Failed(error) if error.failure.is_contention())
        })
    }

    /// Returns the error that a retry is least likely to fix, with the position of its write, or
    /// with `None` if it is the record's.
    pub(crate) fn into_error(self) -> Option<(Option<usize>, StoreError)> {
        let results = self.writes.into_iter().enumerate();
        let of_writes = results.filter_map(|(at, result)| match result {
            WriteResult::Failed(error) => Some((Some(at), error)),
            WriteResult::Passed | WriteResult::False(_) => None,
        });
        let of_record = self.record.map(|error| (None, error));
        let errors = of_record.into_iter().chain(of_writes);
        errors.min_by_key(|(_, error)| match error.failure {
            Failure::Rejected => 0,
            Failure::Conflict => 2,
            Failure::Throttled => 3,
            _ => 1,
        })
    }
}

/// Leaves out the stored item, which is a user's data.
impl fmt::Debug for WriteResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => f.write_str("Passed"),
            Self::False(_) => f.write_str("False"),
            Self::Failed(error) => write!(f, "{error:?}"),
        }
    }
}

/// The answer to a combined request with the commits of several messages.
#[derive(Debug)]
#[non_exhaustive]
pub enum GroupAnswer {
    /// Everything of every commit is written.
    Committed,
    /// Nothing was written, because some of the commits failed. There is one entry for each commit,
    /// in the request's order: its answer if it failed, and otherwise `None`.
    Canceled(Vec<Option<CommitAnswer>>),
    /// Nothing was written, and the store does not say which commits caused that.
    Undecided(StoreError),
    /// The request failed.
    Failed(StoreError),
}

/// The answer to the request that saves a step's result.
#[derive(Debug)]
#[non_exhaustive]
pub enum StepAnswer {
    /// The step's result is saved, by this request or by an earlier one. The value is the record
    /// after the request.
    Recorded(Record),
    /// The record is not in progress, or has been replaced since the step began. Nothing was saved.
    Refused(RecordView),
    /// The request failed.
    Failed(StoreError),
}

/// The answer to a release.
#[derive(Debug)]
#[non_exhaustive]
pub enum ReleaseAnswer {
    /// The key is free: the record is deleted, or its lease has ended.
    Released,
    /// The record is not in progress under this token. Nothing was deleted.
    Refused(RecordView),
    /// The request failed.
    Failed(StoreError),
}

/// What an answer shows of a record.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum RecordView {
    /// The record as it is.
    Record(Record),
    /// A record that this library did not write: the attribute that is wrong, and why.
    Unreadable(String),
    /// After a read, this means that no record exists. After a failed condition, it only means that
    /// the answer included no record.
    Nothing,
}

/// The meaning of a failed request for the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Failure {
    /// Nothing was written: another transaction on the same item is in flight.
    Conflict,
    /// Nothing was written: the store has throttled the request.
    Throttled,
    /// It may have been applied, or may still be: a timeout, a broken connection, a server error.
    Unknown,
    /// Nothing was written: the request certainly did not leave the process, because no one
    /// listened or there were no credentials yet.
    NotSent,
    /// Nothing was written: the signature or the session had expired when the request arrived, as
    /// after a freeze of the execution environment. A request that is signed anew can succeed.
    SignatureExpired,
    /// Nothing was written, and sending the request again can't help: the store rejects it, or it
    /// can't be made.
    Rejected,
    /// An answer that says nothing of what was written.
    Unclassified,
}

impl Failure {
    /// Returns whether the same request can succeed later.
    pub fn is_worth_retrying(self) -> bool {
        match self {
            Self::Conflict
            | Self::Throttled
            | Self::Unknown
            | Self::NotSent
            | Self::SignatureExpired => true,
            Self::Rejected | Self::Unclassified => false,
        }
    }

    /// Returns whether the request may have been applied, or may still be.
    pub fn may_have_landed(self) -> bool {
        match self {
            Self::Unknown | Self::Unclassified => true,
            Self::Conflict
            | Self::Throttled
            | Self::NotSent
            | Self::SignatureExpired
            | Self::Rejected => false,
        }
    }

    /// Returns whether other keys of the table are likely to fail too, if a request that touches
    /// only its record fails in this way.
    pub(crate) fn affects_whole_table(self) -> bool {
        match self {
            Self::Unknown | Self::NotSent | Self::SignatureExpired => true,
            Self::Conflict | Self::Throttled | Self::Rejected | Self::Unclassified => false,
        }
    }

    /// Returns whether the store is up and only busy with this key, or with its partition. Such a
    /// failure does not count as an outage of the store.
    pub(crate) fn is_contention(self) -> bool {
        matches!(self, Self::Conflict | Self::Throttled)
    }
}

/// A request to the store that failed.
pub struct StoreError {
    failure: Failure,
    message: String,
    fault: Option<SetupFault>,
    /// Whether the store has rejected the idempotency record, and not a write of the handler.
    concerns_record: bool,
    request_id: Option<Box<str>>,
    source: Option<Box<dyn StdError + Send + Sync>>,
}

/// A mistake in the setup of a caller. A function and the command need different advice on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetupFault {
    /// The store's message names the action that is denied.
    ActionDenied,
    /// The caller may not use the KMS key of the table.
    KmsKeyDenied,
    /// The store's message does not say what is denied.
    Denied,
    /// The credentials have expired, or are unknown.
    BadCredentials,
    /// The request does not have the key of its table.
    WrongKey,
}

impl SetupFault {
    /// Returns the advice, which continues a sentence.
    fn advice(self, whose: &str, actions: &str) -> String {
        match self {
            Self::ActionDenied => format!(
                "; allow {whose} role this action, and check that no other policy denies it, such as a \
                 VPC endpoint's policy"
            ),
            Self::KmsKeyDenied => format!(
                "; allow {whose} role kms:Decrypt on the KMS key that encrypts the table, in its policy \
                 and in the key's"
            ),
            Self::Denied => format!("; allow {whose} role dynamodb:{actions}"),
            Self::BadCredentials => format!(
                "; check where {whose} credentials come from: they have expired, or belong to another \
                 account or Region"
            ),
            // The advice depends on the table, so the error's message has it.
            Self::WrongKey => String::new(),
        }
    }
}

impl StoreError {
    /// Creates an error of this class.
    pub fn new(failure: Failure, message: impl Into<String>) -> Self {
        Self {
            failure,
            message: message.into(),
            fault: None,
            concerns_record: false,
            request_id: None,
            source: None,
        }
    }

    /// Creates the error of a request whose outcome is not known.
    pub fn unknown(message: impl Into<String>) -> Self {
        Self::new(Failure::Unknown, message)
    }

    /// Sets the underlying error.
    #[must_use]
    pub fn with_source(mut self, source: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        self.source = Some(source.into());
        self
    }

    pub(crate) fn with_fault(mut self, fault: Option<SetupFault>) -> Self {
        self.fault = fault;
        self
    }

    pub(crate) fn with_request_id(mut self, id: Option<&str>) -> Self {
        self.request_id = id.map(Box::from);
        self
    }

    pub(crate) fn about_record(mut self) -> Self {
        self.concerns_record = true;
        self
    }

    pub(crate) fn concerns_record(&self) -> bool {
        self.concerns_record
    }

    /// Returns the mistake in the caller's setup that the store's answer shows.
    pub fn fault(&self) -> Option<SetupFault> {
        self.fault
    }

    /// Returns the error's text, with advice for this caller. `whose` says whose role or credentials
    /// can be at fault, and `actions` lists the actions that the caller needs.
    pub fn describe(&self, whose: &str, actions: &str) -> String {
        let advice = self
            .fault
            .map_or_default(|fault| fault.advice(whose, actions));
        let id = self
            .request_id
            .as_ref()
            .map_or_default(|id| format!(" (request {id})"));
        format!("{}{advice}{id}", self.message)
    }

    /// Returns the class of the failure, which says whether the request may have been applied and
    /// whether a retry can help.
    pub fn failure(&self) -> Failure {
        self.failure
    }
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let actions =
            "PutItem, UpdateItem, DeleteItem, GetItem and ConditionCheckItem on its tables";
        f.write_str(&self.describe("the function's", actions))
    }
}

impl fmt::Debug for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.failure, crate::error::Chain(self))
    }
}

impl StdError for StoreError {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.source.as_deref().map(|source| source as _)
    }
}
