//! What follows each obstacle, for every source. The table is that of `docs/design.md`.
//!
//! In each cell, a first message leaves the obstacle. A second message meets it, and a healthy message is behind that one.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{Request, Response};
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::stream::StreamEvent;
use lambda_idempotency::{
    Attempt, CallKey, Event, HandlerError, Idempotency, Message, Outcome, Reason, Retention,
    SqsRetries, Transaction,
};
use lambda_idempotency_testing::{Queue, Reports, Sandbox, sqs};
use serde_json::{Value, json};
use tokio::sync::Notify;

use crate::streams::{event, record};
use crate::support::{context, install_logs};

const DESIGN: &str = include_str!("../../../docs/design.md");

#[derive(Clone, Copy, Debug, PartialEq)]
enum Source {
    Sqs,
    Fifo,
    FifoWithRetries,
    Event,
    PipeFromQueue,
    PipeFromStream,
    Stream,
    StreamWithParking,
    Http,
    HttpWithOtherKey,
}

const COLUMNS: [(&str, Source); 10] = [
    ("SQS", Source::Sqs),
    ("FIFO", Source::Fifo),
    ("FIFO, `SqsRetries`", Source::FifoWithRetries),
    ("event", Source::Event),
    ("pipe from FIFO", Source::PipeFromQueue),
    ("pipe from a stream", Source::PipeFromStream),
    ("stream", Source::Stream),
    ("stream, parking", Source::StreamWithParking),
    ("HTTP", Source::Http),
    ("HTTP, another key", Source::HttpWithOtherKey),
];

#[derive(Clone, Copy, PartialEq)]
enum Obstacle {
    Claim,
    OtherClaim,
    OtherStep,
    OtherCompleted,
    Tie,
    CoarserUnit,
    Unordered,
    ParkedKey,
}

/// One row of the table.
#[derive(Clone)]
struct Row {
    name: String,
    obstacle: Obstacle,
}

impl Row {
    fn named(name: &str) -> Self {
        let obstacles = [
            ("a claim", Obstacle::Claim),
            ("another payload, claimed", Obstacle::OtherClaim),
            ("another payload, with a step", Obstacle::OtherStep),
            ("another payload, completed", Obstacle::OtherCompleted),
            ("a guard fails permanently", Obstacle::Tie),
            ("a later time in a coarser unit", Obstacle::CoarserUnit),
            ("versions without an order", Obstacle::Unordered),
            ("a parked key", Obstacle::ParkedKey),
        ];
        let mut named = obstacles.iter().filter(|(words, _)| name.contains(words));
        Self {
            name: name.to_owned(),
            obstacle: named.next().unwrap_or_else(|| panic!("{name}")).1,
        }
    }

    /// Returns whether the row's name has these words, which choose a variant.
    fn has(&self, words: &str) -> bool {
        self.name.contains(words)
    }

    fn is_in_run(&self) -> bool {
        self.has("in a `run`")
    }

    /// Returns the body that leaves the obstacle, and the body that meets it.
    fn bodies(&self) -> [Value; 2] {
        if self.obstacle == Obstacle::CoarserUnit {
            return [
                json!({ "id": "a", "amount": 10, "version": 1_799_000_000_000_u64 }),
                json!({ "id": "b", "amount": 90, "version": 1_799_000_060 }),
            ];
        }
        let is_guard = matches!(self.obstacle, Obstacle::Tie | Obstacle::Unordered);
        let key = if is_guard || self.is_in_run() {
            "b"
        } else {
            "a"
        };
        let (amount, version) = match self.obstacle {
            Obstacle::Claim | Obstacle::ParkedKey => (10, "10"),
            Obstacle::Unordered => (90, "9"),
            _ => (90, "10"),
        };
        [
            json!({ "id": "a", "amount": 10, "version": "10" }),
            json!({ "id": key, "amount": amount, "version": version }),
        ]
    }
}

/// A deployed function, either for the first message of a cell or for the second.
#[derive(Clone)]
struct Function {
    row: Row,
    is_first: bool,
    idempotency: Idempotency,
    deadline: std::time::SystemTime,
    /// Notified once the first message holds its claim.
    claimed: Arc<Notify>,
}

impl Function {
    async fn handle(self, body: Value, attempt: Attempt) -> Result<Transaction, HandlerError> {
        let body = payload(&body);
        if body["id"] == "healthy" {
            return Ok(Transaction::new());
        }
        if self.is_first && self.row.obstacle == Obstacle::ParkedKey {
            return Err(HandlerError::permanent("never"));
        }
        if !self.row.is_in_run() {
            return self.work(&body, attempt).await;
        }
        let key = match self.row.obstacle {
            Obstacle::ParkedKey => CallKey::of_message("a"),
            Obstacle::Tie | Obstacle::Unordered => key_of(&body).as_str().into(),
            _ => "job".into(),
        };
        let work = |attempt| self.work(&body, attempt);
        let run = self
            .idempotency
            .run(key, &body["amount"], self.deadline, work);
        let done = run.await;
        if !self.is_first && self.row.has("a call in doubt") {
            time_out(&attempt).await.unwrap_err();
        }
        match done {
            Err(error) if self.row.has("marked permanent") => Err(HandlerError::permanent(error)),
            done => done.map(|_| Transaction::new()).map_err(HandlerError::from),
        }
    }

