//! The builder of `Idempotency`: every setting, its default, and its check.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Once};
use std::time::Duration;

use super::{Idempotency, Shared, switch};
use crate::engine::{self, CompletedKeys, Engine};
use crate::error::{Error, ErrorKind};
use crate::protocol::claim::Claim;
use crate::protocol::record_id::check_consumer;
use crate::protocol::retention::Retention;
use crate::report::Observer;
use crate::runtime::clock::{Clock, SystemClock};
use crate::runtime::threads::Threads;
#[cfg(feature = "outbox")]
use crate::sending::outbox::Outbox;
use crate::store::Store;
use crate::transaction::item_id::KeyAttributes;

/// The retention of HTTP requests, whose clients retry for minutes, unless another one is set.
const HTTP_RETENTION: Retention = Retention::hours(24);

/// The shortest retention that is accepted. A shorter one is probably a mistake of units.
const SHORTEST_RETENTION: Duration = Duration::from_secs(16 * 60);

/// The longest time that one redelivery can take. A shorter retention gets a warning. SQS hides a message for up to 12
/// hours, and the invocation that gets it then may run for 90 minutes. Lambda retries an asynchronous event for 6 hours.
const ONE_REDELIVERY: Retention = Retention::hours(14);

impl Idempotency {
    /// Creates a builder on this store.
    pub fn builder(store: impl Store) -> IdempotencyBuilder {
        IdempotencyBuilder::new(store)
    }
}

/// A builder of [`Idempotency`]. Only the consumer's name is required.
#[must_use = "a builder does nothing until `build`"]
pub struct IdempotencyBuilder {
    configuration: Result<(), String>,
    store: Arc<dyn crate::store::ErasedStore>,
    consumer: Option<String>,
    claim: Option<Claim>,
    /// The claim that the testing kit wants to try.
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
    log_keys: bool,
    steps: bool,
    strict_steps: bool,
    #[cfg(feature = "outbox")]
    outbox: Option<Outbox>,
}

impl IdempotencyBuilder {
    fn new(store: impl Store) -> Self {
        Self {
            configuration: store.check(),
            store: Arc::new(store),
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
            log_keys: false,
            steps: false,
            strict_steps: false,
            #[cfg(feature = "outbox")]
            outbox: None,
        }
    }

    /// Sets the name of the consumer. It is part of every record id, so that two consumers of one table do
    /// not take each other's messages for duplicates.
    ///
    /// Downstream keys contain it, but not the table. Stacks that share an account at a provider need different
    /// names if their keys can be equal.
    ///
    /// Choose it once and keep it, even if you rename or rewrite the function. Otherwise every message in
    /// flight runs again.
    pub fn consumer(mut self, name: impl Into<String>) -> Self {
        self.consumer = Some(name.into());
        self
    }

    /// Sets the moment at which a message claims its key. Default: before its handler runs. [`Claim`] says
    /// which handlers can change that.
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

    /// Turns on [steps](crate::Message::step): calls to other services whose results are saved, so that a later
    /// attempt does not repeat them. [Calling other services](crate::guide::steps) has examples.
    ///
    /// Four rules keep a handler from charging twice, or from losing track of a charge:
    ///
    /// 1. The name of a step is written into the message's record before its call.
    /// 2. After a step's error, no other call begins and nothing is committed, unless you make the same step again and
    ///    it succeeds.
    /// 3. A later attempt begins no new call before it has reached the steps that the record names.
    /// 4. An attempt commits only if it has the result of each step that the record names.
    ///
    /// So every attempt has to make the same steps in the same order. Put a choice that depends on the clock, on a cache
    /// or on a fresh read inside a step. A new step may have to wait for rule 3, so take locks and permits inside its
    /// call, and not around the step.
    ///
    /// Each step costs two writes, and a message without steps costs nothing extra. Steps need [`Claim::First`], the
    /// default. The rules hold once every function that takes the same keys is built with this method.
    pub fn strict_steps(mut self) -> Self {
        self.strict_steps = true;
        self.steps()
    }

