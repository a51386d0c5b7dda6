//! A message keeps its identity when it is moved to a dead-letter queue and back.

use std::time::Duration;

use lambda_idempotency::{
    Attempt, Claim, Clock as _, Delivery, Envelope, HandlerError, Key, Message, MissingKey,
    Outcome, SqsRetries, SqsService,
};
use lambda_idempotency_testing::{Calls, Queue, Sandbox, SqsMessage, sqs};
use serde_json::Value;

use super::lab;
use crate::support::{Logs, Record, batch, context};

const IDENTITY: &str = "LambdaIdempotencyIdentity";

/// Returns a function that charges in a step, and then fails for good.
fn charging(lab: &Sandbox) -> SqsService<Value> {
    let calls = lab.fake::<Calls>();
    let handler = move |message: Message<Value>| {
        let calls = calls.clone();
        async move {
            let charge = move |key: String| async move {
                calls.record("charge", key);
                Ok::<(), HandlerError>(())
            };
            message.step("charge", charge).await?;
            Err::<(), _>(HandlerError::permanent("no such account"))
        }
    };
    let idempotency = lab.idempotency().claim(Claim::First).strict_steps();
    // Some tests pass a Powertools key, which needs an explicit retention.
    let idempotency = idempotency.retention(lambda_idempotency::Retention::days(60));
    let service = idempotency
        .build()
        .unwrap()
        .sqs(handler)
        .key(Key::message_id());
    service.retries(SqsRetries::new(lab.sqs()))
}

/// Returns a function without steps that calls with a downstream key, and then fails for good.
fn refusing(lab: &Sandbox) -> SqsService<Value> {
    let calls = lab.fake::<Calls>();
    let handler = move |message: Message<Value>| {
        calls.record("charge", message.downstream_key("charge"));
        async { Err::<(), _>(HandlerError::permanent("no such account")) }
    };
    let service = lab.idempotency().build().unwrap().sqs(handler);
    service.retries(SqsRetries::new(lab.sqs()))
}

fn accepting(lab: &Sandbox) -> SqsService<Value> {
    let idempotency = lab.idempotency().build().unwrap();
    idempotency.sqs(async |_: Message<Value>| Ok(()))
}

/// Lets a message fail, and returns its dead letter under one more id, as SQS moves it back.
async fn moved(lab: &Sandbox, service: &SqsService<Value>, message: &SqsMessage) -> SqsMessage {
    let mut queue = Queue::new();
    queue.send([message]);
    queue
        .poll(lab, service)
        .await
        .unwrap()
        .assert(&[Outcome::Failed]);
    queue.dead_letters()[0].sent_again()
}

fn with_attributes(count: usize) -> SqsMessage {
    (0..count).fold(sqs::json(&1), |message, at| {
        message.attribute(&format!("a{at}"), "x")
    })
}

#[tokio::test]
async fn a_charge_is_made_once_however_often_its_message_is_moved() {
    let full_after_an_earlier_move = with_attributes(8)
        .attribute("OriginalMessageId", "m-0")
        .attribute("FailureReason", "the handler failed: closed");
    let parts = Key::parts([Key::message_id(), Key::body("").unwrap()]);
    for (mut message, key) in [
        (sqs::json(&1), Key::default()),
        (sqs::json(&1).fifo("a"), Key::message_id()),
        (sqs::json(&1).sns("n-1"), parts),
        (with_attributes(9), Key::default()),
        (full_after_an_earlier_move, Key::default()),
        #[cfg(feature = "jmespath")]
        (sqs::json(&1), Key::jmespath("messageId").unwrap()),
    ] {
        let lab = lab().await;
        let service = charging(&lab).envelope(Envelope::Detect).key(key);
        for _ in 0..3 {
            message = moved(&lab, &service, &message).await;
            let attributes = &message.record(1)["messageAttributes"];
            assert!(attributes.as_object().unwrap().len() <= 10);
        }
        assert_eq!(lab.fake::<Calls>().count("charge"), 1, "{message:?}");
    }
}

