//! The terms of the machine: what it waits for, what it asks for, and the answers it takes.

use crate::protocol::answer::Failure;
use crate::protocol::refusal::Refusal;

/// The time at which an attempt takes its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mode {
    /// Before the handler, by a claim. The commit needs it.
    ClaimFirst,
    /// In the transaction of the commit.
    ClaimAtCommit,
    /// Never: there is no record.
    Unprotected,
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
    /// Nothing any more.
    Ended,
}

/// The question that a read answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReadFor {
    /// The claim was refused, and the answer showed no record.
    RefusedClaim,
    /// The message was received before: it may be done.
    Look,
    /// The commit was refused, and the answer showed no record.
    RefusedCommit,
    /// The handler or the commit failed, and there is no claim to release: the work may be done.
    Outcome,
    /// The release was refused, and the answer showed no record.
    RefusedRelease,
}

/// The next thing to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Next {
    /// Send the claim.
    Claim,
    /// Send another claim, which replaces a record that has ended.
    ClaimAnew,
    /// Read the record with strong consistency.
    Read(ReadFor),
    /// Run the handler.
    Handle,
    /// Send the commit of this write set.
    Commit(WriteSet),
    /// Send the release.
    Release,
    /// Back off, then do what [`Machine::again`](super::Machine::again) says. If there is no time, do what
    /// [`Machine::give_up`](super::Machine::give_up) says.
    Wait,
    /// Nothing: the attempt has ended.
    End(End),
}

/// The writes that a commit applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WriteSet {
    /// The handler's own.
    First,
    /// The next alternative to a write set whose condition failed.
    Alternative,
    /// None: a version guard found a newer version.
    Nothing,
    /// Those of the request that was sent last, which is sent again as it is.
    Same,
}

/// The end of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum End {
    /// The commit that was sent last is applied.
    Committed,
    /// A commit of this attempt is applied. The record tells which.
    AlreadyCommitted,
    /// Another attempt has committed the work.
    Duplicate,
    /// The work is not done, as far as this attempt can tell.
    Failed {
        /// The reason to report.
        why: Why,
        /// Nothing of this attempt is applied, nor will be. If not, no one knows yet.
        is_known: bool,
    },
}

/// The reason of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Why {
    /// The failure that the attempt met first: the handler's error, a condition, the store's error.
    Cause,
    /// Another attempt holds the key.
    InProgress,
    /// The key was used for another payload.
    PayloadMismatch,
    /// Another attempt took the key over.
    LeaseLost,
    /// The record that this attempt had claimed does not exist any more.
    RecordGone,
    /// The record holds results of steps, and this attempt has none.
    HoldsSteps,
    /// This library did not write the record.
    Unreadable,
    /// The commit was refused, and the read that should say why failed.
    RefusalUnread,
    /// The handler failed, and so did the read that should say whether its work was done before.
    OutcomeUnread,
}

/// The record that an answer shows, seen by the request that it refused or asks about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ObservedRecord {
    /// The record as it is.
    Record {
        /// Its meaning for this attempt.
        refusal: Refusal,
        /// Its work is done.
        is_completed: bool,
        /// It is not this attempt's, and a claim could replace it: it tells nothing.
        is_past: bool,
    },
    /// A record that this library did not write.
    Unreadable,
    /// After a read: there is none. After a refusal: the answer shows none.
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

/// The end of the handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Handled {
    /// It gave something to commit.
    Ready,
    /// It gave something to commit, but a step was refused, or its result has not reached the handler.
    StepOpen,
    /// It failed, or its time was up.
    Failed,
}

/// The answer to the recording of a step's result, while the handler runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StepReply {
    /// The record holds a result of the step.
    Recorded {
        /// This attempt still holds the key.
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
    /// Conditions of business writes failed. Nothing was written.
    ConditionFailed(FailedCondition),
    /// The request can never succeed, or another request has used its client token.
    Impossible,
    /// The request failed.
    Failed(Failure),
}

/// The condition that decides, of those that failed together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FailedCondition {
    /// A condition met a value of another type: neither is the greater.
    Incomparable,
    /// A version guard found a newer version.
    VersionGuard,
    /// A version guard found a newer version, and an alternative is meant for that.
    VersionGuardWithAlternative,
    /// Another condition; the handler gave an alternative.
    WithAlternative,
    /// Another condition, without an alternative.
    WithoutAlternative,
}

/// The answer to a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReleaseReply {
    /// The record is deleted.
    Released,
    /// The condition failed. Nothing was deleted.
    Refused(ObservedRecord),
    /// The request failed.
    Failed(Failure),
}
