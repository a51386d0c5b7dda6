//! The decisions of one attempt, without I/O: what to do next, given what was answered.
//!
//! Each method is one table of docs/design.md, "The protocol of one key", and its arms are the
//! table's rows in order. The engine performs the action that a [`Next`] asks for, classifies the
//! answer, and passes it to the matching method. The model checker in `tests/model` drives the same
//! code.
//!
//! A request whose reply was lost may have been applied, or may be applied later; the code says
//! that it may *land*. So an attempt that fails first *settles*: it releases its claim or reads the
//! record, and learns from the answer whether its work was committed after all.

mod terms;
#[cfg(test)]
mod tests;

pub use self::terms::{
    ClaimReply, CommitReply, End, FailedCondition, Handled, Mode, Next, ObservedRecord, Phase,
    ReadFor, ReleaseReply, StepReply, Why, WriteSet,
};
use super::answer::Failure;
use super::refusal::Refusal;

/// One attempt: what it waits for, and what it has to remember for the decisions to come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Machine {
    mode: Mode,
    phase: Phase,
    /// Whether a commit may have left the process. If so, only the record tells whether it was
    /// applied.
    commit_was_sent: bool,
    /// Whether a commit request has an unknown outcome, and so may still be applied.
    commit_may_land: bool,
    /// Whether the attempt may still send a second claim, [`Next::ClaimAnew`], to replace a record
    /// that its first claim could not continue. Only an attempt with steps does that, and only
    /// once.
    may_claim_anew: bool,
}

impl Machine {
    /// Begins an attempt, and returns its first action. `may_be_done` says that the message was
    /// received before. An attempt that claims only at its commit then reads the record first, so
    /// that it does not run the handler for a duplicate.
    pub fn start(mode: Mode, may_be_done: bool) -> (Self, Next) {
        let mut machine = Self {
            mode,
            phase: Phase::Handling,
            commit_was_sent: false,
            commit_may_land: false,
            may_claim_anew: false,
        };
        let next = match mode {
            Mode::ClaimFirst => machine.claim(),
            Mode::ClaimAtCommit if may_be_done => machine.read(ReadFor::Look),
            Mode::ClaimAtCommit | Mode::ByVersion | Mode::Unprotected => machine.handle(),
        };
        (machine, next)
    }

    /// Turns steps on. If an earlier attempt has left the record unfinished, the claim then keeps
    /// that record and its saved results. Such a claim never replaces a record, so an expired
    /// record, for example, needs a second claim.
    #[must_use]
    pub fn with_steps(mut self) -> Self {
        self.may_claim_anew = true;
        self
    }

    /// Decides what follows the answer to the claim.
    pub fn on_claim(&mut self, reply: ClaimReply) -> Next {
        match reply {
            ClaimReply::Claimed => self.handle(),
            ClaimReply::Refused(ObservedRecord::Nothing) => self.read(ReadFor::RefusedClaim),
            ClaimReply::Refused(observed) => self.claim_refused(observed),
            ClaimReply::Failed(Failure::Rejected) => self.settle(),
            ClaimReply::Failed(_) => Next::Wait,
        }
    }

    /// Decides what follows the answer to a read.
    pub fn on_read(&mut self, answer: Result<ObservedRecord, Failure>) -> Next {
        let Phase::Reading(read_for) = self.phase else {
            return self.give_up();
        };
        let observed = match answer {
            Ok(observed) => observed,
            Err(Failure::Rejected) => return self.give_up(),
            Err(_) => return Next::Wait,
        };
        match (read_for, observed) {
            // The record went away between the refusal and the read.
            (ReadFor::RefusedClaim, ObservedRecord::Nothing) => {
                self.phase = Phase::Claiming;
                Next::Wait
            }
            (
                ReadFor::Look,
                ObservedRecord::Nothing | ObservedRecord::Record { is_past: true, .. },
            ) => self.handle(),
            (ReadFor::RefusedClaim | ReadFor::Look, observed) => self.claim_refused(observed),
            (ReadFor::RefusedCommit, ObservedRecord::Nothing) => {
                self.failed_unless_it_lands(Why::RecordGone)
            }
            (ReadFor::RefusedCommit, observed) => self.commit_refused(observed),
            (ReadFor::Outcome, observed) => self.outcome(observed),
            (ReadFor::RefusedRelease, observed) => self.release_refused(observed),
        }
    }

