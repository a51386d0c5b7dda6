//! [`Idempotency`], the crate's entry point, and the state that all sources share.
//!
//! The builder checks the settings and puts them into one [`Shared`], together with the engine.
//! Every service and every `run` call then uses that value to choose a record id, make an
//! attempt and report the outcome.

mod builder;
mod call_key;
mod enclosing;
mod environment;
mod parked;
mod parked_duplicate;
mod run;
mod subject;
mod switch;

use std::fmt;
use std::sync::{Arc, Once};
use std::time::{Duration, SystemTime};

pub use self::builder::IdempotencyBuilder;
pub use self::call_key::CallKey;
pub(crate) use self::enclosing::Enclosing;
#[cfg(any(feature = "event", feature = "streams"))]
pub(crate) use self::parked::ParkedMark;
pub(crate) use self::parked_duplicate::fail_if_parked;
pub use self::run::Done;
pub(crate) use self::subject::{Hints, KeyOrUnprotected};
use crate::engine::{self, AttemptReport, Deadlines, Engine};
use crate::error::Error;
use crate::message::steps::InstanceId;
use crate::protocol::machine::Mode;
use crate::protocol::record_id::Namespace;
use crate::protocol::retention::Retention;
use crate::report::Observer;
use crate::sending::outbox::{Outbox, Rows};

/// The crate's entry point. It wraps your handlers, so that the writes for each message take effect
/// once.
///
/// Build it once, when your function starts. Cloning is cheap.
///
/// ```no_run
/// use lambda_idempotency::{DynamoDbStore, HandlerError, Idempotency, Message};
///
/// async fn handle(message: Message<serde_json::Value>) -> Result<(), HandlerError> {
///     Ok(())
/// }
///
/// # async fn start(client: aws_sdk_dynamodb::Client) -> Result<(), lambda_runtime::Error> {
/// let idempotency = Idempotency::builder(DynamoDbStore::new(client, "idempotency"))
///     .consumer("payments")
///     .build()?;
/// lambda_runtime::run(idempotency.sqs(handle)).await
/// # }
/// ```
#[derive(Clone)]
pub struct Idempotency {
    pub(crate) shared: Arc<Shared>,
}

/// The settings and the engine, shared by all messages and `run` calls.
pub(crate) struct Shared {
    instance: InstanceId,
    pub(crate) engine: Engine,
    pub(crate) consumer: Arc<str>,
    /// The mode that the user has chosen. Work without a key may run in another one.
    pub(crate) mode: Mode,
    pub(crate) retention: Retention,
    /// Whether the user has set the retention, in code or with `RETENTION_DAYS`.
    is_retention_set: bool,
    pub(crate) observers: Vec<Arc<dyn Observer>>,
    pub(crate) outbox: Option<Outbox>,
    pub(crate) fallback_deadline: Duration,
    /// Whether `IDEMPOTENCY_DISABLED` has turned protection off, for local work.
    pub(crate) is_disabled: bool,
    /// Makes sure that the warning about an implausible deadline is logged only once.
    pub(crate) deadline_warning: Once,
    /// Makes sure that the warning about a retention too short to compare bodies is logged only once.
    #[cfg(feature = "sqs")]
    comparison_warning: Once,
}

impl Idempotency {
    /// Opens the connection to DynamoDB ahead of the first message, and checks that the idempotency
    /// table can be read.
    ///
    /// Call it before `lambda_runtime::run`. The DNS lookup and the TLS handshake then happen
    /// during initialization, for which Lambda provides more CPU.
    ///
    /// ```no_run
    /// # async fn start(idempotency: lambda_idempotency::Idempotency) {
    /// if let Err(error) = idempotency.warm_up().await {
    ///     tracing::warn!("the first message will open the connection: {error}");
    /// }
    /// # }
    /// ```
    ///
    /// The method sends one consistent read, and does not retry it. It sends nothing with
    /// [`Claim::ByVersion`](crate::Claim::ByVersion), or if `IDEMPOTENCY_DISABLED` has turned
    /// protection off.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Store`](crate::ErrorKind::Store) if DynamoDB can't be reached or rejects the
    /// read. You decide whether the function should start anyway: a wrong table name stays wrong,
    /// but a throttled table recovers.
    pub async fn warm_up(&self) -> Result<(), Error> {
        if !self.shared.keeps_records() {
            return Ok(());
        }
        // No message has this id, because empty keys are rejected.
        let unused_id = Namespace::Messages.record_id(&self.shared.consumer, "");
        self.shared.engine.reach(&unused_id).await
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }
}

impl Shared {
    /// Returns the deadlines for an invocation that times out at `deadline`. If that time is
    /// implausible, as with a local runner, `fallback_deadline` applies instead.
    pub(crate) fn deadlines(&self, deadline: SystemTime) -> Deadlines {
        let now = self.engine.clock.now();
        if engine::is_believable(deadline, now) {
            return Deadlines::until(deadline, now);
        }
        self.deadline_warning.call_once(|| {
            tracing::warn!(
                fallback_ms = u64::try_from(self.fallback_deadline.as_millis()).unwrap_or(u64::MAX),
                "the invocation's deadline can't be right, because it is far in the past or more \
                 than 24 hours away, so the configured fallback_deadline is used. This is normal \
                 with a local runner, which reports a deadline in 1970"
            );
        });
        self.fallback_times()
    }

    /// Moves the item that an attempt has committed to the outbox table, if any, into `rows`, so
    /// that `Rows::flush` sends the outgoing messages in that item.
    pub(crate) fn keep_row(&self, attempt: &mut AttemptReport, rows: &Rows) {
        if let Some(outbox) = &self.outbox
            && let Some(row) = attempt.row.take()
        {
            rows.push(outbox, row);
        }
    }

    /// Returns the deadlines for work without a usable deadline, which gets `fallback_deadline`
    /// from now.
    pub(crate) fn fallback_times(&self) -> Deadlines {
        let now = self.engine.clock.now();
        Deadlines::until(now + self.fallback_deadline, now)
    }
}

impl fmt::Debug for Idempotency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Idempotency")
            .field("consumer", &self.shared.consumer)
            .field("retention", &self.shared.retention)
            .finish_non_exhaustive()
    }
}
