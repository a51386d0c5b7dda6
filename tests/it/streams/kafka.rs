//! Kafka: identity, order, tombstones and the response.

use lambda_idempotency::stream::{KafkaRecord, StreamService};
use lambda_idempotency::{Claim, ErrorKind, Message, Transaction};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Entry, base64, count, counting, example, idempotency};
use crate::support::{Lab, Logs, number};

#[derive(Deserialize)]
struct Profile {
    id: String,
}

pub fn entry(offset: u64, key: Option<&str>, body: &Value) -> Value {
    json!({
        "topic": "entries",
        "partition": 0,
        "offset": offset,
        "timestamp": 1_790_000_000_000_u64,
        "timestampType": "CREATE_TIME",
        "key": key.map(|key| base64(key.as_bytes())),
        "value": base64(body.to_string().as_bytes()),
        "headers": [],
    })
}

pub fn event(partitions: &Value) -> Value {
    let arn = "arn:aws:kafka:eu-central-1:123456789012:cluster/main/751d2973-2";
    json!({ "eventSource": "aws:kafka", "eventSourceArn": arn, "records": partitions })
}

fn self_managed(partitions: &Value) -> Value {
    json!({
        "eventSource": "SelfManagedKafka",
        "bootstrapServers": "b-1:9092,b-2:9092",
        "records": partitions,
    })
}

fn kafka(lab: &Lab) -> StreamService<Entry, KafkaRecord> {
    idempotency(lab).kafka(counting(lab))
}

#[tokio::test]
async fn records_and_tombstones_take_effect_once() {
    let lab = Lab::new().await;
    let table = lab.tables.accounts.clone();
    let service = idempotency(&lab).kafka(move |message: Message<Option<Profile>, KafkaRecord>| {
        let record = message.source();
        assert_eq!(record.value().is_none(), message.body.is_none());
        let key = record
            .key()
            .map(|key| String::from_utf8(key.to_vec()).unwrap());
        let transaction = match (&message.body, record.header("trace")) {
            (None, _) => count(&table, &format!("without {}", key.unwrap())),
            (Some(profile), Some(trace)) => {
                assert_eq!(trace, b"t-1");
                count(&table, &format!("traced {}", profile.id))
            }
            (Some(profile), None) => count(&table, &profile.id),
        };
        async move { Ok::<Transaction, lambda_idempotency::HandlerError>(transaction) }
    });
    for _ in 0..2 {
        lab.stream(&service, &example("kafka")).await.unwrap();
        let expected = ["traced u-1", "without u-1", "u-2", "u-3"];
        lab.assert_counted(&expected).await;
    }
}

#[tokio::test]
async fn a_tombstone_fails_a_handler_that_takes_no_option() {
    let lab = Lab::new().await;
    let mut tombstone = entry(0, Some("k"), &json!({}));
    tombstone["value"] = Value::Null;
    let event = event(&json!({ "entries-0": [tombstone] }));
    assert!(lab.stream(&kafka(&lab), &event).await.is_err());
    let error = lab.take_report().error.unwrap();
    assert!(error.contains("tombstone"), "{error}");
}

#[tokio::test]
async fn the_error_for_a_value_that_begins_with_a_zero_byte_names_kafka_with() {
    let lab = Lab::new().await;
    for (value, has_header) in [
        (&b"\0\0\0\0\x07{}"[..], true),
        // This schema id is not UTF-8.
        (b"\0\0\0\0\xff{}", true),
        (b"{\0", false),
    ] {
        let mut record = entry(0, Some("k"), &json!({}));
        record["value"] = base64(value).into();
        let event = event(&json!({ "entries-0": [record] }));
        assert!(lab.stream(&kafka(&lab), &event).await.is_err());
        let error = lab.take_report().error.unwrap();
        for advice in ["schema registry", "`kafka_with`"] {
            assert_eq!(error.contains(advice), has_header, "{error}");
        }
    }
}

