//! The builder of [`Idempotency`], with every setting and its default. The setters only store their
//! values, and `build` checks them all.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Once};
use std::time::Duration;

use super::{Idempotency, Shared, switch};
use crate::engine::{self, CompletedKeys, Engine};
use crate::error::{Error, ErrorKind};
use crate::message::steps::InstanceId;
use crate::protocol::claim::Claim;
use crate::protocol::record_id::check_consumer;
use crate::protocol::retention::Retention;
use crate::report::Observer;
use crate::runtime::clock::{Clock, SystemClock};
use crate::runtime::threads::{self, Threads};
use crate::sending::outbox::Outbox;
use crate::store::Store;
use crate::trace::TracePropagator;
use crate::transaction::item_id::KeyAttributes;
use crate::transaction::row::Routes;

/// A shorter retention is probably a mistake of units.
const MIN_RETENTION: Duration = Duration::from_mins(16);

/// The longest time that one redelivery can take. A shorter retention gets a warning, because the
/// record could expire before the message is redelivered. SQS hides a message for up to 12 hours,
/// and the invocation that gets it then may run for 90 minutes. Lambda retries an asynchronous
/// event for 6 hours.
const ONE_REDELIVERY: Retention = Retention::hours(14);

impl Idempotency {
    /// Creates a builder that keeps its records in this [`DynamoDbStore`](crate::DynamoDbStore).
    pub fn builder(store: impl Store) -> IdempotencyBuilder {
        IdempotencyBuilder::new(store)
    }
}

/// A builder for [`Idempotency`]. Only the consumer's name is required. The manual lists all
/// options and their defaults in `docs/options.md`.
///
/// ```
/// use lambda_idempotency::{Error, Idempotency, IdempotencyBuilder, Retention};
///
/// fn build(builder: IdempotencyBuilder) -> Result<Idempotency, Error> {
///     builder.consumer("payments").retention(Retention::days(90)).build()
/// }
/// ```
#[must_use = "a builder does nothing until `build`"]
pub struct IdempotencyBuilder {
    /// The result of [`Store::check`], which `build` reports.
    configuration: Result<(), String>,
    store: Arc<dyn crate::store::ErasedStore>,
    /// Whether the store has an idempotency table, which every mode but `Claim::ByVersion` needs.
    pub(super) has_table: bool,
    consumer: Option<String>,
    claim: Option<Claim>,
    /// When to claim the key if the user has not called `claim` and steps are off. Only the test
    /// kit changes this default.
    claim_if_possible: Claim,
    retention: Option<Retention>,
    completed_keys: usize,
    min_lease: Duration,
    max_commit_reserve: Duration,
    max_retry_time: Duration,
    fallback_deadline: Duration,
    key_attributes: KeyAttributes,
    clock: Arc<dyn Clock>,
    observers: Vec<Arc<dyn Observer>>,
    trace_propagator: Option<Arc<dyn TracePropagator>>,
    log_keys: bool,
    steps: bool,
    outbox: Option<Outbox>,
    routes: Option<Routes>,
    exits_if_threads_are_blocked: bool,
}

impl IdempotencyBuilder {
    fn new(store: impl Store) -> Self {
        Self {
            configuration: store.check(),
            store: Arc::new(store),
            has_table: true,
            consumer: None,
            claim: None,
            claim_if_possible: Claim::default(),
            retention: None,
            completed_keys: 0,
            min_lease: Duration::ZERO,
            max_commit_reserve: Duration::from_secs(3),
            max_retry_time: Duration::from_secs(20),
            fallback_deadline: Duration::from_secs(30),
            key_attributes: KeyAttributes::default(),
            clock: Arc::new(SystemClock),
            observers: Vec::new(),
            trace_propagator: None,
            log_keys: false,
            steps: false,
            outbox: None,
            routes: None,
            exits_if_threads_are_blocked: true,
        }
    }