    /// Decides what follows the answer to saving a step's result, while the handler runs. After
    /// [`Next::Handle`] or [`Next::Wait`] the handler continues. Before any other action, the
    /// engine cancels the handler.
    pub fn on_step(&mut self, reply: StepReply) -> Next {
        match reply {
            StepReply::Recorded { is_held: true } => Next::Handle,
            // The result is kept for the attempt that took the key over.
            StepReply::Recorded { is_held: false } => self.failed(Why::LeaseLost),
            StepReply::Refused(ObservedRecord::Nothing) => self.read(ReadFor::RefusedCommit),
            StepReply::Refused(observed) => self.commit_refused(observed),
            StepReply::Failed(Failure::Rejected) => self.settle(),
            StepReply::Failed(_) => Next::Wait,
        }
    }

    /// Decides what follows the handler.
    pub fn on_handled(&mut self, handled: Handled) -> Next {
        match handled {
            Handled::Ready => {
                self.phase = Phase::Committing;
                Next::Commit(WriteSet::First)
            }
            // I9. Without a claim, the attempt does not know whether the message is a duplicate.
            // The handler may have failed just because the work is already done.
            _ if self.mode == Mode::ClaimAtCommit => self.read(ReadFor::Outcome),
            // S4. The next attempt may have to call the step again, and must not find the message
            // done.
            Handled::StepOpen => self.settle(),
            Handled::Failed => self.settle(),
        }
    }

    /// Decides what follows the answer to the commit. `may_land` says whether a combined request
    /// that contained the commit may still be applied, whatever this answer says.
    pub fn on_commit(&mut self, reply: CommitReply, may_land: bool) -> Next {
        self.commit_may_land |= may_land;
        self.commit_was_sent |=
            self.commit_may_land || reply != CommitReply::Failed(Failure::NotSent);
        match reply {
            CommitReply::Committed => self.end(End::Committed),
            CommitReply::RecordRefused(ObservedRecord::Nothing) => {
                self.read(ReadFor::RefusedCommit)
            }
            CommitReply::RecordRefused(observed) => self.commit_refused(observed),
            CommitReply::ConditionFailed(failed) => self.condition_failed(failed),
            CommitReply::Impossible => self.settle(),
            CommitReply::Failed(failure) => {
                self.commit_may_land |= failure.may_have_landed();
                if failure.is_worth_retrying() {
                    Next::Wait
                } else {
                    self.settle()
                }
            }
        }
    }

    /// Decides what follows the answer to the release.
    pub fn on_release(&mut self, reply: ReleaseReply) -> Next {
        match reply {
            ReleaseReply::Released => self.failed(Why::Cause),
            // The answer shows no record. If a commit was sent, that commit may have completed the
            // record, so a read has to find out.
            ReleaseReply::Refused(ObservedRecord::Nothing) if self.commit_was_sent => {
                self.read(ReadFor::RefusedRelease)
            }
            ReleaseReply::Refused(observed) => self.release_refused(observed),
            ReleaseReply::Failed(Failure::Rejected) => self.unsettled(),
            // A conflict may come from this attempt's own commit, which is still in flight. So the
            // release is retried.
            ReleaseReply::Failed(_) => Next::Wait,
        }
    }

    /// Returns the action that retries the current request, after a [`Next::Wait`].
    pub fn again(&self) -> Next {
        match self.phase {
            Phase::Claiming => Next::Claim,
            Phase::Reading(read_for) => Next::Read(read_for),
            Phase::Handling => Next::Handle,
            Phase::Committing => Next::Commit(WriteSet::Same),
            Phase::Releasing => Next::Release,
            Phase::Ended => self.ended(),
        }
    }

    /// Decides what follows a request that was sent but got no answer in time.
    pub fn no_answer(&mut self) -> Next {
        if self.phase == Phase::Committing {
            self.commit_was_sent = true;
            self.commit_may_land = true;
        }
        self.give_up()
    }

    /// Decides what follows if there is no time to send the request, or to send it again.
    pub fn give_up(&mut self) -> Next {
        match self.phase {
            // The claim may have been applied although no reply said so. It is therefore released.
            Phase::Claiming | Phase::Reading(ReadFor::RefusedClaim) => self.settle(),
            Phase::Reading(ReadFor::Look) => self.failed(Why::Cause),
            Phase::Handling => self.settle(),
            Phase::Committing => self.settle(),
            Phase::Reading(ReadFor::RefusedCommit) => self.end(End::Failed {
                why: Why::RefusalUnread,
                is_known: false,
            }),
            Phase::Reading(ReadFor::Outcome) if !self.commit_was_sent => {
                self.failed(Why::OutcomeUnread)
            }
            Phase::Reading(ReadFor::Outcome) => self.failed_unless_it_lands(Why::Cause),
            Phase::Releasing | Phase::Reading(ReadFor::RefusedRelease) => self.unsettled(),
            Phase::Ended => self.ended(),
        }
    }

