//! The advice of `docs/outcomes.md` on a mismatch, and on the errors from `run`.

use std::time::Duration;

use lambda_idempotency::{
    Error, ErrorKind, HandlerError, Key, Message, Outcome, Reason, Transaction,
};
use lambda_idempotency_testing::{Sandbox, sqs};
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
