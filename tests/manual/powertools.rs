//! The programs of `docs/powertools.md`.

use lambda_idempotency::{
    Error, HandlerError, IdempotencyBuilder, Key, Message, Outcome, Retention, SqsService,
    Transaction,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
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
    Ok(builder
        .consumer("orders-rust")
        .build()?
        .sqs(accept)
        .key(key))
}

#[tokio::test]
async fn the_record_has_the_id_that_the_page_shows() -> Result<(), TestError> {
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
    crate::page_has("powertools.md", records[0]["id"].as_s().unwrap());
    Ok(())
}

#[tokio::test]
async fn a_key_that_recurs_needs_the_old_expiry() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().start().await?;
    let buy = async |_: Message<Value>| Ok(());
    let selector = Key::jmespath("powertools_json(body).[user, product]")?;
    let key = Key::powertools_python("shop.app.buy", selector)?;
    let with_default = sandbox.idempotency().build()?.sqs(buy).key(key.clone());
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

    sandbox
        .deliver(&with_default, &purchase("bo", 4))
        .await
        .assert_all(Outcome::Completed);
    sandbox.advance(DAY);
    sandbox
        .deliver(&with_default, &purchase("bo", 4))
        .await
        .assert_all(Outcome::Duplicate);
    sandbox
        .deliver(&service, &purchase("ana", 4))
        .await
        .assert_all(Outcome::Completed);
    Ok(())
}
