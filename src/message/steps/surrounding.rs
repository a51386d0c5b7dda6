//! A `run` inside a handler, and what each has to know of the other's steps (S4).

use std::future::poll_fn;
use std::iter::successors;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use futures_util::FutureExt as _;

use super::{StepKeeper, StepRefusal};

tokio::task_local! {
    static SURROUNDING: Arc<StepKeeper>;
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
}

/// A `run` that has not ended. If it is dropped after a step, no handler around it commits.
pub(crate) struct OpenRun {
    outer: Option<Arc<StepKeeper>>,
    inner: OnceLock<Arc<StepKeeper>>,
    /// It can make steps, and has not ended.
    is_watched: bool,
}

impl OpenRun {
    /// Begins a `run`, unless the handler around it has gone on without a result.
    pub(crate) async fn begin(has_steps: bool) -> Result<Self, StepRefusal> {
        let outer = SURROUNDING.try_with(Arc::clone).ok();
        if let Some(outer) = &outer {
            outer.give_way().await;
            outer.refusal_of(&"the `run`").map_or(Ok(()), Err)?;
        }
        Ok(Self {
            outer,
            inner: OnceLock::new(),
            is_watched: has_steps,
        })
    }

    /// Notes the steps of its work.
    pub(crate) fn works_with(&self, inner: &Arc<StepKeeper>) {
        if let Some(outer) = &self.outer {
            inner.outer.get_or_init(|| Arc::clone(outer));
        }
        self.inner.get_or_init(|| Arc::clone(inner));
    }

    /// Notes that the `run` returns. It may have left a step behind, as at its own deadline.
    pub(crate) fn end(mut self) {
        self.is_watched = false;
        let book = self.inner.get().and_then(|inner| inner.book());
        if book.is_some_and(|book| book.has_running_step()) {
            self.refuse_handlers(
                "a `run` has ended without the result of a step, which may have taken effect",
            );
        }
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
            || self
                .handlers()
                .chain(inner)
                .any(|keeper| keeper.follows_another())
        {
            tracing::warn!("{DROPPED}");
        }
    }
}
