//! Events of S3 and of EventBridge count alike behind a queue and behind a stream.

use std::time::Duration;

use lambda_idempotency::stream::{KafkaRecord, KinesisRecord, StreamEvent};
use lambda_idempotency::{Envelope, Message, Reason};
use lambda_idempotency_testing::{Reports, Stream, sqs};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use super::Shop;

/// A type that reads no field.
#[derive(Deserialize)]
struct Nothing {}

fn of_s3() -> Value {
    json!({ "Records": [{
        "eventSource": "aws:s3", "eventName": "ObjectCreated:Put", "eventTime": "1",
        "s3": {
            "bucket": { "name": "invoices", "arn": "1" },
            "object": { "key": "march.csv", "size": 7, "eTag": "1", "versionId": "1", "sequencer": "1" },
        },
    }] })
}

fn of_bus(detail: Value) -> Value {
    json!({
        "id": "1", "time": "1", "replay-name": "1", "account": "1", "source": "shop",
        "detail-type": "Captured", "detail": detail,
    })
}

fn s3_detail() -> Value {
    json!({
        "bucket": { "name": "invoices" }, "request-id": "1", "requester": "1",
        "object": { "key": "march.csv", "size": 7, "etag": "1", "version-id": "1" },
    })
}

/// Sends `event`, and then a copy of it for each pointer, with another value at that pointer. Asserts on
/// SQS, Kinesis and Kafka that exactly the `counted` pointers make a mismatch for the type `B`.
async fn assert_counted<B: DeserializeOwned + Send + Sync + 'static>(
    event: &Value,
    counted: &[&str],
    ignored: &[&str],
) {
    for shop in Shop::in_each_mode().await.unwrap().into_iter().step_by(3) {
        let lab = &shop.sandbox;
        for source in ["sqs", "sns", "kinesis", "kafka"] {
            let reports = Reports::default();
            let builder = shop.builder().consumer(source).observer(reports.clone());
            let (idempotency, key) = (builder.build().unwrap(), |_: &B| "k".to_owned());
            let on_sqs = idempotency.sqs(async |_: Message<B>| Ok(())).key_by(key);
            let on_kinesis = idempotency.kinesis(async |_: Message<B, KinesisRecord>| Ok(()));
            let on_kafka = idempotency.kafka(async |_: Message<B, KafkaRecord>| Ok(()));
            let on_kinesis = on_kinesis.key_by(key).park_permanent("parked");
            let on_kafka = on_kafka.key_by(key).park_permanent("parked");
            let is_mismatch = async |event: &Value, stream: &str| {
                let context = sqs::context(lab.now() + Duration::from_secs(30));
                let batch_of = |mut stream: Stream| -> StreamEvent {
                    stream.put("k", event);
                    let batch = stream.next_batch().unwrap();
                    serde_json::from_str(&batch.event().to_string()).unwrap()
                };
                let notification = json!({ "Type": "Notification", "TopicArn": "t", "Message": event.to_string() });
                match source {
                    "sqs" => drop(lab.deliver(&on_sqs, [&sqs::json(event)]).await),
                    "sns" => {
                        let service = on_sqs.clone().envelope(Envelope::Sns);
                        drop(lab.deliver(&service, [&sqs::json(&notification)]).await);
                    }
                    "kinesis" => drop(
                        on_kinesis
                            .process(batch_of(Stream::kinesis(stream, lab.clock())), &context)
                            .await,
                    ),
                    _ => drop(
                        on_kafka
                            .process(batch_of(Stream::kafka(stream, lab.clock())), &context)
                            .await,
                    ),
                }
                let reason = reports.take().remove(0).reason;
                assert!(matches!(
                    reason,
                    None | Some(Reason::PayloadMismatch | Reason::Parked)
                ));
                reason.is_some()
            };
            assert!(!is_mismatch(event, "first").await);
            for (at, pointer) in counted.iter().chain(ignored).enumerate() {
                // Each copy gets another id in its stream.
                let stream = format!("copy-{at}");
                let mut copy = event.clone();
                *copy.pointer_mut(pointer).unwrap() = "2".into();
                let counts = counted.contains(pointer);
                assert_eq!(
                    is_mismatch(&copy, &stream).await,
                    counts,
                    "{source}: {pointer}"
                );
            }
        }
    }
}

const OF_FILE: [&str; 5] = [
    "/Records/0/eventName",
    "/Records/0/s3/bucket/name",
    "/Records/0/s3/object/key",
    "/Records/0/s3/object/size",
    "/Records/0/s3/object/eTag",
];
const AROUND_FILE: [&str; 4] = [
    "/Records/0/eventTime",
    "/Records/0/s3/bucket/arn",
    "/Records/0/s3/object/versionId",
    "/Records/0/s3/object/sequencer",
];
const OF_COPY: [&str; 3] = ["/id", "/time", "/replay-name"];

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_corrected_file_is_noticed_although_the_type_skips_it() {
    assert_counted::<Nothing>(&of_s3(), &OF_FILE, &AROUND_FILE).await;
    let counted = ["/detail-type", "/detail/object/etag", "/detail/object/size"];
    let ignored = ["/id", "/detail/request-id", "/detail/object/version-id"];
    assert_counted::<Nothing>(&of_bus(s3_detail()), &counted, &ignored).await;
    // What `Envelope::EventBridge` or an input transformer leaves of that event.
    let counted = ["/bucket/name", "/object/key", "/object/etag"];
    assert_counted::<Nothing>(&s3_detail(), &counted, &["/request-id"]).await;
}

#[tokio::test]
async fn a_refund_is_noticed_although_the_type_skips_the_detail_type() {
    let (event, ignored) = (of_bus(json!({ "n": 1 })), ["/id", "/account", "/detail/n"]);
    assert_counted::<Nothing>(&event, &["/detail-type"], &ignored).await;
}

#[tokio::test]
async fn every_other_field_that_the_type_reads_still_counts() {
    let (event, counted) = (
        of_bus(json!({ "n": 1 })),
        ["/account", "/source", "/detail/n"],
    );
    assert_counted::<Value>(&event, &counted, &OF_COPY).await;
    assert_counted::<IgnoredAny>(&event, &counted, &OF_COPY).await;
    assert_counted::<Value>(&of_s3(), &AROUND_FILE, &[]).await;
}

#[tokio::test]
async fn the_id_and_the_time_of_another_body_count() {
    let body = json!({ "id": "1", "time": "1", "note": "detail-type" });
    assert_counted::<Value>(&body, &["/id", "/time"], &[]).await;
}
