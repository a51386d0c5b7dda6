//! The inputs and outputs of an attempt's state machine: what it waits for, the actions that it
//! asks the engine to perform, and the answers that it takes.

use crate::error::OwnerKind;
use crate::protocol::answer::Failure;
use crate::protocol::refusal::Refusal;

/// When an attempt claims its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mode {
    /// Before the handler runs. The commit then requires that the claim still holds.
    ClaimFirst,
    /// In the transaction of the commit.
    ClaimAtCommit,
    /// Never: there is no record, but a version guard keeps the writes from being applied twice.
    ByVersion,
    /// Never: there is no record, and nothing keeps the writes from being applied twice.
    Unprotected,
}

impl Mode {
    /// Returns whether an attempt in this mode writes an idempotency record.
    pub fn has_record(self) -> bool {
        matches!(self, Self::ClaimFirst | Self::ClaimAtCommit)
    }
}

/// The event that an attempt waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    /// The answer to its claim.
    Claiming,
    /// The answer to a consistent read.
    Reading(ReadFor),
    /// The handler.
    Handling,
    /// The answer to its commit.
    Committing,
    /// The answer to its release.
    Releasing,
    /// Nothing, because the attempt has ended.
    Ended,
}

/// Why the record is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReadFor {
    /// The claim was refused, and the answer showed no record.
    RefusedClaim,
    /// The message was received before, so the read checks whether it is done before the handler
    /// runs.
    Look,
    /// The commit was refused, and the answer showed no record.
    RefusedCommit,
    /// The handler or the commit failed in an attempt without a claim. The read checks whether the
    /// work is done all the same.
    Outcome,
    /// The release was refused, and the answer showed no record.
    RefusedRelease,
}

/// The next thing to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Next {
    /// Send the claim.
    Claim,
    /// Send a second claim, which replaces the record. The first claim of an attempt with steps
    /// only creates a record or keeps an unfinished one, so an expired record, for example, refuses
    /// it.
    ClaimAnew,
    /// Read the record with strong consistency.
    Read(ReadFor),
    /// Run the handler.
    Handle,
    /// Send a commit with these writes.
    Commit(WriteSet),
    /// Send the release.
    Release,
    /// Back off, then do what [`Machine::again`](super::Machine::again) says. If there is no time,
    /// do what [`Machine::give_up`](super::Machine::give_up) says.
    Wait,
    /// Nothing: the attempt has ended.
    End(End),
}

/// The writes that a commit applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WriteSet {
    /// The handler's transaction.
    First,
    /// The next fallback transaction, such as one added with `or_else`. It is tried after a
    /// condition of the previous transaction has failed.
    Alternative,
    /// No writes, because a version guard was false. Only the record is completed.
    Nothing,
    /// The same writes again: the last request is retried unchanged.
    Same,
}

/// The end of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum End {
    /// The commit that was sent last is applied.
    Committed,
    /// One of this attempt's commits was applied, but its reply was lost. The result stored in the
    /// record tells which commit it was.
    AlreadyCommitted,
    /// Another attempt has committed the work.
    Duplicate,
    /// The work is not done, as far as this attempt can tell.
    Failed {
        /// The reason to report.
        why: Why,
        /// Whether it is certain that nothing of this attempt was or will be applied.
        is_known: bool,
    },
}

/// The reason of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Why {
    /// The failure that the attempt met first, such as the handler's error, a failed condition or
    /// the store's error. The engine has kept that error, and reports it.
    Cause,
    /// Another attempt holds the key.
    InProgress,
    /// The record belongs to another owner of this kind.
    OtherOwner(OwnerKind),
    /// The key was used for another payload.
    PayloadMismatch,
    /// Another attempt took the key over.
    LeaseLost,
    /// The record that this attempt had claimed does not exist any more.
    RecordGone,
    /// The record holds results of steps, but steps are off for this attempt.
    HoldsSteps,
    /// This library did not write the record.
    Unreadable,
    /// The commit was refused, and the read that should say why failed.
    RefusalUnread,
    /// The handler failed, and so did the read that should say whether its work was done before.
    OutcomeUnread,
}

/// The record in an answer of the store, reduced to what the machine needs to decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ObservedRecord {
    /// A record that could be parsed.
    Record {
        /// What the record means for this attempt.
        refusal: Refusal,
        /// Whether the record is completed.
        is_completed: bool,
        /// Whether the record belongs to another attempt and a claim could replace it, as after it
        /// has expired. Such a record says nothing about this message.
        is_past: bool,
    },
    /// A record that this library did not write.
    Unreadable,
    /// After a read, this means that no record exists. After a failed condition, it only means that
    /// the answer included no record.
    Nothing,
}

/// The answer to a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClaimReply {
    /// The key is taken for this attempt.
    Claimed,
    /// The condition failed.
    Refused(ObservedRecord),
    /// The request failed.
    Failed(Failure),
}

/// How the handler has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Handled {
    /// The handler returned a transaction to commit.
    Ready,
    /// The handler returned a transaction that must not be committed because of a step. For
    /// example, the crate has blocked a step, or the handler continued without a step's result.
    StepOpen,
    /// The handler failed or ran out of time.
    Failed,
}

/// The answer to the request that saves a step's result, while the handler runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StepReply {
    /// The record holds a result of the step.
    Recorded {
        /// Whether this attempt still holds the key.
        is_held: bool,
    },
    /// The condition failed.
    Refused(ObservedRecord),
    /// The request failed.
    Failed(Failure),
}

/// The answer to a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CommitReply {
    /// Everything is written.
    Committed,
    /// The record's condition failed. Nothing was written.
    RecordRefused(ObservedRecord),
    /// Conditions of the handler's writes failed. Nothing was written.
    ConditionFailed(FailedCondition),
    /// The request can never succeed, or another request has used its client token.
    Impossible,
    /// The request failed.
    Failed(Failure),
}

/// The kind of condition that has failed among the handler's writes. If several have failed
/// together, this is the one that decides what comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FailedCondition {
    /// The failure does not mean what the handler intends. For example, a version guard was false,
    /// but the item does not prove that the message is outdated.
    Suspect,
    /// A version guard was false.
    VersionGuard,
    /// A version guard was false, and the handler gave an `if_stale`.
    VersionGuardWithAlternative,
    /// An ordinary condition failed, and the handler gave an alternative.
    WithAlternative,
    /// An ordinary condition failed, and no alternative is left. A lost race counts as this, too.
    WithoutAlternative,
}

/// The answer to a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReleaseReply {
    /// The key is free again.
    Released,
    /// The condition failed. Nothing was deleted.
    Refused(ObservedRecord),
    /// The request failed.
    Failed(Failure),
}