    /// Names a kind of work, and keeps its keys separate from those of other work in the same
    /// table. The name is part of the record's id, except with a Powertools key. Functions that do
    /// the same work share one name, and a program that does different work for the same key needs
    /// a name for each kind.
    ///
    /// Choose it once and keep it, even if you rename or rewrite the function. Under a new name the
    /// crate finds none of the old records, so a completed message that arrives again takes effect
    /// a second time.
    ///
    /// ```
    /// # fn set(builder: lambda_idempotency::IdempotencyBuilder) {
    /// let builder = builder.consumer("payments");
    /// # }
    /// ```
    ///
    /// If two stacks share an account at a provider, give them different consumer names, or
    /// different prefixes if they use a Powertools key. Otherwise the provider treats one stack's
    /// call as a repeat of the other's: see `docs/steps.md#the-downstream-key`. If a stack is
    /// already deployed, follow `docs/changing.md#change-the-key-or-the-consumer`.
    pub fn consumer(mut self, name: impl Into<String>) -> Self {
        self.consumer = Some(name.into());
        self
    }

    /// Sets when a message claims its key. By default, it does so before its handler runs.
    /// [`Claim`] explains which handlers can save that request.
    ///
    /// ```
    /// # use lambda_idempotency::Claim;
    /// # fn set(builder: lambda_idempotency::IdempotencyBuilder) {
    /// let builder = builder.claim(Claim::AtCommit);
    /// # }
    /// ```
    pub fn claim(mut self, claim: Claim) -> Self {
        self.claim = Some(claim);
        self
    }

    /// For the testing kit: sets the claim of a service that has no steps and sets no claim itself.
    #[doc(hidden)]
    pub fn __claim_if_possible(mut self, claim: Claim) -> Self {
        self.claim_if_possible = claim;
        self
    }

    /// Turns on [steps](crate::Message::step). A step is a call to another service whose result the
    /// crate saves, so that a later attempt does not repeat the call. The manual has examples in
    /// `docs/steps.md`.
    ///
    /// ```
    /// # fn set(builder: lambda_idempotency::IdempotencyBuilder) {
    /// let builder = builder.consumer("orders").strict_steps();
    /// # }
    /// ```
    ///
    /// Five rules keep a handler from charging twice, or from losing track of a charge:
    ///
    /// 1. The name of a step is written to the message's record before its call.
    /// 2. After a step's error, no other step starts and nothing is committed, unless you run the
    ///    same step again and it succeeds. Steps that have already started still make their calls.
    /// 3. A later attempt starts no new call until it has reached the steps that the record lists.
    /// 4. An attempt commits only if it has the result of each step that the record lists.
    /// 5. A step without a result repeats its call only [within 23
    ///    hours](crate::Step::repeat_within) of its first call.
    ///
    /// So every attempt must run the same steps in the same order. If a decision depends on the
    /// clock, on a cache or on a fresh read, make that decision in an earlier step of its own.
    ///
    /// Each step costs two writes, and a message without steps costs nothing extra. Steps need
    /// [`Claim::First`], the default. A service that reads SQS, directly or through a pipe, then
    /// needs a key: see `docs/steps.md#choose-a-key`.
    pub fn strict_steps(mut self) -> Self {
        self.steps = true;
        self
    }

    /// Keeps up to this many completed keys in memory, so that a duplicate that reaches the same
    /// execution environment needs no claim. The default is 0, which turns the cache off.
    ///
    /// ```
    /// # fn set(builder: lambda_idempotency::IdempotencyBuilder) {
    /// let builder = builder.cache_completed(10_000);
    /// # }
    /// ```
    ///
    /// An entry lasts for 5 minutes, or until its record expires if that is sooner. If you delete a
    /// record so that its message runs again, the message can still count as a duplicate for that
    /// long. The manual has more in `docs/cost.md#lower-the-cost`.
    #[doc(alias = "use_local_cache")]
    pub fn cache_completed(mut self, keys: usize) -> Self {
        self.completed_keys = keys;
        self
    }

