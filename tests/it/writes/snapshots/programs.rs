//! Whole functions, with several invocations at once and next to writers without any lock.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::operation::get_item::builders::GetItemFluentBuilder;
use futures_util::future::join_all;
use lambda_idempotency::{HandlerError, Key, Message, Snapshot, SqsBatch, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::Barrier;
use tracing::Level;

use crate::support::{Lab, Logs, ManualClock, Record, batch, number, text};

#[derive(Clone)]
struct Shop {
    client: Client,
    carts: String,
    orders: String,
}

#[derive(Default, Deserialize, Serialize)]
struct Cart {
    articles: Vec<u32>,
}

#[derive(Deserialize, Serialize)]
struct Click {
    number: u32,
    is_checkout: bool,
}

impl Shop {
    fn of(lab: &Lab) -> Self {
        Self {
            client: lab.client.clone(),
            carts: lab.tables.accounts.clone(),
            orders: lab.tables.payments.clone(),
        }
    }

    fn get(&self, id: &str) -> GetItemFluentBuilder {
        let get = self.client.get_item().table_name(&self.carts);
        get.key("id", text(id))
    }

    /// Adds the click's number to the cart as an article, or turns the cart into an order.
    async fn click(self, click: Click) -> Result<Transaction, HandlerError> {
        let (cart, snapshot) = Box::pin(Snapshot::<Cart>::read(self.get("cart"))).await?;
        let mut cart = cart.unwrap_or_default();
        if click.is_checkout {
            let order = json!({ "id": click.number.to_string(), "articles": cart.articles });
            let order = Transaction::new().put(&self.orders, order);
            return Ok(order.write(snapshot.delete()));
        }
        cart.articles.push(click.number);
        Ok(Transaction::new().write(snapshot.save(&cart)))
    }
}

fn batch_of<B: Serialize>(bodies: impl IntoIterator<Item = (u32, B)>) -> SqsBatch {
    let record = |(number, body)| Record::new(&format!("m-{number}"), json!(body));
    batch(bodies.into_iter().map(record))
}

async fn busy_lab() -> Lab {
    let lab = Lab::with_clock(ManualClock::standing()).await;
    lab.wire.show_conflicts();
    lab
}

/// Five invocations at a time handle clicks, of which every fifth is a checkout.
async fn shop_with(messages: u32) {
    let (lab, logs) = (busy_lab().await, Logs::listen());
    let shop = Shop::of(&lab);
    let handler = move |message: Message<Click>| shop.clone().click(message.body);
    let service = lab.idempotency().sqs(handler);
    let is_checkout = |number: u32| number % 5 == 4;
    for first in (0..messages).step_by(50) {
        let invocations = (first..first + 50).step_by(10).map(|first| {
            let clicks = (first..first + 10).map(|number| {
                let is_checkout = is_checkout(number);
                (
                    number,
                    Click {
                        number,
                        is_checkout,
                    },
                )
            });
            lab.failures(&service, batch_of(clicks))
        });
        assert!(join_all(invocations).await.concat().is_empty());
    }
    let mut articles = Vec::new();
    for table in [&lab.tables.accounts, &lab.tables.payments] {
        for item in lab.items(table).await {
            articles.extend(serde_dynamo::from_item::<_, Cart>(item).unwrap().articles);
        }
    }
    articles.sort_unstable();
    let added = (0..messages).filter(|number| !is_checkout(*number));
    assert_eq!(articles, Vec::from_iter(added));
    assert!(lab.take_reports().iter().any(|report| report.reruns > 1));
    assert!(logs.levels().iter().all(|level| *level == Level::INFO));
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_cart_that_is_deleted_and_created_again_loses_and_doubles_no_article() {
    shop_with(50).await;
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn no_article_of_500_messages_is_lost_or_ordered_twice() {
    shop_with(500).await;
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_article_is_in_the_cart_or_in_the_order_under_every_fault() -> Result<(), TestError> {
    let tables = Sandbox::builder().table("carts", ["id"]);
    let sandbox = tables.table("orders", ["id"]).start_embedded().await?;
    let cart = json!({ "id": "cart", "articles": [0] });
    sandbox.seed("carts", [cart]).await?;
    let function = |sandbox: Sandbox| {
        let shop = Shop {
            client: sandbox.client(),
            carts: "carts".to_owned(),
            orders: "orders".to_owned(),
        };
        let handler = move |message: Message<Click>| shop.clone().click(message.body);
        let service = sandbox.idempotency().build()?.sqs(handler);
        Ok(service.key(Key::body("/number")?))
    };
    let clicks = [(1, false), (2, true)];
    let clicks = clicks.map(|(number, is_checkout)| {
        sqs::json(&Click {
            number,
            is_checkout,
        })
    });
    let each_once = async |sandbox: Sandbox| {
        let mut all: Vec<Cart> = sandbox.items("orders").await?;
        assert_eq!(all.len(), 1);
        all.extend(sandbox.items("carts").await?);
        let articles: Vec<u32> = all.into_iter().flat_map(|cart| cart.articles).collect();
        assert_eq!(articles, [0, 1]);
        Ok(())
    };
    sandbox
        .under_every_fault(function, &clicks, each_once)
        .await?;
    Ok(())
}

/// Lets the first runs of a batch's handlers wait until all of them have read.
#[derive(Clone)]
struct AllRead(Arc<(usize, AtomicUsize, Barrier)>);

impl AllRead {
    fn new(messages: usize) -> Self {
        Self(Arc::new((
            messages,
            AtomicUsize::new(0),
            Barrier::new(messages),
        )))
    }

    async fn wait(&self) {
        let (messages, runs, barrier) = &*self.0;
        if runs.fetch_add(1, Ordering::Relaxed) < *messages {
            barrier.wait().await;
        }
    }
}

#[derive(Default, Deserialize, Serialize)]
struct Account {
    balance: u64,
}

#[tokio::test]
async fn a_deposit_that_has_found_no_account_does_not_overwrite_the_new_one() {
    let lab = busy_lab().await;
    let (shop, runs) = (Shop::of(&lab), Arc::new(AtomicUsize::new(0)));
    let deposit = move |message: Message<u64>| {
        let (shop, is_first) = (shop.clone(), runs.fetch_add(1, Ordering::Relaxed) == 0);
        async move {
            let (account, snapshot) = Snapshot::<Account>::read(shop.get("a")).await?;
            if is_first {
                let open = shop.client.put_item().table_name(&shop.carts);
                let open = open.item("id", text("a")).item("balance", number(100));
                Box::pin(open.item("version", number(0)).send()).await?;
            }
            let balance = account.unwrap_or_default().balance + message.body;
            Ok(Transaction::new().write(snapshot.save(&Account { balance })))
        }
    };
    let service = lab.idempotency().sqs(deposit);
    assert!(lab.failures(&service, batch_of([(1, 5)])).await.is_empty());
    assert_eq!((lab.balance("a").await, lab.take_report().reruns), (105, 1));
}

#[tokio::test]
async fn additions_without_any_lock_are_kept_and_a_view_counter_causes_no_rerun() {
    for (attribute, reruns, balance) in [("balance", 3, 103 + 5), ("views", 0, 100 + 5)] {
        let lab = busy_lab().await;
        let open = lab.direct.put_item().table_name(&lab.tables.accounts);
        let open = open.item("id", text("a")).item("balance", number(100));
        open.item("views", number(0)).send().await.unwrap();
        let (shop, runs) = (Shop::of(&lab), Arc::new(AtomicUsize::new(0)));
        let deposit = move |message: Message<u64>| {
            let (shop, run) = (shop.clone(), runs.fetch_add(1, Ordering::Relaxed));
            async move {
                let (account, snapshot) = Snapshot::<Account>::read(shop.get("a")).await?;
                if run < 3 {
                    let add = shop.client.update_item().table_name(&shop.carts);
                    let add = add
                        .key("id", text("a"))
                        .update_expression("ADD #name :one")
                        .expression_attribute_names("#name", attribute)
                        .expression_attribute_values(":one", number(1));
                    Box::pin(add.send()).await?;
                }
                let balance = account.unwrap().balance + message.body;
                Ok(Transaction::new().write(snapshot.save(&Account { balance })))
            }
        };
        let service = lab.idempotency().sqs(deposit);
        assert!(lab.failures(&service, batch_of([(1, 5)])).await.is_empty());
        assert_eq!(lab.take_report().reruns, reruns, "{attribute}");
        assert_eq!(lab.balance("a").await, balance);
        let account = lab.item(&lab.tables.accounts, "a").await.unwrap();
        assert_eq!(account["views"], number(u64::from(attribute == "views")));
    }
}

#[derive(Default, Deserialize, Serialize)]
struct Order {
    #[serde(flatten)]
    end: End,
}

#[derive(Default, Deserialize, Serialize)]
struct End {
    #[serde(skip_serializing_if = "Option::is_none")]
    shipped: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    canceled: Option<bool>,
}

/// Neither attribute is in the item that the handlers read, so only their names can lock them.
#[tokio::test]
async fn an_order_is_not_both_shipped_and_canceled() {
    let lab = busy_lab().await;
    let put = lab.direct.put_item().table_name(&lab.tables.accounts);
    put.item("id", text("o")).send().await.unwrap();
    let (shop, all_read) = (Shop::of(&lab), AllRead::new(2));
    let end = move |message: Message<bool>| {
        let (shop, all_read) = (shop.clone(), all_read.clone());
        async move {
            let read = Snapshot::<Order>::read_attributes(shop.get("o"), &["shipped", "canceled"]);
            let (order, snapshot) = read.await?;
            all_read.wait().await;
            let mut order = order.unwrap();
            match (order.end.shipped.or(order.end.canceled), message.body) {
                (Some(_), _) => {}
                (None, true) => order.end.shipped = Some(true),
                (None, false) => order.end.canceled = Some(true),
            }
            Ok(Transaction::new().write(snapshot.save(&order)))
        }
    };
    let service = lab.idempotency().sqs(end);
    let both = batch_of([(1, true), (2, false)]);
    assert!(lab.failures(&service, both).await.is_empty());
    let order = lab.item(&lab.tables.accounts, "o").await.unwrap();
    assert_ne!(
        order.contains_key("shipped"),
        order.contains_key("canceled")
    );
}

#[derive(Default, Deserialize, Serialize)]
struct Seats {
    taken: BTreeSet<u32>,
}

/// A booking and its cancellation give the item its old value back, again and again. So a handler
/// can lose many races in a row with the same condition, although nothing is wrong.
#[tokio::test]
async fn a_value_that_recurs_is_no_error() {
    let (lab, logs) = (Lab::new().await, Logs::listen());
    let (shop, runs) = (Shop::of(&lab), Arc::new(AtomicUsize::new(0)));
    let book = move |message: Message<u32>| {
        let (shop, run) = (shop.clone(), runs.fetch_add(1, Ordering::Relaxed));
        async move {
            let others_have = |taken: Value| {
                let seats = super::item(json!({ "id": "row", "taken": taken }));
                let put = shop.client.put_item().table_name(&shop.carts);
                Box::pin(put.set_item(Some(seats)).send())
            };
            others_have(json!([])).await?;
            let (seats, snapshot) = Snapshot::<Seats>::read(shop.get("row")).await?;
            if run < 12 {
                others_have(json!([9])).await?;
            }
            let mut seats = seats.unwrap();
            seats.taken.insert(message.body);
            Ok(Transaction::new().write(snapshot.save(&seats)))
        }
    };
    let service = lab.idempotency().sqs(book);
    assert!(lab.failures(&service, batch_of([(1, 1)])).await.is_empty());
    assert_eq!(lab.take_report().reruns, 12);
    assert_eq!(logs.levels(), [Level::INFO]);
}
