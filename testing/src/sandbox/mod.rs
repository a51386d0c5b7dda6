//! A function's world for one test: its tables, its clock, its queue, and the faults.

mod builder;
pub(crate) mod data;
mod deliver;
pub(crate) mod deliveries;
mod history;
mod numbers;
#[cfg(feature = "outbox")]
mod outbox;
#[cfg(feature = "outbox")]
mod outbox_table;
pub(crate) mod snapshot;
mod start;
mod timestamps;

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

/// The SDK measures real time. It gets enough that a loaded machine causes no faults.
const NO_REAL_TIMEOUT: Duration = Duration::from_secs(60);

/// A function's world for one test: tables on a real DynamoDB, a clock that moves by hand, a queue that
/// delivers again, and faults.
///
/// Clones are the same sandbox.
///
/// ```
/// use lambda_idempotency::{HandlerError, Key, Message, Outcome, Transaction};
/// use lambda_idempotency_testing::{Sandbox, TestError, sqs};
/// use serde_json::{Value, json};
///
/// async fn book(message: Message<Value>) -> Result<Transaction, HandlerError> {
///     Ok(Transaction::new().put("payments", message.body))
/// }
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
/// let lab = Sandbox::builder().table("payments", ["id"]).start().await?;
/// let service = lab.idempotency().build()?.sqs(book).key(Key::body("/id")?);
///
/// let payment = sqs::json(&json!({ "id": "p-1", "amount": 4000 }));
/// lab.deliver(&service, [&payment]).await.assert_all(Outcome::Completed);
/// lab.deliver(&service, [&payment]).await.assert_all(Outcome::Duplicate);
/// assert_eq!(lab.items::<Value>("payments").await?.len(), 1);
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Sandbox(Arc<Inner>);

struct Inner {
    settings: SandboxBuilder,
    dynamodb: DynamoDb,
    clock: ManualClock,
    wire: Wire,
    /// Goes over the wire.
    client: Client,
    /// Goes past the wire.
    direct: Client,
    reports: Reports,
    #[cfg(feature = "sqs-visibility")]
    sqs: crate::sqs_api::SqsApi,
    #[cfg(feature = "outbox")]
    outbox: Arc<outbox_table::OutboxTable>,
    /// The number of receives of each message, by its id.
    receives: Mutex<HashMap<String, u32>>,
    timestamps: Mutex<Timestamps>,
    /// The number of times that a test has asked for its contents.
    looks: AtomicUsize,
    /// A test has read items with numbers that it may have rounded.
    may_have_rounded: AtomicBool,
    fakes: Mutex<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>,
}

impl Sandbox {
    /// Creates a builder. The table of idempotency records is included.
    pub fn builder() -> SandboxBuilder {
        SandboxBuilder::new()
    }

    /// Returns a client for your handler. Its requests meet the faults, too.
    pub fn client(&self) -> Client {
        self.count_a_look();
        let client = &self.0.client;
        match self.0.wire.successor() {
            Some(wire) => Client::from_conf(client.config().to_builder().http_client(wire).build()),
            None => client.clone(),
        }
    }

    /// Returns a client of the sandbox's SQS, for `SqsRetries`. A [`Queue`](crate::Queue) does what it asks for.
    ///
    /// Your handler can send messages with it, too. They count as dead letters if the queue's URL has `dlq`,
    /// `deadletter` or the word `dead`, in any case. Unlike a deployed client, it never retries, so a lost reply is an
    /// error and not a second message. Its FIFO queues have no content-based deduplication. It takes any receipt
    /// handle, and each redrive policy shows 5 receives.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use lambda_idempotency::{HandlerError, Message, SqsRetries};
    /// # use lambda_idempotency_testing::{Queue, Sandbox, TestError, sqs};
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
    /// let lab = Sandbox::builder().start().await?;
    /// let refuse = async |_: Message<u32>| -> Result<(), _> { Err(HandlerError::permanent("no such account")) };
    /// let service = lab.idempotency().build()?.sqs(refuse).retries(SqsRetries::new(lab.sqs()));
    /// let mut queue = Queue::new();
    /// queue.send([&sqs::json(&1)]);
    /// assert_eq!(queue.drain(&lab, &service).await.len(), 1);
    /// assert_eq!(queue.dead_letters()[0].body(), "1");
    /// # Ok(()) }
    /// ```
    #[cfg(feature = "sqs-visibility")]
    pub fn sqs(&self) -> aws_sdk_sqs::Client {
        let wire = &self.0.wire;
        self.0.sqs.client(wire.successor().as_ref().unwrap_or(wire))
    }

    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn sqs_api(&self) -> &crate::sqs_api::SqsApi {
        &self.0.sqs
    }

