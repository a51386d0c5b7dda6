//! The command next to the handler of `templates/orders`, on the kit's DynamoDB and with the bank
//! of the manual's tests.

mod call_again;
mod dead_letters;
mod desk;
mod drain;
#[path = "../../../../templates/orders/src/orders.rs"]
mod handler;
mod incidents;
mod letters;
mod parked;
mod probes;
mod reconcile;
mod remedies;
mod resolve;
mod runs;
mod show;

use std::ops::Deref;
use std::time::{Duration, SystemTime};

use lambda_idempotency::{Attempt, Handler, HandlerError, Key, Outcome, SqsService, Transaction};
use lambda_idempotency_testing::{Fault, Reported, Request, Sandbox, sqs};
use serde_json::{Value, json};

use self::handler::{Order, Shop};
use crate::bank::{Bank, Client, Fate, Rules};
use crate::provider::{Answer, Charge, Payment, Provider};
use crate::queues::Queues;
use crate::redrive::message;
use crate::support::{DAY, Endpoint, Told};

const SHIPPING: &str = "http://localhost/123456789012/shipping";
const PAID: &str = r#"{"Paid":{"charge_id":"ch_42","amount":900}}"#;
const DECLINED: &str = r#""Declined""#;

/// All orders have the same card and amount.
fn body(id: &str) -> String {
    json!({ "order_id": id, "sku": "tea", "quantity": 2, "amount": 900, "card_token": "good" })
        .to_string()
}

/// Returns the command line that resolves the charge of `o-1` without asking.
fn resolve(result: &str) -> String {
    format!("resolve o-1 --consumer orders --step charge --result {result} --yes")
}

/// Returns the command line that lets the steps of these orders call again without asking.
fn call_again(keys: &str) -> String {
    format!("resolve {keys} --consumer orders --call-again --yes")
}

/// The bank's client, whose charge is repeated only while the bank remembers its key.
#[derive(Clone)]
struct WithWindow(Client);

impl Provider for WithWindow {
    const REPEAT_WITHIN: Duration = Duration::from_hours(23);

    async fn find(&self, reference: &str) -> Answer<Option<Charge>> {
        self.0.find(reference).await
    }

    async fn charge(&self, key: &str, card: &str, amount: u64) -> Answer<Charge> {
        Provider::charge(&self.0, key, card, amount).await
    }
}

impl Deref for WithWindow {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.0
    }
}

/// A shop with ten packets of tea.
#[derive(Clone)]
struct Scene {
    sandbox: Sandbox,
    bank: Bank,
    rules: Rules,
}

impl Scene {
    /// Starts three days ago, so that the bank has forgotten its keys by the time of a redrive.
    async fn start(rules: Rules, fates: &[Fate]) -> Self {
        let tables = Sandbox::builder()
            .table("parked", ["id"])
            .table("stock", ["id"])
            .table("orders", ["id"]);
        let sandbox = tables
            .records_table("records")
            .start_embedded()
            .await
            .unwrap();
        let tea = json!({ "id": "tea", "quantity": 10 });
        sandbox.seed("stock", [tea]).await.unwrap();
        let bank = Bank::of(&sandbox);
        bank.begin_with(fates);
        let scene = Self {
            sandbox,
            bank,
            rules,
        };
        scene.go_to_days_ago(3);
        scene
    }

    /// Starts with the order `o-1`, whose charge has succeeded and timed out.
    async fn in_doubt() -> Self {
        let scene = Self::start(Rules::CannotSearch, &[Fate::LosesItsAnswer]).await;
        scene.fail("o-1").await;
        scene
    }

    /// Sets the clock of the function and the bank. The command reads the real one.
    fn go_to_days_ago(&self, days: u32) {
        self.sandbox.clock().set(SystemTime::now() - days * DAY);
    }

    fn shop(&self) -> Shop<WithWindow> {
        let outbox = self.sandbox.outbox().queue("shipping", SHIPPING);
        let builder = self.sandbox.idempotency().outbox(outbox);
        Shop {
            idempotency: builder.consumer("orders").strict_steps().build().unwrap(),
            provider: WithWindow(self.bank.client(self.rules)),
        }
    }

    fn service(&self, handler: impl Handler<Order, Output = Transaction>) -> SqsService<Order> {
        let service = self.shop().idempotency.sqs(handler);
        service.key(Key::body("/order_id").unwrap())
    }

    async fn deliver(&self, body: &str) -> Reported {
        let service = self.service(self.shop());
        let delivered = self.sandbox.deliver(&service, [&sqs::text(body)]).await;
        delivered.reports().last().unwrap().clone()
    }

