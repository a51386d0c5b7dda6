//! The runbook's remedies that begin with "Only if", inside and outside of their conditions.

use http::StatusCode;
use lambda_idempotency::Outcome::{Completed, Duplicate, Failed};
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{Handler as _, Key, Message, SqsService, Transaction, Update};
use lambda_idempotency_testing::{Fault, Request, sqs};
use serde_json::{Value, json};

use super::handler::Order;
use super::{DECLINED, PAID, Scene, body, one_declined, one_shipped, resolve, sell, sold};
use crate::bank::{Fate, Rules};
use crate::provider::Status;
use crate::queues::Queues;
use crate::redrive::message;
use crate::support::HOUR;

const ORDERS: [&str; 3] = ["o-1", "o-2", "o-3"];

impl Scene {
    /// Sends these orders twice today, and returns the counts.
    async fn resend(&self, bodies: &[String]) -> Value {
        self.go_to_days_ago(0);
        for outcome in [Completed, Duplicate] {
            for body in bodies {
                assert_eq!(self.deliver(body).await.outcome, outcome);
            }
        }
        self.counts().await
    }

    /// Refunds each charge with the downstream key of this record's step.
    fn refund(&self, id: &str) {
        let key = self.shown_step(id)["downstream_key"].take();
        for charge in self.bank.ids_with_reference(key.as_str().unwrap()) {
            self.bank.set_status(&charge, Status::Refunded);
        }
    }

    /// Returns the id of the one record that step 1 shows.
    fn given_up(&self) -> String {
        let [line] = self.step_1().try_into().unwrap();
        line.strip_suffix(": given up").unwrap().to_owned()
    }
}

fn decline(id: &str) -> String {
    resolve(DECLINED).replace("o-1 --consumer orders", id) + " --replace"
}

/// A faulty version has reserved and charged three orders, and has dropped their confirmations.
async fn unconfirmed(rules: Rules) -> Scene {
    let scene = Scene::start(rules, &[]).await;
    let shared = scene.clone();
    let faulty = scene.service(move |message| {
        let shop = shared.shop();
        async move { shop.handle(message).await.map(|_| Transaction::new()) }
    });
    let orders = ORDERS.map(body).map(sqs::text);
    scene
        .sandbox
        .deliver(&faulty, &orders)
        .await
        .assert_all(Completed);
    scene
}

#[tokio::test]
async fn skipped_work_is_charged_once_only_with_its_old_keys_and_a_search() {
    let scene = unconfirmed(Rules::All).await;
    assert_eq!(scene.deliver(&body("o-1")).await.outcome, Duplicate);
    scene
        .sandbox
        .seed("stock", [json!({ "id": "tea", "quantity": 6 })])
        .await
        .unwrap();
    assert_eq!(
        scene.resend(&["n-1", "n-2", "n-3"].map(body)).await["charges"],
        6
    );

    for (rules, charges) in [(Rules::All, 3), (Rules::CannotSearch, 6)] {
        let scene = unconfirmed(rules).await;
        scene
            .run("forget o-1 o-2 o-3 --consumer orders --yes")
            .expect(0, &["3 deleted"]);
        let shipped =
            json!({ "charges": charges, "stock": 4, "orders": vec!["confirmed"; 3], "parcels": 3 });
        assert_eq!(scene.resend(&ORDERS.map(body)).await, shipped);
    }
}

#[tokio::test]
async fn a_run_that_has_committed_nothing_has_to_be_forgotten_too() {
    for (ids, counts) in [
        ("orders#o-1", sold(0, &[])),
        ("orders#o-1 orders#%run#o-1", one_shipped()),
    ] {
        let scene = Scene::start(Rules::CannotSearch, &[]).await;
        let idempotency = scene.shop().idempotency;
        let faulty = scene.service(move |order: Message<Order>| {
            let idempotency = idempotency.clone();
            async move {
                let nothing = async |_| Ok(Transaction::new().returning(false));
                idempotency
                    .run("o-1", &("tea", 2), order.deadline(), nothing)
                    .await?;
                Ok(Transaction::new())
            }
        });
        scene
            .sandbox
            .deliver(&faulty, [&sqs::text(body("o-1"))])
            .await
            .assert_all(Completed);
        scene
            .run(&format!("forget {ids} --yes"))
            .expect(0, &["deleted"]);
        assert_eq!(scene.resend(&[body("o-1")]).await, counts);
    }
}

