//! The rules of `resolve`.

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{Attempt, Handler as _, Outcome};
use lambda_idempotency_testing::{Request, sqs};
use serde_json::{Value, json};

use super::{
    DECLINED, PAID, Scene, arguments, body, call_again, one_declined, one_shipped, resolve,
};
use crate::bank::{Fate, Rules};
use crate::provider::Status;
use crate::support::{Endpoint, HOUR, LOST, REPOSITORY, error};

#[tokio::test]
async fn nothing_is_stored_in_a_dry_run_or_without_an_answer() {
    let scene = Scene::in_doubt().await;
    let change = ["old result      none", PAID];
    scene
        .expect_no_change(&(resolve(PAID) + " --dry-run"), 0, &change)
        .await;
    let asking = resolve(PAID).replace(" --yes", "");
    scene
        .expect_no_change(&asking, 2, &[PAID, "nothing was changed", "--yes"])
        .await;
}

#[tokio::test]
async fn only_a_step_that_the_record_lists_is_resolved() {
    let scene = Scene::in_doubt().await;
    let record = scene.stored("orders#o-1");
    let label = record["steps"]["M"]
        .as_object()
        .unwrap()
        .keys()
        .next()
        .unwrap();
    for name in ["chrage", label] {
        let line = resolve(PAID).replacen("charge", name, 1) + " --replace";
        scene
            .expect_no_change(&line, 1, &[r#"its steps are ["charge"]"#, "a listed step"])
            .await;
    }
    let line = resolve(PAID).replace("o-1", "o-l");
    scene
        .expect_no_change(&line, 1, &["no such record", "a listed step"])
        .await;
    let line = resolve(PAID).replace(" --consumer orders", "");
    scene.expect_no_change(&line, 1, &["pass --consumer"]).await;
}

#[tokio::test]
async fn a_step_of_a_run_is_resolved_in_the_record_of_that_run() {
    let scene = Scene::start(Rules::CannotSearch, &[Fate::LosesItsAnswer]).await;
    let shop = scene.shop();
    let work = async |attempt: Attempt| {
        let charge = |key| shop.provider.try_charge(900, key);
        attempt.step("charge", charge).await.map(drop)
    };
    let run = || {
        shop.idempotency
            .run("o-1", &(), scene.sandbox.now() + HOUR, work)
    };
    run().await.unwrap_err();
    let (told, _) = scene.on_dead_letters("redrive --dry-run", &["o-1"]);
    told.expect(0, &["m-o-1  orders#%run#o-1: charge"]);
    scene
        .expect_no_change(&resolve(PAID), 1, &["without --consumer: orders#%run#o-1"])
        .await;

    let line = resolve(PAID).replace("o-1 --consumer orders", "orders#%run#o-1");
    scene.run(&line).expect(0, &["stored"]);
    scene.go_to_days_ago(0);
    run().await.unwrap();
    assert_eq!(scene.bank.requests(), 1);
}

#[tokio::test]
async fn only_a_record_that_waits_and_has_not_expired_is_resolved() {
    let line = resolve(DECLINED) + " --replace";
    let scene = Scene::start(Rules::CannotSearch, &[Fate::LosesItsAnswer]).await;
    scene.go_to_days_ago(61);
    scene.fail("o-1").await;
    scene
        .expect_no_change(&line, 1, &["it has expired", "Do not redrive"])
        .await;

    // This attempt's lease ends in an hour, however long the test takes.
    let scene = Scene::in_doubt().await;
    scene.run(&resolve(PAID)).expect(0, &[]);
    scene.go_to_days_ago(0);
    scene.sandbox.advance(HOUR);
    scene.sandbox.crash_before(Request::Commit);
    let service = scene.service(scene.shop());
    let order = sqs::text(body("o-1"));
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

    scene.sandbox.advance(HOUR);
    scene.deliver(&body("o-1")).await;
    scene.expect_no_change(&line, 1, &["it is completed"]).await;
}

#[tokio::test]
async fn a_saved_result_is_kept_without_replace() {
    let scene = Scene::in_doubt().await;
    scene.fail_at_the_commit("o-1").await;
    scene
        .expect_no_change(&resolve(DECLINED), 1, &[PAID, "pass --replace"])
        .await;
}

#[tokio::test]
async fn a_result_is_json_within_the_limit_of_a_step_and_is_stored_as_typed() {
    let scene = Scene::in_doubt().await;
    let of_size = |bytes: usize| json!("x".repeat(bytes - 2)).to_string();
    for invalid in ["Declined", "", "!", "{}{}", "{Paid:{}}", "“Declined”"] {
        scene
            .expect_no_change(&resolve(invalid), 2, &["not valid JSON"])
            .await;
    }
    scene
        .expect_no_change(&resolve(&of_size(65_537)), 2, &["65536"])
        .await;
    for valid in [&of_size(65_536), "-1", "0.10", &u128::MAX.to_string()] {
        scene.run(&(resolve(valid) + " --replace")).expect(0, &[]);
        assert_eq!(scene.shown_step("orders#o-1")["result"], valid);
    }
}

#[tokio::test]
async fn a_stalled_attempt_cannot_commit_by_a_result_that_was_replaced() {
    let scene = Scene::start(Rules::All, &[]).await;
    let shared = scene.clone();
    let stalls_before_its_commit = scene.service(move |message| {
        let scene = shared.clone();
        async move {
            let confirmation = scene.shop().handle(message).await;
            scene.bank.set_status("ch_42", Status::Refunded);
            scene
                .run(&(resolve(DECLINED) + " --replace"))
                .expect(0, &[PAID]);
            confirmation
        }
    });
    let order = sqs::text(body("o-1"));
    let delivered = scene
        .sandbox
        .deliver(&stalls_before_its_commit, [&order])
        .await;
    delivered.assert_all(Outcome::Failed);
    assert_eq!(scene.redrive(&["o-1"]).await, one_declined());
}

#[tokio::test]
async fn of_two_changes_from_one_read_only_the_first_succeeds() {
    for second in [
        resolve(DECLINED) + " --replace",
        "forget orders#o-1 --step charge --yes".to_owned(),
    ] {
        let scene = Scene::in_doubt().await;
        scene.run(&resolve("0")).expect(0, &[]);
        let told = scene.run_disturbed(&second, |scene| {
            scene.run(&(resolve(PAID) + " --replace")).expect(0, &[]);
            None
        });
        told.expect(1, &["has changed since it was read"]);
        assert_eq!(scene.redrive(&["o-1"]).await, one_shipped());
    }
}

#[tokio::test]
async fn after_a_lost_reply_the_command_does_not_deny_its_write() {
    for (lost, code, text) in [(1, 0, "stored"), (usize::MAX, 2, "may have been changed")] {
        let (scene, mut replies) = (Scene::in_doubt().await, std::iter::repeat_n(LOST, lost));
        scene
            .run_disturbed(&resolve(PAID), move |_| replies.next())
            .expect(code, &[text]);
        assert_eq!(scene.redrive(&["o-1"]).await, one_shipped());
    }
}

#[tokio::test]
async fn an_error_says_how_many_records_were_changed_before() {
    for line in [
        "forget o-1 o-2 o-3 --consumer orders --step charge --yes".to_owned(),
        call_again("o-1 o-2 o-3"),
    ] {
        let scene = Scene::start(Rules::All, &[Fate::NeverArrives; 3]).await;
        let mut before = Vec::new();
        for id in ["o-1", "o-2", "o-3"] {
            scene.fail(id).await;
            before.push(scene.stored(&format!("orders#{id}")));
        }
        let mut answers = [None, None, Some(error("AccessDeniedException", "no"))].into_iter();
        scene
            .run_disturbed(&line, move |_| answers.next().flatten())
            .expect(2, &["orders#o-3", "2 records were changed before"]);
        assert_ne!(scene.stored("orders#o-1"), before[0]);
        assert_ne!(scene.stored("orders#o-2"), before[1]);
    }
}

#[tokio::test]
async fn notes_that_cannot_be_read_give_exit_code_3_although_the_work_is_done() {
    let scene = Scene::in_doubt().await;
    scene.forward(
        "DeleteItem",
        &json!({ "TableName": "records", "Key": { "id": { "S": "orders#%run#o-1" } } }),
    );
    let shared = scene.clone();
    let without_notes = Endpoint::reading(move |operation, _, request| {
        match request.to_string().contains("#moved") {
            true => error("AccessDeniedException", "no"),
            false => shared.forward(operation, request),
        }
    });
    for (line, done) in [
        ("show orders#o-1".to_owned(), "given up"),
        (call_again("o-1"), "may call again"),
        (resolve(PAID) + " --dry-run", PAID),
        (resolve(PAID), "stored"),
    ] {
        without_notes
            .run(&arguments(&line))
            .expect(3, &["not checked", done]);
    }
    assert_eq!(scene.shown_step("orders#o-1")["result"], PAID);
}

#[tokio::test]
async fn an_expired_reservation_gets_a_warning_because_its_order_cannot_continue() {
    let scene = Scene::start(
        Rules::CannotSearch,
        &[Fate::LosesItsAnswer, Fate::NeverArrives],
    )
    .await;
    for days in [61, 10] {
        scene.go_to_days_ago(days);
        scene.fail("o-1").await;
    }
    let warning = ["warning: orders#%run#o-1 has expired"];
    scene
        .run(&(resolve(PAID) + " --dry-run"))
        .expect(0, &warning);
    scene
        .run(&(call_again("o-1") + " --dry-run"))
        .expect(0, &warning);

    // A redrive holds the message and leaves a note, and DynamoDB then deletes the record.
    scene
        .on_dead_letters("redrive", &["o-1"])
        .0
        .expect(1, &["1 held"]);
    let delete = scene.sandbox.client().delete_item().table_name("records");
    delete
        .key("id", AttributeValue::S("orders#%run#o-1".to_owned()))
        .send()
        .await
        .unwrap();
    scene.run(&resolve(PAID)).expect(0, &warning);
    scene.go_to_days_ago(0);
    scene.fail("o-1").await;
}

#[tokio::test]
async fn a_resolved_record_equals_one_whose_step_has_saved_that_result() {
    let start = || Scene::start(Rules::CannotSearch, &[Fate::LosesItsAnswer]);
    let (resolved, saved) = (start().await, start().await);
    saved.sandbox.clock().set(resolved.sandbox.now());
    for scene in [&resolved, &saved] {
        scene.fail("o-1").await;
    }
    resolved.run(&resolve(PAID)).expect(0, &[]);
    saved.fail_at_the_commit("o-1").await;
    let [resolved, mut saved] = [resolved, saved].map(|scene| scene.stored("orders#o-1"));
    for of_the_claim in ["claim_origin", "expiration"] {
        saved[of_the_claim] = resolved[of_the_claim].clone();
    }
    assert_eq!(resolved, saved);
}

/// Each of these versions has itself written unfinished records with a result and without a token.
#[tokio::test]
async fn a_record_of_each_stored_format_only_gets_its_result_and_loses_its_token() {
    let scene = Scene::start(Rules::All, &[]).await;
    for (version, id) in [
        ("format_1/40ee7e6", "steps#m-dies"),
        ("format_2/e09149d1", "open#m"),
        ("format_3/30d1aa7a", "strict#crashed"),
    ] {
        let file = std::fs::read(format!("{REPOSITORY}/tests/stored/{version}/items.json"));
        let tables: Value = serde_json::from_slice(&file.unwrap()).unwrap();
        let mut items = tables["idempotency"].as_array().unwrap().iter();
        let mut item = items.find(|item| item["id"]["S"] == id).unwrap().clone();
        item["expiration"] = crate::records::end(24);
        scene.forward("PutItem", &json!({ "TableName": "records", "Item": item }));

        scene
            .run(&format!(
                "resolve {id} --step charge --result 7 --replace --yes"
            ))
            .expect(0, &[]);
        item["steps"]["M"]["charge"] = json!({ "S": "7" });
        item.as_object_mut().unwrap().remove("claim_token");
        assert_eq!(scene.stored(id), item);
    }
}
