//! The numbers of invocations, which name the senders in a history, and the requests at which they stand still.

use std::collections::VecDeque;

use tokio::sync::oneshot;

#[derive(Default)]
pub(super) struct Invocations {
    count: usize,
    /// The one that was polled last.
    pub(super) running: Option<usize>,
    stalled: VecDeque<Stall>,
    resumed: VecDeque<usize>,
    /// A test has asked to go on before anything stood still.
    is_resumed_early: bool,
}

struct Stall {
    /// `None` if no one supervises it.
    invocation: Option<usize>,
    go_on: oneshot::Sender<()>,
}

impl Invocations {
    /// Returns the number of the one that runs next: a resumed one, or a new one.
    pub(super) fn begin(&mut self) -> usize {
        self.resumed.pop_front().unwrap_or_else(|| {
            self.count += 1;
            self.count
        })
    }

    /// Notes a request that stands still, and returns the signal at which it goes on.
    pub(super) fn stall(&mut self, is_supervised: bool) -> oneshot::Receiver<()> {
        let (go_on, signal) = oneshot::channel();
        let invocation = self.running.filter(|_| is_supervised);
        self.stalled.push_back(Stall { invocation, go_on });
        if std::mem::take(&mut self.is_resumed_early) {
            self.resume_first();
        }
        signal
    }

    pub(super) fn resume_first(&mut self) {
        self.stalled.retain(|stall| !stall.go_on.is_closed());
        let Some(first) = self.stalled.pop_front() else {
            self.is_resumed_early = true;
            return;
        };
        let _ = first.go_on.send(());
        if let Some(invocation) = first.invocation {
            self.resume(invocation);
        }
    }

    /// Lets all requests of this invocation go on.
    pub(super) fn resume(&mut self, invocation: usize) {
        for stall in self.take(invocation) {
            let _ = stall.go_on.send(());
        }
        self.resumed.push_back(invocation);
    }

    /// Leaves the requests of this invocation standing forever.
    pub(super) fn abandon(&mut self, invocation: usize) {
        self.take(invocation);
    }

    fn take(&mut self, invocation: usize) -> VecDeque<Stall> {
        let all = self.stalled.drain(..);
        let (own, others) = all.partition(|stall| stall.invocation == Some(invocation));
        self.stalled = others;
        own
    }
}
