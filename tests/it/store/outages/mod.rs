//! A store that is down, busy, slow or full, and events at and beyond Lambda's limit. The response
//! stays truthful, the invocation ends in time, and the number of concurrent messages stays
//! bounded.

mod busy;
mod down;
mod full;
mod large;
mod slow;

use std::collections::BTreeSet;
use std::time::Duration;

use lambda_idempotency::{Clock as _, SqsService};
use serde_json::Value;

use crate::support::{Lab, ManualClock, Payment, Record, batch, drive, text};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a lab whose pauses overlap.
async fn lab() -> Lab {
    Lab::with_clock(ManualClock::driven()).await
}

/// Returns the ids of this many messages, each a payment of 10 into the account `a`.
fn messages(count: usize) -> Vec<String> {
    (0..count).map(|n| format!("m-{n}")).collect()
}

/// Delivers these in an invocation of this length, and asserts that it ends before its deadline and
/// reports no message twice.
async fn deliver(
    lab: &Lab,
    service: &SqsService<Payment>,
    messages: &[String],
    time: Duration,
) -> BTreeSet<String> {
    let deadline = lab.clock.now() + time;
    let records = messages.iter().map(|id| Record::payment(id, id));
    let response = drive(lab, lab.process_until(deadline, service, batch(records))).await;
    assert!(lab.clock.now() < deadline, "past the deadline");
    let failures = response.unwrap().batch_item_failures;
    let count = failures.len();
    let reported: BTreeSet<String> = failures
        .into_iter()
        .map(|failure| failure.item_identifier)
        .collect();
    assert_eq!(reported.len(), count, "reported twice");
    assert!(reported.iter().all(|id| messages.contains(id)));
    reported
}

/// Returns the messages that are done, by the rows in the store, and asserts that each has its
/// effect and no other message has one.
async fn done(lab: &Lab) -> BTreeSet<String> {
    let records = lab.items(&lab.tables.records).await;
    let completed = records
        .iter()
        .filter(|record| record["status"] == text("COMPLETED"));
    let done: BTreeSet<String> = completed
        .map(|record| record["id"].as_s().unwrap()["tests#".len()..].to_owned())
        .collect();
    let payments = lab.items(&lab.tables.payments).await;
    let paid: BTreeSet<String> = payments
        .iter()
        .map(|payment| payment["id"].as_s().unwrap().clone())
        .collect();
    assert_eq!(done, paid);
    assert_eq!(lab.balance("a").await, 10 * done.len() as u64);
    done
}

/// Asserts that exactly the messages that are not done are reported.
async fn assert_exact(lab: &Lab, messages: &[String], reported: &BTreeSet<String>) {
    let all: BTreeSet<String> = messages.iter().cloned().collect();
    let done = done(lab).await;
    assert_eq!(&all - &done, *reported);
}

/// Asserts that every message that is not reported is done. One whose replies were lost may be
/// both.
async fn assert_none_lost(lab: &Lab, messages: &[String], reported: &BTreeSet<String>) {
    let done = done(lab).await;
    for id in messages {
        assert!(reported.contains(id) || done.contains(id), "{id} is lost");
    }
}

/// Asserts that one more delivery of the reported messages does each of them once, after the store
/// has recovered and all leases have ended.
async fn assert_recovers(
    lab: &Lab,
    service: &SqsService<Payment>,
    messages: &[String],
    reported: &BTreeSet<String>,
) {
    lab.wire.heal();
    lab.clock.advance(61 * SECOND);
    let again: Vec<String> = reported.iter().cloned().collect();
    let left = deliver(lab, service, &again, Duration::from_mins(10)).await;
    assert!(left.is_empty(), "{left:?}");
    assert_eq!(done(lab).await.len(), messages.len());
}

/// Returns the messages whose keys were requested since the last look at the wire.
fn asked_for(lab: &Lab) -> BTreeSet<String> {
    let take_keys = lab.take_keys();
    let sent = lab.wire.take_sent().into_iter();
    let asked = sent.filter(|sent| take_keys.contains(&sent.operation.as_str()));
    let records = lab.tables.records.as_str();
    // Claims, or the puts of a transaction.
    let ids = asked.flat_map(|asked| {
        let of_put = |put: &Value| match put["TableName"] == records {
            true => vec![put["Item"]["id"]["S"].clone()],
            false => Vec::new(),
        };
        let body = &asked.body;
        if let Some(actions) = body["TransactItems"].as_array() {
            return actions
                .iter()
                .flat_map(|action| of_put(&action["Put"]))
                .collect();
        }
        let Some(statements) = body["Statements"].as_array() else {
            return of_put(body);
        };
        let values = statements
            .iter()
            .flat_map(|one| one["Parameters"].as_array().unwrap());
        let ids = values.map(|value| value["S"].clone());
        ids.filter(|id| id.as_str().is_some_and(|id| id.starts_with("tests#")))
            .collect::<Vec<_>>()
    });
    ids.map(|id| id.as_str().unwrap().to_owned()).collect()
}