#[tokio::test]
async fn a_moved_message_keeps_its_downstream_keys_also_without_a_key() {
    for key in [Key::default(), Key::attribute("absent")] {
        let lab = lab().await;
        let service = refusing(&lab).key(key);
        let service = service.missing_key(MissingKey::RunUnprotected);
        let back = moved(&lab, &service, &sqs::json(&1)).await;
        lab.deliver(&service, [&back])
            .await
            .assert(&[Outcome::Failed]);
        let calls = lab.fake::<Calls>();
        assert_eq!((calls.count("charge"), calls.keys("charge")), (2, 1));
    }
}

#[tokio::test]
async fn the_log_says_how_many_messages_were_moved() {
    let (lab, logs) = (lab().await, Logs::listen());
    let _ = moved(&lab, &refusing(&lab), &sqs::json(&1)).await;
    let line = "1 poison messages were sent to the dead-letter queue";
    assert!(logs.text().contains(line), "{}", logs.text());
}

#[tokio::test]
async fn copies_of_a_moved_message_are_duplicates() {
    let lab = lab().await;
    let back = moved(&lab, &refusing(&lab), &sqs::json(&1)).await;
    let copy = back.sent_again();
    let deliveries = lab.deliver(&accepting(&lab), [&back, &copy]).await;
    deliveries.assert(&[Outcome::Completed, Outcome::Duplicate]);
}

#[tokio::test]
async fn other_bodies_with_the_attributes_of_a_moved_message_are_messages_of_their_own() {
    let lab = lab().await;
    let back = moved(&lab, &refusing(&lab), &sqs::json(&1)).await;
    let [one, other] = ["2", "2"].map(|body| back.sent_again().field("body", body));
    let moved_on = moved(&lab, &refusing(&lab), &other).await;
    let deliveries = lab.deliver(&accepting(&lab), [&back, &one, &other]).await;
    deliveries.assert(&[Outcome::Completed; 3]);
    let deliveries = lab.deliver(&accepting(&lab), [&moved_on]).await;
    deliveries.assert(&[Outcome::Duplicate]);
}

#[tokio::test]
async fn an_attribute_that_is_no_identity_joins_no_messages() {
    let lab = lab().await;
    // The SHA-256 of the body, behind a blank id.
    let blank = " :6b86b273ff34fce19d6b804eff5a3f5747ada4eaa22f1d49c01e52ddb7875b4b";
    for (name, value) in [
        ("OriginalMessageId", "m-1"),
        (IDENTITY, "m-1"),
        (IDENTITY, blank),
    ] {
        let one = sqs::json(&1).attribute(name, value);
        let other = one.sent_again();
        let deliveries = lab.deliver(&accepting(&lab), [&one, &other]).await;
        deliveries.assert(&[Outcome::Completed; 2]);
    }
}

#[tokio::test]
async fn a_message_with_calls_and_ten_attributes_is_left_for_sqs_to_move() {
    for (service, calls) in [(charging as fn(&Sandbox) -> _, 1), (refusing, 5)] {
        let lab = lab().await;
        let (mut queue, message) = (Queue::new(), with_attributes(10));
        queue.send([&message]);
        let logs = Logs::listen();
        queue.drain(&lab, &service(&lab)).await;
        assert_eq!(queue.dead_letters()[0].id(), message.id());
        assert!(logs.text().contains("ten attributes"), "{}", logs.text());
        assert_eq!(lab.fake::<Calls>().count("charge"), calls);
    }
}

#[cfg(all(feature = "jmespath", feature = "powertools"))]
#[tokio::test]
async fn a_message_with_ten_attributes_stays_if_an_expression_selects_its_id() {
    let by_id = Key::jmespath("[body, messageId]").unwrap();
    for (key, is_moved) in [
        (by_id.clone(), false),
        (Key::powertools_python("f", by_id).unwrap(), false),
        (Key::jmespath("body").unwrap(), true),
    ] {
        let lab = lab().await;
        let (service, mut queue) = (charging(&lab).key(key), Queue::new());
        let message = with_attributes(10);
        queue.send([&message]);
        queue.drain(&lab, &service).await;
        assert_eq!(queue.dead_letters()[0].id() != message.id(), is_moved);
        let redriven = lab.deliver(&service, queue.dead_letters()).await;
        redriven.assert(&[Outcome::Failed]);
        assert_eq!(lab.fake::<Calls>().count("charge"), 1);
    }
}

