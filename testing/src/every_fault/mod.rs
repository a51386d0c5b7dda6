//! Tries a function under every fault, and checks its invariant after each.

mod cases;
mod copies;
mod differences;
mod feed;
mod gaps;
mod jobs;
mod names;
mod preview;
mod receives;
mod records;
mod report;
mod run;
mod search;
mod sequels;
mod sources;
mod story;
mod subject;
mod terminal;
mod timeline;
mod timeout;
mod verdict;
mod warm;

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use lambda_idempotency::SqsService;
use lambda_runtime::Context;
use serde_json::Value;

use self::feed::{Input, Messages};
use self::gaps::{Gap, Gaps};
use self::preview::Previewed;
pub use self::report::Cases;
use self::search::Options;
use self::subject::{Check, Test};
use crate::sandbox::deliveries::Answer;
use crate::sandbox::snapshot::Snapshot;
use crate::{Mode, Sandbox, SqsMessage, TestError, open_files, sqs};

/// The number of cases that run at the same time. Each holds a few sockets.
const AT_ONCE: usize = 8;

/// The options of [`Sandbox::under_every_fault`], for a test that needs others.
#[derive(Clone, Debug)]
#[must_use]
pub struct EveryFault {
    lab: Sandbox,
    options: Options,
    checks: Vec<Check>,
    shares_state: bool,
}

impl Sandbox {
    /// Tries a function under every fault: crashes, lost and late requests, a store that refuses, functions
    /// that overtake each other. After each case it checks your invariant.
    ///
    /// `wire` sets the function up on a sandbox, and `invariant` looks at the sandbox in the end. Each case has
    /// a sandbox of its own, with the tables and items that this one has now. The messages are delivered until
    /// they are done, as SQS does. Many cases then deliver them once more, and check again.
    /// The relay of the sandbox's outbox runs before the check at the end of each case.
    ///
    /// The messages also come in reverse order, each alone, to several environments at once, as a second receive, and
    /// again under a new id.
    ///
    /// A run without faults comes first. It shows the requests of each delivery; then each one meets each
    /// fault, in each [`Mode`] that `wire` leaves open. A service that sets
    /// [`claim`](lambda_idempotency::IdempotencyBuilder::claim) itself is tried with that claim only, and a service with
    /// steps with `Claim::First`.
    ///
    /// Cases run at the same time, so the kit raises the process's limit of open files.
    ///
    /// [`Cases::gaps`] names the weaknesses of a green test that the kit notices.
    ///
    /// # Errors
    ///
    /// The first case in which the invariant does not hold, or in which messages are not done although the
    /// faults are over. The error says how to run that case alone, such as `FAULT_CASE=17 cargo test ships`.
    /// A test without messages or modes fails, too, and so does a function that ignores the sandbox of its case.
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Key, Message, Transaction, SqsService, Handler};
    /// use lambda_idempotency_testing::{Sandbox, TestError, sqs};
    /// use serde_json::{Value, json};
    ///
    /// # async fn book(message: Message<Value>) -> Result<Transaction, HandlerError> {
    /// #     Ok(Transaction::new().put("payments", message.body))
    /// # }
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
    /// let lab = Sandbox::builder().table("payments", ["id"]).start().await?;
    /// let payment = sqs::json(&json!({ "id": "p-1", "amount": 4000 }));
    /// let wire = |lab: Sandbox| Ok(lab.idempotency().build()?.sqs(book).key(Key::body("/id")?));
    /// let cases = lab
    ///     .under_every_fault(wire, [&payment], async |lab| {
    ///         assert_eq!(lab.items::<Value>("payments").await?.len(), 1);
    ///         Ok(())
    ///     })
    ///     .await?;
    /// assert!(cases.tried > 20);
    /// # Ok(()) }
    /// ```
    pub async fn under_every_fault<'m, W, B, I, Fut>(
        &self,
        wire: W,
        messages: impl IntoIterator<Item = &'m SqsMessage>,
        invariant: I,
    ) -> Result<Cases, TestError>
    where
        W: Fn(Sandbox) -> Result<SqsService<B>, TestError>,
        B: Send + 'static,
        I: Fn(Sandbox) -> Fut,
        Fut: Future<Output = Result<(), TestError>>,
    {
        self.every_fault().run(wire, messages, invariant).await
    }

    /// Returns the options of [`under_every_fault`](Self::under_every_fault), to set others and run it.
    pub fn every_fault(&self) -> EveryFault {
        EveryFault {
            lab: self.clone(),
            options: Options {
                modes: Mode::ALL.to_vec(),
                max_cases: usize::MAX,
                max_time: Duration::MAX,
                keeps_order: false,
                // On another DynamoDB the cases share their tables.
                at_once: if self.dynamodb().is_embedded() && open_files::shortage().is_none() {
                    AT_ONCE
                } else {
                    1
                },
            },
            checks: Vec::new(),
            shares_state: false,
        }
    }
}

