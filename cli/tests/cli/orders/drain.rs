//! "Change the key or the consumer" in `docs/changing.md`, with an order in doubt and a waiting row of
//! the producer's outbox.

use lambda_idempotency::{Key, Message, Outcome, SqsService, Transaction};
use lambda_idempotency_testing::{Request, Sandbox, sqs};
use serde_json::{Value, json};

use super::{Order, PAID, Scene, body, resolve};

const ORDERS: &str = "http://localhost/123456789012/orders";

impl Scene {
    /// Starts with `o-1` in doubt. `o-2` is completed, but its producer has crashed after sending it,
    /// so the relay will send a copy.
    async fn before_the_drain() -> Self {
        let scene = Self::in_doubt().await;
        scene.go_to_days_ago(0);
        let outbox = scene.sandbox.outbox().queue("orders", ORDERS);
        let checkout = scene.sandbox.idempotency().outbox(outbox);
        let checkout = checkout.consumer("checkout").build().unwrap();
        let producer = checkout.sqs(async |message: Message<Value>| {
            Ok(Transaction::new().send("orders", message.body))
        });
        scene.sandbox.crash_after(Request::Outbox);
        let cart = sqs::text(body("o-2"));
        let delivered = scene.sandbox.deliver(&producer, [&cart]).await;
        assert!(delivered.has_crashed());
        assert_eq!(
            scene.deliver(&body("o-2")).await.outcome,
            Outcome::Completed
        );
        assert_eq!(scene.waiting_rows().await, 1);
        scene
    }

    async fn waiting_rows(&self) -> usize {
        let rows = self.sandbox.items::<Value>(Sandbox::OUTBOX_TABLE).await;
        let rows = rows.unwrap().into_iter();
        rows.filter(|row| row["id"] != "#relay").count()
    }

    /// Runs the relay, and returns the copy that it sends.
    async fn relayed_copy(&self) -> String {
        assert_eq!(self.sandbox.relay().await.unwrap(), 1);
        let sent = self.sandbox.sent_to(ORDERS);
        assert_eq!(sent.len(), 2);
        sent[1].body().to_owned()
    }

    fn with_the_new_key(&self) -> SqsService<Order> {
        let parts = ["/sku", "/order_id"].map(|pointer| Key::body(pointer).unwrap());
        self.service(self.shop()).key(Key::parts(parts))
    }

    fn unfinished(&self) -> Vec<Value> {
        let told = self.run("show --unfinished --consumer orders --json");
        serde_json::from_str(&told.output).unwrap()
    }
}

#[tokio::test]
async fn after_the_drain_a_new_key_charges_no_order_twice() {
    let scene = Scene::before_the_drain().await;

    // Step 1.
    let copy = scene.relayed_copy().await;
    assert_eq!(scene.waiting_rows().await, 0);

    // Step 2. The order in doubt fails again, and step 3 does not let the operator continue.
    assert_eq!(scene.deliver(&copy).await.outcome, Outcome::Duplicate);
    let (_, moved) = scene.on_dead_letters("redrive", &["o-1"]);
    assert_eq!(scene.deliver(&moved[0]).await.outcome, Outcome::Failed);
    assert_eq!(scene.unfinished()[0]["record_id"], "orders#o-1");
    scene.run(&resolve(PAID)).expect(0, &["stored"]);
    let (_, moved) = scene.on_dead_letters("redrive", &["o-1"]);
    assert_eq!(scene.deliver(&moved[0]).await.outcome, Outcome::Completed);

    // Steps 3 and 4.
    assert!(scene.unfinished().is_empty());
    let (new, order) = (scene.with_the_new_key(), sqs::text(body("o-3")));
    let delivered = scene.sandbox.deliver(&new, [&order]).await;
    delivered.assert_all(Outcome::Completed);
    assert_eq!(scene.sandbox.relay().await.unwrap(), 0);
    let orders = ["confirmed"; 3];
    let expected = json!({ "charges": 3, "stock": 4, "orders": orders, "parcels": 3 });
    assert_eq!(scene.counts().await, expected);
}

#[tokio::test]
async fn without_the_waits_a_new_key_charges_both_orders_twice() {
    let scene = Scene::before_the_drain().await;
    let (_, moved) = scene.on_dead_letters("redrive", &["o-1"]);
    let new = scene.with_the_new_key();
    let late = [&moved[0], &scene.relayed_copy().await].map(sqs::text);
    let _ = scene.sandbox.deliver(&new, &late).await;
    assert_eq!(scene.bank.paid_ids().len(), 4);
}