    /// Turns on [steps](crate::Message::step) without the rules of [`strict_steps`](Self::strict_steps), which you
    /// should prefer. This mode saves one write per step, but leaves these cases to you:
    ///
    /// - **A fallback can charge twice.** If a step fails with a timeout and your handler then calls another provider,
    ///   both may have charged. The handler can also commit "declined" after that timeout. Both get a warning.
    /// - **A call without a result does not bind the payload.** A corrected message under the same key calls with the
    ///   same downstream key, and the provider may answer with its first charge. Compare the amount that it returns.
    /// - **A later attempt can skip a step,** for example because it finds the article sold out. The message then
    ///   completes. If the skipped step has a result, the log has an error and the result stays in the record. If its
    ///   call has no result, it can go unnoticed. Only a step that a handler has dropped, or that was cut off while
    ///   another ran next to it, has to be reached again.
    /// - **`try_join!` discards results.** If one step fails and you commit anyway, the crate can't see that the result
    ///   of another step was thrown away. Use `join!`.
    /// - **A step of the message inside a [`run`](Idempotency::run)** has the message's downstream key, so another
    ///   message with the same `run` calls again. It gets a warning. Do not nest steps, either.
    /// - **A `run` that fails after its step** lets the handler around it commit, with a warning. Only a `run` that is
    ///   cut short, for example by the store or its deadline, stops that handler.
    ///
    /// Both modes read each other's records, so you can switch with an ordinary deployment.
    pub fn steps(mut self) -> Self {
        self.steps = true;
        self
    }

    /// Caches up to this many completed keys in the process, so that a duplicate in the same warm
    /// environment costs no request. Default 0: none.
    ///
    /// An entry answers only for its own payload, holds results of up to 16 KiB, and ends with its record
    /// or after 5 minutes, whichever comes first. A key that is in progress or has failed is never cached.
    /// If you delete a record so that its message runs again, a cached entry can still acknowledge the
    /// message for up to 5 minutes.
    #[doc(alias = "use_local_cache")]
    pub fn cache_completed(mut self, keys: usize) -> Self {
        self.completed_keys = keys;
        self
    }

    /// Sets how long records are kept. Default 28 days, and 24 hours for HTTP requests. [`Retention`] has the
    /// rule.
    ///
    /// The shortest retention is 16 minutes. Below 14 hours, [`build`](Self::build) logs a warning, because a single
    /// redelivery can take that long. `lambda-idempotency check` compares the retention with your queue's.
    #[doc(alias = "expires_after_seconds")]
    pub fn retention(mut self, retention: impl Into<Retention>) -> Self {
        self.retention = Some(retention.into());
        self
    }

    /// Holds the claim of a crashed attempt for at least this long, even past the invocation's deadline. Default
    /// zero: the lease ends with the invocation.
    ///
    /// **A handler that fails or runs out of time releases its claim at once,** so work that continues elsewhere
    /// still needs a [downstream key](crate::Message::downstream_key). A longer lease has a price: a
    /// message that is redelivered while the lease lives is deferred, and each deferral counts as a
    /// receive. At the queue's `maxReceiveCount` the message goes to the dead-letter queue.
    pub fn min_lease(mut self, duration: Duration) -> Self {
        self.min_lease = duration;
        self
    }

    /// Sets the most time that is reserved for committing and settling. It is never more than a fifth of
    /// the time left. Default 3 s.
    pub fn max_commit_reserve(mut self, duration: Duration) -> Self {
        self.max_commit_reserve = duration;
        self
    }

    /// Sets how long a claim or a release is retried while the store throttles, conflicts or does not
    /// answer. Default 20 s, never past the deadline.
    ///
    /// With [`Claim::AtCommit`] the limit includes the commit and the read that settles it, which has at
    /// least 1 s. A commit after a claim is retried for as long as there is time, because the work is done
    /// then.
    ///
    /// Without this limit, an outage would keep each batch running, and billed, for the whole function timeout.
    pub fn max_retry_time(mut self, duration: Duration) -> Self {
        self.max_retry_time = duration;
        self
    }

    /// Sets the length of an *invocation* whose deadline can't be right: local runners report one in 1970.
    /// An HTTP request outside of Lambda has this time, too. Default 30 s.
    pub fn fallback_deadline(mut self, duration: Duration) -> Self {
        self.fallback_deadline = duration;
        self
    }

