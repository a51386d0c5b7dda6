//! The decisions of one attempt, without I/O: what to do next, given what was answered.
//!
//! Each method is one table of docs/design.md, "The protocol of one key": its arms are the rows, in their
//! order. The engine sends what a [`Next`] asks for and hands the answer in, classified. The model
//! checker in `tests/model` drives the same code. Requests, results and error texts stay with the
//! engine.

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
    /// A commit may have left the process, so that only the record tells whether it was applied.
    commit_was_sent: bool,
    /// A copy of a commit may still be applied: no answer rules it out.
    commit_may_land: bool,
    /// The attempt has steps, and has not yet begun a new life of the record.
    may_claim_anew: bool,
}

impl Machine {
    /// Begins an attempt. `may_be_done` is a hint: the message was received before.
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
            Mode::ClaimAtCommit | Mode::Unprotected => machine.handle(),
        };
        (machine, next)
    }

    /// Makes it an attempt with steps, which continues a record that was abandoned and replaces one that has
    /// ended.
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

    /// Decides what follows the answer to the recording of a step's result, which arrives while the handler
    /// runs. [`Next::Handle`] lets it go on; before anything else it is dropped.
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
            // I9. No claim has shown that the work is undone. The handler may have failed because it is done.
            _ if self.mode == Mode::ClaimAtCommit => self.read(ReadFor::Outcome),
            // S4. The next attempt may have to call the step again, and must not find the message done.
            Handled::StepOpen => self.settle(),
            Handled::Failed => self.settle(),
        }
    }

    /// Decides what follows the answer to the commit. `may_land`: a group that it was in may still
    /// be applied, whatever this answer says.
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
            // A record that is not shown is ours only if a commit was sent.
            ReleaseReply::Refused(ObservedRecord::Nothing) if self.commit_was_sent => {
                self.read(ReadFor::RefusedRelease)
            }
            ReleaseReply::Refused(observed) => self.release_refused(observed),
            ReleaseReply::Failed(Failure::Rejected) => self.unsettled(),
            // A conflict may be our own transaction: it settles nothing.
            ReleaseReply::Failed(_) => Next::Wait,
        }
    }

    /// Repeats the request whose answer called for a [`Next::Wait`].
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

    /// Decides what follows a request without an answer in the time for it.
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
            // An abandoned claim may still have been applied by an earlier attempt at it.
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

    /// Returns the time at which the attempt takes its key.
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

    /// Decides by the record that refused the claim, or that a look found.
    fn claim_refused(&mut self, observed: ObservedRecord) -> Next {
        match observed {
            ObservedRecord::Record {
                refusal, is_past, ..
            } => match refusal {
                // An earlier attempt at this very claim was applied, and its reply was lost.
                Refusal::AlreadyApplied => self.handle(),
                // A claim that continues a record leaves alone what has ended.
                _ if is_past && self.may_claim_anew => {
                    self.may_claim_anew = false;
                    self.phase = Phase::Claiming;
                    Next::ClaimAnew
                }
                Refusal::PayloadMismatch => self.failed(Why::PayloadMismatch),
                Refusal::Duplicate => self.end(End::Duplicate),
                Refusal::HoldsSteps => self.failed(Why::HoldsSteps),
                Refusal::InProgress | Refusal::LeaseLost => self.failed(Why::InProgress),
            },
            ObservedRecord::Unreadable => self.failed(Why::Unreadable),
            ObservedRecord::Nothing => Next::Wait,
        }
    }

    /// Decides by the record that refused the commit.
    fn commit_refused(&mut self, observed: ObservedRecord) -> Next {
        match observed {
            ObservedRecord::Record {
                refusal,
                is_completed,
                ..
            } => match refusal {
                Refusal::AlreadyApplied => self.end(End::AlreadyCommitted),
                Refusal::PayloadMismatch => self.payload_mismatch(is_completed),
                Refusal::Duplicate => self.end(End::Duplicate),
                Refusal::InProgress => self.failed_unless_it_lands(Why::InProgress),
                Refusal::HoldsSteps => self.failed_unless_it_lands(Why::HoldsSteps),
                Refusal::LeaseLost => self.failed_unless_it_lands(Why::LeaseLost),
            },
            ObservedRecord::Unreadable => self.failed_unless_it_lands(Why::Unreadable),
            ObservedRecord::Nothing => self.failed_unless_it_lands(Why::RecordGone),
        }
    }

    /// Decides after the condition of a business write has failed, while that of the record was met.
    fn condition_failed(&mut self, failed: FailedCondition) -> Next {
        match failed {
            FailedCondition::Incomparable => self.settle(),
            // No record keeps a late copy of this write set from being applied next to another one.
            _ if self.mode == Mode::Unprotected && self.commit_may_land => self.settle(),
            FailedCondition::VersionGuardWithAlternative => Next::Commit(WriteSet::Alternative),
            FailedCondition::VersionGuard => Next::Commit(WriteSet::Nothing),
            FailedCondition::WithAlternative => Next::Commit(WriteSet::Alternative),
            FailedCondition::WithoutAlternative => self.settle(),
        }
    }

    /// Decides by the record, read to find out whether the work is done.
    ///
    /// If it is not done, a late copy of the commit may still be applied: unlike a release, a read does not prevent that.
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
                Refusal::PayloadMismatch => self.payload_mismatch(is_completed),
                Refusal::Duplicate => self.end(End::Duplicate),
                Refusal::InProgress | Refusal::HoldsSteps | Refusal::LeaseLost => {
                    self.failed_unless_it_lands(Why::Cause)
                }
            },
        }
    }

    /// Decides by the record that refused the release.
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
                Refusal::PayloadMismatch => self.failed(Why::PayloadMismatch),
                Refusal::Duplicate => self.end(End::Duplicate),
                Refusal::InProgress | Refusal::HoldsSteps | Refusal::LeaseLost => {
                    self.failed(Why::Cause)
                }
            },
            ObservedRecord::Unreadable => self.unsettled(),
        }
    }

    /// Gives the key back after a failure, and finds out whether the work was committed after all.
    fn settle(&mut self) -> Next {
        match self.mode {
            Mode::ClaimFirst => {
                self.phase = Phase::Releasing;
                Next::Release
            }
            Mode::ClaimAtCommit if self.commit_was_sent => self.read(ReadFor::Outcome),
            // Nothing was sent, or nothing remembers what was.
            Mode::ClaimAtCommit | Mode::Unprotected => self.failed_unless_it_lands(Why::Cause),
        }
    }

    /// Fails without an answer that settles anything. If a commit was sent, it may be applied, whatever
    /// its last answer said.
    fn unsettled(&mut self) -> Next {
        let is_known = !self.commit_was_sent;
        self.end(End::Failed {
            why: Why::Cause,
            is_known,
        })
    }

    /// Fails because the key was used for another payload. If that one is only in progress, its attempt
    /// may fail, and then a late copy of this commit is applied.
    fn payload_mismatch(&mut self, is_completed: bool) -> Next {
        if is_completed {
            self.failed(Why::PayloadMismatch)
        } else {
            self.failed_unless_it_lands(Why::PayloadMismatch)
        }
    }

    /// Fails. The outcome is unknown if an earlier copy of the commit may still be applied. With a claim it
    /// cannot, because that claim is gone (I8).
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

    /// Answers a driver that asks again after the end: the outcome is not known.
    fn ended(&self) -> Next {
        Next::End(End::Failed {
            why: Why::Cause,
            is_known: false,
        })
    }
}
