//! A sandbox with three queues, and functions that send to them.

use std::time::Duration;

use lambda_idempotency::{IdempotencyBuilder, Message, Outcome, SqsService, Transaction, Update};
use lambda_idempotency_testing::wire::Sent;
use lambda_idempotency_testing::{Fault, Mode, Request, Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};

pub const MAIL: &str = "https://sqs.example/1/mail";
pub const SHIPPING: &str = "https://sqs.example/1/shipping";
pub const FIFO: &str = "https://sqs.example/1/ledger.fifo";

pub const SEND: &str = "SendMessageBatch";
pub const REMOVE: &str = "BatchWriteItem";
pub const SHRINK: &str = "UpdateItem";

pub const SECOND: Duration = Duration::from_secs(1);

pub type Tested = Result<(), TestError>;

pub async fn start() -> Sandbox {
    start_in(Mode::AtCommit).await
}

pub async fn start_in(mode: Mode) -> Sandbox {
    crate::logs::install();
    let lab = Sandbox::builder().table("items", ["id"]).mode(mode);
    lab.start().await.unwrap()
}

pub fn builder(lab: &Sandbox) -> IdempotencyBuilder {
    let outbox = lab.outbox().queue("mail", MAIL).queue("shipping", SHIPPING);
    lab.idempotency().outbox(outbox.queue("fifo", FIFO))
}

/// A handler of a message whose body is a number.
pub type Handle = fn(u32) -> Transaction;

pub fn service(builder: IdempotencyBuilder, handle: Handle) -> SqsService<u32> {
    let handler = move |message: Message<u32>| async move { Ok(handle(message.body)) };
    builder.build().unwrap().sqs(handler)
}

pub fn shop(lab: &Sandbox, handle: Handle) -> SqsService<u32> {
    service(builder(lab), handle)
}

pub fn store(order: u32) -> Transaction {
    Transaction::new().put("items", json!({ "id": order.to_string() }))
}

pub fn place(order: u32) -> Transaction {
    store(order).send("shipping", order)
}

/// Ships if the stock lasts, and otherwise sends a mail.
pub fn reserve(order: u32) -> Transaction {
    let take = Update::of("items")
        .key("id", "stock")
        .set("units = units - :one");
    let take = take.when("units >= :one").value(":one", 1);
    let sorry = Transaction::new().send("mail", order);
    Transaction::new()
        .write(take)
        .send("shipping", order)
        .or_else(sorry)
}

pub async fn stock(lab: &Sandbox, units: u32) -> Tested {
    lab.seed("items", [json!({ "id": "stock", "units": units })])
        .await
}

pub fn orders(count: u32) -> Vec<SqsMessage> {
    (1..=count).map(|order| sqs::json(&order)).collect()
}

/// Delivers a batch that has to be completed, and returns its requests.
pub async fn complete(lab: &Sandbox, service: &SqsService<u32>, count: u32) -> Vec<Sent> {
    let batch = sqs::batch(orders(count).iter().map(|order| order.record(1)));
    lab.wire().take_sent();
    let context = sqs::context(lab.now() + 30 * SECOND);
    let response = service.process(batch, &context).await.unwrap();
    assert_eq!(response.batch_item_failures, []);
    assert_eq!(lab.wire().unused_faults(), 0);
    lab.wire().take_sent()
}

/// Commits the messages of one order while all queues are down.
pub async fn leave(lab: &Sandbox, handle: Handle) {
    lab.wire().always(SEND, Fault::Refused);
    lab.deliver(&shop(lab, handle), &orders(1))
        .await
        .assert_all(Outcome::Completed);
    lab.wire().heal();
}

/// Returns the operations of the outbox among these requests.
pub fn operations(requests: &[Sent]) -> Vec<&str> {
    let of_outbox = requests
        .iter()
        .filter(|sent| sent.request == Request::Outbox);
    of_outbox.map(|sent| sent.operation.as_str()).collect()
}

/// Returns the bodies of all copies in a queue, separated by spaces.
pub fn copies(lab: &Sandbox, url: &str) -> String {
    let copies = lab.sent_to(url);
    Vec::from_iter(copies.iter().map(SqsMessage::body)).join(" ")
}

/// Returns a valid id of a row.
pub fn id_of(number: usize) -> String {
    format!("{number:032x}-0")
}

pub async fn rows(lab: &Sandbox) -> Vec<Value> {
    lab.items(Sandbox::OUTBOX_TABLE).await.unwrap()
}

pub fn denied_by_sqs() -> Fault {
    Fault::Answer(
        403,
        serde_json::json!({ "__type": "AccessDenied", "message": "injected" }),
    )
}

pub fn denied() -> Fault {
    Fault::code("AccessDeniedException")
}

#[track_caller]
pub fn assert_says(text: impl ToString, parts: &[&str]) {
    let text = text.to_string();
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text:?}");
    }
}
