//! The increments of one item in a group become one action.

use std::collections::BTreeSet;
use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{
    Clock as _, Message, Number, Outcome, Reason, SqsService, Transaction, Update,
};
use serde_json::json;

use super::numbers;
use crate::cost::groups::commits::actions;
use crate::support::{COMMIT, Fault, Lab, number};

async fn lab() -> Lab {
    let lab = Lab::claiming_at_commit().await;
    lab.wire.show_conflicts();
    lab
}

/// Returns a service with groups. `write` gets an update of the counter, and the message's number.
fn service(
    lab: &Lab,
    write: impl Fn(Update, u32) -> Transaction + Send + Sync + 'static,
) -> SqsService<u32> {
    let counter = Update::of(&lab.tables.accounts).key("id", "counter");
    let count =
        move |message: Message<u32>| std::future::ready(Ok(write(counter.clone(), message.body)));
    let service = lab.idempotency().sqs(count).concurrency(100);
    service.group(Duration::from_millis(20))
}

fn count(counter: Update, amount: u32) -> Transaction {
    Transaction::new().write(counter.increment("sold", amount))
}

async fn stored(lab: &Lab, attribute: &str) -> AttributeValue {
    lab.item(&lab.tables.accounts, "counter").await.unwrap()[attribute].clone()
}

#[tokio::test]
async fn a_hundred_increments_take_two_requests() {
    let lab = lab().await;
    assert!(
        lab.failures(&service(&lab, count), numbers(1..=100))
            .await
            .is_empty()
    );
    assert_eq!((lab.wire.count(), lab.wire.conflicts()), (2, 0));
    assert_eq!(actions(&lab), [100, 2]);
    assert_eq!(stored(&lab, "sold").await, number(5_050));
    assert_eq!(lab.count(&lab.tables.records).await, 100);
}

#[tokio::test]
async fn sums_are_exact_and_cover_each_attribute() {
    let lab = lab().await;
    let service = service(&lab, |counter, number| {
        let counter = counter
            .increment("cents", Number("0.1"))
            .increment("cents", -0.03);
        Transaction::new().write(counter.increment(format!("by-parity.{}", number % 2), 1))
    });
    assert!(lab.failures(&service, numbers(0..9)).await.is_empty());
    assert_eq!(actions(&lab), [10]);
    assert_eq!(
        stored(&lab, "cents").await,
        AttributeValue::N("0.63".into())
    );
    assert_eq!(stored(&lab, "by-parity.0").await, number(5));
    assert_eq!(stored(&lab, "by-parity.1").await, number(4));
}

#[tokio::test]
async fn a_duplicate_leaves_the_sum() {
    let lab = lab().await;
    let service = service(&lab, count);
    assert!(lab.failures(&service, numbers([1, 4])).await.is_empty());
    assert!(
        lab.failures(&service, numbers([1, 2, 4, 8]))
            .await
            .is_empty()
    );
    assert_eq!(actions(&lab), [3, 5, 3]);
    assert_eq!(stored(&lab, "sold").await, number(15));
}

#[tokio::test]
async fn a_failed_condition_leaves_the_sum_and_names_its_own_write() {
    let lab = lab().await;
    let table = lab.tables.payments.clone();
    let service = service(&lab, move |counter, number| {
        let own = Update::of(&table)
            .key("id", number.to_string())
            .increment("n", 1);
        count(counter, number).write(match number {
            2 => own.when("attribute_exists(id)"),
            _ => own,
        })
    });
    assert_eq!(lab.failures(&service, numbers([1, 2, 4])).await, ["m-2"]);
    assert_eq!(stored(&lab, "sold").await, number(5));
    let error = lab
        .take_reports()
        .into_iter()
        .find_map(|report| report.error)
        .unwrap();
    assert!(error.contains("write 2 of 2"), "{error}");
}

#[tokio::test]
async fn a_rejected_increment_next_to_a_sum_fails_and_names_only_its_own_write() {
    let lab = lab().await;
    let table = lab.tables.payments.clone();
    let service = service(&lab, move |counter, number| {
        let own = Update::of(&table).key("id", number.to_string());
        count(counter, number).write(own.increment("n", 1))
    });
    // Each member has its record and its own increment, and the sum comes last.
    lab.wire
        .next(COMMIT, Fault::CanceledAt(3, "ValidationError"));
    assert_eq!(lab.failures(&service, numbers([1, 2, 4])).await, ["m-2"]);
    assert_eq!(actions(&lab), [7, 5]);
    assert_eq!(stored(&lab, "sold").await, number(5));
    let error = lab.take_reports().into_iter().find_map(|one| one.error);
    let error = error.unwrap();
    assert!(error.contains("write 2 of 2"), "{error}");
}

