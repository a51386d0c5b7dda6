//! The programs of `docs/events.md`.

use std::time::Duration;

use lambda_idempotency::{
    Error, Event, EventKey, EventService, HandlerError, IdempotencyBuilder, Message, Transaction,
    Update,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::support::DAY;

#[derive(Deserialize)]
struct Payment {
    account: String,
    amount: u64,
}

async fn deposit(message: Message<Payment, Event>) -> Result<Transaction, HandlerError> {
    Ok(add_to_balance(&message.body))
}

fn add_to_balance(payment: &Payment) -> Transaction {
    let add = Update::of("accounts")
        .key("id", &payment.account)
        .add("balance :amount")
        .value(":amount", payment.amount);
    Transaction::new().write(add)
}

fn service(builder: IdempotencyBuilder) -> Result<EventService<Payment>, Error> {
    let idempotency = builder.consumer("deposits").build()?;
    Ok(idempotency.event(deposit))
}

async fn sandbox() -> Result<Sandbox, TestError> {
    Sandbox::builder().table("accounts", ["id"]).start().await
}

fn event(id: &str) -> Value {
    let detail = json!({ "payment_id": "p-1", "account": "a", "amount": 10 });
    json!({ "id": id, "detail-type": "Payment", "source": "shop", "detail": detail })
}

/// Invokes the service, and returns its response.
async fn invoke<B: Send + 'static>(
    sandbox: &Sandbox,
    service: &EventService<B>,
    event: &Value,
) -> Result<String, TestError> {
    let context = sqs::context(sandbox.now() + Duration::from_secs(30));
    let event = serde_json::from_str(&event.to_string())?;
    Ok(service.process(event, &context).await?.as_str().to_owned())
}

fn is_mismatch(response: Result<String, TestError>) -> bool {
    response.is_err_and(|error| error.to_string().contains("a different payload"))
}

async fn balance(sandbox: &Sandbox) -> Result<Value, TestError> {
    Ok(sandbox.items::<Value>("accounts").await?[0]["balance"].clone())
}

