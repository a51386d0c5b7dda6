//! A record that is a tie or partly outdated does not hold up its shard.

use std::future::ready;
use std::time::Duration;

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{
    Clock as _, Done, ErrorKind, Message, Outcome, Reason, Transaction, Update,
};
use serde_json::{Value, json};
use tracing::Level;

use super::{SHARD, event, idempotency, record, sequence};
use crate::conditions::failed::passing::{assert_gone_on, store, storing, story};
use crate::steps::faults::Calls;
use crate::support::{Lab, Logs};

const COMPLETED: (Outcome, Option<Reason>) = (Outcome::Completed, None);
const PARKED: (Outcome, Option<Reason>) = (Outcome::Completed, Some(Reason::Parked));
const SKIPPED: (Outcome, Option<Reason>) = (Outcome::Skipped, Some(Reason::Condition));

fn records(bodies: &[Value]) -> Value {
    let records = bodies.iter().enumerate();
    event(&Vec::from_iter(
        records.map(|(at, body)| record(at, "k", body)),
    ))
}

/// Takes the ends of the records of the stream, without those of nested runs.
fn ends(lab: &Lab) -> Vec<(Outcome, Option<Reason>)> {
    let reports = lab.take_reports().into_iter();
    let of_records = reports.filter(|report| report.position.is_some());
    Vec::from_iter(of_records.map(|report| (report.outcome, report.reason)))
}

/// Asserts that the second and the third record of the story are parked, each with its cause.
async fn assert_parked(lab: &Lab, table: &str) -> Vec<crate::support::Item> {
    assert_gone_on(lab).await;
    let mut items = lab.items(table).await;
    items.sort_by_key(|item| item["id"].as_s().unwrap().clone());
    assert_eq!(items.len(), 2);
    for (item, cause) in items
        .iter()
        .zip(["already has this version", "is outdated"])
    {
        assert!(item["reason"].as_s().unwrap().contains(cause), "{item:?}");
    }
    items
}

#[tokio::test]
async fn with_parking_it_is_parked_once() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = idempotency(&lab).kinesis(storing(&lab.tables.payments));
    let service = service.park_permanent(&parked);
    lab.stream(&service, &records(&story())).await.unwrap();
    assert_eq!(ends(&lab), [COMPLETED, PARKED, PARKED, COMPLETED]);
    let items = assert_parked(&lab, &parked).await;

    lab.clock.advance(Duration::from_mins(1));
    lab.stream(&service, &records(&story())).await.unwrap();
    let again = [None, PARKED.1, PARKED.1, None].map(|reason| (Outcome::Duplicate, reason));
    assert_eq!(ends(&lab), again);
    assert_eq!(assert_parked(&lab, &parked).await, items);
}

#[tokio::test]
async fn after_a_step_it_is_parked_with_the_result_for_its_redrive() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let (calls, table) = (Calls::default(), lab.tables.payments.clone());
    let of_handler = calls.clone();
    let handler = move |message: Message<Value, KinesisRecord>| {
        let charge = message.step("charge", of_handler.returning(7));
        let transaction = store(&table, &message.body);
        async move {
            charge.await?;
            Ok(transaction)
        }
    };
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.kinesis(handler).park_permanent(&parked);
    lab.stream(&service, &records(&story())).await.unwrap();
    assert_eq!(ends(&lab), [COMPLETED, PARKED, PARKED, COMPLETED]);
    let item = assert_parked(&lab, &parked).await.remove(0);
    let reason = item["reason"].as_s().unwrap();
    assert_eq!(reason.matches("had taken effect").count(), 1, "{reason}");

    let key = item["redrive_key"].as_s().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let body = &story()[1];
    let redrive = idempotency.run(key, body, deadline, |attempt| {
        let message = Message::for_attempt((), KinesisRecord::default(), attempt);
        let charge = message.step("charge", calls.returning(8));
        async { charge.await.map(drop) }
    });
    redrive.await.unwrap();
    assert_eq!(calls.made(), 4);
}

#[tokio::test]
async fn the_failure_of_a_nested_run_holds_up_nothing_either() {
    for parks in [true, false] {
        let lab = Lab::new().await;
        let (inner, table) = (idempotency(&lab), lab.tables.payments.clone());
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let handler = move |message: Message<Value, KinesisRecord>| {
            let (inner, transaction) = (inner.clone(), store(&table, &message.body));
            let key = message.downstream_key("store");
            async move {
                let run = inner.run(&key, &(), deadline, async |_| Ok(transaction));
                run.await?;
                Ok(())
            }
        };
        let service = idempotency(&lab).kinesis(handler);
        if parks {
            let parked = lab.create_table("parked", &["id"]).await;
            let service = service.park_permanent(&parked);
            lab.stream(&service, &records(&story())).await.unwrap();
            assert_eq!(ends(&lab), [COMPLETED, PARKED, PARKED, COMPLETED]);
            assert_parked(&lab, &parked).await;
        } else {
            lab.stream(&service, &records(&story())).await.unwrap();
            assert_eq!(ends(&lab), [COMPLETED, SKIPPED, SKIPPED, COMPLETED]);
            assert_gone_on(&lab).await;
        }
    }
}