    async fn work(&self, body: &Value, attempt: Attempt) -> Result<Transaction, HandlerError> {
        match self.row.obstacle {
            Obstacle::Claim | Obstacle::OtherClaim if self.is_first => {
                self.claimed.notify_one();
                pending().await
            }
            Obstacle::OtherStep if self.is_first => time_out(&attempt).await,
            Obstacle::Tie | Obstacle::CoarserUnit | Obstacle::Unordered => {
                if self.row.has("after a step") {
                    let charge = attempt.step("charge", async |_| Ok::<_, HandlerError>(7));
                    charge.await?;
                }
                let mut item = body.clone();
                item["id"] = self.row.name.as_str().into();
                let put = Transaction::new().put_if_newer("items", &item, "version");
                Ok(match self.row.has("`if_stale`") {
                    true => put.if_stale(Transaction::new()),
                    false => put,
                })
            }
            _ => Ok(Transaction::new()),
        }
    }

    fn handler<S: lambda_idempotency::Source>(
        &self,
    ) -> impl lambda_idempotency::Handler<Value, S> + use<S> {
        let function = self.clone();
        move |message: Message<Value, S>| {
            (function.clone()).handle(message.body.clone(), message.attempt().clone())
        }
    }
}

async fn time_out(attempt: &Attempt) -> Result<Transaction, HandlerError> {
    let call = async |_| Err::<u32, _>(HandlerError::from("timeout"));
    attempt.step("charge", call).await?;
    Ok(Transaction::new())
}

/// Returns the producer's message, also if a pipe's record holds it.
fn payload(body: &Value) -> Value {
    match (body["body"].as_str(), body["data"].as_str()) {
        (Some(text), _) => serde_json::from_str(text).unwrap(),
        (_, Some(data)) => serde_json::from_slice(&STANDARD.decode(data).unwrap()).unwrap(),
        _ => body.clone(),
    }
}

fn key_of(body: &Value) -> String {
    payload(body)["id"].as_str().unwrap().to_owned()
}

fn pipe_record(source: Source, number: usize, body: &Value) -> Value {
    if source == Source::PipeFromQueue {
        let message = sqs::json(body).with_id(format!("m-{number}"));
        return message.fifo("group").record(1);
    }
    json!({
        "eventSource": "aws:kinesis", "eventID": format!("shard:{number}"), "partitionKey": "group",
        "data": STANDARD.encode(body.to_string()),
    })
}

/// Delivers the bodies in one batch, or only the first if the source has no batches. Returns the cell's text if the
/// sender sees more than the reports show.
async fn deliver(
    lab: &Sandbox,
    source: Source,
    function: &Function,
    bodies: &[Value],
) -> Option<String> {
    let (idempotency, context) = (&function.idempotency, context(function.deadline));
    let first_number = if function.is_first { 0 } else { 10 };
    let numbered = (first_number..).zip(bodies);
    macro_rules! compared {
        ($service:expr) => {
            match (function.row.has("`fingerprint_at`"), source) {
                (false, _) => $service,
                (true, Source::PipeFromQueue) => $service.fingerprint_at("/body").unwrap(),
                (true, Source::PipeFromStream) => $service.fingerprint_at("/data").unwrap(),
                (true, _) => $service.fingerprint_at("/amount").unwrap(),
            }
        };
    }
    match source {
        Source::Sqs | Source::Fifo | Source::FifoWithRetries => {
            let mut service = compared!(idempotency.sqs(function.handler()).key_by(key_of));
            let messages = Vec::from_iter(bodies.iter().map(|body| match source {
                Source::Sqs => sqs::json(body),
                _ => sqs::json(body).fifo("group"),
            }));
            if source == Source::FifoWithRetries {
                service = service.retries(SqsRetries::new(lab.sqs()));
            }
            let mut queue = Queue::new();
            queue.send(&messages);
            queue.poll(lab, &service).await;
            (!queue.dead_letters().is_empty()).then(|| "dead letter".to_owned())
        }
        Source::Event | Source::PipeFromQueue | Source::PipeFromStream => {
            let service = idempotency.event(function.handler::<Event>());
            let service = compared!(service.key_by(key_of));
            let records = numbered.map(|(number, body)| pipe_record(source, number, body));
            let (service, event) = match source {
                Source::Event => (service, bodies[0].clone()),
                _ => (service.pipe(), records.collect()),
            };
            let event = serde_json::from_str(&event.to_string()).unwrap();
            let _ = service.process(event, &context).await;
            None
        }
        Source::Stream | Source::StreamWithParking => {
            let mut service = compared!(idempotency.kinesis(function.handler()).key_by(key_of));
            if source == Source::StreamWithParking {
                service = service.park_permanent("parked");
            }
            let records = numbered.map(|(number, body)| record(number, "group", body));
            let event = event(&Vec::from_iter(records)).to_string();
            let event: StreamEvent = serde_json::from_str(&event).unwrap();
            let _ = service.process(event, &context).await;
            None
        }
        Source::Http | Source::HttpWithOtherKey => {
            let function_of_request = function.clone();
            let service = idempotency.http(move |request: HttpRequest<Value>| {
                let function = function_of_request.clone();
                let handled = function.handle(request.body.clone(), request.attempt().clone());
                async { Ok(handled.await?.returning(Reply::from(Response::new("")))) }
            });
            let service = compared!(service.scope(Scope::anonymous()));
            let (service, header) = match source {
                Source::Http => (service, "idempotency-key"),
                _ => (service.key_header("webhook-id").unwrap(), "webhook-id"),
            };
            let request = Request::post("/").header(header, key_of(&bodies[0]));
            let request = request.body(bodies[0].to_string()).unwrap();
            let response = service.process(request).await;
            let is_replayed = response.headers().contains_key("idempotent-replayed");
            Some(match is_replayed {
                true => "duplicate".to_owned(),
                false => response.status().as_str().to_owned(),
            })
        }
    }
}

