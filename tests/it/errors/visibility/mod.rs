//! Retry control: when a message comes back, and which one goes to the dead-letter queue at once.

mod dead_letters;
mod moves;
mod time;

use std::time::Duration;

use lambda_idempotency::{HandlerError, Message, Outcome, SqsRetries, SqsService};
use lambda_idempotency_testing::{Deliveries, Queue, Request, Sandbox, SqsMessage, sqs};
use serde_json::{Value, json};

use crate::support::{Fault, Logs, Wrapped, install_logs, of_this_run};

const HOUR: Duration = Duration::from_hours(1);

async fn lab() -> Sandbox {
    install_logs();
    let lab = Sandbox::builder().mode(of_this_run());
    lab.start_embedded().await.unwrap()
}

/// Returns a function that does what the body says.
fn service(lab: &Sandbox) -> SqsService<String> {
    let obey = async |message: Message<String>| match message.body.as_str() {
        "permanent" => Err(HandlerError::permanent("no such account")),
        "in an hour" => Err(HandlerError::retry_after(HOUR, "closed")),
        "in a year" => Err(HandlerError::retry_after(HOUR * 24 * 365, "closed")),
        "later" if message.delivery().receive_count() == Some(1) => {
            Err(HandlerError::retry_after(HOUR, "closed"))
        }
        "fail" => Err(HandlerError::from("failed")),
        _ => Ok(()),
    };
    let idempotency = lab.idempotency().build().unwrap();
    idempotency.sqs(obey).retries(SqsRetries::new(lab.sqs()))
}

/// Returns the bodies of the requests of this operation.
fn sent(lab: &Sandbox, operation: &str) -> Vec<Value> {
    let sent = lab.wire().take_sent().into_iter();
    let sent = sent.filter(|sent| sent.operation == operation);
    sent.map(|sent| sent.body).collect()
}

/// Returns the number of requests to SQS.
fn to_sqs(deliveries: &Deliveries) -> usize {
    let requests = deliveries.requests().into_iter();
    requests
        .filter(|request| *request == Request::Queue)
        .count()
}

/// Returns an answer of SQS that has taken and refused these entries.
fn answer(taken: &[usize], refused: &[usize], is_fault_of_sender: bool) -> Fault {
    let taken = taken
        .iter()
        .map(|entry| json!({ "Id": entry.to_string(), "MessageId": "m", "MD5OfMessageBody": "" }));
    let refused = refused.iter().map(|entry| {
        json!({
            "Id": entry.to_string(),
            "SenderFault": is_fault_of_sender,
            "Code": "Injected",
            "Message": "no",
        })
    });
    let (taken, refused): (Vec<Value>, Vec<Value>) = (taken.collect(), refused.collect());
    Fault::Answer(200, json!({ "Successful": taken, "Failed": refused }))
}

#[tokio::test]
async fn a_permanent_failure_is_in_the_dead_letter_queue_after_one_receive() {
    let lab = lab().await;
    let mut queue = Queue::new();
    let refused = sqs::json("permanent")
        .attribute("tenant", "t-1")
        .attribute("try", 3);
    queue.send([&sqs::json("fine"), &refused]);
    let deliveries = queue.poll(&lab, &service(&lab)).await.unwrap();
    deliveries.assert(&[Outcome::Completed, Outcome::Failed]);
    assert!(deliveries.coming_back().is_empty() && queue.is_empty());
    let [letter] = queue.dead_letters() else {
        panic!("{:?}", queue.dead_letters());
    };
    assert_eq!(letter.body(), refused.body());
    let sha256_of_body = "9844a86134113076ca38ccb7f0f215be3652585f6c3f80a36ff001a98339bb80";
    let identity = format!("{}:{sha256_of_body}", refused.id());
    assert_eq!(
        letter.record(1)["messageAttributes"],
        json!({
            "tenant": { "dataType": "String", "stringValue": "t-1" },
            "try": { "dataType": "Number", "stringValue": "3" },
            "FailureReason":
                { "dataType": "String", "stringValue": "the handler failed: no such account" },
            "LambdaIdempotencyIdentity": { "dataType": "String", "stringValue": identity },
            "OriginalMessageId": { "dataType": "String", "stringValue": refused.id() },
        })
    );
}

