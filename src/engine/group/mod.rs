//! Combines the claims or commits of several messages of one batch in one request, called a group.
//!
//! Each attempt submits its request through a channel and waits. One [`GroupDriver`], which is
//! polled with the batch, sends the requests together. It gives each attempt the answer that the
//! attempt would have gotten alone, or tells the attempt to send its request alone.

mod claims;
mod commits;
mod packing;
mod sums;

use std::any::Any;
use std::future::{pending, poll_fn};
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::mpsc::error::SendError;
use tokio::sync::{mpsc, oneshot};

pub(super) use self::commits::GroupReply;
use super::deadlines::{Deadlines, left, within};
use super::{Engine, ItemLocks};
use crate::runtime::fairness::unconstrained;
use crate::runtime::panic;
use crate::store::{ClaimAnswer, ClaimRequest, CommitRequest, Failure, StoreError};

/// The handle through which the attempts of one batch submit their requests.
pub(crate) struct Groups {
    events: mpsc::UnboundedSender<GroupEvent>,
    permits: Count,
}

/// An attempt's announcement that it may submit a commit. While permits exist, submitted commits
/// wait for more to join them, but no longer than `linger`, the wait that the user has configured.
pub(super) struct CommitPermit<'g> {
    groups: &'g Groups,
}

/// The future reply to a submitted request.
pub(super) struct PendingReply<A> {
    reply: oneshot::Receiver<A>,
    /// The number of requests sent for this attempt. It is shared, so that an attempt that times
    /// out before the reply can still read it.
    requests: Count,
}

/// Sends the requests that attempts submit. It is polled with the batch, and dropped when the batch
/// is done.
pub(crate) struct GroupDriver<'e> {
    engine: &'e Engine,
    deadlines: Deadlines,
    linger: Duration,
    events: mpsc::UnboundedReceiver<GroupEvent>,
    permits: Count,
}

enum GroupEvent {
    Claim(Waiting<ClaimRequest, ClaimAnswer>),
    Commit(Waiting<Arc<CommitRequest>, GroupReply>),
    /// An attempt has submitted its commit or has ended, so the driver stops waiting for it.
    PermitDropped,
}

/// A counter that attempts and the group driver share. They run in one task, so relaxed ordering is
/// enough.
type Count = Arc<AtomicU32>;

/// A submitted request that waits for its answer. If a claim is dropped without an answer, its
/// attempt sends it alone.
struct Waiting<R, A> {
    request: R,
    reply: oneshot::Sender<A>,
    /// The number of requests sent for this attempt, shared with its [`PendingReply`].
    requests: Count,
}

impl<R, A> Waiting<R, A> {
    fn new(request: R) -> (Self, PendingReply<A>) {
        let (sender, reply) = oneshot::channel();
        let requests = Count::default();
        let waiting = Self {
            request,
            reply: sender,
            requests: requests.clone(),
        };
        (waiting, PendingReply { reply, requests })
    }

    fn answer(self, answer: A) {
        // An attempt that is gone needs no reply.
        let _ = self.reply.send(answer);
    }

    fn is_gone(&self) -> bool {
        self.reply.is_closed()
    }
}

/// Adds a combined request to the request count of the first attempt that still waits. The other
/// attempts do not count it, so that the metrics show the request only once.
fn count_request<R, A>(group: &[Waiting<R, A>]) {
    if let Some(waiting) = group.iter().find(|waiting| !waiting.is_gone()) {
        waiting.requests.fetch_add(1, Ordering::Relaxed);
    }
}

impl Groups {
    pub(super) fn permit(&self) -> CommitPermit<'_> {
        self.permits.fetch_add(1, Ordering::Relaxed);
        CommitPermit { groups: self }
    }
}

impl CommitPermit<'_> {
    /// Submits a claim, to be sent with the claims of the messages that start at the same time.
    pub(super) fn submit_claim(&self, claim: ClaimRequest) -> PendingReply<ClaimAnswer> {
        let (waiting, reply) = Waiting::new(claim);
        // If the driver has ended, the claim is dropped, and the attempt sends it alone.
        let _ = self.groups.events.send(GroupEvent::Claim(waiting));
        reply
    }

    /// Submits the commit. From then on, no other commit waits for this attempt.
    pub(super) fn submit(self, commit: Arc<CommitRequest>) -> PendingReply<GroupReply> {
        let (waiting, reply) = Waiting::new(commit);
        let sent = self.groups.events.send(GroupEvent::Commit(waiting));
        if let Err(SendError(GroupEvent::Commit(waiting))) = sent {
            // The driver has ended.
            waiting.answer(GroupReply::alone(false));
        }
        reply
    }
}

impl Drop for CommitPermit<'_> {
    fn drop(&mut self) {
        self.groups.permits.fetch_sub(1, Ordering::Relaxed);
        // Without a driver, no commit waits.
        let _ = self.groups.events.send(GroupEvent::PermitDropped);
    }
}

