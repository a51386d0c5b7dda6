//! Decides what a failed `run` means for the handler around it (S4.8, S8.2).

use super::blocked::{Blocked, RunFault};
use crate::error::{ErrorKind, ObstacleKind, StepOutcome};

/// What a failed `run` means for the handler around it, from the least to the most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RunFailure {
    /// The `run` may have taken effect, but no result of a step is known. The handler may commit.
    MaybeApplied,
    /// A step of the `run` is done, but its result is unreadable. The handler may not commit, and
    /// no retry can help.
    ResultLost,
    /// The `run` has begun a step, and has ended with a permanent error (S8.2). The handler may not
    /// commit, as after `Interrupted`. But no call is in doubt, so a permanent error of the handler
    /// counts as permanent.
    Permanent,
    /// The `run` has begun a step, and no call is in doubt. But its closure has returned an error that
    /// is not permanent, or its versions can't be ordered. This is like `Interrupted`, except that an
    /// HTTP client gets the closure's error if that is a reply.
    Temporary,
    /// The `run` has failed in another way after it had begun a step (S8.2), or was cut short before it could read
    /// the steps of an earlier attempt (S4.8). The handler may commit only after repeating the `run`
    /// successfully.
    Interrupted,
}

impl RunFailure {
    /// Returns whether the handler may not commit, because the `run` may have begun a step.
    pub(super) fn forbids_commit(self) -> bool {
        self > Self::MaybeApplied
    }

    /// Returns whether the `run` may have begun a step, and a retry of the `run` can finish it.
    pub(super) fn is_unfinished(self) -> bool {
        matches!(self, Self::Permanent | Self::Temporary | Self::Interrupted)
    }

    /// Returns the error that blocks the handler's commit and its new calls.
    pub(super) fn blocked(self) -> Option<Blocked> {
        let fault = match self {
            Self::MaybeApplied => return None,
            Self::ResultLost => RunFault::ResultLost,
            Self::Permanent | Self::Temporary | Self::Interrupted => RunFault::Unfinished,
        };
        Some(Blocked::Run(fault))
    }
}

/// What is known about a `run` that has returned an error.
#[derive(Clone, Copy)]
pub(super) struct FailedRun {
    pub(super) kind: ErrorKind,
    pub(super) obstacle: Option<ObstacleKind>,
    pub(super) steps: StepOutcome,
    /// Absent if the closure never started, as when the claim has failed.
    pub(super) closure: Option<Closure>,
    /// The failure of the handler's previous `run` with the same key.
    pub(super) earlier: Option<RunFailure>,
    /// Whether an earlier attempt may have run a step in this `run`.
    pub(super) follows_another: bool,
    /// Whether any handler around the `run` can run steps.
    pub(super) handler_has_steps: bool,
}

/// What has happened inside the closure of a `run`.
#[derive(Clone, Copy, Default)]
pub(super) struct Closure {
    /// Whether a step has a result, or this attempt or an earlier one has begun one.
    pub(super) has_step: bool,
    pub(super) has_lost_result: bool,
    pub(super) has_failed_run: bool,
}

impl FailedRun {
    /// Returns `None` if the `run` has left nothing behind that the handler has to account for.
    pub(super) fn failure(self) -> Option<RunFailure> {
        // The record is completed, and only its stored result can't be decoded. So earlier failures
        // under this key no longer matter.
        if self.kind == ErrorKind::UnreadableResult {
            return Some(RunFailure::MaybeApplied);
        }
        // I10. The steps in the record are another owner's, and none of this handler's concern.
        if self.kind == ErrorKind::OtherOwner && self.closure.is_none() {
            return self.earlier;
        }
        let closure = self.closure.unwrap_or_default();
        if self.earlier == Some(RunFailure::ResultLost) || closure.has_lost_result {
            return Some(RunFailure::ResultLost);
        }
        if self.has_step() || self.earlier.is_some_and(RunFailure::forbids_commit) {
            return Some(self.failure_with_step());
        }
        let is_unsure = self.is_cut_short() || self.steps.has_met_results || closure.has_failed_run;
        self.earlier
            .max(is_unsure.then_some(RunFailure::MaybeApplied))
    }

    fn is_cut_short(self) -> bool {
        use ErrorKind::{Deadline, InProgress, LeaseLost, Step, Store, Unknown};
        matches!(
            self.kind,
            Store | Unknown | InProgress | LeaseLost | Deadline | Step
        )
    }

    fn has_step(self) -> bool {
        match self.closure {
            Some(closure) => closure.has_step,
            // Only the record and the earlier attempts can tell whether a step was run.
            None if self.is_cut_short() => self.steps.has_met_results || self.follows_another,
            // The record's steps belong to another payload. That stops only a handler with steps,
            // whose next step could be a second charge.
            None => self.steps.has_met_results && self.handler_has_steps,
        }
    }

