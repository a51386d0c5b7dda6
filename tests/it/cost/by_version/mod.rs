//! `Claim::ByVersion`. V1 to V4 are the invariants in docs/design.md.

mod refusals;
mod sources;
mod writes;

use std::time::Duration;

use aws_sdk_dynamodb::types::Delete;
use lambda_idempotency::{
    Claim, Idempotency, Message, Outcome, Reason, SqsService, Transaction, Update, Write,
};
use lambda_idempotency_testing::{Sandbox, sqs};
use lambda_runtime::Context;
use serde_json::{Value, json};

use crate::support::{install_logs, number, text};

const ITEMS: &str = "items";
const OLDER: &str = "attribute_not_exists(version) OR version < :version";
const STALE: Option<Reason> = Some(Reason::Stale);

/// A handler of a message whose body is a version.
type Handle = fn(u32) -> Transaction;

async fn start() -> Sandbox {
    install_logs();
    let lab = Sandbox::builder().table(ITEMS, ["id"]);
    lab.start_embedded().await.unwrap()
}

fn idempotency(lab: &Sandbox) -> Idempotency {
    lab.idempotency().claim(Claim::ByVersion).build().unwrap()
}

fn service(lab: &Sandbox, handle: Handle) -> SqsService<u32> {
    idempotency(lab).sqs(move |message: Message<u32>| async move { Ok(handle(message.body)) })
}

/// Delivers a message that has to be completed, and returns the reason.
async fn complete(lab: &Sandbox, handle: Handle, version: u32) -> Option<Reason> {
    let message = sqs::json(&version);
    let delivered = lab.deliver(&service(lab, handle), [&message]).await;
    delivered.assert_all(Outcome::Completed);
    delivered.reports()[0].reason
}

/// Returns the context of an invocation that has 30 seconds.
fn context(lab: &Sandbox) -> Context {
    sqs::context(lab.now() + Duration::from_secs(30))
}

async fn items(lab: &Sandbox) -> Value {
    let mut items: Vec<Value> = lab.items(ITEMS).await.unwrap();
    items.sort_by_key(|item| item["id"].to_string());
    items.into()
}

fn copy_at(version: u32) -> Value {
    json!({ "id": "copy", "version": version })
}

fn put(version: u32) -> Transaction {
    Transaction::new().put_if_newer(ITEMS, copy_at(version), "version")
}

/// Stores the version if the condition holds, which is a version guard.
fn update_if(condition: &str, version: u32) -> Transaction {
    let update = Update::of(ITEMS)
        .key("id", "copy")
        .set("version = :version");
    let update = update.when(condition).value(":version", version);
    Transaction::new().write(update.stale_if_condition_fails())
}

fn delete(version: u32) -> Transaction {
    let delete = Delete::builder()
        .table_name(ITEMS)
        .key("id", text("copy"))
        .condition_expression(OLDER)
        .expression_attribute_values(":version", number(version.into()));
    Transaction::new().write(Write::from(delete.build().unwrap()).stale_if_condition_fails())
}

fn count() -> Update {
    let counter = Update::of(ITEMS).key("id", "counter");
    counter.add("changes :one").value(":one", 1)
}