    async fn fail(&self, id: &str) {
        assert_eq!(self.deliver(&body(id)).await.outcome, Outcome::Failed);
    }

    /// Lets an order that has its reservation save its charge, and fail at its commit.
    async fn fail_at_the_commit(&self, id: &str) {
        self.sandbox
            .fail(Request::Commit, Fault::code("AccessDeniedException"));
        self.fail(id).await;
    }

    fn run(&self, line: &str) -> Told {
        self.run_with_sqs(&Queues::default().serve().0, line)
    }

    fn run_with_sqs(&self, sqs: &Endpoint, line: &str) -> Told {
        sqs.run_with(
            "AWS_ENDPOINT_URL_DYNAMODB",
            self.sandbox.endpoint(),
            &arguments(line),
        )
    }

    /// Runs `redrive` or `replay-check` on a dead-letter queue with these orders. Returns what the
    /// command has said, and the bodies that it has moved.
    fn on_dead_letters(&self, command: &str, ids: &[&str]) -> (Told, Vec<String>) {
        self.on_bodies(command, ids.iter().map(|id| (*id, body(id))))
    }

    /// Does the same for pairs of a name and a body.
    fn on_bodies<'a>(
        &self,
        command: &str,
        bodies: impl IntoIterator<Item = (&'a str, String)>,
    ) -> (Told, Vec<String>) {
        let mut queues = Queues::default();
        queues.sources.push("http://127.0.0.1/1/orders");
        for (name, body) in bodies {
            let mut letter = message(&format!("m-{name}"), &json!({}));
            letter["Body"] = body.into();
            queues.dead.push_back(letter);
        }
        let (sqs, queues) = queues.serve();
        let line = format!("{command} dead --consumer orders --key body:/order_id --envelope none");
        let told = self.run_with_sqs(&sqs, &line);
        (told, queues.lock().unwrap().arrived.clone())
    }

    /// Redrives these orders today, and returns the counts. A resend must not change them.
    async fn redrive(&self, ids: &[&str]) -> Value {
        let (told, moved) = self.on_dead_letters("redrive", ids);
        told.expect(0, &[&format!("moved {} messages", ids.len())]);
        self.go_to_days_ago(0);
        for body in &moved {
            assert_eq!(self.deliver(body).await.outcome, Outcome::Completed);
        }
        let counts = self.counts().await;
        self.sandbox.advance(2 * DAY);
        for id in ids {
            assert_eq!(self.deliver(&body(id)).await.outcome, Outcome::Duplicate);
        }
        assert_eq!(self.counts().await, counts, "after a resend");
        counts
    }

    async fn counts(&self) -> Value {
        let mut orders = self.sandbox.items::<Value>("orders").await.unwrap();
        orders.sort_by_key(|order| order["id"].to_string());
        json!({
            "charges": self.bank.paid_ids().len(),
            "stock": self.sandbox.items::<Value>("stock").await.unwrap()[0]["quantity"],
            "orders": Vec::from_iter(orders.iter().map(|order| &order["status"])),
            "parcels": self.sandbox.sent::<Value>(SHIPPING).unwrap().len(),
        })
    }

    /// Returns the first step that `show --json` prints for these arguments.
    fn shown_step(&self, arguments: &str) -> Value {
        let told = self.run(&format!("show {arguments} --json"));
        let records: Vec<Value> = serde_json::from_str(&told.output).unwrap();
        let step = records
            .iter()
            .find_map(|record| record["step_details"].get(0));
        step.expect("a step").clone()
    }
}

/// The work of a handler whose charge is its first effect: it saves the order with its status.
async fn sell(bank: &Client, attempt: &Attempt, id: &str) -> Result<Transaction, HandlerError> {
    let status = match attempt
        .step("charge", |key| bank.try_charge(900, key))
        .await?
    {
        Payment::Paid { .. } => "confirmed",
        Payment::Declined => "declined",
    };
    Ok(Transaction::new().put("orders", json!({ "id": id, "status": status })))
}

/// Returns the counts of a scene whose handler takes no stock and sends no parcel.
fn sold(charges: usize, orders: &[&str]) -> Value {
    json!({ "charges": charges, "stock": 10, "orders": orders, "parcels": 0 })
}

fn arguments(line: &str) -> Vec<&str> {
    line.split(' ').chain(["--table", "records"]).collect()
}

fn one_shipped() -> Value {
    json!({ "charges": 1, "stock": 8, "orders": ["confirmed"], "parcels": 1 })
}

fn one_declined() -> Value {
    json!({ "charges": 0, "stock": 10, "orders": ["declined"], "parcels": 0 })
}