    /// Returns a builder of the library on this sandbox: its table of records, its clock, its mode, and a
    /// consumer named `sandbox`. Change what your function sets. The store has the default key and attribute names.
    ///
    /// It also has the [`key_attributes`](IdempotencyBuilder::key_attributes) of the sandbox's tables. Set them in your
    /// function, too: groups of puts and the alternative of an outdated message depend on them.
    pub fn idempotency(&self) -> IdempotencyBuilder {
        let settings = &self.0.settings;
        let store = DynamoDbStore::new(self.client(), &settings.records);
        let builder = Idempotency::builder(store.attempt_timeout(NO_REAL_TIMEOUT))
            .consumer("sandbox")
            .__claim_if_possible(settings.mode.claim())
            .clock(self.0.wire.process_clock())
            .observer(self.0.wire.ends())
            .observer(self.0.reports.clone());
        let tables = settings.tables.iter();
        tables.fold(builder, |builder, table| {
            builder.key_attributes(&table.name, table.key.clone())
        })
    }

    /// Returns the value of this type that the sandbox has, and creates it at the first call. Use it for a
    /// fake of something outside DynamoDB, such as a payment provider that counts its charges.
    ///
    /// [`under_every_fault`](Self::under_every_fault) gives each case a sandbox of its own, and so a fake of
    /// its own. That one starts as `T::default()`. `wire` may configure it, but runs again for each new environment,
    /// so put a balance or other state that changes into `Default`.
    pub fn fake<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.count_a_look();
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
        self.count_a_look();
        self.0.dynamodb.endpoint()
    }

    /// Returns the time in the sandbox.
    pub fn now(&self) -> SystemTime {
        self.0.clock.now()
    }

    /// Lets this much time pass.
    pub fn advance(&self, duration: Duration) {
        self.0.clock.advance(duration);
    }

    /// Makes the next of these requests fail in this way.
    pub fn fail(&self, which: impl Into<Which>, fault: Fault) {
        self.0.wire.next(which, fault);
    }

    /// Ends the function before it sends this request.
    ///
    /// Within [`deliver`](Self::deliver) and [`invoke`](Self::invoke), no destructor of the function runs. A service that
    /// you call directly can't be stopped: it reaches the store no more, and answers with an error.
    pub fn crash_before(&self, request: Request) {
        self.fail(request, Fault::CrashBefore);
    }

    /// Ends the function when DynamoDB has applied this request, before the function hears so.
    pub fn crash_after(&self, request: Request) {
        self.fail(request, Fault::CrashAfter);
    }

    /// Loses the reply to this request, after DynamoDB has applied it.
    pub fn lose_reply(&self, request: Request) {
        self.fail(request, Fault::LostReply);
    }

    /// Lets the function stand still before its next commit, until its lease has ended and another delivery
    /// of the same messages is done. [`Deliveries`](crate::Deliveries) then shows that other one, even if a
    /// [`Queue`](crate::Queue) has no receive left for it.
    pub fn take_over(&self) {
        self.fail(Request::Commit, Fault::Stall);
    }

    /// Returns the wire that carries the requests, for faults that have no method here.
    pub fn wire(&self) -> &Wire {
        &self.0.wire
    }

    /// Returns the clock.
    pub fn clock(&self) -> &ManualClock {
        &self.0.clock
    }

    fn count_a_look(&self) {
        self.0.looks.fetch_add(1, Relaxed);
    }

    /// Returns the tables that the test has added.
    pub(crate) fn own_tables(&self) -> impl Iterator<Item = &builder::Table> {
        let settings = &self.0.settings;
        settings
            .tables
            .iter()
            .filter(|table| table.name != settings.records)
    }

    pub(crate) fn mode(&self) -> Mode {
        self.0.settings.mode
    }

    pub(crate) fn looks(&self) -> usize {
        self.0.looks.load(Relaxed)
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
        // Their destructors may ask for other fakes, so the lock is free by now.
        drop(fakes);
    }

    /// Returns whether it has a fake other than `Calls`.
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