#[tokio::test]
async fn a_partial_response_names_every_undone_offset() {
    let lab = Lab::new().await;
    let service = kafka(&lab).partial_responses();
    let failing = json!({ "id": "never", "fails": "now" });
    let good = |number| json!({ "id": super::id(number) });
    let event = event(&json!({
        "entries-0": [entry(5, Some("a"), &good(0)), entry(6, Some("a"), &failing), entry(7, Some("b"), &failing)],
        "entries-1": [entry(3, Some("c"), &good(1))],
        "entries-2": [entry(9, Some("d"), &failing)],
    }));
    let mut event = event;
    for (name, partition) in [("entries-1", 1), ("entries-2", 2)] {
        event["records"][name][0]["partition"] = partition.into();
    }
    let response = lab.respond_to(&service, &event).await;
    let undone = |partition: &str, offset| json!({ "itemIdentifier": { "partition": partition, "offset": offset } });
    let expected = json!({ "batchItemFailures": [undone("entries-0", 6), undone("entries-0", 7), undone("entries-2", 9)] });
    assert_eq!(serde_json::from_str::<Value>(&response).unwrap(), expected);
    lab.assert_counted(&["e-0", "e-1"]).await;
}

#[tokio::test]
async fn an_offset_that_is_used_again_is_another_record() {
    let lab = Lab::new().await;
    let service = kafka(&lab);
    let mut record = entry(0, None, &json!({ "id": "e-0" }));
    let first = event(&json!({ "entries-0": [record] }));
    lab.stream(&service, &first).await.unwrap();
    lab.stream(&service, &first).await.unwrap();
    lab.assert_counted(&["e-0"]).await;
    record["timestamp"] = 1_790_000_000_001_u64.into();
    let of_new_topic = event(&json!({ "entries-0": [record] }));
    lab.stream(&service, &of_new_topic).await.unwrap();
    let item = lab.item(&lab.tables.accounts, "e-0").await.unwrap();
    assert_eq!(item["entries"], number(2));
}

/// Returns a topic that holds only this record.
fn only(body: &Value) -> Value {
    event(&json!({ "entries-0": [entry(0, None, body)] }))
}

#[tokio::test]
async fn another_record_with_the_offset_and_the_time_of_a_done_one_is_no_duplicate() {
    let lab = Lab::new().await;
    let service = kafka(&lab).fingerprint_at("/n").unwrap();
    for same in [
        json!({ "id": "e-0", "n": 1 }),
        json!({ "id": "e-0", "n": 1.0 }),
    ] {
        lab.stream(&service, &only(&same)).await.unwrap();
    }
    let other = only(&json!({ "id": "e-1", "n": 1 }));
    lab.stream(&service, &other).await.unwrap_err();
    let error = lab.take_reports().pop().unwrap().error.unwrap();
    assert!(error.contains("outcomes.md#payload_mismatch"), "{error}");
    lab.assert_counted(&["e-0"]).await;

    // As the manual advises. What was done under the default key stays done.
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kafka(&lab).key_by(|entry| entry.id.clone());
    let service = service.park_permanent(&parked);
    let done = only(&json!({ "id": "e-0", "n": 1 }));
    for event in [done, other, only(&json!("unreadable"))] {
        lab.stream(&service, &event).await.unwrap();
    }
    lab.assert_counted(&["e-0", "e-1"]).await;
    assert_eq!(lab.count(&parked).await, 1);
}

#[tokio::test]
async fn a_parked_identity_stands_only_for_its_payload() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kafka(&lab).key_by(|entry| entry.id.clone());
    let service = service.park_permanent(&parked);
    for (wrong, header) in [(0, 0), (0, 0), (1, 0), (1, 1)] {
        let mut wrong = only(&json!({ "id": wrong }));
        wrong["records"]["entries-0"][0]["headers"] = json!([{ "version": [header] }]);
        lab.stream(&service, &wrong).await.unwrap();
    }
    let correction = only(&json!({ "id": "e-0" }));
    lab.stream(&service, &correction).await.unwrap();
    lab.assert_counted(&["e-0"]).await;
    assert_eq!(lab.count(&parked).await, 3);
}

#[tokio::test]
async fn records_without_a_key_keep_the_order_of_their_partition() {
    let lab = Lab::new().await;
    let failing = json!({ "id": "never", "fails": "now" });
    let records = [
        entry(0, None, &failing),
        entry(1, Some("k"), &json!({ "id": "e-1" })),
        entry(2, None, &json!({ "id": "e-2" })),
    ];
    let event = event(&json!({ "entries-0": records }));
    let error = lab.stream(&kafka(&lab), &event).await.unwrap_err();
    assert!(error.to_string().starts_with("2 of 3"), "{error}");
    lab.assert_counted(&["e-1"]).await;
}

