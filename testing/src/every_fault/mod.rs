//! Tests a function under every fault, by a search with a bounded number of faults in each run.
//!
//! 1. Run the function once without a fault, and record its requests and its calls to fakes (a
//!    `Trace`).
//! 2. Run it again for each request and each fault, with only that one change (a `Case`). Each case
//!    has a new sandbox, and its source delivers until all messages are done or given up.
//! 3. If a crash, a duplicate or another order leads to requests of a new kind, go one level
//!    deeper, and inject the faults into those requests, too.
//! 4. After each run, check the user's invariant. Report the first case that breaks it.
//!
//! `rules` lists all cases, `search` plans them, `subject` runs and judges them, `feed` plays the
//! source, and `crate::wire` injects the faults. `recordings` uses these parts for a test of its own.
//!
//! This is not a deterministic scheduler: handlers
//! use the real Tokio and the real SDK, so the kit sometimes has to wait in real time.

mod case_log;
mod cases;
mod copies;
mod differences;
mod feed;
mod gaps;
mod jobs;
mod meanwhile;
mod names;
mod optimistic_locks;
mod preview;
mod receives;
mod recordings;
mod records;
mod report;
mod rules;
mod run;
mod search;
mod sources;
mod subject;
mod terminal;
mod timeline;
mod timeout;
mod verdict;
mod warm;

use std::sync::Arc;
use std::time::Duration;

use lambda_idempotency::SqsService;
use lambda_runtime::Context;
use serde_json::Value;

use self::feed::{Input, Messages};
pub use self::gaps::Gap;
use self::preview::Previewed;
pub use self::recordings::Recordings;
pub use self::report::Cases;
use self::search::Options;
use self::subject::Test;
use self::verdict::Check;
use crate::sandbox::snapshot::Snapshot;
use crate::{Mode, Sandbox, SqsMessage, TestError, open_files};

/// The number of cases that run at the same time. Each holds a few sockets.
const AT_ONCE: usize = 8;

/// The options of a test under every fault. Get them from [`Sandbox::every_fault`].
///
/// ```
/// # use lambda_idempotency::{HandlerError, Message};
/// # use lambda_idempotency_testing::{Sandbox, TestError, sqs};
/// # async fn handler(_: Message<u32>) -> Result<(), HandlerError> { Ok(()) }
/// # async fn invariant(_: Sandbox) -> Result<(), TestError> { Ok(()) }
/// # async fn example(sandbox: Sandbox) -> Result<(), TestError> {
/// let function = |sandbox: Sandbox| Ok(sandbox.idempotency().build()?.sqs(handler));
/// let test = sandbox.every_fault().max_cases(20).one_at_a_time();
/// let cases = test.run(function, [&sqs::json(&1)], invariant).await?;
/// println!("{} cases were skipped", cases.left_out);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct EveryFault {
    sandbox: Sandbox,
    options: Options,
    checks: Vec<Check>,
}

