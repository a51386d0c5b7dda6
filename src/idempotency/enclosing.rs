//! What a `run` takes over from the handler around it.
//!
//! A `run` has no argument for that handler, so the value is in a task-local variable while the handler
//! is polled. A `run`, an HTTP request and a batch each read it once, when they start, and pass its parts
//! on as arguments. In a task that the handler has spawned, they find the default.

use std::sync::Arc;

use crate::engine::{ItemLocks, RunRaces};
use crate::runtime::host::Host;
use crate::sending::outbox::Rows;

tokio::task_local! {
    static ENCLOSING: Enclosing;
}

/// The default is that of work outside of any handler.
#[derive(Clone, Default)]
pub(crate) struct Enclosing {
    /// The batch's locks on items. Without them, more transactions are canceled.
    pub(crate) locks: Option<ItemLocks>,
    /// Where a lost race is noted, so that the message runs again. Otherwise it is a failure.
    pub(crate) races: Option<RunRaces>,
    /// Where committed outbox rows wait for the end of the batch. Otherwise they are sent at once.
    pub(crate) rows: Option<Rows>,
    /// The X-Ray header for outgoing messages. Otherwise they get that of the invocation.
    pub(crate) x_ray: Option<Arc<str>>,
    pub(crate) host: Host,
}

impl Enclosing {
    pub(crate) fn current() -> Self {
        ENCLOSING.try_get().unwrap_or_default()
    }

    /// Makes this the current value while `work` is polled.
    pub(crate) fn around<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        ENCLOSING.scope(self, work)
    }
}
