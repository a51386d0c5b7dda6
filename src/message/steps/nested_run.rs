//! Connects a call to `Idempotency::run` with the handler that makes it (S4.7 to S4.11, S8.2).
//!
//! Suppose that a handler calls `run`, whose closure charges a card in a step. The `run` then hits
//! its deadline, and the handler ignores that error and returns a transaction. The charge belongs to
//! the `run`'s own record, so the handler's record knows nothing of it. If the handler committed,
//! its message would never be retried to finish the `run`. So a `run` tells the handler how it ended.

use std::sync::{Arc, OnceLock};

use super::blocked::{MAX_RUN_DEPTH, RunFault};
use super::context::StepOrRun;
use super::run_failure::{Closure, FailedRun};
use super::{Blocked, Lineage, ParkedAge, RunFailure, RunId, StepContext, labels, task};
use crate::error::{Error, ErrorKind};
use crate::protocol::retention::Retention;

/// Fails if the current task is inside a `run` with this id. That `run` is in progress even if it has
/// made no claim, and its writes would be dropped as a duplicate if the inner one completed the record.
///
/// Call this before [`OpenRun::begin`]. The handlers around an open `run` would take its failure for
/// that of a `run` whose steps they have to finish (S4.8).
pub(crate) fn reject_key_of_outer_run(id: &RunId) -> Result<(), Error> {
    let has_id = |context: &StepContext| context.lineage.run.as_deref() == Some(id);
    if task::current_handler().is_some_and(|current| current.ancestors().any(has_id)) {
        return Err(Error::new(
            ErrorKind::InProgress,
            "the `run` call was not begun, because a `run` call around it has the same key, so \
             calling again does not help. More: docs/run.md#choose-a-run-calls-key",
        ));
    }
    Ok(())
}

/// A guard that lives as long as one call to `run`, and reports its outcome to the surrounding
/// handlers. If the `run` is dropped after a step, none of those handlers commits (S4.7).
pub(crate) struct OpenRun<'a> {
    lineage: Lineage,
    /// The context of the `run`'s own closure. It is set once the closure starts.
    inner: OnceLock<Arc<StepContext>>,
    id: Arc<RunId>,
    /// The table of the `run`'s record, if its store has one.
    table: Option<&'a str>,
    /// The failure that is reported to the handler on drop. Until the `run` ends, this is the failure
    /// of the handler's previous `run` with the same key.
    failure: Option<RunFailure>,
    /// Whether steps are turned on for this `run`.
    has_steps: bool,
    /// Whether the `run` has begun and has not returned yet.
    is_open: bool,
}

impl<'a> OpenRun<'a> {
    /// Begins a `run`. Fails if it is inside too many other `run`s, or if the surrounding handler
    /// may make no more calls, for example because it has dropped a running step (S4.6, S8.1).
    pub(crate) async fn begin(
        id: RunId,
        table: Option<&'a str>,
        has_steps: bool,
    ) -> Result<Self, Blocked> {
        let id = Arc::new(id);
        let mut run = Self {
            lineage: Lineage::for_run(Arc::clone(&id), task::current_handler()),
            inner: OnceLock::new(),
            id,
            table,
            failure: None,
            has_steps,
            is_open: false,
        };
        task::note_run_in_step_call();
        if let Some(parent) = &run.lineage.parent {
            parent.yield_if_needed().await;
            let earlier = parent.with_state(|state| state.failed_runs.remove(run.record_id()));
            run.failure = earlier;
            parent.admit(StepOrRun::Run { earlier })?;
        }
        if run.lineage.depth > MAX_RUN_DEPTH {
            return Err(Blocked::Run(RunFault::TooDeep));
        }
        run.is_open = true;
        Ok(run)
    }

    pub(crate) fn record_id(&self) -> &str {
        &self.id.record_id
    }

    /// If a surrounding `run` reprocesses a stream record that was parked so long ago that a record
    /// with this retention may have expired, returns the age of that stream record.
    pub(crate) fn outlasting_age(&self, retention: Retention) -> Option<ParkedAge> {
        self.handlers()
            .filter_map(|handler| handler.with_state(|state| state.parked_age))
            .find(|age| age.may_have_outlasted(retention))
    }

    /// Fails if the key of this `run` would change when SQS redrives the message around it. No handler
    /// may then commit, because the work of the `run` would be lost.
    pub(crate) fn require_stable_key(&self, key: &str) -> Result<(), Error> {
        let advice = self.handlers().find_map(|handler| {
            handler.with_state(|state| state.unchosen_key.as_ref()?.advice_for(key))
        });
        match advice {
            Some(advice) => Err(self.block(RunFault::UnstableKey(advice))),
            None => Ok(()),
        }
    }

    /// Returns the lineage for the `run`'s attempt.
    pub(crate) fn lineage(&self) -> Lineage {
        self.lineage.clone()
    }

    /// Notes the context of the `run`'s closure, once that closure starts.
    pub(crate) fn attach(&self, inner: &Arc<StepContext>) {
        self.inner.get_or_init(|| Arc::clone(inner));
    }

