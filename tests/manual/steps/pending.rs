//! "If a charge stays pending" in `docs/steps.md`.

use lambda_idempotency::{HandlerError, Message, Transaction, Update};
use lambda_idempotency_testing::{Cases, Mode, Provider, Sandbox, TestError};
use serde_json::{Value, json};

use super::{Order, order, with_steps};
use crate::support::text;

async fn debit(
    provider: Provider,
    sets_status: bool,
    message: Message<Order>,
) -> Result<Transaction, HandlerError> {
    let debit = |key| provider.call("debit", key, "py_42".to_owned());
    let pending = message.step("debit", debit).await?;
    let order = Update::of("orders").key("id", &message.body.order_id);
    let mut order = order.set("charge_id = :id").value(":id", pending);
    if sets_status {
        order = order.set("status = :pending").value(":pending", "pending");
    }
    Ok(Transaction::new().write(order))
}

/// Reports the end of the debit, once, as soon as the provider has that debit.
async fn webhook(sandbox: Sandbox, status: &str) -> Result<(), TestError> {
    let has_debit = !sandbox.provider().answers::<String>("debit").is_empty();
    let orders = sandbox.items::<Value>("orders").await?;
    if has_debit && orders.iter().all(|order| order["is_reported"] != true) {
        let update = sandbox.client().update_item().table_name("orders");
        update
            .key("id", text("o-1"))
            .update_expression("SET #status = :status, is_reported = :yes")
            .expression_attribute_names("#status", "status")
            .expression_attribute_values(":status", text(status))
            .expression_attribute_values(":yes", serde_dynamo::to_attribute_value(true)?)
            .send()
            .await?;
    }
    Ok(())
}

async fn beside_the_webhook(sets_status: bool, end: &'static str) -> Result<Cases, TestError> {
    let function = |sandbox: Sandbox| {
        let provider = sandbox.provider();
        Ok(with_steps(&sandbox, move |message| {
            debit(provider.clone(), sets_status, message)
        })?)
    };
    let invariant = async |sandbox: Sandbox| {
        webhook(sandbox.clone(), end).await?;
        assert_eq!(sandbox.provider().answers::<String>("debit").len(), 1);
        let expected =
            json!({ "id": "o-1", "charge_id": "py_42", "status": end, "is_reported": true });
        assert_eq!(sandbox.items::<Value>("orders").await?, [expected]);
        Ok(())
    };
    let sandbox = Sandbox::builder().table("orders", ["id"]).start().await?;
    let test = sandbox.every_fault().modes([Mode::ClaimFirst]);
    let test = test.accept(lambda_idempotency_testing::Gap::NotSentAgain);
    let test = test.meanwhile(move |sandbox| webhook(sandbox, end));
    test.run(function, [&order(40)], invariant).await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_pending_debit_ends_as_its_webhook_says_unless_the_commit_sets_the_status()
-> Result<(), TestError> {
    for end in ["paid", "failed"] {
        beside_the_webhook(false, end).await?;
        let report = beside_the_webhook(true, end).await.unwrap_err().to_string();
        assert!(report.contains(r#"String("pending")"#), "{report}");
    }
    Ok(())
}
