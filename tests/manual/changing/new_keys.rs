//! What "Change the key or the consumer" in `docs/changing.md` says about old records.

use lambda_idempotency::{HandlerError, Key, Message, Outcome, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

async fn add(message: Message<Value>) -> Result<Transaction, HandlerError> {
    let total = Update::of("totals").key("id", "all");
    Ok(Transaction::new().write(total.increment("sum", message.body["amount"].as_i64().unwrap())))
}

async fn sum(sandbox: &Sandbox) -> Result<Value, TestError> {
    Ok(sandbox.items::<Value>("totals").await?[0]["sum"].take())
}

#[tokio::test]
async fn a_mismatch_that_waits_takes_effect_even_if_it_is_only_a_copy() -> Result<(), TestError> {
    let first = json!({ "order": "o-1", "part": 1, "amount": 40 });
    let separate = json!({ "order": "o-1", "part": 2, "amount": 2 });
    let copy = json!({ "order": "o-1", "part": 1, "amount": 40, "sent_at": 2 });
    for (second, end) in [(separate, 42), (copy, 80)] {
        let sandbox = Sandbox::builder().table("totals", ["id"]).start().await?;
        let service = sandbox.idempotency().build()?.sqs(add);
        let old = service.clone().key(Key::body("/order")?);
        let new = service.key(Key::parts([Key::body("/order")?, Key::body("/part")?]));
        for (service, body, outcome) in [
            (&old, &first, Outcome::Completed),
            (&old, &second, Outcome::Failed),
            (&new, &second, Outcome::Completed),
            (&new, &second, Outcome::Duplicate),
        ] {
            let delivered = sandbox.deliver(service, [&sqs::json(body)]).await;
            delivered.assert_all(outcome);
        }
        assert_eq!(sum(&sandbox).await?, end);
    }
    Ok(())
}

#[tokio::test]
async fn a_new_key_that_equals_an_old_one_needs_a_prefix() -> Result<(), TestError> {
    for (prefix, outcome, end) in [("", Outcome::Failed, 40), ("v2/", Outcome::Completed, 42)] {
        let sandbox = Sandbox::builder().table("totals", ["id"]).start().await?;
        let service = sandbox.idempotency().build()?.sqs(add);
        let old = service.clone().key(Key::body("/order")?);
        let first = sqs::json(&json!({ "order": 7, "request": 1, "amount": 40 }));
        sandbox
            .deliver(&old, [&first])
            .await
            .assert_all(Outcome::Completed);

        let new = service.key_by(move |body: &Value| format!("{prefix}{}", body["request"]));
        let second = sqs::json(&json!({ "order": 8, "request": 7, "amount": 2 }));
        sandbox.deliver(&new, [&second]).await.assert_all(outcome);
        assert_eq!(sum(&sandbox).await?, end);
    }
    Ok(())
}
