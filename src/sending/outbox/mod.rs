//! The outbox: messages that are committed with a handler's writes, and sent afterwards.
//!
//! A transaction's outgoing messages are stored in one item of the outbox's table, called a *row*.
//! After its batch, the function sends the rows that it has committed and removes them from the
//! table. This is a *flush*. A row that is still in the table after a minute is *due*, and the
//! `relay` finds it with a `scan` and sends it. This is a *sweep*. A *run* is one flush or sweep.
//!
//! Both kinds of run give their rows to a `sender`, and differ only in their `limits`. The sender
//! tracks the health of each `queue`, and keeps the queue's unsent messages in `lanes`, one for
//! each message group. `sent_rows` tracks which messages SQS has accepted, so that they can be
//! removed from the `table`. Before a commit, `relay_check` makes sure that a relay has ever run.
//! Tags such as O1 are invariants of `docs/design.md`.

mod invocation;
mod lanes;
mod limits;
mod memory;
mod pending;
mod queue;
mod relay;
mod relay_check;
mod request;
mod scan;
mod sender;
mod sent_rows;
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
use self::invocation::SkippedQueues;
use self::limits::{MAX_FLUSH_TIME, SendLimits};
pub use self::relay::Relay;
use self::relay_check::SweepWatch;
use self::sender::Sender;
use self::table::{ScanCursor, Table};
use super::regions::Clients;
use crate::engine::{self, Deadlines, RelayCheck};
use crate::error::Error;
use crate::runtime::clock::{Clock, SystemClock, epoch_millis};
use crate::sending::entries::CONCURRENCY;
use crate::transaction::row::{Routes, Row};

/// A queue that takes this long to answer is skipped for a while, and so is a queue whose messages
/// take this long to remove from the table. Otherwise an invocation that calls `Idempotency::run`
/// many times would wait that long in each `run`.
const SLOW: Duration = Duration::from_millis(500);

/// The limit of the AWS SDK's backoff between its own retries of a request. If a reply has the
/// header `x-amz-retry-after`, the SDK can pause up to 5 seconds longer.
const SDK_BACKOFF: Duration = Duration::from_millis(50);

/// Lets your handlers [send](crate::Transaction::send) SQS messages only if their writes are
/// committed.
///
/// The outbox is a DynamoDB table. The crate commits outgoing messages to it together with your
/// writes, and sends them before the function responds. A second function, the
/// [relay](Self::relay), sends the messages that a crash or an outage has left in the table. Deploy
/// both functions. If no relay has run 15 minutes after the first transaction that sends, every
/// further such transaction fails before its commit.
///
/// ```no_run
/// use lambda_idempotency::{IdempotencyBuilder, Outbox};
///
/// # fn start(aws: &aws_config::SdkConfig) -> Result<(), lambda_runtime::Error> {
/// let outbox = Outbox::from_env(aws)?.queue("shipping", std::env::var("SHIPPING_URL")?);
/// let idempotency = IdempotencyBuilder::from_env(aws)?.consumer("shop").outbox(outbox).build()?;
/// # Ok(()) }
/// ```
///
/// A message can arrive more than once. All its copies carry the same [original message
/// id](crate::Delivery::identity), which a receiver built with this crate uses as its default key.
/// The manual has more in `docs/outbox.md`.
///
/// # The time for sending
///
/// A batch reserves up to 12 seconds of its invocation for sending. Incoming messages whose
/// handlers have not started by then go back to their queue. A call to `Idempotency::run` outside
/// of a handler's task sends its messages before it returns.
///
/// The function waits up to 2 seconds for a queue to respond, and starts requests for up to 8
/// seconds. If it leaves messages to the relay, it logs a warning with the reason.
#[derive(Clone)]
pub struct Outbox {
    dynamodb: aws_sdk_dynamodb::Client,
    sqs: Clients,
    pub(crate) routes: Routes,
    clock: Arc<dyn Clock>,
    skipped: SkippedQueues,
    /// Where the relay's last scan of the table ran out of time. Its next scan continues there.
    resume_at: Arc<Mutex<Option<ScanCursor>>>,
    /// `None` in the test kit, where sweeps note nothing and senders check nothing.
    relay_check: Option<Arc<dyn RelayCheck>>,
}

impl Outbox {
    /// Creates an outbox that uses these clients and this table. [`from_env`](Self::from_env) is
    /// shorter if you don't need your own clients.
    ///
    /// The table needs the partition key `id` (a string), and must have no TTL. It must be in the
    /// same account and Region as the idempotency table. Several functions can share it, but store
    /// nothing else in it.
    pub fn new(
        dynamodb: aws_sdk_dynamodb::Client,
        sqs: aws_sdk_sqs::Client,
        table: impl Into<String>,
    ) -> Self {
        // A function waits only 2 seconds for an answer, and the SDK's default backoff between
        // retries could use up all of that time.
        let with_short_backoff = |retries: Option<&RetryConfig>| {
            retries
                .cloned()
                .unwrap_or_else(RetryConfig::disabled)
                .with_max_backoff(SDK_BACKOFF)
        };
        let dynamodb_config = dynamodb.config();
        let sqs_config = sqs.config();
        let dynamodb_config = dynamodb_config
            .to_builder()
            .retry_config(with_short_backoff(dynamodb_config.retry_config()));
        let sqs_config = sqs_config
            .to_builder()
            .retry_config(with_short_backoff(sqs_config.retry_config()));
        let dynamodb = aws_sdk_dynamodb::Client::from_conf(dynamodb_config.build());
        let table: Arc<str> = table.into().into();
        let watch = SweepWatch::new(dynamodb.clone(), Arc::clone(&table));
        Self {
            dynamodb,
            sqs: Clients::new(aws_sdk_sqs::Client::from_conf(sqs_config.build())),
            routes: Routes {
                table,
                queues: BTreeMap::new(),
            },
            clock: Arc::new(SystemClock),
            skipped: SkippedQueues::default(),
            resume_at: Arc::default(),
            relay_check: Some(Arc::new(watch)),
        }
    }

