//! A write in an alternative that has a condition of its own gets the opposites, too (G6).

use std::future::ready;
use std::time::Duration;

use aws_sdk_dynamodb::types::ConditionCheck;
use futures_util::future::join_all;
use lambda_idempotency::{ErrorKind, Key, Message, Transaction, Update};
use lambda_idempotency_testing::{Fault, Mode, Sandbox, TestError, sqs};
use serde_json::{Value, json};

use super::opposites::{
    check, commit, conditions, hits, page, refuse, sandboxes, seed_period, start, take_commits,
};
use crate::support::{COMMIT, text};

const YESTERDAY: &str = "2026-03-02";
const TODAY: &str = "2026-03-03";

fn add_below(quota: u32) -> Transaction {
    let add = page().increment("hits", 1);
    let add = add.when("period = :today AND hits < :quota");
    Transaction::new().write(add.value(":today", TODAY).value(":quota", quota))
}

fn reset_if_older() -> Transaction {
    let reset = page().set("period = :today, hits = :one");
    let reset = reset.when("period < :today").value(":today", TODAY);
    Transaction::new().write(reset.value(":one", 1))
}

fn reject() -> Transaction {
    let rejected = Update::of("others").key("id", "rejected");
    Transaction::new().write(rejected.increment("n", 1))
}

fn within(quota: u32) -> Transaction {
    add_below(quota).or_else(reset_if_older()).or_else(reject())
}

