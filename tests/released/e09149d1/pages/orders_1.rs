use std::sync::Arc;

use lambda_idempotency::{
    Claim, DynamoDbStore, Error, Handler, HandlerError, Idempotency, IdempotencyBuilder, Key,
    Message, SqsService, Transaction, Update,
};
use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
struct Order {
    order_id: String,
    sku: String,
    quantity: u32,
    amount: u64,
    card_token: String,
}

/// A final answer of the provider. A timeout is an error instead, because the card may be charged.
#[derive(Clone, Deserialize, Serialize)]
enum Payment {
    Paid { charge_id: String },
    Declined,
    Canceled,
}

type Answer = Result<Payment, HandlerError>;

trait Provider: Send + Sync + 'static {
    /// Charges the card. A key that has an answer gets that answer again.
    fn charge(&self, key: String, order: &Order) -> impl Future<Output = Answer> + Send;

    /// Returns the result of the charge with this key. Without one, it forbids that charge and returns `Canceled`.
    fn cancel(&self, key: String) -> impl Future<Output = Answer> + Send;
}

enum Reads {
    Orders,
    DeadLetters,
}

struct Shop<P> {
    idempotency: Idempotency,
    provider: Arc<P>,
    reads: Reads,
}

impl<P: Provider> Handler<Order> for Shop<P> {
    type Output = Transaction;

    async fn handle(&self, message: Message<Order>) -> Result<Transaction, HandlerError> {
        let order = &message.body;

        let body = message.delivery().body();
        let work = |_| async {
            Ok(match self.reads {
                Reads::Orders => reserve(order, body),
                Reads::DeadLetters => refuse(order, body, "canceled"),
            })
        };
        // A repeat must have the same `order`.
        let done = self
            .idempotency
            .run(order.order_id.as_str(), order, message.deadline(), work)
            .await?;
        let is_reserved = done
            .into_result()
            .ok_or("the reservation has no stored result")?;
        if !is_reserved {
            return Ok(Transaction::new());
        }

        let call = |key| async move {
            match self.reads {
                Reads::Orders => self.provider.charge(key, order).await,
                Reads::DeadLetters => self.provider.cancel(key).await,
            }
        };
        Ok(match message.step("charge", call).await? {
            Payment::Paid { charge_id } => confirm(order, &charge_id),
            Payment::Declined => give_back(order, "declined"),
            Payment::Canceled => give_back(order, "canceled"),
        })
    }
}

/// Takes the stock and returns `true`, or records the order as sold out and returns `false`.
fn reserve(order: &Order, body: &str) -> Transaction<bool> {
    let take = stock(order)
        .set("quantity = quantity - :n")
        .when("quantity >= :n");
    let reserved = Transaction::new()
        .write(take)
        .write(open(order, body, "reserved"));
    reserved
        .returning(true)
        .or_else(refuse(order, body, "sold out"))
}

fn refuse(order: &Order, body: &str, status: &str) -> Transaction<bool> {
    Transaction::new()
        .write(open(order, body, status))
        .returning(false)
}

fn open(order: &Order, body: &str, status: &str) -> Update {
    set_status(order, status)
        .set("details = :body")
        .value(":body", body)
        .when("attribute_not_exists(order_id)")
}

fn confirm(order: &Order, charge_id: &str) -> Transaction {
    Transaction::new().write(
        close(order, "confirmed")
            .set("charge_id = :id")
            .value(":id", charge_id),
    )
}

fn give_back(order: &Order, status: &str) -> Transaction {
    Transaction::new()
        .write(close(order, status))
        .write(stock(order).add("quantity :n"))
}

fn close(order: &Order, status: &str) -> Update {
    set_status(order, status)
        .when("status = :reserved")
        .value(":reserved", "reserved")
}

fn set_status(order: &Order, status: &str) -> Update {
    Update::of("orders")
        .key("order_id", &order.order_id)
        .set("status = :status")
        .value(":status", status)
}

fn stock(order: &Order) -> Update {
    Update::of("stock")
        .key("sku", &order.sku)
        .value(":n", order.quantity)
}