/// This handler's result says "declined" with `None`, and takes any text for the id of a charge.
#[tokio::test]
async fn only_a_copied_result_declines_an_order_of_another_type() {
    for (is_copied, status) in [(false, "paid by Declined"), (true, "declined")] {
        let scene = Scene::start(Rules::All, &[Fate::LosesItsAnswer]).await;
        let shop = scene.shop();
        let service = shop.idempotency.sqs(move |order: Message<String>| {
            let bank = shop.provider.clone();
            async move {
                let charge = async |key| match order.body.as_str() {
                    "o-0" => Ok(None),
                    _ => bank.charge(900, key).await.map(Some),
                };
                let charge_id = order.step("charge", charge).await?;
                let status = charge_id.map_or("declined".to_owned(), |id| format!("paid by {id}"));
                Ok(Transaction::new().put("orders", json!({ "id": order.body, "status": status })))
            }
        });
        let (service, orders) = (service.key_by(String::clone), ["o-0", "o-1"].map(sqs::json));
        scene
            .sandbox
            .deliver(&service, &orders)
            .await
            .assert(&[Completed, Failed]);
        scene.refund("orders#o-1");

        let copied = scene.shown_step("orders#o-0")["result"].take();
        let result = if is_copied {
            copied.as_str().unwrap()
        } else {
            DECLINED
        };
        scene.run(&resolve(result)).expect(0, &["stored"]);
        for outcome in [Completed, Duplicate] {
            scene
                .sandbox
                .deliver(&service, [&sqs::json("o-1")])
                .await
                .assert_all(outcome);
            assert_eq!(scene.counts().await, sold(0, &["declined", status]));
        }
    }
}

#[tokio::test]
async fn no_hint_names_a_result_to_paste() {
    let scene = Scene::in_doubt().await;
    for (line, code) in [(resolve("refunded").as_str(), 2), ("resolve --help", 0)] {
        let told = scene.run(line);
        told.expect(code, &["`show`"]);
        assert!(!format!("{told:?}").contains("Declined"), "{told:?}");
    }
}

fn correction(id: &str) -> String {
    body(id).replace("900", "700")
}

/// The order has made its call, and both it and its correction are dead letters.
async fn corrected(is_saved: bool) -> Scene {
    let scene = Scene::in_doubt().await;
    if is_saved {
        scene.fail_at_the_commit("o-1").await;
    }
    assert_eq!(scene.deliver(&correction("o-1")).await.outcome, Failed);
    let both = [("original", body("o-1")), ("correction", correction("o-1"))];
    let (told, _) = scene.on_bodies("replay-check --json", both);
    let lines: Value = serde_json::from_str(&told.output).unwrap();
    assert_eq!(
        [&lines[0]["forecast"], &lines[1]["forecast"]],
        ["conflict", "fail"],
        "{told:?}"
    );
    scene
}

#[tokio::test]
async fn with_fingerprint_at_only_the_same_pointer_tells_the_two_bodies_apart() {
    let scene = Scene::start(Rules::CannotSearch, &[Fate::LosesItsAnswer]).await;
    let service = scene.service(scene.shop());
    let service = service.fingerprint_at("/amount").unwrap();
    let both = [("original", body("o-1")), ("correction", correction("o-1"))];
    for (_, body) in &both {
        let delivered = scene.sandbox.deliver(&service, [&sqs::text(body)]).await;
        delivered.assert_all(Failed);
    }
    for (command, verdicts) in [
        ("replay-check", ["unchecked", "unchecked"]),
        (
            "replay-check --fingerprint-at /amount",
            ["conflict", "fail"],
        ),
    ] {
        let (told, _) = scene.on_bodies(command, both.clone());
        for ((name, _), verdict) in both.iter().zip(verdicts) {
            let id = format!("m-{name}");
            let mut lines = told.output.lines();
            let line = lines.find(|line| line.split_whitespace().nth(2) == Some(&id));
            assert!(
                line.is_some_and(|line| line.starts_with(verdict)),
                "{told:?}"
            );
        }
    }
}

