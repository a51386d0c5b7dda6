//! The delivery that a report, a request or a crash belongs to, if several run at once.

use std::sync::{Arc, Weak};

tokio::task_local! {
    static DELIVERY: Arc<()>;
}

/// A delivery, or none. The things of a spawned task, or of a delivery that has ended, belong to anyone.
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

    /// Takes all things but those of other running deliveries.
    pub(crate) fn take<T>(all: &mut Vec<(Self, T)>) -> Vec<T> {
        let own = all.extract_if(.., |(tag, _)| !tag.is_another());
        own.map(|(_, entry)| entry).collect()
    }
}
