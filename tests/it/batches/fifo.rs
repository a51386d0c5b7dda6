//! The order of a FIFO queue, and of messages with the same key (I5, I6).

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use lambda_idempotency::{HandlerError, Message, Outcome, Reason, SqsBatch, SqsService};
use serde_json::json;

use crate::support::{Bank, Lab, Picky, Record, Step, batch};

/// Returns a handler that notes the order of starts and ends, and fails if the body says so.
fn noting(lab: &Lab, notes: &Arc<Mutex<Vec<String>>>) -> SqsService<String> {
    let notes = Arc::clone(notes);
    lab.idempotency().sqs_with(
        |delivery| Ok(delivery.body().to_owned()),
        move |message: Message<String>| {
            let notes = Arc::clone(&notes);
            async move {
                let note = |what: &str| {
                    notes
                        .lock()
                        .unwrap()
                        .push(format!("{what} {}", message.body));
                };
                note("start");
                tokio::task::yield_now().await;
                note("end");
                if message.body.contains("bad") {
                    return Err(HandlerError::from("bad"));
                }
                Ok(())
            }
        },
    )
}

fn record(body: &str, group: &str) -> Record {
    Record::new(&format!("m-{body}"), body).in_group(group)
}

/// Returns the outcome of each message, by its body.
fn outcomes(lab: &Lab) -> Vec<(String, Outcome, Option<Reason>)> {
    let mut outcomes: Vec<_> = lab
        .take_reports()
        .into_iter()
        .map(|report| {
            let id = report.message_id.unwrap_or_default();
            (id.replace("m-", ""), report.outcome, report.reason)
        })
        .collect();
    outcomes.sort_by(|left, right| left.0.cmp(&right.0));
    outcomes
}

// Reported in: py#2981, java#1140
#[tokio::test]
async fn a_group_stops_at_its_first_failure_and_the_others_continue() {
    let lab = Lab::new().await;
    let notes = Arc::default();
    let service = noting(&lab, &notes);
    let records = [
        record("1", "a"),
        record("2-bad", "a"),
        record("3", "b"),
        record("4", "a"),
        record("5", "b"),
    ];
    let failures = lab.failures(&service, batch(records)).await;
    assert_eq!(failures, ["m-2-bad", "m-4"]);
    assert_eq!(
        outcomes(&lab),
        [
            ("1".into(), Outcome::Completed, None),
            ("2-bad".into(), Outcome::Failed, Some(Reason::Handler)),
            ("3".into(), Outcome::Completed, None),
            ("4".into(), Outcome::Unprocessed, Some(Reason::Group)),
            ("5".into(), Outcome::Completed, None),
        ]
    );
    let notes = notes.lock().unwrap();
    assert!(!notes.iter().any(|note| note.ends_with(" 4")));
    let position = |note: &str| notes.iter().position(|noted| noted == note).unwrap();
    assert!(
        position("end 1") < position("start 2-bad"),
        "in order within a group"
    );
    assert!(position("end 3") < position("start 5"));
}

#[tokio::test]
async fn every_outcome_that_is_not_done_stops_the_group() {
    let lab = Lab::new().await;
    let service = noting(&lab, &Arc::default());
    let in_progress = [("status", crate::support::text("INPROGRESS"))];
    lab.put_record("m-1", &in_progress).await;
    let undecodable = record("3", "b").with("body", 5);
    let records = [
        record("1", "a"),
        record("2", "a"),
        undecodable,
        record("4", "b"),
    ];
    let failures = lab.failures(&service, batch(records)).await;
    assert_eq!(failures, ["m-1", "m-2", "m-3", "m-4"]);
    assert_eq!(
        outcomes(&lab),
        [
            ("1".into(), Outcome::InProgress, None),
            ("2".into(), Outcome::Unprocessed, Some(Reason::Group)),
            ("3".into(), Outcome::Failed, Some(Reason::Decode)),
            ("4".into(), Outcome::Unprocessed, Some(Reason::Group)),
        ]
    );
}

#[tokio::test]
async fn an_acknowledged_message_lets_the_group_continue() {
    let lab = Lab::new().await;
    let service = noting(&lab, &Arc::default()).skip_if(|delivery| delivery.body() == "2");
    lab.put_record("m-1", &[("status", crate::support::text("COMPLETED"))])
        .await;
    let records = [record("1", "a"), record("2", "a"), record("3", "a")];
    assert!(lab.failures(&service, batch(records)).await.is_empty());
    assert_eq!(
        outcomes(&lab),
        [
            ("1".into(), Outcome::Duplicate, None),
            ("2".into(), Outcome::Skipped, None),
            ("3".into(), Outcome::Completed, None),
        ]
    );
}

