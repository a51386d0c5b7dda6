//! Habits of an old function that a conversion can get wrong, and the programs of `docs/jobs.md`.
//! Each test shows the result of the mistake, and that of the page's remedy.

mod calls;
mod conditions;
mod contacts;
mod customers;
mod differences;
mod guests;
mod jobs;
mod loops;
mod queues;
mod random_ids;
mod releases;
mod rounds;
mod sums;
mod triggers;
mod versions;
mod waiting;

use aws_sdk_dynamodb::operation::get_item::builders::GetItemFluentBuilder;
use aws_sdk_dynamodb::operation::put_item::builders::PutItemFluentBuilder;
use lambda_idempotency::{HandlerError, Idempotency, Key, Message, Outcome, SqsService};
use lambda_idempotency::{Transaction, Update};
use lambda_idempotency_testing::{Calls, Queue, Sandbox, SqsMessage, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::bank::{Bank, Rules};
use crate::support::text;

/// The function's own queue.
const JOBS: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/jobs";

type Handled = Result<Transaction, HandlerError>;

#[derive(Deserialize, Serialize)]
struct Job {
    id: String,
    round: u32,
    cents: u64,
}

/// Returns a new message for a job of 100 cents.
fn job(id: &str) -> SqsMessage {
    sqs::json(&json!({ "id": id, "round": 0, "cents": 100 }))
}

/// Returns a message that has an id of its own, next to that of its job.
fn request_for(id: &str, request_id: &str, cents: u64) -> SqsMessage {
    sqs::json(&json!({ "id": id, "request_id": request_id, "round": 0, "cents": cents }))
}

fn by_request() -> Key {
    Key::body("/request_id").unwrap()
}

fn by_id() -> Key {
    Key::body("/id").unwrap()
}

async fn start() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder().table("jobs", ["id"]);
    let tables = tables.table("wallets", ["id"]).table("shows", ["id"]);
    let tables = tables.table("reports", ["id"]).table("items", ["id"]);
    let tables = tables
        .table("customers", ["id"])
        .index("customers", "by_number", ["number"]);
    tables.real_time().start_embedded().await
}

fn idempotency(sandbox: &Sandbox) -> Idempotency {
    let outbox = sandbox.outbox().queue("jobs", JOBS);
    let builder = sandbox.idempotency().strict_steps().outbox(outbox);
    builder.build().unwrap()
}

fn function<F: Future<Output = Handled> + Send + 'static>(
    sandbox: &Sandbox,
    key: Key,
    handle: impl Fn(Sandbox, Message<Job>) -> F + Send + Sync + 'static,
) -> SqsService<Job> {
    let (idempotency, sandbox) = (idempotency(sandbox), sandbox.clone());
    let service = idempotency.sqs(move |message| handle(sandbox.clone(), message));
    service.key(key).concurrency(1)
}

/// Commits writes in the middle of a handler.
async fn run(
    sandbox: &Sandbox,
    message: &Message<Job>,
    name: &str,
    writes: Transaction,
) -> Result<(), HandlerError> {
    let (key, deadline) = (message.downstream_key(name), message.deadline());
    idempotency(sandbox)
        .run(key, &(), deadline, async |_| Ok(writes))
        .await?;
    Ok(())
}

/// Calls another service. With an empty key, every call takes effect.
async fn call(sandbox: &Sandbox, key: &str, description: &str) -> std::io::Result<String> {
    sandbox
        .provider()
        .call("api", key, description.to_owned())
        .await
}

/// Returns the descriptions of the calls that have taken effect.
fn calls(sandbox: &Sandbox) -> Vec<String> {
    sandbox.provider().answers("api")
}

/// Stands for a service whose first request times out.
fn time_out_once(sandbox: &Sandbox) -> std::io::Result<()> {
    sandbox
        .fake::<Calls>()
        .record_and_time_out_once("request", "")
}

fn get_item(sandbox: &Sandbox, table: &str, id: &str) -> GetItemFluentBuilder {
    let get = sandbox.client().get_item().table_name(table);
    get.key("id", text(id)).consistent_read(true)
}

fn put_item(sandbox: &Sandbox, table: &str, id: &str) -> PutItemFluentBuilder {
    sandbox
        .client()
        .put_item()
        .table_name(table)
        .item("id", text(id))
}

fn credit(cents: u64) -> Update {
    let wallet = Update::of("wallets").key("id", "w-1");
    wallet.add("cents :cents").value(":cents", cents)
}

async fn credited(sandbox: &Sandbox) -> Result<u64, TestError> {
    let wallets = sandbox.items::<Value>("wallets").await?;
    Ok(wallets.iter().filter_map(|one| one["cents"].as_u64()).sum())
}

async fn charge(sandbox: &Sandbox, message: &Message<Job>) -> Result<String, HandlerError> {
    let bank = Bank::of(sandbox).client(Rules::All);
    let charge = |key| bank.charge(message.body.cents, key);
    message.step("charge", charge).await
}

/// Delivers these messages, and those that the function sends to itself, until each is done or a
/// dead letter. Returns the outcome of each receive.
async fn drain(
    sandbox: &Sandbox,
    service: &SqsService<Job>,
    messages: &[SqsMessage],
) -> Vec<Outcome> {
    let (mut queue, mut outcomes) = (Queue::new(), Vec::new());
    queue.send(messages);
    while !queue.is_empty() {
        let sent_before = sandbox.sent_to(JOBS).len();
        for batch in queue.drain(sandbox, service).await {
            outcomes.extend(batch.outcomes().into_iter().flatten());
        }
        queue.send(&sandbox.sent_to(JOBS)[sent_before..]);
    }
    outcomes
}