    /// Declares the key attributes of a table that handlers put items into, so that two writes of one item
    /// are found before anything is sent. Tables that a transaction also updates, deletes from or checks
    /// don't need it.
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
        self.outbox = Some(outbox);
        // Otherwise a commit with messages could join no group.
        self.key_attributes(table, ["id"])
    }

    /// Sets another clock, for tests.
    pub fn clock(mut self, clock: impl Clock) -> Self {
        self.clock = Arc::new(clock);
        self
    }

    /// Adds an observer, which receives a report for every message. Each one that you add receives all.
    pub fn observer(mut self, observer: impl Observer) -> Self {
        self.observers.push(Arc::new(observer));
        self
    }

    /// Sets whether spans show keys that are made of message bodies and attributes. By default they show
    /// the SHA-256 of such a key. Message ids, SNS ids and EventBridge ids are always shown.
    ///
    /// The same holds for the names of steps in errors and logs. Their place in your code is always shown.
    pub fn log_keys(mut self, log_keys: bool) -> Self {
        self.log_keys = log_keys;
        self
    }

    /// Checks everything and builds.
    ///
    /// The environment variable `IDEMPOTENCY_DISABLED=true` turns protection off for local work, and a
    /// warning says so. Where `AWS_LAMBDA_FUNCTION_NAME` is set, the variable is ignored with an error in the
    /// log, unless it is that name.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration), for the first setting that can't
    /// work.
    pub fn build(self) -> Result<Idempotency, Error> {
        let wrong = |message: String| Err(Error::new(ErrorKind::Configuration, message));
        if let Err(message) = self.configuration {
            return wrong(message);
        }
        let Some(consumer) = self.consumer else {
            return wrong(
                "no consumer name: call `.consumer(\"payments\")` with a short name for what this \
                 function does, and keep it; records are found under it"
                    .to_owned(),
            );
        };
        check_consumer(&consumer)?;
        #[cfg(feature = "outbox")]
        if let Some(outbox) = &self.outbox
            && let Err(message) = outbox.routes.check(self.store.table())
        {
            return wrong(message);
        }
        let claim = match self.claim {
            Some(claim) => claim,
            None if self.steps => Claim::First,
            None => self.claim_if_possible,
        };
        if self.steps && claim != Claim::First {
            return wrong(
                "`.strict_steps()` or `.steps()` needs `Claim::First`: with `Claim::AtCommit` there is no record to keep the \
                 result of a call in, until all of them are made"
                    .to_owned(),
            );
        }
        let lease = self.min_lease.max(SHORTEST_RETENTION);
        let retention = self.retention.unwrap_or_default();
        if Duration::from_secs(retention.as_secs()) < lease {
            return wrong(format!(
                "a retention of {} s is shorter than the longest lease, {} s, so a record could end \
                 while an attempt holds it; choose one longer than a message can take to come back",
                retention.as_secs(),
                lease.as_secs()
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
        if self.fallback_deadline > engine::LONGEST_AHEAD {
            return wrong(
                "`fallback_deadline` is longer than 24 hours, and so than any invocation; choose the \
                 function's timeout".to_owned(),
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
                "a retention of {} s is short: a message that comes back later than that takes effect again. Unless \
                 you mean that, choose a retention longer than your source keeps a message",
                retention.as_secs()
            );
        }
        Ok(Idempotency {
            shared: Arc::new(Shared {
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
                    strict_steps: self.strict_steps,
                    #[cfg(feature = "outbox")]
                    routes: self.outbox.as_ref().map(|outbox| outbox.routes.clone()),
                    log_keys: self.log_keys,
                    claims_go_alone: Once::new(),
                    threads_after_deadlines: Threads::default(),
                    threads_after_failures: Threads::default(),
                },
                consumer: consumer.into(),
                claim,
                retention,
                http_retention: self.retention.unwrap_or(HTTP_RETENTION),
                observers: self.observers,
                #[cfg(feature = "outbox")]
                outbox: self.outbox,
                fallback_deadline: self.fallback_deadline,
                is_disabled: switch::is_disabled(),
                deadline_warning: Once::new(),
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
