//! The rules of `resolve --call-again`, and the runbook's way out of a step whose window is over.

use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
use lambda_idempotency::{Done, Error, Handler as _, Message, Outcome};
use lambda_idempotency_testing::{Request, Stream, sqs};
use serde_json::{Value, json};

use super::{PAID, Scene, body, call_again, one_shipped, resolve, sell, sold};
use crate::bank::{Fate, Rules};
use crate::support::{DAY, HOUR, LOST, REPOSITORY};

const ORDERS: [&str; 3] = ["o-1", "o-2", "o-3"];
/// In an outage, only the first order's request reaches the bank.
const OUTAGE: [Fate; 3] = [Fate::LosesItsAnswer, Fate::NeverArrives, Fate::NeverArrives];

impl Scene {
    /// Starts with the order `o-1`, whose request for a charge has never arrived.
    async fn uncharged() -> Self {
        let scene = Self::start(Rules::CannotSearch, &[Fate::NeverArrives]).await;
        scene.fail("o-1").await;
        scene
    }

    /// Does steps 2 and 3 of "Finish a stuck order" after the [`OUTAGE`], with the runbook's commands.
    fn follow_the_runbook(&self) {
        let charges = ORDERS.map(|id| {
            let key = self.shown_step(&format!("orders#{id}"))["downstream_key"].take();
            self.bank.ids_with_reference(key.as_str().unwrap())
        });
        assert_eq!(json!(charges), json!([["ch_42"], [], []]));
        self.run_block("**3. Resolve the step.**", "--yes")
            .expect(0, &["orders#o-1: stored"]);
        self.run_block("**If the provider has no charge,**", "--yes")
            .expect(0, &["o-2: may call again", "o-3: may call again"]);
    }

    /// Delivers a sale from a stream once, and returns whether its shard may continue.
    async fn stream(&self, id: &str) -> bool {
        let shop = self.shop();
        let handler = move |sale: Message<String, KinesisRecord>| {
            let bank = shop.provider.clone();
            async move { sell(&bank, sale.attempt(), &sale.body).await }
        };
        let service = shop.idempotency.kinesis(handler);
        let service = service.key_by(String::clone).park_permanent("parked");
        let mut stream = Stream::kinesis(id, self.sandbox.clock());
        stream.put("north", &id);
        let event = stream.next_batch().unwrap().event().to_string();
        let event: StreamEvent = serde_json::from_str(&event).unwrap();
        let context = sqs::context(self.sandbox.now() + HOUR);
        let response = service.process(event, &context).await;
        response.is_ok_and(|response| json!(response)["batchItemFailures"] == json!([]))
    }

    async fn reprocess(&self, id: &str) -> Result<Done<()>, Error> {
        let (shop, deadline) = (self.shop(), self.sandbox.now() + HOUR);
        let work = async |attempt| sell(&shop.provider, &attempt, id).await;
        let key = format!("{id}#redrive");
        shop.idempotency.run(key, id, deadline, work).await
    }
}

#[tokio::test]
async fn the_runbook_finishes_the_overdue_orders_of_a_queue() {
    let scene = Scene::start(Rules::CannotSearch, &OUTAGE).await;
    for id in ORDERS {
        scene.fail(id).await;
    }
    let (told, moved) = scene.on_dead_letters("redrive", &ORDERS);
    told.expect(0, &["moved 3", "charge (began 3 d 0 h ago)"]);
    scene.go_to_days_ago(0);
    for body in moved {
        let error = scene.deliver(&body).await.error.unwrap();
        assert!(error.contains("resolve --call-again"), "{error}");
    }
    assert_eq!(scene.bank.requests(), 3);

    let mut shown = scene.step_1();
    shown.retain(|line| !line.contains("%run"));
    assert_eq!(shown, ORDERS.map(|id| format!("orders#{id}: given up")));
    scene.follow_the_runbook();
    let (told, _) = scene.on_dead_letters("redrive --dry-run", &ORDERS);
    told.expect(0, &["\n2 steps were allowed again, the first "]);
    assert_eq!(
        scene.redrive(&ORDERS).await,
        json!({ "charges": 3, "stock": 4, "orders": vec!["confirmed"; 3], "parcels": 3 })
    );
    assert_eq!(scene.step_1(), [""; 0]);
}

