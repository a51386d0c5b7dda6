//! Keeps apart the reports, requests and crashes of deliveries that run at the same time.
//!
//! Each delivery runs in a task-local scope. Whatever the kit records gets the tag of the current
//! scope, and a delivery later takes only the entries that no other running delivery has tagged.

use std::sync::{Arc, Weak};

tokio::task_local! {
    static DELIVERY: Arc<()>;
}

/// Identifies the delivery in which something was recorded. An entry from a spawned task, or from a
/// delivery that has ended, counts as untagged, and any delivery may take it.
#[derive(Debug, Default)]
pub(crate) struct DeliveryTag(Weak<()>);

impl DeliveryTag {
    /// Runs work as a new delivery.
    pub(crate) fn scope<F: Future>(work: F) -> impl Future<Output = F::Output> {
        DELIVERY.scope(Arc::new(()), work)
    }

    pub(crate) fn current() -> Self {
        Self(DELIVERY.try_with(Arc::downgrade).unwrap_or_default())
    }

    pub(crate) fn is_untagged(&self) -> bool {
        self.0.strong_count() == 0
    }

    pub(crate) fn is_another(&self) -> bool {
        !self.is_untagged() && !self.0.ptr_eq(&Self::current().0)
    }

    /// Removes and returns all entries, except those of other deliveries that are still running.
    pub(crate) fn take<T>(all: &mut Vec<(Self, T)>) -> Vec<T> {
        let own = all.extract_if(.., |(tag, _)| !tag.is_another());
        own.map(|(_, entry)| entry).collect()
    }
}
