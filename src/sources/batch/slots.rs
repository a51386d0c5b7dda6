//! Slots: the limit on the messages of a batch that run at once.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::Semaphore;

use crate::runtime::clock::Clock;
use crate::runtime::fairness::unconstrained;

/// The longest time in which messages start without a pause. If each keeps the thread busy, the requests of the first
/// ones would otherwise never leave.
const LONGEST_BURST: Duration = Duration::from_millis(20);

/// Returns how often to yield after a burst that was too long by this much. A request takes several turns of the
/// runtime, and must not wait for a slow decoder in each.
fn yields(overdue: Duration) -> u128 {
    (1 + overdue.as_millis() / 4).min(64)
}

/// The slots of one batch. Clones are the same.
#[derive(Clone)]
pub(crate) struct Slots(Arc<Semaphore>);

impl Slots {
    pub(crate) fn new(concurrency: usize) -> Self {
        Self(Arc::new(Semaphore::new(
            concurrency.min(Semaphore::MAX_PERMITS),
        )))
    }

    /// Runs each item in a slot. They start in their order.
    ///
    /// `run` is called before the slot is free, so its future has to be lazy. Box a large one, because it is moved.
    pub(crate) async fn run<T, Fut: Future>(
        &self,
        items: impl IntoIterator<Item = T>,
        clock: &dyn Clock,
        run: impl Fn(T) -> Fut,
    ) {
        let mut pause_at = clock.now() + LONGEST_BURST;
        futures_util::stream::iter(items)
            .then(|item| {
                let work = run(item);
                let pauses = clock.now().duration_since(pause_at).map_or(0, yields);
                if pauses > 0 {
                    pause_at = clock.now() + LONGEST_BURST;
                }
                async move {
                    for _ in 0..pauses {
                        tokio::task::yield_now().await;
                    }
                    self.take().await;
                }
                .map(|()| work)
            })
            .for_each_concurrent(None, |work| work.map(|_| self.0.add_permits(1)))
            .await;
    }

    /// Leaves the caller's slot to others while it waits, and takes one again.
    pub(super) async fn free_during<F: Future>(&self, wait: F) -> F::Output {
        self.0.add_permits(1);
        let output = wait.await;
        self.take().await;
        output
    }

    async fn take(&self) {
        // The semaphore is never closed.
        if let Ok(slot) = unconstrained(self.0.acquire()).await {
            slot.forget();
        }
    }
}