    fn failure_with_step(self) -> RunFailure {
        match (self.kind, self.obstacle) {
            (ErrorKind::PermanentHandler, _) | (_, Some(ObstacleKind::FinalGuard)) => {
                RunFailure::Permanent
            }
            (ErrorKind::Handler, _) if !self.steps.has_call_in_doubt() => RunFailure::Temporary,
            (_, Some(ObstacleKind::UnorderedVersions)) => RunFailure::Temporary,
            _ => RunFailure::Interrupted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::OpenSteps;

    type Fact = fn(&mut FailedRun);

    const STARTED: Fact = |run| run.closure = Some(Closure::default());
    const STEP: Fact = |run| run.closure.get_or_insert_default().has_step = true;
    const LOST_RESULT: Fact = |run| run.closure.get_or_insert_default().has_lost_result = true;
    const FAILED_RUN: Fact = |run| run.closure.get_or_insert_default().has_failed_run = true;
    const IN_DOUBT: Fact = |run| run.steps.open = Some(OpenSteps::Begun);
    const MET_RESULTS: Fact = |run| run.steps.has_met_results = true;
    const FOLLOWS: Fact = |run| run.follows_another = true;
    const HANDLER_STEPS: Fact = |run| run.handler_has_steps = true;
    const FINAL_GUARD: Fact = |run| run.obstacle = Some(ObstacleKind::FinalGuard);
    const UNORDERED: Fact = |run| run.obstacle = Some(ObstacleKind::UnorderedVersions);
    const WAS_UNSURE: Fact = |run| run.earlier = Some(RunFailure::MaybeApplied);
    const WAS_INTERRUPTED: Fact = |run| run.earlier = Some(RunFailure::Interrupted);
    const HAD_LOST: Fact = |run| run.earlier = Some(RunFailure::ResultLost);

    #[test]
    fn each_failure_of_a_run_has_its_meaning_for_the_handler() {
        use ErrorKind::{
            Condition, Deadline, Handler, InProgress, OtherOwner, PayloadMismatch,
            PermanentHandler, Store, UnreadableResult,
        };
        use RunFailure::{Interrupted, MaybeApplied, Permanent, ResultLost, Temporary};
        #[rustfmt::skip]
        let table: &[(ErrorKind, &[Fact], Option<RunFailure>)] = &[
            (UnreadableResult, &[WAS_INTERRUPTED],            Some(MaybeApplied)),
            (OtherOwner,       &[MET_RESULTS, HANDLER_STEPS], None),
            (OtherOwner,       &[WAS_INTERRUPTED],            Some(Interrupted)),
            (OtherOwner,       &[STEP],                       Some(Interrupted)),
            (PermanentHandler, &[STEP, LOST_RESULT],          Some(ResultLost)),
            (Store,            &[HAD_LOST],                   Some(ResultLost)),
            (Handler,          &[STARTED],                    None),
            (Handler,          &[STARTED, WAS_UNSURE],        Some(MaybeApplied)),
            (Handler,          &[FAILED_RUN],                 Some(MaybeApplied)),
            (Handler,          &[STEP],                       Some(Temporary)),
            (Handler,          &[STARTED, WAS_INTERRUPTED],   Some(Temporary)),
            (Handler,          &[STEP, IN_DOUBT],             Some(Interrupted)),
            (Handler,          &[STEP, FINAL_GUARD],          Some(Permanent)),
            (PermanentHandler, &[STARTED],                    None),
            (PermanentHandler, &[STEP],                       Some(Permanent)),
            (Condition,        &[STARTED, FINAL_GUARD],       None),
            (Condition,        &[STEP],                       Some(Interrupted)),
            (Condition,        &[STEP, FINAL_GUARD],          Some(Permanent)),
            (Condition,        &[STEP, UNORDERED],            Some(Temporary)),
            (Deadline,         &[STARTED, FOLLOWS],           Some(MaybeApplied)),
            (Deadline,         &[STEP],                       Some(Interrupted)),
            (Store,            &[],                           Some(MaybeApplied)),
            (Store,            &[FOLLOWS],                    Some(Interrupted)),
            (InProgress,       &[MET_RESULTS],                Some(Interrupted)),
            (PayloadMismatch,  &[FOLLOWS, HANDLER_STEPS],     None),
            (PayloadMismatch,  &[MET_RESULTS],                Some(MaybeApplied)),
            (PayloadMismatch,  &[MET_RESULTS, HANDLER_STEPS], Some(Interrupted)),
        ];
        for (row, &(kind, facts, expected)) in table.iter().enumerate() {
            let mut run = FailedRun {
                kind,
                obstacle: None,
                steps: StepOutcome::default(),
                closure: None,
                earlier: None,
                follows_another: false,
                handler_has_steps: false,
            };
            facts.iter().for_each(|fact| fact(&mut run));
            assert_eq!(run.failure(), expected, "row {row}");
        }
    }
}
