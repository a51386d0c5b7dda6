//! Dead letters that need a decision: corrections, and orders from before a deployment.

use std::fs;

use lambda_idempotency::{Envelope, Outcome, SqsRetries};
use lambda_idempotency_testing::{Queue, sqs};
use serde_json::{Value, json};

use super::desk::Desk;
use super::probes::block;
use super::{PAID, Scene, body, call_again, one_shipped, resolve};
use crate::bank::{Fate, Rules};
use crate::support::DAY;

fn letter(name: &str, body: String) -> (String, String) {
    (name.to_owned(), body)
}

fn correction(id: &str) -> String {
    body(id).replace("900", "700")
}

/// The charges of `o-1` and `o-2` have timed out, and `o-1` was then corrected.
async fn corrected() -> Desk {
    let scene = Scene::start(
        Rules::CannotSearch,
        &[Fate::LosesItsAnswer, Fate::NeverArrives],
    )
    .await;
    let letters = [
        letter("first", body("o-1")),
        letter("correction", correction("o-1")),
        letter("other", body("o-2")),
    ];
    for (_, body) in &letters {
        assert_eq!(scene.deliver(body).await.outcome, Outcome::Failed);
    }
    Desk::new(&scene, letters)
}

#[tokio::test]
async fn a_correction_holds_up_only_its_own_order_until_it_is_deleted() {
    let desk = corrected().await;
    let told = desk.run(&block("## A body was corrected after a call"));
    told.expect(
        0,
        &["m-correction has the same key and a different body, at /amount (explain conflict)"],
    );

    desk.scene.run(&call_again("o-2")).expect(0, &[]);
    desk.dry_run("")
        .expect(1, &["would move 1 ", "held  m-first", "held  m-correction"]);
    assert_eq!(
        desk.finish(1).await["orders"],
        json!(["reserved", "confirmed"])
    );

    desk.delete("m-correction")
        .expect(0, &["deleted: m-correction"]);
    assert_eq!(desk.visible(), ["m-first"]);
    let saved: Value =
        serde_json::from_slice(&fs::read(desk.path("deleted-letters/letters.json")).unwrap())
            .unwrap();
    assert_eq!(saved["Body"], correction("o-1"));
    desk.scene.run(&resolve(PAID)).expect(0, &["stored"]);
    assert_eq!(
        desk.finish(0).await,
        json!({ "charges": 2, "stock": 6, "orders": vec!["confirmed"; 2], "parcels": 2 })
    );
}

#[tokio::test]
async fn a_conflict_names_five_places_and_no_values() {
    let scene = Scene::in_doubt().await;
    let with = |rest: &str| body("o-1").replacen('{', &format!("{{{rest},"), 1);
    let bodies = [
        with(r#""a/b":"secret","same":1.0,"wei":100000000000000000001,"lines":[1],"x":1"#),
        with(r#""a/b":"hidden","same":1,"wei":100000000000000000002,"lines":[2,3],"y":1,"z":1"#),
    ];
    scene.run("forget orders#o-1 --yes").expect(0, &[]);
    let desk = Desk::new(
        &scene,
        bodies
            .into_iter()
            .zip(["a", "b"])
            .map(|(body, name)| letter(name, body)),
    );
    let told = desk.dry_run("--json --trust-options");
    let counts: Value = serde_json::from_str(&told.output).unwrap();
    let reason = "m-b has the same key and a different body, at /a~1b, /lines/0, /lines/1, /wei, /x and 2 more";
    assert_eq!(
        counts["held"][0],
        json!({ "message_id": "m-a", "reason_code": "conflict", "reason": reason })
    );
    assert!(!format!("{told:?}").contains("secret"), "{told:?}");
}

#[tokio::test]
async fn a_mismatch_that_sqs_retries_has_moved_belongs_to_the_function() {
    let scene = Scene::start(Rules::All, &[]).await;
    let service = scene.service(scene.shop()).envelope(Envelope::Sns);
    let service = service.retries(SqsRetries::new(scene.sandbox.sqs()));
    let notification = |body: String, id| sqs::text(body).sns(id);
    let mut queue = Queue::new();
    for message in [
        notification(body("o-1"), "n-1"),
        notification(correction("o-1"), "n-2"),
    ] {
        queue.send([&message]);
        queue.poll(&scene.sandbox, &service).await;
    }
    let [moved] = queue.dead_letters() else {
        panic!("one dead letter")
    };
    assert!(moved.body().contains("UnsubscribeURL"), "{}", moved.body());
    let desk = Desk::new(&scene, [letter("mismatch", moved.body().to_owned())]);
    for (name, value) in moved.record(1)["messageAttributes"].as_object().unwrap() {
        let attribute =
            json!({ "DataType": value["dataType"], "StringValue": value["stringValue"] });
        desk.queues.lock().unwrap().dead[0]["MessageAttributes"][name] = attribute;
    }
    let line = format!("envelope=sns\n{}", block("### Redrive with the CLI\n"));
    desk.run(&line)
        .expect(1, &["held  m-mismatch  body-differs"]);

    let resent = [notification(body("o-1"), "n-3")];
    scene
        .sandbox
        .deliver(&service, &resent)
        .await
        .assert_all(Outcome::Duplicate);
    assert_eq!(scene.counts().await, one_shipped());
}

#[tokio::test]
async fn after_fingerprint_at_an_order_whose_step_has_begun_moves_by_its_id() {
    let scene = Scene::start(Rules::CannotSearch, &[Fate::NeverArrives]).await;
    scene.fail("o-1").await;
    // The record of `o-2` has a fingerprint, but no step.
    scene
        .sandbox
        .crash_after(lambda_idempotency_testing::Request::Claim);
    let order = [sqs::text(body("o-2"))];
    assert!(
        scene
            .sandbox
            .deliver(&scene.service(scene.shop()), &order)
            .await
            .has_crashed()
    );
    scene.run(&call_again("o-1")).expect(0, &[]);
    let desk = Desk::new(&scene, ["o-1", "o-2"].map(|id| letter(id, body(id))));

    let held = ["held  m-o-1  fingerprint", "held  m-o-2  fingerprint"];
    desk.dry_run("--fingerprint-at /amount --accept all")
        .expect(3, &held);
    let (told, moved) = desk.redrive("--fingerprint-at /amount --accept m-o-1,m-o-2");
    told.expect(3, &held[1..]);
    assert_eq!(moved, [body("o-1")]);

    scene.go_to_days_ago(0);
    let service = scene
        .service(scene.shop())
        .fingerprint_at("/amount")
        .unwrap();
    for (body, outcome) in [
        (correction("o-1"), Outcome::Failed),
        (body("o-1"), Outcome::Completed),
        (body("o-1"), Outcome::Duplicate),
    ] {
        let delivered = scene.sandbox.deliver(&service, [&sqs::text(body)]).await;
        assert_eq!(delivered.outcomes(), [Some(outcome)]);
        if outcome == Outcome::Completed {
            scene.sandbox.advance(2 * DAY);
        }
    }
    assert_eq!(scene.bank.paid_amounts(), [900]);
}
