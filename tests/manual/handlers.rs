//! The programs of `docs/handlers.md`.

use bigdecimal::BigDecimal;
use lambda_idempotency::{
    Delivery, Error, Handler, HandlerError, IdempotencyBuilder, Key, Message, Number, Outcome,
    SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::shown;

#[derive(serde::Deserialize, serde::Serialize)]
struct Order {
    order_id: String,
    sku: String,
    quantity: u32,
}

async fn save_order(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let count_sale = Update::of("products")
        .key("sku", &order.sku)
        .increment("sold", order.quantity);
    Ok(Transaction::new().put("orders", order).write(count_sale))
}

async fn accept_invitation(message: Message<String>) -> Result<Transaction, HandlerError> {
    let id = &message.body;
    let activate = Update::of("users")
        .key("user_id", id)
        .key("kind", "profile")
        .set("status = :active")
        .remove("invited_by")
        .value(":active", "active");
    let invitation = json!({ "user_id": id, "kind": "invitation" });
    Ok(Transaction::new()
        .write(activate)
        .delete("users", invitation))
}

use aws_sdk_dynamodb::{Client, types::AttributeValue};

struct Orders {
    dynamodb: Client,
    orders_table: String,
}

impl Handler<Order> for Orders {
    type Output = Transaction;

    async fn handle(&self, message: Message<Order>) -> Result<Transaction, HandlerError> {
        let order = &message.body;
        let sku = AttributeValue::S(order.sku.clone());
        let request = self.dynamodb.get_item().table_name("products");
        if request.key("sku", sku).send().await?.item.is_none() {
            return Err("the product is unknown".into());
        }
        Ok(Transaction::new().put(&self.orders_table, order))
    }
}

fn service(builder: IdempotencyBuilder, client: Client) -> Result<SqsService<Order>, Error> {
    let idempotency = builder.consumer("orders").build()?;
    let orders = Orders {
        dynamodb: client,
        orders_table: "orders".to_owned(),
    };
    Ok(idempotency.sqs(orders).key(Key::body("/order_id")?))
}

async fn main() -> Result<(), lambda_runtime::Error> {
    let aws = aws_config::load_defaults(aws_config::BehaviorVersion::latest()).await;
    let service = service(IdempotencyBuilder::from_env(&aws)?, Client::new(&aws))?;
    lambda_runtime::run(service).await
}

/// Reads a line such as `o-1,tea,2`.
fn decode(delivery: &Delivery) -> Result<Order, HandlerError> {
    let fields: Vec<&str> = delivery.body().split(',').collect();
    let [order_id, sku, quantity] = fields[..] else {
        return Err("expected three fields".into());
    };
    Ok(Order {
        order_id: order_id.to_owned(),
        sku: sku.to_owned(),
        quantity: quantity.parse()?,
    })
}

#[derive(serde::Deserialize, serde::Serialize)]
struct Payment {
    payment_id: String,
    account_id: String,
    #[serde(with = "lambda_idempotency::number")]
    amount: BigDecimal,
}

async fn pay(message: Message<Payment>) -> Result<Transaction, HandlerError> {
    let payment = &message.body;
    let withdraw = Update::of("accounts")
        .key("account_id", &payment.account_id)
        .set("balance = balance - :amount")
        .when("balance >= :amount")
        .value(":amount", Number(&payment.amount));
    Ok(Transaction::new().put("payments", payment).write(withdraw))
}

fn render_invoice(order: &Order) -> String {
    format!("{} x {}", order.quantity, order.sku)
}

async fn save_invoice(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = message.body;
    let order_id = order.order_id.clone();
    let text = tokio::task::spawn_blocking(move || render_invoice(&order)).await?;
    let invoice = json!({ "order_id": order_id, "text": text });
    Ok(Transaction::new().put("invoices", invoice))
}

async fn shop() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder()
        .table("orders", ["order_id"])
        .table("products", ["sku"])
        .table("invoices", ["order_id"]);
    let sandbox = tables.start().await?;
    sandbox.seed("products", [json!({ "sku": "tea" })]).await?;
    Ok(sandbox)
}

fn order(sku: &str) -> Value {
    json!({ "order_id": "o-1", "sku": sku, "quantity": 2 })
}

#[tokio::test]
async fn a_sale_is_counted_once() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let service = sandbox.idempotency().build()?.sqs(save_order);
    let message = sqs::json(&order("tea"));
    for outcome in [Outcome::Completed, Outcome::Duplicate] {
        sandbox
            .deliver(&service, [&message])
            .await
            .assert_all(outcome);
    }
    assert_eq!(sandbox.items::<Value>("products").await?[0]["sold"], 2);
    Ok(())
}