    /// Notes that the `run` returns, with this error or successfully. If one of its steps is still
    /// running, as after the `run`'s deadline, the surrounding handlers may not commit (S4.7).
    pub(crate) fn end(mut self, error: Option<&Error>) {
        let step_states = self.inner.get().and_then(|inner| inner.step_states());
        if step_states.is_some_and(|step_states| step_states.has_running_step()) {
            self.block_handlers(RunFault::LeftStepRunning);
        }
        self.failure = error.and_then(|error| self.failure_after(error));
        self.is_open = false;
        let inner = self.inner.get();
        let has_result =
            error.is_some() && inner.is_some_and(|run| run.has_result_here_or_in_run());
        for handler in self.handlers() {
            handler.with_state(|state| {
                state.has_effective_run |= error.is_none();
                state.has_result_in_failed_run |= has_result;
            });
        }
        // S12. The `run` is reached if it is done, or is not this handler's to finish, or if its
        // failure now forbids the commit by itself.
        let is_reached = self.failure.is_some_and(RunFailure::forbids_commit)
            || error.is_none_or(|error| {
                matches!(
                    error.kind(),
                    ErrorKind::UnreadableResult | ErrorKind::OtherOwner
                )
            });
        if is_reached {
            for steps in self.lineage.records_in(self.table) {
                steps.reach_run(self.record_id());
                if error.is_none() {
                    steps.outdate_note(self.record_id());
                }
            }
        }
    }

    fn failure_after(&self, error: &Error) -> Option<RunFailure> {
        let run = FailedRun {
            kind: error.kind(),
            obstacle: error.obstacle().map(|obstacle| obstacle.kind),
            steps: error.steps(),
            closure: self.inner.get().map(|inner| read_closure(inner)),
            earlier: self.failure,
            follows_another: self.follows_another(),
            handler_has_steps: self
                .handlers()
                .any(|handler| handler.step_states().is_some()),
        };
        run.failure()
    }

    /// Returns whether an earlier attempt may have run a step in this `run`.
    fn follows_another(&self) -> bool {
        let mut contexts = self.handlers().chain(self.inner.get());
        self.has_steps && contexts.any(|step_context| step_context.follows_another())
    }

    fn handlers(&self) -> impl Iterator<Item = &Arc<StepContext>> {
        self.lineage.handlers()
    }

    /// Keeps all surrounding handlers from continuing, and returns the error of the `run`, which may
    /// not begin.
    pub(crate) fn block(&self, fault: RunFault) -> Error {
        self.block_handlers(fault);
        Blocked::Run(fault).into()
    }

    /// Forbids all surrounding handlers to commit or to begin another call.
    fn block_handlers(&self, fault: RunFault) {
        for handler in self.handlers() {
            handler.block(&Blocked::Run(fault));
        }
    }
}

impl Drop for OpenRun<'_> {
    /// Reports the failure of the `run`, if any, to the surrounding handler. If the `run` is
    /// canceled after it has awaited a step, also forbids all surrounding handlers to commit
    /// (S4.7).
    fn drop(&mut self) {
        let inner = self.inner.get();
        let (has_awaited_step, has_taken_key) = inner.map_or_default(|inner| {
            inner.with_state(|state| (state.has_awaited_step, state.has_taken_key))
        });
        if has_awaited_step || has_taken_key {
            for handler in self.handlers() {
                handler.with_state(|state| state.has_effective_run = true);
            }
        }
        // A `run` that is dropped after its closure has started may already have sent its commit.
        let dropped = (self.is_open && inner.is_some()).then_some(RunFailure::MaybeApplied);
        if let Some((parent, failure)) = self.lineage.parent.as_ref().zip(self.failure.max(dropped))
        {
            parent.with_state(|state| {
                state
                    .failed_runs
                    .insert(self.record_id().to_owned(), failure)
            });
        }
        if !self.is_open {
            return;
        }
        let has_step = has_awaited_step || inner.is_some_and(|inner| may_depend_on_result(inner));
        if has_step {
            self.block_handlers(RunFault::Dropped);
        }
        // Suppose that a handler always drops its `run` before any step, and has failed once. An
        // earlier attempt may have run a step, but to forbid the commit for that would fail every
        // later delivery. So that case only gets the warning.
        if has_step || has_taken_key || self.follows_another() {
            tracing::warn!("{}", RunFault::Dropped);
        }
    }
}

/// Returns whether the closure of a `run` may depend on the result of a step: of its own, or of a
/// failed `run` inside it.
fn may_depend_on_result(closure: &StepContext) -> bool {
    closure.has_result() || closure.with_state(|state| state.has_failed_run_with_step())
}

fn read_closure(closure: &StepContext) -> Closure {
    let may_depend_on_result = may_depend_on_result(closure);
    let has_begun_step = closure.step_states().is_some_and(|step_states| {
        step_states.first_failed().is_some() || !labels::named(&step_states.stored).is_empty()
    });
    closure.with_state(|state| {
        let blocked = state.blocked_by_step_or_run();
        Closure {
            has_step: may_depend_on_result || has_begun_step,
            has_lost_result: may_depend_on_result
                && blocked.is_some_and(|blocked| blocked.is_permanent()),
            has_failed_run: state.run_failure().is_some(),
        }
    })
}