#[tokio::test]
async fn without_parking_it_is_skipped_with_an_error_that_names_its_position() {
    let (lab, logs) = (Lab::new().await, Logs::listen());
    let service = idempotency(&lab).kinesis(storing(&lab.tables.payments));
    lab.stream(&service, &records(&story())).await.unwrap();
    assert_eq!(ends(&lab), [COMPLETED, SKIPPED, SKIPPED, COMPLETED]);
    assert_gone_on(&lab).await;
    let errors = logs.levels().into_iter().filter(|one| *one == Level::ERROR);
    let text = logs.text();
    assert_eq!(errors.count(), 2, "{text}");
    for (at, cause) in [(1, "already has this version"), (2, "is outdated")] {
        let position = format!("{SHARD}:{}", sequence(at));
        let parts = ["continues without", &position, cause];
        let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
        assert!(text.lines().any(has_all), "{text}");
    }
}

#[tokio::test]
async fn a_shard_waits_for_a_guard_that_can_be_repaired() {
    let (lab, mut bodies) = (Lab::new().await, story());
    bodies[1]["items"][0]["version"] = json!("3");
    let parked = lab.create_table("parked", &["id"]).await;
    let service = || idempotency(&lab).kinesis(storing(&lab.tables.payments));
    for service in [service(), service().park_permanent(&parked)] {
        lab.stream(&service, &records(&bodies)).await.unwrap_err();
        assert_eq!(ends(&lab)[1], (Outcome::Failed, Some(Reason::Condition)));
    }
    assert_eq!(lab.count(&parked).await, 0);
}

#[tokio::test]
async fn a_record_that_can_not_be_parked_is_not_skipped() {
    let lab = Lab::new().await;
    let service = idempotency(&lab).kinesis(storing(&lab.tables.payments));
    let service = service.park_permanent("no-such-table");
    lab.stream(&service, &records(&story())).await.unwrap_err();
    assert_eq!(ends(&lab)[1], (Outcome::Failed, Some(Reason::Store)));
}

#[tokio::test]
async fn versions_without_an_order_are_parked_and_reprocessed_once_the_item_has_changed() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = idempotency(&lab).kinesis(storing(&lab.tables.payments));
    let service = service.park_permanent(&parked);
    let body = |version| json!({ "items": [{ "id": "a", "version": version }] });
    let bodies = [
        "2027-03-28T01:50:00+01:00",
        "2027-03-28T03:10:00+02:00",
        "2027-03-31T09:00:00+02:00",
    ];
    let bodies = bodies.map(body);
    lab.stream(&service, &records(&bodies[..2])).await.unwrap();
    assert_eq!(ends(&lab), [COMPLETED, PARKED]);

    let item = lab.items(&parked).await.remove(0);
    let reprocess = async || {
        let key = item["redrive_key"].as_s().unwrap();
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let work = async |_| Ok(store(&lab.tables.payments, &bodies[1]));
        idempotency(&lab).run(key, &bodies[1], deadline, work).await
    };
    assert_eq!(reprocess().await.unwrap_err().kind(), ErrorKind::Condition);
    lab.stream(&service, &records(&bodies)).await.unwrap();
    assert_eq!(reprocess().await.unwrap(), Done::Stale);
}

#[tokio::test]
async fn another_failure_of_a_guard_is_retried_even_next_to_versions_without_an_order() {
    let lab = Lab::new().await;
    let (parked, table) = (
        lab.create_table("parked", &["id"]).await,
        &lab.tables.payments,
    );
    let body =
        |a, b| json!({ "items": [{ "id": "a", "version": a }, { "id": "b", "version": b }] });
    let bodies = [body("9", json!("1")), body("10", json!(2))];
    let service = idempotency(&lab).kinesis(storing(table));
    let service = service.park_permanent(&parked);
    lab.stream(&service, &records(&bodies)).await.unwrap_err();

    let table = table.clone();
    let own_guard = move |_: Message<Value, KinesisRecord>| {
        let update = Update::of(&table).key("id", "a").set("version = :v");
        let update = update.when("version < :v").value(":v", "10");
        ready(Ok(
            Transaction::new().write(update.stale_if_condition_fails())
        ))
    };
    let service = idempotency(&lab).kinesis(own_guard).park_permanent(&parked);
    lab.stream(&service, &records(&bodies)).await.unwrap_err();
    assert_eq!(lab.count(&parked).await, 0);
}