#[tokio::test]
async fn a_correction_cannot_close_the_order_of_a_deleted_body() {
    let scene = corrected(false).await;
    scene.run(&resolve(DECLINED)).expect(0, &["stored"]);
    scene
        .on_bodies("redrive", [("correction", correction("o-1"))])
        .0
        .expect(1, &["1 held"]);
    assert_eq!(scene.deliver(&correction("o-1")).await.outcome, Failed);
    assert_eq!(scene.counts().await["orders"], json!(["reserved"]));
}

#[tokio::test]
async fn the_body_that_has_made_the_call_finishes_or_declines_its_order() {
    let scene = corrected(false).await;
    scene.run(&resolve(PAID)).expect(0, &["stored"]);
    assert_eq!(scene.redrive(&["o-1"]).await, one_shipped());

    for is_saved in [false, true] {
        let scene = corrected(is_saved).await;
        scene.run(&decline("orders#o-1")).expect(0, &["stored"]);
        scene.redrive(&["o-1"]).await;
        scene.refund("orders#o-1");
        assert_eq!(scene.counts().await, one_declined());
        assert_eq!(
            scene.resend(&[correction("o-2")]).await,
            json!({ "charges": 1, "stock": 8, "orders": ["declined", "confirmed"], "parcels": 1 })
        );
        assert_eq!(scene.bank.paid_amounts(), [700]);
    }
}

/// A put and an update just overwrite the plan. The last handler also counts its changes.
#[tokio::test]
async fn the_current_state_under_a_new_id_repairs_a_fifo_redrive() {
    fn set(plan: &Value) -> Update {
        Update::of("orders")
            .key("id", "c-1")
            .set("status = :plan")
            .value(":plan", plan)
    }

    type Writes = fn(&Value) -> Transaction;
    let handlers: [(Writes, Value); 3] = [
        (
            |plan| Transaction::new().put("orders", json!({ "id": "c-1", "status": plan })),
            Value::Null,
        ),
        (|plan| Transaction::new().write(set(plan)), Value::Null),
        (
            |plan| Transaction::new().write(set(plan).increment("changes", 1)),
            json!(3),
        ),
    ];
    let change = |id, plan| json!({ "id": id, "plan": plan }).to_string();
    for (writes, changes) in handlers {
        let scene = Scene::start(Rules::All, &[]).await;
        let handler = move |change: Message<Value>| async move { Ok(writes(&change.body["plan"])) };
        let service = scene
            .shop()
            .idempotency
            .sqs(handler)
            .key(Key::body("/id").unwrap());
        let deliver = async |body: &str, outcome| {
            scene
                .sandbox
                .deliver(&service, [&sqs::text(body).fifo("c-1")])
                .await
                .assert_all(outcome);
            scene.counts().await["orders"][0].clone()
        };
        scene
            .sandbox
            .fail(Request::Commit, Fault::code("AccessDeniedException"));
        deliver(&change("e-1", "gold"), Failed).await;
        deliver(&change("e-2", "canceled"), Completed).await;

        let (mut queues, mut letter) = (Queues::default(), message("m-1", &json!({})));
        letter["Body"] = change("e-1", "gold").into();
        letter["Attributes"]["MessageGroupId"] = "c-1".into();
        queues.dead.push_back(letter);
        let (sqs, queues) = queues.serve();
        let redrive = "redrive dead.fifo --to plans.fifo --yes --consumer orders --key body:/id";
        let dry_run = scene.run_with_sqs(&sqs, &format!("{redrive} --dry-run"));
        dry_run.expect(0, &["0 held\nthese messages come after the newer ones"]);
        scene.run_with_sqs(&sqs, redrive).expect(0, &["moved 1"]);
        let moved = queues.lock().unwrap().arrived.remove(0);
        assert_eq!(deliver(&moved, Completed).await, "gold");

        assert_eq!(deliver(&change("e-2", "canceled"), Duplicate).await, "gold");
        assert_eq!(
            deliver(&change("e-3", "canceled"), Completed).await,
            "canceled"
        );
        assert_eq!(deliver(&moved, Duplicate).await, "canceled");
        assert_eq!(
            scene.sandbox.items::<Value>("orders").await.unwrap()[0]["changes"],
            changes
        );
    }
}

#[tokio::test]
async fn the_dry_run_of_a_standard_queue_says_nothing_of_the_order() {
    let (told, _) = Scene::in_doubt()
        .await
        .on_dead_letters("redrive --dry-run", &["o-1"]);
    told.expect(0, &["would move 1"]);
    assert!(!told.output.contains("newer"), "{told:?}");
}

