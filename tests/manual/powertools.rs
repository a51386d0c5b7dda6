//! The programs of `docs/powertools.md`.

use std::sync::Arc;

use lambda_idempotency::{
    Error, HandlerError, IdempotencyBuilder, Key, Message, Outcome, Retention, SqsService,
    Transaction, Update,
};
use lambda_idempotency_testing::{Calls, Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::support::{DAY, text};

#[derive(serde::Deserialize, serde::Serialize)]
struct Order {
    order_id: String,
}

async fn accept(message: Message<Order>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("orders", &message.body))
}

fn function(builder: IdempotencyBuilder) -> Result<SqsService<Order>, Error> {
    let selector = Key::jmespath("powertools_json(body).order_id")?;
    let key = Key::powertools_python("orders.app.accept", selector)?;
    let builder = builder
        .consumer("orders-rust")
        .retention(Retention::days(60));
    Ok(builder.build()?.sqs(accept).key(key))
}

#[tokio::test]
async fn the_record_has_the_id_that_powertools_gives_it() -> Result<(), TestError> {
    let sandbox = Sandbox::builder()
        .table("orders", ["order_id"])
        .start()
        .await?;
    let function = function(sandbox.idempotency())?;
    let order = sqs::json(&json!({ "order_id": "o-1" }));

    sandbox
        .deliver(&function, [&order])
        .await
        .assert_all(Outcome::Completed);

    let records = sandbox.records().await?;
    let id = records[0]["id"].as_s().unwrap();
    assert_eq!(id, "orders.app.accept#cbcbdb948de16bfe7e49a81f91500ab1");
    Ok(())
}

#[tokio::test]
async fn a_key_that_recurs_needs_the_old_expiry() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().start().await?;
    let buy = async |_: Message<Value>| Ok(());
    let selector = Key::jmespath("powertools_json(body).[user, product]")?;
    let key = Key::powertools_python("shop.app.buy", selector)?;
    let builder = sandbox.idempotency();
    let builder = builder.consumer("shop-rust").retention(Retention::hours(1));
    let service = builder
        .build()?
        .sqs(buy)
        .key(key)
        .fingerprint_at("/amount")?;
    let purchase = |user, amount| {
        [sqs::json(
            &json!({ "user": user, "product": "tea", "amount": amount }),
        )]
    };

    for (amount, outcome) in [
        (4, Outcome::Completed),
        (4, Outcome::Duplicate),
        (5, Outcome::Failed),
    ] {
        sandbox
            .deliver(&service, &purchase("ana", amount))
            .await
            .assert_all(outcome);
    }
    // A record of the old function has a hash of Powertools.
    let put = sandbox
        .client()
        .put_item()
        .table_name("idempotency")
        .set_item(sandbox.records().await?.pop());
    put.item("validation", text("a87ff679a2f3e71d9181a67b7542122c"))
        .send()
        .await?;
    sandbox
        .deliver(&service, &purchase("ana", 4))
        .await
        .assert_all(Outcome::Duplicate);

    sandbox.advance(DAY);
    sandbox
        .deliver(&service, &purchase("ana", 4))
        .await
        .assert_all(Outcome::Completed);
    Ok(())
}

#[tokio::test]
async fn a_second_function_fails_unless_it_has_its_own_prefix() -> Result<(), TestError> {
    let add_ten = async |_: Message<Order>| {
        let total = Update::of("totals").key("id", "all");
        Ok(Transaction::new().write(total.increment("amount", 10)))
    };
    let order = sqs::json(&json!({ "order_id": "o-1" }));
    for (second_prefix, outcome, total) in [
        ("orders.app.accept", Outcome::Failed, 10),
        ("invoices", Outcome::Completed, 20),
    ] {
        let sandbox = Sandbox::builder().table("totals", ["id"]).start().await?;
        for (consumer, prefix, outcome) in [
            ("orders-rust", "orders.app.accept", Outcome::Completed),
            ("invoices-rust", second_prefix, outcome),
        ] {
            let key = Key::powertools_python(prefix, Key::body("/order_id")?)?;
            let idempotency = sandbox
                .idempotency()
                .consumer(consumer)
                .retention(Retention::days(60))
                .build()?;
            let function = idempotency.sqs(add_ten).key(key);
            let delivery = sandbox.deliver(&function, [&order]).await;
            delivery.assert_all(outcome);
            let told = format!("{:?}", delivery.reports());
            for text in ["another consumer", "#change-the-key-or-the-consumer"] {
                assert_eq!(told.contains(text), outcome == Outcome::Failed, "{told}");
            }
        }
        assert_eq!(sandbox.items::<Value>("totals").await?[0]["amount"], total);
    }
    Ok(())
}

/// Delivers `o-1` to two stacks that have their own tables and consumers, and returns the number
/// of charges at the provider that they share.
async fn charges_of_two_stacks(keys: [Key; 2]) -> Result<usize, TestError> {
    let provider = Arc::new(Calls::default());
    for (consumer, key) in ["production", "staging"].into_iter().zip(keys) {
        let (sandbox, provider) = (Sandbox::builder().start().await?, provider.clone());
        let pay = move |message: Message<Order>| {
            let provider = provider.clone();
            let charge = |key| async move {
                provider.record("charge", key);
                Ok::<_, HandlerError>(())
            };
            async move { message.step("charge", charge).await }
        };
        let builder = sandbox
            .idempotency()
            .consumer(consumer)
            .retention(Retention::days(60))
            .strict_steps();
        let function = builder.build()?.sqs(pay).key(key);
        let order = sqs::json(&json!({ "order_id": "o-1" }));
        let delivery = sandbox.deliver(&function, [&order]).await;
        delivery.assert_all(Outcome::Completed);
    }
    Ok(provider.keys("charge"))
}

#[tokio::test]
async fn staging_and_production_get_one_charge_unless_their_prefixes_differ()
-> Result<(), TestError> {
    let id = || Key::body("/order_id");
    let key = |prefix| Key::powertools_python(prefix, id()?);
    assert_eq!(
        charges_of_two_stacks([key("shop")?, key("shop")?]).await?,
        1
    );
    assert_eq!(
        charges_of_two_stacks([key("shop")?, key("test")?]).await?,
        2
    );
    // With any other key, the consumers are enough.
    assert_eq!(charges_of_two_stacks([id()?, id()?]).await?, 2);
    Ok(())
}