#[tokio::test]
async fn a_cluster_that_is_known_by_its_servers_is_refused_if_default_keys_are_needed() {
    let lab = Lab::new().await;
    let event = self_managed(&json!({ "entries-0": [entry(0, None, &json!({ "id": "e-0" }))] }));
    let keyed = kafka(&lab).key_by(|entry| entry.id.clone());
    for service in [kafka(&lab), keyed.clone().park_permanent("parked")] {
        let error = lab
            .stream(&service.partial_responses(), &event)
            .await
            .unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
        let fix = r#".original_servers("b-1:9092,b-2:9092")"#;
        for part in [fix, "with which their keys were made"] {
            assert!(error.to_string().contains(part), "{error}");
        }
    }
    assert!(lab.wire.take_operations().is_empty());
    lab.stream(&keyed.fingerprint_body(), &event).await.unwrap();
    lab.assert_counted(&["e-0"]).await;

    let table = lab.tables.payments.clone();
    let by_version = lab.builder().claim(Claim::ByVersion).build().unwrap();
    let by_version = by_version.kafka(move |mut message: Message<Value, KafkaRecord>| {
        message.body["version"] = 1.into();
        let transaction = Transaction::new().put_if_newer(&table, &message.body, "version");
        std::future::ready(Ok(transaction))
    });
    lab.stream(&by_version, &event).await.unwrap();
    assert_eq!(lab.count(&lab.tables.payments).await, 1);
}

#[tokio::test]
async fn a_new_broker_changes_no_key_of_a_cluster_with_original_servers() {
    let lab = Lab::new().await;
    let records = [0, 1].map(|at| entry(at, None, &json!({ "id": format!("e-{at}") })));
    let first = self_managed(&json!({ "entries-0": [records[0]] }));
    let mut grown = self_managed(&json!({ "entries-0": records }));
    grown["bootstrapServers"] = "b-1:9092,b-2:9092,b-3:9092".into();
    let logs = Logs::listen();
    for (event, servers) in [(first, "b-1:9092,b-2:9092"), (grown, "b-2:9092, b-1:9092")] {
        let service = kafka(&lab).original_servers(servers);
        lab.stream(&service, &event).await.unwrap();
    }
    assert!(!logs.text().contains("original_servers"));
    lab.assert_counted(&["e-0", "e-1"]).await;
    let key = "b-1:9092,b-2:9092#entries#0#1#1790000000000";
    assert!(lab.record(key).await.is_some());
}

#[tokio::test]
async fn a_cluster_with_an_arn_keeps_its_keys_and_warns_of_original_servers() {
    let lab = Lab::new().await;
    let logs = Logs::listen();
    let event = event(&json!({ "entries-0": [entry(0, None, &json!({ "id": "e-0" }))] }));
    for (service, is_warned) in [
        (kafka(&lab), false),
        (kafka(&lab).original_servers("b-1:9092"), true),
    ] {
        lab.stream(&service, &event).await.unwrap();
        assert_eq!(logs.text().contains("original_servers"), is_warned);
    }
    lab.assert_counted(&["e-0"]).await;
}

#[tokio::test]
async fn a_name_that_is_no_list_of_servers_is_refused() {
    let lab = Lab::new().await;
    let event = self_managed(&json!({ "entries-0": [entry(0, None, &json!({ "id": "e-0" }))] }));
    for name in ["", "main", ":9092", "b-1:9092,", "b-1:9092 b-2:9092"] {
        let service = kafka(&lab).original_servers(name);
        let error = lab.stream(&service, &event).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration, "{name}");
    }
    lab.assert_counted(&[]).await;
}

#[tokio::test]
async fn a_parked_record_keeps_its_key_and_headers() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let mut tombstone = entry(0, Some("alice"), &Value::Null);
    tombstone["value"] = Value::Null;
    tombstone["headers"] = json!([{ "by": b"bob" }]);
    let records = event(&json!({ "entries-0": [tombstone] }));
    lab.stream(&kafka(&lab).park_permanent(&parked), &records)
        .await
        .unwrap();
    let item: Value = serde_dynamo::from_item(lab.items(&parked).await.remove(0)).unwrap();
    assert_eq!(item["key"], "alice");
    assert_eq!(item["headers"], json!([["by", "bob"]]));
}

#[tokio::test]
async fn a_tombstone_needs_no_value_for_the_fingerprint() {
    let lab = Lab::new().await;
    let service = idempotency(&lab).kafka(async |_: Message<Option<Profile>, KafkaRecord>| Ok(()));
    lab.stream(&service.fingerprint_at("/id").unwrap(), &example("kafka"))
        .await
        .unwrap();
}