#[tokio::test]
async fn a_message_with_ten_attributes_is_moved_at_once_if_its_id_is_no_key() {
    let lab = lab().await;
    let service = charging(&lab).key(Key::attribute("a0"));
    let message = with_attributes(10);
    let back = moved(&lab, &service, &message).await;
    let attributes = |message: &SqsMessage| message.record(1)["messageAttributes"].take();
    assert_eq!(attributes(&back), attributes(&message));
}

#[tokio::test]
async fn a_run_under_the_identity_of_a_message_with_ten_attributes_is_not_repeated() {
    let lab = lab().await;
    // At commit, the work of a `run` runs at each call.
    let idempotency = lab.idempotency().claim(Claim::First).build().unwrap();
    let calls = lab.fake::<Calls>();
    let service = idempotency.clone().sqs(move |message: Message<Value>| {
        let (idempotency, calls) = (idempotency.clone(), calls.clone());
        async move {
            let key = message.delivery().identity().unwrap();
            let charge = async |attempt: Attempt| {
                calls.record("charge", attempt.downstream_key("charge"));
                Ok(())
            };
            idempotency
                .run(key, &(), message.deadline(), charge)
                .await?;
            Err::<(), _>(HandlerError::permanent("no address"))
        }
    });
    let (service, mut queue) = (service.retries(SqsRetries::new(lab.sqs())), Queue::new());
    queue.send([&with_attributes(10)]);
    queue.drain(&lab, &service).await;
    lab.deliver(&service, queue.dead_letters())
        .await
        .assert(&[Outcome::Failed]);
    assert_eq!(lab.fake::<Calls>().count("charge"), 1);
}

#[tokio::test]
async fn an_error_in_place_of_a_refused_step_is_not_final_and_names_the_refusal() {
    let lab = lab().await;
    let declining = async |message: Message<Value>| {
        let charge = message.step("charge", async |_| Ok::<(), HandlerError>(()));
        charge
            .await
            .map_err(|_| HandlerError::permanent("declined"))
    };
    let without_steps = lab.idempotency().build().unwrap().sqs(declining);
    let (mut queue, logs) = (Queue::new(), Logs::listen());
    queue.send([&sqs::json(&1)]);
    let service = without_steps.retries(SqsRetries::new(lab.sqs()));
    queue
        .poll(&lab, &service)
        .await
        .unwrap()
        .assert(&[Outcome::Failed]);
    assert!(queue.dead_letters().is_empty());
    assert!(logs.text().contains("`.strict_steps()`"), "{}", logs.text());
}

#[tokio::test]
async fn a_message_with_ten_attributes_stays_if_its_decoder_may_give_the_identity_as_key() {
    let lab = lab().await;
    let identity = |delivery: &Delivery| Ok(delivery.identity().map(str::to_owned));
    let fail = async |_: Message<Option<String>>| Err::<(), _>(HandlerError::permanent("no"));
    let service = lab.idempotency().build().unwrap().sqs_with(identity, fail);
    let service = service
        .key_by(Option::clone)
        .retries(SqsRetries::new(lab.sqs()));
    let (mut queue, message) = (Queue::new(), with_attributes(10));
    queue.send([&message]);
    queue.drain(&lab, &service).await;
    assert_eq!(queue.dead_letters()[0].id(), message.id());
}

#[tokio::test]
async fn the_redrive_policy_is_read_again_after_some_minutes() {
    let lab = lab().await;
    let (service, mut queue) = (refusing(&lab), Queue::new());
    let mut requests = Vec::new();
    for minutes in [0, 1, 5] {
        lab.clock().advance(std::time::Duration::from_mins(minutes));
        queue.send([&sqs::json(&minutes)]);
        requests.push(super::to_sqs(&queue.poll(&lab, &service).await.unwrap()));
    }
    assert_eq!(requests, [2, 1, 2]);
}

