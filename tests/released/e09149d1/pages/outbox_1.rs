use std::env::var;

use lambda_idempotency::*;
use serde_json::Value;

async fn place(message: Message<Value>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new()
        .put("orders", &message.body)
        .send("shipping", &message.body))
}

async fn pack(message: Message<Value>) -> Result<Transaction, HandlerError> {
    let parcel = Update::of("shipments")
        .key("id", &message.body["id"])
        .add("parcels :one")
        .value(":one", 1);
    Ok(Transaction::new().write(parcel))
}

fn shop(
    builder: IdempotencyBuilder,
    outbox: Outbox,
    url: &str,
) -> Result<SqsService<Value>, Error> {
    let idempotency = builder
        .consumer("shop")
        .outbox(outbox.queue("shipping", url))
        .build()?;
    Ok(idempotency.sqs(place).key(Key::body("/id")?))
}

fn warehouse(builder: IdempotencyBuilder) -> Result<SqsService<Value>, Error> {
    Ok(builder.consumer("warehouse").build()?.sqs(pack))
}

#[tokio::main(flavor = "current_thread")]
pub async fn serve() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let config = aws_config::load_defaults(aws_config::BehaviorVersion::latest()).await;
    let dynamodb = || aws_sdk_dynamodb::Client::new(&config);
    let builder = var("IDEMPOTENCY_TABLE")
        .map(|table| Idempotency::builder(DynamoDbStore::new(dynamodb(), table)));
    let outbox = var("OUTBOX_TABLE")
        .map(|table| Outbox::new(dynamodb(), aws_sdk_sqs::Client::new(&config), table));
    match var("PROGRAM")?.as_str() {
        "shop" => lambda_runtime::run(shop(builder?, outbox?, &var("SHIPPING_URL")?)?).await,
        "warehouse" => lambda_runtime::run(warehouse(builder?)?).await,
        "relay" => lambda_runtime::run(outbox?.relay()).await,
        _ => Err("unknown PROGRAM".into()),
    }
}

#[tokio::test]
async fn one_parcel_leaves() -> Result<(), lambda_idempotency_testing::TestError> {
    use lambda_idempotency_testing::{Sandbox, sqs};
    use serde_json::json;
    const URL: &str = "http://localhost/1/shipping";
    let lab = Sandbox::builder()
        .table("orders", ["id"])
        .table("shipments", ["id"])
        .start()
        .await?;
    let wire = |lab: Sandbox| Ok(shop(lab.idempotency(), lab.outbox(), URL)?);
    let order = sqs::json(&json!({"id": "o-1"}));
    let one_parcel = async |lab: Sandbox| {
        assert_eq!(
            lab.items::<Value>("shipments").await?,
            [json!({"id": "o-1", "parcels": 1})]
        );
        Ok(())
    };

    // The shop meets every fault.
    let cases = lab
        .under_every_fault(wire, [&order], async |lab| {
            let end = lab
                .deliver(&warehouse(lab.idempotency())?, &lab.sent_to(URL))
                .await;
            assert!(end.coming_back().is_empty(), "{end:?}");
            one_parcel(lab).await
        })
        .await?;
    assert_eq!(cases.not_sent_again, 0, "the shop needs a key");

    // Then the warehouse does.
    lab.deliver(&wire(lab.clone())?, [&order])
        .await
        .assert_all(Outcome::Completed);
    let wire = |lab: Sandbox| Ok(warehouse(lab.idempotency())?);
    lab.under_every_fault(wire, &lab.sent_to(URL), one_parcel)
        .await?;
    Ok(())
}
