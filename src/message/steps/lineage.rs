//! Where an attempt stands among the handlers and `run`s of its task.

use std::iter::successors;
use std::sync::Arc;

use super::{RecordedSteps, RunId, StepContext};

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
        successors(self.parent.as_ref(), |handler| {
            handler.lineage.parent.as_ref()
        })
    }

    /// Returns the steps of the handlers around the attempt whose records are in `table`.
    pub(super) fn records_in(&self, table: Option<&str>) -> impl Iterator<Item = &RecordedSteps> {
        let recorded = self.handlers().filter_map(|handler| handler.steps());
        recorded.filter(move |steps| steps.record.table.as_deref() == table)
    }
}
