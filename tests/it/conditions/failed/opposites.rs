//! An alternative writes an item only while the conditions that failed on it are still false (G6).

use std::collections::HashSet;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use aws_sdk_dynamodb::types::{ConditionCheck, ReturnValuesOnConditionCheckFailure};
use futures_util::future::{join, join_all};
use lambda_idempotency::{
    Done, DynamoDbStore, ErrorKind, Idempotency, Key, Message, Outcome, Transaction, Update, Write,
};
use lambda_idempotency_testing::{Fault, Mode, Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::support::{COMMIT, install_logs, number, text};

pub(super) async fn start(mode: Mode) -> Sandbox {
    install_logs();
    let lab = Sandbox::builder().table("items", ["id"]);
    let lab = lab.table("others", ["id"]).mode(mode);
    lab.start_embedded().await.unwrap()
}

fn update(condition: &str) -> Transaction {
    let update = Update::of("items").key("id", "page").add("hits :one");
    Transaction::new().write(update.value(":one", 1).when(condition))
}

fn create() -> Transaction {
    Transaction::new().put("items", json!({ "id": "page", "hits": 1 }))
}

fn count() -> Transaction<String> {
    let updated = update("attribute_exists(id)").returning("updated".to_owned());
    updated.or_else(create().returning("created".to_owned()))
}

pub(super) fn page() -> Update {
    Update::of("items").key("id", "page")
}

pub(super) fn check(id: &str, condition: &str) -> ConditionCheck {
    let check = ConditionCheck::builder()
        .table_name("items")
        .key("id", text(id));
    check.condition_expression(condition).build().unwrap()
}

fn delete_if(condition: &str) -> Write {
    let delete = aws_sdk_dynamodb::types::Delete::builder()
        .table_name("items")
        .key("id", text("page"));
    delete
        .condition_expression(condition)
        .build()
        .unwrap()
        .into()
}

fn outdated(table: &str) -> Transaction {
    Transaction::new().put_if_newer(table, json!({ "id": "order", "version": 1 }), "version")
}

fn add_today() -> Transaction {
    let add = page().increment("hits", 1).when("period = :today");
    Transaction::new().write(add.value(":today", "Tuesday"))
}

fn reset() -> Transaction {
    let reset = page().set("period = :today, hits = :one");
    Transaction::new().write(reset.value(":today", "Tuesday").value(":one", 1))
}

const VISITS: [fn() -> Transaction; 3] = [
    visit_with_put,
    visit_with_update,
    visit_with_second_condition,
];

fn visit_with_put() -> Transaction {
    let first = json!({ "id": "page", "period": "Tuesday", "hits": 1 });
    add_today().or_else(Transaction::new().put("items", first))
}

fn visit_with_update() -> Transaction {
    add_today().or_else(reset())
}

fn visit_with_second_condition() -> Transaction {
    visit_with_put().write(check("blocked", "attribute_not_exists(id)"))
}

pub(super) async fn seed_period(lab: &Sandbox, period: &str, hits: u32) {
    let page = json!({ "id": "page", "period": period, "hits": hits });
    lab.seed("items", [page]).await.unwrap();
}

pub(super) async fn commit(
    lab: &Sandbox,
    transaction: Transaction,
) -> Result<(), lambda_idempotency::Error> {
    let idempotency = lab.idempotency().build().unwrap();
    let deadline = lab.now() + Duration::from_secs(30);
    let work = async |_| Ok(transaction);
    idempotency.run("k", &(), deadline, work).await.map(drop)
}

/// Returns the bodies of the commits that were sent since the last call.
pub(super) fn take_commits(lab: &Sandbox) -> Vec<Value> {
    let sent = lab.wire().take_sent().into_iter();
    sent.filter(|sent| sent.operation == COMMIT)
        .map(|sent| sent.body)
        .collect()
}

/// Returns the condition of each of the handler's writes in a commit, or `null` for a write without one.
pub(super) fn conditions(commit: &Value) -> Value {
    let writes = commit["TransactItems"].as_array().unwrap().iter().skip(1);
    let actions = writes.flat_map(|write| write.as_object().unwrap().values());
    actions
        .map(|action| action["ConditionExpression"].clone())
        .collect()
}

pub(super) async fn hits(lab: &Sandbox) -> Value {
    lab.items::<Value>("items").await.unwrap()[0]["hits"].take()
}

/// Makes the next commit fail at the condition of its first write.
pub(super) fn refuse(lab: &Sandbox) {
    let codes = ["None", "ConditionalCheckFailed"];
    lab.fail(COMMIT, Fault::canceled(&codes));
}

/// Returns a sandbox in which another writer creates the item just after the next commit has missed it.
async fn lost_race(mode: Mode) -> Sandbox {
    let lab = start(mode).await;
    let page = json!({ "id": "page", "hits": 1 });
    lab.seed("items", [page]).await.unwrap();
    refuse(&lab);
    lab
}

async fn run(
    lab: &Sandbox,
    key: &str,
    transaction: impl FnOnce() -> Transaction<String> + Send,
) -> Result<Done<String>, lambda_idempotency::Error> {
    let idempotency = lab.idempotency().build().unwrap();
    let deadline = lab.now() + Duration::from_secs(30);
    let work = |_| ready(Ok(transaction()));
    idempotency.run(key, &(), deadline, work).await
}

/// Returns a sandbox for each mode, without lost replies and with them.
pub(super) async fn sandboxes() -> Vec<(Mode, Sandbox)> {
    let mut labs = Vec::new();
    for mode in Mode::ALL {
        for lost_replies in [0, 15] {
            let lab = start(mode).await;
            (0..lost_replies).for_each(|_| lab.fail(COMMIT, Fault::LostReply));
            labs.push((mode, lab));
        }
    }
    labs
}

#[tokio::test]
async fn ten_messages_at_once_count_ten_and_run_their_handlers_once() {
    for (mode, lab) in sandboxes().await {
        let calls = Arc::new(AtomicU32::new(0));
        // Each message has an invocation of its own, so that none of them waits for another.
        let invoke = async |number: u32| {
            let calls = Arc::clone(&calls);
            let service = lab.idempotency().build().unwrap();
            let service = service.sqs(move |_: Message<u32>| {
                calls.fetch_add(1, Ordering::Relaxed);
                ready(Ok(count()))
            });
            let batch = sqs::batch([sqs::json(&number).record(1)]);
            let context = sqs::context(lab.now() + Duration::from_secs(30));
            mode.apply(service).process(batch, &context).await.unwrap()
        };
        for response in join_all((0..10).map(invoke)).await {
            assert_eq!(response.batch_item_failures, [], "{mode}");
        }
        assert_eq!(hits(&lab).await, 10, "{mode}");
        assert_eq!(calls.load(Ordering::Relaxed), 10, "{mode}");
    }
}

#[tokio::test]
async fn ten_messages_of_one_batch_count_ten() {
    for mode in Mode::ALL {
        let lab = start(mode).await;
        let service = lab.idempotency().build().unwrap();
        let service = mode.apply(service.sqs(async |_: Message<u32>| Ok(count())));
        let messages = Vec::from_iter((0..10).map(|number| sqs::json(&number)));
        let delivered = lab.deliver(&service, &messages).await;
        delivered.assert_all(Outcome::Completed);
        assert_eq!(hits(&lab).await, 10, "{mode}");
    }
}

#[tokio::test]
async fn of_ten_runs_at_once_one_creates_the_item_and_nine_update_it() {
    for (mode, lab) in sandboxes().await {
        let call = async |key: u32| run(&lab, &key.to_string(), count).await.unwrap();
        let results = join_all((0..10).map(call)).await;
        let with = |result: &str| {
            let expected = Done::Completed(result.to_owned());
            results.iter().filter(|done| **done == expected).count()
        };
        assert_eq!([with("created"), with("updated")], [1, 9], "{mode}");
        assert_eq!(hits(&lab).await, 10, "{mode}");
    }
}

#[tokio::test]
async fn a_lost_reply_to_the_repeated_transaction_counts_once() {
    for mode in Mode::ALL {
        let lab = lost_race(mode).await;
        refuse(&lab);
        lab.fail(COMMIT, Fault::LostReply);
        let done = run(&lab, "k", count).await.unwrap();
        assert_eq!(done, Done::Completed("updated".to_owned()), "{mode}");
        assert_eq!(hits(&lab).await, 2, "{mode}");
    }
}

#[tokio::test]
async fn the_chain_starts_again_ten_times_without_running_the_handler() {
    for mode in Mode::ALL {
        let lab = start(mode).await;
        (0..20).for_each(|_| refuse(&lab));
        let done = run(&lab, "k", count).await.unwrap();
        assert_eq!(done, Done::Completed("created".to_owned()), "{mode}");
        assert_eq!(hits(&lab).await, 1, "{mode}");
    }
}

#[tokio::test]
async fn an_item_that_keeps_changing_fails_the_message_until_its_retry() {
    for mode in Mode::ALL {
        let lab = start(mode).await;
        (0..22).for_each(|_| refuse(&lab));
        let error = run(&lab, "k", count).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Condition, "{mode}: {error}");
        for part in [
            "other writers keep changing",
            "put on \"items\"",
            "`Snapshot`",
        ] {
            assert!(error.to_string().contains(part), "{mode}: {error}");
        }
        assert_eq!(take_commits(&lab).len(), 22, "{mode}");
        let done = run(&lab, "k", count).await.unwrap();
        assert_eq!(done, Done::Completed("created".to_owned()), "{mode}");
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_commit_of_the_longest_chain_has_a_valid_client_token_of_its_own() {
    let lab = start(Mode::ClaimFirst).await;
    let refusal = Fault::canceled(&["None", "ConditionalCheckFailed"]);
    lab.wire().always(COMMIT, refusal);
    let mut chain = update("attribute_exists(id)");
    for _ in 0..98 {
        chain = chain.or_else(Transaction::new().write(check("gate", "attribute_exists(id)")));
    }
    commit(&lab, chain.or_else(create())).await.unwrap_err();
    let commits = take_commits(&lab);
    let tokens: HashSet<&str> = commits
        .iter()
        .map(|commit| commit["ClientRequestToken"].as_str().unwrap())
        .collect();
    assert_eq!(tokens.len(), 1100);
    assert!(tokens.iter().all(|token| token.len() <= 36));
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn ten_visits_on_a_new_day_count_ten() {
    for visit in VISITS {
        for (mode, lab) in sandboxes().await {
            seed_period(&lab, "Monday", 500).await;
            let invoke = async |number: u32| {
                let service = lab.idempotency().build().unwrap();
                let service = service.sqs(move |_: Message<u32>| ready(Ok(visit())));
                let batch = sqs::batch([sqs::json(&number).record(1)]);
                let context = sqs::context(lab.now() + Duration::from_secs(30));
                mode.apply(service).process(batch, &context).await.unwrap()
            };
            for response in join_all((0..10).map(invoke)).await {
                assert_eq!(response.batch_item_failures, [], "{mode}");
            }
            assert_eq!(hits(&lab).await, 10, "{mode}: {:?}", visit());
        }
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_visit_counts_once_under_every_fault() -> Result<(), TestError> {
    let lab = start(Mode::ClaimFirst).await;
    seed_period(&lab, "Monday", 500).await;
    let function = |lab: Sandbox| {
        let handler = async |_: Message<Value>| Ok(visit_with_second_condition());
        let service = lab.idempotency().build()?.sqs(handler);
        Ok(service.key(Key::body("/visit")?))
    };
    let counts_two = async |lab: Sandbox| {
        assert_eq!(hits(&lab).await, 2);
        Ok(())
    };
    let messages = [1, 2].map(|visit| sqs::json(&json!({ "visit": visit })));
    lab.every_fault()
        .modes(Mode::ALL)
        .run(function, &messages, counts_two)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_crash_or_a_lost_reply_after_a_restart_counts_once() {
    for mode in Mode::ALL {
        for fault in [Fault::CrashBefore, Fault::CrashAfter, Fault::LostReply] {
            let lab = start(mode).await;
            seed_period(&lab, "Tuesday", 1).await;
            refuse(&lab);
            refuse(&lab);
            lab.fail(COMMIT, fault.clone());
            let message = sqs::json(&1);
            for _ in 0..2 {
                let service = lab.idempotency().build().unwrap();
                let service = service.sqs(async |_: Message<u32>| Ok(visit_with_update()));
                let _ = lab.deliver(&mode.apply(service), [&message]).await;
                lab.advance(Duration::from_mins(20));
            }
            assert_eq!(lab.wire().unused_faults(), 0, "{mode}: {fault:?}");
            assert_eq!(hits(&lab).await, 2, "{mode}: {fault:?}");
        }
    }
}

#[tokio::test]
async fn visits_count_next_to_a_writer_that_repeats_its_update_only_once() {
    for (mode, lab) in sandboxes().await {
        seed_period(&lab, "Monday", 500).await;
        // These are the writes of an earlier version of the crate for `visit_with_put`.
        let old_visit = async |_: u32| {
            let add = lab
                .client()
                .update_item()
                .table_name("items")
                .key("id", text("page"))
                .update_expression("ADD hits :one")
                .condition_expression("period = :today")
                .expression_attribute_values(":one", number(1))
                .expression_attribute_values(":today", text("Tuesday"));
            let reset = lab
                .client()
                .put_item()
                .table_name("items")
                .item("id", text("page"))
                .item("period", text("Tuesday"))
                .item("hits", number(1))
                .condition_expression("NOT (period = :today)")
                .expression_attribute_values(":today", text("Tuesday"));
            if add.clone().send().await.is_err() && reset.send().await.is_err() {
                add.send().await.unwrap();
            }
        };
        let new_visit = async |key: u32| {
            let idempotency = lab.idempotency().build().unwrap();
            let deadline = lab.now() + Duration::from_secs(30);
            let work = async |_| Ok(visit_with_update());
            let _ = idempotency
                .run(key.to_string(), &(), deadline, work)
                .await
                .unwrap();
        };
        join(
            join_all((0..5).map(old_visit)),
            join_all((0..5).map(new_visit)),
        )
        .await;
        assert_eq!(hits(&lab).await, 10, "{mode}");
    }
}

#[tokio::test]
async fn no_kind_of_write_undoes_the_unconditional_reset_of_another_writer() {
    let delete = Transaction::new().delete("items", json!({ "id": "page" }));
    let increment = Transaction::new().write(page().increment("hits", 100));
    for alternative in [create(), reset(), delete, increment] {
        for mode in Mode::ALL {
            let lab = start(mode).await;
            seed_period(&lab, "Tuesday", 1).await;
            refuse(&lab);
            commit(&lab, add_today().or_else(alternative.clone()))
                .await
                .unwrap();
            assert_eq!(hits(&lab).await, 2, "{mode}: {alternative:?}");
        }
    }
}

#[tokio::test]
async fn a_write_gets_the_opposite_of_each_failed_condition_on_its_item_and_no_other() {
    let lab = start(Mode::ClaimFirst).await;
    let first = update("attribute_exists(a)")
        .write(check("gate", "attribute_exists(b)"))
        .write(check("open", "attribute_not_exists(c)"));
    let second = Transaction::new().write(check("page", "attribute_exists(d)"));
    let last = create()
        .delete("items", json!({ "id": "gate" }))
        .put("items", json!({ "id": "open" }))
        .put("others", json!({ "id": "page" }));
    commit(&lab, first.or_else(second).or_else(last))
        .await
        .unwrap();
    let expected = json!([
        "NOT (attribute_exists(#a)) AND NOT (attribute_exists(d))",
        "NOT (attribute_exists(b))",
        null,
        null,
    ]);
    assert_eq!(conditions(take_commits(&lab).last().unwrap()), expected);
}

#[tokio::test]
async fn a_failed_opposite_restarts_the_chain_although_another_condition_fails_too() {
    let lab = lost_race(Mode::ClaimFirst).await;
    let second = create().write(check("gate", "attribute_exists(id)"));
    let chain = update("attribute_exists(id)")
        .or_else(second)
        .or_else(Transaction::new());
    commit(&lab, chain).await.unwrap();
    assert_eq!(hits(&lab).await, 2);
}

#[tokio::test]
async fn a_restart_forgets_the_conditions_that_have_failed() {
    let lab = lost_race(Mode::ClaimFirst).await;
    // After the restart, only the gate's condition fails.
    let first = update("attribute_exists(id)").write(check("gate", "attribute_exists(id)"));
    commit(&lab, first.or_else(create())).await.unwrap();
    let commits = take_commits(&lab);
    assert_eq!(commits.len(), 4);
    assert_eq!(
        commits[2]["TransactItems"][1],
        commits[0]["TransactItems"][1]
    );
    assert_eq!(conditions(&commits[3]), json!([null]));
}

#[tokio::test]
async fn the_names_of_the_key_come_from_either_write_or_from_key_attributes() {
    let opposite = json!(["NOT (attribute_exists(a))"]);
    for (is_first_put, alternative, is_declared, expected) in [
        (false, create(), false, &opposite),
        (true, reset(), false, &opposite),
        (true, create(), true, &opposite),
        (true, create(), false, &json!([null])),
    ] {
        let lab = Sandbox::builder()
            .table("items", ["id"])
            .records_table("records");
        let lab = lab.start_embedded().await.unwrap();
        let first: Write = if is_first_put {
            let put = lab.client().put_item().table_name("items");
            put.item("id", text("page"))
                .condition_expression("attribute_exists(a)")
                .into()
        } else {
            delete_if("attribute_exists(a)")
        };
        let builder = if is_declared {
            lab.idempotency()
        } else {
            let store = DynamoDbStore::new(lab.client(), "records");
            Idempotency::builder(store)
                .consumer("test")
                .clock(lab.clock().clone())
        };
        let work = async |_| Ok(Transaction::new().write(first).or_else(alternative));
        let deadline = lab.now() + Duration::from_secs(30);
        let _ = builder
            .build()
            .unwrap()
            .run("k", &(), deadline, work)
            .await
            .unwrap();
        let sent = conditions(take_commits(&lab).last().unwrap());
        assert_eq!(
            &sent, expected,
            "put: {is_first_put}, declared: {is_declared}"
        );
    }
}

#[tokio::test]
async fn a_placeholder_is_renamed_only_if_the_write_gives_it_another_meaning() {
    let lab = start(Mode::ClaimFirst).await;
    let first = page()
        .remove("a")
        .when("#n = :v AND #same = :same AND #n <> :vv")
        .name("#n", "period")
        .name("#same", "kind")
        .value(":v", 1)
        .value(":vv", 2)
        .value(":same", 3);
    let second = page()
        .set("#n = :v, #same = :same, #failed0 = :failed0")
        .name("#n", "hits")
        .name("#same", "kind")
        .name("#failed0", "extra")
        .value(":v", 7)
        .value(":same", 3)
        .value(":failed0", 8);
    let chain = Transaction::new()
        .write(first)
        .or_else(Transaction::new().write(second));
    commit(&lab, chain).await.unwrap();
    let commits = take_commits(&lab);
    let sent = &commits[1]["TransactItems"][1]["Update"];
    assert_eq!(
        sent["ConditionExpression"],
        "NOT (#failed1 = :failed1 AND #same = :same AND #failed1 <> :vv)"
    );
    assert_eq!(sent["ExpressionAttributeNames"]["#failed1"], "period");
    assert_eq!(sent["ExpressionAttributeValues"][":failed1"]["N"], "1");
    let stored: Vec<Value> = lab.items("items").await.unwrap();
    assert_eq!(
        stored,
        [json!({ "id": "page", "hits": 7, "kind": 3, "extra": 8 })]
    );
}

#[tokio::test]
async fn a_failed_opposite_is_not_taken_for_a_mistake_of_types() {
    let lab = start(Mode::ClaimFirst).await;
    let stored = json!({ "id": "page", "hits": 1, "code": "10" });
    lab.seed("items", [stored]).await.unwrap();
    refuse(&lab);
    let first = page()
        .increment("hits", 1)
        .when("NOT code > :code")
        .value(":code", "9");
    let delete = lab
        .client()
        .delete_item()
        .table_name("items")
        .key("id", text("page"))
        .return_values_on_condition_check_failure(ReturnValuesOnConditionCheckFailure::AllOld);
    let chain = Transaction::new()
        .write(first)
        .or_else(Transaction::new().write(delete));
    commit(&lab, chain).await.unwrap();
    assert_eq!(hits(&lab).await, 2);
}

#[tokio::test]
async fn a_failed_optimistic_lock_commits_no_alternative() {
    let lab = start(Mode::ClaimFirst).await;
    let lock = delete_if("attribute_exists(id)").rerun_if_condition_fails();
    let chain = Transaction::new().write(lock).or_else(create());
    let error = commit(&lab, chain).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Condition, "{error}");
    assert_eq!(take_commits(&lab).len(), 1);
}

#[tokio::test]
async fn if_stale_remembers_neither_the_guard_nor_an_earlier_condition() {
    let lab = start(Mode::ClaimFirst).await;
    let newer = json!({ "id": "order", "version": 2 });
    lab.seed("items", [newer]).await.unwrap();
    let instead = create().put("items", json!({ "id": "order" }));
    let chain = update("attribute_exists(id)")
        .or_else(outdated("items"))
        .if_stale(instead);
    commit(&lab, chain).await.unwrap();
    let commits = take_commits(&lab);
    assert_eq!(commits.len(), 3);
    assert_eq!(conditions(&commits[2]), json!([null, null]));
}

#[tokio::test]
async fn a_restart_in_if_stale_begins_with_the_transaction_of_if_stale() {
    for mode in Mode::ALL {
        let lab = start(mode).await;
        seed_period(&lab, "Tuesday", 1).await;
        refuse(&lab);
        refuse(&lab);
        refuse(&lab);
        let guard = Write::from(page().remove("a").when("expires > :now").value(":now", 1));
        let chain = Transaction::new()
            .write(check("gate", "attribute_exists(id)"))
            .or_else(Transaction::new().write(guard.stale_if_condition_fails()))
            .if_stale(visit_with_update());
        commit(&lab, chain).await.unwrap();
        let commits = take_commits(&lab);
        assert_eq!(commits.len(), 5, "{mode}");
        assert_eq!(conditions(&commits[4]), conditions(&commits[2]), "{mode}");
        assert_eq!(hits(&lab).await, 2, "{mode}");
    }
}

#[tokio::test]
async fn a_restart_keeps_the_transaction_of_if_stale() {
    let lab = lost_race(Mode::ClaimFirst).await;
    let newer = json!({ "id": "order", "version": 2 });
    lab.seed("others", [newer]).await.unwrap();
    let mut first = update("attribute_exists(id)");
    first.extend(outdated("others").writes().iter().cloned());
    let chain = first
        .or_else(create())
        .if_stale(Transaction::new().write(page().increment("hits", 100)));
    commit(&lab, chain).await.unwrap();
    assert_eq!(hits(&lab).await, 101);
}

#[tokio::test]
async fn the_put_has_one_pair_of_parentheses_and_only_the_placeholders_that_it_uses() {
    let (name, value) = (json!({ "#n": "day" }), json!({ ":day": { "N": "2" } }));
    for (condition, opposite, names, values) in [
        ("#n = :day", "NOT (#n = :day)", &name, &value),
        ("(#n = :day)", "NOT (#n = :day)", &name, &value),
        (
            "(a = :day) OR (b = :day)",
            "NOT ((a = :day) OR (b = :day))",
            &Value::Null,
            &value,
        ),
        (
            "attribute_exists(#n)",
            "NOT (attribute_exists(#n))",
            &name,
            &Value::Null,
        ),
    ] {
        let lab = start(Mode::ClaimFirst).await;
        let update = lab.client().update_item().table_name("items");
        let update = (update.key("id", text("page")))
            .update_expression("SET #n = :day, #hits = :hits")
            .condition_expression(condition)
            .expression_attribute_names("#n", "day")
            .expression_attribute_names("#hits", "hits")
            .expression_attribute_values(":day", number(2))
            .expression_attribute_values(":hits", number(7));
        let first = Transaction::new().write(update).returning(String::new());
        let count = || first.or_else(create().returning(String::new()));
        run(&lab, "k", count).await.unwrap();
        let sent = lab.wire().take_sent().pop().unwrap().body;
        let put = &sent["TransactItems"][1]["Put"];
        assert_eq!(put["ConditionExpression"], opposite);
        assert_eq!(&put["ExpressionAttributeNames"], names);
        assert_eq!(&put["ExpressionAttributeValues"], values);
    }
}

#[tokio::test]
async fn the_put_overwrites_an_item_only_while_the_condition_is_false() {
    for (condition, expected) in [
        ("attribute_exists(hits)", 2),
        ("attribute_exists(id) AND attribute_exists(hits)", 2),
        ("attribute_exists(id) AND attribute_exists(absent)", 1),
        ("attribute_exists(absent)", 1),
        ("attribute_exists(id) AND hits >= :one", 2),
        ("attribute_exists(id) AND hits > :one", 1),
    ] {
        let lab = lost_race(Mode::ClaimFirst).await;
        let count = || update(condition).returning(String::new());
        let count = || count().or_else(create().returning(String::new()));
        run(&lab, "k", count).await.unwrap();
        assert_eq!(hits(&lab).await, expected, "{condition}");
    }
}

#[cfg(feature = "outbox")]
#[tokio::test]
async fn each_message_sends_only_what_its_committed_transaction_sends() {
    const QUEUE: &str = "https://sqs.example/1/hits";
    for (mode, lab) in sandboxes().await {
        let outbox = lab.outbox().queue("hits", QUEUE);
        let idempotency = lab.idempotency().outbox(outbox).build().unwrap();
        let deadline = lab.now() + Duration::from_secs(30);
        let call = async |key: u32| {
            let updated = update("attribute_exists(id)").send("hits", "updated");
            let work = async |_| Ok(updated.or_else(create().send("hits", "created")));
            let done = idempotency.run(key.to_string(), &(), deadline, work).await;
            done.unwrap();
        };
        join_all((0..10).map(call)).await;
        lab.relay().await.unwrap();
        let mut sent: Vec<String> = lab.sent(QUEUE).unwrap();
        sent.sort();
        assert_eq!(sent[0], "created", "{mode}");
        assert_eq!(sent[1..], ["updated"; 9], "{mode}");
        assert_eq!(hits(&lab).await, 10, "{mode}");
    }
}
