//! The relay: the scheduled function that sends the messages that are left in the outbox (O5).
//!
//! Each invocation makes one sweep. It scans the table for rows that are due and gives them to the
//! sender. Then it reports the rows that still wait, and fails if one is long overdue. Each sweep
//! also notes its time in the table, so that senders know that a relay exists (O7).

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use futures_util::future::join;
use lambda_runtime::LambdaEvent;

use super::Outbox;
use super::limits::SendLimits;
use super::scan::TableScan;
use super::sender::Sender;
use crate::engine;
use crate::error::Error;
use crate::runtime::mutex::locked;

/// The relay stops sending this long before its timeout, to have time to remove the sent messages.
const RESERVE: Duration = Duration::from_secs(5);

/// How long the relay sends if the invocation's deadline is implausible, as it can be when the
/// function runs locally.
const FALLBACK_TIME: Duration = Duration::from_secs(30);

/// The function that sends the messages that are left in an [`Outbox`]. Create it with
/// [`Outbox::relay`], and pass it to `lambda_runtime::run`.
///
/// Each invocation ignores its event and calls [`Outbox::sweep`] until 5 seconds before its
/// timeout. It responds with the number of messages that it has sent.
#[derive(Clone, Debug)]
pub struct Relay(Outbox);

impl Outbox {
    /// Returns the relay, which sends the messages that a crash or an outage has left in the
    /// outbox. Deploy it as a function with a timeout of 60 seconds, and invoke it every minute on
    /// a schedule.
    ///
    /// ```no_run
    /// # use lambda_idempotency::Outbox;
    /// # async fn start(aws: &aws_config::SdkConfig) -> Result<(), lambda_runtime::Error> {
    /// lambda_runtime::run(Outbox::from_env(aws)?.relay()).await
    /// # }
    /// ```
    pub fn relay(self) -> Relay {
        Relay(self)
    }

    /// Sends the messages that have waited in the outbox for more than a minute, and returns how
    /// many it has sent. The [relay](Self::relay) calls this method, so you need it only to do the
    /// relay's job in your own program.
    ///
    /// It stops sending at `until`, and then takes up to 4 more seconds to remove the sent messages
    /// from the table. If it has not read the whole table by then, the next sweep continues where
    /// this one stopped. Two sweeps may run at the same time. They can then send a message twice,
    /// but lose none.
    ///
    /// # Errors
    ///
    /// - [`Store`](crate::ErrorKind::Store) if the table can't be read, if sent messages can't be
    ///   removed from it, or if DynamoDB rejects the write that records this sweep. In the last
    ///   case, the messages are still sent.
    /// - [`Undone`](crate::ErrorKind::Undone) if a message is more than 10 minutes overdue, and
    ///   either that message is still unsent or time ran out before the whole table was read.
    pub async fn sweep(&self, until: SystemTime) -> Result<usize, Error> {
        let clock = self.clock.as_ref();
        let table = self.table(SendLimits::for_relay(clock, until));
        let mut sender = Sender::new(&self.sqs, table);
        let resume_at = || locked(&self.resume_at);
        let mut scan = TableScan::new(table, resume_at().take());
        let noting = async {
            match self.relay_check {
                Some(_) => table.note_sweep().await,
                None => Ok(()),
            }
        };
        // The scan does not wait for the note, which could use up all of a short timeout.
        let (noted, waiting) = join(noting, scan.run(&mut sender)).await;
        *resume_at() = scan.unread();
        let sent = sender.sent_rows.sent;
        let reasons = sender.reasons();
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
        noted.map(|()| sent)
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
        let deadline = event.context.deadline();
        let now = outbox.clock.now();
        let until = if engine::is_believable(deadline, now) {
            // Reserve at most half of the time. With Lambda's default timeout of 3 seconds, the
            // full reserve would leave no time to send.
            deadline - RESERVE.min(engine::left(deadline, now) / 2)
        } else {
            now + FALLBACK_TIME
        };
        Box::pin(async move { outbox.sweep(until).await })
    }
}