#[tokio::test]
async fn three_orders_leave_the_items_that_the_page_shows() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let service = sandbox.idempotency().build()?.sqs(save_order);
    let service = service.key(Key::body("/order_id")?);
    let rows = shown::table("handlers.md", "three messages");
    shown::assert_stored(&sandbox, &service, &rows, ("products", "")).await?;
    let bodies = rows[..2].iter().map(|row| serde_json::from_str(&row[0][0]));
    let bodies: Vec<Value> = bodies.collect::<Result<_, _>>()?;
    assert_eq!(sandbox.items::<Value>("orders").await?, bodies);
    Ok(())
}

#[tokio::test]
async fn an_early_cancellation_leaves_the_items_that_the_page_shows() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let service = sandbox.idempotency().build()?.sqs(apply);
    let rows = shown::table("handlers.md", "arrive before its order");
    shown::assert_stored(&sandbox, &service, &rows, ("orders", "")).await
}

#[tokio::test]
async fn an_invited_user_becomes_active() -> Result<(), TestError> {
    let tables = Sandbox::builder().table("users", ["user_id", "kind"]);
    let sandbox = tables.start().await?;
    let profile = json!({ "user_id": "ana", "kind": "profile", "invited_by": "bo" });
    let invitation = json!({ "user_id": "ana", "kind": "invitation" });
    sandbox.seed("users", [profile, invitation]).await?;
    let service = sandbox.idempotency().build()?.sqs(accept_invitation);
    let delivered = sandbox.deliver(&service, [&sqs::json("ana")]).await;
    delivered.assert_all(Outcome::Completed);
    let active = json!({ "user_id": "ana", "kind": "profile", "status": "active" });
    assert_eq!(sandbox.items::<Value>("users").await?, [active]);
    Ok(())
}

#[tokio::test]
async fn a_struct_holds_a_client() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let function = service(sandbox.idempotency(), sandbox.client())?;
    for (sku, outcome) in [("gold", Outcome::Failed), ("tea", Outcome::Completed)] {
        let delivered = sandbox.deliver(&function, [&sqs::json(&order(sku))]).await;
        delivered.assert_all(outcome);
    }
    Ok(())
}

#[tokio::test]
async fn a_decoder_reads_another_format() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let idempotency = sandbox.idempotency().build()?;
    let service = idempotency
        .sqs_with(decode, save_order)
        .key_by(|order: &Order| order.order_id.clone());
    for (line, outcome) in [
        ("o-1,tea,2", Outcome::Completed),
        ("o-1,tea,2", Outcome::Duplicate),
        ("o-2", Outcome::Failed),
    ] {
        sandbox
            .deliver(&service, [&sqs::text(line)])
            .await
            .assert_all(outcome);
    }
    assert_eq!(sandbox.items::<Value>("orders").await?, [order("tea")]);
    Ok(())
}

#[tokio::test]
async fn amounts_are_compared_as_numbers() -> Result<(), TestError> {
    let tables = Sandbox::builder()
        .table("payments", ["payment_id"])
        .table("accounts", ["account_id"]);
    let sandbox = tables.start().await?;
    sandbox
        .seed("accounts", [json!({ "account_id": "a-1", "balance": 9 })])
        .await?;
    let service = sandbox.idempotency().build()?.sqs(pay);
    for (amount, outcome) in [
        (json!("10.00"), Outcome::Failed),
        (json!(8.75), Outcome::Completed),
    ] {
        let body = json!({ "payment_id": "p-1", "account_id": "a-1", "amount": amount });
        sandbox
            .deliver(&service, [&sqs::json(&body)])
            .await
            .assert_all(outcome);
    }
    assert_eq!(
        sandbox.items::<Value>("accounts").await?[0]["balance"],
        0.25
    );
    Ok(())
}

