//! Mistakes that people make, planted behind each source. A call without options finds each.

mod beside_others;
mod handler;

use std::sync::Arc;

use http::{Request, StatusCode};
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Claim, Done, Event, Idempotency, Message};
use lambda_idempotency_testing::{Cases, Gap, Sandbox, Stream, TestError, sqs};
use lambda_runtime::{LambdaEvent, service_fn};
use serde_json::json;
use tokio::sync::Mutex;

use self::handler::Mistake::{self, *};
use self::handler::{Function, Payment, books_are_right};

use crate::boxed::RunBoxed as _;

const CRASH: &str = "the function crashes before";
const DENIED: &str = "is denied";
const COPY: &str = "sends the message again before the retry";
const REVERSED: &str = "in reverse order";
const APART: &str = "in separate environments";
const NO_FAULT: &str = "no fault";

/// The mistakes that fit every source, and words of the case that finds each.
const EVERYWHERE: [(Mistake, &str); 22] = [
    (RandomKey, CRASH),
    (NewKeyAfterTimeout, NO_FAULT),
    (TimeInKey, CRASH),
    (DeadlineInKey, CRASH),
    (InstanceInKey, CRASH),
    (StepIgnoresItsKey, "(step)"),
    (NoKeyBehindSlowCall, "in delivery 2"),
    (ParametersChangeUnderOneKey, CRASH),
    (AccountAsKey, NO_FAULT),
    (RefundAndRetryUnderOneKey, DENIED),
    (OwnIncrement, CRASH),
    (RandomItemId, CRASH),
    (ReadThenPut, NO_FAULT),
    (CheckCallMark, CRASH),
    (MarkBeforeWork, CRASH),
    (MarkInCacheBeforeCall, "crashes after a call of \"mark\""),
    (MarkInMemoryBeforeWork, DENIED),
    (DeduplicateInMemory, CRASH),
    (LockItemWithoutExpiry, CRASH),
    (LockGuard, CRASH),
    (WriteErrorIgnored, DENIED),
    (ReadErrorIsNoItem, DENIED),
];

struct Planted {
    mistake: Mistake,
    lab: Sandbox,
    payments: Vec<Payment>,
}

impl Planted {
    async fn new(mistake: Mistake) -> Result<Self, TestError> {
        let lab = Sandbox::builder().table("books", ["id"]).start().await?;
        lab.seed("books", [json!({ "id": "account", "amount": 0 })])
            .await?;
        let amounts: &[u64] = match mistake {
            Correct | AccountAsKey | ReadThenPut | ReadThenPutOneByOne | NoKeyWhenOvertaken
            | LastWriteWins => &[1, 10],
            _ => &[1],
        };
        let payments = amounts.iter().map(|&amount| Payment {
            id: format!("p-{amount}"),
            amount,
        });
        Ok(Self {
            mistake,
            lab,
            payments: payments.collect(),
        })
    }

    fn set_up(&self, lab: &Sandbox) -> Result<(Idempotency, Function), TestError> {
        let idempotency = lab
            .idempotency()
            .claim(Claim::First)
            .strict_steps()
            .build()?;
        Ok((idempotency, Function::new(lab, self.mistake)))
    }

    async fn queue(self, is_fifo: bool) -> Result<Cases, TestError> {
        let messages = self.payments.iter().map(|payment| match is_fifo {
            true => sqs::json(payment).fifo(&payment.id),
            false => sqs::json(payment),
        });
        let wire = |lab| {
            let (idempotency, function) = self.set_up(&lab)?;
            let handler = move |message: Message<Payment>| function.clone().handle(message);
            let service = idempotency.sqs(handler).key_by(id);
            Ok(match self.mistake {
                ReadThenPutOneByOne => service.concurrency(1),
                SkipRedeliveryByRule => {
                    service.skip_if(|delivery| delivery.receive_count() > Some(1))
                }
                _ => service,
            })
        };
        let invariant = |lab| books_are_right(lab, &self.payments);
        self.lab
            .every_fault()
            .run_boxed(wire, &messages.collect::<Vec<_>>(), invariant)
            .await
    }

    async fn stream(self) -> Result<Cases, TestError> {
        let mut stream = Stream::kinesis("payments", self.lab.clock());
        if self.mistake != MappingIgnoresFailures {
            stream = stream.partial_responses();
        }
        if self.mistake == ReadThenPutOneByOne {
            stream = stream.shards(64);
        }
        for payment in &self.payments {
            stream.put(&payment.id, payment);
        }
        let wire = |lab| {
            let (idempotency, function) = self.set_up(&lab)?;
            let handler =
                move |record: Message<Payment, KinesisRecord>| function.clone().handle(record);
            Ok(idempotency
                .kinesis(handler)
                .key_by(id)
                .fingerprint_body()
                .partial_responses())
        };
        let invariant = |lab| books_are_right(lab, &self.payments);
        self.lab
            .every_fault()
            .accept(Gap::OneShard)
            .run_stream(wire, &stream, invariant)
            .await
    }

    async fn events(self) -> Result<Cases, TestError> {
        let events = self.payments.iter().map(|payment| {
            let event = sqs::json(payment).event_bridge(&payment.id);
            serde_json::from_str::<serde_json::Value>(event.body()).unwrap()
        });
        let wire = |lab| {
            let (idempotency, function) = self.set_up(&lab)?;
            let handler = move |event: Message<Payment, Event>| function.clone().handle(event);
            Ok(idempotency.event(handler).key_by(id))
        };
        let invariant = |lab| books_are_right(lab, &self.payments);
        self.lab
            .events_under_every_fault(wire, events, invariant)
            .await
    }

