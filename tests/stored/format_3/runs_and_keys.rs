//! Records with a fingerprint or under a key of Powertools, and the `run`s inside an HTTP request and a parked record.
//!
//! The crates of `0ce75a0e` have written `0ce75a0e/items.json` with [`the_stories_end_as_told`].

use std::sync::Arc;
use std::time::Duration;

use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
use lambda_idempotency::{
    Attempt, Done, Error, HandlerError, Idempotency, Key, Message, Outcome, Reason, Transaction,
    Update,
};
use lambda_idempotency_testing::{Reported, Sandbox, Stream, TestError, sqs};
use serde::Deserialize;
use serde_json::{Value, json};

use super::stories::{CALLS, Call, Provider, calls};
use crate::{allow_calls_again, restore, write_if_asked};

const TABLES: [&str; 4] = ["idempotency", "parked", COUNTS, CALLS];
/// The table in which each `run` counts its commits.
const COUNTS: &str = "counts";
const TIME: Duration = Duration::from_secs(30);

/// The release of the handlers. Each returns its own number, so a test can tell a stored result from a new one.
#[derive(Clone, Copy, PartialEq)]
enum Release {
    /// It has written the table, and some of its charges have failed.
    Old = 1,
    New = 2,
}

async fn start() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder().table("parked", ["id"]);
    tables
        .table(COUNTS, ["id"])
        .table(CALLS, ["id"])
        .start()
        .await
}

async fn restored() -> Result<Sandbox, TestError> {
    let lab = start().await?;
    restore(&lab, include_str!("0ce75a0e/items.json")).await?;
    Ok(lab)
}

/// What the handlers share.
#[derive(Clone)]
struct Shop {
    idempotency: Idempotency,
    provider: Arc<Provider>,
    release: Release,
}

impl Shop {
    fn new(lab: &Sandbox, consumer: &str, release: Release) -> Result<Self, Error> {
        let builder = lab.idempotency().consumer(consumer).strict_steps();
        // A Powertools key needs an explicit retention. This one was the default of the format.
        let builder = builder.retention(lambda_idempotency::Retention::days(28));
        Ok(Self {
            idempotency: builder.build()?,
            provider: lab.fake(),
            release,
        })
    }

    /// Commits one `run` under a key from the body, and one under a downstream key. Returns their results.
    async fn reserve(&self, attempt: &Attempt, id: &str) -> Result<Vec<Option<u32>>, Error> {
        let mut results = Vec::new();
        for (name, key) in [
            ("seat", format!("seat/{id}")),
            ("meal", attempt.downstream_key("meal")),
        ] {
            let count = Update::of(COUNTS).key("id", format!("{id}/{name}"));
            let count = Transaction::new().write(count.increment("commits", 1));
            let work = async |_| Ok(count.returning(self.release as u32));
            let done = self.idempotency.run(key, id, attempt.deadline(), work);
            results.push(done.await?.into_result());
        }
        Ok(results)
    }

    /// Charges. In the old release, the call times out if the id ends in `open`, and fails for good if it ends in
    /// `parked`.
    async fn charge(&self, attempt: &Attempt, id: &str) -> Result<u32, HandlerError> {
        let call = async |key: String| {
            self.provider.record(id, "charge", key);
            match (self.release, id.rsplit('-').next()) {
                (Release::Old, Some("open")) => Err(HandlerError::from("timed out")),
                (Release::Old, Some("parked")) => Err(HandlerError::permanent("a bug")),
                _ => Ok(self.release as u32),
            }
        };
        attempt.step("charge", call).await
    }

    /// Reserves and charges, and returns the results of both `run`s and of the step.
    async fn book(&self, attempt: &Attempt, id: &str) -> Result<Value, HandlerError> {
        let reserved = self.reserve(attempt, id).await?;
        Ok(json!([reserved, self.charge(attempt, id).await?]))
    }
}

/// Delivers a message to a handler without steps, whose service has `fingerprint_body`.
async fn fingerprinted(lab: &Sandbox, release: Release, body: &str) -> Result<Reported, TestError> {
    let handler =
        move |_: Message<Value>| async move { Ok(Transaction::new().returning(release as u32)) };
    let service = lab
        .idempotency()
        .consumer("fingerprint")
        .build()?
        .sqs(handler);
    let service = service.key(Key::body("/id")?).fingerprint_body();
    let end = lab.deliver(&service, [&sqs::text(body)]).await;
    Ok(end.reports()[0].clone())
}

const PAYMENT: &str = r#"{"id":"p-1","amount":12.50,"größe":["xl",null]}"#;

