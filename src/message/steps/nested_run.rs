//! Connects a call to `Idempotency::run` with the handler that makes it (S4.7 to S4.11, S8.2).
//!
//! Suppose that a handler calls `run`, whose closure charges a card in a step. The `run` then hits
//! its deadline, and the handler ignores that error and returns a transaction. The charge belongs to
//! the `run`'s own record, so the handler's record knows nothing of it. If the handler committed,
//! its message would never come back to finish the `run`. So a `run` tells the handler how it ended.
//!
//! While a handler is polled, a task-local variable holds its [`StepContext`], and [`OpenRun`] finds
//! the context there. A `run` in a spawned task finds no handler.

use std::cell::Cell;
use std::future::poll_fn;
use std::iter::successors;
use std::sync::{Arc, OnceLock};

use futures_util::FutureExt as _;

use super::run_failure::{Closure, FailedRun};
use super::{Lineage, ParkedAge, RunFailure, RunId, StepBlocked, StepContext, StepName, labels};
use crate::error::{Error, ErrorKind};
use crate::message::handler_error::HandlerError;
use crate::protocol::retention::Retention;

/// The most `run`s that can be inside each other. Each of them adds to the stack of its task, which
/// has 2 MB on a thread of Tokio, and an overflow aborts the whole process.
const MAX_DEPTH: u8 = 8;

tokio::task_local! {
    static CURRENT_HANDLER: Arc<StepContext>;
    static CURRENT_STEP_CALL: StepCall;
}

/// The step whose closure the current task is polling.
struct StepCall {
    step_context: Arc<StepContext>,
    /// Whether the closure has called `run`.
    has_run: Cell<bool>,
}

impl StepContext {
    /// Wraps the handler's future, so that a `run` which the handler calls finds this context.
    pub(crate) fn around<F: Future + Unpin>(
        self: &Arc<Self>,
        handler: &mut F,
    ) -> impl Future<Output = F::Output> + Unpin {
        poll_fn(move |context| {
            CURRENT_HANDLER.sync_scope(Arc::clone(self), || self.poll_handler(handler, context))
        })
    }

    /// Awaits the future of a step's closure. Returns its output, and whether it has called `run`.
    pub(super) async fn calling<T>(self: &Arc<Self>, call: impl Future<Output = T>) -> (T, bool) {
        let call = call.map(|result| (result, CURRENT_STEP_CALL.with(|call| call.has_run.get())));
        let step_context = Arc::clone(self);
        let has_run = Cell::new(false);
        CURRENT_STEP_CALL
            .scope(
                StepCall {
                    step_context,
                    has_run,
                },
                call,
            )
            .await
    }

    /// Returns whether the current task is inside the closure of a step of this context.
    fn is_calling(self: &Arc<Self>) -> bool {
        CURRENT_STEP_CALL
            .try_with(|call| Arc::ptr_eq(&call.step_context, self))
            .unwrap_or(false)
    }

    /// Returns the contexts of the `run`s between this handler and the code that is being polled,
    /// the innermost first. The list is empty if that code is not inside a `run` of this handler.
    fn current_runs(self: &Arc<Self>) -> Vec<Arc<Self>> {
        let current = CURRENT_HANDLER.try_with(Arc::clone).ok();
        let mut contexts: Vec<_> =
            successors(current, |step_context| step_context.parent().cloned()).collect();
        let own = contexts
            .iter()
            .position(|step_context| Arc::ptr_eq(step_context, self));
        contexts.truncate(own.unwrap_or_default());
        contexts
    }

    /// Refuses a step that is started inside another step's call, or that belongs to the handler but
    /// is started inside a `run`. A retry has to reach each step again. But it would get the saved
    /// result of the outer step or `run`, and so skip the code that starts the inner step (S7.4).
    pub(super) fn refuse_if_nested(self: &Arc<Self>, step: &StepName) -> Result<(), HandlerError> {
        let runs = self.current_runs();
        let why = if !runs.is_empty() {
            "it is a step of the handler, but was started inside a `run` call. Call `step` on the \
             `Attempt` that `run` passes to its closure"
        } else if self.is_calling() {
            "it was started inside the call of another step. Run the two steps one after the \
             other"
        } else {
            return Ok(());
        };
        let refusal = StepBlocked::for_now(format!("{step} was not begun: {why}"));
        // The closure of a `run` may take this error for the provider's answer, too.
        for run in runs {
            run.keep_refusal(&refusal);
        }
        Err(self.refuse(refusal))
    }

