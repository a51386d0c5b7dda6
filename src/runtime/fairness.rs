//! Tokio's cooperative budget, shared by the messages of a batch.
//!
//! Tokio lets a task do [128 operations per poll][coop] and then reports every one of its resources
//! as pending, timers and channels too. All messages of a batch run in one task, so a single
//! handler that always finds work would spend the budget of everything polled after it. Therefore:
//!
//! - The library's own futures (timers, requests, the group driver) are polled [`unconstrained`].
//!   They do a bounded amount of work per poll.
//! - A handler that spent the budget lets the others go first in the next poll ([`Shares`]).
//!
//! [coop]: https://docs.rs/tokio/latest/tokio/task/coop/index.html

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;

use tokio::task::coop::has_budget_remaining;
pub(crate) use tokio::task::coop::unconstrained;

/// Shares Tokio's cooperative budget among the futures of one task, so that a busy handler can't
/// starve the other messages of its batch.
#[derive(Default)]
pub(crate) struct Shares {
    /// The number of futures that could not be polled because the budget was used up.
    waiting: AtomicUsize,
}

/// The state of one future that takes part in [`Shares`].
struct Share<'s> {
    shares: &'s Shares,
    is_waiting: bool,
    /// Whether the budget ran out during this future's last poll.
    spent_it: bool,
}

impl Shares {
    /// Runs `future`, taking turns with the other futures that were passed to this method. If it
    /// uses up Tokio's budget while others are waiting, it skips its next poll.
    pub(crate) async fn share<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        let mut share = Share {
            shares: self,
            is_waiting: false,
            spent_it: false,
        };
        poll_fn(|context| {
            if !share.may_run() {
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            let polled = future.as_mut().poll(context);
            share.spent_it = polled.is_pending() && !has_budget_remaining();
            polled
        })
        .await
    }
}

impl Share<'_> {
    fn may_run(&mut self) -> bool {
        if !has_budget_remaining() {
            self.set_waiting(true);
            return false;
        }
        let was_first = std::mem::take(&mut self.spent_it);
        if was_first && !self.is_waiting && self.shares.waiting.load(Ordering::Relaxed) > 0 {
            return false;
        }
        self.set_waiting(false);
        true
    }

    fn set_waiting(&mut self, is_waiting: bool) {
        match (self.is_waiting, is_waiting) {
            (false, true) => self.shares.waiting.fetch_add(1, Ordering::Relaxed),
            (true, false) => self.shares.waiting.fetch_sub(1, Ordering::Relaxed),
            _ => return,
        };
        self.is_waiting = is_waiting;
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.set_waiting(false);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;
    use futures_util::stream::FuturesUnordered;
    use tokio::sync::oneshot;
    use tokio::task::coop::consume_budget;

    use super::*;

    /// Spends the budget of every poll and never ends.
    async fn greedy() {
        loop {
            consume_budget().await;
        }
    }

    /// Needs the budget in several polls.
    async fn modest() {
        for _ in 0..300 {
            consume_budget().await;
        }
    }

    #[tokio::test]
    async fn greedy_futures_starve_no_other_future() {
        for greedy_ones in 1..4 {
            let shares = Shares::default();
            let (end, ended) = oneshot::channel::<()>();
            let mut all = FuturesUnordered::new();
            for _ in 0..greedy_ones {
                all.push(futures_util::future::Either::Left(shares.share(greedy())));
            }
            all.push(futures_util::future::Either::Right(shares.share(async {
                modest().await;
                end.send(()).unwrap();
            })));
            let all = async { while all.next().await.is_some() {} };
            let ended = pin!(unconstrained(ended));
            futures_util::future::select(ended, pin!(all)).await;
        }
    }

    #[tokio::test]
    async fn a_waiting_future_that_is_dropped_holds_no_other_up() {
        let shares = Shares::default();
        {
            let mut share = Share {
                shares: &shares,
                is_waiting: false,
                spent_it: false,
            };
            share.set_waiting(true);
        }
        assert_eq!(shares.waiting.load(Ordering::Relaxed), 0);
    }
}