impl Sandbox {
    /// Runs your SQS function many times, each time with a different fault, and checks your
    /// invariant after each of these cases. The faults include crashes, lost and late requests,
    /// throttling, and a takeover by a second function.
    ///
    /// Each case has a new sandbox, which starts with the tables, items and idempotency records
    /// that this sandbox has now. `function` builds your service from that new sandbox. The test
    /// kit delivers the messages until they are done, as SQS does, and then `invariant` checks the
    /// sandbox. Many cases then deliver the messages once more, and check again. If you use the
    /// sandbox's outbox, its relay runs before the invariant is checked.
    ///
    /// The test kit gives up on a message after five deliveries, plus one for each fault. When it
    /// gives up on a stream record, the stream discards that record's batch if you have set
    /// `max_retry_attempts` on the `Stream`. Otherwise the record's shard stays blocked.
    ///
    /// The messages also arrive in reverse order, in separate batches, in several Lambda
    /// environments at once, with a receive count of 2, and a second time with new message ids.
    ///
    /// For details, see `docs/testing.md`.
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Key, Message, Transaction};
    /// use lambda_idempotency_testing::{Sandbox, TestError, sqs};
    /// use serde_json::{Value, json};
    ///
    /// # async fn save(message: Message<Value>) -> Result<Transaction, HandlerError> {
    /// #     Ok(Transaction::new().put("payments", message.body))
    /// # }
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
    /// let sandbox = Sandbox::builder().table("payments", ["id"]).start().await?;
    /// let payment = sqs::json(&json!({ "id": "p-1", "amount": 4000 }));
    /// let function = |sandbox: Sandbox| {
    ///     Ok(sandbox.idempotency().build()?.sqs(save).key(Key::body("/id")?))
    /// };
    /// let cases = sandbox
    ///     .under_every_fault(function, [&payment], async |sandbox| {
    ///         assert_eq!(sandbox.items::<Value>("payments").await?.len(), 1);
    ///         Ok(())
    ///     })
    ///     .await?;
    /// assert!(cases.tried > 20);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns a report of the first case in which the invariant is broken, or in which messages
    /// are still not done after the faults have ended. The report names the fault and the broken
    /// assertion, describes what happened, and compares your tables with a run without a fault. It
    /// also says how to run that case alone, such as `FAULT_CASE=17 cargo test ships`. Set
    /// `FAULT_HISTORY=1` to see the crate's requests and records as well, even for cases that pass.
    ///
    /// A test also fails if it has a [`Gap`] that it does not [accept](EveryFault::accept), if it
    /// has no messages or no modes, or if `function` ignores the sandbox that it receives.
    ///
    /// # Edge cases
    ///
    /// - The test kit mistakes some of your handler's requests for requests of the crate, and
    ///   injects fewer faults into them. That happens if you send a message to a dead-letter queue,
    ///   or send a message whose only attribute is `LambdaIdempotencyIdentity`. It also happens if
    ///   you access the idempotency table with the SDK's retries turned off.
    ///
    /// ## Combinations and order
    ///
    /// - Your handler may take a different path when it is retried, or when the messages arrive in
    ///   a different order. The test kit explores those paths in only the first [`Mode`] that it
    ///   tries. If such a path uses an operation, a table or a step that is new to the test kit,
    ///   every fault is injected there. At the path's other writes, the test kit only injects a
    ///   crash. A call to a fake on such a path gets its faults only if the call's name is new.
    /// - The test kit tries the messages in your order and in reverse order. In a stream with
    ///   several shards, the shard numbers decide which shard comes first, not the order in which
    ///   you added the records. To test a particular order of stream records, put them into one
    ///   shard.
    /// - When the test kit delivers late duplicates, it repeats all messages, and only then checks
    ///   the invariant. If the first duplicate does damage and the last one overwrites that damage,
    ///   the test passes.
    ///
    /// ## Messages that the producer sends again
    ///
    /// - In a shard or a FIFO message group, the copy never arrives before the original's retry.
    ///   The test can therefore miss that the copy would send a different key to a provider. Check
    ///   for yourself that this key contains no sequence number and no envelope id.
    /// - In the test kit, two messages rarely have the same `SentTimestamp`, all sequence numbers
    ///   have the same length, and no two Kafka partitions share an offset. You cannot rely on any
    ///   of this on AWS.
    ///
    /// ## Time and crashes
    ///
    /// - A call to a fake never hangs or arrives late. A write to DynamoDB that arrives late is
    ///   always applied after all messages are done.
    /// - Before a redelivery, the clock advances by six function timeouts, or by your `min_lease`.
    ///   A record expires in a case only if its retention is shorter than these delays.
    /// - If the crashed handler held a lock in memory, the lock stays locked. Create such locks
    ///   inside `function`. A fake must not hold a lock across an `await`.
    pub async fn under_every_fault<'m, W, B, I, Fut>(
        &self,
        function: W,
        messages: impl IntoIterator<Item = &'m SqsMessage>,
        invariant: I,
    ) -> Result<Cases, TestError>
    where
        W: Fn(Sandbox) -> Result<SqsService<B>, TestError>,
        B: Send + 'static,
        I: Fn(Sandbox) -> Fut,
        Fut: Future<Output = Result<(), TestError>>,
    {
        self.every_fault().run(function, messages, invariant).await
    }

    /// Returns the options of [`under_every_fault`](Self::under_every_fault). Change them, and then
    /// call [`EveryFault::run`] or one of the methods for other sources.
    pub fn every_fault(&self) -> EveryFault {
        EveryFault {
            sandbox: self.clone(),
            options: Options {
                modes: Mode::ALL.to_vec(),
                max_cases: usize::MAX,
                max_time: Duration::MAX,
                keeps_order: false,
                // On an external DynamoDB, all cases share their tables, so they have to run one at
                // a time.
                at_once: if self.dynamodb().is_embedded() && open_files::shortage().is_none() {
                    AT_ONCE
                } else {
                    1
                },
                has_outside_state: false,
                accepted: Vec::new(),
                actions: Vec::new(),
            },
            checks: Vec::new(),
        }
    }
}