    /// Returns the most severe failure among the `run`s of this handler.
    pub(crate) fn run_failure(&self) -> Option<RunFailure> {
        self.with_state(|state| state.failed_runs.values().copied().max())
    }

    /// Returns whether a `run` inside this handler may have written to a table or called another
    /// service.
    pub(crate) fn has_run_with_effect(&self) -> bool {
        self.with_state(|state| state.has_effective_run || !state.failed_runs.is_empty())
    }

    /// Returns whether a `run` inside this handler has failed after it had begun a step.
    fn has_failed_run_with_step(&self) -> bool {
        self.run_failure().is_some_and(RunFailure::forbids_commit)
    }

    /// Returns whether a step of this handler, or of a failed `run` inside it, has a result.
    pub(crate) fn has_done_step(&self) -> bool {
        !self.done().is_empty()
            || (self.has_failed_run_with_step()
                && self.with_state(|state| state.has_result_in_failed_run))
    }

    /// Returns whether a step on which this context's handler or `run` may depend has a result. That
    /// includes the steps of a failed `run` inside it.
    fn has_result(&self) -> bool {
        !self.done().is_empty() || self.has_failed_run_with_step()
    }

    /// Returns whether this attempt or an earlier one has begun a step.
    fn has_begun_step(&self) -> bool {
        self.step_states().is_some_and(|step_states| {
            step_states.first_failed().is_some() || !labels::named(&step_states.stored).is_empty()
        })
    }

    /// Returns the error that blocks the handler's commit and its new calls, if one of its `run`s
    /// was interrupted or has lost a result.
    pub(super) fn refusal_after_run(&self) -> Option<StepBlocked> {
        let (why, is_final) = match self.run_failure()? {
            RunFailure::MaybeApplied => return None,
            RunFailure::ResultLost => (
                "a `run` call has lost the result of a step that is done",
                true,
            ),
            RunFailure::Permanent | RunFailure::Temporary | RunFailure::Interrupted => (
                "a `run` call has failed or was cut short, and a step of this attempt or of an \
                 earlier one may have taken effect. Propagate the error of `run` with `?`, and the \
                 next `run` call with the same key continues with the saved results",
                false,
            ),
        };
        let why = why.to_owned();
        Some(StepBlocked { why, is_final })
    }
}

