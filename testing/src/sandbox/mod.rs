//! The sandbox: everything that a function needs in one test.
//!
//! A `Sandbox` joins a DynamoDB, a manual clock, the user's fakes, and a `Wire` that injects
//! faults. The function's client sends its requests over the wire. The test's own reads and writes
//! use a second client, which no fault affects.

mod builder;
pub(crate) mod data;
mod deliver;
pub(crate) mod deliveries;
mod history;
pub(crate) mod invocation_error;
mod numbers;
#[cfg(feature = "outbox")]
mod outbox;
#[cfg(feature = "outbox")]
mod outbox_table;
pub(crate) mod snapshot;
mod start;
mod timestamps;
#[cfg(feature = "worker")]
mod worker;

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::Client;
use lambda_idempotency::{Clock as _, DynamoDbStore, Idempotency, IdempotencyBuilder};

pub use self::builder::SandboxBuilder;
use self::timestamps::Timestamps;
use crate::wire::{Fault, Request, Which, Wire};
use crate::{DynamoDb, ManualClock, Mode, Reports};

/// The timeout of the store's requests. The SDK measures it in real time, so it is long enough that
/// a busy machine does not cause faults.
const NO_REAL_TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) const DEFAULT_CONSUMER: &str = "sandbox";

/// Everything that your function needs in one test: tables in a DynamoDB for tests, a clock that
/// you control, and a way to deliver messages and inject faults.
///
/// All clones refer to the same sandbox.
///
/// ```
/// use lambda_idempotency::{HandlerError, Key, Message, Outcome, Transaction};
/// use lambda_idempotency_testing::{Sandbox, TestError, sqs};
/// use serde_json::{Value, json};
///
/// async fn save(message: Message<Value>) -> Result<Transaction, HandlerError> {
///     Ok(Transaction::new().put("payments", message.body))
/// }
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
/// let sandbox = Sandbox::builder().table("payments", ["id"]).start().await?;
/// let service = sandbox.idempotency().build()?.sqs(save).key(Key::body("/id")?);
///
/// let payment = sqs::json(&json!({ "id": "p-1", "amount": 4000 }));
/// sandbox.deliver(&service, [&payment]).await.assert_all(Outcome::Completed);
/// sandbox.deliver(&service, [&payment]).await.assert_all(Outcome::Duplicate);
/// assert_eq!(sandbox.items::<Value>("payments").await?.len(), 1);
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Sandbox(Arc<Inner>);

struct Inner {
    settings: SandboxBuilder,
    dynamodb: DynamoDb,
    clock: ManualClock,
    wire: Wire,
    /// The client for the function. Its requests go over the wire, and can get faults.
    client: Client,
    /// The client for the kit's own reads and writes, which bypasses the wire.
    direct: Client,
    reports: Reports,
    #[cfg(feature = "sqs-visibility")]
    sqs: crate::sqs_api::SqsApi,
    #[cfg(feature = "outbox")]
    outbox: Arc<outbox_table::OutboxTable>,
    /// The number of receives of each message, by its id.
    receives: Mutex<HashMap<String, u32>>,
    timestamps: Mutex<Timestamps>,
    /// How often the sandbox's tables, queues or fakes were accessed. If an invariant does not
    /// raise this count, it has checked nothing in its sandbox.
    accesses: AtomicUsize,
    /// Whether the test has read items with numbers that a float would round.
    may_have_rounded: AtomicBool,
    /// Whether the crate's errors show the names of steps instead of their hashes.
    shows_step_names: AtomicBool,
    fakes: Mutex<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>,
}

impl Sandbox {
    /// Creates a builder. The idempotency table is already included, so add only your own tables.
    pub fn builder() -> SandboxBuilder {
        SandboxBuilder::new()
    }

    /// Returns a DynamoDB client for your handler. The test kit can inject faults into its
    /// requests, too.
    pub fn client(&self) -> Client {
        self.count_access();
        let client = &self.0.client;
        match self.0.wire.successor() {
            Some(wire) => Client::from_conf(client.config().to_builder().http_client(wire).build()),
            None => client.clone(),
        }
    }

