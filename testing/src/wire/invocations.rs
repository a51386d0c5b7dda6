//! Numbers the invocations on a wire, and keeps track of their stalled requests.
//!
//! The history uses the numbers to show who sent a request. A stalled request waits on a channel
//! until its invocation is resumed.

use std::collections::VecDeque;

use tokio::sync::oneshot;

#[derive(Default)]
pub(super) struct Invocations {
    count: usize,
    /// The number of the invocation that was polled last.
    pub(super) running: Option<usize>,
    stalled: VecDeque<Stall>,
    resumed: VecDeque<usize>,
    /// Whether the test called `resume` before any request had stalled. The next stall then ends at
    /// once.
    is_resumed_early: bool,
}

struct Stall {
    /// The invocation that sent the request, or `None` if the kit does not run it.
    invocation: Option<usize>,
    resume: oneshot::Sender<()>,
}

impl Invocations {
    /// Returns the number for the invocation that starts running now. A resumed invocation keeps
    /// its number, and any other gets a new one.
    pub(super) fn begin(&mut self) -> usize {
        self.resumed.pop_front().unwrap_or_else(|| {
            self.count += 1;
            self.count
        })
    }

    /// Registers a stalled request, and returns the channel that tells it to continue.
    pub(super) fn stall(&mut self, is_supervised: bool) -> oneshot::Receiver<()> {
        let (resume, signal) = oneshot::channel();
        let invocation = if is_supervised { self.running } else { None };
        self.stalled.push_back(Stall { invocation, resume });
        if std::mem::take(&mut self.is_resumed_early) {
            self.resume_first();
        }
        signal
    }

    pub(super) fn resume_first(&mut self) {
        self.stalled.retain(|stall| !stall.resume.is_closed());
        let Some(first) = self.stalled.pop_front() else {
            self.is_resumed_early = true;
            return;
        };
        let _ = first.resume.send(());
        if let Some(invocation) = first.invocation {
            self.resume(invocation);
        }
    }

    /// Lets all stalled requests of this invocation continue.
    pub(super) fn resume(&mut self, invocation: usize) {
        for stall in self.take(invocation) {
            let _ = stall.resume.send(());
        }
        self.resumed.push_back(invocation);
    }

    /// Forgets the stalled requests of this invocation, so that they never continue.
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
