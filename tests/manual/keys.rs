//! The programs of `docs/keys.md` and `docs/envelopes.md`.

use lambda_idempotency::{
    Delivery, Envelope, Error, HandlerError, Idempotency, IdempotencyBuilder, Key, Message,
    MissingKey, Outcome, Reason, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Gap, Queue, Request, Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};

use crate::shown;

#[derive(serde::Deserialize, serde::Serialize)]
struct Payment {
    payment_id: String,
    amount: u64,
}

async fn pay(message: Message<Payment>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("payments", &message.body))
}

fn service(builder: IdempotencyBuilder) -> Result<SqsService<Payment>, Error> {
    let idempotency = builder.consumer("payments").build()?;
    Ok(idempotency.sqs(pay).key(Key::body("/payment_id")?))
}

async fn start() -> Result<(Sandbox, Idempotency), TestError> {
    let sandbox = Sandbox::builder()
        .table("payments", ["payment_id"])
        .start()
        .await?;
    let idempotency = sandbox.idempotency().build()?;
    Ok((sandbox, idempotency))
}

fn payment(amount: u64) -> SqsMessage {
    sqs::json(&json!({ "payment_id": "p-1", "amount": amount }))
}

async fn deliver(
    sandbox: &Sandbox,
    service: &SqsService<Payment>,
    message: SqsMessage,
) -> (Outcome, Option<Reason>) {
    let deliveries = sandbox.deliver(service, [&message]).await;
    let report = &deliveries.reports()[0];
    (report.outcome, report.reason)
}

#[tokio::test]
async fn the_five_messages_end_as_the_page_shows() -> Result<(), TestError> {
    let (sandbox, _) = start().await?;
    let service = service(sandbox.idempotency())?;
    for row in shown::table("keys.md", "five messages") {
        shown::deliver(&sandbox, &service, &row).await;
    }
    assert_eq!(sandbox.items::<Value>("payments").await?.len(), 2);
    Ok(())
}

#[tokio::test]
async fn a_second_hold_ends_as_the_page_shows() -> Result<(), TestError> {
    let (sandbox, idempotency) = start().await?;
    let key = Key::parts([Key::body("/type")?, Key::body("/order_id")?]);
    let service = idempotency.sqs(async |_: Message<Value>| Ok(())).key(key);
    for row in shown::table("keys.md", "held, released and held again") {
        shown::deliver(&sandbox, &service, &row).await;
    }
    Ok(())
}

#[tokio::test]
async fn a_used_key_makes_a_copy_a_duplicate_and_fails_a_correction() -> Result<(), TestError> {
    let (sandbox, _) = start().await?;
    let service = service(sandbox.idempotency())?;
    assert_eq!(
        deliver(&sandbox, &service, payment(4000)).await.0,
        Outcome::Completed
    );
    assert_eq!(
        deliver(&sandbox, &service, payment(4000)).await.0,
        Outcome::Duplicate
    );
    assert_eq!(
        deliver(&sandbox, &service, payment(5000)).await,
        (Outcome::Failed, Some(Reason::PayloadMismatch))
    );
    assert_eq!(sandbox.items::<Value>("payments").await?[0]["amount"], 4000);
    let records = sandbox.records().await?;
    crate::page_has("keys.md", records[0]["id"].as_s().unwrap());
    Ok(())
}

#[tokio::test]
async fn a_jmespath_key_has_to_parse_the_body() -> Result<(), TestError> {
    let (sandbox, idempotency) = start().await?;
    let parsing = "powertools_json(body).[shop, id]";
    for (expression, shop, outcome) in [
        ("[shop, id]", "a", Outcome::Failed),
        (parsing, "a", Outcome::Completed),
        (parsing, "b", Outcome::Completed),
        (parsing, "a", Outcome::Duplicate),
    ] {
        let service = idempotency.sqs(pay).key(Key::jmespath(expression)?);
        let body = json!({ "shop": shop, "id": 1, "payment_id": "p-1", "amount": 40 });
        assert_eq!(
            deliver(&sandbox, &service, sqs::json(&body)).await.0,
            outcome
        );
    }
    Ok(())
}

