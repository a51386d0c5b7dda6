//! A `run` inside a handler, and what each has to know of the other's steps (S4).

use std::future::poll_fn;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use futures_util::FutureExt as _;

use super::{Keeping, StepKeeper, StepRefusal};

tokio::task_local! {
    static SURROUNDING: Arc<StepKeeper>;
}

impl StepKeeper {
    /// Polls a handler so that a `run` in its task finds these steps.
    pub(crate) fn around<F: Future + Unpin>(
        self: &Arc<Self>,
        handler: &mut F,
    ) -> impl Future<Output = F::Output> + Unpin {
        poll_fn(move |context| match self.keeping {
            Keeping::Off(_) => handler.poll_unpin(context),
            _ => SURROUNDING.sync_scope(Arc::clone(self), || handler.poll_unpin(context)),
        })
    }
}

/// A `run` that has not ended. If it is dropped after it has made a step, its handler commits nothing.
pub(crate) struct OpenRun {
    outer: Option<Arc<StepKeeper>>,
    inner: OnceLock<Arc<StepKeeper>>,
}

impl OpenRun {
    /// Begins a `run`, unless the handler around it has gone on without a result.
    pub(crate) async fn begin() -> Result<Self, StepRefusal> {
        let outer = SURROUNDING.try_with(Arc::clone).ok();
        if let Some(outer) = &outer {
            outer.give_way().await;
            outer.refusal_of(&"the `run`").map_or(Ok(()), Err)?;
        }
        Ok(Self {
            outer,
            inner: OnceLock::new(),
        })
    }

    /// Notes the steps of its work.
    pub(crate) fn works_with(&self, inner: &Arc<StepKeeper>) {
        if let Some(outer) = &self.outer {
            inner.outer.get_or_init(|| Arc::clone(outer));
            self.inner.get_or_init(|| Arc::clone(inner));
        }
    }

    pub(crate) fn end(mut self) {
        self.outer = None;
    }
}

impl Drop for OpenRun {
    fn drop(&mut self) {
        if let Some((outer, inner)) = self.outer.as_ref().zip(self.inner.get())
            && inner.has_made_step.load(Ordering::Relaxed)
        {
            outer.refused.get_or_init(|| StepRefusal {
                why: "a `run` was dropped after it had begun a step, which may have taken effect; await each \
                      `run` to its end, and put timeouts inside steps"
                    .to_owned(),
                is_final: false,
            });
        }
    }
}
