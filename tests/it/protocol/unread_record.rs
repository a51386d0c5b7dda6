//! With `Claim::AtCommit`, a `run` has committed, and its retry fails and can't read the record. The
//! closure's failure then decides nothing, whatever wraps the error of the `run` (I9).

use std::error::Error as _;
use std::fmt;
use std::time::{Duration, SystemTime};

use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{
    Claim, Error, ErrorKind, HandlerError, Idempotency, Key, Message, SqsRetries, Transaction,
    Update,
};
use lambda_idempotency_testing::{Fault, Queue, Request, Sandbox, sqs};
use serde_json::Value;

use crate::support::Lab;

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct Transparent(Error);

type Wrap = fn(Error) -> HandlerError;

/// The first two hide the error of a `run`, but not its source.
const WRAPS: [Wrap; 3] = [
    |error| anyhow::Error::from(error).into(),
    |error| Transparent(error).into(),
    |error| error.into(),
];

/// How the closure fails once its write is applied.
#[derive(Clone, Copy, Debug)]
enum Failure {
    Declined,
    /// A `run` inside the closure meets another payload.
    Mismatch,
    Permanent,
}

/// A handler that withdraws money in a `run`.
#[derive(Clone)]
struct Withdrawal {
    at_commit: Idempotency,
    claiming_first: Idempotency,
    wrap: Wrap,
    failure: Option<Failure>,
}

impl Withdrawal {
    fn new(lab: &Sandbox, wrap: Wrap, failure: Option<Failure>) -> Self {
        Self {
            at_commit: lab.idempotency().claim(Claim::AtCommit).build().unwrap(),
            claiming_first: lab.idempotency().build().unwrap(),
            wrap,
            failure,
        }
    }

    async fn handle(self, deadline: SystemTime) -> Result<(), HandlerError> {
        let work = |_| self.withdraw(deadline);
        let run = self.at_commit.run("withdraw", &(), deadline, work);
        run.await.map(drop).map_err(self.wrap)
    }

    async fn withdraw(&self, deadline: SystemTime) -> Result<Transaction, HandlerError> {
        match self.failure {
            None => {}
            Some(Failure::Declined) => {
                return Err(Reply::new(StatusCode::PAYMENT_REQUIRED, "").into());
            }
            Some(Failure::Permanent) => return Err(HandlerError::permanent("too little money")),
            Some(Failure::Mismatch) => {
                for payload in [1, 2] {
                    let inner = &self.claiming_first;
                    inner
                        .run("quote", &payload, deadline, async |_| Ok(()))
                        .await?;
                }
            }
        }
        let account = Update::of("accounts").key("id", "a");
        Ok(Transaction::new().write(account.increment("withdrawals", 1)))
    }
}

async fn start() -> Sandbox {
    let tables = Sandbox::builder().table("accounts", ["id"]);
    tables.start_embedded().await.unwrap()
}

async fn withdrawals(lab: &Sandbox) -> Value {
    let accounts: Vec<Value> = lab.items("accounts").await.unwrap();
    accounts[0]["withdrawals"].clone()
}

#[tokio::test]
async fn a_client_is_not_rejected_although_its_write_is_applied() {
    let permanent: Wrap = |error| HandlerError::permanent(anyhow::Error::from(error));
    for failure in [Failure::Declined, Failure::Mismatch] {
        for (at, wrap) in WRAPS.into_iter().chain([permanent]).enumerate() {
            let lab = start().await;
            let post = async |failure| {
                let handler = Withdrawal::new(&lab, wrap, failure);
                let service = lab.idempotency().build().unwrap();
                let service = service.http(move |request: HttpRequest<u32>| {
                    handler.clone().handle(request.deadline())
                });
                let service = service.scope(Scope::anonymous());
                let request = http::Request::post("/").header("idempotency-key", "k");
                let response = lab.invoke(service.process(request.body("1").unwrap()));
                response.await.map(|response| response.status().as_u16())
            };
            lab.crash_after(Request::Commit);
            assert_eq!(post(None).await, None);

            lab.advance(Duration::from_mins(1));
            lab.wire().always("GetItem", Fault::Throttled);
            assert_eq!(post(Some(failure)).await, Some(500), "{failure:?}, {at}");
            lab.wire().heal();
            assert_eq!(post(Some(failure)).await, Some(204), "{failure:?}, {at}");
            assert_eq!(withdrawals(&lab).await, 1);
        }
    }
}

#[tokio::test]
async fn a_message_does_not_fail_permanently_although_its_write_is_applied() {
    for (at, wrap) in WRAPS.into_iter().enumerate() {
        let lab = start().await;
        let service = |failure| {
            let handler = Withdrawal::new(&lab, wrap, failure);
            let service = lab.idempotency().build().unwrap();
            let service = service
                .sqs(move |message: Message<u32>| handler.clone().handle(message.deadline()));
            service
                .key(Key::message_id())
                .retries(SqsRetries::new(lab.sqs()))
        };
        let mut queue = Queue::new();
        queue.send(&[sqs::json(&1)]);
        lab.crash_after(Request::Commit);
        queue.poll(&lab, &service(None)).await;

        let failing = service(Some(Failure::Permanent));
        lab.advance(Duration::from_mins(20));
        lab.wire().always("GetItem", Fault::Throttled);
        queue.poll(&lab, &failing).await;
        assert!(queue.dead_letters().is_empty(), "{at}");

        lab.wire().heal();
        lab.advance(Duration::from_mins(20));
        queue.poll(&lab, &failing).await;
        assert!(queue.is_empty() && queue.dead_letters().is_empty(), "{at}");
        assert_eq!(withdrawals(&lab).await, 1);
    }
}

/// Returns the error of a `run` whose closure fails in this way while the record can't be read.
async fn error_after(failure: HandlerError) -> Error {
    let lab = Lab::claiming_at_commit().await;
    lab.wire.always("GetItem", Fault::Throttled);
    let failed = lab
        .run(&lab.idempotency(), &(), || async { Err(failure) })
        .await;
    failed.unwrap_err()
}

#[tokio::test]
async fn the_error_keeps_the_text_and_the_delay_of_the_failure_and_has_no_source() {
    let delay = Duration::from_mins(7);
    let error = error_after(HandlerError::retry_after(delay, "the bank is closed")).await;
    assert_eq!(error.kind(), ErrorKind::Store);
    assert!(error.to_string().contains("the bank is closed"), "{error}");
    assert_eq!(error.retry_after(), Some(delay));
    assert!(error.source().is_none());
}

#[derive(Debug)]
struct Panicking;

impl fmt::Display for Panicking {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        panic!("in `Display`")
    }
}

impl Drop for Panicking {
    fn drop(&mut self) {
        panic!("in `Drop`")
    }
}

impl std::error::Error for Panicking {}

#[tokio::test]
async fn a_failure_that_panics_when_it_is_formatted_or_dropped_is_contained() {
    assert_eq!(error_after(Panicking.into()).await.kind(), ErrorKind::Store);
}