#[tokio::test]
async fn each_tenant_has_its_own_ids() -> Result<(), TestError> {
    let (sandbox, idempotency) = start().await?;
    let key = Key::parts([Key::body("/tenant")?, Key::body("/payment_id")?]);
    let service = idempotency.sqs(pay).key(key);
    for tenant in ["a", "b"] {
        let message = sqs::json(&json!({ "tenant": tenant, "payment_id": "p-1", "amount": 1 }));
        assert_eq!(
            deliver(&sandbox, &service, message).await.0,
            Outcome::Completed
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_message_without_a_key_fails_or_runs_unprotected() -> Result<(), TestError> {
    let (sandbox, idempotency) = start().await?;
    let strict = service(sandbox.idempotency())?;
    let empty = sqs::json(&json!({ "payment_id": "", "amount": 1 }));
    let deliveries = sandbox.deliver(&strict, [&empty]).await;
    deliveries.assert_all(Outcome::Failed);
    let service = idempotency
        .sqs(pay)
        .key(Key::attribute("RequestId"))
        .missing_key(MissingKey::RunUnprotected);
    assert_eq!(
        deliver(&sandbox, &service, payment(1)).await.0,
        Outcome::Unprotected
    );
    Ok(())
}

#[tokio::test]
async fn an_exception_lets_a_timestamp_pass_only_under_new_keys() -> Result<(), TestError> {
    use Outcome::{Completed, Duplicate, Failed};
    let (sandbox, idempotency) = start().await?;
    let pay = async |_: Message<Value>| Ok(());
    let sent = |id, at| [sqs::json(&json!({ "payment_id": id, "sent_at": at }))];
    let before = idempotency.sqs(pay).key(Key::body("/payment_id")?);
    let service = idempotency
        .sqs(pay)
        .key(Key::body("/payment_id")?)
        .fingerprint_except("/sent_at")?;
    for (service, message, outcome) in [
        (&before, sent("p-1", 1), Completed),
        (&before, sent("p-1", 2), Failed),
        (&service, sent("p-1", 2), Failed),
        (&service, sent("p-2", 1), Completed),
        (&service, sent("p-2", 2), Duplicate),
    ] {
        sandbox.deliver(service, &message).await.assert_all(outcome);
    }
    Ok(())
}

#[tokio::test]
async fn a_fingerprint_of_some_fields_ignores_a_timestamp() -> Result<(), TestError> {
    let (sandbox, idempotency) = start().await?;
    let service = idempotency
        .sqs(pay)
        .key(Key::body("/payment_id")?)
        .fingerprint_at("/amount")?
        .fingerprint_at("/currency")?;
    for (sent_at, amount, outcome) in [
        (1, 40, Outcome::Completed),
        (2, 40, Outcome::Duplicate),
        (3, 50, Outcome::Failed),
    ] {
        let body =
            json!({ "payment_id": "p-1", "amount": amount, "currency": null, "sent_at": sent_at });
        assert_eq!(
            deliver(&sandbox, &service, sqs::json(&body)).await.0,
            outcome
        );
    }
    Ok(())
}

#[tokio::test]
async fn neither_a_new_timestamp_nor_a_correction_holds_up_a_fifo_group() -> Result<(), TestError> {
    use Outcome::{Completed, Duplicate, Failed};
    let sent = [
        ("p-1", 40, 1),
        ("p-1", 40, 2),
        ("p-1", 50, 3),
        ("p-2", 40, 4),
    ];
    let messages = sent.map(|(id, amount, sent_at)| {
        sqs::json(&json!({ "payment_id": id, "amount": amount, "sent_at": sent_at })).fifo("alice")
    });
    let (sandbox, _) = start().await?;
    let service = service(sandbox.idempotency())?;
    let delivered = sandbox.deliver(&service, &messages).await;
    delivered.assert(&[Completed, Duplicate, Failed, Completed]);
    Ok(())
}

#[tokio::test]
async fn the_key_is_found_inside_an_envelope() -> Result<(), TestError> {
    let (sandbox, idempotency) = start().await?;
    let service = idempotency
        .sqs(pay)
        .envelope(Envelope::Detect)
        .key(Key::body("/payment_id")?);
    assert_eq!(
        deliver(&sandbox, &service, payment(1).sns("n-1")).await.0,
        Outcome::Completed
    );
    for message in [payment(1).event_bridge("e-1"), payment(1)] {
        assert_eq!(
            deliver(&sandbox, &service, message).await.0,
            Outcome::Duplicate
        );
    }
    Ok(())
}

#[tokio::test]
async fn messages_about_one_order_keep_the_default_key() -> Result<(), TestError> {
    async fn count(_: Message<Value>) -> Result<Transaction, HandlerError> {
        let order = Update::of("orders").key("order_id", "o-1");
        Ok(Transaction::new().write(order.increment("changes", 1)))
    }

    let sandbox = Sandbox::builder()
        .table("orders", ["order_id"])
        .start()
        .await?;
    let changes = ["hold", "release", "hold"]
        .map(|kind| sqs::json(&json!({ "type": kind, "order_id": "o-1" })));
    let all_count = async |sandbox: Sandbox| {
        assert_eq!(sandbox.items::<Value>("orders").await?[0]["changes"], 3);
        Ok(())
    };
    let by_type = |sandbox: Sandbox| {
        let key = Key::parts([Key::body("/type")?, Key::body("/order_id")?]);
        Ok(sandbox.idempotency().build()?.sqs(count).key(key))
    };
    let dropped = sandbox
        .under_every_fault(by_type, &changes, all_count)
        .await;
    assert!(dropped.unwrap_err().to_string().contains("left: Number(2)"));

    let by_default = |sandbox: Sandbox| Ok(sandbox.idempotency().build()?.sqs(count));
    let test = sandbox.every_fault().accept(Gap::NotSentAgain);
    let cases = test.run(by_default, &changes, all_count).await?;
    assert_eq!(cases.gaps().len(), 1);
    Ok(())
}

/// Sends three top-ups to a FIFO queue. The third crashes the function until all are dead letters,
/// and then all are redriven. Returns the cents in the wallet.
async fn wallet_after_a_redrive(key: Key) -> Result<Value, TestError> {
    let sandbox = Sandbox::builder().table("wallets", ["id"]).start().await?;
    let function = |is_broken: bool| {
        let crashing = sandbox.clone();
        let top_up = move |message: Message<Payment>| {
            let cents = message.body.amount;
            if is_broken && cents == 3 {
                crashing.crash_before(Request::Commit);
            }
            let wallet = Update::of("wallets").key("id", "w-1");
            let add = Transaction::new().write(wallet.increment("cents", cents));
            async { Ok::<_, HandlerError>(add) }
        };
        Ok::<_, Error>(sandbox.idempotency().build()?.sqs(top_up).key(key.clone()))
    };
    let top_ups = [("p-1", 100), ("p-2", 20), ("p-3", 3)].map(|(id, amount)| {
        sqs::json(&json!({ "payment_id": id, "amount": amount }))
            .attribute("PaymentId", id)
            .system_attribute("MessageDeduplicationId", id)
            .fifo("w-1")
    });

    let mut queue = Queue::new();
    queue.send(&top_ups);
    queue.drain(&sandbox, &function(true)?).await;
    let dead_letters = queue.dead_letters().to_vec();
    assert_eq!(dead_letters.len(), 3);
    queue.send(&dead_letters);
    queue.drain(&sandbox, &function(false)?).await;
    assert!(queue.dead_letters().is_empty());
    Ok(sandbox.items::<Value>("wallets").await?[0]["cents"].take())
}

#[tokio::test]
async fn the_producers_id_survives_a_redrive_only_in_the_body_or_a_message_attribute()
-> Result<(), TestError> {
    let deduplication_id = Key::from_fn(|delivery| {
        let id = delivery.system_attribute("MessageDeduplicationId");
        id.map(str::to_owned)
    });
    for (key, cents) in [
        (deduplication_id, 243),
        (Key::body("/payment_id")?, 123),
        (Key::attribute("PaymentId"), 123),
    ] {
        assert_eq!(wallet_after_a_redrive(key).await?, cents);
    }
    Ok(())
}

#[tokio::test]
async fn keys_are_case_sensitive_even_if_they_are_uuids() -> Result<(), TestError> {
    let (sandbox, _) = start().await?;
    let service = service(sandbox.idempotency())?;
    for (id, outcome) in [
        ("p-1", Outcome::Completed),
        ("P-1", Outcome::Completed),
        ("95df01b4-ee98-4cb9-9903-4c221d41eb5e", Outcome::Completed),
        ("95DF01B4-EE98-4CB9-9903-4C221D41EB5E", Outcome::Completed),
        ("95df01b4-ee98-4cb9-9903-4c221d41eb5e", Outcome::Duplicate),
    ] {
        let message = sqs::json(&json!({ "payment_id": id, "amount": 40 }));
        assert_eq!(deliver(&sandbox, &service, message).await.0, outcome);
    }
    Ok(())
}

#[tokio::test]
async fn the_subject_and_the_topic_of_sns_are_not_compared() -> Result<(), TestError> {
    let (sandbox, _) = start().await?;
    let service = service(sandbox.idempotency())?.envelope(Envelope::Detect);
    for (kind, amount, outcome) in [
        ("payments", 40, Outcome::Completed),
        ("refunds", 40, Outcome::Duplicate),
        ("payments", 50, Outcome::Failed),
    ] {
        let mut notification: Value = serde_json::from_str(payment(amount).sns(kind).body())?;
        notification["Subject"] = kind.into();
        notification["TopicArn"] = format!("arn:aws:sns:eu-west-1:123456789012:{kind}").into();
        let message = sqs::json(&notification);
        assert_eq!(deliver(&sandbox, &service, message).await.0, outcome);
    }
    Ok(())
}

fn is_s3_test(delivery: &Delivery) -> bool {
    let body: Value = serde_json::from_str(delivery.body()).unwrap_or_default();
    body["Service"] == "Amazon S3" && body["Event"] == "s3:TestEvent"
}

fn s3_test() -> Value {
    json!({
        "Service": "Amazon S3",
        "Event": "s3:TestEvent",
        "Time": "2026-01-02T03:04:05.678Z",
        "Bucket": "uploads",
        "RequestId": "5582815E1AEA5ADF",
        "HostId": "8cLeGAmw098X5cv4Zkwcmo8vvZa3eH3eKxsPzbB9wrR",
    })
}

#[tokio::test]
async fn without_a_rule_the_test_message_of_s3_fails_or_reaches_the_handler()
-> Result<(), TestError> {
    let (sandbox, idempotency) = start().await?;
    let test = sqs::json(&s3_test());
    assert_eq!(
        deliver(&sandbox, &idempotency.sqs(pay), test.clone()).await,
        (Outcome::Failed, Some(Reason::Decode))
    );
    let takes_all = idempotency.sqs(async |_: Message<Value>| Ok(()));
    let with_key = takes_all
        .clone()
        .key(Key::body("/Records/0/s3/object/key")?);
    for (service, outcome) in [(with_key, Outcome::Failed), (takes_all, Outcome::Completed)] {
        sandbox.deliver(&service, [&test]).await.assert_all(outcome);
    }
    Ok(())
}

#[tokio::test]
async fn the_rule_drops_only_the_test_message_of_s3() -> Result<(), TestError> {
    use Outcome::{Completed, Failed, Skipped};
    let (sandbox, idempotency) = start().await?;
    let service = idempotency.sqs(async |_: Message<Value>| Ok(()));
    let service = service.envelope(Envelope::Detect).key(Key::message_id());
    let service = service.skip_if(is_s3_test);

    let upload = |name: String| {
        let s3 = json!({ "bucket": { "name": "uploads" }, "object": { "key": name } });
        sqs::json(&json!({ "Records": [{ "eventSource": "aws:s3", "s3": s3 }] }))
    };
    for (message, outcome) in [
        (sqs::json(&s3_test()), Skipped),
        (upload("s3:TestEvent".to_owned()), Completed),
        (upload(s3_test().to_string()), Completed),
        (sqs::json(&json!({ "Event": "s3:TestEvent" })), Completed),
        (sqs::json(&json!({ "Service": "Amazon S3" })), Completed),
        (sqs::json(&json!({ "quoted": s3_test() })), Completed),
        (sqs::json(&json!([s3_test()])), Completed),
        (sqs::text("s3:TestEvent"), Failed),
    ] {
        let through_sns = message
            .clone()
            .sns("n-1")
            .with_id(format!("sns-{}", message.id()));
        for message in [message, through_sns] {
            sandbox
                .deliver(&service, [&message])
                .await
                .assert_all(outcome);
        }
    }
    Ok(())
}
