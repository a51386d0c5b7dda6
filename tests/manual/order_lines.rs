//! An order with a `run` for each line.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{
    Error, Handler, HandlerError, Idempotency, Key, Message, Snapshot, SqsService, Transaction,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Deserialize, Serialize)]
struct Order {
    id: String,
    articles: [String; 2],
}

#[derive(Deserialize, Serialize)]
struct Stock {
    quantity: u32,
}

struct Shop {
    client: Client,
    idempotency: Idempotency,
}

impl Shop {
    async fn reserve(&self, message: &Message<Order>, article: &str) -> Result<(), Error> {
        let work = |_| async {
            let get = self.client.get_item().table_name("stock");
            let get = get.key("id", AttributeValue::S(article.to_owned()));
            let (stock, snapshot) = Snapshot::<Stock>::read(get).await?;
            let quantity = stock.ok_or("no such article")?.quantity - 1;
            Ok(Transaction::new().write(snapshot.save(&Stock { quantity })))
        };
        let key = format!("{}/{article}", message.body.id);
        let done = self.idempotency.run(key, &(), message.deadline(), work);
        done.await.map(drop)
    }
}

impl Handler<Order> for Shop {
    type Output = Transaction;

    async fn handle(&self, message: Message<Order>) -> Result<Transaction, HandlerError> {
        let [first, second] = &message.body.articles;
        tokio::try_join!(
            self.reserve(&message, first),
            self.reserve(&message, second)
        )?;
        Ok(Transaction::new().put("orders", &message.body))
    }
}

fn service(sandbox: Sandbox) -> Result<SqsService<Order>, TestError> {
    let idempotency = sandbox.idempotency().consumer("orders").build()?;
    let shop = Shop {
        client: sandbox.client(),
        idempotency: idempotency.clone(),
    };
    Ok(idempotency.sqs(shop).key(Key::body("/id")?))
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn two_lines_with_try_join_are_reserved_once_under_every_fault() -> Result<(), TestError> {
    let tables = Sandbox::builder().table("stock", ["id"]);
    let sandbox = tables.table("orders", ["id"]).start().await?;
    let stock = |id, quantity| json!({ "id": id, "quantity": quantity });
    sandbox
        .seed("stock", ["milk", "rice", "tea"].map(|id| stock(id, 5)))
        .await?;
    let order = |id, other| sqs::json(&json!({ "id": id, "articles": ["tea", other] }));
    let reserved_once = async |sandbox: Sandbox| {
        let left = [stock("milk", 4), stock("rice", 4), stock("tea", 3)];
        assert_eq!(sandbox.items::<Value>("stock").await?, left);
        assert_eq!(sandbox.items::<Value>("orders").await?.len(), 2);
        Ok(())
    };
    let orders = [order("o-1", "milk"), order("o-2", "rice")];
    sandbox
        .under_every_fault(service, &orders, reserved_once)
        .await?;
    Ok(())
}