/// Delivers a message whose key is that of a function with Powertools for Python.
async fn shared(
    lab: &Sandbox,
    release: Release,
    id: &'static str,
    amount: u32,
) -> Result<Reported, TestError> {
    let shop = Shop::new(lab, "powertools", release)?;
    let service =
        shop.idempotency
            .clone()
            .sqs(move |message: Message<Value>| {
                let shop = shop.clone();
                async move {
                    Ok(Transaction::new().returning(shop.charge(message.attempt(), id).await?))
                }
            });
    let service = service.key(Key::powertools_python("app.pay", Key::body("/id")?)?);
    let payment = sqs::json(&json!({ "id": id, "amount": amount }));
    Ok(lab.deliver(&service, [&payment]).await.reports()[0].clone())
}

/// Sends a request for a booking, and returns the status and the body of the response.
async fn request(
    lab: &Sandbox,
    release: Release,
    id: &'static str,
    amount: u32,
) -> Result<(u16, Value), TestError> {
    let shop = Shop::new(lab, "api", release)?;
    let service = shop
        .idempotency
        .clone()
        .http(move |request: HttpRequest<Value>| {
            let shop = shop.clone();
            async move {
                let booked = shop.book(request.attempt(), id).await?;
                Ok(Transaction::new().returning(Reply::json(http::StatusCode::CREATED, &booked)?))
            }
        });
    let request = http::Request::post("/bookings").header("x-client", "c-1");
    let request = request.header("idempotency-key", id);
    let request = request.body(json!({ "id": id, "amount": amount }).to_string())?;
    let response = service
        .scope(Scope::header("x-client")?)
        .process(request)
        .await;
    Ok((
        response.status().as_u16(),
        serde_json::from_slice(response.body())?,
    ))
}

const PARKED: &str = "stream-parked";

/// Delivers a booking from a stream.
async fn record(lab: &Sandbox, release: Release) -> Result<(), TestError> {
    let shop = Shop::new(lab, "bookings", release)?;
    let service =
        shop.idempotency
            .clone()
            .kinesis(move |message: Message<Value, KinesisRecord>| {
                let shop = shop.clone();
                async move { shop.book(message.attempt(), PARKED).await.map(drop) }
            });
    let mut stream = Stream::kinesis("bookings", lab.clock());
    stream.put(PARKED, &json!({ "id": PARKED, "amount": 40 }));
    let batch = stream.next_batch().ok_or("no batch")?;
    let event: StreamEvent = serde_json::from_str(&batch.event().to_string())?;
    let service = service.park_permanent("parked");
    service
        .process(event, &sqs::context(lab.now() + TIME))
        .await?;
    Ok(())
}

#[derive(Deserialize)]
struct Parked {
    redrive_key: String,
    payload: String,
}

/// Reprocesses the parked booking, as `docs/parking.md` shows it.
async fn reprocess(lab: &Sandbox, item: &Parked) -> Result<Done<Value>, Error> {
    let shop = Shop::new(lab, "bookings", Release::New)?;
    let work = async |attempt| {
        let message = Message::for_attempt((), KinesisRecord::default(), attempt);
        Ok(Transaction::new().returning(shop.book(message.attempt(), PARKED).await?))
    };
    shop.idempotency
        .run(&item.redrive_key, &item.payload, lab.now() + TIME, work)
        .await
}

/// Asserts that both `run`s of each of the three bookings have committed once.
async fn assert_reserved_once(lab: &Sandbox) -> Result<(), TestError> {
    let counts = lab.items::<Value>(COUNTS).await?;
    let commits = Vec::from_iter(counts.iter().map(|count| count["commits"].as_u64()));
    assert_eq!(commits, [Some(1); 6], "{counts:?}");
    Ok(())
}

/// Asserts that the only call in this sandbox is the charge for `id`, with the key that the old release has sent.
async fn assert_charged_with_the_old_key(lab: &Sandbox, id: &str) -> Result<(), TestError> {
    let mut old = lab.items::<Call>(CALLS).await?;
    old.retain(|call| call.id == format!("{id}/charge"));
    assert_eq!((calls(lab), 1), (old.clone(), old.len()));
    Ok(())
}

fn end(report: &Reported) -> (Outcome, Option<&str>) {
    (report.outcome, report.result.as_deref())
}

