//! Lets the other requests of a process overtake a slow request, or a slow reply from a fake.
//!
//! The wire cannot see whether other handlers have more to do. So it waits in rounds, until a round
//! passes in which no new request is sent.

use std::time::Duration;

use tokio::sync::oneshot;

use super::Wire;

/// The most rounds for which a slow request waits. There is a limit because another handler may
/// poll forever.
const MAX_ROUNDS: usize = 50;

impl Wire {
    /// Waits until the process sends no other request, and waits for no slow reply.
    pub(super) async fn let_others_pass(&self) {
        let awaits_reply = || !self.state().slow_replies.is_empty();
        for _ in 0..MAX_ROUNDS {
            let may_get_reply = awaits_reply();
            if self.is_quiet_round().await && !may_get_reply && !awaits_reply() {
                return;
            }
        }
    }

    /// Waits until the process has stopped sending requests. All fakes that wait here then continue
    /// together, because otherwise the first would overtake the rest.
    pub(crate) async fn slow_reply(&self) {
        let process = self.successor().unwrap_or_else(|| self.clone()).process;
        let (reply, replied) = oneshot::channel();
        let is_first = {
            let waiting = &mut self.state().slow_replies;
            waiting.push(reply);
            waiting.len() == 1
        };
        // The waiting runs in its own task, because after a crash this future may never be polled
        // again.
        if is_first {
            tokio::spawn(self.clone().reply_when_quiet());
        }
        let _ = replied.await;
        // Tokio keeps polling a spawned task after a crash, such as the attempt of an HTTP request.
        // So stop here if the process has been halted.
        process.may_continue().await;
    }

    async fn reply_when_quiet(self) {
        for _ in 0..MAX_ROUNDS {
            if self.is_quiet_round().await {
                break;
            }
        }
        let waiting = std::mem::take(&mut self.state().slow_replies);
        for reply in waiting {
            let _ = reply.send(());
        }
    }

    /// Waits for the answers to the present requests, and returns whether no further one was sent.
    async fn is_quiet_round(&self) -> bool {
        let before = self.count();
        tokio::time::sleep(Duration::from_millis(1)).await;
        drop(self.lock_requests().await);
        self.settled().await;
        self.count() == before
    }
}
