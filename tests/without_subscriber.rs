//! Functions that log through `log`. `tracing` passes its lines on only in a process that has never had a subscriber.

#![cfg(feature = "sqs")]

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use lambda_idempotency::{HandlerError, Key, Message, Transaction};
use lambda_idempotency_testing::{Sandbox, sqs};
use log::{Level, LevelFilter, Log, Metadata, Record};
use serde_json::{Value, json};

struct Lines(Mutex<Vec<(Level, String)>>);

impl Lines {
    fn take(&self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Log for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("lambda_idempotency::")
    }

    fn log(&self, record: &Record<'_>) {
        if self.enabled(record.metadata()) {
            let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            lines.push((record.level(), record.args().to_string()));
        }
    }

    fn flush(&self) {}
}

async fn handle(message: Message<Value>) -> Result<Transaction, HandlerError> {
    match message.body.get("fails") {
        Some(_) => Err("the provider is down".into()),
        None => Ok(Transaction::new()),
    }
}

#[tokio::test]
async fn a_subscriber_is_asked_for_once_and_a_failure_names_its_message() {
    static LINES: Lines = Lines(Mutex::new(Vec::new()));
    log::set_logger(&LINES).unwrap();
    log::set_max_level(LevelFilter::Warn);
    for log_keys in [false, true] {
        let lab = Sandbox::builder().start().await.unwrap();
        let builder = lab.idempotency().consumer("pay").log_keys(log_keys);
        let key = Key::body("/id").unwrap();
        let service = builder.build().unwrap().sqs(handle).key(key);
        let messages = [
            sqs::json(&json!({"id": "p-1"})).with_id("m-1"),
            sqs::json(&json!({"id": "p-2", "fails": true})).with_id("m-2"),
        ];
        let batch = sqs::batch(messages.map(|message| message.record(1)));
        let context = sqs::context(lab.now() + Duration::from_mins(1));
        service.process(batch, &context).await.unwrap();
        let mut lines = LINES.take();
        if !log_keys {
            let (_, first) = lines.remove(0);
            assert!(first.contains("no `tracing` subscriber"), "{first}");
        }
        let [(Level::Warn, line)] = &*lines else {
            panic!("{lines:?}");
        };
        assert!(line.contains("m-2"), "{line}");
        assert_eq!(line.contains("pay#p-2"), log_keys, "{line}");
    }
}
