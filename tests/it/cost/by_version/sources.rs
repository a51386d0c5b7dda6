//! Batches, FIFO order, retries and streams work without records.

use lambda_idempotency::{Delivery, Key};
use lambda_idempotency_testing::Request;
use tracing::Level;

use super::*;
use crate::support::Logs;

#[tokio::test]
async fn a_failure_holds_up_only_its_own_fifo_group() {
    let lab = start().await;
    let batch = [
        sqs::json(&1).fifo("a"),
        sqs::text("no version").fifo("a"),
        sqs::json(&3).fifo("a"),
        sqs::json(&1).fifo("b"),
    ];
    let delivered = lab.deliver(&service(&lab, put), &batch).await;
    assert_eq!(delivered.coming_back(), [batch[1].id(), batch[2].id()]);
    assert_eq!(items(&lab).await, json!([copy_at(1)]));
}

#[cfg(feature = "sqs-visibility")]
#[tokio::test]
async fn with_retries_a_permanent_failure_is_a_dead_letter_at_once() {
    let lab = start().await;
    let service = idempotency(&lab).sqs(async |message: Message<u32>| match message.body {
        0 => Err(lambda_idempotency::HandlerError::permanent("no version")),
        version => Ok(put(version)),
    });
    let service = service.retries(lambda_idempotency::SqsRetries::new(lab.sqs()));
    let mut queue = lambda_idempotency_testing::Queue::new();
    queue.send([&sqs::json(&1), &sqs::json(&0)]);
    assert_eq!(queue.drain(&lab, &service).await.len(), 1);
    let dead = queue.dead_letters().iter().map(|message| message.body());
    assert_eq!(Vec::from_iter(dead), ["0"]);
    assert_eq!(items(&lab).await, json!([copy_at(1)]));
}

#[tokio::test]
async fn combined_requests_and_the_cache_have_no_effect() {
    let lab = start().await;
    let builder = lab
        .idempotency()
        .claim(Claim::ByVersion)
        .cache_completed(10);
    let service = builder
        .build()
        .unwrap()
        .sqs(async |message: Message<u32>| Ok(put(message.body)));
    let service = service.group(Duration::from_millis(20));
    let batch = [sqs::json(&2), sqs::json(&1)];
    for _ in 0..2 {
        let delivered = lab.deliver(&service, &batch).await;
        delivered.assert_all(Outcome::Completed);
        assert_eq!(delivered.requests(), [Request::Commit; 2]);
    }
    assert_eq!(items(&lab).await, json!([copy_at(2)]));
}

#[cfg(feature = "kinesis")]
#[tokio::test]
async fn a_stream_needs_no_read_and_a_repeated_batch_changes_nothing() {
    use lambda_idempotency::stream::{KinesisRecord, StreamEvent};

    let lab = start().await;
    let handler = async |change: Message<u32, KinesisRecord>| Ok(put(change.body).write(count()));
    let service = idempotency(&lab).kinesis(handler).partial_responses();
    let mut stream = lambda_idempotency_testing::Stream::kinesis("changes", lab.clock());
    for version in 1..=3 {
        stream.put("copy", &version);
    }
    let event = stream.next_batch().unwrap().event().to_string();
    for _ in 0..2 {
        lab.wire().take_sent();
        let event: StreamEvent = serde_json::from_str(&event).unwrap();
        let context = context(&lab);
        let response = serde_json::to_value(service.process(event, &context).await.unwrap());
        assert_eq!(response.unwrap()["batchItemFailures"], json!([]));
        assert_eq!(lab.wire().take_operations(), ["TransactWriteItems"; 3]);
        assert_eq!(
            items(&lab).await,
            json!([copy_at(3), { "id": "counter", "changes": 3 }])
        );
    }
}

#[tokio::test]
async fn a_missing_or_doubtful_key_neither_fails_nor_warns() {
    let (lab, logs) = (start().await, Logs::listen());
    let of_another_body = Delivery::identity_value("m-1", "another body");
    let edited = sqs::json(&1).attribute(Delivery::IDENTITY_ATTRIBUTE, of_another_body);
    let with_key = service(&lab, put).key(Key::body("/missing").unwrap());
    for service in [service(&lab, put), with_key] {
        lab.deliver(&service, [&edited])
            .await
            .assert_all(Outcome::Completed);
    }
    assert_eq!(logs.levels(), [Level::INFO; 2]);
}

#[cfg(feature = "kinesis")]
#[tokio::test]
async fn a_stream_record_needs_no_key() {
    use lambda_idempotency::stream::{KinesisRecord, StreamEvent};

    let lab = start().await;
    let handler = async |change: Message<u32, KinesisRecord>| Ok(put(change.body));
    let service = idempotency(&lab)
        .kinesis(handler)
        .key_by(|_| None::<String>);
    let mut stream = lambda_idempotency_testing::Stream::kinesis("changes", lab.clock());
    stream.put("copy", &1);
    let event = stream.next_batch().unwrap().event().to_string();
    let event: StreamEvent = serde_json::from_str(&event).unwrap();
    service.process(event, &context(&lab)).await.unwrap();
    assert_eq!(items(&lab).await, json!([copy_at(1)]));
}

#[cfg(feature = "event")]
#[tokio::test]
async fn an_event_needs_no_key() {
    let lab = start().await;
    let handler = async |change: Message<u32, lambda_idempotency::Event>| Ok(put(change.body));
    let (event, context) = (serde_json::from_str("1").unwrap(), context(&lab));
    idempotency(&lab)
        .event(handler)
        .process(event, &context)
        .await
        .unwrap();
    assert_eq!(items(&lab).await, json!([copy_at(1)]));
}
