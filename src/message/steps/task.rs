//! Tells which handler, and which step's call, the current task is polling.
//!
//! A `run` has no argument for the handler around it, and finds that handler here. A task that the
//! handler spawns has neither task-local variable, so a `run` in that task finds no handler.

use std::cell::Cell;
use std::future::poll_fn;
use std::iter::successors;
use std::sync::Arc;

use futures_util::FutureExt as _;

use super::{StepContext, deadlock};

tokio::task_local! {
    static CURRENT_HANDLER: Arc<StepContext>;
    static CURRENT_STEP_CALL: StepCall;
}

/// The step whose closure the current task is polling.
struct StepCall {
    context: Arc<StepContext>,
    /// Whether the closure has called `run`.
    has_run: Cell<bool>,
}

/// Wraps a handler's future, so that a `run` which the handler calls finds its context.
pub(crate) fn as_handler<F: Future + Unpin>(
    context: &Arc<StepContext>,
    handler: &mut F,
) -> impl Future<Output = F::Output> + Unpin {
    poll_fn(move |cx| {
        let poll = || deadlock::poll_handler(context.steps(), handler, cx);
        CURRENT_HANDLER.sync_scope(Arc::clone(context), poll)
    })
}

/// Awaits the future of a step's closure. Returns its output, and whether it has called `run`.
pub(super) async fn as_step_call<T>(
    context: &Arc<StepContext>,
    call: impl Future<Output = T>,
) -> (T, bool) {
    let step_call = StepCall {
        context: Arc::clone(context),
        has_run: Cell::new(false),
    };
    let call = call.map(|result| (result, CURRENT_STEP_CALL.with(|call| call.has_run.get())));
    CURRENT_STEP_CALL.scope(step_call, call).await
}

/// Returns the context of the innermost handler, or closure of a `run`, that is being polled.
pub(super) fn current_handler() -> Option<Arc<StepContext>> {
    CURRENT_HANDLER.try_get().ok()
}

/// If the closure of a step is being polled, notes that it has called `run`.
pub(super) fn note_run_in_step_call() {
    let _ = CURRENT_STEP_CALL.try_with(|call| call.has_run.set(true));
}

/// Returns whether the closure of a step of this context is being polled.
pub(super) fn is_in_step_call(context: &Arc<StepContext>) -> bool {
    CURRENT_STEP_CALL
        .try_with(|call| Arc::ptr_eq(&call.context, context))
        .unwrap_or(false)
}

/// Returns the contexts of the `run`s between this handler and the code that is being polled, the
/// innermost first. The list is empty if that code is not inside a `run` of this handler.
pub(super) fn runs_inside(handler: &Arc<StepContext>) -> Vec<Arc<StepContext>> {
    let mut contexts: Vec<_> =
        successors(current_handler(), |context| context.lineage.parent.clone()).collect();
    let own = contexts
        .iter()
        .position(|context| Arc::ptr_eq(context, handler));
    contexts.truncate(own.unwrap_or_default());
    contexts
}