    async fn http(self) -> Result<Cases, TestError> {
        let requests = self.payments.iter().map(|payment| {
            let request = Request::post("/").header("idempotency-key", &payment.id);
            request.body(json!(payment).to_string()).unwrap()
        });
        let mistake = self.mistake;
        let wire = |lab| {
            let (idempotency, function) = self.set_up(&lab)?;
            let handler = move |request: HttpRequest<Payment>| {
                let paid = function.clone().handle(request);
                async move {
                    paid.await.map_err(|error| match mistake {
                        ErrorIsBadRequest => Reply::new(StatusCode::BAD_REQUEST, "").into(),
                        _ => error,
                    })
                }
            };
            Ok(idempotency.http(handler).scope(Scope::anonymous()))
        };
        let invariant = |lab| books_are_right(lab, &self.payments);
        self.lab
            .requests_under_every_fault(wire, requests, invariant)
            .await
    }

    async fn run(self) -> Result<Cases, TestError> {
        let mistake = self.mistake;
        let wire = |lab| {
            let environment = self.set_up(&lab)?;
            let lock = Arc::new(Mutex::new(()));
            Ok(service_fn(move |event| {
                let lock = if mistake == ReadThenPutOneByOne {
                    lock.clone()
                } else {
                    Arc::default()
                };
                let work = call_run(environment.clone(), mistake, event);
                async move {
                    let _guard = lock.lock().await;
                    work.await
                }
            }))
        };
        let invariant = |lab| books_are_right(lab, &self.payments);
        self.lab
            .events_under_every_fault(wire, &self.payments, invariant)
            .await
    }
}

fn id(payment: &Payment) -> String {
    payment.id.clone()
}

async fn call_run(
    (idempotency, function): (Idempotency, Function),
    mistake: Mistake,
    event: LambdaEvent<Payment>,
) -> Result<(), TestError> {
    let payment = &event.payload;
    let work = async |attempt| function.pay(&attempt, payment).await;
    let done = idempotency.run(id(payment), payment, event.context.deadline(), work);
    match (done.await, mistake) {
        (Ok(Done::Completed(())), CallOnlyIfCompleted) => {
            function.charge(id(payment), payment).unwrap()
        }
        (Err(error), InProgressIsDone) if error.is_in_progress() => {}
        (Ok(_), _) | (_, ErrorOfRunIgnored) => {}
        (Err(error), _) => return Err(error.into()),
    }
    Ok(())
}

/// Checks that the handler passes as it is, and fails with each mistake.
async fn finds_all(
    source: impl AsyncFn(Planted) -> Result<Cases, TestError>,
    more: &[(Mistake, &str)],
) -> Result<(), TestError> {
    let cases = source(Planted::new(Correct).await?).await?;
    assert_eq!((cases.left_out, cases.not_sent_again), (0, 0));
    let mut missed = String::new();
    for (mistake, words) in EVERYWHERE.iter().chain(more) {
        let end = source(Planted::new(*mistake).await?).await;
        let end = end.map_or_else(|error| error.to_string(), |cases| cases.to_string());
        let (case, problem) = end.split_once('\n').unwrap_or_default();
        let is_found = problem.starts_with("the invariant is broken")
            || problem.starts_with("messages were not done");
        if !(is_found && case.contains(words)) {
            missed += &format!("{mistake:?}: {end}\n");
        }
    }
    assert!(missed.is_empty(), "{missed}");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_mistake_behind_a_queue_is_found() -> Result<(), TestError> {
    let more = [
        (MessageIdAsKey, COPY),
        (LastWriteWins, REVERSED),
        (SkipRedelivery, CRASH),
        (SkipRedeliveryByRule, CRASH),
        (SentTimeAsKey, COPY),
        (RealSecondsInKey, "(step)"),
        (ReadThenPutOneByOne, APART),
        (NoKeyInRecovery, "(commit); in delivery 2"),
        (NoKeyWhenOvertaken, REVERSED),
        (NoKeyOnSecondReceive, "from the second receive on"),
        (OwnIncrementInRecovery, "(commit); in delivery 2"),
    ];
    finds_all(async |planted| planted.queue(false).await, &more).await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_mistake_behind_a_fifo_queue_is_found() -> Result<(), TestError> {
    let more = [
        (LastWriteWins, REVERSED),
        (SkipRedelivery, CRASH),
        (ReadThenPutOneByOne, APART),
    ];
    finds_all(async |planted| planted.queue(true).await, &more).await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_mistake_behind_a_stream_is_found() -> Result<(), TestError> {
    finds_all(
        Planted::stream,
        &[
            (ReadThenPutOneByOne, APART),
            (MappingIgnoresFailures, "the retry comes at once"),
        ],
    )
    .await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_mistake_in_a_handler_of_events_is_found() -> Result<(), TestError> {
    finds_all(
        Planted::events,
        &[(MessageIdAsKey, COPY), (LastWriteWins, CRASH)],
    )
    .await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_mistake_in_an_http_handler_is_found() -> Result<(), TestError> {
    finds_all(
        Planted::http,
        &[(ErrorIsBadRequest, DENIED), (LastWriteWins, CRASH)],
    )
    .await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_mistake_around_run_is_found() -> Result<(), TestError> {
    let more = [
        (ReadThenPutOneByOne, APART),
        (InProgressIsDone, "the retry comes at once"),
        (ErrorOfRunIgnored, "the retry comes at once"),
        (CallOnlyIfCompleted, "crashes after request 2 (commit)"),
    ];
    finds_all(Planted::run, &more).await
}