    /// Sets how long records are kept, and therefore how long a duplicate is recognized. The
    /// default is 60 days, except that a Powertools key has no default. [`Retention`] explains how
    /// to choose it.
    ///
    /// ```
    /// # use lambda_idempotency::Retention;
    /// # fn set(builder: lambda_idempotency::IdempotencyBuilder) {
    /// let builder = builder.retention(Retention::days(90));
    /// # }
    /// ```
    ///
    /// The shortest retention is 16 minutes, or `min_lease` if that is longer. Below 14 hours,
    /// [`build`](Self::build) logs a warning, because a single redelivery can take that long.
    /// `lambda-idempotency check` compares the retention with your queue's retention period.
    #[doc(alias = "expires_after_seconds")]
    pub fn retention(mut self, retention: impl Into<Retention>) -> Self {
        self.retention = Some(retention.into());
        self
    }

    /// Sets the minimum time for which a crashed attempt keeps its key locked. The default is zero,
    /// so the lease ends when the invocation times out.
    ///
    /// **A handler that fails or runs out of time still releases its claim immediately,** no matter
    /// what you set here. If it has started work that continues in another service, that work still
    /// needs a [downstream key](crate::Message::downstream_key).
    ///
    /// A longer lease has a cost. A message that is redelivered during the lease goes back to the
    /// queue as `in_progress`, and that delivery counts toward `maxReceiveCount`.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # fn set(builder: lambda_idempotency::IdempotencyBuilder) {
    /// let builder = builder.min_lease(Duration::from_mins(1));
    /// # }
    /// ```
    pub fn min_lease(mut self, duration: Duration) -> Self {
        self.min_lease = duration;
        self
    }

    /// Sets how long before the function's timeout the crate stops your handler, so that there is
    /// still time to commit or to release the claim.
    ///
    /// The default is 3 seconds, but the crate never reserves more than a fifth of the remaining
    /// time. With 30 seconds left, your handler gets about 27. With 5 seconds left, it gets
    /// about 4. `SqsRetries` reserves up to one more second.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # fn set(builder: lambda_idempotency::IdempotencyBuilder) {
    /// let builder = builder.max_commit_reserve(Duration::from_secs(5));
    /// # }
    /// ```
    pub fn max_commit_reserve(mut self, duration: Duration) -> Self {
        self.max_commit_reserve = duration;
        self
    }

    /// Sets how long the crate retries a claim or a release while DynamoDB throttles, reports
    /// conflicts or does not respond. The default is 20 seconds, and retries always end at the
    /// deadline.
    ///
    /// Without this limit, an outage would keep each message waiting until the function's timeout.
    /// The limit applies to each message, so a throttled batch that is larger than the service's
    /// `concurrency` can take several times as long.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # fn set(builder: lambda_idempotency::IdempotencyBuilder) {
    /// let builder = builder.max_retry_time(Duration::from_secs(5));
    /// # }
    /// ```
    ///
    /// A commit that follows a claim is retried for as long as the invocation has time, because the
    /// handler's work would otherwise be lost. With [`Claim::AtCommit`], the limit also covers the
    /// commit and the read that finds out whether the commit was applied. That read gets at least 1
    /// second. With [`Claim::ByVersion`], the limit covers the commit.
    ///
    /// The limit also ends the [reruns](crate::Write::rerun_if_condition_fails) of a message. For
    /// those, it counts from the message's second write conflict.
    pub fn max_retry_time(mut self, duration: Duration) -> Self {
        self.max_retry_time = duration;
        self
    }

    /// Sets how much time an invocation gets if it has no usable deadline. The default is 30
    /// seconds.
    ///
    /// This applies with local runners, which report a deadline in 1970, and to HTTP requests
    /// outside of Lambda.
    pub fn fallback_deadline(mut self, duration: Duration) -> Self {
        self.fallback_deadline = duration;
        self
    }

