//! A step inside a `run` whose key is not that of its message or request.

use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{Attempt, HandlerError, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Reported, sqs};
use serde_json::{Value, json};

use super::desk::Desk;
use super::handler::Order;
use super::probes::block;
use super::{PAID, Scene, body, call_again, resolve, sell, sold};
use crate::bank::{Fate, Rules};

const RUN: &str = "orders#%run#invoice-7";

impl Scene {
    async fn pay_invoice(&self, around: &Attempt) -> Result<(), HandlerError> {
        let shop = self.shop();
        let work = async |attempt| sell(&shop.provider, &attempt, "invoice-7").await;
        let run = shop
            .idempotency
            .run("invoice-7", &(), around.deadline(), work);
        run.await?;
        Ok(())
    }

    /// Delivers `o-1` to a handler that pays the invoice, or skips it.
    async fn bill(&self, pays: bool) -> Reported {
        let scene = self.clone();
        let service = self.service(move |order: Message<Order>| {
            let scene = scene.clone();
            async move {
                if pays {
                    scene.pay_invoice(order.attempt()).await?;
                }
                Ok(Transaction::new())
            }
        });
        let delivered = self
            .sandbox
            .deliver(&service, [&sqs::text(body("o-1"))])
            .await;
        delivered.reports()[0].clone()
    }

    /// Starts with an invoice whose charge has failed three days ago, and goes to today.
    async fn billed(fate: Fate) -> Self {
        let scene = Self::start(Rules::CannotSearch, &[fate]).await;
        assert_eq!(scene.bill(true).await.outcome, Outcome::Failed);
        scene.go_to_days_ago(0);
        scene
    }
}

#[tokio::test]
async fn the_key_of_a_message_leads_to_the_step_that_its_error_names() {
    let scene = Scene::billed(Fate::LosesItsAnswer).await;
    let error = scene.bill(false).await.error.unwrap();
    let step = scene.shown_step("o-1 --consumer orders");
    assert!(
        error.contains(step["name_in_errors"].as_str().unwrap()),
        "{error}"
    );
    let shown = [format!("run        {RUN}\n"), format!("{RUN}: given up")];
    scene
        .run("show orders#o-1")
        .expect(0, &[&shown[0], &shown[1]]);
    let records: Value = serde_json::from_str(&scene.run("show orders#o-1 --json").output).unwrap();
    assert_eq!(records[0]["runs"], json!([RUN]));
    assert_eq!(
        scene.step_1(),
        [
            format!("{RUN}: given up"),
            "orders#o-1: given up".to_owned()
        ]
    );
    let (told, _) = scene.on_dead_letters("redrive --dry-run", &["o-1"]);
    told.expect(0, &[&format!("m-o-1  {RUN}: charge (began 3 d 0 h ago)")]);
    scene
        .expect_no_change("forget orders#o-1 --unfinished --yes", 1, &[RUN])
        .await;

    scene
        .expect_no_change(&resolve(PAID), 1, &["without --consumer", RUN])
        .await;
    let line = resolve(PAID).replace("o-1 --consumer orders", RUN);
    scene.run(&line).expect(0, &["stored"]);
    assert_eq!(scene.bill(true).await.outcome, Outcome::Completed);
    assert_eq!(scene.counts().await, sold(1, &["confirmed"]));
}

#[tokio::test]
async fn a_step_of_a_run_calls_again_only_by_the_id_of_that_run() {
    let scene = Scene::billed(Fate::NeverArrives).await;
    scene
        .expect_no_change(&call_again("o-1"), 1, &["without --consumer", RUN])
        .await;
    assert_eq!(scene.bill(true).await.outcome, Outcome::Failed);
    scene
        .run(&format!("resolve {RUN} --call-again --yes"))
        .expect(0, &[]);
    assert_eq!(scene.bill(true).await.outcome, Outcome::Completed);
    assert_eq!(scene.counts().await, sold(1, &["confirmed"]));
}

#[tokio::test]
async fn a_message_may_skip_a_run_whose_step_is_forgotten() {
    let scene = Scene::billed(Fate::NeverArrives).await;
    assert_eq!(scene.bill(false).await.outcome, Outcome::Failed);
    scene
        .run(&format!("forget {RUN} --step charge --yes"))
        .expect(0, &[]);
    assert_eq!(scene.bill(false).await.outcome, Outcome::Completed);
    assert_eq!(scene.counts().await, sold(0, &[]));
}

