//! How long a commit waits for the lock of an item, or for another message's turn.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_sdk_dynamodb::types::{AttributeValue, Put};
use lambda_idempotency::{Clock as _, Message, Report, Transaction, Write};

use super::locks::deposit;
use super::{TEAM, Teams, handler, lab_with, numbers};
use crate::support::{COMMIT, Fault, Lab, ManualClock, Mode, drive, number, text};

const SECOND: Duration = Duration::from_secs(1);

/// Delivers this many messages at once, and asserts that all complete. Returns how long each took.
async fn durations<Fut>(
    lab: &Lab,
    messages: u32,
    handle: impl Fn(Teams, ManualClock, u32) -> Fut + Send + Sync + 'static,
) -> Vec<Duration>
where
    Fut: Future<Output = Transaction> + Send + 'static,
{
    let durations = Arc::new(Mutex::new(BTreeMap::new()));
    let observed = Arc::clone(&durations);
    let observer = move |report: &Report| {
        let mut observed = observed.lock().unwrap();
        observed.insert(report.position, report.duration);
    };
    let clock = lab.clock.clone();
    let handle = handler(&Teams::of(lab), move |teams, message: Message<u32>| {
        let transaction = handle(teams, clock.clone(), message.body);
        async { Ok(transaction.await) }
    });
    let idempotency = lab.builder().observer(observer).build().unwrap();
    let service = idempotency.sqs(handle).concurrency(messages as usize);
    let failures = drive(lab, lab.failures(&service, numbers(0..messages))).await;
    assert_eq!(failures, [""; 0]);
    let durations = durations.lock().unwrap();
    durations.values().copied().collect()
}

async fn pay(teams: Teams, _: ManualClock, _: u32) -> Transaction {
    Transaction::new().write(deposit(&teams.table, "a"))
}

#[tokio::test]
async fn a_commit_stays_in_a_queue_that_moves() {
    let lab = lab_with(ManualClock::driven()).await;
    lab.wire.always(COMMIT, Fault::SlowToArrive(SECOND));
    let mut ends = durations(&lab, 6, pay).await;
    ends.sort();
    assert_eq!(ends, [1, 2, 3, 4, 5, 6].map(Duration::from_secs));
    assert_eq!((lab.wire.conflicts(), lab.balance("a").await), (0, 60));
}

/// One after the other, these commits would take longer than the invocation.
#[tokio::test]
async fn a_commit_leaves_a_long_queue_in_time_to_be_sent() {
    let lab = Lab::with_clock(ManualClock::driven()).await;
    lab.wire.always(COMMIT, Fault::SlowToArrive(SECOND * 3 / 2));
    let longest = durations(&lab, 21, pay).await.into_iter().max().unwrap();
    assert!(longest <= SECOND * 30 / 2 + SECOND * 3 / 2, "{longest:?}");
    assert_eq!(lab.balance("a").await, 210);
}

#[tokio::test]
async fn a_commit_waits_two_seconds_for_a_lock_that_no_one_releases() {
    for mode in [Mode::ClaimFirst, Mode::Grouped] {
        let lab = Lab::with(mode, ManualClock::driven()).await;
        lab.wire.next(COMMIT, Fault::SlowToArrive(15 * SECOND));
        let ends = durations(&lab, 2, async |teams, clock, number| {
            clock.sleep(number * SECOND).await;
            pay(teams, clock, number).await
        });
        assert_eq!(ends.await[1], SECOND + 2 * SECOND, "{mode:?}");
        assert_eq!(lab.balance("a").await, 20);
    }
}

/// Reads the team, works for a second, and raises its version with a put whose key the crate does
/// not know.
async fn raise_with_a_put(teams: &Teams, clock: &ManualClock) -> Transaction {
    let version = teams.read().await.0.version;
    clock.sleep(SECOND).await;
    let put = Put::builder()
        .table_name(&teams.table)
        .item("id", text(TEAM))
        .item("members", AttributeValue::L(Vec::new()))
        .item("version", number(version + 1))
        .condition_expression("attribute_not_exists(version) OR version = :read")
        .expression_attribute_values(":read", number(version));
    Transaction::new().write(Write::from(put.build().unwrap()).rerun_if_condition_fails())
}

#[tokio::test]
async fn slow_losers_with_puts_of_unknown_keys_each_lose_only_once() {
    let lab = Lab::with_clock(ManualClock::driven()).await;
    durations(&lab, 5, async |teams, clock, _| {
        raise_with_a_put(&teams, &clock).await
    })
    .await;
    let reruns: u32 = lab.take_reports().iter().map(|one| one.reruns).sum();
    assert_eq!(reruns, 4);
    assert_eq!(Teams::of(&lab).read().await.0.version, 5);
}

/// Of the first two messages, one loses after a second, and has its turn for another second.
#[tokio::test]
async fn a_put_that_can_not_lose_does_not_wait_for_a_turn_on_its_table() {
    let lab = Lab::with(Mode::ClaimFirst, ManualClock::driven()).await;
    let ends = durations(&lab, 3, async |teams, clock, number| {
        if number < 2 {
            return raise_with_a_put(&teams, &clock).await;
        }
        clock.sleep(SECOND * 3 / 2).await;
        Transaction::new().put(&teams.table, serde_json::json!({ "id": "other" }))
    });
    assert_eq!(ends.await[2], SECOND * 3 / 2);
    assert_eq!(
        lab.take_reports().iter().map(|one| one.reruns).sum::<u32>(),
        1
    );
}

#[tokio::test]
async fn a_run_inside_a_rerun_does_not_wait_for_the_turn_of_its_own_message() {
    let lab = lab_with(ManualClock::driven()).await;
    let (idempotency, started) = (lab.idempotency(), lab.clock.now());
    let join = handler(&Teams::of(&lab), move |teams, message: Message<u32>| {
        let idempotency = idempotency.clone();
        async move {
            if teams.reads() == 0 {
                return Ok(teams.join_and_lose(1).await);
            }
            let join = async |_| Ok(teams.join(1).await);
            idempotency
                .run("join", &(), message.deadline(), join)
                .await?;
            Ok(Transaction::new())
        }
    });
    let service = lab.idempotency().sqs(join);
    assert!(
        drive(&lab, lab.failures(&service, numbers([1])))
            .await
            .is_empty()
    );
    assert_eq!(lab.clock.now(), started);
    assert_eq!(Teams::of(&lab).members().await, [1]);
}