impl EveryFault {
    /// Lets the test pass even though it has this [`Gap`]. Any other gap still fails the test.
    ///
    /// ```
    /// # use lambda_idempotency_testing::{Gap, Sandbox};
    /// # fn example(sandbox: Sandbox) {
    /// // One of the test's messages is meant to fail.
    /// let test = sandbox.every_fault().accept(Gap::NotDone);
    /// # }
    /// ```
    pub fn accept(mut self, gap: Gap) -> Self {
        self.options.accepted.push(gap);
        self
    }

    /// Sets the modes to try. Default: all.
    pub fn modes(mut self, modes: impl IntoIterator<Item = Mode>) -> Self {
        self.options.modes = modes.into_iter().collect();
        self
    }

    /// Sets the maximum number of cases to try. [`Cases::left_out`] counts the cases that are
    /// skipped. By default there is no limit.
    pub fn max_cases(mut self, cases: usize) -> Self {
        self.options.max_cases = cases;
        self
    }

    /// Sets the time after which no further case starts. [`Cases::left_out`] counts the cases that
    /// are skipped. By default there is no limit.
    ///
    /// Neither this limit nor [`max_cases`](Self::max_cases) stops the runs with which the test kit
    /// plans its cases. There is about one such run for each message, order and mode.
    pub fn max_time(mut self, time: Duration) -> Self {
        self.options.max_time = time;
        self
    }

