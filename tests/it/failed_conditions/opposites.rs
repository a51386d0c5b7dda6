//! "Update the item, or else put it" counts every message.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use lambda_idempotency::{Done, ErrorKind, Message, Outcome, Transaction, Update};
use lambda_idempotency_testing::{Fault, Mode, Sandbox, sqs};
use serde_json::{Value, json};

use crate::support::{COMMIT, install_logs, number, text};

async fn start(mode: Mode) -> Sandbox {
    install_logs();
    let lab = Sandbox::builder().table("items", ["id"]).mode(mode);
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

async fn hits(lab: &Sandbox) -> Value {
    lab.items::<Value>("items").await.unwrap()[0]["hits"].take()
}

/// Makes the next commit fail at the condition of its first write.
fn refuse(lab: &Sandbox) {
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
async fn sandboxes() -> Vec<(Mode, Sandbox)> {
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
async fn an_item_that_is_deleted_again_fails_the_message_until_its_retry() {
    for mode in Mode::ALL {
        let lab = start(mode).await;
        refuse(&lab);
        refuse(&lab);
        let error = run(&lab, "k", count).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Condition, "{mode}: {error}");
        let done = run(&lab, "k", count).await.unwrap();
        assert_eq!(done, Done::Completed("created".to_owned()), "{mode}");
    }
}

#[tokio::test]
async fn ten_visits_on_a_new_day_count_ten() {
    let visit = || {
        let update = Update::of("items").key("id", "page").increment("hits", 1);
        let update = update.when("period = :today").value(":today", "Tuesday");
        let first = json!({ "id": "page", "period": "Tuesday", "hits": 1 });
        let first = Transaction::new().put("items", first);
        let update = Transaction::new().write(update).returning(String::new());
        update.or_else(first.returning(String::new()))
    };
    for (mode, lab) in sandboxes().await {
        let yesterday = json!({ "id": "page", "period": "Monday", "hits": 500 });
        lab.seed("items", [yesterday]).await.unwrap();
        let call = async |key: u32| run(&lab, &key.to_string(), visit).await.unwrap();
        join_all((0..10).map(call)).await;
        assert_eq!(hits(&lab).await, 10, "{mode}");
    }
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
