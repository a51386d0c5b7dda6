//! A handler that never yields: it ends at its deadline and affects no other message.

mod slots;

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use lambda_idempotency::{
    Clock, ErrorKind, HandlerError, Message, Outcome, Reason, Report, SystemClock, Transaction,
};
use tokio::sync::{mpsc, watch};

use crate::support::{Lab, Record, Step, batch, context, pay};

/// Reads from a channel that it keeps full itself, so it is always ready until its budget ends.
async fn reads_forever() {
    let (full, mut channel) = mpsc::unbounded_channel();
    loop {
        full.send(()).unwrap();
        channel.recv().await;
    }
}

/// Reads forever, and asks for its next poll before anyone else can, as a combinator of futures may.
async fn reads_forever_and_wakes_itself() {
    let mut reading = pin!(reads_forever());
    poll_fn(|context| {
        context.waker().wake_by_ref();
        reading.as_mut().poll(context)
    })
    .await;
}

/// A clock on which the time is up when the test says so. Its long sleeps wait on one of Tokio's own
/// resources, which a task without budget finds pending, as its timers are.
#[derive(Clone)]
struct Bell {
    started: SystemTime,
    rung: Arc<watch::Sender<bool>>,
}

/// The length of an invocation, and the time that its handlers have of it.
const INVOCATION: Duration = Duration::from_secs(30);
const FOR_HANDLERS: Duration = Duration::from_secs(27);

/// The longest pause before a request is sent again, and longer than commits wait for others.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

impl Bell {
    fn new() -> Self {
        Self {
            started: SystemClock.now(),
            rung: Arc::new(watch::Sender::new(false)),
        }
    }

    /// Ends the handlers' time.
    fn ring(&self) {
        self.rung.send_replace(true);
    }

    fn deadline(&self) -> SystemTime {
        self.started + INVOCATION
    }
}

impl Clock for Bell {
    fn now(&self) -> SystemTime {
        let has_rung = *self.rung.borrow();
        self.started
            + if has_rung {
                FOR_HANDLERS
            } else {
                Duration::ZERO
            }
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        if duration <= LONGEST_PAUSE {
            return SystemClock.sleep(duration);
        }
        let mut rung = self.rung.subscribe();
        Box::pin(async move {
            if rung.changed().await.is_err() {
                std::future::pending().await
            }
        })
    }
}

/// Limits the real time of a test that could otherwise run forever.
async fn within_reason<F: Future>(work: F) -> F::Output {
    let reason = Duration::from_mins(1);
    tokio::time::timeout(reason, work)
        .await
        .expect("it does not end at its deadline")
}

/// Processes one message that reads forever, next to others that need the budget of several polls.
async fn one_never_ends<F>(never_ends: fn() -> F, others: u32)
where
    F: Future<Output = ()> + Send + 'static,
{
    let lab = Lab::new().await;
    let tables = lab.tables.clone();
    let (bell, reports) = (Bell::new(), Arc::new(Mutex::new(Vec::new())));
    let observer = {
        let (bell, reports) = (bell.clone(), Arc::clone(&reports));
        move |report: &Report| {
            let mut reports = reports.lock().unwrap();
            reports.push((report.outcome, report.reason));
            if reports.len() == others as usize {
                bell.ring();
            }
        }
    };
    let idempotency = lab.builder().clock(bell.clone()).observer(observer);
    let has_begun = watch::Sender::new(false);
    let service = idempotency
        .build()
        .unwrap()
        .sqs(move |message: Message<u32>| {
            let (tables, has_begun) = (tables.clone(), has_begun.clone());
            async move {
                if message.body == 0 {
                    has_begun.send_replace(true);
                    never_ends().await;
                }
                // Otherwise the time could end while its claim is still under way.
                has_begun.subscribe().wait_for(|begun| *begun).await?;
                for _ in 0..300 {
                    tokio::task::coop::consume_budget().await;
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
                let payment = crate::support::Payment {
                    id: format!("p-{}", message.body),
                    account: "a".into(),
                    amount: 10,
                };
                Ok::<Transaction, HandlerError>(pay(&tables, &payment))
            }
        });
    let service = lab.mode.apply(service);
    let records = (0..=others).map(|n| Record::new(&format!("m-{n}"), n));
    let context = context(bell.deadline());
    let response = within_reason(service.process(batch(records), &context)).await;
    let failures = response.unwrap().batch_item_failures;
    let ids: Vec<_> = failures
        .iter()
        .map(|failure| &failure.item_identifier)
        .collect();
    let reports = reports.lock().unwrap().clone();
    assert_eq!(ids, ["m-0"], "{reports:?}");
    let mut expected = vec![(Outcome::Completed, None); others as usize];
    expected.push((Outcome::Failed, Some(Reason::Deadline)));
    assert_eq!(reports, expected, "the others end before the time is up");
    assert_eq!(lab.balance("a").await, 10 * u64::from(others));
    assert_eq!(lab.record("m-0").await, None, "given back in time");
}

#[tokio::test]
async fn a_handler_that_never_yields_ends_in_time_and_the_others_complete() {
    one_never_ends(reads_forever, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_handler_that_never_yields_ends_in_time_on_several_threads_too() {
    one_never_ends(reads_forever, 3).await;
}

#[tokio::test]
async fn a_handler_that_never_yields_and_wakes_itself_starves_no_other() {
    for others in 1..=3 {
        one_never_ends(reads_forever_and_wakes_itself, others).await;
    }
}

#[tokio::test]
async fn a_call_that_never_yields_ends_in_time() {
    let lab = Lab::new().await;
    let bell = Bell::new();
    let idempotency = lab.builder().clock(bell.clone()).build().unwrap();
    let call = idempotency.run("k", &(), bell.deadline(), async |_| {
        bell.ring();
        reads_forever().await;
        Ok(())
    });
    assert_eq!(
        within_reason(call).await.unwrap_err().kind(),
        ErrorKind::Deadline
    );
}

#[tokio::test]
async fn a_batch_of_as_many_messages_as_a_transaction_holds_is_one_group() {
    for messages in [60, 100] {
        let lab = Lab::new().await;
        let service = lab
            .idempotency()
            .sqs(async |_: Message<u32>| Ok(()))
            .concurrency(100);
        let records = (0..messages).map(|n| Record::new(&format!("m-{n}"), n));
        assert!(lab.failures(&service, batch(records)).await.is_empty());
        let sent = lab.wire.take_operations().len();
        assert_eq!(
            sent,
            lab.requests_of(messages, &[Step::Claim, Step::Complete])
        );
    }
}