    /// Returns a client for the sandbox's SQS, which you can pass to `SqsRetries`. A
    /// [`Queue`](crate::Queue) applies the requests that this client sends. Your handler can also
    /// use the client to send messages.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use lambda_idempotency::{HandlerError, Message, SqsRetries};
    /// # use lambda_idempotency_testing::{Queue, Sandbox, TestError, sqs};
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
    /// let sandbox = Sandbox::builder().start().await?;
    /// let refuse = async |_: Message<u32>| -> Result<(), _> {
    ///     Err(HandlerError::permanent("no such account"))
    /// };
    /// let retries = SqsRetries::new(sandbox.sqs());
    /// let service = sandbox.idempotency().build()?.sqs(refuse).retries(retries);
    /// let mut queue = Queue::new();
    /// queue.send([&sqs::json(&1)]);
    /// assert_eq!(queue.drain(&sandbox, &service).await.len(), 1);
    /// assert_eq!(queue.dead_letters()[0].body(), "1");
    /// # Ok(()) }
    /// ```
    ///
    /// # Edge cases
    ///
    /// - A message that you send counts as dead-lettered if the queue's URL contains `dlq`,
    ///   `deadletter` or the word `dead`, in uppercase or lowercase.
    /// - Unlike a deployed client, this client never retries. A lost reply therefore causes an
    ///   error, and not a second message.
    /// - FIFO queues have no content-based deduplication.
    /// - Any receipt handle is accepted, and every redrive policy shows a `maxReceiveCount` of 5.
    #[cfg(feature = "sqs-visibility")]
    pub fn sqs(&self) -> aws_sdk_sqs::Client {
        let wire = &self.0.wire;
        self.0.sqs.client(wire.successor().as_ref().unwrap_or(wire))
    }

    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn sqs_api(&self) -> &crate::sqs_api::SqsApi {
        &self.0.sqs
    }

    /// Returns a builder that uses this sandbox's idempotency table, clock and mode, with a
    /// consumer named `sandbox`. The table has the default key and attribute names. Add the options
    /// that your function sets.
    ///
    /// It is best to set your options in one function that takes an `IdempotencyBuilder`. Your
    /// tests pass it this builder, and `main` passes it the builder from
    /// `IdempotencyBuilder::from_env` or `Idempotency::builder`.
    ///
    /// # Edge cases
    ///
    /// This builder already knows the [`key_attributes`](IdempotencyBuilder::key_attributes) of the
    /// sandbox's tables, but the builder in your `main` does not. The crate needs them for tables
    /// that you only `put` into, to combine commits and to run puts to the same item one at a time.
    /// So set them in your own code, too, or the deployed function can behave differently from the
    /// test.
    pub fn idempotency(&self) -> IdempotencyBuilder {
        let settings = &self.0.settings;
        let store = DynamoDbStore::new(self.client(), &settings.records);
        let builder = Idempotency::builder(store.attempt_timeout(NO_REAL_TIMEOUT))
            .consumer(DEFAULT_CONSUMER)
            .log_keys(self.0.shows_step_names.load(Relaxed))
            .__claim_if_possible(settings.mode.claim())
            .clock(self.0.wire.process_clock())
            .observer(self.0.wire.ends())
            .observer(self.0.reports.clone());
        let tables = settings.tables.iter();
        tables.fold(builder, |builder, table| {
            builder.key_attributes(&table.name, table.key.clone())
        })
    }