/// The second attempt extends only the record of the message.
#[tokio::test]
async fn a_message_is_held_if_the_record_of_its_run_has_expired() {
    let scene = Scene::start(Rules::CannotSearch, &[Fate::LosesItsAnswer]).await;
    for (days, pays) in [(61, true), (10, false)] {
        scene.go_to_days_ago(days);
        assert_eq!(scene.bill(pays).await.outcome, Outcome::Failed);
    }
    let (told, moved) = scene.on_dead_letters("redrive", &["o-1"]);
    told.expect(1, &["held  m-o-1  expired"]);
    assert_eq!(moved, [""; 0]);
}

#[tokio::test]
async fn a_record_keeps_its_owner_until_it_is_forgotten() {
    let scene = Scene::start(Rules::CannotSearch, &[Fate::NeverArrives]).await;
    let shared = scene.clone();
    let service = scene
        .shop()
        .idempotency
        .http(move |request: HttpRequest<u32>| {
            let scene = shared.clone();
            async move {
                scene.pay_invoice(request.attempt()).await?;
                Ok(Transaction::new().returning(Reply::new(StatusCode::OK, "")))
            }
        });
    let service = service.scope(Scope::header("x-client").unwrap());
    let post = async |client: &str, key: &str| {
        let request = http::Request::post("/invoices").header("x-client", client);
        let request = request.header("idempotency-key", key).body("7".to_owned());
        service.process(request.unwrap()).await.status()
    };
    assert_eq!(post("alice", "k-1").await, 503);
    scene.go_to_days_ago(0);
    assert_eq!(post("alice", "k-1").await, 500);

    scene
        .run(&format!("resolve {RUN} --call-again --yes"))
        .expect(0, &[]);
    assert_eq!(post("bob", "k-2").await, 422);
    assert_eq!(post("alice", "k-1").await, 200);
    assert_eq!(scene.counts().await, sold(1, &["confirmed"]));

    let token = scene.stored(RUN)["claim_token"]["S"].take();
    assert!(token.as_str().unwrap().contains(";client="), "{token}");
    scene
        .run(&format!("show {RUN}"))
        .expect(0, &["completed", PAID]);
    scene.run("list --status completed").expect(0, &[RUN]);
    scene
        .run(&format!("forget {RUN} --yes"))
        .expect(0, &["1 deleted"]);
    assert_eq!(post("bob", "k-3").await, 200);
}

#[tokio::test]
async fn a_corrected_order_whose_record_lists_only_a_run_is_finished_with_a_copied_result() {
    let scene = Scene::start(Rules::CannotSearch, &[Fate::Answered, Fate::LosesItsAnswer]).await;
    let shop = scene.shop();
    let service = scene.service(move |order: Message<Order>| {
        let (idempotency, bank) = (shop.idempotency.clone(), shop.provider.clone());
        async move {
            let body: Value = order.delivery().body().parse()?;
            let id = format!("invoice-{}", body["order_id"].as_str().unwrap());
            let work = async |attempt| sell(&bank, &attempt, &id).await;
            idempotency
                .run(id.as_str(), &(), order.deadline(), work)
                .await?;
            Ok(Transaction::new())
        }
    });
    let deliver = async |body: String| {
        scene
            .sandbox
            .deliver(&service, [&sqs::text(body)])
            .await
            .outcomes()
    };
    let correction = body("o-1").replace("900", "700");
    for (body, outcome) in [
        (body("o-0"), Outcome::Completed),
        (body("o-1"), Outcome::Failed),
        (correction.clone(), Outcome::Failed),
    ] {
        assert_eq!(deliver(body).await, [Some(outcome)]);
    }
    let desk = Desk::new(
        &scene,
        [
            ("first".to_owned(), body("o-1")),
            ("correction".to_owned(), correction),
        ],
    );
    let told = desk.run(&block("## A body was corrected after a call"));
    told.expect(
        0,
        &[
            "conflict     hold  m-first",
            "fail         hold  m-correction",
        ],
    );
    desk.delete("m-correction").expect(0, &[]);

    let paid_run = "orders#%run#invoice-o-0";
    scene
        .run("list --status completed --consumer orders")
        .expect(0, &[paid_run]);
    let copied = scene.shown_step(paid_run)["result"]
        .as_str()
        .unwrap()
        .replace("ch_42", "ch_43");
    let line = resolve(&copied).replace("o-1 --consumer orders", "orders#%run#invoice-o-1");
    scene.run(&line).expect(0, &["stored"]);
    let (_, moved) = desk.redrive("");
    assert_eq!(moved, [body("o-1")]);
    scene.go_to_days_ago(0);
    for outcome in [Outcome::Completed, Outcome::Duplicate] {
        assert_eq!(deliver(body("o-1")).await, [Some(outcome)]);
    }
    assert_eq!(scene.counts().await, sold(2, &["confirmed"; 2]));
}