#[tokio::test]
async fn a_message_that_the_dead_letter_queue_refuses_comes_back() {
    for (is_fault_of_sender, attempts) in [(true, 1), (false, 2)] {
        let lab = lab().await;
        let mut queue = Queue::new();
        queue.send([&sqs::json("permanent")]);
        for _ in 0..attempts {
            lab.fail("SendMessageBatch", answer(&[], &[0], is_fault_of_sender));
        }
        let logs = Logs::listen();
        let deliveries = queue.poll(&lab, &service(&lab)).await.unwrap();
        assert_eq!(deliveries.coming_back().len(), 1);
        assert_eq!(lab.wire().unused_faults(), 0);
        assert!(logs.text().contains("could not be sent"), "{}", logs.text());
        drop(logs);
        assert!(queue.dead_letters().is_empty());
        queue.drain(&lab, &service(&lab)).await;
        assert_eq!(queue.dead_letters().len(), 1);
    }
}

#[tokio::test]
async fn a_message_that_no_answer_confirms_is_not_acknowledged() {
    let lab = lab().await;
    let mut queue = Queue::new();
    queue.send([&sqs::json("permanent")]);
    for _ in 0..2 {
        lab.fail("SendMessageBatch", answer(&[], &[], false));
    }
    let deliveries = queue.poll(&lab, &service(&lab)).await.unwrap();
    assert_eq!(deliveries.coming_back().len(), 1);
    assert_eq!(lab.wire().unused_faults(), 0);
}

#[tokio::test]
async fn an_entry_that_fails_once_is_sent_again_alone() {
    let lab = lab().await;
    let mut queue = Queue::new();
    queue.send([&sqs::json("permanent"), &sqs::json("permanent")]);
    lab.fail("SendMessageBatch", answer(&[0], &[1], false));
    let deliveries = queue.poll(&lab, &service(&lab)).await.unwrap();
    assert!(deliveries.coming_back().is_empty());
    // The queue's attributes, both messages, and the second one again.
    assert_eq!(to_sqs(&deliveries), 3);
    assert_eq!(queue.dead_letters().len(), 1);
}

#[tokio::test]
async fn a_message_is_not_seen_before_the_time_that_its_handler_asked_for() {
    let lab = lab().await;
    let mut queue = Queue::new();
    queue.send([&sqs::json("later")]);
    let service = service(&lab);
    queue
        .poll(&lab, &service)
        .await
        .unwrap()
        .assert(&[Outcome::Failed]);
    let asked = lab.now();
    queue
        .poll(&lab, &service)
        .await
        .unwrap()
        .assert(&[Outcome::Completed]);
    assert_eq!(lab.now(), asked + HOUR);
}

#[tokio::test]
async fn no_delay_exceeds_twelve_hours_from_the_receive() {
    let lab = lab().await;
    let message = sqs::json("in a year");
    let received = lab.clock().millis() - 60_300;
    let fresh = sqs::json("in a year")
        .system_attribute("SentTimestamp", received.to_string())
        .system_attribute("ApproximateFirstReceiveTimestamp", received.to_string());
    let service = service(&lab);
    lab.wire().take_sent();
    let context = sqs::context(lab.now() + Duration::from_secs(30));
    let batch = sqs::batch([message.record(2), fresh.record(1)]);
    service.process(batch, &context).await.unwrap();
    let sent = sent(&lab, "ChangeMessageVisibilityBatch");
    let seconds = |entry: usize| sent[0]["Entries"][entry]["VisibilityTimeout"].clone();
    // Ten minutes may have passed since a receive whose time is not known. The request may take 5 s.
    assert_eq!(
        [seconds(0), seconds(1)],
        [json!(43_200 - 600 - 5), json!(43_200 - 61 - 5)]
    );
}

#[tokio::test]
async fn a_delay_that_sqs_refuses_is_counted_from_the_first_receive() {
    let asked = 43_200 - 600 - 5;
    // Nothing is left of the 12 hours after the second one's first receive.
    for (hours, shorter) in [(1, 43_200 - 3_600 - 5), (13, asked / 2)] {
        let lab = lab().await;
        let first = lab.clock().millis() - hours * 3_600_000;
        let message = sqs::json("in a year")
            .system_attribute("ApproximateFirstReceiveTimestamp", first.to_string());
        let refused = json!({ "Id": "0", "SenderFault": true, "Code": "InvalidParameterValue" });
        let refused = json!({ "Successful": [], "Failed": [refused] });
        lab.fail("ChangeMessageVisibilityBatch", Fault::Answer(200, refused));
        let context = sqs::context(lab.now() + Duration::from_secs(30));
        let batch = sqs::batch([message.record(2)]);
        let logs = Logs::listen();
        service(&lab).process(batch, &context).await.unwrap();
        let sent = sent(&lab, "ChangeMessageVisibilityBatch").into_iter();
        let seconds = sent.map(|mut request| request["Entries"][0]["VisibilityTimeout"].take());
        assert_eq!(seconds.collect::<Value>(), json!([asked, shorter]));
        assert!(!logs.text().contains("SQS did not take"));
    }
}