    /// Returns what the attempt waits for.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// Returns when the attempt claims its key.
    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// Returns whether a commit may have left the process.
    pub fn commit_was_sent(&self) -> bool {
        self.commit_was_sent
    }

    /// Returns whether a copy of a commit may still be applied.
    pub fn commit_may_land(&self) -> bool {
        self.commit_may_land
    }

    /// Decides what follows if this record has made the claim's condition fail. It is also used for
    /// a record that an attempt without a claim has read before running its handler.
    fn claim_refused(&mut self, observed: ObservedRecord) -> Next {
        match observed {
            ObservedRecord::Record {
                refusal, is_past, ..
            } => match refusal {
                // This same claim was applied when it was sent before, and that reply was lost.
                Refusal::AlreadyApplied => self.handle(),
                // The record is free, for example because it has expired. A claim with steps never
                // replaces a record, so a second claim has to do that.
                _ if is_past && self.may_claim_anew => {
                    self.may_claim_anew = false;
                    self.phase = Phase::Claiming;
                    Next::ClaimAnew
                }
                Refusal::OtherOwner(kind) => self.failed(Why::OtherOwner(kind)),
                Refusal::PayloadMismatch => self.failed(Why::PayloadMismatch),
                Refusal::Duplicate => self.end(End::Duplicate),
                Refusal::HoldsSteps => self.failed(Why::HoldsSteps),
                Refusal::InProgress | Refusal::LeaseLost => self.failed(Why::InProgress),
            },
            ObservedRecord::Unreadable => self.failed(Why::Unreadable),
            ObservedRecord::Nothing => Next::Wait,
        }
    }

    /// Decides how the attempt ends if this record has made the condition of its commit fail, or
    /// the condition for saving a step's result.
    fn commit_refused(&mut self, observed: ObservedRecord) -> Next {
        match observed {
            ObservedRecord::Record {
                refusal,
                is_completed,
                ..
            } => match refusal {
                Refusal::AlreadyApplied => self.end(End::AlreadyCommitted),
                Refusal::OtherOwner(kind) => self.key_is_taken(Why::OtherOwner(kind), is_completed),
                Refusal::PayloadMismatch => self.key_is_taken(Why::PayloadMismatch, is_completed),
                Refusal::Duplicate => self.end(End::Duplicate),
                Refusal::InProgress => self.failed_unless_it_lands(Why::InProgress),
                Refusal::HoldsSteps => self.failed_unless_it_lands(Why::HoldsSteps),
                Refusal::LeaseLost => self.failed_unless_it_lands(Why::LeaseLost),
            },
            ObservedRecord::Unreadable => self.failed_unless_it_lands(Why::Unreadable),
            ObservedRecord::Nothing => self.failed_unless_it_lands(Why::RecordGone),
        }
    }

    /// Decides what follows if the condition of one of the handler's writes has failed, while the
    /// record's condition was met. The attempt commits an alternative, completes a stale message
    /// without writes, or fails.
    fn condition_failed(&mut self, failed: FailedCondition) -> Next {
        match failed {
            FailedCondition::Suspect => self.settle(),
            // An earlier request with this write set may still be applied. Without a record,
            // nothing would stop both it and an alternative from being applied.
            _ if self.mode == Mode::Unprotected && self.commit_may_land => self.settle(),
            // By version, such an earlier request does no harm (V3). Either it has landed, and is
            // the reason why the guard has failed, or its own guard will fail, too.
            FailedCondition::VersionGuardWithAlternative => Next::Commit(WriteSet::Alternative),
            FailedCondition::VersionGuard => Next::Commit(WriteSet::Nothing),
            FailedCondition::WithAlternative => Next::Commit(WriteSet::Alternative),
            FailedCondition::WithoutAlternative => self.settle(),
        }
    }

