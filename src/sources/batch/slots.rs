//! Slots: the limit on the messages of a batch that run at once, and the pauses while many start.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::engine::elapsed;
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
    /// Box a large future, because it is moved.
    pub(crate) async fn run<T, Fut: Future>(
        &self,
        items: impl IntoIterator<Item = T>,
        clock: &dyn Clock,
        run: impl Fn(T) -> Fut,
    ) {
        let first = (items.into_iter(), clock.now() + LONGEST_BURST);
        futures_util::stream::unfold(first, |(mut items, pause_at)| async move {
            let item = items.next()?;
            Some((item, (items, self.take_in_burst(pause_at, clock).await)))
        })
        .for_each_concurrent(None, |item| run(item).map(|_| self.0.add_permits(1)))
        .await;
    }

    /// Takes a slot, after a pause if that is due. Returns the time of the next pause.
    async fn take_in_burst(&self, pause_at: SystemTime, clock: &dyn Clock) -> SystemTime {
        let pauses = match clock.now() {
            now if now < pause_at => 0,
            now => yields(elapsed(pause_at, now)),
        };
        for _ in 0..pauses {
            tokio::task::yield_now().await;
        }
        match self.0.try_acquire().map(SemaphorePermit::forget) {
            Ok(()) if pauses == 0 => return pause_at,
            Ok(()) => {}
            // A wait leaves the thread to others, so it ends the burst, too.
            Err(_) => self.take().await,
        }
        clock.now() + LONGEST_BURST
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
