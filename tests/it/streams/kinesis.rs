//! Kinesis: identity, order and the response. What they share, the other sources have as well.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Clock as _, ErrorKind, Message, Outcome};
use serde_json::{Value, json};

use super::{Entry, count, entries, event, example, idempotency, kinesis, record, sequence};
use crate::support::{Lab, Logs, context, number, text};

fn failing(number: usize, key: &str) -> Value {
    record(number, key, &json!({ "id": "never", "fails": "now" }))
}

#[tokio::test]
async fn each_record_takes_effect_once_however_often_its_batch_comes() {
    let lab = Lab::new().await;
    let service = kinesis(&lab);
    for _ in 0..3 {
        let response = lab.respond_to(&service, &event(&entries(0..3))).await;
        assert_eq!(response, r#"{"batchItemFailures":[]}"#);
    }
    // Lambda may deliver a part of a batch again, with new records.
    lab.stream(&service, &event(&entries(1..5))).await.unwrap();
    lab.assert_counted(&["e-0", "e-1", "e-2", "e-3", "e-4"])
        .await;
    let key = format!("entries#shardId-000000000000#{}", sequence(0));
    assert_eq!(lab.record(&key).await.unwrap()["status"], text("COMPLETED"));
}

#[tokio::test]
async fn an_undone_record_fails_the_invocation_and_no_other_record() {
    let lab = Lab::new().await;
    let service = kinesis(&lab);
    let mut records = entries(0..4);
    records[1] = failing(1, "k-1");
    let error = lab.stream(&service, &event(&records)).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Undone);
    let said = error.to_string();
    assert!(said.starts_with("1 of 4 records are not done"), "{said}");
    assert!(said.contains(&sequence(1)), "{said}");
    lab.assert_counted(&["e-0", "e-2", "e-3"]).await;
    // It comes again, and succeeds now.
    lab.stream(&service, &event(&entries(0..4))).await.unwrap();
    lab.assert_counted(&["e-0", "e-1", "e-2", "e-3"]).await;
}

#[tokio::test]
async fn a_partial_response_names_the_first_undone_record() {
    let lab = Lab::new().await;
    let service = kinesis(&lab).partial_responses();
    let mut records = entries(0..5);
    records[1] = failing(1, "k-1");
    records[3] = failing(3, "k-3");
    let response = lab.respond_to(&service, &event(&records)).await;
    let expected = json!({ "batchItemFailures": [{ "itemIdentifier": sequence(1) }] });
    assert_eq!(response, expected.to_string());
    lab.assert_counted(&["e-0", "e-2", "e-4"]).await;
    // Lambda goes on from there.
    let response = lab.respond_to(&service, &event(&entries(1..5))).await;
    assert_eq!(response, r#"{"batchItemFailures":[]}"#);
    lab.assert_counted(&["e-0", "e-1", "e-2", "e-3", "e-4"])
        .await;
}

#[tokio::test]
async fn a_partial_response_needs_the_place_of_the_first_undone_record() {
    let lab = Lab::new().await;
    let service = kinesis(&lab).partial_responses();
    let mut records = entries(0..3);
    records[1]["kinesis"]["sequenceNumber"] = "a".into();
    let error = lab.stream(&service, &event(&records)).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Event);
    lab.assert_counted(&["e-0", "e-2"]).await;
    // Behind another undone record its place does not matter.
    records[0] = failing(7, "k-7");
    let response = lab.respond_to(&service, &event(&records)).await;
    assert!(response.contains(&sequence(7)), "{response}");
}

#[tokio::test]
async fn records_of_one_partition_key_run_in_order_and_stop_at_the_first_failure() {
    let lab = Lab::new().await;
    let service = kinesis(&lab);
    let entry = |number: usize, key: &str| record(number, key, &json!({ "id": super::id(number) }));
    let records = [entry(0, "a"), failing(1, "a"), entry(2, "b"), entry(3, "a")];
    let error = lab.stream(&service, &event(&records)).await.unwrap_err();
    assert!(error.to_string().starts_with("2 of 4"), "{error}");
    lab.assert_counted(&["e-0", "e-2"]).await;
    let mut reports = lab.take_reports();
    reports.sort_by_key(|report| report.position);
    let outcomes: Vec<Outcome> = reports.iter().map(|report| report.outcome).collect();
    let [done, failed, not_started] = [Outcome::Completed, Outcome::Failed, Outcome::Unprocessed];
    assert_eq!(outcomes, [done, failed, done, not_started]);
}

#[tokio::test]
async fn the_next_record_of_a_partition_key_starts_after_the_commit_before_it() {
    let lab = Lab::new().await;
    let (client, table) = (lab.direct.clone(), lab.tables.accounts.clone());
    let service = idempotency(&lab).kinesis(move |message: Message<Entry, KinesisRecord>| {
        let (client, table) = (client.clone(), table.clone());
        async move {
            let scan = client.scan().table_name(&table).consistent_read(true);
            let committed = scan.send().await?.count();
            let number = message.body.id.strip_prefix("e-").unwrap().parse::<i32>()?;
            assert_eq!(committed, number);
            Ok(count(&table, &message.body.id))
        }
    });
    let in_one_lane = |number| record(number, "a", &json!({ "id": super::id(number) }));
    let records: Vec<Value> = (0..5).map(in_one_lane).collect();
    lab.stream(&service, &event(&records)).await.unwrap();
    assert_eq!(lab.count(&lab.tables.accounts).await, 5);
}

