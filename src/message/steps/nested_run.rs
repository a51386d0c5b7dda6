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
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::iter::successors;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use futures_util::FutureExt as _;

use super::{ParkedAge, StepBlocked, StepContext, StepName, labels};
use crate::error::{Error, ErrorKind, ObstacleKind};
use crate::message::handler_error::HandlerError;
use crate::protocol::retention::Retention;
use crate::runtime::mutex::locked;

/// The most `run`s that can be inside each other. Each of them adds to the stack of its task, which
/// has 2 MB on a thread of Tokio, and an overflow aborts the whole process.
const MOST_LEVELS: u8 = 8;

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

/// The failed `run`s of a handler, by the id of their record. An entry is removed if a later `run`
/// with the same key succeeds.
pub(super) type FailedRuns = BTreeMap<String, RunFailure>;

/// What a failed `run` means for the handler around it, from the least to the most severe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RunFailure {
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
        let (step_context, has_run) = (Arc::clone(self), Cell::new(false));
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
            successors(current, |step_context| step_context.parent.get().cloned()).collect();
        let own = contexts
            .iter()
            .position(|step_context| Arc::ptr_eq(step_context, self));
        contexts.truncate(own.unwrap_or_default());
        contexts
    }

    /// Returns this context, followed by the contexts of the handlers around it, from the inside
    /// out.
    pub(super) fn and_parents(&self) -> impl Iterator<Item = &Self> {
        successors(Some(self), |step_context| {
            step_context.parent.get().map(Arc::as_ref)
        })
    }

    /// Refuses a step that is started inside another step's call, or that belongs to the handler but
    /// is started inside a `run`. A retry has to reach each step again. But it would get the saved
    /// result of the outer step or `run`, and so skip the code that starts the inner step (S7.4).
    pub(super) fn refuse_if_nested(self: &Arc<Self>, step: &StepName) -> Result<(), HandlerError> {
        let runs = self.current_runs();
        let why = if !runs.is_empty() {
            "it is a step of the handler, but was started inside a `run`. Call `step` on the \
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
            run.refused.get_or_init(|| refusal.clone());
        }
        Err(self.refuse(refusal))
    }

    fn failed_runs(&self) -> MutexGuard<'_, FailedRuns> {
        locked(self.failed_runs.get_or_init(Mutex::default))
    }

    /// Returns the most severe failure among the `run`s of this handler.
    pub(crate) fn run_failure(&self) -> Option<RunFailure> {
        locked(self.failed_runs.get()?).values().copied().max()
    }

    /// Returns whether a `run` inside this handler may have written to a table or called another
    /// service.
    pub(crate) fn has_run_with_effect(&self) -> bool {
        self.has_effective_run.load(Ordering::Relaxed) || self.run_failure().is_some()
    }

    /// Returns whether a `run` inside this handler has failed after it had begun a step.
    fn has_failed_run_with_step(&self) -> bool {
        self.run_failure() > Some(RunFailure::MaybeApplied)
    }

    /// Returns whether a step of this handler, or of a failed `run` inside it, has a result.
    pub(crate) fn has_done_step(&self) -> bool {
        !self.done().is_empty()
            || (self.has_failed_run_with_step()
                && self.has_result_in_failed_run.load(Ordering::Relaxed))
    }

    /// Makes this HTTP client the owner of the `run`s inside the handler (I10).
    pub(crate) fn work_for(&self, client: &str) {
        self.client.get_or_init(|| client.to_owned());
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
            RunFailure::ResultLost => ("a `run` has lost the result of a step that is done", true),
            RunFailure::Permanent | RunFailure::Temporary | RunFailure::Interrupted => (
                "a `run` has failed or was cut short, and a step of this attempt or of an earlier \
                 one may have taken effect. Pass the error of `run` on with `?`, and the next \
                 `run` with the same key continues with the saved results",
                false,
            ),
        };
        let why = why.to_owned();
        Some(StepBlocked { why, is_final })
    }
}