    /// Decides how an attempt without a claim ends after its handler or its commit has failed. The
    /// attempt has read the record to find out whether the key is completed after all.
    ///
    /// If the key is not completed, a commit that got no answer may still be applied later.
    /// Releasing a claim would prevent that, but a read does not.
    fn outcome(&mut self, observed: ObservedRecord) -> Next {
        match observed {
            ObservedRecord::Nothing
            | ObservedRecord::Record { is_past: true, .. }
            | ObservedRecord::Unreadable => self.failed_unless_it_lands(Why::Cause),
            ObservedRecord::Record {
                refusal,
                is_completed,
                is_past: false,
            } => match refusal {
                Refusal::AlreadyApplied => self.end(End::AlreadyCommitted),
                Refusal::OtherOwner(kind) => self.key_is_taken(Why::OtherOwner(kind), is_completed),
                Refusal::PayloadMismatch => self.key_is_taken(Why::PayloadMismatch, is_completed),
                Refusal::Duplicate => self.end(End::Duplicate),
                Refusal::InProgress | Refusal::HoldsSteps | Refusal::LeaseLost => {
                    self.failed_unless_it_lands(Why::Cause)
                }
            },
        }
    }

    /// Decides how the attempt ends if this record has made the condition of its release fail. The
    /// record may show that the work was committed after all.
    fn release_refused(&mut self, observed: ObservedRecord) -> Next {
        match observed {
            ObservedRecord::Nothing | ObservedRecord::Record { is_past: true, .. } => {
                self.failed(Why::Cause)
            }
            ObservedRecord::Record {
                refusal,
                is_past: false,
                ..
            } => match refusal {
                Refusal::AlreadyApplied => self.end(End::AlreadyCommitted),
                Refusal::OtherOwner(kind) => self.failed(Why::OtherOwner(kind)),
                Refusal::PayloadMismatch => self.failed(Why::PayloadMismatch),
                Refusal::Duplicate => self.end(End::Duplicate),
                Refusal::InProgress | Refusal::HoldsSteps | Refusal::LeaseLost => {
                    self.failed(Why::Cause)
                }
            },
            ObservedRecord::Unreadable => self.unsettled(),
        }
    }

    /// Starts to clean up after a failure: releases the claim if there is one, and finds out
    /// whether the work was committed after all.
    fn settle(&mut self) -> Next {
        match self.mode {
            Mode::ClaimFirst => {
                self.phase = Phase::Releasing;
                Next::Release
            }
            Mode::ClaimAtCommit if self.commit_was_sent => self.read(ReadFor::Outcome),
            // Either no commit was sent, or there is no record that could tell its outcome.
            Mode::ClaimAtCommit | Mode::ByVersion | Mode::Unprotected => {
                self.failed_unless_it_lands(Why::Cause)
            }
        }
    }

    /// Fails after the release gave no usable answer. If a commit was sent, the outcome of that
    /// commit counts as unknown, whatever DynamoDB has last answered to it.
    fn unsettled(&mut self) -> Next {
        let is_known = !self.commit_was_sent;
        self.end(End::Failed {
            why: Why::Cause,
            is_known,
        })
    }

    /// Fails because the key was used by another owner or for another payload. If that attempt is
    /// still in progress, it may fail and free the key, and a delayed request with this commit could
    /// then be applied.
    fn key_is_taken(&mut self, why: Why, is_completed: bool) -> Next {
        if is_completed {
            self.failed(why)
        } else {
            self.failed_unless_it_lands(why)
        }
    }

    /// Fails, with an unknown outcome if an earlier commit request may still be applied. That can't
    /// happen to an attempt that claimed first, because its commit requires the claim, which is
    /// gone (I8).
    fn failed_unless_it_lands(&mut self, why: Why) -> Next {
        let needs_a_claim = self.mode == Mode::ClaimFirst;
        let is_known = needs_a_claim || !self.commit_may_land;
        self.end(End::Failed { why, is_known })
    }

    fn failed(&mut self, why: Why) -> Next {
        self.end(End::Failed {
            why,
            is_known: true,
        })
    }

    fn claim(&mut self) -> Next {
        self.phase = Phase::Claiming;
        Next::Claim
    }

    fn read(&mut self, read_for: ReadFor) -> Next {
        self.phase = Phase::Reading(read_for);
        Next::Read(read_for)
    }

    fn handle(&mut self) -> Next {
        self.phase = Phase::Handling;
        Next::Handle
    }

    fn end(&mut self, end: End) -> Next {
        self.phase = Phase::Ended;
        Next::End(end)
    }

    /// Returns the action for a caller that asks for another one after the attempt has ended. The
    /// machine does not remember how it ended, so this is a failure with an unknown outcome.
    fn ended(&self) -> Next {
        Next::End(End::Failed {
            why: Why::Cause,
            is_known: false,
        })
    }
}