#[tokio::test]
async fn a_preview_finds_the_record_of_a_moved_message() {
    let lab = lab().await;
    let (service, message) = (charging(&lab), sqs::json(&1));
    let back = moved(&lab, &service, &message).await;
    let batch = sqs::batch([back.record(1), sqs::json(&1).record(1)]);
    let previews = service.preview(batch).await.unwrap();
    let record_id = format!("sandbox#{}", message.id());
    assert_eq!(previews[0].record_id.as_deref(), Some(&*record_id));
    let records = previews.iter().map(|one| (one.has_record, one.steps));
    assert_eq!(records.collect::<Vec<_>>(), [(true, 1), (false, 0)]);
}

#[cfg(feature = "event")]
#[tokio::test]
async fn a_moved_message_keeps_its_record_behind_a_pipe() {
    let lab = lab().await;
    let message = sqs::json(&1);
    let back = moved(&lab, &refusing(&lab), &message).await;
    let handler = async |_: Message<Value, lambda_idempotency::Event>| Ok(());
    let service = lab.idempotency().build().unwrap().event(handler).pipe();
    let event = format!("[{},{}]", message.record(1), back.record(1));
    let event = serde_json::from_str(&event).unwrap();
    let context = sqs::context(lab.now() + std::time::Duration::from_secs(30));
    service.process(event, &context).await.unwrap();
    assert_eq!(lab.records().await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_move_does_not_replace_the_attribute_that_is_the_key() {
    let attribute = || Key::attribute("OriginalMessageId");
    for key in [
        attribute(),
        Key::parts([Key::body("").unwrap(), attribute()]),
        #[cfg(feature = "jmespath")]
        Key::jmespath("messageAttributes.OriginalMessageId.stringValue").unwrap(),
        #[cfg(feature = "powertools")]
        Key::powertools_python("f", attribute()).unwrap(),
    ] {
        let lab = lab().await;
        let service = charging(&lab).key(key);
        let mut queue = Queue::new();
        queue.send([&sqs::json(&1).attribute("OriginalMessageId", "upstream")]);
        queue.drain(&lab, &service).await;
        let back = queue.dead_letters()[0].sent_again();
        lab.deliver(&service, [&back])
            .await
            .assert(&[Outcome::Failed]);
        assert_eq!(lab.fake::<Calls>().count("charge"), 1);
    }
}

#[tokio::test]
async fn a_move_adds_no_attribute_to_a_key_over_all_of_them() {
    for (expression, is_moved) in [
        ("[body, to_string(messageAttributes)]", false),
        ("join('/', messageAttributes.*.stringValue)", false),
        ("[body, messageAttributes.tenant.stringValue]", true),
        ("messageAttributes.tenant.stringValue || body", true),
        ("to_string({t: messageAttributes.tenant})", true),
        (
            "join('/', [body, messageAttributes.tenant.dataType][])",
            true,
        ),
    ] {
        let (lab, logs) = (lab().await, Logs::listen());
        let service = charging(&lab).key(Key::jmespath(expression).unwrap());
        assert_eq!(logs.text().contains("all message attributes"), !is_moved);
        let mut queue = Queue::new();
        queue.send([&sqs::json(&1).attribute("tenant", "t")]);
        let delivered = queue.poll(&lab, &service).await.unwrap();
        delivered.assert(&[Outcome::Failed]);
        assert_eq!(!queue.dead_letters().is_empty(), is_moved, "{expression}");
    }
}

#[tokio::test]
async fn a_message_is_moved_although_the_text_of_its_error_panics() {
    #[derive(Debug)]
    struct BadCard;
    impl std::fmt::Display for BadCard {
        fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            panic!("too short")
        }
    }
    impl std::error::Error for BadCard {}

    let lab = lab().await;
    let handler = async |_: Message<Value>| Err::<(), _>(HandlerError::permanent(BadCard));
    let service = lab.idempotency().build().unwrap().sqs(handler);
    let service = service.retries(SqsRetries::new(lab.sqs()));
    let event = batch([Record::new("m", 1)]);
    let context = context(lab.clock().now() + Duration::from_secs(30));
    let response = service.process(event, &context).await.unwrap();
    assert!(response.batch_item_failures.is_empty());
}
