//! The stored text of each kind of fingerprint.
//!
//! Only fingerprints with the same scheme are compared. So a changed scheme would silently end the
//! comparison with stored records, and a changed hash would turn their duplicates into mismatches.

use std::time::Duration;

use lambda_idempotency::http::{HttpRequest, HttpService, Reply, Scope};
use lambda_idempotency::stream::{
    Changed, DynamoDbRecord, KafkaRecord, KinesisRecord, StreamService,
};
use lambda_idempotency::{
    CallKey, Clock as _, Envelope, Event, EventKey, EventService, HandlerError, Idempotency, Key,
    Message, Retention, Source, SqsService,
};
use lambda_idempotency_testing::{SqsMessage, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::events::{file, invoke};
use crate::steps::faults::Calls;
use crate::streams::{self, kafka};
use crate::support::{Lab, batch, text};

#[rustfmt::skip]
const STORED: &[(&str, &str)] = &[
    ("sqs, default", "1:read:603f62668fa001ac55f84577abb6d376b9d0f2f6ff2013154d10f27c37d1feee"),
    ("sqs, body", "1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("sqs, one field", "1:at:/id:c916daa30cd38a105d1d286d960c3a528c6758a9491ffcacf3c428fb12a1e2c3"),
    ("sqs, two fields", "1:at:/amount:at:/id:1ae5e9b5f0131f7c46aac0b3ed79abcaac243909997504ffbe82a454f3d197ef"),
    ("sqs, steps", "steps:1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("sns in sqs, default", "1:read:603f62668fa001ac55f84577abb6d376b9d0f2f6ff2013154d10f27c37d1feee"),
    ("sns in sqs, body", "1:sns:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("sns in sqs, one field", "1:sns:at:/id:c916daa30cd38a105d1d286d960c3a528c6758a9491ffcacf3c428fb12a1e2c3"),
    ("sns in sqs, two fields", "1:sns:at:/amount:at:/id:1ae5e9b5f0131f7c46aac0b3ed79abcaac243909997504ffbe82a454f3d197ef"),
    ("sns in sqs, steps", "steps:1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("event bridge in sqs, default", "1:read:detail-type:ea96a6f1ff831feb16f78424469311bdf3a51443ed4005eb61a04abe44d81aad"),
    ("event bridge in sqs, body", "1:event-bridge:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("event bridge in sqs, one field", "1:event-bridge:at:/id:c916daa30cd38a105d1d286d960c3a528c6758a9491ffcacf3c428fb12a1e2c3"),
    ("event bridge in sqs, two fields", "1:event-bridge:at:/amount:at:/id:1ae5e9b5f0131f7c46aac0b3ed79abcaac243909997504ffbe82a454f3d197ef"),
    ("event bridge in sqs, steps", "steps:1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("detected sns, default", "1:read:603f62668fa001ac55f84577abb6d376b9d0f2f6ff2013154d10f27c37d1feee"),
    ("detected sns, body", "1:detect:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("detected sns, one field", "1:detect:at:/id:c916daa30cd38a105d1d286d960c3a528c6758a9491ffcacf3c428fb12a1e2c3"),
    ("detected sns, two fields", "1:detect:at:/amount:at:/id:1ae5e9b5f0131f7c46aac0b3ed79abcaac243909997504ffbe82a454f3d197ef"),
    ("detected sns, steps", "steps:1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("detected event bridge, default", "1:read:detail-type:ea96a6f1ff831feb16f78424469311bdf3a51443ed4005eb61a04abe44d81aad"),
    ("detected event bridge, body", "1:detect:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("detected event bridge, one field", "1:detect:at:/id:c916daa30cd38a105d1d286d960c3a528c6758a9491ffcacf3c428fb12a1e2c3"),
    ("detected event bridge, two fields", "1:detect:at:/amount:at:/id:1ae5e9b5f0131f7c46aac0b3ed79abcaac243909997504ffbe82a454f3d197ef"),
    ("detected event bridge, steps", "steps:1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("sqs, exception", "1:read:603f62668fa001ac55f84577abb6d37609ec6fa02cdb5c35e96b0ac6553c0f4b"),
    ("sqs, body that is no JSON", "1:body:c89e3ab9aa9b5899dee06a64f36af524d763c611a2cf8f1b68256bd090bba9d1"),
    ("sqs, long pointer", "1:at:#f7b36aaa140cacf7904d93a54535a0f3:82b44ffee75800dba1b211d7b2cf098f3e3e9560b0b13367070fd430dab0a12b"),
    ("rounded key, default", "1:read:969b68d9f01734c8dd749ebdee42a77f8324597cc929570f7cdf55f1c50a7c94"),
    ("rounded key, no comparison", "1:key:1ab2d39f9441c5f608b88759fd66fd2b8c798cba7b9d3bf541eec3cee95607fc"),
    ("rounded key, steps", "1:body:1ab2d39f9441c5f608b88759fd66fd2b8c798cba7b9d3bf541eec3cee95607fc"),
    ("invocation, default", "1:read:603f62668fa001ac55f84577abb6d376345f352396c8290d25e2d57dd7aebf65"),
    ("sns, default", "1:read:603f62668fa001ac55f84577abb6d376345f352396c8290d25e2d57dd7aebf65"),
    ("sns, body", "1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("sns, one field", "1:at:/amount:82b44ffee75800dba1b211d7b2cf098f3e3e9560b0b13367070fd430dab0a12b"),
    ("sns, steps", "steps:1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("event bridge, default", "1:read:detail-type:ea96a6f1ff831feb16f78424469311bddce2dc91bbf5f1f48682b468441c761b"),
    ("s3, default", "1:read:s3:9bd6276163c13a48b3e41e8e28c5e5ce82628c237ff1faf693f3c9fb136b9987"),
    ("addition, default", "1:read:detail-type:729a95476a7b2c9339306c04d47bad3d487c06125d9158f6a9b18c758c05aec7"),
    ("addition, id of AWS", "1:added::8d026852eece7ac2a3a16a9b939bc03e6b67a3ad44a9a5848885f13c7ae9234f"),
    ("addition, id of AWS and body", "1:added:1:body::00a642e3d61a99fc075346468a232c88b7a1c78d664c27f7289937218f1264e5"),
    ("pipe, message", "1:read:pipe:message:de0a2e5bee645ae34e463019faa61448345f352396c8290d25e2d57dd7aebf65"),
    ("pipe, object", "1:read:pipe:object:6dc5d754121646b0a54ab3646f114403fb33976fd01246f11177770a4ba9a045"),
    ("pipe, record", "1:read:pipe:record:515c5bb9858f9181ed727f4ce7b8c0edf2325c7d07dc5b6861aa93065f82ace6"),
    ("pipe, steps", "steps:1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("two ids", "1:event-id::1e6ae9e52786c121e2b973071c94d41cec62dd7e5d402e523fbc23213923ef4c"),
    ("two ids, one field", "1:event-id:1:at:/amount::44456d9936968c6ec595269bc6f97b4388354c08feaae0500f2af49d685d53b5"),
    ("two ids, body", "1:event-id:1:body::539accbdab6e64b4895e943c72655494cd2817e4f27c6721d8807395b7acf7a5"),
    ("kinesis, default", "1:read:603f62668fa001ac55f84577abb6d376b9d0f2f6ff2013154d10f27c37d1feee"),
    ("kinesis, body", "1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("kinesis, one field", "1:at:/amount:82b44ffee75800dba1b211d7b2cf098f3e3e9560b0b13367070fd430dab0a12b"),
    ("kinesis, steps", "steps:1:body:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("kinesis, part", "1:part:a2eac80a5be80e27d3ee3aad2f7e9a64fb3e0befa1bdecbc74ce196aaa0bb90a"),
    ("kafka", "1:kafka:910a7df5c3da3fc64adda05379f2a163b44794486eac768e8c128e4c5251eba5"),
    ("table, default", "1:read:ba3035f37a2cfa53a961660f05e2f873d34643a7dffcaf3104c0e411e60cc53d"),
    ("table, deletion", "steps:deletion:1:body:40c1d7bc81167deb4c56a8c4878eee19315cf36e240587526c297d7d1c34bfba"),
    ("http, default", "1:http:c6badf01a9ea1f188efa53e4aaa04b35b93300e165e800f08fc3fef7d4fe3e7b"),
    ("http, one field", "1:http:at:/id:c916daa30cd38a105d1d286d960c3a528c6758a9491ffcacf3c428fb12a1e2c3"),
    ("http, two fields", "1:http:at:/amount:at:/id:1ae5e9b5f0131f7c46aac0b3ed79abcaac243909997504ffbe82a454f3d197ef"),
    ("http, steps", "1:http:c6badf01a9ea1f188efa53e4aaa04b35b93300e165e800f08fc3fef7d4fe3e7b"),
    ("run", "1:call:75a897dd7081e05504462c2e51f22e0a45baacda45f16d01d52d887d31db49ca"),
    ("run, none", "1:call:a534e16a00271d9f84e9ecea5f0aab0ea52d02916f3e1af4839b45f516405638"),
    ("run, key of a message", "steps:none"),
];

#[tokio::test]
async fn the_stored_text_of_each_kind_of_fingerprint_never_changes() {
    let mut recorder = Recorder {
        lab: Lab::claiming_first().await,
        stored: Vec::new(),
    };
    Box::pin(record_messages(&mut recorder)).await;
    Box::pin(record_events(&mut recorder)).await;
    Box::pin(record_streams(&mut recorder)).await;
    Box::pin(record_requests(&mut recorder)).await;
    Box::pin(record_runs(&mut recorder)).await;

    let stored: Vec<_> = recorder
        .stored
        .iter()
        .map(|(name, text)| (name.as_str(), text.as_str()))
        .collect();
    let changed: Vec<_> = stored.iter().filter(|row| !STORED.contains(row)).collect();
    assert!(changed.is_empty(), "{changed:#?}");
    assert_eq!(stored, STORED);
}

/// A request's fingerprint for steps is only compared with records, and no service stores it.
#[tokio::test]
async fn the_fingerprint_for_the_steps_of_a_request_never_changes() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.http(async |request: HttpRequest<Value>| {
        request
            .step("charge", Calls::default().returning(()))
            .await?;
        Err::<(), HandlerError>(Reply::new(http::StatusCode::PAYMENT_REQUIRED, "").into())
    });
    let service = service.scope(Scope::anonymous());
    assert_eq!(service.process(payment_request()).await.status(), 402);
    let record = lab.items(&lab.tables.records).await.remove(0);
    for (stored, status) in [
        (
            "steps:1:http:c6badf01a9ea1f188efa53e4aaa04b35b93300e165e800f08fc3fef7d4fe3e7b",
            402,
        ),
        (
            "steps:1:http:0000000000000000000000000000000000000000000000000000000000000000",
            422,
        ),
    ] {
        let put = lab.direct.put_item().table_name(&lab.tables.records);
        let put = put.set_item(Some(record.clone()));
        put.item("validation", text(stored)).send().await.unwrap();
        let response = service.process(payment_request()).await;
        assert_eq!(response.status(), status, "{stored}");
    }
}

fn payment_request() -> http::Request<String> {
    let request = http::Request::post("/payments?dry=no").header("idempotency-key", "k");
    request.body(payment().to_string()).unwrap()
}

/// The members are sorted, so that the bytes don't depend on how `serde_json` orders them.
fn payment() -> Value {
    json!({ "amount": 10, "id": "p-1", "sent_at": 7 })
}

/// A type that skips a field of the payment.
#[derive(Deserialize, Serialize)]
struct Payment {
    amount: u64,
    id: String,
}

async fn accept<B, S>(_: Message<B, S>) -> Result<(), HandlerError> {
    Ok(())
}

/// Delivers one payload at a time, and collects the fingerprint that its record holds.
struct Recorder {
    lab: Lab,
    stored: Vec<(String, String)>,
}

impl Recorder {
    fn with_steps(&self) -> Idempotency {
        self.lab.builder().strict_steps().build().unwrap()
    }

    /// Notes the fingerprint of the only record, and deletes the record.
    async fn collect(&mut self, name: &str) {
        let reports = self.lab.take_reports();
        let table = &self.lab.tables.records;
        let records = self.lab.items(table).await;
        let fingerprint = match records.as_slice() {
            [record] if record.contains_key("validation") => {
                record["validation"].as_s().unwrap().clone()
            }
            _ => format!("no fingerprint in {records:?} after {reports:?}"),
        };
        self.stored.push((name.to_owned(), fingerprint));
        for record in records {
            let delete = self.lab.direct.delete_item().table_name(table);
            let delete = delete.key("id", record["id"].clone());
            Box::pin(delete.send()).await.unwrap();
        }
    }

    async fn message<B: Send + 'static>(
        &mut self,
        name: &str,
        service: SqsService<B>,
        message: &SqsMessage,
    ) {
        Box::pin(self.lab.failures(&service, batch([message.record(1)]))).await;
        self.collect(name).await;
    }

    async fn event(&mut self, name: &str, service: EventService<Value>, event: &Value) {
        let mut event = event.clone();
        event.sort_all_objects();
        let response = Box::pin(invoke(&self.lab, &service, event)).await;
        match response {
            Ok(_) => self.collect(name).await,
            Err(error) => self.stored.push((name.to_owned(), error.to_string())),
        }
    }

    async fn stream<B: Send + 'static, S: Source>(
        &mut self,
        name: &str,
        service: StreamService<B, S>,
        event: &Value,
    ) {
        let mut event = event.clone();
        event.sort_all_objects();
        let response = Box::pin(self.lab.stream(&service, &event)).await;
        match response {
            Ok(_) => self.collect(name).await,
            Err(error) => self.stored.push((name.to_owned(), error.to_string())),
        }
    }

    async fn request(&mut self, name: &str, service: HttpService<Value>) {
        Box::pin(service.process(payment_request())).await;
        self.collect(name).await;
    }

    async fn run(&mut self, name: &str, key: CallKey, payload: &(impl Serialize + Sync)) {
        let idempotency = self.with_steps();
        let deadline = self.lab.clock.now() + Duration::from_secs(30);
        let run = idempotency.run(key, payload, deadline, async |_| Ok(()));
        let _ = Box::pin(run).await;
        self.collect(name).await;
    }
}

async fn record_messages(recorder: &mut Recorder) {
    let plain = sqs::json(&payment());
    let of_sns = plain.clone().sns("n-1");
    let of_event_bridge = plain.clone().event_bridge("e-1");
    let by_id = |idempotency: Idempotency| {
        let service = idempotency.sqs(accept::<Payment, _>);
        service.key(Key::body("/id").unwrap())
    };
    for (source, envelope, message) in [
        ("sqs", Envelope::None, &plain),
        ("sns in sqs", Envelope::Sns, &of_sns),
        (
            "event bridge in sqs",
            Envelope::EventBridge,
            &of_event_bridge,
        ),
        ("detected sns", Envelope::Detect, &of_sns),
        ("detected event bridge", Envelope::Detect, &of_event_bridge),
    ] {
        let default = by_id(recorder.lab.idempotency()).envelope(envelope);
        let one_field = default.clone().fingerprint_at("/id").unwrap();
        let two_fields = one_field.clone().fingerprint_at("/amount").unwrap();
        let steps = by_id(recorder.with_steps()).envelope(envelope);
        for (setting, service) in [
            ("default", default.clone()),
            ("body", default.fingerprint_body()),
            ("one field", one_field),
            ("two fields", two_fields),
            ("steps", steps.without_fingerprint()),
        ] {
            let name = format!("{source}, {setting}");
            recorder.message(&name, service, message).await;
        }
    }

    let idempotency = recorder.lab.idempotency();
    let except = by_id(idempotency.clone()).fingerprint_except("/amount");
    recorder
        .message("sqs, exception", except.unwrap(), &plain)
        .await;

    let of_text = idempotency.sqs_with(|_| Ok(()), accept).fingerprint_body();
    recorder
        .message("sqs, body that is no JSON", of_text, &sqs::text("pay 10"))
        .await;

    let long_name = "a".repeat(200);
    let long_pointer = idempotency
        .sqs(accept::<Value, _>)
        .fingerprint_at(&format!("/{long_name}"));
    let message = sqs::json(&json!({ long_name: 10 }));
    recorder
        .message("sqs, long pointer", long_pointer.unwrap(), &message)
        .await;

    let builder = recorder.lab.builder().retention(Retention::days(60));
    let with_steps = builder.strict_steps().build().unwrap();
    let rounding = |idempotency: Idempotency| {
        let key = Key::powertools_typescript("f", Key::body("").unwrap()).unwrap();
        idempotency.sqs(accept::<Value, _>).key(key)
    };
    let default = rounding(recorder.lab.for_powertools());
    for (name, service) in [
        ("rounded key, default", default.clone()),
        ("rounded key, no comparison", default.without_fingerprint()),
        (
            "rounded key, steps",
            rounding(with_steps).without_fingerprint(),
        ),
    ] {
        recorder
            .message(name, service, &sqs::text("9007199254740993"))
            .await;
    }
}

async fn record_events(recorder: &mut Recorder) {
    let mut of_sns = file("sns");
    of_sns["Records"][0]["Sns"]["Message"] = payment().to_string().into();
    let mut of_event_bridge = file("event-bridge");
    of_event_bridge["detail"] = payment();
    let mut with_addition = of_event_bridge.clone();
    with_addition["tenant"] = "acme".into();
    let mut of_queue = file("pipe-from-sqs");
    of_queue[0]["body"] = payment().to_string().into();
    let of_table = json!([{
        "eventSource": "aws:dynamodb",
        "eventID": "e-1",
        "dynamodb": { "SequenceNumber": "1", "NewImage": { "id": { "S": "p-1" } } },
    }]);
    let reshaped = json!([{ "messageId": "m-1", "payment": payment() }]);
    let with_two_ids = json!([{ "messageId": "m-1", "eventID": "e-1", "amount": 10 }]);

    let by_aws_id = recorder.lab.idempotency().event(accept::<Value, Event>);
    let by_own_key = by_aws_id.clone().key_by(|_| "p-1".to_owned());
    let own_pipe = by_own_key.clone().pipe();
    let pipe = by_aws_id.clone().pipe();
    let steps = recorder.with_steps().event(accept::<Value, Event>);
    let amount = |service: &EventService<Value>| service.clone().fingerprint_at("/amount").unwrap();
    for (name, service, event) in [
        ("invocation, default", by_own_key.clone(), &payment()),
        ("sns, default", by_own_key.clone(), &of_sns),
        ("sns, body", by_own_key.clone().fingerprint_body(), &of_sns),
        ("sns, one field", amount(&by_own_key), &of_sns),
        ("sns, steps", steps.clone(), &of_sns),
        (
            "event bridge, default",
            by_own_key.clone(),
            &of_event_bridge,
        ),
        ("s3, default", by_own_key.clone(), &file("s3")),
        ("addition, default", by_own_key, &with_addition),
        ("addition, id of AWS", by_aws_id.clone(), &with_addition),
        (
            "addition, id of AWS and body",
            by_aws_id.fingerprint_body(),
            &with_addition,
        ),
        ("pipe, message", own_pipe.clone(), &of_queue),
        ("pipe, object", own_pipe.clone(), &of_table),
        ("pipe, record", own_pipe, &reshaped),
        (
            "pipe, steps",
            steps.pipe().key(EventKey::message_id()),
            &of_queue,
        ),
        ("two ids", pipe.clone(), &with_two_ids),
        ("two ids, one field", amount(&pipe), &with_two_ids),
        ("two ids, body", pipe.fingerprint_body(), &with_two_ids),
    ] {
        recorder.event(name, service, event).await;
    }
}

async fn record_streams(recorder: &mut Recorder) {
    let idempotency = recorder.lab.idempotency();
    let mut record = streams::record(1, "k", &payment());
    let of_kinesis = streams::event(std::slice::from_ref(&record));
    let consumer = "arn:aws:kinesis:eu-central-1:123456789012:stream/entries/consumer/c:1";
    record["eventSourceARN"] = consumer.into();
    let of_consumer = streams::event(&[record]);
    let by_identity = idempotency.kinesis(accept::<Payment, KinesisRecord>);
    let by_id = by_identity.clone().key_by(|payment| payment.id.clone());
    let steps = recorder
        .with_steps()
        .kinesis(accept::<Payment, KinesisRecord>);
    for (name, service, event) in [
        ("kinesis, default", by_id.clone(), &of_kinesis),
        (
            "kinesis, body",
            by_id.clone().fingerprint_body(),
            &of_kinesis,
        ),
        (
            "kinesis, one field",
            by_id.fingerprint_at("/amount").unwrap(),
            &of_kinesis,
        ),
        ("kinesis, steps", steps, &of_kinesis),
        ("kinesis, part", by_identity, &of_consumer),
    ] {
        recorder.stream(name, service, event).await;
    }

    let entry = kafka::entry(1, Some("k"), &payment());
    let of_kafka = kafka::event(&json!({ "entries-0": [entry] }));
    let by_offset = idempotency.kafka(accept::<Payment, KafkaRecord>);
    recorder.stream("kafka", by_offset, &of_kafka).await;

    let change = |name: &str, image: &str| {
        streams::event(&[json!({
            "eventID": "e-1",
            "eventName": name,
            "eventSource": "aws:dynamodb",
            "eventSourceARN": "arn:aws:dynamodb:eu-central-1:123456789012:table/payments/stream/1",
            "dynamodb": {
                "Keys": { "id": { "S": "p-1" } },
                image: { "amount": { "N": "10" }, "id": { "S": "p-1" } },
                "SequenceNumber": "100",
                "StreamViewType": "NEW_AND_OLD_IMAGES",
            },
        })])
    };
    let by_key: StreamService<_, DynamoDbRecord> = idempotency
        .dynamodb_stream(async |_: Changed<Payment>| Ok(()))
        .key_by(|_| "p-1".to_owned());
    let one_field = by_key.clone().fingerprint_at("/NewImage/amount").unwrap();
    recorder
        .stream("table, default", by_key, &change("INSERT", "NewImage"))
        .await;
    recorder
        .stream("table, deletion", one_field, &change("REMOVE", "OldImage"))
        .await;
}

async fn record_requests(recorder: &mut Recorder) {
    let service = |idempotency: Idempotency| {
        let service = idempotency.http(async |_: HttpRequest<Value>| Ok(()));
        service.scope(Scope::anonymous())
    };
    let default = service(recorder.lab.idempotency());
    let one_field = default.clone().fingerprint_at("/id").unwrap();
    let two_fields = one_field.clone().fingerprint_at("/amount").unwrap();
    for (name, service) in [
        ("http, default", default),
        ("http, one field", one_field),
        ("http, two fields", two_fields),
        ("http, steps", service(recorder.with_steps())),
    ] {
        recorder.request(name, service).await;
    }
}

async fn record_runs(recorder: &mut Recorder) {
    recorder.run("run", "k".into(), &payment()).await;
    recorder.run("run, none", "k".into(), &None::<u32>).await;
    recorder
        .run("run, key of a message", CallKey::of_message("k"), &())
        .await;
}