/// Sets up the function, for `main` and for the tests.
fn service(
    builder: IdempotencyBuilder,
    provider: Arc<impl Provider>,
    reads: Reads,
) -> Result<SqsService<Order>, Error> {
    let idempotency = builder
        .consumer("orders")
        .claim(Claim::First)
        .steps()
        .build()?;
    let shop = Shop {
        idempotency: idempotency.clone(),
        provider,
        reads,
    };
    let service = idempotency.sqs(shop).key(Key::body("/order_id")?);
    // A second sending may differ in anything else, such as its time.
    ["/sku", "/quantity", "/amount", "/card_token"]
        .into_iter()
        .try_fold(service, SqsService::fingerprint_at)
}

/// Stands for your provider's HTTP client. Give each call a timeout, and send `key` as its idempotency key.
struct Gateway;

impl Provider for Gateway {
    async fn charge(&self, _key: String, _order: &Order) -> Answer {
        Err("call your provider in Gateway::charge".into())
    }

    async fn cancel(&self, _key: String) -> Answer {
        Err("call your provider in Gateway::cancel".into())
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let config = aws_config::load_defaults(aws_config::BehaviorVersion::latest()).await;
    let store = DynamoDbStore::new(aws_sdk_dynamodb::Client::new(&config), "idempotency");
    let reads = match std::env::var("READS").as_deref() {
        Ok("dead-letters") => Reads::DeadLetters,
        Ok("orders") | Err(_) => Reads::Orders,
        Ok(_) => return Err("set READS to orders or dead-letters".into()),
    };
    lambda_runtime::run(service(
        Idempotency::builder(store),
        Arc::new(Gateway),
        reads,
    )?)
    .await
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;
    use std::sync::Mutex;

    use lambda_idempotency::Outcome;
    use lambda_idempotency_testing::{Mode, Queue, Sandbox, SqsMessage, TestError, sqs};
    use serde_json::{Value, json};

    use super::*;

    /// A provider that keeps one answer per key. It charges a good card, and then times out once.
    #[derive(Default)]
    struct Bank(Mutex<HashMap<String, Payment>>);

    impl Provider for Bank {
        async fn charge(&self, key: String, order: &Order) -> Answer {
            let mut answers = self.0.lock().unwrap();
            match (answers.get(&key), order.card_token.as_str()) {
                (Some(answer), _) => Ok(answer.clone()),
                (None, "unreachable") => Err("no connection".into()),
                (None, "expired") => Ok(answers.entry(key).or_insert(Payment::Declined).clone()),
                (None, _) => {
                    answers.insert(
                        key,
                        Payment::Paid {
                            charge_id: "ch-1".into(),
                        },
                    );
                    Err("timed out".into())
                }
            }
        }

        async fn cancel(&self, key: String) -> Answer {
            Ok(self
                .0
                .lock()
                .unwrap()
                .entry(key)
                .or_insert(Payment::Canceled)
                .clone())
        }
    }

    /// Starts a shop that has five packets of tea.
    async fn shop() -> Result<Sandbox, TestError> {
        let lab = Sandbox::builder()
            .table("orders", ["order_id"])
            .table("stock", ["sku"])
            .start()
            .await?;
        lab.seed("stock", [json!({ "sku": "tea", "quantity": 5 })])
            .await?;
        Ok(lab)
    }

    fn function(lab: &Sandbox, reads: Reads) -> Result<SqsService<Order>, TestError> {
        Ok(service(lab.idempotency(), lab.fake::<Bank>(), reads)?)
    }

    fn order(quantity: u32, card: &str) -> SqsMessage {
        sqs::json(
            &json!({ "order_id": "o-1", "sku": "tea", "quantity": quantity, "amount": 900, "card_token": card, "v": 2 }),
        )
    }

    async fn expect(
        lab: Sandbox,
        status: &str,
        left: u32,
        charges: usize,
    ) -> Result<(), TestError> {
        assert_eq!(lab.items::<Value>("orders").await?[0]["status"], status);
        assert_eq!(
            lab.items::<Value>("stock").await?[0]["quantity"],
            left,
            "stock"
        );
        let answers = lab.fake::<Bank>().0.lock().unwrap().clone();
        let paid = answers
            .values()
            .filter(|answer| matches!(answer, Payment::Paid { .. }));
        assert_eq!(paid.count(), charges, "charges");
        Ok(())
    }

    #[tokio::test]
    async fn stock_and_money_agree_under_every_fault() -> Result<(), TestError> {
        for (order, status, left, charges) in [
            (order(2, "good"), "confirmed", 3, 1),
            (order(2, "expired"), "declined", 5, 0),
            (order(6, "good"), "sold out", 5, 0),
        ] {
            let lab = shop().await?;
            let wire = |lab: Sandbox| function(&lab, Reads::Orders);
            let cases = lab
                .under_every_fault(wire, [&order], |lab| expect(lab, status, left, charges))
                .await?;
            assert!(cases.gaps().is_empty(), "{cases}");
        }
        Ok(())
    }

    #[tokio::test]
    async fn of_two_buyers_only_one_gets_the_last_packets() -> Result<(), TestError> {
        let first = order(5, "good");
        let second = sqs::text(first.body().replace("o-1", "o-2"));
        let one_is_charged = async |lab: Sandbox| {
            assert_eq!(lab.items::<Value>("stock").await?[0]["quantity"], 0);
            assert_eq!(lab.fake::<Bank>().0.lock().unwrap().len(), 1, "charges");
            Ok(())
        };
        let faults = shop().await?.every_fault().modes([Mode::ClaimFirst]);
        faults
            .run(
                |lab| function(&lab, Reads::Orders),
                [&first, &second],
                one_is_charged,
            )
            .await?;
        Ok(())
    }

    #[tokio::test]
    async fn two_orders_on_one_card_are_both_paid() -> Result<(), TestError> {
        let (lab, mut queue, first) = (shop().await?, Queue::new(), order(2, "good"));
        queue.send([&first, &sqs::text(first.body().replace("o-1", "o-2"))]);
        queue.drain(&lab, &function(&lab, Reads::Orders)?).await;
        expect(lab, "confirmed", 1, 2).await
    }

    #[tokio::test]
    async fn a_dead_letter_keeps_its_stock_until_the_provider_answers() -> Result<(), TestError> {
        for (card, then, status, left, charges) in [
            ("good", Reads::Orders, "confirmed", 3, 1), // a redrive
            ("good", Reads::DeadLetters, "confirmed", 3, 1),
            ("unreachable", Reads::DeadLetters, "canceled", 5, 0),
        ] {
            let lab = shop().await?;
            let orders = function(&lab, Reads::Orders)?;
            let mut queue = Queue::new().max_receive_count(1);
            queue.send([&order(2, card)]);
            queue.drain(&lab, &orders).await;
            expect(lab.clone(), "reserved", 3, charges).await?;

            let dead = sqs::text(
                lab.items::<Value>("orders").await?[0]["details"]
                    .as_str()
                    .unwrap(),
            );
            lab.deliver(&function(&lab, then)?, [&dead.sent_again()])
                .await
                .assert_all(Outcome::Completed);
            lab.deliver(&orders, [&dead.sent_again()])
                .await
                .assert_all(Outcome::Duplicate);
            expect(lab, status, left, charges).await?;
        }
        Ok(())
    }

    #[tokio::test]
    async fn a_dead_letter_without_a_reservation_takes_no_stock() -> Result<(), TestError> {
        let untouched = async |lab: Sandbox| {
            assert_eq!(lab.items::<Value>("stock").await?[0]["quantity"], 5);
            Ok(())
        };
        let faults = shop()
            .await?
            .every_fault()
            .modes([Mode::ClaimFirst])
            .after_each_delivery(untouched);
        let wire = |lab: Sandbox| function(&lab, Reads::DeadLetters);
        faults
            .run(wire, [&order(5, "good")], |lab| {
                expect(lab, "canceled", 5, 0)
            })
            .await?;
        Ok(())
    }
}