#[tokio::test]
async fn the_runbook_finishes_the_overdue_records_that_a_stream_has_parked() {
    let scene = Scene::start(Rules::CannotSearch, &OUTAGE).await;
    for id in ORDERS {
        assert!(!scene.stream(id).await);
    }
    scene.go_to_days_ago(0);
    for id in ORDERS {
        assert!(scene.stream(id).await);
    }
    assert_eq!(
        scene.step_1(),
        ORDERS.map(|id| format!("orders#{id}: parked"))
    );
    // The third order is left without a record of its reprocessing.
    for id in ["o-1", "o-2"] {
        let error = scene.reprocess(id).await.unwrap_err().to_string();
        assert!(error.contains("resolve --call-again"), "{error}");
    }
    assert_eq!(scene.bank.requests(), 3);

    scene.follow_the_runbook();
    for id in ORDERS {
        assert_eq!(scene.reprocess(id).await.unwrap(), Done::Completed(()));
    }
    assert_eq!(scene.counts().await, sold(3, &["confirmed"; 3]));
    assert_eq!(scene.step_1(), [""; 0]);
}

#[tokio::test]
async fn it_allows_only_one_more_window() {
    let scene = Scene::start(
        Rules::CannotSearch,
        &[Fate::NeverArrives, Fate::LosesItsAnswer],
    )
    .await;
    scene.fail("o-1").await;
    let began = scene.shown_step("orders#o-1")["began"].take();
    scene.run(&call_again("o-1")).expect(0, &[]);
    scene.go_to_days_ago(0);
    for _ in 0..2 {
        scene.fail("o-1").await;
        assert_eq!(scene.bank.requests(), 2);
        scene.sandbox.advance(DAY);
    }
    assert_eq!(scene.shown_step("orders#o-1")["began"], began);
    scene
        .run("show orders#o-1")
        .expect(0, &["allowed again   "]);
}

#[tokio::test]
async fn it_changes_the_other_keys_if_one_has_nothing_to_allow() {
    let scene = Scene::start(Rules::CannotSearch, &[Fate::NeverArrives; 2]).await;
    for id in ["o-1", "o-2"] {
        scene.fail(id).await;
    }
    scene.fail_at_the_commit("o-2").await;
    assert_eq!(
        scene.deliver(&body("o-3")).await.outcome,
        Outcome::Completed
    );
    let others = || ["orders#o-2", "orders#o-3", "orders#o-4"].map(|id| scene.stored(id));
    let before = others();

    let told = scene.run(&call_again("o-2 o-3 o-4 o-1 o-1"));
    told.expect(
        1,
        &[
            "o-2: not changed, because it has no step without a result",
            "o-3: not changed, because it is completed",
            "o-4: not changed, because there is no such record",
            "o-1: may call again",
        ],
    );
    assert!(!told.output.contains("has changed since"), "{told:?}");
    assert_eq!(others(), before);
    assert_eq!(scene.redrive(&["o-1", "o-2"]).await["charges"], 3);
}

#[tokio::test]
async fn nothing_is_changed_in_a_dry_run_or_by_wrong_arguments() {
    let (scene, line) = (Scene::uncharged().await, call_again("o-1"));
    for (line, code, text) in [
        (format!("{line} --dry-run"), 0, "downstream key"),
        (line.replace(" --yes", ""), 2, "nothing was changed"),
        (format!("{line} --step charge"), 2, "cannot be used with"),
        (format!("{line} --result 1"), 2, "cannot be used with"),
        (line.replace(" --call-again", ""), 2, "--result"),
        (resolve(PAID).replace("o-1", "o-1 o-2"), 2, "pass one key"),
    ] {
        scene.expect_no_change(&line, code, &[text]).await;
    }
}

