//! The outbox: messages that are committed with a handler's writes, and sent afterwards.
//!
//! A function gives its rows to a `sender`, and the `relay` gives it those of a scan (`feed`). The sender has `lanes` for
//! each `queue`, and a `ledger` of what to remove from the `table`.

mod feed;
mod invocation;
mod lanes;
mod ledger;
mod letters;
mod pace;
mod queue;
mod regions;
mod relay;
mod request;
mod room;
mod sender;
mod table;
mod waiting;

use std::collections::BTreeMap;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_sdk_sqs::config::retry::RetryConfig;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};

pub(crate) use self::invocation::Rows;
use self::invocation::Skipped;
use self::pace::{LONGEST_WAIT, Pace};
use self::regions::Clients;
pub use self::relay::Relay;
use self::sender::Sender;
use self::table::{Place, Table};
use crate::engine::{self, Times};
use crate::error::Error;
use crate::runtime::clock::{Clock, SystemClock, epoch_millis};
use crate::sending::entries::CONCURRENCY;
use crate::transaction::messages::{Routes, Row};

/// The time from which an answer is too slow for each call of an invocation to wait for one.
const SLOW: Duration = Duration::from_millis(500);

const SDK_BACKOFF: Duration = Duration::from_millis(50);

/// The table of messages that are committed and not sent yet, and the queues that handlers
/// [send](crate::Transaction::send) to.
///
/// A function that has it in its [builder](crate::IdempotencyBuilder::outbox) sends its messages before it
/// responds. The [relay](Self::relay) sends what a crash or an outage has left, so deploy both.
///
/// A message can arrive more than once. All copies have one [identity](crate::Delivery::identity), which is the
/// default key of a function that uses this crate.
///
/// A batch keeps up to 12 s for sending, at 50 ms per sequential request. Messages that it has not started by then
/// come back. A silent queue costs each invocation 2 s. Outside a handler's task, each `run` waits for its
/// messages. After an answer of 0.5 s, calls with the same deadline leave that queue to the relay.
#[derive(Clone)]
pub struct Outbox {
    dynamodb: aws_sdk_dynamodb::Client,
    sqs: Clients,
    pub(crate) routes: Routes,
    clock: Arc<dyn Clock>,
    skipped: Skipped,
    /// The place at which the last sweep ran out of time.
    resume_at: Arc<Mutex<Option<Place>>>,
}

impl Outbox {
    /// Creates an outbox in a table with the partition key `id` (string) and no time to live. The table is in the
    /// account and Region of the records. It holds nothing else, but several functions can share it.
    pub fn new(
        dynamodb: aws_sdk_dynamodb::Client,
        sqs: aws_sdk_sqs::Client,
        table: impl Into<String>,
    ) -> Self {
        // The SDK's own backoff would use up the time that a function waits.
        let brisk = |retries: Option<&RetryConfig>| {
            retries
                .cloned()
                .unwrap_or_else(RetryConfig::disabled)
                .with_max_backoff(SDK_BACKOFF)
        };
        let (of_table, of_queues) = (dynamodb.config(), sqs.config());
        let of_table = of_table
            .to_builder()
            .retry_config(brisk(of_table.retry_config()));
        let of_queues = of_queues
            .to_builder()
            .retry_config(brisk(of_queues.retry_config()));
        Self {
            dynamodb: aws_sdk_dynamodb::Client::from_conf(of_table.build()),
            sqs: Clients::new(aws_sdk_sqs::Client::from_conf(of_queues.build())),
            routes: Routes {
                table: table.into().into(),
                queues: BTreeMap::new(),
            },
            clock: Arc::new(SystemClock),
            skipped: Skipped::default(),
            resume_at: Arc::default(),
        }
    }

    /// Names a queue for handlers, and replaces an earlier one of that name. The relay needs no queues.
    #[must_use]
    pub fn queue(mut self, name: impl Into<String>, url: impl Into<String>) -> Self {
        self.routes.queues.insert(name.into(), url.into());
        self
    }

    /// Sets another clock for the relay, for tests.
    #[must_use]
    pub fn clock(mut self, clock: impl Clock) -> Self {
        self.clock = Arc::new(clock);
        self
    }

    /// Flushes each outbox. The future is boxed, so that it is compiled once and not for each handler.
    pub(crate) fn flush_all(
        all: Vec<(Self, Vec<Row>)>,
        times: Times,
        clock: &dyn Clock,
    ) -> BoxFuture<'_, ()> {
        let flush =
            move |(outbox, rows): (Self, _)| async move { outbox.flush(rows, times, clock).await };
        Box::pin(stream::iter(all).for_each_concurrent(CONCURRENCY, flush))
    }

    /// Sends the rows that an invocation has committed. No failure changes an outcome: the relay sends the rest.
    pub(crate) async fn flush(&self, rows: Vec<Row>, times: Times, clock: &dyn Clock) {
        let flushed = AssertUnwindSafe(self.try_flush(rows, times, clock))
            .catch_unwind()
            .await;
        if let Err(error) =
            flushed.unwrap_or_else(|panic| Err(engine::panicked("a client of the outbox", panic)))
        {
            tracing::error!("{error}");
        }
    }

    async fn try_flush(
        &self,
        mut rows: Vec<Row>,
        Times {
            deadline, stop_at, ..
        }: Times,
        clock: &dyn Clock,
    ) -> Result<(), Error> {
        let now = clock.now();
        // O6. The relay sends a row once it is due, so the function has to be done with it by then.
        let until_due =
            |row: &Row| Duration::from_millis(row.due.saturating_sub(epoch_millis(now)));
        let nearly_due = rows.extract_if(.., |row| until_due(row) <= 2 * LONGEST_WAIT);
        warn_of_left(
            nearly_due.map(|row| row.messages.len()).sum(),
            "they have waited almost a minute or more for the end of their batch or handler; shorten it",
        );
        let to_send: usize = rows.iter().map(|row| row.messages.len()).sum();
        let time = rows
            .iter()
            .map(until_due)
            .fold(engine::left(stop_at, now), Duration::min);
        let pace = Pace::of_function(clock, time, stop_at);
        let mut sender = Sender::new(&self.sqs, self.table(pace));
        let skipped = self.skipped.of(deadline);
        let messages = rows.iter().flat_map(|row| row.messages.values());
        for url in messages.filter_map(|message| skipped.get(&message.to)) {
            let reason = "it was not tried, because it or the outbox's table was slow earlier in this invocation";
            sender.queue(url).leave_out(reason);
        }
        for row in rows {
            sender.take(row, |_, _| true);
        }
        while sender.step().await {}

        let reason = sender.reasons();
        let reason = reason
            .as_deref()
            .unwrap_or("the time for sending has ended, or the table is behind");
        warn_of_left(to_send - sender.ledger.sent, reason);
        for (url, queue) in &sender.queues {
            if queue.slowest.max(sender.slowest_removal) >= SLOW {
                self.skipped.add(deadline, url, now);
            }
        }
        sender.failed_removal.map_or(Ok(()), Err)
    }

    fn table<'a>(&'a self, pace: Pace<'a>) -> Table<'a> {
        Table {
            client: &self.dynamodb,
            name: &self.routes.table,
            pace,
        }
    }
}

fn warn_of_left(messages: usize, reason: &str) {
    if messages > 0 {
        tracing::warn!(
            messages,
            reason,
            "{messages} messages of the outbox are left to the relay"
        );
    }
}

impl fmt::Debug for Outbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox")
            .field("table", &self.routes.table)
            .field("queues", &self.routes.queues)
            .finish_non_exhaustive()
    }
}
