//! The relay: sends what functions have left in the outbox (O5).

use std::pin::Pin;
use std::sync::PoisonError;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use lambda_runtime::LambdaEvent;

use super::Outbox;
use super::feed::Feed;
use super::pace::Pace;
use super::sender::Sender;
use crate::engine;
use crate::error::Error;

/// The time at the end of an invocation in which nothing is sent.
const RESERVE: Duration = Duration::from_secs(5);

/// The time of a run whose deadline can't be right, as on a local runner.
const FALLBACK_TIME: Duration = Duration::from_secs(30);

/// The relay of an [`Outbox`] as a `tower` service, for `lambda_runtime`.
///
/// Each invocation ignores its event, [sweeps](Outbox::sweep) until 5 s before its deadline, and responds with the
/// number of messages that it has sent.
#[derive(Clone, Debug)]
pub struct Relay(Outbox);

impl Outbox {
    /// Returns the relay. Deploy it as a function with a timeout of 60 s, which a schedule starts each minute.
    pub fn relay(self) -> Relay {
        Relay(self)
    }

    /// Sends the messages that have waited for more than a minute, and returns their number. The function that writes a
    /// row sets that time as its `due`.
    ///
    /// It stops sending at `until`, and takes up to 4 s more to remove what is out. In a large table,
    /// the next sweep continues there. Sweeps may overlap: they repeat messages then, and lose none.
    ///
    /// A message that has waited for 14 days stays in the table until you renew its row's `due`. It may have been
    /// sent before, and its receiver may have forgotten that.
    ///
    /// # Errors
    ///
    /// - [`Store`](crate::ErrorKind::Store) if the table can't be read, or what was sent can't be removed.
    /// - [`Undone`](crate::ErrorKind::Undone) if a message is more than 10 minutes overdue, and it stays or the time
    ///   ends before the table does.
    pub async fn sweep(&self, until: SystemTime) -> Result<usize, Error> {
        let clock = self.clock.as_ref();
        let table = self.table(Pace::of_relay(clock, until));
        let mut sender = Sender::new(&self.sqs, table);
        let resume_at = || {
            self.resume_at
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
        };
        let mut feed = Feed::new(table, resume_at().take());
        let waiting = feed.run(&mut sender).await;
        *resume_at() = feed.unread();
        let (sent, reasons) = (sender.ledger.sent, sender.reasons());
        if sent > 0 {
            tracing::info!(messages = sent, "the relay has sent {sent} messages");
        }
        sender
            .failed_removal
            .map_or(waiting, Err)
            .map_err(|error| match &reasons {
                Some(reasons) => error.with_note(reasons),
                None => error,
            })?
            .report(table.name, reasons, clock.now())?;
        Ok(sent)
    }
}

impl tower_service::Service<LambdaEvent<serde_json::Value>> for Relay {
    type Response = usize;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<usize, Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, event: LambdaEvent<serde_json::Value>) -> Self::Future {
        let outbox = self.0.clone();
        let (deadline, now) = (event.context.deadline(), outbox.clock.now());
        let until = match engine::is_believable(deadline, now) {
            // With Lambda's default timeout of 3 s, the whole reserve would leave no time.
            true => deadline - RESERVE.min(engine::left(deadline, now) / 2),
            false => now + FALLBACK_TIME,
        };
        Box::pin(async move { outbox.sweep(until).await })
    }
}
