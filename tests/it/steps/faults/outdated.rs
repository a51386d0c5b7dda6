//! A version guard that fails after the handler has called others.

use std::time::Duration;

use lambda_idempotency::{Attempt, Clock as _, Done, ErrorKind, Transaction, Update, Write};
use serde_json::json;
use tracing::Level;

use super::{Calls, lab, run};
use crate::support::{CALL, COMMIT, Fault, Lab, Logs, number, text};

/// Returns a transaction whose version guard fails.
pub(super) async fn outdated(lab: &Lab) -> Transaction<u32> {
    let table = &lab.tables.accounts;
    let newer = lab.direct.put_item().table_name(table);
    let newer = newer.item("id", text("a")).item("version", number(2));
    newer.send().await.unwrap();
    let older = json!({ "id": "a", "version": 1 });
    let guarded = Transaction::new().put_if_newer(table, older, "version");
    guarded.returning(0)
}

#[tokio::test]
async fn a_failed_version_guard_commits_no_or_else_and_a_call_gets_one_warning() {
    for (call, warnings) in [("step", 1), ("key", 1), ("dropped", 0), ("none", 0)] {
        let (lab, logs) = (lab().await, Logs::listen());
        let ended = run(&lab, async |attempt: Attempt| {
            match call {
                "step" => attempt.step("a", Calls::default().returning(())).await?,
                "key" => drop(attempt.downstream_key("a")),
                "dropped" => drop(attempt.step("a", Calls::default().returning(()))),
                _ => {}
            }
            let backorder =
                Transaction::new().put(&lab.tables.payments, json!({ "id": "backorder" }));
            Ok(outdated(&lab).await.or_else(backorder.returning(1)))
        });
        assert_eq!(ended.await.unwrap(), Done::Stale, "{call}");
        assert_eq!(lab.count(&lab.tables.payments).await, 0);
        let mut levels = logs.levels();
        levels.retain(|level| *level < Level::INFO);
        assert_eq!(levels, vec![Level::WARN; warnings], "{call}");
        assert_eq!(
            logs.text().matches("the message is stale").count(),
            warnings
        );
    }
}

#[tokio::test]
async fn if_stale_is_committed_after_a_failed_guard_and_after_no_other_condition() {
    // The writes whose conditions fail: a guard, another write, or none.
    for (first, second, refund, end) in [
        ("none", "none", "none", Ok(Done::Completed(0))),
        ("other", "none", "none", Ok(Done::Completed(1))),
        ("other", "other", "none", Err(ErrorKind::Condition)),
        ("guard", "none", "none", Ok(Done::Completed(2))),
        ("other", "guard", "none", Ok(Done::Completed(2))),
        ("guard", "none", "other", Ok(Done::Completed(3))),
        ("guard", "none", "guard", Ok(Done::Stale)),
    ] {
        let lab = lab().await;
        let (logs, table) = (Logs::listen(), &lab.tables.accounts);
        let guard = outdated(&lab).await.writes()[0].clone();
        let writing = |failing: &str, result: u32| {
            let update = Update::of(table).key("id", "a").add("n :n").value(":n", 1);
            let write = match failing {
                "guard" => guard.clone(),
                "other" => update.when("attribute_exists(missing)").into(),
                _ => update.into(),
            };
            Transaction::new().write(write).returning(result)
        };
        let refund = writing(refund, 2).or_else(writing("none", 3));
        let holds =
            Transaction::new().put_if_newer(table, json!({ "id": "b", "version": 1 }), "version");
        let all = writing(first, 0)
            .write(holds.writes()[0].clone())
            .or_else(writing(second, 1))
            .if_stale(refund);
        let ended = run(&lab, async |attempt: Attempt| {
            attempt.step("a", Calls::default().returning(())).await?;
            Ok(all)
        });
        assert_eq!(
            ended.await.map_err(|error| error.kind()),
            end,
            "{first} {second}"
        );
        assert_eq!(
            logs.text().contains("the message is stale"),
            end == Ok(Done::Stale)
        );
    }
}

#[test]
fn if_stale_after_a_guard_that_is_not_marked_is_refused() {
    let update = Update::of("orders")
        .key("id", "a")
        .set("version = :v")
        .when("version < :v")
        .value(":v", 1);
    let check = |write: Write| {
        Transaction::new()
            .write(write)
            .if_stale(Transaction::new())
            .validate()
    };
    let error = check(update.clone().into()).unwrap_err();
    assert!(
        error.to_string().contains("stale_if_condition_fails"),
        "{error}"
    );
    check(update.stale_if_condition_fails()).unwrap();
}

#[test]
fn if_stale_belongs_to_the_outermost_transaction() {
    let with_if_stale = || Transaction::new().if_stale(Transaction::new());
    for misplaced in [
        Transaction::new().or_else(with_if_stale()),
        Transaction::new().if_stale(with_if_stale()),
        with_if_stale().if_stale(Transaction::new()),
        with_if_stale().or_else(Transaction::new()),
    ] {
        let error = misplaced.validate().unwrap_err();
        assert!(error.to_string().contains("outermost"), "{error}");
    }
}