#[tokio::test]
async fn a_running_attempt_and_an_expired_record_are_rejected() {
    let (scene, line) = (Scene::uncharged().await, call_again("o-1"));
    scene.run(&line).expect(0, &[]);
    // This attempt's lease ends in an hour, however long the test takes.
    scene.go_to_days_ago(0);
    scene.sandbox.advance(HOUR);
    scene.sandbox.crash_before(Request::Step);
    let (service, order) = (scene.service(scene.shop()), sqs::text(body("o-1")));
    assert!(
        scene
            .sandbox
            .deliver(&service, [&order])
            .await
            .has_crashed()
    );
    scene
        .expect_no_change(&line, 1, &["a running attempt holds it"])
        .await;

    let scene = Scene::start(Rules::CannotSearch, &[Fate::NeverArrives]).await;
    scene.go_to_days_ago(61);
    scene.fail("o-1").await;
    scene.expect_no_change(&line, 1, &["it has expired"]).await;
}

#[tokio::test]
async fn a_result_that_is_stored_during_the_prompt_is_kept() {
    let scene = Scene::in_doubt().await;
    let told = scene.run_disturbed(&call_again("o-1"), |scene| {
        scene.run(&resolve(PAID)).expect(0, &[]);
        None
    });
    told.expect(1, &["has changed since it was read"]);
    assert_eq!(scene.redrive(&["o-1"]).await, one_shipped());
}

#[tokio::test]
async fn a_stalled_attempt_loses_its_claim() {
    let scene = Scene::uncharged().await;
    let shared = scene.clone();
    let stalls_before_its_step = scene.service(move |message| {
        let scene = shared.clone();
        async move {
            scene.run(&call_again("o-1")).expect(0, &[]);
            scene.shop().handle(message).await
        }
    });
    let order = sqs::text(body("o-1"));
    let delivered = scene
        .sandbox
        .deliver(&stalls_before_its_step, [&order])
        .await;
    delivered.assert_all(Outcome::Failed);
    assert_eq!(scene.redrive(&["o-1"]).await, one_shipped());
}

#[tokio::test]
async fn after_a_lost_reply_the_command_does_not_deny_its_write() {
    let (scene, mut replies) = (Scene::uncharged().await, std::iter::once(LOST));
    scene
        .run_disturbed(&call_again("o-1"), move |_| replies.next())
        .expect(0, &["may call again"]);
    assert_eq!(scene.redrive(&["o-1"]).await, one_shipped());
}

/// The function blocks each of these steps, even the one that is stored as a permanent failure.
#[tokio::test]
async fn a_stored_step_without_a_time_is_shown_allowed_and_resolved() {
    let scene = Scene::start(Rules::All, &[]).await;
    for (file, id) in [
        ("format_2/e09149d1/items.json", "open#m"),
        ("format_3/30d1aa7a/items.json", "strict#failed"),
        ("format_3/0ce75a0e/plain-steps.json", "plain#refused"),
    ] {
        let file = std::fs::read(format!("{REPOSITORY}/tests/stored/{file}"));
        let tables: Value = serde_json::from_slice(&file.unwrap()).unwrap();
        let mut items = tables["idempotency"].as_array().unwrap().iter();
        let mut item = items.find(|item| item["id"]["S"] == id).unwrap().clone();
        item["expiration"] = crate::records::end(24);
        scene.forward("PutItem", &json!({ "TableName": "records", "Item": item }));

        let shown = ["step       charge (", "began           at an unknown time"];
        scene.run(&format!("show {id}")).expect(0, &shown);
        let line = format!("resolve {id} --step charge --result 7 --dry-run");
        scene.run(&line).expect(0, &[]);
        let told = scene.run(&format!("resolve {id} --call-again --yes"));
        told.expect(0, &["the step charge", "may call again"]);
        let [mut after, before] =
            [scene.stored(id), item].map(|mut item| item["steps"]["M"].take());
        let entries = after.as_object_mut().unwrap();
        let label = entries
            .keys()
            .find(|name| name.contains("#again#"))
            .cloned();
        let (label, value) = entries.remove_entry(&label.unwrap()).unwrap();
        // `docs/command.md` tells those who can't use the command to write this entry.
        let hash = "97488fbab3282166738a47c2f6190372";
        assert!(
            label.starts_with(&format!("%label#ended#again#{hash}#")),
            "{label}"
        );
        assert_eq!(value["S"], r#"{"charge":"undecided"}"#);
        assert_eq!(after, before);
    }
}
