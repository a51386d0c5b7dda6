//! Limits how many messages of a batch run at once.
//!
//! A message holds one slot, which is a permit of a semaphore, while it runs. All messages share
//! one task, so starting many in a row would block that task. `Slots::for_each` therefore yields to
//! the runtime after each burst of starts.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::engine::elapsed;
use crate::runtime::clock::Clock;
use crate::runtime::fairness::unconstrained;

/// How long messages may start one after another without yielding to the runtime. If each message
/// keeps the thread busy, the requests of the first messages could otherwise not be sent.
const MAX_BURST: Duration = Duration::from_millis(20);

/// Returns how many times to yield to the runtime after messages have been starting for `overdue`
/// longer than `MAX_BURST`. A request needs several polls of the runtime, and should not wait
/// for a slow decoder before each poll.
fn yields(overdue: Duration) -> u128 {
    (1 + overdue.as_millis() / 4).min(64)
}

/// Limits how many messages of a batch run at once. Each running message holds one slot, which is a
/// permit of the semaphore. Clones share the same slots.
#[derive(Clone)]
pub(crate) struct Slots {
    free: Arc<Semaphore>,
    /// Whether there is only one slot, with which the messages run in the order of the batch.
    keeps_order: bool,
}

impl Slots {
    pub(crate) fn new(concurrency: usize) -> Self {
        Self {
            free: Arc::new(Semaphore::new(concurrency.min(Semaphore::MAX_PERMITS))),
            keeps_order: concurrency == 1,
        }
    }

    /// Calls `process` for each item, in order, as soon as a slot is free. Returns when all have
    /// finished.
    ///
    /// If the future of `process` is large, box it, because it is moved several times.
    pub(crate) async fn for_each<T, Fut: Future>(
        &self,
        items: impl IntoIterator<Item = T>,
        clock: &dyn Clock,
        process: impl Fn(T) -> Fut,
    ) {
        let first = (items.into_iter(), clock.now() + MAX_BURST);
        futures_util::stream::unfold(first, |(mut items, pause_at)| async move {
            let item = items.next()?;
            Some((item, (items, self.take_in_burst(pause_at, clock).await)))
        })
        .for_each_concurrent(None, |item| process(item).map(|_| self.free.add_permits(1)))
        .await;
    }

    /// Takes a slot, and yields to the runtime first if `pause_at` has passed. Returns when to
    /// yield next.
    async fn take_in_burst(&self, pause_at: SystemTime, clock: &dyn Clock) -> SystemTime {
        let pauses = match clock.now() {
            now if now < pause_at => 0,
            now => yields(elapsed(pause_at, now)),
        };
        for _ in 0..pauses {
            tokio::task::yield_now().await;
        }
        match self.free.try_acquire().map(SemaphorePermit::forget) {
            Ok(()) if pauses == 0 => return pause_at,
            Ok(()) => {}
            // Waiting for a slot lets other work run, so it ends the burst, too.
            Err(_) => self.take().await,
        }
        clock.now() + MAX_BURST
    }

    /// Releases the caller's slot while `wait` runs, so that another message can run meanwhile.
    /// Takes a slot again afterward. The only slot is kept, because the next message would otherwise
    /// overtake the caller.
    pub(super) async fn free_during<F: Future>(&self, wait: F) -> F::Output {
        if self.keeps_order {
            return wait.await;
        }
        self.free.add_permits(1);
        let output = wait.await;
        self.take().await;
        output
    }

    async fn take(&self) {
        // The semaphore is never closed.
        if let Ok(slot) = unconstrained(self.free.acquire()).await {
            slot.forget();
        }
    }
}