#[tokio::test]
async fn the_stories_end_as_told() -> Result<(), TestError> {
    let (lab, old) = (start().await?, Release::Old);
    let completed = (Outcome::Completed, Some("1"));
    assert_eq!(end(&fingerprinted(&lab, old, PAYMENT).await?), completed);
    assert_eq!(end(&shared(&lab, old, "shared-done", 40).await?), completed);
    assert_eq!(
        shared(&lab, old, "shared-open", 40).await?.outcome,
        Outcome::Failed
    );
    assert_eq!(request(&lab, old, "http-done", 40).await?.0, 201);
    assert_eq!(request(&lab, old, "http-open", 40).await?.0, 503);
    record(&lab, old).await?;
    assert_eq!(lab.items::<Parked>("parked").await?.len(), 1);
    assert_reserved_once(&lab).await?;
    lab.seed(CALLS, calls(&lab)).await?;
    write_if_asked(&lab, &TABLES).await
}

#[tokio::test]
async fn a_fingerprint_tells_a_duplicate_from_another_body() -> Result<(), TestError> {
    let lab = restored().await?;
    let other = fingerprinted(&lab, Release::New, &PAYMENT.replace("12.50", "12.51")).await?;
    assert_eq!(other.reason, Some(Reason::PayloadMismatch));
    for same in [
        PAYMENT,
        r#"{ "größe": ["xl", null], "amount": 12.5, "id": "p-1" }"#,
    ] {
        let same = fingerprinted(&lab, Release::New, same).await?;
        assert_eq!(end(&same), (Outcome::Duplicate, Some("1")));
    }
    Ok(())
}

#[tokio::test]
async fn a_completed_key_of_powertools_is_a_duplicate_with_its_result() -> Result<(), TestError> {
    let lab = restored().await?;
    let same = shared(&lab, Release::New, "shared-done", 40).await?;
    assert_eq!(end(&same), (Outcome::Duplicate, Some("1")));
    assert_eq!(calls(&lab), []);
    Ok(())
}

#[tokio::test]
async fn a_step_under_a_key_of_powertools_keeps_its_payload_and_its_key() -> Result<(), TestError> {
    let lab = restored().await?;
    let other = shared(&lab, Release::New, "shared-open", 5_000).await?;
    assert_eq!(other.reason, Some(Reason::PayloadMismatch));
    let error = shared(&lab, Release::New, "shared-open", 40).await?.error;
    let error = error.ok_or("no error")?;
    assert!(
        error.contains("the time of its first call is unknown"),
        "{error}"
    );
    allow_calls_again(&lab).await?;
    let same = shared(&lab, Release::New, "shared-open", 40).await?;
    assert_eq!(end(&same), (Outcome::Completed, Some("2")));
    assert_charged_with_the_old_key(&lab, "shared-open").await
}

#[tokio::test]
async fn a_completed_request_gets_its_reply_unless_its_body_differs() -> Result<(), TestError> {
    let lab = restored().await?;
    assert_eq!(
        request(&lab, Release::New, "http-done", 5_000).await?.0,
        422
    );
    let same = request(&lab, Release::New, "http-done", 40).await?;
    assert_eq!(same, (201, json!([[1, 1], 1])));
    assert_eq!(calls(&lab), []);
    assert_reserved_once(&lab).await
}

#[tokio::test]
async fn the_retry_of_a_request_gets_the_results_of_its_runs() -> Result<(), TestError> {
    let lab = restored().await?;
    assert_eq!(
        request(&lab, Release::New, "http-open", 5_000).await?.0,
        422
    );
    assert_eq!(request(&lab, Release::New, "http-open", 40).await?.0, 500);
    allow_calls_again(&lab).await?;
    let same = request(&lab, Release::New, "http-open", 40).await?;
    assert_eq!(same, (201, json!([[1, 1], 2])));
    assert_charged_with_the_old_key(&lab, "http-open").await?;
    assert_reserved_once(&lab).await
}

#[tokio::test]
async fn a_parked_record_that_comes_again_does_nothing() -> Result<(), TestError> {
    let lab = restored().await?;
    record(&lab, Release::New).await?;
    assert_eq!(lab.items::<Parked>("parked").await?.len(), 1);
    assert_eq!(calls(&lab), []);
    assert_reserved_once(&lab).await
}

#[tokio::test]
async fn reprocessing_a_parked_record_does_not_repeat_its_runs() -> Result<(), TestError> {
    let lab = restored().await?;
    lab.advance(Duration::from_hours(27 * 24));
    let item: Parked = lab.items("parked").await?.remove(0);
    assert!(reprocess(&lab, &item).await.is_err());
    allow_calls_again(&lab).await?;
    let booked = json!([[1, 1], 2]);
    assert_eq!(
        reprocess(&lab, &item).await?,
        Done::Completed(booked.clone())
    );
    assert_eq!(reprocess(&lab, &item).await?, Done::Duplicate(Some(booked)));
    assert_charged_with_the_old_key(&lab, PARKED).await?;
    assert_reserved_once(&lab).await
}
