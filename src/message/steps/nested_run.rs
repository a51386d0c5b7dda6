//! A `run` inside a handler, and what each has to know of the other's steps (S4).

use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::iter::successors;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use futures_util::FutureExt as _;

use super::{StepBlocked, StepContext, StepName, locked};
use crate::error::{Error, ErrorKind};

tokio::task_local! {
    static CURRENT_HANDLER: Arc<StepContext>;
    static CALL: Call;
}

/// The call of a step, while it is polled.
struct Call {
    step_context: Arc<StepContext>,
    has_run: Cell<bool>,
}

/// The `run`s in a handler that have failed, by the id of their record, until one under that key succeeds.
pub(super) type FailedRuns = BTreeMap<String, RunFailure>;

/// The meaning of a failed `run` for its handler, the mildest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RunFailure {
    /// It may have taken effect, and no result is known.
    MaybeApplied,
    /// Its work or its writes have failed after a step. The handler can act on that.
    AfterStep,
    /// No attempt can have the result of its step.
    ResultLost,
    /// It was cut short with a result, or before it could look for that of an earlier attempt. With strict steps, any
    /// failure after a step has begun counts.
    Interrupted,
}

impl StepContext {
    /// Polls a handler so that a `run` in its task finds these steps.
    pub(crate) fn around<F: Future + Unpin>(
        self: &Arc<Self>,
        handler: &mut F,
    ) -> impl Future<Output = F::Output> + Unpin {
        poll_fn(move |context| {
            CURRENT_HANDLER.sync_scope(Arc::clone(self), || self.poll_handler(handler, context))
        })
    }

    /// Awaits the call of a step. Also returns whether it has begun a `run`.
    pub(super) async fn calling<T>(self: &Arc<Self>, call: impl Future<Output = T>) -> (T, bool) {
        let call = call.map(|result| (result, CALL.with(|call| call.has_run.get())));
        let (step_context, has_run) = (Arc::clone(self), Cell::new(false));
        CALL.scope(
            Call {
                step_context,
                has_run,
            },
            call,
        )
        .await
    }

    /// Returns whether the current task is inside the call of one of these steps.
    pub(super) fn is_calling(self: &Arc<Self>) -> bool {
        CALL.try_with(|call| Arc::ptr_eq(&call.step_context, self))
            .unwrap_or(false)
    }

    /// Returns the keepers of the `run`s inside this handler whose work the current task is in.
    pub(super) fn current_runs(self: &Arc<Self>) -> Vec<Arc<Self>> {
        let current = CURRENT_HANDLER.try_with(Arc::clone).ok();
        let mut keepers: Vec<_> =
            successors(current, |step_context| step_context.parent.get().cloned()).collect();
        let own = keepers
            .iter()
            .position(|step_context| Arc::ptr_eq(step_context, self));
        keepers.truncate(own.unwrap_or_default());
        keepers
    }

    /// Returns this keeper, and those of the handlers around its `run`.
    pub(super) fn and_outer(&self) -> impl Iterator<Item = &Self> {
        successors(Some(self), |step_context| {
            step_context.parent.get().map(Arc::as_ref)
        })
    }

    /// Notes a step that the work of a `run` makes on the handler around it, so that the `run` answers for it, too.
    pub(super) fn note_step_of_parent(self: &Arc<Self>, step: &StepName) {
        for run in self.current_runs() {
            run.has_made_step.store(true, Ordering::Relaxed);
            if run.step_owner.set(Arc::clone(self)).is_ok() {
                tracing::warn!(
                    "{step} belongs to the handler, but was started inside a `run`. A different \
                     message that starts the same `run` can repeat the call with a different \
                     downstream key. Call `step` on the `Attempt` that `run` passes to its \
                     closure"
                );
            }
        }
    }