#[tokio::test]
async fn a_dead_letter_of_a_fair_queue_keeps_its_tenant() {
    let lab = lab().await;
    let mut queue = Queue::new();
    queue.send([&sqs::json("permanent").system_attribute("MessageGroupId", "t-1")]);
    queue
        .poll(&lab, &service(&lab))
        .await
        .unwrap()
        .assert(&[Outcome::Failed]);
    let letter = &queue.dead_letters()[0];
    assert_eq!(letter.group(), Some("t-1"));
    // A standard queue refuses a message that has one.
    let attributes = &letter.record(1)["attributes"];
    assert_eq!(attributes.get("MessageDeduplicationId"), None);
}

#[tokio::test]
async fn a_message_in_progress_comes_back_when_the_other_attempt_s_claim_ends() {
    let lab = lab().await;
    let message = sqs::json("fine");
    let held_until = lab.clock().millis() + 20_500;
    let record = json!({
        "id": format!("sandbox#{}", message.id()),
        "status": "INPROGRESS",
        "in_progress_expiration": held_until,
        "expiration": lab.clock().seconds() + 86_400,
        "claim_token": "another attempt",
    });
    lab.seed("idempotency", [record]).await.unwrap();
    let mut queue = Queue::new();
    queue.send([&message]);
    let service = service(&lab);
    let began = lab.now();
    let first = queue.poll(&lab, &service).await.unwrap();
    first.assert(&[Outcome::InProgress]);
    queue
        .poll(&lab, &service)
        .await
        .unwrap()
        .assert(&[Outcome::Completed]);
    assert_eq!(lab.now(), began + Duration::from_secs(21));
}

#[tokio::test]
async fn a_delayed_message_holds_its_fifo_group_and_no_other() {
    let lab = lab().await;
    let mut queue = Queue::new();
    let in_group = |body: &str, group: &str| sqs::json(body).fifo(group);
    let [held, behind, other] =
        [("later", "a"), ("fine", "a"), ("fine", "b")].map(|(body, group)| in_group(body, group));
    queue.send([&held, &behind, &other]);
    let service = service(&lab);
    let began = lab.now();
    let first = queue.poll(&lab, &service).await.unwrap();
    first.assert(&[Outcome::Failed, Outcome::Unprocessed, Outcome::Completed]);
    let second = queue.poll(&lab, &service).await.unwrap();
    second.assert(&[Outcome::Completed, Outcome::Completed]);
    assert_eq!(lab.now(), began + HOUR);
}

#[tokio::test]
async fn a_permanent_failure_keeps_its_fifo_group_and_lets_the_rest_of_it_go_on_at_once() {
    let lab = lab().await;
    let mut queue = Queue::new();
    let refused = sqs::json("permanent").fifo("a");
    queue.send([&refused, &sqs::json("fine").fifo("a")]);
    let service = service(&lab);
    let began = lab.now();
    let first = queue.poll(&lab, &service).await.unwrap();
    first.assert(&[Outcome::Failed, Outcome::Unprocessed]);
    let [letter] = queue.dead_letters() else {
        panic!("{:?}", queue.dead_letters());
    };
    assert_eq!(letter.group(), Some("a"));
    // As SQS does. With the producer's id, a second failure after a redrive could be dropped.
    let attributes = &letter.record(1)["attributes"];
    assert_eq!(attributes["MessageDeduplicationId"], refused.id());
    queue
        .poll(&lab, &service)
        .await
        .unwrap()
        .assert(&[Outcome::Completed]);
    assert_eq!(lab.now(), began);
}

#[tokio::test]
async fn ten_messages_share_a_request_and_done_ones_need_none() {
    for (body, requests) in [("in an hour", 3), ("fail", 0), ("fine", 0)] {
        let lab = lab().await;
        let messages: Vec<SqsMessage> = (0..25).map(|_| sqs::json(body)).collect();
        let deliveries = lab.deliver(&service(&lab), &messages).await;
        assert_eq!(to_sqs(&deliveries), requests, "{body}");
    }
}

#[tokio::test]
async fn an_sqs_that_does_not_answer_changes_no_outcome_and_is_logged_once() {
    let lab = lab().await;
    let mut queue = Queue::new();
    queue.send([&sqs::json("fine"), &sqs::json("in an hour")]);
    lab.fail("ChangeMessageVisibilityBatch", Fault::Silence(HOUR));
    let service = service(&lab);
    let logs = Logs::listen();
    let deliveries = queue.poll(&lab, &service).await.unwrap();
    let warnings = logs.text().matches("SQS did not take").count();
    drop(logs);
    deliveries.assert(&[Outcome::Completed, Outcome::Failed]);
    assert_eq!((deliveries.coming_back().len(), warnings), (1, 1));
    let answered = lab.now();
    let again = queue.poll(&lab, &service).await.unwrap();
    again.assert(&[Outcome::Failed]);
    assert_eq!(lab.now(), answered);
}

