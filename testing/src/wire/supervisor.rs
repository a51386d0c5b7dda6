//! Runs an invocation on a wire, and stops it when a fault crashes or stalls it.
//!
//! A request that gets such a fault records a `Stop`, and waits. `Wire::run` sees the stop, and
//! returns without polling the invocation again. Tasks that the function has spawned are tracked by
//! their ids, and are blocked at their next request or timer.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use lambda_idempotency::{Clock, Observer, Report};
use tokio::sync::OwnedMutexGuard;

use super::process::{Halted, Process, Stop};
use super::process_clock::ProcessClock;
use super::{Counted, Event, Request, Wire};
use crate::delivery_tag::DeliveryTag;

/// How often a request that waits for the request lock checks whether other requests make progress.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// After this many checks in a row without progress, a request goes ahead without the lock.
const IDLE_POLLS: usize = 3;

impl Wire {
    /// Runs the work of a process until it is done, or until a fault crashes or stalls the process.
    ///
    /// # Errors
    ///
    /// How the process was stopped. After a crash, [forget](std::mem::forget) the future, because
    /// dropping it would run its destructors. After a stall, call [`resume`](Self::resume) and run
    /// the same future again.
    pub async fn run<T>(&self, work: Pin<&mut impl Future<Output = T>>) -> Result<T, Stop> {
        self.run_numbered(work).await.map_err(|(stop, _)| stop)
    }

    /// Does the same as [`run`](Self::run), but returns the number of the invocation with a stop.
    pub(crate) async fn run_numbered<T>(
        &self,
        mut work: Pin<&mut impl Future<Output = T>>,
    ) -> Result<T, (Stop, usize)> {
        let _running = Counted::new(&self.shared, |state| &mut state.supervision.runs);
        let number = self.state().invocations.begin();
        self.state().supervision.is_down = false;
        let mut stopped = pin!(self.stopped());
        let end = poll_fn(|context| {
            if let Poll::Ready(stop) = stopped.as_mut().poll(context) {
                return Poll::Ready(Err(stop));
            }
            self.state().invocations.running = Some(number);
            match work.as_mut().poll(context) {
                Poll::Ready(done) => Poll::Ready(Ok(done)),
                // Check again right after the poll, so that no concurrent run picks up a stop that
                // this work has just caused.
                Poll::Pending => stopped.as_mut().poll(context).map(Err),
            }
        })
        .await;
        if matches!(end, Err(Stop::Crashed)) {
            self.state().in_flight = 0;
            self.clock.note_crash();
        }
        end.map_err(|stop| (stop, number))
    }

    /// Waits for a crash or a stall that does not belong to another running delivery. If there are
    /// several, it returns only one, and prefers a crash.
    async fn stopped(&self) -> Stop {
        loop {
            let next = self.shared.stopped.notified();
            let stops = DeliveryTag::take(&mut self.state().supervision.stops);
            match stops.first() {
                _ if stops.contains(&Stop::Crashed) => return Stop::Crashed,
                Some(stop) => return *stop,
                None => next.await,
            }
        }
    }

    /// Lets a stalled process continue.
    pub fn resume(&self) {
        self.state().invocations.resume_first();
    }

    pub(crate) fn resume_invocation(&self, number: usize) {
        self.state().invocations.resume(number);
    }

    /// Makes sure that this invocation never continues. If it stopped in a spawned task, all known
    /// spawned tasks are blocked, too, because the wire cannot tell which invocation they work for.
    pub(crate) fn abandon(&self, number: Option<usize>) {
        self.clock.note_crash();
        let mut state = self.state();
        if let Some(number) = number {
            state.invocations.abandon(number);
        }
        if std::mem::take(&mut state.supervision.has_stopped_task) {
            self.process.end_tasks(state.supervision.spawned.drain());
        }
    }

    /// Answers requests in the order in which they are sent, so that a case runs the same way each
    /// time.
    pub(crate) fn serialize_requests(&self) {
        self.state().supervision.request_lock = Some(Arc::default());
    }

    /// Halts the present process. Clients and clocks that are created from now on belong to a new
    /// one.
    pub(crate) fn halt(&self) -> Halted {
        self.serialize_requests();
        let supervision = &mut self.state().supervision;
        let present = supervision.successor.replace(Process::default());
        let halted = present.unwrap_or_else(|| self.process.clone());
        for task in supervision
            .spawned
            .drain()
            .filter(|task| Some(*task) != tokio::task::try_id())
        {
            supervision
                .left_behind
                .entry(task)
                .or_insert_with(|| halted.clone());
        }
        halted.halt()
    }

