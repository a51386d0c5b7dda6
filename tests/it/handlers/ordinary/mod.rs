//! Small programs that are right. Each has to write what it returns, once, and nothing may be logged above `INFO`.
//!
//! Every message comes three times: the function crashes before its commit, runs to its end, and gets a duplicate.

mod calls;
mod conditions;
mod keys;
mod writes;

use std::time::Duration;

use lambda_idempotency::{HandlerError, Idempotency, SqsService, Transaction, Update};
use lambda_idempotency_testing::{Request, Sandbox, SqsMessage, sqs};
use serde_json::{Value, json};
use tracing::Level;

use crate::support::Logs;

const ITEMS: &str = "items";

type Handled = Result<Transaction, HandlerError>;

/// A table with the key `id`, and the log of the function that writes to it.
struct Shop {
    lab: Sandbox,
    logs: Logs,
}

impl Shop {
    async fn empty() -> Self {
        Self::with(json!([])).await
    }

    async fn with(items: Value) -> Self {
        let logs = Logs::listen();
        let lab = Sandbox::builder()
            .table(ITEMS, ["id"])
            .start_embedded()
            .await
            .unwrap();
        lab.seed(ITEMS, items.as_array().unwrap()).await.unwrap();
        Self { lab, logs }
    }

    fn plain(&self) -> Idempotency {
        self.lab.idempotency().build().unwrap()
    }

    fn with_steps(&self) -> Idempotency {
        self.lab.idempotency().strict_steps().build().unwrap()
    }

    async fn receive<B: Send + 'static>(&self, service: &SqsService<B>, body: Value) {
        self.receive_message(service, sqs::json(&body)).await;
    }

    async fn receive_message<B: Send + 'static>(
        &self,
        service: &SqsService<B>,
        message: SqsMessage,
    ) {
        self.lab.crash_before(Request::Commit);
        assert!(self.lab.deliver(service, [&message]).await.has_crashed());
        self.lab.advance(Duration::from_mins(10));
        for _ in 0..2 {
            self.deliver_once(service, &message).await;
        }
    }

    /// Delivers a message without a fault, and asserts that it is acknowledged.
    async fn deliver_once<B: Send + 'static>(&self, service: &SqsService<B>, message: &SqsMessage) {
        let end = self.lab.deliver(service, [message]).await;
        assert!(end.coming_back().is_empty(), "{:?}", end.reports());
    }

    /// Asserts the items, in the order of their ids, and a quiet log.
    async fn expect(self, expected: Value) {
        let mut items: Vec<Value> = self.lab.items(ITEMS).await.unwrap();
        items.sort_by_key(|item| item["id"].to_string());
        assert_eq!(Value::from(items), expected);
        let is_quiet = self.logs.levels().iter().all(|level| *level >= Level::INFO);
        assert!(is_quiet, "{}", self.logs.text());
    }
}

fn put(item: impl serde::Serialize) -> Transaction {
    Transaction::new().put(ITEMS, item)
}

fn item(id: &str) -> Update {
    Update::of(ITEMS).key("id", id)
}

fn update(write: impl Into<lambda_idempotency::Write>) -> Transaction {
    Transaction::new().write(write)
}

/// Adds one to the attribute `n` of the item `count`.
fn count() -> Transaction {
    update(item("count").add("n :one").value(":one", 1))
}