async fn rejected(lab: &Sandbox) -> u64 {
    let items = lab.items::<Value>("others").await.unwrap();
    items.first().map_or(0, |item| item["n"].as_u64().unwrap())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn ten_messages_at_once_are_rejected_only_above_the_quota() {
    for (quota, counted) in [(100, 10), (4, 4)] {
        for (mode, lab) in sandboxes().await {
            seed_period(&lab, YESTERDAY, 500).await;
            // Each message has an invocation of its own, so that none of them waits for another.
            let invoke = async |number: u32| {
                let service = lab.idempotency().build().unwrap();
                let service = service.sqs(move |_: Message<u32>| ready(Ok(within(quota))));
                let batch = sqs::batch([sqs::json(&number).record(1)]);
                let context = sqs::context(lab.now() + Duration::from_secs(30));
                mode.apply(service).process(batch, &context).await.unwrap()
            };
            for response in join_all((0..10).map(invoke)).await {
                assert_eq!(response.batch_item_failures, [], "{mode}");
            }
            assert_eq!(hits(&lab).await, counted, "{mode}");
            assert_eq!(rejected(&lab).await, 10 - counted, "{mode}");
        }
    }
}

#[tokio::test]
async fn a_crash_or_a_lost_reply_at_any_commit_of_a_restarted_chain_counts_once() {
    for mode in Mode::ALL {
        for fault in [Fault::CrashBefore, Fault::CrashAfter, Fault::LostReply] {
            for commits_before in 1..=2 {
                let lab = start(mode).await;
                seed_period(&lab, TODAY, 1).await;
                refuse(&lab);
                if commits_before == 2 {
                    // The reset reaches DynamoDB, and restarts the chain.
                    lab.fail(COMMIT, Fault::SlowToAnswer(Duration::ZERO));
                }
                lab.fail(COMMIT, fault.clone());
                let message = sqs::json(&1);
                for _ in 0..2 {
                    let service = lab.idempotency().build().unwrap();
                    let service = service.sqs(async |_: Message<u32>| Ok(within(5)));
                    let _ = lab.deliver(&mode.apply(service), [&message]).await;
                    lab.advance(Duration::from_mins(20));
                }
                let case = format!("{mode}: {fault:?} after {commits_before} commits");
                assert_eq!(lab.wire().unused_faults(), 0, "{case}");
                assert_eq!(hits(&lab).await, 2, "{case}");
                assert_eq!(rejected(&lab).await, 0, "{case}");
            }
        }
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn the_quota_holds_under_every_fault() -> Result<(), TestError> {
    let lab = start(Mode::ClaimFirst).await;
    seed_period(&lab, YESTERDAY, 500).await;
    let function = |lab: Sandbox| {
        let service = lab.idempotency().build()?;
        let service = service.sqs(async |_: Message<Value>| Ok(within(2)));
        Ok(service.key(Key::body("/order")?))
    };
    let counts_two = async |lab: Sandbox| {
        assert_eq!((hits(&lab).await, rejected(&lab).await), (json!(2), 0));
        Ok(())
    };
    let messages = [1, 2].map(|order| sqs::json(&json!({ "order": order })));
    let every_fault = lab.every_fault().modes(Mode::ALL);
    every_fault.run(function, &messages, counts_two).await?;
    Ok(())
}

#[tokio::test]
async fn the_chain_moves_on_if_only_the_own_condition_is_false() {
    let lab = start(Mode::ClaimFirst).await;
    seed_period(&lab, TODAY, 5).await;
    commit(&lab, within(5)).await.unwrap();
    let commits = take_commits(&lab);
    assert_eq!((commits.len(), rejected(&lab).await), (3, 1));
    let reset = &commits[1]["TransactItems"][1]["Update"];
    assert_eq!(reset["ReturnValuesOnConditionCheckFailure"], "ALL_OLD");
    assert_eq!(
        reset["ConditionExpression"],
        "(#period < :today) AND NOT (#period = :today AND #hits < :quota)"
    );
}

#[tokio::test]
async fn a_check_is_not_committed_once_the_failed_condition_is_true() {
    let lab = start(Mode::ClaimFirst).await;
    seed_period(&lab, TODAY, 1).await;
    refuse(&lab);
    let checked = reject().write(check("page", "attribute_exists(id)"));
    commit(&lab, add_below(5).or_else(checked)).await.unwrap();
    assert_eq!((hits(&lab).await, rejected(&lab).await), (json!(2), 0));
}

#[tokio::test]
async fn a_failed_write_is_remembered_as_the_handler_gave_it() {
    let lab = start(Mode::ClaimFirst).await;
    let has = |name| Transaction::new().write(check("page", &format!("attribute_exists({name})")));
    let last = Transaction::new().write(page().increment("hits", 1));
    let chain = has("a").or_else(has("b")).or_else(last);
    commit(&lab, chain).await.unwrap();
    let expected = json!(["NOT (attribute_exists(a)) AND NOT (attribute_exists(b))"]);
    assert_eq!(conditions(take_commits(&lab).last().unwrap()), expected);
}

/// The injected failures show no item, for which the first condition is false and the second true.
#[tokio::test]
async fn the_chain_starts_again_if_a_write_fails_although_its_own_condition_is_true() {
    let lab = start(Mode::ClaimFirst).await;
    refuse(&lab);
    refuse(&lab);
    let create = page().increment("hits", 1).when("attribute_not_exists(id)");
    let chain = add_below(5).or_else(Transaction::new().write(create));
    commit(&lab, chain.or_else(reject())).await.unwrap();
    assert_eq!(take_commits(&lab).len(), 4);
    assert_eq!((hits(&lab).await, rejected(&lab).await), (json!(1), 0));
}

#[tokio::test]
async fn version_guards_and_optimistic_locks_are_sent_unchanged() {
    let own = || page().increment("hits", 1).when("attribute_not_exists(a)");
    for write in [
        own().stale_if_condition_fails(),
        own().rerun_if_condition_fails(),
    ] {
        let lab = start(Mode::ClaimFirst).await;
        let chain = add_below(5).or_else(Transaction::new().write(write));
        commit(&lab, chain).await.unwrap();
        let sent = conditions(&take_commits(&lab)[1]);
        assert_eq!(sent, json!(["attribute_not_exists(#a)"]));
    }
}

#[tokio::test]
async fn the_own_condition_is_sent_alone_if_the_joined_one_would_exceed_a_limit() {
    let long_name = "n".repeat(250);
    // The joined condition has four operators for each part.
    for (part, parts, is_joined) in [
        ("a = b".to_owned(), 75, true),
        ("a = b".to_owned(), 76, false),
        (format!("a = {long_name}"), 7, true),
        (format!("a = {long_name}"), 8, false),
    ] {
        let lab = start(Mode::ClaimFirst).await;
        let failing = vec![part.as_str(); parts].join(" OR ");
        let holding = failing.replace('=', "<>");
        let [first, second] = [&failing, &holding].map(|condition| check("page", condition));
        let chain = Transaction::new().write(first);
        commit(&lab, chain.or_else(reject().write(second)))
            .await
            .unwrap();
        let sent = conditions(&take_commits(&lab)[1]);
        assert_eq!(sent[1] != holding, is_joined, "{parts} parts");
        assert_eq!(rejected(&lab).await, 1);
    }
}

#[tokio::test]
async fn an_amount_in_a_string_still_fails_the_own_condition_loudly() {
    let lab = start(Mode::ClaimFirst).await;
    let stored = json!({ "id": "page", "credit": "10" });
    lab.seed("items", [stored]).await.unwrap();
    let has_credit = ConditionCheck::builder()
        .table_name("items")
        .key("id", text("page"))
        .condition_expression("credit >= :price")
        .expression_attribute_values(":price", crate::support::number(9));
    let second = Transaction::new().write(has_credit.build().unwrap());
    let chain = add_below(5).or_else(second).or_else(reject());
    let error = commit(&lab, chain).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Condition);
    assert!(error.to_string().contains("two amounts"), "{error}");
    assert_eq!(rejected(&lab).await, 0);
}

#[tokio::test]
async fn a_write_does_not_borrow_a_forgotten_value_from_the_failed_condition() {
    for condition in [None, Some("attribute_exists(id)".to_owned())] {
        let lab = start(Mode::ClaimFirst).await;
        seed_period(&lab, TODAY, 5).await;
        let update = lab.client().update_item().table_name("items");
        let update = update.key("id", text("page"));
        let forgetful = update
            .update_expression("ADD hits :quota")
            .set_condition_expression(condition);
        let chain = add_below(5).or_else(Transaction::new().write(forgetful));
        let error = commit(&lab, chain).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Commit, "{error}");
        assert_eq!(hits(&lab).await, 5);
    }
}