/// Returns what happens to the message that meets the row's obstacle.
async fn cell(lab: &Sandbox, source: Source, row: &Row, consumer: &str) -> String {
    let (reports, claimed) = (Reports::default(), Arc::new(Notify::new()));
    let function = |is_first, seconds| {
        let mut builder = lab.idempotency().consumer(consumer).strict_steps();
        if row.has("a retention of 7 days") {
            builder = builder.retention(Retention::days(7));
        }
        Function {
            row: row.clone(),
            is_first,
            idempotency: builder.observer(reports.clone()).build().unwrap(),
            deadline: lab.now() + Duration::from_secs(seconds),
            claimed: Arc::clone(&claimed),
        }
    };
    let [first_body, second_body] = row.bodies();
    let first_source = match row.obstacle {
        Obstacle::ParkedKey => Source::StreamWithParking,
        _ => source,
    };
    // The lease of the first message outlasts the invocation of the second.
    let (first, first_bodies) = (function(true, 600), [first_body]);
    tokio::select! {
        _ = Box::pin(deliver(lab, first_source, &first, &first_bodies)) => {}
        () = claimed.notified() => {}
    }
    reports.take();

    let (second, started) = (function(false, 30), lab.now());
    let bodies = [second_body, json!({ "id": "healthy", "amount": 0 })];
    if let Some(seen) = Box::pin(deliver(lab, source, &second, &bodies)).await {
        return seen;
    }
    let reports = reports.take();
    let at = |position| reports.iter().find(|it| it.position == Some(position));
    let is_blocking = at(1).is_some_and(|healthy| healthy.outcome != Outcome::Completed);
    let report = at(0).unwrap();
    let has_waited = lab.now() > started + Duration::from_secs(10);
    match (report.outcome, report.reason) {
        (Outcome::Failed | Outcome::InProgress, _) if has_waited => "waits",
        (Outcome::Failed | Outcome::InProgress, _) if is_blocking => "blocks",
        (Outcome::Failed | Outcome::InProgress, _) => "fails",
        _ if is_blocking => panic!("{reports:?}"),
        (Outcome::Completed, Some(Reason::Parked)) => "parked",
        (outcome, _) => outcome.as_str(),
    }
    .to_owned()
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_source_follows_the_table_of_the_design() {
    install_logs();
    let names = COLUMNS.map(|(name, _)| name).join(" | ");
    let header = format!("| the message meets | {names} |");
    let lines = DESIGN.lines().skip_while(|line| *line != header).skip(2);
    let expected = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
    assert!(!expected.is_empty(), "the design has no table {header}");

    let name_of = |line: &&str| line.split('|').nth(1).unwrap().trim().to_owned();
    let mut found = Vec::from_iter(expected.iter().map(|line| format!("| {} |", name_of(line))));
    for (_, source) in COLUMNS {
        let tables = Sandbox::builder().table("items", ["id"]);
        let lab = tables
            .table("parked", ["id"])
            .start_embedded()
            .await
            .unwrap();
        for (number, line) in found.iter_mut().enumerate() {
            let row = Row::named(&name_of(&line.as_str()));
            let cell = cell(&lab, source, &row, &format!("row-{number}")).await;
            *line += &format!(" {cell} |");
        }
    }
    assert!(
        found == expected,
        "the code does this:\n{}",
        found.join("\n")
    );
}