#[tokio::test]
async fn a_record_needs_no_partition_key_but_an_unreadable_one_stops_the_rest() {
    let lab = Lab::new().await;
    let mut records = entries(0..4);
    records[0]["kinesis"]["partitionKey"] = Value::Null;
    records[1]["kinesis"]["partitionKey"] = 7.into();
    let error = lab.stream(&kinesis(&lab), &event(&records)).await;
    assert!(error.unwrap_err().to_string().starts_with("3 of 4"));
    lab.assert_counted(&["e-0"]).await;
}

#[tokio::test]
async fn the_records_of_an_aggregate_are_messages_of_their_own() {
    let lab = Lab::new().await;
    let calls = Arc::new(AtomicUsize::new(0));
    let (table, called) = (lab.tables.accounts.clone(), Arc::clone(&calls));
    let service = idempotency(&lab)
        .kinesis(move |message: Message<Entry, KinesisRecord>| {
            let transaction = count(&table, &message.body.id);
            let fails = message.source().partition_key() == Some("sensor-2")
                && called.fetch_add(1, Ordering::Relaxed) == 0;
            async move {
                match fails {
                    true => Err("the first time".into()),
                    false => Ok(transaction),
                }
            }
        })
        .partial_responses();
    let event = example("kinesis-aggregate");
    // Lambda knows the aggregate only.
    let response = lab.respond_to(&service, &event).await;
    let number = event["Records"][0]["kinesis"]["sequenceNumber"].as_str();
    assert!(response.contains(number.unwrap()), "{response}");
    lab.assert_counted(&["r-6", "r-8"]).await;
    assert_eq!(
        lab.respond_to(&service, &event).await,
        r#"{"batchItemFailures":[]}"#
    );
    lab.assert_counted(&["r-6", "r-7", "r-8"]).await;
}

#[tokio::test]
async fn a_record_is_the_same_through_an_enhanced_fan_out_consumer() {
    let lab = Lab::new().await;
    let service = kinesis(&lab);
    let mut records = entries(0..1);
    lab.stream(&service, &event(&records)).await.unwrap();
    records[0]["eventSourceARN"] = format!("{}/consumer/fast:1767603781", super::STREAM).into();
    lab.stream(&service, &event(&records)).await.unwrap();
    lab.assert_counted(&["e-0"]).await;
    // The same numbers in another stream are another record.
    records[0]["eventSourceARN"] = format!("{}-2", super::STREAM).into();
    lab.stream(&service, &event(&records)).await.unwrap();
    let item = lab.item(&lab.tables.accounts, "e-0").await.unwrap();
    assert_eq!(item["entries"], number(2));
}

#[tokio::test]
async fn a_key_of_the_body_covers_a_producer_that_sends_twice() {
    let lab = Lab::new().await;
    let service = kinesis(&lab)
        .key_by(|entry: &Entry| entry.id.clone())
        .park_permanent("parked");
    let sent = |number, key| record(number, key, &json!({ "id": "e-1" }));
    let records = [sent(0, "a"), sent(1, "b")];
    lab.stream(&service, &event(&records)).await.unwrap();
    lab.stream(&service, &event(&[sent(2, "a")])).await.unwrap();
    lab.assert_counted(&["e-1"]).await;
    assert!(lab.record("e-1").await.is_some());
}

#[tokio::test]
async fn nothing_starts_without_time() {
    let lab = Lab::new().await;
    let service = kinesis(&lab);
    let event: lambda_idempotency::stream::StreamEvent =
        serde_json::from_str(&event(&entries(0..3)).to_string()).unwrap();
    let past = context(lab.clock.now() - Duration::from_secs(1));
    let error = service.process(event, &past).await.unwrap_err();
    assert!(error.to_string().starts_with("3 of 3"), "{error}");
    assert_eq!(lab.wire.take_operations(), [""; 0]);
    assert_eq!(lab.records().await, 0);
}

#[tokio::test]
async fn aggregates_under_the_default_key_get_one_warning() {
    let lab = Lab::new().await;
    let logs = Logs::listen();
    let warnings = || logs.text().matches("key_by").count();
    let (service, aggregate) = (kinesis(&lab), example("kinesis-aggregate"));
    let keyed = kinesis(&lab)
        .key_by(|entry: &Entry| entry.id.clone())
        .park_permanent("parked");
    lab.stream(&keyed, &aggregate).await.unwrap();
    lab.stream(&service, &event(&entries(0..2))).await.unwrap();
    assert_eq!(warnings(), 0);
    for _ in 0..2 {
        lab.stream(&service.clone(), &aggregate).await.unwrap();
        assert_eq!(warnings(), 1);
    }
}