    /// Tells the crate which attributes form the primary key of one of your tables. A put contains
    /// a whole item, so the crate can't otherwise tell which item the put replaces.
    ///
    /// With this information, the crate detects two writes to the same item before it sends the
    /// transaction. It can also make a batch's puts of the same item wait for each other, and
    /// [combine](crate::SqsService::group) puts from several messages. You don't need it for a
    /// `Snapshot`, or for a table that the transaction also updates, deletes from or checks.
    ///
    /// ```
    /// # fn set(builder: lambda_idempotency::IdempotencyBuilder) {
    /// let builder = builder.key_attributes("payments", ["payment_id"]);
    /// # }
    /// ```
    pub fn key_attributes<N: Into<String>>(
        mut self,
        table: impl Into<String>,
        names: impl IntoIterator<Item = N>,
    ) -> Self {
        let names: BTreeSet<String> = names.into_iter().map(Into::into).collect();
        self.key_attributes.insert(table.into(), names);
        self
    }

    /// Sets the outbox for the messages that handlers [send](crate::Transaction::send).
    #[cfg(feature = "outbox")]
    pub fn outbox(mut self, outbox: Outbox) -> Self {
        let table = outbox.routes.table.to_string();
        self.routes = Some(outbox.routes.clone());
        self.outbox = Some(outbox);
        // Commits can be combined only if the keys of their puts are known, and a commit that sends
        // messages puts a row into this table.
        self.key_attributes(table, ["id"])
    }

    /// Replaces the clock, for tests.
    pub fn clock(mut self, clock: impl Clock) -> Self {
        self.clock = Arc::new(clock);
        self
    }

    /// Adds an [`Observer`], which receives a report for every message. If you add several
    /// observers, each of them receives every report.
    pub fn observer(mut self, observer: impl Observer) -> Self {
        self.observers.push(Arc::new(observer));
        self
    }

    /// Connects the spans of messages to your tracing system, so that a trace continues through the
    /// queues. The manual has an example for OpenTelemetry in
    /// `docs/logs.md#follow-a-trace-through-the-queues`.
    pub fn trace_propagator(mut self, propagator: impl TracePropagator) -> Self {
        self.trace_propagator = Some(Arc::new(propagator));
        self
    }

    /// Sets whether logs show keys that come from message bodies and attributes. By default, logs
    /// show only the SHA-256 of such a key, because it may be personal data. Message ids, SNS ids
    /// and EventBridge ids are always shown.
    ///
    /// The setting also applies to the names of steps in errors and logs. The location of a step in
    /// your code is always shown.
    pub fn log_keys(mut self, log_keys: bool) -> Self {
        self.log_keys = log_keys;
        self
    }

    /// Sets whether the crate ends the process if all of Tokio's blocking threads stay stuck. The
    /// default is `true`.
    ///
    /// If calls in `spawn_blocking` never return and occupy all threads, DNS lookups stop working,
    /// and every later message fails. The crate then ends the process, so that Lambda starts a new
    /// one. It never does that outside of Lambda. Pass `false` if your process must stay alive: the
    /// errors still name the blocked threads, and ending it is up to you.
    ///
    /// The setting applies to the whole process. Once any `Idempotency` is built with `false`, no
    /// other one ends the process either.
    pub fn exit_if_threads_are_blocked(mut self, exits: bool) -> Self {
        self.exits_if_threads_are_blocked = exits;
        self
    }