#[tokio::test]
async fn nothing_is_moved_if_the_whole_batch_comes_back() {
    let lab = lab().await;
    let without_id = sqs::json("fail").field("messageId", Value::Null);
    let deliveries = lab
        .deliver(&service(&lab), [&sqs::json("permanent"), &without_id])
        .await;
    assert_eq!(
        (deliveries.coming_back().len(), to_sqs(&deliveries)),
        (2, 0)
    );
}

#[tokio::test]
async fn a_silent_dead_letter_queue_leaves_time_for_the_delays() {
    let lab = lab().await;
    // The clock jumps by the longest wait for a request.
    lab.fail("SendMessageBatch", Fault::Silence(Duration::from_secs(5)));
    let records = ["permanent", "in an hour"].map(sqs::json);
    let mut queue = Queue::new();
    queue.send(&records);
    let deliveries = queue.poll(&lab, &service(&lab)).await.unwrap();
    // The queue's attributes, the dead letter, and the delay.
    assert_eq!(
        (deliveries.coming_back().len(), to_sqs(&deliveries)),
        (2, 3)
    );
}

#[tokio::test]
async fn the_delay_of_an_inner_run_is_kept() {
    let lab = crate::support::Lab::new().await;
    let (idempotency, delay) = (lab.idempotency(), Duration::from_hours(1));
    let closed = async || Err(HandlerError::retry_after(delay, "closed"));
    let work = async || {
        Err(lab
            .run_under(&idempotency, "inner", closed)
            .await
            .unwrap_err()
            .into())
    };
    let end = lab.run_under(&idempotency, "outer", work).await;
    assert_eq!(end.unwrap_err().retry_after(), Some(delay));
}

#[tokio::test]
async fn the_delay_of_an_inner_run_is_kept_in_an_error_of_the_user_s() {
    let lab = crate::support::Lab::new().await;
    let (idempotency, delay) = (lab.idempotency(), Duration::from_hours(1));
    let closed = async || Err(HandlerError::retry_after(delay, "closed"));
    let work = async || {
        let failed = lab.run_under(&idempotency, "inner", closed).await;
        Err(Wrapped(failed.unwrap_err()).into())
    };
    let end = lab.run_under(&idempotency, "outer", work).await;
    assert_eq!(end.unwrap_err().retry_after(), Some(delay));
}

#[tokio::test]
async fn the_delay_of_a_decoder_is_kept() {
    let lab = lab().await;
    let decode = |_: &_| {
        Err(HandlerError::retry_after(
            HOUR,
            "the schema is not known yet",
        ))
    };
    let service = lab
        .idempotency()
        .build()
        .unwrap()
        .sqs_with(decode, async |_: Message<()>| Ok(()));
    let (service, mut queue) = (service.retries(SqsRetries::new(lab.sqs())), Queue::new());
    queue.send([&sqs::json(&1)]);
    let first = lab.now();
    for _ in 0..2 {
        queue
            .poll(&lab, &service)
            .await
            .unwrap()
            .assert(&[Outcome::Failed]);
    }
    assert!(lab.now() >= first + HOUR);
}

#[tokio::test]
async fn a_message_whose_run_is_in_progress_comes_back_when_that_claim_ends() {
    let lab = Sandbox::builder().start_embedded().await.unwrap();
    let idempotency = lab.idempotency().build().unwrap();
    let (entered, has_entered) = tokio::sync::oneshot::channel();
    let crashing = idempotency.run("order", &(), lab.now() + HOUR / 4, async |_| {
        entered.send(()).unwrap();
        std::future::pending::<Result<(), HandlerError>>().await
    });
    tokio::select! { _ = crashing => unreachable!(), _ = has_entered => {} }
    let inner = idempotency.clone();
    let service = idempotency.sqs(move |message: Message<u32>| {
        let (inner, deadline) = (inner.clone(), message.deadline());
        async move {
            inner.run("order", &(), deadline, async |_| Ok(())).await?;
            Ok(())
        }
    });
    let pause = Duration::from_secs(10);
    let service = service.retries(SqsRetries::new(lab.sqs()).backoff(pause, pause));
    let mut queue = Queue::new();
    queue.send([&sqs::json(&1)]);
    assert_eq!(queue.drain(&lab, &service).await.len(), 2);
    assert!(queue.dead_letters().is_empty());
}