    /// Registers the URL of a queue under a name, which your handlers pass to
    /// [`Transaction::send`](crate::Transaction::send). A second call with the same name replaces
    /// the URL.
    ///
    /// The relay needs no registered queues, because each message is stored with its URL.
    ///
    /// # Targets other than SQS
    ///
    /// The outbox sends only to SQS. To reach an event bus, a standard SNS topic or a state
    /// machine, have an EventBridge pipe read the queue. The bus, topic or state machine gives each
    /// copy of a message a new id. So that a receiver can still recognize the copies, the pipe must
    /// forward the attribute `LambdaIdempotencyIdentity`. The pipe in
    /// `examples/orders/template.yaml` of the repository copies it into a field `identity`:
    ///
    /// ```yaml
    /// InputTemplate: >-
    ///   { "identity": "<$.messageAttributes.LambdaIdempotencyIdentity.stringValue>",
    ///   "order_id": "<$.body.order_id>", "amount": <$.body.amount> }
    /// ```
    ///
    /// A function that receives these events then needs `.key(EventKey::body("/identity")?)`, or it
    /// processes each copy.
    #[must_use]
    pub fn queue(mut self, name: impl Into<String>, url: impl Into<String>) -> Self {
        self.routes.queues.insert(name.into(), url.into());
        self
    }

    /// Replaces the relay's clock, so that a test can control the time.
    #[must_use]
    pub fn clock(mut self, clock: impl Clock) -> Self {
        self.clock = Arc::new(clock);
        self
    }

    /// For the testing kit: not part of the public API. Senders no longer check that a relay has
    /// run, and sweeps no longer note their time, so the table holds nothing but rows.
    #[doc(hidden)]
    #[must_use]
    pub fn __without_relay_check(mut self) -> Self {
        self.relay_check = None;
        self
    }

    pub(crate) fn relay_check(&self) -> Option<Arc<dyn RelayCheck>> {
        self.relay_check.clone()
    }

    /// Sends the committed messages of several outboxes at the same time. A row is the item that
    /// holds the outgoing messages of one transaction. The future is boxed, so that it is compiled
    /// once and not for each handler.
    fn flush_all(
        all: Vec<(Self, Vec<Row>)>,
        deadlines: Deadlines,
        clock: &dyn Clock,
    ) -> BoxFuture<'_, ()> {
        let flush = move |(outbox, rows): (Self, _)| async move {
            outbox.flush(rows, deadlines, clock).await
        };
        Box::pin(stream::iter(all).for_each_concurrent(CONCURRENCY, flush))
    }

    /// Sends the messages that an invocation has committed, and removes them from the table. Each
    /// row holds the messages of one transaction. An error or panic is only logged and changes no
    /// message's outcome, because the relay sends whatever stays in the table.
    pub(crate) async fn flush(&self, rows: Vec<Row>, deadlines: Deadlines, clock: &dyn Clock) {
        let flushed = AssertUnwindSafe(self.try_flush(rows, deadlines, clock))
            .catch_unwind()
            .await;
        if let Err(error) =
            flushed.unwrap_or_else(|panic| Err(engine::panicked("a client of the outbox", panic)))
        {
            tracing::error!("{error}");
        }
    }

    /// Does the work of `flush`, and warns of the messages that it leaves to the relay. Fails only
    /// if sent messages can't be removed from the table.
    async fn try_flush(
        &self,
        mut rows: Vec<Row>,
        Deadlines {
            deadline, stop_at, ..
        }: Deadlines,
        clock: &dyn Clock,
    ) -> Result<(), Error> {
        let now = clock.now();
        // O6. The relay sends a row once it is due. If the function were still sending or removing
        // that row then, its messages would be sent twice. So the function leaves a row to the
        // relay if the row can become due during this flush.
        let until_due =
            |row: &Row| Duration::from_millis(row.due.saturating_sub(epoch_millis(now)));
        let nearly_due = rows.extract_if(.., |row| until_due(row) <= MAX_FLUSH_TIME);
        warn_about_unsent(
            nearly_due.map(|row| row.messages.len()).sum(),
            "they have waited 48 seconds or more for the end of their batch or handler; use \
             smaller batches, or make the handler faster",
        );
        let to_send: usize = rows.iter().map(|row| row.messages.len()).sum();
        let limits = SendLimits::for_function(clock, stop_at);
        let mut sender = Sender::new(&self.sqs, self.table(limits));
        let skipped = self.skipped.urls(deadline, now);
        let messages = rows.iter().flat_map(|row| row.messages.values());
        for url in messages.filter_map(|message| skipped.get(&message.to)) {
            let reason = "the queue was not tried, because it or the outbox's table was slow \
                a few seconds ago";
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
        warn_about_unsent(to_send - sender.sent_rows.sent, reason);
        for (url, queue) in &sender.queues {
            if queue.slowest.max(sender.slowest_removal) >= SLOW {
                self.skipped.add(deadline, url, clock.now());
            }
        }
        sender.failed_removal.map_or(Ok(()), Err)
    }

    fn table<'a>(&'a self, limits: SendLimits<'a>) -> Table<'a> {
        Table {
            client: &self.dynamodb,
            name: &self.routes.table,
            limits,
        }
    }
}

/// Warns that this many messages stay in the table for the relay to send, unless the number is 0.
fn warn_about_unsent(messages: usize, reason: &str) {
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