#[tokio::test]
async fn a_sum_whose_reply_is_lost_is_applied_once() {
    for fault in [Fault::LostReply, Fault::Late] {
        let lab = lab().await;
        lab.wire.next(COMMIT, fault);
        assert!(
            lab.failures(&service(&lab, count), numbers(1..=4))
                .await
                .is_empty()
        );
        lab.wire.deliver_late().await;
        assert_eq!(stored(&lab, "sold").await, number(10));
    }
}

#[tokio::test]
async fn a_sum_stays_together_while_other_invocations_hold_its_item() {
    let lab = lab().await;
    for _ in 0..6 {
        lab.wire
            .next(COMMIT, Fault::CanceledAt(usize::MAX, "TransactionConflict"));
    }
    assert!(
        lab.failures(&service(&lab, count), numbers(1..=4))
            .await
            .is_empty()
    );
    assert_eq!(actions(&lab), [5; 7]);
    assert_eq!(stored(&lab, "sold").await, number(10));
}

#[tokio::test]
async fn a_lasting_conflict_splits_off_only_commits_outside_the_sum_but_throttling_splits_all() {
    for (code, then) in [("TransactionConflict", 4), ("ThrottlingError", 2)] {
        let lab = lab().await;
        let service = service(&lab, |counter, number| match number {
            0 => Transaction::new(),
            _ => count(counter, number),
        });
        // More than a quarter of `max_retry_time`.
        let end = lab.clock.now() + Duration::from_secs(15);
        lab.wire
            .until(end, COMMIT, Fault::CanceledAt(usize::MAX, code));
        assert!(lab.failures(&service, numbers(0..=3)).await.is_empty());
        let sizes = BTreeSet::from_iter(actions(&lab));
        assert_eq!(sizes, [then, 5].into(), "{code}");
        assert_eq!(stored(&lab, "sold").await, number(6));
    }
}

#[tokio::test]
async fn commits_go_alone_if_dynamodb_refuses_their_sum() {
    let lab = lab().await;
    let service = service(&lab, |counter, number| match number {
        0 => Transaction::new().write(counter.set("note = :text").value(":text", "no number")),
        2 => Transaction::new().write(counter.increment("note", 1)),
        _ => count(counter, number),
    });
    assert!(lab.failures(&service, numbers([0])).await.is_empty());
    assert_eq!(lab.failures(&service, numbers([1, 2, 4])).await, ["m-2"]);
    assert_eq!(stored(&lab, "sold").await, number(5));
    let reports = lab.take_reports();
    let failed = reports
        .iter()
        .find(|report| report.outcome == Outcome::Failed);
    assert_eq!(failed.unwrap().reason, Some(Reason::Commit));
}

#[tokio::test]
async fn commits_go_alone_if_their_sum_does_not_fit_into_a_number() {
    let lab = lab().await;
    let service = service(&lab, |counter, number| {
        let amount = ["-9e37", "9e37", "0.5"][number as usize];
        Transaction::new().write(counter.increment("sold", Number(amount)))
    });
    assert!(lab.failures(&service, numbers([0])).await.is_empty());
    assert!(lab.failures(&service, numbers([1, 2])).await.is_empty());
    assert_eq!(actions(&lab), [2, 2, 2]);
    assert_eq!(stored(&lab, "sold").await, AttributeValue::N("0.5".into()));
}

#[tokio::test]
async fn only_an_update_of_increments_alone_is_summed() {
    let others: [fn(Update) -> Update; 3] = [
        |counter| counter.add("sold :one").value(":one", 1),
        |counter| {
            counter
                .increment("sold", 1)
                .set("seen = :yes")
                .value(":yes", true)
        },
        |counter| {
            counter
                .increment("sold", 1)
                .when("attribute_not_exists(closed)")
        },
    ];
    for other in others {
        let lab = lab().await;
        let service = service(&lab, move |counter, number| match number % 2 {
            0 => count(counter, 1),
            _ => Transaction::new().write(other(counter)),
        });
        assert!(lab.failures(&service, numbers(0..4)).await.is_empty());
        assert_eq!(actions(&lab), [3, 2, 2]);
        assert_eq!(
            (stored(&lab, "sold").await, lab.wire.conflicts()),
            (number(4), 0)
        );
    }
}

#[test]
fn a_mistake_in_an_increment_says_what_to_do() {
    let counter = || Update::of("products").key("sku", "tea");
    for (update, words) in [
        (
            counter().increment("secret", "1.5"),
            "wrap a decimal type in `Number`",
        ),
        (counter().increment("secret", json!(null)), "not a number"),
        (
            counter().increment("secret", f64::NAN),
            "DynamoDB can't hold",
        ),
        (
            counter().increment("secret", 1_u128),
            "an integer of 128 bits",
        ),
        (counter().increment("", 1), "names no attribute"),
        (counter().increment("sku", 1), "changes the key attribute"),
        (
            counter().increment("n", 1).remove("n"),
            "one attribute twice",
        ),
    ] {
        let error = Transaction::new()
            .write(update)
            .validate()
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(words) && !error.contains("secret"),
            "{error}"
        );
    }
}
