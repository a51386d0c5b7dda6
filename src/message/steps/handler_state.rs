//! What has happened in a handler, apart from the state of each step. It does no I/O.

use std::collections::BTreeMap;

use super::blocked::Blocked;
use super::parked_age::ParkedAge;
use super::run_failure::RunFailure;
use super::unchosen_key::UnchosenKey;

#[derive(Default)]
pub(super) struct HandlerState {
    /// The error of the first blocked step. Once this is set, no call begins and nothing is
    /// committed, even if the handler ignores that error. A step that only a failed step has blocked
    /// does not count, because the failed step may be repeated (`StepStates::block_after_failure`).
    pub(super) blocked: Option<Blocked>,
    /// The error of the first step that may not call again (S11), also in a `run` inside this
    /// handler.
    pub(super) overdue: Option<Blocked>,
    pub(super) has_awaited_step: bool,
    /// Whether the handler has asked for a downstream key, to call a service without a step.
    pub(super) has_taken_key: bool,
    /// Set if this is the handler of a queue's message, and its service has no chosen key.
    pub(super) unchosen_key: Option<UnchosenKey>,
    /// Set if this is a `run` that reprocesses a parked stream record.
    pub(super) parked_age: Option<ParkedAge>,
    /// The failed `run`s inside this handler, by the id of their record. An entry is removed if a later
    /// `run` with the same key succeeds.
    pub(super) failed_runs: BTreeMap<String, RunFailure>,
    /// Whether a `run` inside this handler has returned `Ok`, or its closure has awaited a step or
    /// asked for a downstream key. Such a `run` may have taken effect even if the handler commits
    /// nothing.
    pub(super) has_effective_run: bool,
    /// Whether a `run` inside this handler has failed although one of its steps has a result.
    pub(super) has_result_in_failed_run: bool,
}

impl HandlerState {
    /// Returns the most severe failure among the `run`s of this handler.
    pub(super) fn run_failure(&self) -> Option<RunFailure> {
        self.failed_runs.values().copied().max()
    }

    /// Returns the error of the first blocked step, or else that of the most severe failed `run`.
    pub(super) fn blocked_by_step_or_run(&self) -> Option<Blocked> {
        let by_run = || self.run_failure()?.blocked();
        self.blocked.clone().or_else(by_run)
    }

    /// Returns whether a `run` inside this handler has failed after it may have begun a step.
    pub(super) fn has_failed_run_with_step(&self) -> bool {
        self.run_failure().is_some_and(RunFailure::forbids_commit)
    }

    /// Returns whether the handler may have called another service, directly or in a `run`.
    pub(super) fn has_called(&self) -> bool {
        self.has_awaited_step || self.has_call_outside_steps()
    }

    /// Returns whether the handler may have had an effect that its own steps do not show: with a
    /// downstream key, or in a `run`.
    pub(super) fn has_call_outside_steps(&self) -> bool {
        self.has_taken_key || self.has_effective_run || !self.failed_runs.is_empty()
    }
}
