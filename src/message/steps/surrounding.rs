//! A `run` inside a handler, and what each has to know of the other's steps (S4).

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::iter::successors;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use futures_util::FutureExt as _;

use super::{StepKeeper, StepRefusal, locked};
use crate::error::ErrorKind;

tokio::task_local! {
    static SURROUNDING: Arc<StepKeeper>;
}

/// The `run`s in a handler that have failed after a step, by the id of their record.
pub(super) type FailedRuns = BTreeMap<String, RunFailure>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RunFailure {
    /// Its work or its writes have failed, and the handler can act on that.
    OfWork,
    /// The store, the lease or the time has failed. That says nothing about the step.
    Undecided,
}

impl StepKeeper {
    /// Polls a handler so that a `run` in its task finds these steps.
    pub(crate) fn around<F: Future + Unpin>(
        self: &Arc<Self>,
        handler: &mut F,
    ) -> impl Future<Output = F::Output> + Unpin {
        poll_fn(move |context| {
            SURROUNDING.sync_scope(Arc::clone(self), || handler.poll_unpin(context))
        })
    }

    /// Returns whether a `run` has failed after a step, and no later one under its key has succeeded.
    pub(crate) fn has_failed_run(&self) -> bool {
        !locked(&self.failed_runs).is_empty()
    }

    pub(super) fn refusal_after_run(&self) -> Option<StepRefusal> {
        let runs = locked(&self.failed_runs);
        let is_refused = runs.values().any(|run| *run == RunFailure::Undecided);
        is_refused.then(|| StepRefusal {
            why: "a `run` could not finish after its step, which may have taken effect; the next `run` under its key \
                  continues it"
                .to_owned(),
            is_final: false,
        })
    }
}

/// A `run` that has not ended. If it is dropped after a step, no handler around it commits.
pub(crate) struct OpenRun {
    outer: Option<Arc<StepKeeper>>,
    inner: OnceLock<Arc<StepKeeper>>,
    record_id: String,
    /// The failure that its handlers get to know: until it ends, that of the last `run` under its key.
    failure: Option<RunFailure>,
    /// It can make steps, and has not ended.
    is_watched: bool,
}

impl OpenRun {
    /// Begins a `run`, unless the handler around it has gone on without a result.
    pub(crate) async fn begin(record_id: String, has_steps: bool) -> Result<Self, StepRefusal> {
        let mut run = Self {
            outer: SURROUNDING.try_with(Arc::clone).ok(),
            inner: OnceLock::new(),
            record_id,
            failure: None,
            is_watched: false,
        };
        let forget = |keeper: &Arc<StepKeeper>| locked(&keeper.failed_runs).remove(&run.record_id);
        run.failure = run.handlers().filter_map(forget).last();
        if let Some(outer) = &run.outer {
            outer.give_way().await;
            outer.refusal_of(&"the `run`").map_or(Ok(()), Err)?;
        }
        run.is_watched = has_steps;
        Ok(run)
    }

    /// Notes the steps of its work.
    pub(crate) fn works_with(&self, inner: &Arc<StepKeeper>) {
        if let Some(outer) = &self.outer {
            inner.outer.get_or_init(|| Arc::clone(outer));
        }
        self.inner.get_or_init(|| Arc::clone(inner));
    }

    /// Notes that the `run` returns. It may have left a step behind, as at its own deadline.
    pub(crate) fn end(mut self, error: Option<ErrorKind>) {
        use ErrorKind::{Deadline, LeaseLost, Step, Store, Unknown};
        self.is_watched = false;
        let inner = self.inner.get();
        let book = inner.and_then(|inner| inner.book());
        if book.is_some_and(|book| book.has_running_step()) {
            self.refuse_handlers(
                "a `run` has ended without the result of a step, which may have taken effect",
            );
        }
        let has_result = inner.is_some_and(|inner| !inner.done().is_empty());
        self.failure = match error {
            None => None,
            Some(_) if !has_result => self.failure,
            Some(Store | Unknown | LeaseLost | Deadline | Step) => Some(RunFailure::Undecided),
            Some(_) => Some(RunFailure::OfWork),
        };
    }

    fn handlers(&self) -> impl Iterator<Item = &Arc<StepKeeper>> {
        successors(self.outer.as_ref(), |keeper| keeper.outer.get())
    }

    fn refuse_handlers(&self, why: &str) {
        for keeper in self.handlers() {
            keeper.refused.get_or_init(|| StepRefusal {
                why: why.to_owned(),
                is_final: false,
            });
        }
    }
}

impl Drop for OpenRun {
    fn drop(&mut self) {
        const DROPPED: &str = "a `run` was dropped, and a step of this attempt or of an earlier one may have taken \
             effect; await each `run` to its end, with `join!` instead of `try_join!`, and put timeouts inside steps";
        if let Some(failure) = self.failure {
            for keeper in self.handlers() {
                locked(&keeper.failed_runs).insert(self.record_id.clone(), failure);
            }
        }
        if !self.is_watched {
            return;
        }
        let inner = self.inner.get();
        let has_step = inner.is_some_and(|inner| {
            inner.has_made_step.load(Ordering::Relaxed) || !inner.done().is_empty()
        });
        if has_step {
            self.refuse_handlers(DROPPED);
        }
        // An earlier attempt alone refuses nothing: a handler that always drops its `run` would fail for ever.
        if has_step
            || inner.is_some_and(|inner| inner.has_taken_key())
            || self
                .handlers()
                .chain(inner)
                .any(|keeper| keeper.follows_another())
        {
            tracing::warn!("{DROPPED}");
        }
    }
}