#[tokio::test]
async fn inside_flatten_or_a_tagged_enum_only_a_quoted_number_keeps_its_digits()
-> Result<(), TestError> {
    #[derive(serde::Deserialize, serde::Serialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Payment(Payment),
    }
    #[derive(serde::Deserialize, serde::Serialize)]
    #[serde(untagged)]
    enum Untagged {
        Payment(Payment),
    }
    #[derive(serde::Deserialize, serde::Serialize)]
    struct Flattened {
        #[serde(flatten)]
        payment: Payment,
    }

    async fn stored<B>(amount: &str) -> Result<String, TestError>
    where
        B: serde::de::DeserializeOwned + serde::Serialize + Send + 'static,
    {
        let tables = Sandbox::builder().table("payments", ["payment_id"]);
        let sandbox = tables.start().await?;
        let save = async |message: Message<B>| Ok(Transaction::new().put("payments", message.body));
        let service = sandbox.idempotency().build()?.sqs(save);
        let payment = sqs::text(format!(
            r#"{{"type":"Payment","payment_id":"p-1","account_id":"a-1","amount":{amount}}}"#
        ));
        let delivered = sandbox.deliver(&service, [&payment]).await;
        delivered.assert_all(Outcome::Completed);
        let payments = crate::support::scan(&sandbox, "payments").await?;
        Ok(payments[0]["amount"].as_n().unwrap().clone())
    }

    let long = "1.000000000000000001";
    assert_eq!(stored::<Payment>(long).await?, long);
    for (amount, expected) in [(long, "1"), (&format!("{long:?}"), long)] {
        assert_eq!(stored::<Tagged>(amount).await?, expected);
        assert_eq!(stored::<Untagged>(amount).await?, expected);
        assert_eq!(stored::<Flattened>(amount).await?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn blocking_work_runs_on_another_thread() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let service = sandbox.idempotency().build()?.sqs(save_invoice);
    sandbox
        .deliver(&service, [&sqs::json(&order("tea"))])
        .await
        .assert_all(Outcome::Completed);
    assert_eq!(
        sandbox.items::<Value>("invoices").await?[0]["text"],
        "2 x tea"
    );
    Ok(())
}

#[derive(serde::Deserialize)]
#[serde(tag = "type")]
enum Change {
    Placed(Order),
    Canceled { order_id: String },
}

async fn apply(message: Message<Change>) -> Result<Transaction, HandlerError> {
    let change = match message.body {
        Change::Placed(order) => Update::of("orders")
            .key("order_id", order.order_id)
            .set("sku = :sku, quantity = :quantity")
            .value(":sku", order.sku)
            .value(":quantity", order.quantity),
        Change::Canceled { order_id } => Update::of("orders")
            .key("order_id", order_id)
            .set("is_canceled = :yes")
            .value(":yes", true),
    };
    Ok(Transaction::new().write(change))
}

fn canceled_order() -> Value {
    json!({ "order_id": "o-1", "sku": "tea", "quantity": 2, "is_canceled": true })
}

#[tokio::test]
async fn an_order_that_arrives_after_its_cancellation_stays_canceled() -> Result<(), TestError> {
    let sandbox = Sandbox::builder()
        .table("orders", ["order_id"])
        .start()
        .await?;
    let idempotency = sandbox.idempotency().build()?;
    let key = Key::parts([Key::body("/type")?, Key::body("/order_id")?]);
    let service = idempotency.sqs(apply).key(key);

    let placed = json!({ "type": "Placed", "order_id": "o-1", "sku": "tea", "quantity": 2 });
    let canceled = json!({ "type": "Canceled", "order_id": "o-1" });
    for (body, outcome) in [
        (&canceled, Outcome::Completed),
        (&placed, Outcome::Completed),
        (&placed, Outcome::Duplicate),
        (
            &json!({ "type": "Lost", "order_id": "o-1" }),
            Outcome::Failed,
        ),
    ] {
        sandbox
            .deliver(&service, [&sqs::json(body)])
            .await
            .assert_all(outcome);
    }
    assert_eq!(sandbox.items::<Value>("orders").await?, [canceled_order()]);
    Ok(())
}

#[derive(serde::Deserialize)]
#[serde(tag = "detail-type", content = "detail")]
enum Event {
    #[serde(rename = "Order Placed")]
    Placed(Order),
    #[serde(rename = "Order Canceled")]
    Canceled { order_id: String },
}

#[tokio::test]
async fn the_type_of_an_event_is_in_its_envelope() -> Result<(), TestError> {
    let sandbox = Sandbox::builder()
        .table("orders", ["order_id"])
        .start()
        .await?;
    let handler = |message: Message<Event>| {
        apply(Message::new(match message.body {
            Event::Placed(order) => Change::Placed(order),
            Event::Canceled { order_id } => Change::Canceled { order_id },
        }))
    };
    let key = Key::parts([Key::body("/detail-type")?, Key::body("/detail/order_id")?]);
    let service = sandbox.idempotency().build()?.sqs(handler).key(key);

    let detail = json!({ "order_id": "o-1", "sku": "tea", "quantity": 2 });
    for kind in ["Order Placed", "Order Canceled"] {
        let event = json!({ "id": kind, "source": "shop", "detail-type": kind, "detail": detail });
        sandbox
            .deliver(&service, [&sqs::json(&event)])
            .await
            .assert_all(Outcome::Completed);
    }
    for (quantity, outcome) in [(2, Outcome::Duplicate), (3, Outcome::Failed)] {
        let detail = json!({ "order_id": "o-1", "sku": "tea", "quantity": quantity });
        let again = json!({ "id": "e-2", "time": "later", "detail-type": "Order Placed", "detail": detail });
        let delivered = sandbox.deliver(&service, [&sqs::json(&again)]).await;
        delivered.assert_all(outcome);
    }
    assert_eq!(sandbox.items::<Value>("orders").await?, [canceled_order()]);
    Ok(())
}

#[tokio::test]
async fn an_order_is_saved() -> Result<(), HandlerError> {
    let body = json!({ "order_id": "o-1", "sku": "tea", "quantity": 2 });
    let transaction = save_order(Message::new(serde_json::from_value(body.clone())?)).await?;
    transaction.validate()?;
    assert_eq!(transaction.items::<Value>("orders")?, [body]);
    Ok(())
}