#[tokio::test]
async fn nothing_runs_after_a_record_with_an_unreadable_group() {
    for unreadable in [
        record("2", "a").with("attributes", "none"),
        record("2", "a").attribute("MessageGroupId", ""),
        record("2", "a").attribute("MessageGroupId", serde_json::Value::Null),
        record("2", "a").without("attributes"),
    ] {
        let lab = Lab::new().await;
        let service = noting(&lab, &Arc::default());
        let records = [
            record("1", "a"),
            unreadable,
            record("3", "b"),
            record("4", "a"),
        ];
        let failures = lab.failures(&service, batch(records)).await;
        assert_eq!(failures, ["m-2", "m-3", "m-4"]);
        assert_eq!(
            outcomes(&lab),
            [
                ("1".into(), Outcome::Completed, None),
                ("2".into(), Outcome::Failed, Some(Reason::Decode)),
                ("3".into(), Outcome::Unprocessed, Some(Reason::Group)),
                ("4".into(), Outcome::Unprocessed, Some(Reason::Group)),
            ]
        );
    }
}

#[tokio::test]
async fn a_group_id_on_a_standard_queue_orders_nothing() {
    let lab = Lab::new().await;
    let service = noting(&lab, &Arc::default());
    let standard =
        |body: &str| Record::new(&format!("m-{body}"), body).attribute("MessageGroupId", "a");
    let failures = lab
        .failures(&service, batch([standard("1-bad"), standard("2")]))
        .await;
    assert_eq!(failures, ["m-1-bad"]);
}

#[tokio::test]
async fn messages_of_one_key_run_one_after_the_other_and_the_second_is_a_duplicate() {
    for in_group in [false, true] {
        let lab = Lab::new().await;
        let notes = Arc::default();
        let service = noting(&lab, &notes).key_by(|body: &String| body.clone());
        // On a FIFO queue, in two groups that would otherwise run concurrently.
        let record = |id: &str| {
            let record = Record::new(id, "same");
            if in_group {
                record.in_group(id)
            } else {
                record
            }
        };
        let failures = lab
            .failures(&service, batch([record("m-1"), record("m-2")]))
            .await;
        assert!(failures.is_empty());
        let once = ["start same", "end same"];
        let runs = match lab.runs_before_it_claims() {
            true => 2,
            false => 1,
        };
        assert_eq!(*notes.lock().unwrap(), once.repeat(runs));
        let mut operations = lab.steps(&[Step::Claim, Step::Complete]);
        // A condition refuses the duplicate, wherever the key is taken.
        operations.push("PutItem");
        assert_eq!(lab.wire.take_operations(), operations);
        assert_eq!(lab.take_outcomes(), ["m-1 completed", "m-2 duplicate"]);
    }
}

#[tokio::test]
async fn after_a_failure_the_next_message_of_the_key_gets_its_turn() {
    let lab = Lab::new().await;
    let fails = Arc::new(AtomicUsize::new(1));
    let service = lab
        .idempotency()
        .sqs(move |_: Message<u32>| {
            let first = fails.swap(0, Ordering::Relaxed) == 1;
            async move {
                if first {
                    Err("the first fails".into())
                } else {
                    Ok(())
                }
            }
        })
        .key_by(|body: &u32| body.to_string());
    let records = [Record::new("m-1", 7), Record::new("m-2", 7)];
    assert_eq!(lab.failures(&service, batch(records)).await, ["m-1"]);
}

#[tokio::test]
async fn a_message_of_the_key_that_comes_later_waits_for_those_before_it() {
    let lab = Lab::new().await;
    let calls = Arc::new(AtomicUsize::new(0));
    let service = lab
        .idempotency()
        .sqs(move |_: Message<u32>| {
            let is_first = calls.fetch_add(1, Ordering::Relaxed) == 0;
            async move {
                if is_first {
                    return Err("the first fails".into());
                }
                // Long enough for a claim to return.
                for _ in 0..2_000 {
                    tokio::task::yield_now().await;
                }
                Ok(())
            }
        })
        .key_by(|body: &u32| body.to_string())
        // The third starts once the first has ended and the second has had its turn.
        .concurrency(2);
    let records = ["m-1", "m-2", "m-3"].map(|id| Record::new(id, 7));
    assert_eq!(lab.failures(&service, batch(records)).await, ["m-1"]);
}

