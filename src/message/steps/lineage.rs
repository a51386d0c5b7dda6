//! Where an attempt stands among the handlers and `run`s of its task.

use std::iter::successors;
use std::sync::Arc;

use super::{RunId, StepContext};

/// This is known before the attempt, and never changes. The default is that of a message.
#[derive(Clone, Default)]
pub(crate) struct Lineage {
    /// For a `run` inside a handler or another `run`: the context of that handler or `run`.
    pub(super) parent: Option<Arc<StepContext>>,
    /// The `run` that makes the attempt, unless a message or a request makes it.
    pub(super) run: Option<Arc<RunId>>,
    /// The number of `run`s that the attempt's code is inside of.
    pub(super) depth: u8,
    /// The scope of the HTTP request that the attempt works for, which owns the `run`s inside it (I10).
    /// It is absent for an anonymous request, and in a `run` that all clients share.
    pub(crate) client: Option<Arc<str>>,
}

impl Lineage {
    #[cfg(feature = "http")]
    pub(crate) fn for_request(client: Option<&str>) -> Self {
        Self {
            client: client.map(Arc::from),
            ..Self::default()
        }
    }

    pub(super) fn for_run(run: Arc<RunId>, parent: Option<Arc<StepContext>>) -> Self {
        let around = parent.as_ref().map(|parent| &parent.lineage);
        Self {
            depth: 1 + around.map_or(0, |around| around.depth),
            client: around.and_then(|around| around.client.clone()),
            run: Some(run),
            parent,
        }
    }

    /// Returns the contexts around the attempt, from the inside out.
    pub(super) fn handlers(&self) -> impl Iterator<Item = &Arc<StepContext>> {
        successors(self.parent.as_ref(), |handler| handler.parent())
    }
}

impl StepContext {
    pub(super) fn parent(&self) -> Option<&Arc<Self>> {
        self.lineage.parent.as_ref()
    }

    /// Returns this context, followed by the contexts around it, from the inside out.
    pub(super) fn ancestors(&self) -> impl Iterator<Item = &Self> {
        successors(Some(self), |context| context.parent().map(Arc::as_ref))
    }
}
