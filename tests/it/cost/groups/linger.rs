//! The time that a commit waits for those of other messages.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use lambda_idempotency::{
    Clock as _, HandlerError, Idempotency, Key, Message, Outcome, Report, SqsService,
};

use crate::cost::groups::commits::{LINGER, assert_paid_once, idempotency, own};
use crate::support::{COMMIT, Fault, Lab, ManualClock, Payment, Wire, batch, drive, pay};

/// Returns a service whose commits linger this long, and whose handler works first if the payment
/// is named `slow`.
fn payer<F, Fut>(
    lab: &Lab,
    idempotency: &Idempotency,
    linger: Duration,
    slowly: F,
) -> SqsService<Payment>
where
    F: Fn(Wire, ManualClock) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send,
{
    let (tables, wire, clock) = (lab.tables.clone(), lab.wire.clone(), lab.clock.clone());
    idempotency
        .sqs(move |message: Message<Payment>| {
            let transaction = pay(&tables, &message.body);
            let is_slow = message.body.id == "slow";
            let slowly = is_slow.then(|| slowly(wire.clone(), clock.clone()));
            async move {
                if let Some(slowly) = slowly {
                    slowly.await;
                }
                Ok::<_, HandlerError>(transaction)
            }
        })
        .key(Key::body("/id").unwrap())
        .group(linger)
}

/// Pays `slow` and two others, and returns the operations since the last look at the wire.
async fn pay_three(lab: &Lab, service: &SqsService<Payment>) -> Vec<String> {
    let ids = ["slow", "p-1", "p-2"];
    let messages = batch(ids.map(own));
    assert!(lab.failures(service, messages).await.is_empty());
    assert_paid_once(lab, &ids.map(str::to_owned)).await;
    lab.wire.take_operations()
}

#[tokio::test]
async fn a_lingering_commit_joins_one_that_is_ready_a_little_later() {
    let lab = Lab::claiming_at_commit().await;
    let service = payer(&lab, &idempotency(&lab), LINGER, async |_, _| {
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
    });
    assert_eq!(pay_three(&lab, &service).await, [COMMIT]);
}

/// Advances the clock in small steps until a request is sent.
async fn until_something_is_sent(wire: Wire, clock: ManualClock) {
    while wire.take_operations().is_empty() {
        tokio::task::yield_now().await;
        clock.advance(LINGER);
    }
}

#[tokio::test]
async fn a_commit_waits_for_a_slow_handler_no_longer_than_it_lingers() {
    let lab = Lab::claiming_at_commit().await;
    let service = payer(&lab, &idempotency(&lab), LINGER, until_something_is_sent);
    assert_eq!(pay_three(&lab, &service).await, [COMMIT]);
}

#[tokio::test]
async fn a_commit_lingers_for_a_tenth_of_the_time_at_most() {
    let lab = Lab::claiming_at_commit().await;
    let started = lab.clock.now();
    let linger = Duration::from_secs(20);
    let service = payer(&lab, &idempotency(&lab), linger, until_something_is_sent);
    assert_eq!(pay_three(&lab, &service).await, [COMMIT]);
    let took = lab.clock.now().duration_since(started).unwrap();
    assert!(took < Duration::from_secs(4), "{took:?} of 30 s");
}

#[tokio::test]
async fn a_commit_does_not_linger_past_its_own_deadline() {
    let lab = Lab::claiming_at_commit().await;
    let idempotency = lab
        .builder()
        .key_attributes(&lab.tables.payments, ["id"])
        .max_retry_time(Duration::from_secs(1))
        .build()
        .unwrap();
    let linger = Duration::from_secs(20);
    let service = payer(&lab, &idempotency, linger, until_something_is_sent);
    assert_eq!(pay_three(&lab, &service).await, [COMMIT]);
}

#[tokio::test]
async fn a_commit_does_not_wait_for_an_attempt_that_settles() {
    let lab = Lab::claiming_first_with_clock(ManualClock::driven()).await;
    let durations = Arc::new(Mutex::new(Vec::new()));
    let observed = Arc::clone(&durations);
    let idempotency = lab
        .builder()
        .key_attributes(&lab.tables.payments, ["id"])
        .observer(move |report: &Report| {
            if report.outcome == Outcome::Completed {
                observed.lock().unwrap().push(report.duration);
            }
        })
        .build()
        .unwrap();
    let tables = lab.tables.clone();
    let service = idempotency
        .sqs(move |message: Message<Payment>| {
            let transaction = match message.body.id.as_str() {
                "bad" => Err(HandlerError::from("it fails")),
                _ => Ok(pay(&tables, &message.body)),
            };
            async { transaction }
        })
        .group(Duration::from_secs(20));
    let slowly = Fault::SlowToArrive(Duration::from_secs(5));
    lab.wire.next("DeleteItem", slowly);
    let messages = batch(["bad", "p-1", "p-2"].map(own));
    assert_eq!(drive(&lab, lab.failures(&service, messages)).await, ["bad"]);
    assert_eq!(*durations.lock().unwrap(), [Duration::ZERO; 2]);
}

#[tokio::test]
async fn commits_wait_for_one_slow_handler_only_once() {
    let lab = Lab::claiming_at_commit().await;
    // After the first linger the clock stands, so a second one would never end.
    let service = payer(&lab, &idempotency(&lab), LINGER, async |wire, clock| {
        until_something_is_sent(wire.clone(), clock).await;
        while wire.take_operations().is_empty() {
            tokio::task::yield_now().await;
        }
    });
    assert_eq!(pay_three(&lab, &service.concurrency(2)).await, [COMMIT]);
}