    /// Checks the settings and builds the [`Idempotency`].
    ///
    /// This method also reads the environment variable `IDEMPOTENCY_DISABLED`, which turns
    /// protection off for local development: see
    /// `docs/getting-started.md#run-the-same-event-again`.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) for the first setting that is
    /// invalid.
    pub fn build(self) -> Result<Idempotency, Error> {
        let wrong = |message: String| Err(Error::new(ErrorKind::Configuration, message));
        if let Err(message) = self.configuration {
            return wrong(message);
        }
        let Some(consumer) = self.consumer else {
            return wrong(
                "no consumer name is set. Call `.consumer(\"payments\")` with a short name for \
                 what this function does. Never change that name, because it is part of the id of \
                 every record"
                    .to_owned(),
            );
        };
        check_consumer(&consumer)?;
        if let Some(routes) = &self.routes
            && let Err(message) = routes.check(self.store.table())
        {
            return wrong(message);
        }
        let claim = match self.claim {
            Some(claim) => claim,
            None if self.steps => Claim::First,
            None => self.claim_if_possible,
        };
        if self.steps && claim != Claim::First {
            return wrong(format!(
                "`.strict_steps()` needs `Claim::First`, because with `Claim::{claim:?}` no record \
                 exists in which a running step could save its result. Remove \
                 `.claim(Claim::{claim:?})`"
            ));
        }
        if !self.has_table && claim != Claim::ByVersion {
            return wrong(format!(
                "`Claim::{claim:?}` needs an idempotency table, and a builder from `without_table` \
                 has none. Start with `IdempotencyBuilder::from_env` instead"
            ));
        }
        let shortest = self.min_lease.max(MIN_RETENTION);
        let retention = self.retention.unwrap_or_default();
        if Duration::from_secs(retention.as_secs()) < shortest {
            return wrong(format!(
                "a retention of {} s is shorter than the minimum of {} s (16 minutes, or \
                 `min_lease` if that is longer). A duplicate takes effect again once its record \
                 has expired. Unless a key recurs for a new operation, choose a retention that is \
                 longer than a message can take to arrive again. More: \
                 docs/retention.md#how-long-is-long-enough",
                retention.as_secs(),
                shortest.as_secs()
            ));
        }
        if retention > Retention::LONGEST {
            return wrong(format!(
                "a retention of {} s is longer than 10 years; if you meant milliseconds, divide by 1,000",
                retention.as_secs()
            ));
        }
        for (name, duration) in [
            ("fallback_deadline", self.fallback_deadline),
            ("max_retry_time", self.max_retry_time),
            ("max_commit_reserve", self.max_commit_reserve),
        ] {
            if duration.is_zero() {
                return wrong(format!(
                    "`{name}` is zero, so nothing could be done in that time; choose a duration above zero"
                ));
            }
        }
        if self.fallback_deadline > engine::MAX_TIME_AHEAD {
            return wrong(
                "`fallback_deadline` is longer than 24 hours, which no invocation can last. Set it \
                 to the function's timeout".to_owned(),
            );
        }
        for (table, names) in &self.key_attributes {
            if table.is_empty() || names.is_empty() || names.iter().any(String::is_empty) {
                return wrong(format!(
                    "`key_attributes({table:?}, …)`: give the table's name and the names of its \
                     partition key and, where there is one, its sort key"
                ));
            }
        }
        if retention < ONE_REDELIVERY {
            tracing::warn!(
                "a retention of {} s is short: a message that arrives again later than that takes \
                 effect again. Unless you want that, choose a retention that is longer than your \
                 source keeps a message",
                retention.as_secs()
            );
        }
        if !self.exits_if_threads_are_blocked {
            threads::never_exit();
        }
        Ok(Idempotency {
            shared: Arc::new(Shared {
                instance: InstanceId::unique(),
                engine: Engine {
                    store: self.store,
                    clock: self.clock,
                    min_lease: self.min_lease,
                    max_commit_reserve: self.max_commit_reserve,
                    max_retry_time: self.max_retry_time,
                    key_attributes: self.key_attributes,
                    cache: (self.completed_keys > 0)
                        .then(|| CompletedKeys::new(self.completed_keys)),
                    steps: self.steps,
                    routes: self.routes,
                    relay_check: self.outbox.as_ref().and_then(Outbox::relay_check),
                    trace_propagator: self.trace_propagator,
                    log_keys: self.log_keys,
                    claims_go_alone: Once::new(),
                    threads: Threads::default(),
                },
                consumer: consumer.into(),
                mode: claim.mode(),
                retention,
                is_retention_set: self.retention.is_some(),
                observers: self.observers,
                outbox: self.outbox,
                fallback_deadline: self.fallback_deadline,
                is_disabled: switch::is_disabled(),
                deadline_warning: Once::new(),
                #[cfg(feature = "sqs")]
                comparison_warning: Once::new(),
            }),
        })
    }
}

impl fmt::Debug for IdempotencyBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IdempotencyBuilder")
            .field("consumer", &self.consumer)
            .field("retention", &self.retention)
            .field("min_lease", &self.min_lease)
            .finish_non_exhaustive()
    }
}