    /// Returns a wire that belongs to the calling task's process, or `None` if no process has been
    /// halted yet.
    pub(crate) fn successor(&self) -> Option<Self> {
        let process = {
            let supervision = &self.state().supervision;
            let own = tokio::task::try_id().and_then(|task| supervision.left_behind.get(&task));
            own.or(supervision.successor.as_ref())?.clone()
        };
        Some(Self {
            process,
            ..self.clone()
        })
    }

    /// Returns the clock of the present process.
    pub(crate) fn process_clock(&self) -> impl Clock + use<> {
        ProcessClock(self.successor().unwrap_or_else(|| self.clone()))
    }

    /// Returns an observer that tells this wire when a message or an invocation ends.
    pub(crate) fn ends(&self) -> impl Observer + use<> {
        self.state().supervision.sees_ends = true;
        EndObserver(self.clone())
    }

    pub(crate) fn sees_ends(&self) -> bool {
        self.state().supervision.sees_ends
    }

    /// Discards a crash that no run is waiting for anymore, so that it does not end the next run.
    pub(crate) fn forget_crash(&self) {
        DeliveryTag::take(&mut self.state().supervision.stops);
    }

    /// Waits for a crash in a spawned task, which may work for any invocation.
    pub(crate) fn task_crashed(&self) -> impl Future<Output = ()> {
        self.shared.task_crashed.notified()
    }

    /// Returns whether the kit runs the invocation, and can therefore stop it at a crash. It cannot
    /// if the test calls a service directly.
    pub(super) fn is_supervised(&self) -> bool {
        let supervision = &self.state().supervision;
        supervision.runs > 0 || supervision.request_lock.is_some()
    }

    /// Returns whether a task that the handler spawned has called a fake, or has sent a request
    /// after its invocation ended.
    pub(crate) fn has_spawned_callers(&self) -> bool {
        let supervision = &self.state().supervision;
        let mut others = supervision.callers.difference(&supervision.attempts);
        others.any(|task| *task != tokio::task::try_id())
    }

    pub(super) async fn may_send(&self) -> bool {
        // A crash at a call unwinds the handler. The library takes that for a panic and would
        // release its claim, which a crashed process cannot do.
        if self.has_crashed_at_a_call() {
            self.process.gone().await;
        }
        self.process.may_continue().await && !self.state().supervision.is_down
    }

    /// Waits until the earlier requests are answered, and returns the lock that holds back later
    /// ones. Returns `None` if requests may overlap, or if the earlier ones make no progress
    /// because no one polls them, as in a `buffered` stream.
    pub(super) async fn lock_requests(&self) -> Option<OwnedMutexGuard<()>> {
        let request_lock = self.state().supervision.request_lock.clone()?;
        let taken = || self.state().supervision.locks_taken;
        let mut lock = pin!(request_lock.lock_owned());
        let mut idle = 0;
        while idle < IDLE_POLLS {
            let before = taken();
            if let Ok(lock) = tokio::time::timeout(POLL_INTERVAL, lock.as_mut()).await {
                self.state().supervision.locks_taken += 1;
                return Some(lock);
            }
            let is_idle = self.answers_to_come() == 0 && taken() == before;
            idle = if is_idle { idle + 1 } else { 0 };
        }
        None
    }

    /// Crashes the process. If the kit cannot stop the invocation, its requests are rejected until
    /// it ends.
    pub(super) async fn crash(&self) {
        if !self.is_supervised() && self.state().supervision.sees_ends {
            let mut state = self.state();
            // Requests to the outbox or to SQS come after the library has reported the end of the
            // invocation. Nothing would clear the flag then, and the next invocation would be cut
            // off.
            let last = state.sent.last().map(|(_, sent)| sent.request);
            state.supervision.is_down = !matches!(last, Some(Request::Outbox | Request::Queue));
            return;
        }
        self.stop(Stop::Crashed);
        self.process.gone().await;
    }

    pub(super) async fn stall(&self) {
        let is_supervised = self.is_supervised();
        let resumed = self.state().invocations.stall(is_supervised);
        self.stop(Stop::Stalled);
        if resumed.await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    pub(super) fn stop(&self, stop: Stop) {
        {
            let supervision = &mut self.state().supervision;
            supervision.stops.push((DeliveryTag::current(), stop));
            supervision.has_stopped_task = DeliveryTag::current().is_untagged();
            supervision.note_task();
        }
        self.shared.stopped.notify_waiters();
        if stop == Stop::Crashed && DeliveryTag::current().is_untagged() {
            self.shared.task_crashed.notify_waiters();
        }
    }
}

struct EndObserver(Wire);

impl Observer for EndObserver {
    fn observe(&self, report: &Report) {
        self.0.note_event(|| Event::End(report.into()));
    }

    fn flush(&self) {
        self.0.state().supervision.is_down = false;
    }
}
