//! Business conditions and version guards that fail at the commit.

use std::time::Duration;

use aws_sdk_dynamodb::types::{AttributeValue, ConditionCheck, Put};
use lambda_idempotency::{Clock as _, Done, ErrorKind, HandlerError, Transaction, Write};
use serde_json::json;

use super::{assert_nothing_is_left, commits_sent, put};
use crate::support::{CALL, COMMIT, Fault, Lab, Step, text};

fn account_must_not_exist(lab: &Lab) -> Write {
    let check = ConditionCheck::builder()
        .table_name(&lab.tables.accounts)
        .key("id", text("a"))
        .condition_expression("attribute_not_exists(id)")
        .build();
    check.unwrap().into()
}

async fn put_account(lab: &Lab, balance: u64) {
    lab.direct
        .put_item()
        .table_name(&lab.tables.accounts)
        .item("id", text("a"))
        .item("balance", crate::support::number(balance))
        .send()
        .await
        .unwrap();
}

#[tokio::test]
async fn a_business_condition_without_an_alternative_fails_and_leaves_nothing() {
    let lab = Lab::new().await;
    put_account(&lab, 0).await;
    let error = lab
        .run(&lab.idempotency(), &(), async || {
            Ok(put(&lab.tables.payments, json!({"id": "p"}))
                .write(account_must_not_exist(&lab))
                .returning("paid".to_owned()))
        })
        .await
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Condition, "{error:?}");
    let named = format!(
        "write 2 of 2 (condition check on {:?})",
        lab.tables.accounts
    );
    assert!(error.to_string().contains(&named), "{error}");
    let steps = lab.steps(&[Step::Claim, Step::Commit, Step::Settle]);
    assert_eq!(lab.wire.take_operations(), steps);
    assert_nothing_is_left(&lab).await;
}

#[tokio::test]
async fn a_failed_condition_decides_at_once_although_another_item_is_busy() {
    let lab = Lab::new().await;
    for busy in ["TransactionConflict", "ThrottlingError"] {
        let codes = ["None", busy, "ConditionalCheckFailed"];
        lab.wire.next(COMMIT, Fault::canceled(&codes));
        let work = async || Ok(open_or_decline(&lab, 1));
        let done = lab.run_under(&lab.idempotency(), busy, work).await;
        assert_eq!(done.unwrap(), Done::Completed("declined".to_owned()));
        let steps = lab.steps(&[Step::Claim, Step::Commit, Step::Commit]);
        assert_eq!(lab.wire.take_operations(), steps);
        assert_eq!(lab.item(&lab.tables.payments, "opened").await, None);
    }
}

/// Opens an account, or else declines. Declining fails too if it has a second condition.
fn open_or_decline(lab: &Lab, declines: usize) -> Transaction<String> {
    let mut last =
        put(&lab.tables.payments, json!({"id": "declined"})).returning("declined".into());
    for _ in 1..declines {
        last = Transaction::new()
            .write(account_must_not_exist(lab))
            .returning("never".to_owned())
            .or_else(last);
    }
    put(&lab.tables.payments, json!({"id": "opened"}))
        .write(account_must_not_exist(lab))
        .returning("opened".to_owned())
        .or_else(last)
}

#[tokio::test]
async fn the_alternative_of_a_failed_condition_is_committed_under_its_own_token() {
    for declines in [1, 2] {
        let lab = Lab::new().await;
        put_account(&lab, 0).await;
        let idempotency = lab.idempotency();
        let open = async || Ok(open_or_decline(&lab, declines));
        let done = lab.run(&idempotency, &(), open).await.unwrap();
        assert_eq!(done, Done::Completed("declined".to_owned()));
        let mut steps = vec![Step::Claim];
        steps.resize(2 + declines, Step::Commit);
        let commits = commits_sent(&lab, &steps);
        let mut tokens: Vec<_> = commits
            .iter()
            .map(|commit| commit["ClientRequestToken"].as_str().unwrap())
            .collect();
        assert!(tokens.iter().all(|token| token.len() <= 36), "{tokens:?}");
        tokens.dedup();
        assert_eq!(tokens.len(), 1 + declines);
        assert!(lab.item(&lab.tables.payments, "declined").await.is_some());
        assert!(lab.item(&lab.tables.payments, "opened").await.is_none());
        let again = lab.run(&idempotency, &(), open).await.unwrap();
        assert_eq!(again, Done::Duplicate(Some("declined".to_owned())));
    }
}