    fn failed_runs(&self) -> MutexGuard<'_, FailedRuns> {
        locked(self.failed_runs.get_or_init(Mutex::default))
    }

    /// Returns the gravest failure of a `run` in the handler.
    pub(crate) fn run_failure(&self) -> Option<RunFailure> {
        locked(self.failed_runs.get()?).values().copied().max()
    }

    /// Returns whether a `run` in the handler may have written or called, however it has ended.
    pub(crate) fn has_run_with_effect(&self) -> bool {
        self.has_effective_run.load(Ordering::Relaxed) || self.run_failure().is_some()
    }

    /// Returns whether a step has a result: one of the handler, or perhaps one that it has borrowed, or one of a `run`
    /// in it that has failed.
    fn has_result(&self) -> bool {
        !self.done().is_empty()
            || self
                .step_owner
                .get()
                .is_some_and(|step_owner| !step_owner.done().is_empty())
            || self.run_failure() >= Some(RunFailure::AfterStep)
    }

    /// Returns why the handler may neither commit nor make a new call for now.
    pub(super) fn refusal_after_run(&self) -> Option<StepBlocked> {
        let (why, is_final) = match self.run_failure()? {
            RunFailure::MaybeApplied | RunFailure::AfterStep => return None,
            RunFailure::ResultLost => ("a `run` has lost the result of a step that is done", true),
            RunFailure::Interrupted => (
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

/// A `run` that has not ended. If it is dropped after a step, no handler around it commits.
pub(crate) struct OpenRun {
    parent: Option<Arc<StepContext>>,
    inner: OnceLock<Arc<StepContext>>,
    record_id: String,
    /// The failure that its handler gets to know: until it ends, that of the last `run` under its key.
    failure: Option<RunFailure>,
    has_steps: bool,
    /// It has begun, and has not ended.
    is_open: bool,
}

impl OpenRun {
    /// Begins a `run`, unless the handler around it has gone on without a result.
    pub(crate) async fn begin(record_id: String, has_steps: bool) -> Result<Self, StepBlocked> {
        let mut run = Self {
            parent: CURRENT_HANDLER.try_with(Arc::clone).ok(),
            inner: OnceLock::new(),
            record_id,
            failure: None,
            has_steps,
            is_open: false,
        };
        let _ = CALL.try_with(|call| call.has_run.set(true));
        if let Some(parent) = &run.parent {
            parent.yield_if_needed().await;
            run.failure = parent.failed_runs().remove(&run.record_id);
            // Other failures do not stop a retry, or two would block each other.
            let refusal = match run.failure {
                Some(RunFailure::Interrupted) => parent.lasting_refusal_of(&"the `run`"),
                _ => parent.refusal_of(&"the `run`"),
            };
            let refusal = refusal.or_else(|| parent.stop_of(&"the `run`"));
            refusal.map_or(Ok(()), Err)?;
        }
        run.is_open = true;
        Ok(run)
    }

    /// Notes the steps of its work.
    pub(crate) fn works_with(&self, inner: &Arc<StepContext>) {
        if let Some(parent) = &self.parent {
            inner.parent.get_or_init(|| Arc::clone(parent));
        }
        self.inner.get_or_init(|| Arc::clone(inner));
    }

    /// Notes that the `run` returns. It may have left a step behind, as at its own deadline.
    pub(crate) fn end(mut self, error: Option<&Error>) {
        let step_states = self.inner.get().and_then(|inner| inner.step_states());
        if step_states.is_some_and(|step_states| step_states.has_running_step()) {
            self.refuse_handlers(
                "a `run` has ended without the result of a step, which may have taken effect",
            );
        }
        self.failure = error.and_then(|error| self.under_strict_rules(self.failure_after(error)));
        self.is_open = false;
        for step_context in self.handlers().filter(|_| error.is_none()) {
            step_context
                .has_effective_run
                .store(true, Ordering::Relaxed);
        }
    }

    fn failure_after(&self, error: &Error) -> Option<RunFailure> {
        use ErrorKind::{Deadline, InProgress, LeaseLost, Step, Store, Unknown};
        let kind = error.kind();
        // It is done, whatever failed before.
        if kind == ErrorKind::UnreadableResult {
            return Some(RunFailure::MaybeApplied);
        }
        let is_cut_short = matches!(
            kind,
            Store | Unknown | InProgress | LeaseLost | Deadline | Step
        );
        let has_results =
            error.steps.has_met_results || self.failure >= Some(RunFailure::AfterStep);
        let is_unsure = match self.inner.get() {
            Some(inner) if inner.has_result() => {
                return Some(match inner.refusal() {
                    Some(refusal) if refusal.is_final => RunFailure::ResultLost,
                    None if !is_cut_short => RunFailure::AfterStep,
                    _ => RunFailure::Interrupted,
                });
            }
            Some(inner) => {
                is_cut_short
                    || inner.run_failure().is_some()
                    || !inner.failed_retryably().is_empty()
            }
            None if is_cut_short && (has_results || self.follows_another()) => {
                return Some(RunFailure::Interrupted);
            }
            None if error.steps.has_met_results => {
                return self.failure.max(Some(RunFailure::AfterStep));
            }
            None => is_cut_short,
        };
        self.failure
            .max(is_unsure.then_some(RunFailure::MaybeApplied))
    }

    /// Makes a `run` that has failed after it has begun a step count as a failed step of the handler around it (S8).
    fn under_strict_rules(&self, failure: Option<RunFailure>) -> Option<RunFailure> {
        let inner = self.inner.get();
        let is_strict = self
            .handlers()
            .chain(inner)
            .any(|step_context| step_context.is_strict());
        let has_step = failure == Some(RunFailure::AfterStep)
            || inner.is_some_and(|inner| inner.has_begun_step());
        match is_strict && has_step && failure != Some(RunFailure::ResultLost) {
            true => Some(RunFailure::Interrupted),
            false => failure,
        }
    }

    /// Returns whether an earlier attempt may have made a step in this `run`.
    fn follows_another(&self) -> bool {
        let mut keepers = self.handlers().chain(self.inner.get());
        self.has_steps && keepers.any(|step_context| step_context.follows_another())
    }

    fn handlers(&self) -> impl Iterator<Item = &Arc<StepContext>> {
        successors(self.parent.as_ref(), |step_context| {
            step_context.parent.get()
        })
    }

    fn refuse_handlers(&self, why: &str) {
        for step_context in self.handlers() {
            step_context.refused.get_or_init(|| StepBlocked {
                why: why.to_owned(),
                is_final: false,
            });
        }
    }
}

impl Drop for OpenRun {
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
        // Its commit may be on its way.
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
        // An earlier attempt alone refuses nothing: a handler that always drops its `run` would fail for ever.
        if has_step || inner.is_some_and(|inner| inner.has_taken_key()) || self.follows_another() {
            tracing::warn!("{DROPPED}");
        }
    }
}
