//! The steps of the handler that is being polled, for a `run` inside it.

use std::future::poll_fn;
use std::sync::Arc;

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

    /// Returns why no `run` may begin here: its handler has gone on without a result (S4).
    pub(crate) fn refusal_of_run() -> Option<StepRefusal> {
        let refusal = SURROUNDING.try_with(|keeper| keeper.refusal_of(&"the `run`"));
        refusal.ok().flatten()
    }
}