#[tokio::test]
async fn data_that_only_begins_like_an_aggregate_reaches_the_decoder_whole() {
    let lab = Lab::new().await;
    let by_length = |record: &KinesisRecord| {
        let id = record.data().len().to_string();
        Ok(Entry { id, fails: None })
    };
    let service = idempotency(&lab).kinesis_with(by_length, super::counting(&lab));
    let mut records = entries(0..3);
    for (record, length) in records.iter_mut().zip([4, 20, 21]) {
        let mut data = vec![0xF3, 0x89, 0x9A, 0xC2];
        data.resize(length, 0);
        record["kinesis"]["data"] = super::base64(&data).into();
    }
    lab.stream(&service, &event(&records)).await.unwrap();
    lab.assert_counted(&["4", "20", "21"]).await;
}

#[tokio::test]
async fn parts_that_lambda_has_split_are_not_taken_for_each_other() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let parts = [
        ("a", json!(1)),
        ("b", json!(1)),
        ("b", json!({ "id": "e-1" })),
    ]
    .map(|(key, body)| {
        let mut part = record(0, key, &body);
        part["eventSourceARN"] = format!("{}/consumer/c:1", super::STREAM).into();
        part
    });
    let service = kinesis(&lab).park_permanent(&parked);
    let error = lab.stream(&service, &event(&parts)).await.unwrap_err();
    assert!(error.to_string().contains("`key_by`"), "{error}");
    // Bisecting separates them.
    let any = idempotency(&lab).kinesis(async |_: Message<Value, KinesisRecord>| Ok(()));
    let any = any.fingerprint_at("").unwrap();
    lab.stream(&any, &event(&parts[..1])).await.unwrap();
    lab.stream(&any, &event(&parts[1..2])).await.unwrap_err();
    let service = service.key_by(|entry: &Entry| entry.id.clone());
    for part in parts {
        lab.stream(&service, &event(&[part])).await.unwrap();
    }
    lab.assert_counted(&["e-1"]).await;
    assert_eq!(lab.count(&parked).await, 2);
}

#[tokio::test]
async fn a_part_that_is_parked_without_a_fingerprint_does_not_stand_for_the_next() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab)
        .park_permanent(&parked)
        .fingerprint_at("/id")
        .unwrap();
    for (body, is_done) in [(json!({}), true), (json!({"id": "b"}), false)] {
        let mut part = record(0, "k", &body);
        part["eventSourceARN"] = format!("{}/consumer/c:1", super::STREAM).into();
        assert_eq!(lab.stream(&service, &event(&[part])).await.is_ok(), is_done);
    }
}

#[tokio::test]
async fn a_record_that_is_twice_in_its_batch_takes_effect_once() {
    let lab = Lab::new().await;
    let twice = [entries(0..2), entries(0..1)].concat();
    lab.stream(&kinesis(&lab), &event(&twice)).await.unwrap();
    lab.assert_counted(&["e-0", "e-1"]).await;
}

#[tokio::test]
async fn a_failed_record_without_a_partition_key_holds_up_no_other() {
    let lab = Lab::new().await;
    let mut records = [vec![failing(0, "k")], entries(1..3)].concat();
    for record in &mut records[..2] {
        record["kinesis"]["partitionKey"] = Value::Null;
    }
    let error = lab.stream(&kinesis(&lab), &event(&records)).await;
    assert!(error.unwrap_err().to_string().starts_with("1 of 3"));
    lab.assert_counted(&["e-1", "e-2"]).await;
}

#[tokio::test]
async fn the_changes_of_a_table_need_key_by_and_parking_finds_their_old_keys() {
    let lab = Lab::new().await;
    let change = |id| json!({ "id": id, "eventSource": "aws:dynamodb", "tableName": "sales" });
    let lookalike = json!({ "id": "old", "eventSource": "aws:dynamodb" });
    // Only the first record of a batch is looked at, so this completes a change under its default key.
    let old = [record(0, "k", &lookalike), record(1, "k", &change("a"))];
    lab.stream(&kinesis(&lab), &event(&old)).await.unwrap();

    let batch = [(1, "a"), (2, "b"), (3, "b")].map(|(at, id)| record(at, "k", &change(id)));
    let error = lab
        .stream(&kinesis(&lab), &event(&batch))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), lambda_idempotency::ErrorKind::Configuration);
    for part in [
        "`key_by`",
        "`park_permanent`",
        "docs/upgrading.md#give-a-kinesis-function-a-key",
        "#if-dynamodb-sends",
    ] {
        assert!(error.to_string().contains(part), "{error}");
    }
    lab.assert_counted(&["old", "a"]).await;

    let parked = lab.create_table("parked", &["id"]).await;
    let advised = kinesis(&lab).key_by(|entry| entry.id.clone());
    let advised = advised.park_permanent(parked);
    lab.stream(&advised, &event(&batch)).await.unwrap();
    lab.assert_counted(&["old", "a", "b"]).await;

    let by_version = lab.builder().claim(lambda_idempotency::Claim::ByVersion);
    let ignore = async |_: lambda_idempotency::Message<serde_json::Value, _>| Ok(());
    let by_version = by_version.build().unwrap().kinesis(ignore);
    lab.stream(&by_version, &event(&batch)).await.unwrap();
}
