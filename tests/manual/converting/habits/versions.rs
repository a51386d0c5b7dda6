//! Plays one story with an old function and with its conversions.

use aws_lambda_events::sqs::SqsEvent;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use lambda_idempotency::{Key, Message, SqsService};
use lambda_idempotency_testing::{Fault, Request, Sandbox, SqsMessage, TestError};
use lambda_runtime::LambdaEvent;
use serde_json::{Value, json};

use super::{Handled, JOBS, Job, by_id, calls, function, start};
use crate::converting::comparison::items;

pub type Sent = Result<(), TestError>;

/// Returns the Lambda function that calls `old` for each message of its event.
pub fn in_a_loop(
    old: impl AsyncFn(Sandbox, Job) -> Sent,
) -> impl AsyncFn(&Sandbox, LambdaEvent<SqsEvent>) -> Sent {
    async move |sandbox, event| {
        for record in event.payload.records {
            let job = serde_json::from_str(&record.body.unwrap_or_default())?;
            old(sandbox.clone(), job).await?;
        }
        Ok(())
    }
}

/// Lists the items of a table, the calls and the sent messages for `compare`.
pub fn effects(
    table: &str,
    without: &[&str],
) -> impl AsyncFn(&Sandbox) -> Result<Value, TestError> {
    async move |sandbox| {
        let items = items(sandbox, table, without).await?;
        Ok(json!([items, calls(sandbox), sandbox.sent::<Value>(JOBS)?]))
    }
}

/// One version of a function, with its own sandbox.
pub struct Version {
    pub sandbox: Sandbox,
    code: Code,
}

enum Code {
    Old(Box<dyn Fn(Sandbox, Job) -> LocalBoxFuture<'static, Sent>>),
    Converted(Box<SqsService<Job>>),
}

pub async fn old<F>(handle: impl Fn(Sandbox, Job) -> F + 'static) -> Version
where
    F: Future<Output = Sent> + 'static,
{
    let sandbox = start().await.unwrap();
    let code = Code::Old(Box::new(move |sandbox, job| {
        handle(sandbox, job).boxed_local()
    }));
    Version { sandbox, code }
}

/// The key is the job's id.
pub async fn converted<F>(
    handle: impl Fn(Sandbox, Message<Job>) -> F + Send + Sync + 'static,
) -> Version
where
    F: Future<Output = Handled> + Send + 'static,
{
    converted_with(by_id(), handle).await
}

pub async fn converted_with<F>(
    key: Key,
    handle: impl Fn(Sandbox, Message<Job>) -> F + Send + Sync + 'static,
) -> Version
where
    F: Future<Output = Handled> + Send + 'static,
{
    let sandbox = start().await.unwrap();
    let code = Code::Converted(Box::new(function(&sandbox, key, handle)));
    Version { sandbox, code }
}

impl Version {
    /// Delivers a message once, and returns whether it is done.
    pub async fn finishes(&self, message: &SqsMessage) -> bool {
        match &self.code {
            Code::Old(handle) => {
                let job = serde_json::from_str(message.body()).unwrap();
                handle(self.sandbox.clone(), job).await.is_ok()
            }
            Code::Converted(service) => {
                let delivered = self.sandbox.deliver(service, [message]).await;
                delivered.coming_back().is_empty()
            }
        }
    }

    /// Delivers a message twice. The first time, DynamoDB refuses the first put or commit.
    pub async fn finish_after_a_failed_write(&self, message: &SqsMessage) {
        let denied = Fault::code("AccessDeniedException");
        match self.code {
            Code::Old(_) => self.sandbox.fail("PutItem", denied),
            Code::Converted(_) => self.sandbox.fail(Request::Commit, denied),
        }
        assert!(!self.finishes(message).await);
        assert!(self.finishes(message).await);
    }
}
