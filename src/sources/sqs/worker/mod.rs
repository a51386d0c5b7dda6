//! [`Worker`]: an event source mapping inside the process, for a service that does not run on Lambda.
//!
//! The worker starts one task for each poller, and one for the outbox's relay. A poller receives a
//! batch (`poller.rs`), lets the service process it, and deletes the messages that are done
//! (`batch.rs`). All requests to SQS are in `queue.rs`. A shutdown or a fatal error tells all tasks
//! to stop, and the worker returns when the last task has finished its batch.
//!
//! Each receive counts toward a message's `maxReceiveCount`. So the worker starts every message
//! that it receives, as far as the order of a FIFO queue and a stop allow that.

mod batch;
mod errors;
mod poller;
mod queue;
mod stop;

use std::fmt;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use aws_sdk_sqs::Client;
use futures_util::future::select;
use tokio::task::JoinSet;

use self::batch::Batches;
use self::poller::Poller;
use self::queue::Queue;
use self::stop::{Stop, termination};
use super::SqsService;
use crate::error::{Error, ErrorKind};
use crate::idempotency::Enclosing;
use crate::runtime::clock::Clock;
use crate::runtime::host::Host;
#[cfg(feature = "outbox")]
use crate::sending::outbox::Outbox;

/// With the 5 seconds for deleting its messages, a batch ends within the 30 seconds that ECS and
/// Kubernetes give a container to stop.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(20);

/// SQS hides a message for 12 hours at most, which has to cover the timeout and the deletion.
const MAX_TIMEOUT: Duration = Duration::from_hours(11);

impl<B> SqsService<B> {
    /// Runs this service without Lambda: returns a worker that polls the queue at this URL itself.
    /// If the URL names a Region, that Region overrides the client's. The worker's long polls
    /// ignore the client's operation and read timeouts. For details, see `docs/worker.md`.
    ///
    /// ```no_run
    /// # use lambda_idempotency::{Error, SqsService};
    /// # async fn start(service: SqsService<u32>, aws: aws_config::SdkConfig, url: String) -> Result<(), Error> {
    /// service.worker(aws_sdk_sqs::Client::new(&aws), url).pollers(4).run().await
    /// # }
    /// ```
    pub fn worker(self, sqs: Client, queue_url: impl Into<String>) -> Worker<B> {
        Worker {
            service: self,
            sqs,
            queue_url: queue_url.into(),
            timeout: DEFAULT_TIMEOUT,
            pollers: 1,
            give_up_after: None,
            #[cfg(feature = "outbox")]
            runs_relay: true,
        }
    }
}

/// Polls an SQS queue, and passes its messages to your service, as Lambda would.
/// [`SqsService::worker`] creates it.
///
/// The worker deletes the messages that are done. Every other message is redelivered after its
/// visibility timeout, or moves to the dead-letter queue. If the service has an outbox, the worker
/// also acts as its relay: once before its first poll, and then once a minute. It does not do so
/// for the outbox of another `Idempotency` that your handler calls.
///
/// The process needs `sqs:ReceiveMessage`, `sqs:DeleteMessage`, `sqs:GetQueueAttributes` and
/// `sqs:ChangeMessageVisibility` on the queue. With an outbox, it also needs `dynamodb:Scan` on the
/// outbox's table.
#[must_use = "a worker does nothing until `run`"]
pub struct Worker<B> {
    service: SqsService<B>,
    sqs: Client,
    queue_url: String,
    timeout: Duration,
    pollers: usize,
    give_up_after: Option<Duration>,
    #[cfg(feature = "outbox")]
    runs_relay: bool,
}