    /// Returns the sandbox's single instance of this type, which starts as `T::default()`. Use it
    /// for a fake of something outside DynamoDB, such as an email service.
    ///
    /// ```
    /// # use std::sync::Mutex;
    /// # use lambda_idempotency_testing::Sandbox;
    /// #[derive(Default)]
    /// struct Mailer {
    ///     sent: Mutex<Vec<String>>,
    /// }
    ///
    /// # fn example(sandbox: Sandbox) {
    /// sandbox.fake::<Mailer>().sent.lock().unwrap().push("Welcome!".to_owned());
    /// assert_eq!(sandbox.fake::<Mailer>().sent.lock().unwrap().len(), 1);
    /// # }
    /// ```
    ///
    /// With [`under_every_fault`](Self::under_every_fault), each case has its own sandbox, and
    /// therefore its own fake. Your `function` closure may configure the fake, but it runs again
    /// for each new Lambda environment of the case. So put the initial value of any state that
    /// changes, such as a balance, into `Default`.
    pub fn fake<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.count_access();
        let mut fakes = self.0.fakes.lock().unwrap_or_else(PoisonError::into_inner);
        let fake = fakes
            .entry(TypeId::of::<T>())
            .or_insert_with(|| Arc::new(T::default()));
        match Arc::clone(fake).downcast() {
            Ok(fake) => fake,
            Err(_) => unreachable!("it is stored under its own type"),
        }
    }

    /// Returns the address of the sandbox's DynamoDB, for other programs that share its tables.
    pub fn endpoint(&self) -> &str {
        self.count_access();
        self.0.dynamodb.endpoint()
    }

    /// Returns the time in the sandbox.
    pub fn now(&self) -> SystemTime {
        self.0.clock.now()
    }

    /// Advances the clock by this duration.
    ///
    /// # Edge cases
    ///
    /// The sandbox's clock does not run by itself. So if a commit waits to be combined with other
    /// commits, the time limit of that wait is never reached.
    pub fn advance(&self, duration: Duration) {
        self.0.clock.advance(duration);
    }

    /// Injects this fault into the next request of this kind, whether it is for the message or for
    /// an `Idempotency::run` call inside your handler.
    ///
    /// ```
    /// # use lambda_idempotency_testing::{Fault, Request, Sandbox};
    /// # fn example(sandbox: Sandbox) {
    /// sandbox.fail(Request::Commit, Fault::Throttled);
    /// sandbox.fail("GetItem", Fault::ServerError);
    /// # }
    /// ```
    pub fn fail(&self, which: impl Into<Which>, fault: Fault) {
        self.0.wire.next(which, fault);
    }

    /// Crashes the function just before it sends the next request of this kind.
    ///
    /// # Edge cases
    ///
    /// Inside [`deliver`](Self::deliver) and [`invoke`](Self::invoke), none of the function's
    /// destructors run. If you call a service directly, the test kit cannot stop it. Its requests
    /// then no longer reach DynamoDB, and it returns an error.
    ///
    /// The test kit never drops the future of the crashed handler. Whatever the handler holds stays
    /// in memory, including a sandbox, and a lock that it holds stays locked. So build the service
    /// again after the crash.
    pub fn crash_before(&self, request: Request) {
        self.fail(request, Fault::CrashBefore);
    }

    /// Crashes the function after DynamoDB has applied the next request of this kind, before the
    /// function gets the reply.
    pub fn crash_after(&self, request: Request) {
        self.fail(request, Fault::CrashAfter);
    }

    /// Drops the reply to this request, after DynamoDB has applied it.
    pub fn lose_reply(&self, request: Request) {
        self.fail(request, Fault::LostReply);
    }

    /// Pauses the function before its next commit, until its lease has ended and a second delivery
    /// of the same messages is done. The first invocation then continues. With
    /// [`invoke`](Self::invoke), there is no second delivery.
    ///
    /// The returned [`Deliveries`](crate::Deliveries) show the second delivery. That delivery takes
    /// place even if the message has reached the `max_receive_count` of its
    /// [`Queue`](crate::Queue).
    pub fn take_over(&self) {
        self.fail(Request::Commit, Fault::Stall);
    }

    /// Returns the [`Wire`], which carries all requests of this sandbox. Use it to look at the
    /// requests, or for faults that have no method here.
    pub fn wire(&self) -> &Wire {
        &self.0.wire
    }

    /// Returns the clock.
    pub fn clock(&self) -> &ManualClock {
        &self.0.clock
    }

    fn count_access(&self) {
        self.0.accesses.fetch_add(1, Relaxed);
    }

    /// Returns the tables that the test has added.
    pub(crate) fn own_tables(&self) -> impl Iterator<Item = &builder::Table> {
        let settings = &self.0.settings;
        settings
            .tables
            .iter()
            .filter(|table| table.name != settings.records)
    }

    pub(crate) fn records_table(&self) -> &str {
        &self.0.settings.records
    }

    pub(crate) fn has_real_time(&self) -> bool {
        self.0.settings.has_real_time
    }

    pub(crate) fn show_step_names(&self) {
        self.0.shows_step_names.store(true, Relaxed);
    }

    pub(crate) fn mode(&self) -> Mode {
        self.0.settings.mode
    }

    pub(crate) fn accesses(&self) -> usize {
        self.0.accesses.load(Relaxed)
    }

    pub(crate) fn may_have_rounded(&self) -> bool {
        self.0.may_have_rounded.load(Relaxed)
    }

    pub(crate) fn drop_fakes(&self) {
        let fakes = self
            .0
            .fakes
            .lock()
            .map(|mut fakes| std::mem::take(&mut *fakes));
        // Drop the fakes after the lock is released, because their destructors may ask for other
        // fakes.
        drop(fakes);
    }

    /// Returns whether the sandbox has a fake other than `Calls`, which every sandbox has.
    pub(crate) fn has_own_fakes(&self) -> bool {
        self.0.fakes.lock().is_ok_and(|fakes| fakes.len() > 1)
    }

    pub(crate) fn timestamps(&self) -> MutexGuard<'_, Timestamps> {
        self.0
            .timestamps
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn reports(&self) -> &Reports {
        &self.0.reports
    }

    pub(crate) fn dynamodb(&self) -> &DynamoDb {
        &self.0.dynamodb
    }
}

impl fmt::Debug for Sandbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sandbox")
            .field("dynamodb", &self.0.dynamodb)
            .field("settings", &self.0.settings)
            .finish_non_exhaustive()
    }
}
