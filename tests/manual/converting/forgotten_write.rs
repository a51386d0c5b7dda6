//! A conversion that only deletes `.send().await?`.

use aws_sdk_dynamodb::{Client, types::AttributeValue};
use lambda_idempotency::{HandlerError, Message, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::Value;

// This file stops compiling if the lint no longer reports the builder.
#[deny(unfulfilled_lint_expectations)]
#[expect(unused_results, reason = "the builder is not added to the transaction")]
async fn handle(client: Client, message: Message<String>) -> Result<Transaction, HandlerError> {
    client
        .put_item()
        .table_name("payments")
        .item("payment_id", AttributeValue::S(message.body));
    Ok(Transaction::new())
}

#[tokio::test]
async fn a_forgotten_builder_writes_nothing_and_the_lint_reports_it() -> Result<(), TestError> {
    let tables = Sandbox::builder().table("payments", ["payment_id"]);
    let sandbox = tables.start().await?;
    let client = sandbox.client();
    let idempotency = sandbox.idempotency().build()?;
    let service = idempotency.sqs(move |message| handle(client.clone(), message));
    let delivered = sandbox.deliver(&service, [&sqs::json(&"p-1")]).await;
    assert_eq!(
        delivered.reports()[0].outcome,
        lambda_idempotency::Outcome::Completed
    );
    assert!(sandbox.items::<Value>("payments").await?.is_empty());
    Ok(())
}

#[test]
fn both_templates_and_the_conversion_turn_the_lint_on() {
    for text in [
        include_str!("../../../templates/function/src/main.rs"),
        include_str!("../../../templates/orders/src/main.rs"),
        include_str!("../../../docs/converting.md"),
    ] {
        assert!(text.contains("#![cfg_attr(not(test), warn(unused_results))]"));
    }
}