impl<A> PendingReply<A> {
    /// Waits for the answer; `None` if the request was dropped without one.
    pub(super) fn answer(&mut self) -> impl Future<Output = Option<A>> + Unpin + '_ {
        (&mut self.reply).map(Result::ok)
    }

    /// Returns how many requests to the store have been counted for this attempt so far.
    pub(super) fn requests(self) -> u32 {
        self.requests.load(Ordering::Relaxed)
    }
}

impl Engine {
    /// Sets up combined requests for one batch. Returns the handle for its attempts, and the driver
    /// that has to be polled with the batch. `linger` is the longest time that a commit waits for
    /// other commits to join it.
    pub(crate) fn groups(
        &self,
        deadlines: Deadlines,
        linger: Duration,
    ) -> (Groups, GroupDriver<'_>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        let driver = GroupDriver {
            engine: self,
            deadlines,
            linger,
            events: receiver,
            permits: Count::default(),
        };
        let groups = Groups {
            events: sender,
            permits: driver.permits.clone(),
        };
        (groups, driver)
    }

    /// Returns the deadline for a combined request that is sent now.
    pub(super) fn group_until(&self, deadlines: Deadlines) -> SystemTime {
        let now = self.clock.now();
        within(self.max_retry_time, now, deadlines.commit_until(now))
    }
}

impl GroupDriver<'_> {
    /// Runs until it is dropped, when the batch is done.
    ///
    /// The driver is exempt from Tokio's cooperative budget, which handlers may have used up. If it
    /// panics, which only a custom clock can cause, each attempt sends its requests alone.
    pub(crate) async fn send_requests(self, locks: &ItemLocks) {
        let driven = AssertUnwindSafe(unconstrained(self.drive(locks))).catch_unwind();
        if let Err(payload) = driven.await {
            tracing::error!(
                "grouping panicked: {}; each message claims and commits alone",
                panic::message(payload.as_ref())
            );
            panic::drop_payload(payload);
        }
        pending().await
    }

    /// Collects submitted requests and sends them in groups, without ever returning. Claims are
    /// sent at once. Commits wait until no other attempt is expected to submit one, or for `linger`
    /// at most.
    async fn drive(self, locks: &ItemLocks) {
        let Self {
            engine,
            deadlines,
            linger,
            mut events,
            permits,
        } = self;
        let mut claims = Vec::new();
        let mut commits = Vec::new();
        let mut under_way = FuturesUnordered::new();
        let mut lingering = None;
        // I6. The number of attempts that were still running when the last linger ended. Until one
        // of them ends, later commits do not wait for them again.
        let mut slow = 0;
        poll_fn(|cx| {
            while let Poll::Ready(Some(event)) = events.poll_recv(cx) {
                match event {
                    GroupEvent::Claim(claim) => claims.push(claim),
                    GroupEvent::Commit(commit) => commits.push(commit),
                    GroupEvent::PermitDropped => {}
                }
            }
            // The batch was polled first, so all messages that start now have submitted their
            // claims.
            if !claims.is_empty() {
                for group in claims::split(std::mem::take(&mut claims)) {
                    under_way.push(engine.claim_together(group, deadlines).boxed());
                }
            }
            if permits.load(Ordering::Relaxed) < slow {
                slow = 0;
            }
            if !commits.is_empty() {
                let timer = lingering.get_or_insert_with(|| {
                    let time = left(
                        deadlines.commit_until(engine.clock.now()),
                        engine.clock.now(),
                    );
                    // An attempt may have only `max_retry_time` to commit. It waits for a tenth of
                    // that at most.
                    let time = time.min(engine.max_retry_time);
                    engine.clock.sleep(linger.min(time / 10))
                });
                if permits.load(Ordering::Relaxed) == slow || is_over(timer, cx) {
                    slow = permits.load(Ordering::Relaxed);
                    lingering = None;
                    let commits = std::mem::take(&mut commits);
                    for group in packing::pack(commits, engine, locks) {
                        under_way.push(engine.commit_together(group, locks, deadlines).boxed());
                    }
                }
            }
            while let Poll::Ready(Some(())) = under_way.poll_next_unpin(cx) {}
            Poll::<()>::Pending
        })
        .await;
    }
}

fn is_over(timer: &mut Pin<Box<dyn Future<Output = ()> + Send>>, cx: &mut Context<'_>) -> bool {
    timer.poll_unpin(cx).is_ready()
}

/// Turns a panic of the store into an error. The request may have been applied before the panic.
pub(super) fn store_panicked(payload: Box<dyn Any + Send>) -> StoreError {
    let text = panic::message(payload.as_ref());
    let error = StoreError::new(Failure::Unclassified, format!("the store panicked: {text}"));
    panic::drop_payload(payload);
    error
}