    /// Adds a check that must hold after each delivery, even after a delivery that crashed. Use it
    /// for a rule such as "the stock is never below zero".
    pub fn after_each_delivery<C, Fut>(mut self, check: C) -> Self
    where
        C: Fn(Sandbox) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.checks
            .push(Check(Arc::new(move |sandbox| Box::pin(check(sandbox)))));
        self
    }

    /// Tests your function beside another function or writer, such as a webhook or an admin. See
    /// `docs/testing.md#test-beside-another-function`.
    ///
    /// The action runs exactly once in each case: after the delivery that has the first fault, or at
    /// the end if there is no fault. In the first [`Mode`], each request of the run without a fault
    /// gets one more case. The function then stalls before that request, the action runs, and the
    /// function continues within its lease.
    ///
    /// ```
    /// # use lambda_idempotency_testing::Sandbox;
    /// # fn example(sandbox: Sandbox) {
    /// let test = sandbox.every_fault().meanwhile(async |sandbox| {
    ///     let product = serde_json::json!({ "sku": "tea", "price": 1200 });
    ///     sandbox.seed("products", [product]).await
    /// });
    /// # }
    /// ```
    ///
    /// The action can write items, or call a second service that it builds from the sandbox that it
    /// receives. If it returns an error or panics, the test fails. If you call this method several
    /// times, the actions run directly after each other, in that order.
    ///
    /// # Edge cases
    ///
    /// - The action gets no faults, and the test kit does not retry a message that the action
    ///   delivers. To test the other function, swap the two in a second test.
    /// - The action can come before your function has done anything, so a webhook may have nothing to
    ///   report yet. If your function relies on that webhook, also call the action at the start of
    ///   the invariant.
    /// - If the action captures a value, write it as `move |sandbox| async move { … }`, because the
    ///   compiler does not accept `async move |sandbox|` as an `Fn`.
    /// - Name the consumer of a second service. The test fails if both services use the same key
    ///   under the sandbox's default consumer.
    pub fn meanwhile<A, Fut>(mut self, action: A) -> Self
    where
        A: Fn(Sandbox) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        let action = Check(Arc::new(move |sandbox| Box::pin(action(sandbox))));
        self.options.actions.push(action);
        self
    }

    /// Skips the cases in which the messages arrive in reverse order. Each event or HTTP request
    /// also waits until the previous one is done.
    ///
    /// # Edge cases
    ///
    /// When the producer resends an event or a request, the copy can then overlap with its original
    /// only if the test has a single event or request.
    pub fn in_order(mut self) -> Self {
        self.options.keeps_order = true;
        self
    }

    /// Runs one case at a time. Use this if your function changes state outside its sandbox, such
    /// as a `static`.
    ///
    /// The invariant is then called exactly once for each sandbox, so it can reset that state for
    /// the next case. Read the state, reset it, and only then assert. The invariant may fail in the
    /// runs that the test kit uses to plan its cases, and a reset after a failed assertion would be
    /// skipped.
    ///
    /// # Edge cases
    ///
    /// A crashed handler is dropped after the invariant has run, so its destructors can change the
    /// state after your reset.
    pub fn one_at_a_time(mut self) -> Self {
        self.options.has_outside_state = true;
        self
    }

    /// Runs the cases, as [`Sandbox::under_every_fault`] does.
    ///
    /// # Errors
    ///
    /// The first case in which the invariant does not hold, or messages are not done. Otherwise,
    /// each [`Gap`] that the test does not accept.
    pub async fn run<'m, W, B, I, Fut>(
        self,
        function: W,
        messages: impl IntoIterator<Item = &'m SqsMessage>,
        invariant: I,
    ) -> Result<Cases, TestError>
    where
        W: Fn(Sandbox) -> Result<SqsService<B>, TestError>,
        B: Send + 'static,
        I: Fn(Sandbox) -> Fut,
        Fut: Future<Output = Result<(), TestError>>,
    {
        let all: Vec<SqsMessage> = messages.into_iter().cloned().collect();
        let snapshot = Snapshot::capture(&self.sandbox).await?;
        let mut previewed = Previewed::default();
        if let Some(mode) = self.options.modes.first() {
            loop {
                let sandbox = snapshot.restore(*mode).await?;
                previewed =
                    Box::pin(Previewed::new(&sandbox, &function(sandbox.clone())?, &all)).await;
                sandbox.drop_fakes();
                if !snapshot.keep_time_if_used(&sandbox) {
                    break;
                }
            }
        }
        let set_up = move |sandbox: Sandbox, mode: Mode| {
            let service = mode.apply(function(sandbox)?);
            Ok(move |event: Value, context: Context| {
                sources::invoke_with_batch(service.clone(), event, context)
            })
        };
        let input = Input::Messages(Messages {
            sender: cases::Sender::Waiting,
            all,
            copies: previewed.copies,
            movable: previewed.movable,
        });
        let test = Test {
            checks: self.checks,
            shares_state: self.options.has_outside_state.into(),
            not_running: previewed.not_running,
            ..Test::new(snapshot, input, set_up, invariant)
        };
        test.gaps.note(Gap::NotMoved, previewed.loses_key_in_a_move);
        test.search(self.options, previewed.not_sent_again).await
    }
}