fn keyed_by_message_id(scene: &Scene) -> SqsService<String> {
    let shop = scene.shop();
    let service = shop.idempotency.sqs(move |order: Message<String>| {
        let bank = shop.provider.clone();
        async move { sell(&bank, order.attempt(), &order.body).await }
    });
    service.key(Key::message_id())
}

#[tokio::test]
async fn a_lost_message_whose_key_is_its_id_is_declined_and_refunded() {
    for (follows_the_remedy, charges) in [(false, 2), (true, 1)] {
        let scene = Scene::start(Rules::All, &[Fate::LosesItsAnswer]).await;
        let (service, lost) = (keyed_by_message_id(&scene), sqs::json("o-1"));
        scene
            .sandbox
            .deliver(&service, [&lost])
            .await
            .assert_all(Failed);
        let id = scene.given_up();
        if follows_the_remedy {
            scene.run(&decline(&id)).expect(0, &["stored"]);
            scene.refund(&id);
            assert_eq!(scene.counts().await, sold(0, &[]));
        } else {
            scene
                .run(&decline(&id).replace(DECLINED, PAID))
                .expect(0, &["stored"]);
        }
        scene.go_to_days_ago(0);
        scene
            .sandbox
            .deliver(&service, [&lost.sent_again()])
            .await
            .assert_all(Completed);
        assert_eq!(scene.counts().await, sold(charges, &["confirmed"]));
    }
}

#[tokio::test]
async fn a_retried_request_is_paid_or_refunded_but_never_both() {
    for (retries_first, code, counts) in [
        (false, 0, sold(0, &["declined"])),
        (true, 1, sold(1, &["confirmed"])),
    ] {
        let scene = Scene::start(Rules::CannotSearch, &[Fate::LosesItsAnswer]).await;
        scene
            .sandbox
            .clock()
            .set(std::time::SystemTime::now() - HOUR);
        let shop = scene.shop();
        let service = shop.idempotency.http(move |order: HttpRequest<String>| {
            let bank = shop.provider.clone();
            async move {
                let sale = sell(&bank, order.attempt(), &order.body).await?;
                Ok(sale.returning(Reply::new(StatusCode::OK, "")))
            }
        });
        let service = service.scope(Scope::anonymous());
        let post = async || {
            let request = http::Request::post("/orders").header("idempotency-key", "k-1");
            service
                .process(request.body(json!("o-1").to_string()).unwrap())
                .await
                .status()
        };
        assert_eq!(post().await, 503);
        assert_eq!(scene.counts().await, sold(1, &[]));

        let id = scene.given_up();
        if retries_first {
            post().await;
        }
        let told = scene.run(&decline(&id));
        told.expect(code, &[]);
        if told.output.contains("stored") {
            scene.refund(&id);
        }
        assert_eq!(post().await, 200);
        assert_eq!(scene.counts().await, counts);
    }
}

#[tokio::test]
async fn without_its_message_a_reservation_outlasts_the_refund() {
    let scene = Scene::in_doubt().await;
    scene.run(&resolve(DECLINED)).expect(0, &["stored"]);
    scene.refund("orders#o-1");
    assert_eq!(
        scene.counts().await,
        json!({ "charges": 0, "stock": 8, "orders": ["reserved"], "parcels": 0 })
    );
}

#[tokio::test]
async fn forget_excepts_the_writes_of_a_run_only_if_they_are_not_repeated() {
    for (days_ago, ids, is_excepted) in [
        (3, "orders#o-1", true),
        (3, "orders#o-1 orders#%run#o-1", false),
        (62, "orders#o-1", false),
    ] {
        let scene = Scene::start(Rules::All, &[]).await;
        scene.go_to_days_ago(days_ago);
        assert_eq!(scene.deliver(&body("o-1")).await.outcome, Completed);
        let told = scene.run(&format!("forget {ids} --dry-run"));
        told.expect(0, &["first undo its writes", "with a different key, stop"]);
        let exception =
            "Do not undo those of a kept `run` call, which are not repeated: orders#%run#o-1";
        assert_eq!(told.errors.contains(exception), is_excepted, "{told:?}");
    }
}
