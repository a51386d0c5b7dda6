//! Tests against an in-process DynamoDB emulator. They need no AWS account and no Docker.

use lambda_idempotency::{Outcome, Reason};
use lambda_idempotency_testing::{Mode, Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};

use crate::service;

#[tokio::test]
async fn a_second_delivery_is_a_duplicate() -> Result<(), TestError> {
    let sandbox = start().await?;
    let (function, payment) = (service(sandbox.idempotency())?, payment("p-1", 4000));

    let first = sandbox.deliver(&function, [&payment]).await;
    let second = sandbox.deliver(&function, [&payment]).await;

    first.assert_all(Outcome::Completed);
    second.assert_all(Outcome::Duplicate);
    assert_eq!(state(&sandbox).await?["balance"], 6000);
    Ok(())
}

#[tokio::test]
async fn a_known_id_with_another_amount_fails() -> Result<(), TestError> {
    let sandbox = start().await?;
    let function = service(sandbox.idempotency())?;

    let first = sandbox.deliver(&function, [&payment("p-1", 4000)]).await;
    let second = sandbox.deliver(&function, [&payment("p-1", 5000)]).await;

    first.assert_all(Outcome::Completed);
    second.assert_all(Outcome::Failed);
    assert_eq!(second.reports()[0].reason, Some(Reason::PayloadMismatch));
    assert_eq!(state(&sandbox).await?["balance"], 6000);
    Ok(())
}

#[tokio::test]
async fn each_payment_is_taken_once() -> Result<(), TestError> {
    let expected = json!({ "balance": 2000, "payments": ["paid", "paid"] });
    under_every_fault(&[payment("p-1", 4000), payment("p-2", 4000)], expected).await
}

#[tokio::test]
async fn two_payments_cannot_overdraw_the_account() -> Result<(), TestError> {
    let expected = json!({ "balance": 3000, "payments": ["declined", "paid"] });
    under_every_fault(&[payment("p-1", 7000), payment("p-2", 7000)], expected).await
}

/// Fails if a change would repeat or strand the work of a deployed version. Record each change in
/// its pull request, as the README describes.
#[tokio::test]
async fn the_work_of_deployed_versions_is_continued() -> Result<(), TestError> {
    let payments = [payment("p-1", 7000), payment("p-2", 7000)];
    let function = |sandbox: Sandbox| Ok(service(sandbox.idempotency())?);
    let recordings = start().await?.recordings("recordings");
    recordings.run(function, &payments).await
}

fn payment(id: &str, amount: u64) -> SqsMessage {
    sqs::json(&json!({ "payment_id": id, "account": "1042", "amount": amount }))
}

/// Starts a sandbox with your tables, and $100 in one account.
async fn start() -> Result<Sandbox, TestError> {
    let sandbox = Sandbox::builder()
        .table("accounts", ["id"])
        .table("payments", ["id"])
        .start()
        .await?;
    let account = json!({ "id": "1042", "balance": 10000 });
    sandbox.seed("accounts", [account]).await?;
    Ok(sandbox)
}

/// Reads everything that the function changes.
async fn state(sandbox: &Sandbox) -> Result<Value, TestError> {
    let accounts = sandbox.items::<Value>("accounts").await?;
    let payments = sandbox.items::<Value>("payments").await?;
    let mut statuses: Vec<_> = payments.iter().map(|p| p["status"].as_str()).collect();
    statuses.sort(); // Either payment can come first.
    Ok(json!({ "balance": accounts[0]["balance"], "payments": statuses }))
}

/// Delivers the messages once for each fault that the test kit injects, such as a crash or a lost
/// response, and checks that the state is always as expected.
async fn under_every_fault(messages: &[SqsMessage], expected: Value) -> Result<(), TestError> {
    let function = |sandbox: Sandbox| Ok(service(sandbox.idempotency())?);
    let invariant = async |sandbox: Sandbox| {
        let found = state(&sandbox).await?;
        assert!(found == expected, "found\n{found}\ninstead of\n{expected}");
        Ok(())
    };
    // This is the mode that the function is deployed with. Skipping the others saves time.
    let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
    faults.run(function, messages, invariant).await?;
    Ok(())
}
