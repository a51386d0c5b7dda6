use lambda_idempotency::{HandlerError, Key, Message, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

async fn book(message: Message<Value>) -> Result<Transaction, HandlerError> {
    let deposit = Update::of("accounts")
        .key("id", "a-1")
        .add("balance :amount");
    Ok(Transaction::new().write(deposit.value(":amount", &message.body["amount"])))
}

#[tokio::test]
async fn a_payment_is_booked_once() -> Result<(), TestError> {
    let lab = Sandbox::builder().table("accounts", ["id"]).start().await?;
    let wire = |lab: Sandbox| Ok(lab.idempotency().build()?.sqs(book).key(Key::body("/id")?));
    let payment = sqs::json(&json!({ "id": "p-1", "amount": 4000 }));

    lab.under_every_fault(wire, [&payment], async |lab| {
        assert_eq!(lab.items::<Value>("accounts").await?[0]["balance"], 4000);
        Ok(())
    })
    .await?;
    Ok(())
}