/// A guard that lives as long as one call to `run`, and reports its outcome to the surrounding
/// handlers. If the `run` is dropped after a step, none of those handlers commits (S4.7).
pub(crate) struct OpenRun<'a> {
    /// The context of the handler that has called `run`, if there is one in this task.
    parent: Option<Arc<StepContext>>,
    /// The context of the `run`'s own closure. It is set once the closure starts.
    inner: OnceLock<Arc<StepContext>>,
    record_id: String,
    /// The table of the `run`'s record, if its store has one.
    table: Option<&'a str>,
    /// The failure that is reported to `parent` on drop. Until the `run` ends, this is the failure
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
        record_id: String,
        table: Option<&'a str>,
        has_steps: bool,
    ) -> Result<Self, StepBlocked> {
        let mut run = Self {
            parent: CURRENT_HANDLER.try_with(Arc::clone).ok(),
            inner: OnceLock::new(),
            record_id,
            table,
            failure: None,
            has_steps,
            is_open: false,
        };
        let _ = CURRENT_STEP_CALL.try_with(|call| call.has_run.set(true));
        if let Some(parent) = &run.parent {
            parent.yield_if_needed().await;
            run.failure = parent.failed_runs().remove(&run.record_id);
            // S4.9. An interrupted `run` blocks the handler's new calls. Suppose that two `run`s were
            // interrupted: each would block the retry of the other. So the retry of such a `run` is
            // blocked only by what no retry can repair.
            let refusal = match run.failure {
                Some(failure) if failure >= RunFailure::Permanent => {
                    parent.lasting_refusal_of(&"the `run`")
                }
                _ => parent.refusal_of(&"the `run`"),
            };
            let refusal = refusal.or_else(|| parent.refusal_after_failure(&"the `run`"));
            refusal.map_or(Ok(()), Err)?;
        }
        if run.depth() > MOST_LEVELS {
            return Err(StepBlocked::for_now(format!(
                "the `run` was not begun, because at most {MOST_LEVELS} `run`s can be inside each \
                 other. Call them one after the other, for example in a loop instead of a recursion"
            )));
        }
        run.is_open = true;
        Ok(run)
    }

    pub(crate) fn record_id(&self) -> &str {
        &self.record_id
    }

    /// Returns the level of this `run`, which is 1 if no other `run` is around it.
    fn depth(&self) -> u8 {
        let around = self.parent.as_ref();
        1 + around.map_or(0, |parent| parent.depth.load(Ordering::Relaxed))
    }

    /// If a surrounding `run` reprocesses a stream record that was parked so long ago that a record
    /// with this retention may have expired, returns the age of that stream record.
    pub(crate) fn outlasting_age(&self, retention: Retention) -> Option<&ParkedAge> {
        self.handlers()
            .filter_map(|step_context| step_context.parked_age.get().map(Box::as_ref))
            .find(|age| age.may_have_outlasted(retention))
    }

    /// Fails if the key of this `run` would change when SQS redrives the message around it. No handler
    /// may then commit, because the work of the `run` would be lost.
    pub(crate) fn refuse_unstable_key(&self, key: &str) -> Result<(), Error> {
        let Some(why) = (self.handlers()).find_map(|handler| handler.refusal_of_key(key)) else {
            return Ok(());
        };
        self.refuse_handlers(&why);
        Err(Error::new(ErrorKind::Step, why))
    }

    /// Returns the HTTP client for which the surrounding handler or `run` works, if there is one.
    pub(crate) fn client(&self) -> Option<&str> {
        self.parent.as_ref()?.client.get().map(String::as_str)
    }

    /// Notes the context of the `run`'s closure, and links it to the surrounding handler.
    pub(crate) fn works_with(&self, inner: &Arc<StepContext>) {
        if let Some(parent) = &self.parent {
            inner.parent.get_or_init(|| Arc::clone(parent));
        }
        inner.depth.store(self.depth(), Ordering::Relaxed);
        self.inner.get_or_init(|| Arc::clone(inner));
    }

    /// Notes that the `run` returns, with this error or successfully. If one of its steps is still
    /// running, as after the `run`'s deadline, the surrounding handlers may not commit (S4.7).
    pub(crate) fn end(mut self, error: Option<&Error>) {
        let step_states = self.inner.get().and_then(|inner| inner.step_states());
        if step_states.is_some_and(|step_states| step_states.has_running_step()) {
            self.refuse_handlers(
                "a `run` has ended without the result of a step, which may have taken effect",
            );
        }
        self.failure = error.and_then(|error| self.failure_after(error));
        self.is_open = false;
        for step_context in self.handlers().filter(|_| error.is_none()) {
            step_context
                .has_effective_run
                .store(true, Ordering::Relaxed);
        }
        let has_result = error.is_some() && self.inner.get().is_some_and(|run| run.has_done_step());
        for step_context in self.handlers().filter(|_| has_result) {
            step_context
                .has_result_in_failed_run
                .store(true, Ordering::Relaxed);
        }
        // S12. The `run` is reached if it is done, or is not this handler's to finish, or if its
        // failure now forbids the commit by itself.
        let is_reached = self.failure > Some(RunFailure::MaybeApplied)
            || error.is_none_or(|error| {
                matches!(
                    error.kind(),
                    ErrorKind::UnreadableResult | ErrorKind::OtherOwner
                )
            });
        if let Some(parent) = self.parent.as_ref().filter(|_| is_reached) {
            parent.reach_run(self.table, &self.record_id);
            if error.is_none() {
                parent.complete_run(self.table, &self.record_id);
            }
        }
    }

    /// Returns what this error of the `run` means for the handler. `None` means that the `run` has
    /// left nothing behind that the handler has to account for.
    fn failure_after(&self, error: &Error) -> Option<RunFailure> {
        use ErrorKind::{Deadline, InProgress, LeaseLost, Step, Store, Unknown};
        let kind = error.kind();
        // The record is completed, and only its stored result can't be decoded. So earlier failures
        // under this key no longer matter.
        if kind == ErrorKind::UnreadableResult {
            return Some(RunFailure::MaybeApplied);
        }
        let inner = self.inner.get();
        // I10. The steps in the record are another owner's, and none of this handler's concern.
        if kind == ErrorKind::OtherOwner && inner.is_none() {
            return self.failure;
        }
        let has_lost_result = |inner: &Arc<StepContext>| {
            inner.has_result() && inner.refusal().is_some_and(|refusal| refusal.is_final)
        };
        if self.failure == Some(RunFailure::ResultLost) || inner.is_some_and(has_lost_result) {
            return Some(RunFailure::ResultLost);
        }
        let is_cut_short = matches!(
            kind,
            Store | Unknown | InProgress | LeaseLost | Deadline | Step
        );
        // `inner` is absent if the closure never started, as when the claim has failed. Only the
        // record and the earlier attempts can then tell whether a step was made.
        let has_step = match inner {
            Some(inner) => inner.has_result() || inner.has_begun_step(),
            None if is_cut_short => error.steps().has_met_results || self.follows_another(),
            // The record's steps belong to another payload. That stops only a handler with steps,
            // whose next step could be a second charge.
            None => {
                let has_steps = |handler: &Arc<StepContext>| handler.step_states().is_some();
                error.steps().has_met_results && self.handlers().any(has_steps)
            }
        };
        if has_step || self.failure > Some(RunFailure::MaybeApplied) {
            let has_met = |kind| {
                error
                    .obstacle()
                    .is_some_and(|obstacle| obstacle.kind == kind)
            };
            let is_temporary = (kind == ErrorKind::Handler && !error.steps().has_call_in_doubt())
                || has_met(ObstacleKind::UnorderedVersions);
            return Some(
                if kind == ErrorKind::PermanentHandler || has_met(ObstacleKind::FinalGuard) {
                    RunFailure::Permanent
                } else if is_temporary {
                    RunFailure::Temporary
                } else {
                    RunFailure::Interrupted
                },
            );
        }
        let is_unsure = is_cut_short
            || error.steps().has_met_results
            || inner.is_some_and(|inner| inner.run_failure().is_some());
        self.failure
            .max(is_unsure.then_some(RunFailure::MaybeApplied))
    }

    /// Returns whether an earlier attempt may have made a step in this `run`.
    fn follows_another(&self) -> bool {
        let mut contexts = self.handlers().chain(self.inner.get());
        self.has_steps && contexts.any(|step_context| step_context.follows_another())
    }

    fn handlers(&self) -> impl Iterator<Item = &Arc<StepContext>> {
        successors(self.parent.as_ref(), |step_context| {
            step_context.parent.get()
        })
    }

    /// Forbids all surrounding handlers to commit or to begin another call.
    pub(crate) fn refuse_handlers(&self, why: &str) {
        for step_context in self.handlers() {
            step_context.refused.get_or_init(|| StepBlocked {
                why: why.to_owned(),
                is_final: false,
            });
        }
    }
}

impl Drop for OpenRun<'_> {
    /// Reports the failure of the `run`, if any, to the surrounding handler. If the `run` is
    /// canceled after it has awaited a step, also forbids all surrounding handlers to commit
    /// (S4.7).
    fn drop(&mut self) {
        const DROPPED: &str = "a `run` was dropped, and a step of this attempt or of an earlier \
            one may have taken effect. Always await each `run` to its end: use `join!` instead of \
            `try_join!`, and put timeouts inside steps";
        let inner = self.inner.get();
        let has_called = inner.is_some_and(|inner| inner.calls_others());
        for step_context in self.handlers().filter(|_| has_called) {
            step_context
                .has_effective_run
                .store(true, Ordering::Relaxed);
        }
        // A `run` that is dropped after its closure has started may already have sent its commit.
        let dropped = (self.is_open && inner.is_some()).then_some(RunFailure::MaybeApplied);
        if let Some((parent, failure)) = self.parent.as_ref().zip(self.failure.max(dropped)) {
            parent.failed_runs().insert(self.record_id.clone(), failure);
        }
        if !self.is_open {
            return;
        }
        let has_step = inner
            .is_some_and(|inner| inner.has_made_step.load(Ordering::Relaxed) || inner.has_result());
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