impl EveryFault {
    /// Sets the modes to try. Default: all.
    pub fn modes(mut self, modes: impl IntoIterator<Item = Mode>) -> Self {
        self.options.modes = modes.into_iter().collect();
        self
    }

    /// Sets the largest number of cases. [`Cases::left_out`] counts the rest. Default: no limit.
    pub fn max_cases(mut self, cases: usize) -> Self {
        self.options.max_cases = cases;
        self
    }

    /// Sets the time after which no further case is tried. [`Cases::left_out`] counts the rest. Default: no limit.
    ///
    /// No limit ends the runs that plan the cases. There is about one for each message, order and mode.
    pub fn max_time(mut self, time: Duration) -> Self {
        self.options.max_time = time;
        self
    }

    /// Adds a check that has to hold after each delivery, also one that crashed: "the stock is never below zero".
    pub fn after_each_delivery<C, Fut>(mut self, check: C) -> Self
    where
        C: Fn(Sandbox) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.checks
            .push(Check(Arc::new(move |lab| Box::pin(check(lab)))));
        self
    }

    /// Leaves out the cases in reverse order. Each event or request also waits until the one before it is done, so
    /// a second sending overlaps with its first only if the test has a single one.
    pub fn in_order(mut self) -> Self {
        self.options.keeps_order = true;
        self
    }

    /// Runs one case at a time, for a function that changes something outside its sandbox. The invariant is
    /// called once for each sandbox, so it may reset that state. Reset it before you assert: the runs that plan the
    /// cases can break the invariant. A crashed handler is dropped after that, so its destructors can change the state.
    pub fn one_at_a_time(mut self) -> Self {
        self.shares_state = true;
        self
    }

    /// Runs the cases, as [`Sandbox::under_every_fault`] does.
    ///
    /// # Errors
    ///
    /// The first case in which the invariant does not hold, or messages are not done.
    pub async fn run<'m, W, B, I, Fut>(
        self,
        wire: W,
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
        let snapshot = Snapshot::of(&self.lab).await?;
        let mut previewed = Previewed::default();
        if let Some(mode) = self.options.modes.first() {
            loop {
                let lab = snapshot.restore(*mode).await?;
                previewed = Box::pin(Previewed::of(&lab, &wire(lab.clone())?, &all)).await;
                lab.drop_fakes();
                if !snapshot.keep_time_if_used(&lab) {
                    break;
                }
            }
        }
        let set_up = move |lab: Sandbox, mode: Mode| {
            let service = mode.apply(wire(lab)?);
            Ok(move |event: Value, context: Context| {
                let batch = sqs::batch(event["Records"].as_array().into_iter().flatten());
                let service = service.clone();
                async move { Answer::of(&service, batch, &context).await }
            })
        };
        let test = Test {
            snapshot,
            input: Input::Messages(Messages {
                sender: cases::Sender::Waiting,
                all,
                copies: previewed.copies,
                movable: previewed.movable,
            }),
            set_up,
            invariant,
            checks: self.checks,
            shares_state: self.shares_state.into(),
            may_have_left_state: false.into(),
            gaps: Gaps::default(),
            patience: None,
            hopeless: Mutex::default(),
            without_a_fault: OnceLock::new(),
            not_running: previewed.not_running,
        };
        test.gaps.note(Gap::NotMoved, previewed.loses_key_in_a_move);
        test.search(self.options, previewed.not_sent_again).await
    }
}