#[tokio::test]
async fn a_body_that_is_not_json_after_a_failure_in_its_group_is_reported_too() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Picky::new(&lab));
    let records = [
        Record::payment("m-1", "bad").in_group("g"),
        Record::new("m-2", "not json").in_group("g"),
        Record::payment("m-3", "p-3").in_group("h"),
    ];
    assert_eq!(lab.failures(&service, batch(records)).await, ["m-1", "m-2"]);
    assert_eq!(
        lab.take_outcomes(),
        [
            "m-1 failed handler",
            "m-2 unprocessed group",
            "m-3 completed"
        ]
    );
    // The other way around: the unreadable message stops the group.
    let records = [
        Record::new("m-2", "not json").in_group("g"),
        Record::payment("m-4", "p-4").in_group("g"),
    ];
    assert_eq!(lab.failures(&service, batch(records)).await, ["m-2", "m-4"]);
    assert_eq!(
        lab.take_outcomes(),
        ["m-2 failed decode", "m-4 unprocessed group"]
    );
    assert_eq!(lab.balance("a").await, 10);
}

/// Returns messages of one group, the first of which fails.
fn grouped(with: impl Fn(Record) -> Record) -> SqsBatch {
    let bodies = [
        ("m-1", "not json".to_owned()),
        ("m-2", {
            json!({ "id": "p-2", "account": "a", "amount": 10 }).to_string()
        }),
    ];
    batch(bodies.map(|(id, body)| with(Record::new(id, body).attribute("MessageGroupId", "g"))))
}

// Reported in: serverless-plugins#107
#[tokio::test]
async fn records_of_a_group_with_sequence_numbers_are_kept_in_order() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let numbered = |record: Record| record.attribute("SequenceNumber", "18849496460467696128");
    for (at, event) in [
        grouped(|record| numbered(record).without("eventSourceARN")),
        grouped(|record| numbered(record).with("eventSourceARN", "")),
        // Made up by a local runner; a standard queue gives no sequence numbers.
        grouped(numbered),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(lab.failures(&service, event).await, ["m-1", "m-2"], "{at}");
        assert_eq!(
            lab.take_outcomes(),
            ["m-1 failed decode", "m-2 unprocessed group"]
        );
    }
    assert_eq!(lab.balance("a").await, 0);
}

#[tokio::test]
async fn one_record_with_a_sequence_number_anywhere_orders_the_batch() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let of_group = |id: &str, body: Record| {
        let record = body.with("messageId", id).without("eventSourceARN");
        record.attribute("MessageGroupId", "g")
    };
    let mixed = batch([
        of_group("m-1", Record::payment("m-1", "m-1")),
        of_group("m-2", Record::new("m-2", "not json")).attribute("SequenceNumber", "1"),
        of_group("m-4", Record::payment("m-4", "m-4")),
    ]);
    assert_eq!(lab.failures(&service, mixed).await, ["m-2", "m-4"]);
    let told = [
        "m-1 completed",
        "m-2 failed decode",
        "m-4 unprocessed group",
    ];
    assert_eq!(lab.take_outcomes(), told);
}

#[tokio::test]
async fn a_group_alone_or_a_sequence_number_alone_is_no_order() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    for event in [
        grouped(|record| record.without("eventSourceARN")),
        grouped(|record| record),
        batch([
            Record::new("m-1", "not json").attribute("SequenceNumber", "1"),
            Record::payment("m-2", "p-2").attribute("SequenceNumber", "2"),
        ]),
    ] {
        assert_eq!(lab.failures(&service, event).await, ["m-1"]);
    }
}

#[tokio::test]
async fn in_a_mixed_batch_only_a_record_that_may_be_ordered_blocks_others() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let numbered = |id: &str| {
        Record::payment(id, id)
            .attribute("MessageGroupId", "g")
            .attribute("SequenceNumber", "1")
            .without("eventSourceARN")
    };
    // A record of a standard queue has no group, and needs none.
    let standard = Record::payment("m-2", "m-2");
    let mixed = batch([numbered("m-1"), standard.clone(), numbered("m-3")]);
    assert!(lab.failures(&service, mixed).await.is_empty());
    // A record without a source may belong to any group.
    let unknown = standard.without("eventSourceARN").with("messageId", "m-5");
    let mixed = batch([numbered("m-4"), unknown, numbered("m-6")]);
    assert_eq!(lab.failures(&service, mixed).await, ["m-5", "m-6"]);
}
