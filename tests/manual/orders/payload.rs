//! A new field in a struct that `run` gets, by "If the payload changes" in `docs/run.md`.

use lambda_idempotency::{
    HandlerError, Idempotency, Key, Message, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::bank::{Bank, Fate, Rules};
use crate::in_use::{Rollout, in_use};

#[derive(Deserialize, Serialize)]
struct OldOrder {
    order_id: String,
    amount: u64,
}

#[derive(Deserialize, Serialize)]
struct Order {
    order_id: String,
    amount: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    coupon: Option<String>,
}

async fn reserve(_: lambda_idempotency::Attempt) -> Result<Transaction, HandlerError> {
    let take = Update::of("stock").key("id", "tea").increment("taken", 1);
    Ok(Transaction::new().write(take))
}

async fn pass_the_body<B: Serialize + Sync>(
    idempotency: &Idempotency,
    id: &str,
    message: &Message<B>,
) -> Result<(), HandlerError> {
    let deadline = message.deadline();
    let reserved = idempotency.run(id, &message.body, deadline, reserve);
    reserved.await?;
    Ok(())
}

async fn pass_the_old_struct(
    idempotency: &Idempotency,
    message: &Message<Order>,
) -> Result<(), HandlerError> {
    let (order, deadline) = (&message.body, message.deadline());
    let payload = OldOrder {
        order_id: order.order_id.clone(),
        amount: order.amount,
    };
    let reserved = idempotency.run(&order.order_id, &payload, deadline, reserve);
    reserved.await?;
    Ok(())
}

async fn charge<B: Sync>(
    bank: Bank,
    amount: u64,
    message: &Message<B>,
) -> Result<(), HandlerError> {
    let client = bank.client(Rules::All);
    let charge = |key| client.charge(amount, key);
    message.step("charge", charge).await?;
    Ok(())
}

fn service<B, F>(
    sandbox: &Sandbox,
    handler: impl Fn(Idempotency, Bank, Message<B>) -> F + Send + Sync + 'static,
) -> Result<SqsService<B>, TestError>
where
    B: DeserializeOwned + Send + 'static,
    F: Future<Output = Result<(), HandlerError>> + Send + 'static,
{
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let (own, bank) = (idempotency.clone(), Bank::of(sandbox));
    let service = idempotency.sqs(move |message| handler(own.clone(), bank.clone(), message));
    Ok(service.key(Key::body("/order_id")?))
}

#[tokio::test]
async fn only_the_old_struct_finishes_an_order_that_already_had_the_new_field()
-> Result<(), TestError> {
    let bodies = [
        json!({ "order_id": "o-1", "amount": 40, "coupon": "spring" }),
        json!({ "order_id": "o-2", "amount": 40 }),
    ];
    for keeps_old_struct in [true, false] {
        let old = |idempotency: Idempotency, bank, message: Message<OldOrder>| async move {
            pass_the_body(&idempotency, &message.body.order_id, &message).await?;
            charge(bank, message.body.amount, &message).await
        };
        let new = move |idempotency: Idempotency, bank, message: Message<Order>| async move {
            match keeps_old_struct {
                true => pass_the_old_struct(&idempotency, &message).await?,
                false => pass_the_body(&idempotency, &message.body.order_id, &message).await?,
            }
            charge(bank, message.body.amount, &message).await
        };
        let wrong = in_use(
            &["stock"],
            &bodies,
            async |sandbox| {
                // This leaves the first order reserved, charged and unfinished.
                Bank::of(sandbox).begin_with(&[Fate::LosesItsAnswer]);
                service(sandbox, old)
            },
            async |sandbox| service(sandbox, new),
            Rollout::Overlapping,
            async |sandbox, failed| {
                let stock = sandbox.items::<Value>("stock").await?;
                let charges = Bank::of(sandbox).paid_amounts();
                Ok(failed == 0 && stock[0]["taken"] == 2 && charges == [40, 40])
            },
        )
        .await?;
        assert_eq!(wrong.is_empty(), keeps_old_struct, "{wrong:?}");
    }
    Ok(())
}
