//! Slow requests and replies, which the other requests of a process overtake.

use std::time::Duration;

use tokio::sync::oneshot;

use super::Wire;

/// The most rounds of requests that overtake a slow one, because a neighbor may poll forever.
const MOST_ROUNDS: usize = 50;

impl Wire {
    /// Waits until the process sends no other request, and waits for no slow reply.
    pub(super) async fn let_others_pass(&self) {
        let awaits_reply = || !self.state().slow_replies.is_empty();
        for _ in 0..MOST_ROUNDS {
            let may_get_reply = awaits_reply();
            if self.is_quiet_round().await && !may_get_reply && !awaits_reply() {
                return;
            }
        }
    }

    /// Waits until the process sends no request. All who wait then go on together, or the first would overtake the rest.
    pub(crate) async fn slow_reply(&self) {
        let process = self.successor().unwrap_or_else(|| self.clone()).process;
        let (reply, replied) = oneshot::channel();
        let is_first = {
            let waiting = &mut self.state().slow_replies;
            waiting.push(reply);
            waiting.len() == 1
        };
        // A task of its own, because a crash can leave the one that waits here unpolled.
        if is_first {
            tokio::spawn(self.clone().reply_when_quiet());
        }
        let _ = replied.await;
        // No crash keeps Tokio from polling a spawned task, such as the attempt of an HTTP request.
        process.goes_on().await;
    }

    async fn reply_when_quiet(self) {
        for _ in 0..MOST_ROUNDS {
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