/// Fails if the current task is inside a `run` with this id. That `run` is in progress even if it has
/// made no claim, and its writes would be dropped as a duplicate if the inner one completed the record.
///
/// Call this before [`OpenRun::begin`]. The handlers around an open `run` would take its failure for
/// that of a `run` whose steps they have to finish (S4.8).
pub(crate) fn refuse_key_of_outer_run(id: &RunId) -> Result<(), Error> {
    let has_id = |context: &StepContext| context.lineage.run.as_deref() == Some(id);
    let is_inside = CURRENT_HANDLER.try_with(|current| current.ancestors().any(has_id));
    if is_inside.unwrap_or(false) {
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
    ) -> Result<Self, StepBlocked> {
        let id = Arc::new(id);
        let mut run = Self {
            lineage: Lineage::for_run(Arc::clone(&id), CURRENT_HANDLER.try_get().ok()),
            inner: OnceLock::new(),
            id,
            table,
            failure: None,
            has_steps,
            is_open: false,
        };
        let _ = CURRENT_STEP_CALL.try_with(|call| call.has_run.set(true));
        if let Some(parent) = &run.lineage.parent {
            parent.yield_if_needed().await;
            run.failure = parent.with_state(|state| state.failed_runs.remove(run.record_id()));
            // S4.9. An interrupted `run` blocks the handler's new calls. Suppose that two `run`s were
            // interrupted: each would block the retry of the other. So the retry of such a `run` is
            // blocked only by what no retry can repair.
            let refusal = match run.failure {
                Some(failure) if failure >= RunFailure::Permanent => {
                    parent.why_blocked_for_good(&"the `run` call")
                }
                _ => parent.why_blocked(&"the `run` call"),
            };
            let refusal = refusal.or_else(|| parent.refusal_after_failure(&"the `run` call"));
            refusal.map_or(Ok(()), Err)?;
        }
        if run.lineage.depth > MAX_DEPTH {
            return Err(StepBlocked::for_now(format!(
                "the `run` call was not begun, because at most {MAX_DEPTH} `run` calls can be \
                 inside each other. Make them one after the other, for example in a loop instead \
                 of a recursion"
            )));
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
    pub(crate) fn refuse_unstable_key(&self, key: &str) -> Result<(), Error> {
        let Some(why) = (self.handlers()).find_map(|handler| handler.why_key_is_unstable(key))
        else {
            return Ok(());
        };
        self.refuse_handlers(&why);
        Err(Error::new(ErrorKind::Step, why))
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
            self.refuse_handlers(
                "a `run` call has ended without the result of a step, which may have taken effect",
            );
        }
        self.failure = error.and_then(|error| self.failure_after(error));
        self.is_open = false;
        let has_result = error.is_some() && self.inner.get().is_some_and(|run| run.has_done_step());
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
        if is_reached && let Some(parent) = &self.lineage.parent {
            parent.reach_run(self.table, self.record_id());
            if error.is_none() {
                parent.complete_run(self.table, self.record_id());
            }
        }
    }

    fn failure_after(&self, error: &Error) -> Option<RunFailure> {
        let closure = self.inner.get().map(|inner| Closure {
            has_step: inner.has_result() || inner.has_begun_step(),
            has_lost_result: inner.has_result()
                && inner.refusal().is_some_and(|refusal| refusal.is_final),
            has_failed_run: inner.run_failure().is_some(),
        });
        let run = FailedRun {
            kind: error.kind(),
            obstacle: error.obstacle().map(|obstacle| obstacle.kind),
            steps: error.steps(),
            closure,
            earlier: self.failure,
            follows_another: self.follows_another(),
            handler_has_steps: self
                .handlers()
                .any(|handler| handler.step_states().is_some()),
        };
        run.failure()
    }

    /// Returns whether an earlier attempt may have made a step in this `run`.
    fn follows_another(&self) -> bool {
        let mut contexts = self.handlers().chain(self.inner.get());
        self.has_steps && contexts.any(|step_context| step_context.follows_another())
    }

    fn handlers(&self) -> impl Iterator<Item = &Arc<StepContext>> {
        self.lineage.handlers()
    }

    /// Forbids all surrounding handlers to commit or to begin another call.
    pub(crate) fn refuse_handlers(&self, why: &str) {
        let refusal = StepBlocked::for_now(why.to_owned());
        for handler in self.handlers() {
            handler.keep_refusal(&refusal);
        }
    }
}

impl Drop for OpenRun<'_> {
    /// Reports the failure of the `run`, if any, to the surrounding handler. If the `run` is
    /// canceled after it has awaited a step, also forbids all surrounding handlers to commit
    /// (S4.7).
    fn drop(&mut self) {
        const DROPPED: &str = "a `run` call was dropped, and a step of this attempt or of an \
            earlier one may have taken effect. Always await each `run` call to its end: use \
            `join!` instead of `try_join!`, and put timeouts inside steps";
        let inner = self.inner.get();
        if inner.is_some_and(|inner| inner.calls_others()) {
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
        let has_step = inner.is_some_and(|inner| {
            inner.with_state(|state| state.has_made_step) || inner.has_result()
        });
        if has_step {
            self.refuse_handlers(DROPPED);
        }
        // Suppose that a handler always drops its `run` before any step, and has failed once. An
        // earlier attempt may have made a step, but to forbid the commit for that would fail every
        // later delivery. So that case only gets the warning.
        if has_step || inner.is_some_and(|inner| inner.has_taken_key()) || self.follows_another() {
            tracing::warn!("{DROPPED}");
        }
    }
}