impl<B: Send + 'static> Worker<B> {
    /// Sets how long a message may take, as a function's timeout does in Lambda. The default is 20
    /// seconds, and the maximum is 11 hours.
    ///
    /// A handler that is still running near the end of this time is canceled, and its message
    /// fails. If the queue's visibility timeout is not at least 5 seconds longer, the worker hides
    /// its messages for that long instead.
    ///
    /// If the jobs of a FIFO queue take hours, see `docs/worker.md#if-a-handler-needs-more-time`.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets how many batches the worker processes at once. The default and the minimum are 1.
    ///
    /// A batch has up to 10 messages, or fewer if the service's
    /// [`concurrency`](SqsService::concurrency) is lower. A poller receives its next batch only
    /// when all messages of the previous one have finished, so add pollers if some messages are
    /// slow.
    ///
    /// On a FIFO queue, a slow message also holds up the other message groups of its batch, and
    /// more pollers do not change that. With a `concurrency` of 1, a batch has only one message.
    pub fn pollers(mut self, pollers: usize) -> Self {
        self.pollers = pollers.max(1);
        self
    }

    /// Stops the worker with an error once all polls have failed for this long, for example because
    /// its access key was deleted. By default, the worker keeps trying.
    ///
    /// Use it if a supervisor such as ECS or Kubernetes restarts the process and notifies you.
    pub fn give_up_after(mut self, time: Duration) -> Self {
        self.give_up_after = Some(time);
        self
    }

    /// Leaves the outbox's [relay](crate::Outbox::relay) to another process. If no relay ever runs,
    /// transactions that send messages fail after 15 minutes.
    #[cfg(feature = "outbox")]
    pub fn without_relay(mut self) -> Self {
        self.runs_relay = false;
        self
    }

    /// Processes messages until the process receives SIGTERM or Ctrl-C, and then stops as
    /// [`run_until`](Self::run_until) does.
    ///
    /// # Errors
    ///
    /// The same as for [`run_until`](Self::run_until).
    pub async fn run(self) -> Result<(), Error> {
        let termination = termination().map_err(|error| {
            Error::new(
                ErrorKind::Configuration,
                "the worker can't listen for signals; use `run_until`",
            )
            .with_source(error)
        })?;
        self.run_until(termination).await
    }

    /// Processes messages until `shutdown` completes. The worker then starts no new polls, and
    /// finishes its running batches and those that its open polls still receive. That takes up to 5
    /// seconds longer than the [`timeout`](Self::timeout).
    ///
    /// A FIFO message that waits for earlier ones is returned to the queue if it would not get its
    /// full timeout. For details, see `docs/worker.md#stop-the-worker`.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`] if a setting is invalid, if SQS can't be reached at startup, if
    /// the queue does not exist or access to it is denied, or after
    /// [`give_up_after`](Self::give_up_after). The worker logs any other SQS error, backs off and
    /// polls again.
    pub async fn run_until(self, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
        let stop = Stop::new(Arc::clone(self.clock()));
        let listening = pin!(async {
            shutdown.await;
            stop.request();
            pending().await
        });
        let running = pin!(self.run_tasks(&stop));
        select(listening, running).await.factor_first().0
    }

    fn clock(&self) -> &Arc<dyn Clock> {
        &self.service.processor.idempotency.shared.engine.clock
    }

    /// Runs the worker's tasks until all have ended, and returns the first error.
    async fn run_tasks(self, stop: &Stop) -> Result<(), Error> {
        let mut tasks = self.start(stop).await?;
        let mut results = Vec::new();
        while let Some(ended) = tasks.join_next().await {
            // Without a request to stop, a task ends only after a fatal error.
            stop.request();
            results.push(ended);
        }
        results.into_iter().try_for_each(|ended| {
            ended.map_err(|error| {
                Error::new(ErrorKind::Panic, "a task of the worker has panicked").with_source(error)
            })?
        })
    }

    /// Checks the settings and the queue, and spawns the worker's tasks.
    async fn start(self, stop: &Stop) -> Result<JoinSet<Result<(), Error>>, Error> {
        if self.timeout.is_zero() || self.timeout > MAX_TIMEOUT {
            let text = "the worker's `timeout` must be above zero and at most 11 hours, because \
                        SQS can't hide a message for much longer";
            return Err(Error::new(ErrorKind::Configuration, text));
        }
        self.service.check_settings()?;
        let clock = Arc::clone(self.clock());
        let queue = Queue::open(self.sqs, self.queue_url, self.timeout, clock, stop).await?;
        let mut tasks = JoinSet::new();
        #[cfg(feature = "outbox")]
        if let Some(outbox) = &self.service.processor.idempotency.shared.outbox
            && self.runs_relay
        {
            let (has_swept, first_sweep) = tokio::sync::oneshot::channel();
            let clock = Arc::clone(&queue.clock);
            tasks.spawn(relay(
                outbox.clone(),
                self.timeout,
                clock,
                stop.clone(),
                has_swept,
            ));
            // O7. In an outbox that has had no relay so far, a message that is received before the
            // first sweep would fail. If the task panics, `run_tasks` reports that.
            let _ = first_sweep.await;
        }
        tracing::info!(pollers = self.pollers, "the worker polls {}", queue.arn);
        let batches = Batches {
            service: self.service,
            queue,
            timeout: self.timeout,
            stop: stop.clone(),
        };
        let poller = Arc::new(Poller::new(batches, self.give_up_after));
        for _ in 0..self.pollers {
            let enclosing = Enclosing {
                host: Host::Worker,
                ..Enclosing::default()
            };
            tasks.spawn(enclosing.around(Arc::clone(&poller).run()));
        }
        Ok(tasks)
    }
}

/// Sweeps the outbox once a minute until the worker stops, and tells `has_swept` when the first
/// sweep has ended.
///
/// A sweep does not look for rows that become due while it works through the backlog of a slow
/// queue, so it has to end before the next one is due. It also gets no more time than a batch, so
/// that it does not hold up a shutdown for longer.
#[cfg(feature = "outbox")]
async fn relay(
    outbox: Outbox,
    timeout: Duration,
    clock: Arc<dyn Clock>,
    stop: Stop,
    has_swept: tokio::sync::oneshot::Sender<()>,
) -> Result<(), Error> {
    const INTERVAL: Duration = Duration::from_mins(1);
    const MAX_SWEEP_TIME: Duration = Duration::from_secs(55);
    let mut has_swept = Some(has_swept);
    loop {
        let started = clock.now();
        if let Err(error) = outbox.sweep(started + timeout.min(MAX_SWEEP_TIME)).await {
            tracing::error!("{error}");
        }
        if let Some(has_swept) = has_swept.take() {
            let _ = has_swept.send(());
        }
        let took = crate::engine::elapsed(started, clock.now());
        stop.sleep(INTERVAL.saturating_sub(took)).await;
        if stop.is_requested() {
            return Ok(());
        }
    }
}

impl<B> fmt::Debug for Worker<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker")
            .field("service", &self.service)
            .field("queue_url", &self.queue_url)
            .field("timeout", &self.timeout)
            .field("pollers", &self.pollers)
            .field("give_up_after", &self.give_up_after)
            .finish_non_exhaustive()
    }
}
