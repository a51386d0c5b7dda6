//! A commit keeps the locks of its items from one write set to the next.

use std::future::ready;
use std::time::Duration;

use lambda_idempotency::{Clock as _, Message, SqsService, Transaction, Update};

use super::{lab, lab_with, numbers};
use crate::support::{COMMIT, Fault, Lab, ManualClock, drive, number, text};

fn account(lab: &Lab, id: &str) -> Update {
    Update::of(&lab.tables.accounts).key("id", id)
}

/// Counts up to five, and then starts a new round.
fn count_in_rounds(lab: &Lab) -> Transaction {
    let add = account(lab, "a").increment("balance", 1);
    let add = add.when("balance < :five").value(":five", 5);
    let start = account(lab, "a").set("balance = :one").value(":one", 1);
    let start = Transaction::new().write(start.increment("rounds", 1));
    Transaction::new().write(add).or_else(start)
}

/// Takes one from the stock, or else rejects the order in an item of its own.
fn sell(lab: &Lab) -> SqsService<u32> {
    let take = account(lab, "stock").increment("balance", -1);
    let take = take.when("balance > :zero").value(":zero", 0);
    let rejections = lab.tables.payments.clone();
    lab.idempotency().sqs(move |message: Message<u32>| {
        let reject = Update::of(&rejections).key("id", format!("order-{}", message.body));
        let reject = Transaction::new().write(reject.increment("times", 1));
        ready(Ok(Transaction::new().write(take.clone()).or_else(reject)))
    })
}

fn take_commits(lab: &Lab) -> usize {
    let operations = lab.wire.take_operations();
    operations.iter().filter(|name| *name == COMMIT).count()
}

async fn assert_100_are_counted(lab: &Lab) {
    let item = lab.item(&lab.tables.accounts, "a").await.unwrap();
    assert_eq!(
        [&item["rounds"], &item["balance"]],
        [&number(20), &number(5)]
    );
}

#[cfg(feature = "kinesis")]
#[tokio::test]
async fn a_batch_of_100_records_on_one_item_needs_one_more_commit_for_each_alternative() {
    use lambda_idempotency::stream::KinesisRecord;

    use crate::streams::{event, record};

    let lab = lab().await;
    let transaction = count_in_rounds(&lab);
    let count = move |_: Message<usize, KinesisRecord>| ready(Ok(transaction.clone()));
    let service = lab.idempotency().kinesis(count);
    let records = (0..100).map(|at: usize| record(at, &at.to_string(), &at.into()));
    let batch = event(&Vec::from_iter(records));
    lab.stream(&service, &batch).await.unwrap();
    assert_100_are_counted(&lab).await;
    assert_eq!((take_commits(&lab), lab.wire.conflicts()), (120, 0));
}

#[tokio::test]
async fn a_batch_on_one_item_counts_each_message_once_although_replies_are_lost() {
    let lab = lab().await;
    (0..7).for_each(|_| lab.wire.next(COMMIT, Fault::LostReply));
    let transaction = count_in_rounds(&lab);
    let count = move |_: Message<u32>| ready(Ok(transaction.clone()));
    let service = lab.idempotency().sqs(count).concurrency(100);
    assert!(lab.failures(&service, numbers(0..100)).await.is_empty());
    assert_100_are_counted(&lab).await;
}

/// The builder knows no key attributes, so only the failed update shows which item the put writes.
#[tokio::test]
async fn a_put_in_an_alternative_keeps_the_lock_of_the_failed_update() {
    let lab = lab().await;
    let add = account(&lab, "a").increment("balance", 1);
    let add = Transaction::new().write(add.when("balance < :five").value(":five", 5));
    let first = serde_json::json!({ "id": "a", "balance": 1 });
    let transaction = add.or_else(Transaction::new().put(&lab.tables.accounts, first));
    let count = move |_: Message<u32>| ready(Ok(transaction.clone()));
    let service = lab.idempotency().sqs(count);
    assert!(lab.failures(&service, numbers(0..23)).await.is_empty());
    assert_eq!(lab.balance("a").await, 3);
    assert_eq!((take_commits(&lab), lab.wire.conflicts()), (28, 0));
}

#[tokio::test]
async fn one_throttled_rejection_fails_no_other_message() {
    let lab = lab_with(ManualClock::driven()).await;
    lab.wire.throttle_item(&lab.tables.payments, "order-0");
    let failures = drive(&lab, lab.failures(&sell(&lab), numbers(0..100))).await;
    assert_eq!(failures, ["m-0"]);
    assert_eq!(lab.count(&lab.tables.payments).await, 99);
}

/// The throttled alternative writes the shared item, too, so it has kept that item's lock.
#[tokio::test]
async fn no_lock_is_kept_while_an_alternative_waits_for_its_retry() {
    let lab = lab_with(ManualClock::driven()).await;
    lab.wire.throttle_item(&lab.tables.payments, "order-0");
    let (shared, rejections) = (account(&lab, "a"), lab.tables.payments.clone());
    let service = lab.idempotency().sqs(move |message: Message<u32>| {
        let add = shared.clone().increment("balance", 1);
        let reject = Update::of(&rejections).key("id", format!("order-{}", message.body));
        let reject = Transaction::from_iter([add.clone(), reject.increment("times", 1)]);
        let first = Transaction::new().write(add.when("attribute_exists(stock)"));
        ready(Ok(first.or_else(reject)))
    });
    // If each message had to wait two seconds for a stuck lock, most would run out of time.
    let service = service.concurrency(2);
    let failures = drive(&lab, lab.failures(&service, numbers(0..40))).await;
    assert_eq!(failures, ["m-0"]);
    assert_eq!(lab.balance("a").await, 39);
}

/// The clock moves only if everyone waits, so it counts the requests that follow each other.
#[tokio::test]
async fn the_rejections_of_a_sold_out_batch_do_not_hold_up_the_next_order() {
    const REQUEST: Duration = Duration::from_millis(100);
    let lab = Lab::claiming_first_with_clock(ManualClock::driven()).await;
    let stock = lab.direct.put_item().table_name(&lab.tables.accounts);
    let stock = stock.item("id", text("stock")).item("balance", number(0));
    stock.send().await.unwrap();
    lab.wire.always(COMMIT, Fault::SlowToAnswer(REQUEST));
    let start = lab.clock.now();
    let failures = drive(&lab, lab.failures(&sell(&lab), numbers(0..10))).await;
    assert!(failures.is_empty());
    assert_eq!(take_commits(&lab), 20);
    assert_eq!(lab.clock.now(), start + 11 * REQUEST);
}