#[tokio::test]
async fn late_first_choice_and_its_alternative_are_never_both_applied() {
    let lab = Lab::new().await;
    // The first choice is delayed. The store answers that its condition failed, which would no
    // longer be true.
    lab.wire.next(COMMIT, Fault::Late);
    lab.wire.next(
        COMMIT,
        Fault::canceled(&["None", "None", "ConditionalCheckFailed"]),
    );
    let open = async || Ok(open_or_decline(&lab, 1));
    let done = lab.run(&lab.idempotency(), &(), open).await.unwrap();
    assert_eq!(done, Done::Completed("declined".to_owned()));
    assert_eq!(lab.wire.deliver_late().await, [400]);
    assert_eq!(lab.count(&lab.tables.payments).await, 1);
}

#[tokio::test]
async fn an_older_version_completes_the_record_without_any_write() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let update = async |key: &str, version: u64| {
        let (lab, version) = (&lab, version);
        let work = async move |_| {
            Ok::<_, HandlerError>(
                Transaction::new()
                    .put_if_newer(&lab.tables.payments, json!({"id": "p", "v": version}), "v")
                    .put(&lab.tables.accounts, json!({"id": "log", "v": version}))
                    .returning(version),
            )
        };
        let deadline = lab.clock.now() + Duration::from_secs(30);
        idempotency.run(key, &(), deadline, work).await.unwrap()
    };
    assert_eq!(update("e-2", 2).await, Done::Completed(2));
    lab.wire.take_operations();
    lab.take_reports();

    assert_eq!(update("e-1", 1).await, Done::Stale);
    let steps = lab.steps(&[Step::Claim, Step::Commit, Step::Complete]);
    assert_eq!(lab.wire.take_operations(), steps);
    let report = lab.take_report();
    assert_eq!(report.outcome.as_str(), "completed");
    assert_eq!(report.reason.map(|reason| reason.as_str()), Some("stale"));
    let log = lab.item(&lab.tables.accounts, "log").await.unwrap();
    assert_eq!(
        log["v"],
        AttributeValue::N("2".into()),
        "superseded as a whole"
    );

    assert_eq!(update("e-1", 1).await, Done::Duplicate(None));
    assert_eq!(
        update("e-2-again", 2).await,
        Done::Stale,
        "seen is not newer"
    );
    assert_eq!(update("e-3", 3).await, Done::Completed(3));
}

#[tokio::test]
async fn the_alternative_whose_condition_fails_is_named() {
    let lab = Lab::new().await;
    let take = |id| {
        let update = lambda_idempotency::Update::of(&lab.tables.accounts).key("id", id);
        let update = update.set("n = n - :n").when("n >= :n").value(":n", 1);
        Transaction::new().write(update).returning(String::new())
    };
    let both = async || Ok(take("shop").or_else(take("reserve")));
    let error = lab.run(&lab.idempotency(), &(), both).await.unwrap_err();
    assert!(error.to_string().contains("in alternative 1"), "{error}");
}

#[tokio::test]
async fn a_stored_version_of_another_type_fails_and_swallows_nothing() {
    let lab = Lab::new().await;
    lab.direct
        .put_item()
        .table_name(&lab.tables.payments)
        .item("id", text("p"))
        .item("v", text("5"))
        .send()
        .await
        .unwrap();
    let error = lab
        .run(&lab.idempotency(), &(), async || {
            Ok(Transaction::new()
                .put_if_newer(&lab.tables.payments, json!({"id": "p", "v": 7}), "v")
                .returning("written".to_owned()))
        })
        .await
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Condition, "{error:?}");
    assert!(
        error.to_string().contains("a string and a number"),
        "{error}"
    );
    assert_eq!(lab.record(CALL).await, None);
}

#[tokio::test]
async fn a_failed_version_guard_wins_over_another_failed_condition() {
    let lab = Lab::new().await;
    put_account(&lab, 0).await;
    let guard = Put::builder()
        .table_name(&lab.tables.accounts)
        .item("id", text("a"))
        .condition_expression("attribute_not_exists(id)")
        .build()
        .unwrap();
    let failing = ConditionCheck::builder()
        .table_name(&lab.tables.payments)
        .key("id", text("p"))
        .condition_expression("attribute_exists(id)")
        .build()
        .unwrap();
    let transaction = Transaction::new()
        .write(failing)
        .write(Write::from(guard).stale_if_condition_fails())
        .returning("written".to_owned());
    let done = lab
        .run(&lab.idempotency(), &(), async || Ok(transaction))
        .await;
    assert_eq!(done.unwrap(), Done::Stale);
}
