//! The advice of `docs/outcomes.md` on a mismatch, and on the errors from `run`.

use std::time::Duration;

use lambda_idempotency::{
    Error, ErrorKind, HandlerError, Key, Message, Outcome, Reason, Transaction,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

fn advice(error: &Error) -> &'static str {
    match error.kind() {
        ErrorKind::InProgress | ErrorKind::Unknown => "call again with the same key",
        ErrorKind::Step => "fix the cause, then call again with the same key",
        ErrorKind::UnreadableResult => "the work is done",
        _ => "this call applied no writes",
    }
}

async fn pay(_: Message<Value>) -> Result<(), HandlerError> {
    Ok(())
}

#[tokio::test]
async fn the_excepted_field_makes_no_mismatch() -> Result<(), Error> {
    let sandbox = Sandbox::builder().start().await.unwrap();
    let idempotency = sandbox.idempotency().consumer("payments").build()?;
    let service = idempotency.sqs(pay).key(Key::body("/id")?);
    let service = service.fingerprint_except("/sent_at")?;
    let payment = |amount, at| sqs::json(&json!({ "id": "p-1", "amount": amount, "sent_at": at }));

    sandbox
        .deliver(&service, [&payment(40, 1)])
        .await
        .assert_all(Outcome::Completed);
    sandbox
        .deliver(&service, [&payment(40, 2)])
        .await
        .assert_all(Outcome::Duplicate);
    let other = sandbox.deliver(&service, [&payment(80, 3)]).await;
    assert_eq!(other.reports()[0].reason, Some(Reason::PayloadMismatch));
    Ok(())
}

#[tokio::test]
async fn work_is_done_even_if_its_result_is_unreadable() -> Result<(), Error> {
    let sandbox = Sandbox::builder().start().await.unwrap();
    let idempotency = sandbox.idempotency().consumer("jobs").build()?;
    let deadline = sandbox.now() + Duration::from_secs(30);

    let text = |_| async { Ok(Transaction::new().returning("done".to_owned())) };
    let _ = idempotency.run("j-1", &(), deadline, text).await?;
    let number = |_| async { Ok(Transaction::new().returning(1_u32)) };
    let error = idempotency
        .run("j-1", &(), deadline, number)
        .await
        .unwrap_err();
    assert_eq!(advice(&error), "the work is done");
    Ok(())
}

#[tokio::test]
async fn without_its_validation_a_record_gives_its_results_to_a_new_body() -> Result<(), TestError>
{
    let sandbox = Sandbox::builder().records_table("records").start().await?;
    let provider = sandbox.provider();
    let charge = move |message: Message<Value>| {
        let provider = provider.clone();
        async move {
            message
                .step("charge", |key| provider.call("charge", key, 40_u64))
                .await?;
            match message.body["note"] == "first" {
                true => Err(HandlerError::from("a bug")),
                false => Ok(()),
            }
        }
    };
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let service = idempotency.sqs(charge).key(Key::body("/id")?);
    let [first, new] =
        ["first", "new"].map(|note| sqs::json(&json!({ "id": "p-1", "note": note })));
    for (message, reason) in [(&first, Reason::Handler), (&new, Reason::PayloadMismatch)] {
        let delivered = sandbox.deliver(&service, [message]).await;
        assert_eq!(delivered.reports()[0].reason, Some(reason));
    }

    let id = sandbox.records().await?[0]["id"].clone();
    let update = sandbox.client().update_item().table_name("records");
    let update = update.key("id", id).update_expression("REMOVE validation");
    update.send().await?;
    sandbox
        .deliver(&service, [&new])
        .await
        .assert_all(Outcome::Completed);
    assert_eq!(sandbox.provider().answers::<u64>("charge"), [40]);
    Ok(())
}