#[tokio::test]
async fn a_failed_commit_names_the_call_that_has_timed_out() {
    let lab = lab().await;
    let ended = run(&lab, async |attempt: Attempt| {
        let charge = attempt.step("charge", async |_| Err::<(), _>("timed out"));
        charge.await.unwrap_err();
        let update = Update::of(&lab.tables.accounts).key("id", "a").remove("n");
        Ok(Transaction::new()
            .write(update.when("attribute_exists(id)"))
            .returning(0))
    });
    let told = ended.await.unwrap_err().to_string();
    assert!(told.contains("may have taken effect"), "{told}");
}

#[tokio::test]
async fn a_stale_message_without_an_alternative_keeps_the_results_of_its_steps() {
    let lab = lab().await;
    let logs = Logs::listen();
    let ended = run(&lab, async |attempt: Attempt| {
        attempt.step("a", Calls::default().returning(7)).await?;
        Ok(outdated(&lab).await)
    });
    assert_eq!(ended.await.unwrap(), Done::Stale);
    let record = lab.record(CALL).await.unwrap();
    assert_eq!(record["steps"].as_m().unwrap()["a"], text("7"));
    assert!(logs.text().contains("must be undone"));
}

#[tokio::test]
async fn a_stale_charge_is_logged_before_its_commit_can_outlive_the_process() {
    let lab = lab().await;
    let logs = Logs::listen();
    let ended = run(&lab, async |attempt: Attempt| {
        attempt.step("a", Calls::default().returning(7)).await?;
        lab.wire
            .next("UpdateItem", Fault::AppliedThenSilence(Duration::ZERO));
        Ok(outdated(&lab).await)
    });
    let dies = async {
        let status = async || lab.record(CALL).await?.remove("status");
        while status().await != Some(text("COMPLETED")) {}
    };
    tokio::select! {
        ended = ended => panic!("{ended:?}"),
        () = dies => {}
    }
    assert!(logs.text().contains("must be undone"), "{}", logs.text());
}

#[tokio::test]
async fn a_call_without_a_step_is_named_if_its_work_is_stale_or_fails() {
    let lab = lab().await;
    for (key, idempotency) in [
        ("a", lab.idempotency()),
        ("b", lab.builder().strict_steps().build().unwrap()),
    ] {
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let failed = idempotency.run(key, &(), deadline, async |attempt: Attempt| {
            attempt.downstream_key("charge");
            Err::<(), _>("sold out".into())
        });
        let error = failed.await.unwrap_err().to_string();
        assert!(error.contains("may have taken effect"), "{error}");

        let logs = Logs::listen();
        let ended = idempotency.run(key, &(), deadline, async |attempt: Attempt| {
            attempt.downstream_key("charge");
            Ok(outdated(&lab).await)
        });
        assert_eq!(ended.await.unwrap(), Done::Stale);
        assert!(logs.text().contains("may have taken effect"));
    }
}

#[tokio::test]
async fn no_alternative_is_committed_before_the_version_guard_was_evaluated() {
    let lab = lab().await;
    let codes = ["None", "TransactionConflict", "ConditionalCheckFailed"];
    lab.wire.next(COMMIT, Fault::canceled(&codes));
    let ended = run(&lab, async |_| {
        let paid = outdated(&lab)
            .await
            .put(&lab.tables.payments, json!({ "id": "p" }));
        Ok(paid.or_else(Transaction::new().returning(1)))
    });
    assert_eq!(ended.await.unwrap(), Done::Stale);
}

#[tokio::test]
async fn the_duplicate_of_a_stale_call_gets_no_result() {
    #[derive(Debug, PartialEq, serde::Deserialize, serde::Serialize)]
    struct Reserved;

    let lab = lab().await;
    let idempotency = lab.idempotency();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    for done in [Done::Stale, Done::Duplicate(None)] {
        let guarded = outdated(&lab).await.writes()[0].clone();
        let reserve = Transaction::new().write(guarded).returning(Reserved);
        let ended = idempotency.run("k", &(), deadline, async |_| Ok(reserve));
        assert_eq!(ended.await.unwrap(), done);
    }
}

#[tokio::test]
async fn an_outdated_message_is_stale_although_its_other_writes_no_longer_fit() {
    let lab = lab().await;
    let item = lab.direct.put_item().table_name(&lab.tables.payments);
    let item = item.item("id", text("p")).item("due", number(5));
    item.send().await.unwrap();
    let update = || Update::of(&lab.tables.payments).key("id", "p");
    let of_missing_counter = update().set("open = open - :n").value(":n", 1);
    let of_other_type = update().set("paid = :n").when("due >= :n").value(":n", "1");
    let (idempotency, deadline) = (lab.idempotency(), lab.clock.now() + Duration::from_secs(30));
    for (key, write) in [("a", of_missing_counter), ("b", of_other_type)] {
        let work = async |_| Ok(outdated(&lab).await.write(write));
        let done = idempotency.run(key, &(), deadline, work).await;
        assert_eq!(done.unwrap(), Done::Stale, "{key}");
    }
}

#[tokio::test]
async fn work_that_is_stale_after_a_run_warns() {
    for has_run in [false, true] {
        let (lab, logs) = (lab().await, Logs::listen());
        let ended = run(&lab, async |_| {
            if has_run {
                super::run_under(&lab, "inner", async |_| Ok(Transaction::new().returning(1)))
                    .await?;
            }
            Ok(outdated(&lab).await)
        });
        assert_eq!(ended.await.unwrap(), Done::Stale);
        assert_eq!(logs.text().contains("may have taken effect"), has_run);
    }
}
