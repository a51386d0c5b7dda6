//! The results and the downstream keys that `show` prints.

use std::time::UNIX_EPOCH;

use lambda_idempotency::{Attempt, Delivery, HandlerError};
use serde_json::{Value, json};

use super::{DECLINED, PAID, Scene, body, resolve};
use crate::bank::{Fate, Rules};
use crate::support::MINUTE;

#[tokio::test]
async fn a_paid_order_is_told_from_a_declined_one() {
    let scene = Scene::start(Rules::All, &[]).await;
    for (id, card, charge, result) in [
        ("o-1", "good", "ch_42", PAID),
        ("o-2", "expired", "ch_43", DECLINED),
    ] {
        scene.deliver(&body(id).replace("good", card)).await;
        let step = scene.shown_step(&format!("orders#{id}"));
        let key = step["downstream_key"].as_str().unwrap();
        assert_eq!(scene.bank.ids_with_reference(key), [charge]);
        assert_eq!(step["result"], result);
        scene
            .run(&format!("show orders#{id}"))
            .expect(0, &["completed", key, result]);
    }
}

#[tokio::test]
async fn the_key_of_a_step_in_a_run_is_that_of_its_closure_or_none() {
    let long = "k".repeat(2_000);
    for (key, is_shown_by_id, is_shown_by_key) in [
        ("k", true, true),
        ("k#redrive", false, false),
        (&long, false, true),
        (&format!("{long}#redrive"), false, false),
    ] {
        let scene = Scene::start(Rules::All, &[]).await;
        let work = async |attempt: Attempt| {
            let echo = async |key| Ok::<String, HandlerError>(key);
            attempt.step("echo", echo).await.map(drop)
        };
        let deadline = scene.sandbox.now() + MINUTE;
        // Nothing is parked here.
        let runnable = key.replace("#redrive", "#redrive#unmarked");
        scene
            .shop()
            .idempotency
            .run(runnable, &(), deadline, work)
            .await
            .unwrap();
        let records = scene.sandbox.records().await.unwrap();
        let id = records[0]["id"].as_s().unwrap();
        for (name, is_shown) in [
            (id, is_shown_by_id),
            (&format!("{key} --consumer orders"), is_shown_by_key),
        ] {
            let step = scene.shown_step(name);
            let given: Value = serde_json::from_str(step["result"].as_str().unwrap()).unwrap();
            assert_eq!(step["downstream_key"], json!(is_shown.then_some(given)));
        }
    }
}

#[tokio::test]
async fn the_hash_in_an_error_leads_to_the_name_and_the_time_of_its_step() {
    let scene = Scene::in_doubt().await;
    let began = scene.sandbox.now();
    scene.go_to_days_ago(0);
    let error = scene.deliver(&body("o-1")).await.error.unwrap();
    let step = scene.shown_step("orders#o-1");
    let hash = step["name_in_errors"].as_str().unwrap();
    assert!(error.contains(&format!("the step {hash} ")), "{error}");
    assert_eq!(
        step["began"],
        began.duration_since(UNIX_EPOCH).unwrap().as_secs()
    );

    let time = format!("{:.0}", jiff::Timestamp::try_from(began).unwrap());
    let lines = [
        format!("effect)\n             name in errors  {hash}\n"),
        format!("began           3 d 0 h ago, at {time}\n"),
    ];
    scene
        .run("show orders#o-1")
        .expect(0, &[&lines[0], &lines[1]]);
}

#[tokio::test]
async fn a_result_cannot_forge_a_line() {
    let scene = Scene::in_doubt().await;
    let line = resolve("[\n\"\u{9b}2J\u{202e}\"]");
    for line in [&line, &line, "show orders#o-1", "show orders#o-1 --json"] {
        let told = scene.run(line);
        assert!(
            told.output.contains(r"[\n") && told.output.contains(r"\u009b2J\u202e"),
            "{told:?}"
        );
    }
}

#[tokio::test]
async fn a_key_that_contains_the_marker_of_a_run_has_its_run_shown() {
    let scene = Scene::start(Rules::All, &[Fate::LosesItsAnswer]).await;
    scene.fail("a#%run#b").await;
    for line in ["show a#%run#b --consumer orders", "show orders#a#%run#b"] {
        let records = [
            "orders#a#%run#b: given up",
            "orders#%run#a#%run#b: completed",
        ];
        scene.run(line).expect(0, &records);
    }
}

#[tokio::test]
async fn the_scan_finds_the_note_of_a_run_whose_record_is_gone() {
    let scene = Scene::in_doubt().await;
    let run = "orders#%run#o-1";
    let deletion = json!({ "TableName": "records", "Key": { "id": { "S": run } } });
    assert_eq!(scene.forward("DeleteItem", &deletion).0, 200);
    let note = json!({ "TableName": "records", "Item": {
        "id": { "S": Delivery::identity_value("#moved", &format!("#end#{run}")) },
        "record_end": { "N": "1" },
        "work": { "S": "completed" },
        "record_life": { "S": "t" },
        "had_ended": { "BOOL": true },
        "expiration": { "N": u32::MAX.to_string() },
    }});
    assert_eq!(scene.forward("PutItem", &note).0, 200);

    let gone = format!("{run}: a record is gone, but a redrive has seen it completed");
    scene.run("show orders#o-1").expect(0, &[&gone]);
    let told = scene.run("show --unfinished --consumer orders");
    told.expect(0, &[&gone, "1 of 1 records are unfinished"]);
    assert!(!told.errors.contains("not records"), "{told:?}");
}