#[tokio::test]
async fn the_default_key_is_the_id_of_the_event() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let service = service(sandbox.idempotency())?;
    for (id, expected) in [("e-1", 10), ("e-1", 10), ("e-2", 20)] {
        invoke(&sandbox, &service, &event(id)).await?;
        assert_eq!(balance(&sandbox).await?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn a_key_from_the_body_covers_a_producer_that_sends_twice() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let idempotency = sandbox.idempotency().build()?;
    let key = EventKey::body("/payment_id")?;
    let service = idempotency.event(deposit).key(key);
    for id in ["e-1", "e-2"] {
        invoke(&sandbox, &service, &event(id)).await?;
    }
    assert_eq!(balance(&sandbox).await?, 10);
    Ok(())
}

#[tokio::test]
async fn a_replay_with_new_ids_is_safe_only_under_an_unchanged_key_from_the_detail()
-> Result<(), TestError> {
    let archived = |id: &str, payment_id: &str, amount: u64| {
        let detail = json!({ "payment_id": payment_id, "account": "a", "amount": amount });
        json!({ "id": id, "detail-type": "Payment", "source": "shop", "detail": detail })
    };
    let (own, of_detail) = (EventKey::default(), EventKey::body("/payment_id")?);
    for (before, after, days, expected) in [
        (&own, &own, 1, 220),
        (&own, &of_detail, 1, 220),
        (&of_detail, &of_detail, 1, 120),
        (&of_detail, &of_detail, 61, 220),
    ] {
        let sandbox = sandbox().await?;
        let first = service(sandbox.idempotency())?.key(before.clone());
        invoke(&sandbox, &first, &archived("e-1", "p-1", 100)).await?;

        // The function has missed the second payment, so someone replays both.
        sandbox.advance(days * DAY);
        let second = service(sandbox.idempotency())?.key(after.clone());
        for mut event in [archived("e-3", "p-1", 100), archived("e-4", "p-2", 20)] {
            event["replay-name"] = "missed-payments".into();
            invoke(&sandbox, &second, &event).await?;
        }
        assert_eq!(balance(&sandbox).await?, expected);
    }
    Ok(())
}

#[derive(Deserialize)]
#[serde(tag = "detail-type", content = "detail")]
enum PaymentEvent {
    #[serde(rename = "Payment Captured")]
    Captured { payment_id: String, amount: i64 },
    #[serde(rename = "Payment Refunded")]
    Refunded { payment_id: String, amount: i64 },
}

fn decode(event: &Event) -> Result<PaymentEvent, HandlerError> {
    Ok(serde_json::from_str(event.json())?)
}

fn type_and_id(event: &PaymentEvent) -> Option<String> {
    let (kind, id) = match event {
        PaymentEvent::Captured { payment_id, .. } => ("captured", payment_id),
        PaymentEvent::Refunded { payment_id, .. } => ("refunded", payment_id),
    };
    // An event with a blank id fails, instead of sharing its key with other such events.
    (!id.trim().is_empty()).then(|| format!("{kind}:{id}"))
}

async fn apply(message: Message<PaymentEvent, Event>) -> Result<Transaction, HandlerError> {
    let amount = match message.body {
        PaymentEvent::Captured { amount, .. } => amount,
        PaymentEvent::Refunded { amount, .. } => -amount,
    };
    let account = Update::of("accounts").key("id", "a");
    Ok(Transaction::new().write(account.increment("balance", amount)))
}

fn of_type(kind: &str, id: &str, amount: i64) -> Value {
    let detail = json!({ "payment_id": "p-1", "amount": amount });
    json!({ "id": id, "detail-type": kind, "source": "shop", "detail": detail })
}

#[tokio::test]
async fn an_enum_over_the_type_fails_on_the_detail_and_the_error_says_why() -> Result<(), TestError>
{
    let sandbox = sandbox().await?;
    let service = sandbox.idempotency().build()?.event(apply);
    let capture = of_type("Payment Captured", "e-1", 50);
    let error = invoke(&sandbox, &service, &capture).await.unwrap_err();
    for told in ["missing field `detail-type`", "only its `detail`"] {
        assert!(error.to_string().contains(told), "{error}");
    }
    Ok(())
}

#[tokio::test]
async fn a_refund_needs_its_type_in_the_key_and_may_occur_once() -> Result<(), TestError> {
    for (has_type_in_key, expected, failures) in [(true, 20, 1), (false, 50, 2)] {
        let sandbox = sandbox().await?;
        let idempotency = sandbox.idempotency().build()?;
        let service = idempotency.event_with(decode, apply).key_by(type_and_id);
        let service = match has_type_in_key {
            true => service,
            false => service.key(EventKey::body("/payment_id")?),
        };
        let mut failed = 0;
        for event in [
            of_type("Payment Captured", "e-1", 50),
            of_type("Payment Captured", "published-again", 50),
            of_type("Payment Refunded", "e-2", 30),
            of_type("Payment Refunded", "second-refund", 5),
        ] {
            failed += usize::from(is_mismatch(invoke(&sandbox, &service, &event).await));
        }
        assert_eq!(failed, failures);
        assert_eq!(balance(&sandbox).await?, expected);
    }
    Ok(())
}

/// Adds the amount of a capture, and subtracts that of a refund.
async fn capture_or_refund(message: Message<Value, Event>) -> Result<Transaction, HandlerError> {
    let amount = message.body["amount"].as_i64().ok_or("no amount")?;
    let account = Update::of("accounts").key("id", "a");
    Ok(Transaction::new().write(account.increment("balance", amount)))
}

#[tokio::test]
async fn the_id_of_a_payment_fails_its_refund() -> Result<(), TestError> {
    for (pointer, expected) in [("/payment_id", 40), ("/event_id", 0)] {
        let sandbox = sandbox().await?;
        let service = sandbox.idempotency().build()?.event(capture_or_refund);
        let service = service.key(EventKey::body(pointer)?);
        for (id, amount) in [("capture", 40), ("refund", -40), ("refund", -40)] {
            let event = json!({ "event_id": id, "payment_id": "p-1", "amount": amount });
            let has_failed = is_mismatch(invoke(&sandbox, &service, &event).await);
            assert_eq!(has_failed, pointer == "/payment_id" && id == "refund");
        }
        assert_eq!(balance(&sandbox).await?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn the_key_of_a_split_event_names_the_event_and_its_part() -> Result<(), TestError> {
    let by_event = ["event_id"].as_slice();
    let by_part = ["event_id", "line"].as_slice();
    for (fields, is_done) in [(by_event, false), (by_part, true)] {
        let sandbox = sandbox().await?;
        let key = move |part: &Value| Value::from_iter(fields.iter().map(|at| part[at].clone()));
        let service = sandbox.idempotency().build()?.event(capture_or_refund);
        let service = service.pipe().key_by(move |part| key(part).to_string());
        // A redrive gives the message a new id.
        for message_id in ["m-1", "m-2"] {
            let parts = [1, 2].map(|line| {
                json!({
                    "eventSource": "aws:sqs", "eventSourceARN": sqs::QUEUE, "messageId": message_id,
                    "event_id": "e-1", "line": line, "amount": 10,
                })
            });
            let response = invoke(&sandbox, &service, &json!(parts)).await?;
            assert_eq!(response == r#"{"batchItemFailures":[]}"#, is_done);
        }
        // Parts with one key all fail.
        match is_done {
            true => assert_eq!(balance(&sandbox).await?, 20),
            false => assert!(sandbox.records().await?.is_empty()),
        }
    }
    Ok(())
}

#[derive(Deserialize)]
struct SqsRecord {
    body: String,
}

async fn deposit_from_pipe(
    message: Message<SqsRecord, Event>,
) -> Result<Transaction, HandlerError> {
    let payment: Payment = serde_json::from_str(&message.body.body)?;
    Ok(add_to_balance(&payment))
}

#[tokio::test]
async fn a_pipe_is_told_which_records_failed() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let idempotency = sandbox.idempotency().build()?;
    let service = idempotency.event(deposit_from_pipe).pipe();
    let good = sqs::json(&json!({ "account": "a", "amount": 10 })).with_id("m-1");
    let bad = sqs::text("not a payment").with_id("m-2");
    let batch = json!([good.record(1), bad.record(1)]);
    assert_eq!(
        invoke(&sandbox, &service, &batch).await?,
        r#"{"batchItemFailures":[{"itemIdentifier":"m-2"}]}"#
    );
    assert_eq!(balance(&sandbox).await?, 10);
    Ok(())
}

#[tokio::test]
async fn the_error_for_an_array_names_both_senders_and_what_works() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let (service, array) = (service(sandbox.idempotency())?, json!([event("e-1")]));
    let error = invoke(&sandbox, &service, &array).await.unwrap_err();
    for told in ["Pipes", "Custom Event Bus", "`MaxBatchSize`", "queue"] {
        assert!(error.to_string().contains(told), "{error}");
    }
    Ok(())
}

#[derive(Deserialize)]
struct Job {
    schedule: String,
    time: String,
}

async fn run_job(_: Message<Job, Event>) -> Result<Transaction, HandlerError> {
    let account = Update::of("accounts").key("id", "a");
    Ok(Transaction::new().write(account.increment("balance", 1)))
}

#[allow(clippy::let_and_return, reason = "the page shows the binding")]
fn schedules(idempotency: &lambda_idempotency::Idempotency) -> EventService<Job> {
    let key = |job: &Job| {
        let has_time = job.time.starts_with(|first: char| first.is_ascii_digit());
        has_time.then(|| format!("{}/{}", job.schedule, job.time))
    };
    let service = idempotency.event(run_job).key_by(key);
    service
}

#[tokio::test]
async fn a_schedule_without_its_time_fails_from_the_first_night_on() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let service = schedules(&sandbox.idempotency().build()?);
    for time in ["", "<aws.scheduler.scheduled-time>"] {
        let input = json!({ "schedule": "invoices", "time": time });
        let error = invoke(&sandbox, &service, &input).await.unwrap_err();
        assert!(error.to_string().contains("no idempotency key"), "{error}");
    }
    assert!(sandbox.items::<Value>("accounts").await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn two_schedules_at_midnight_need_their_names_in_the_key() -> Result<(), TestError> {
    for (has_name_in_key, jobs, mismatches) in [(true, 4, 0), (false, 2, 4)] {
        let sandbox = sandbox().await?;
        let idempotency = sandbox.idempotency().build()?;
        let service = schedules(&idempotency);
        let service = match has_name_in_key {
            true => service,
            false => service.key(EventKey::body("/time")?),
        };
        let mut failed = 0;
        for time in ["2027-01-01T00:00:00Z", "2027-02-01T00:00:00Z"] {
            for schedule in ["invoices", "reports", "invoices", "reports"] {
                let input = json!({ "schedule": schedule, "time": time });
                failed += usize::from(is_mismatch(invoke(&sandbox, &service, &input).await));
            }
        }
        assert_eq!(balance(&sandbox).await?, jobs);
        assert_eq!(failed, mismatches);
    }
    Ok(())
}

#[tokio::test]
async fn the_subject_and_the_topic_of_sns_are_not_compared() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let service = service(sandbox.idempotency())?.key(EventKey::body("/id")?);
    let mut event: Value = serde_json::from_str(include_str!("../../events/single/sns.json"))?;
    for kind in ["payments", "refunds"] {
        let notification = &mut event["Records"][0]["Sns"];
        notification["MessageId"] = kind.into();
        notification["Subject"] = kind.into();
        notification["TopicArn"] = format!("arn:aws:sns:eu-central-1:123456789012:{kind}").into();
        invoke(&sandbox, &service, &event).await?;
    }
    assert_eq!(balance(&sandbox).await?, 10);
    Ok(())
}
