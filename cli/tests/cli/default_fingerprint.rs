//! Dead letters whose records the library has written with its default comparison.

use std::time::SystemTime;

use lambda_idempotency::{Envelope, HandlerError, Key, Message, Retention, SqsService};
use lambda_idempotency_testing::{Request, Sandbox, sqs};
use serde_json::{Value, json};

use crate::conflicts::letters;
use crate::queues::Queues;
use crate::support::{DAY, Told};

const FIRST: &str = r#"{"id":"p","amount":40,"sent_at":1}"#;
const RESENT: &str = r#"{"id":"p","amount":40,"sent_at":2}"#;
const CORRECTED: &str = r#"{"id":"p","amount":50,"sent_at":1}"#;

#[derive(serde::Deserialize)]
#[expect(dead_code, reason = "the fields only have to be read")]
struct Payment {
    id: String,
    amount: u64,
}

fn event(detail_type: &str, detail: &str) -> String {
    format!(r#"{{"id":"e","detail-type":"{detail_type}","source":"shop","detail":{detail}}}"#)
}

/// A table on which a function has worked yesterday.
struct Table(Sandbox);

impl Table {
    async fn new() -> Self {
        let builder = Sandbox::builder().records_table("records");
        let sandbox = builder.start_embedded().await.unwrap();
        sandbox.clock().set(SystemTime::now() - DAY);
        Self(sandbox)
    }

    async fn with_completed(body: &str) -> Self {
        let table = Self::new().await;
        table.deliver(&table.service(30), body).await;
        table
    }

    fn service(&self, retention_days: u32) -> SqsService<Payment> {
        let builder = self.0.idempotency().consumer("payments");
        let builder = builder.retention(Retention::days(retention_days));
        keyed(
            builder
                .build()
                .unwrap()
                .sqs(async |_: Message<Payment>| Ok(())),
        )
    }

    /// Returns a service that charges in a step, and then fails unless it `completes`.
    fn charging(&self, completes: bool) -> SqsService<Payment> {
        let handler = move |message: Message<Payment>| async move {
            let charge = async |_| Ok::<_, HandlerError>("ch_1".to_owned());
            message.step("charge", charge).await?;
            completes
                .then_some(())
                .ok_or(HandlerError::from("no stock"))
        };
        let builder = self.0.idempotency().consumer("payments").strict_steps();
        keyed(builder.build().unwrap().sqs(handler))
    }

    async fn deliver(&self, service: &SqsService<Payment>, body: &str) {
        let _ = self.0.deliver(service, [&sqs::text(body)]).await;
    }

    /// Runs a command on the dead letters `m0`, `m1` and so on. Also returns the moved bodies.
    fn run(&self, line: &str, bodies: &[&str]) -> (Told, Vec<String>) {
        let mut queues = match bodies {
            [] => Queues::default(),
            _ => letters(bodies),
        };
        queues.sources.push("http://127.0.0.1/1/payments");
        let (sqs, queues) = queues.serve();
        let line = format!("{line} --table records --consumer payments");
        let arguments: Vec<&str> = line.split(' ').collect();
        let told = sqs.run_with("AWS_ENDPOINT_URL_DYNAMODB", self.0.endpoint(), &arguments);
        (told, queues.lock().unwrap().arrived.clone())
    }

    fn redrive(&self, options: &str, bodies: &[&str]) -> (Told, Vec<String>) {
        self.run(
            format!("redrive dead --key body:/id {options}").trim(),
            bodies,
        )
    }

    /// Returns for each body the reason why it is held, or else the action.
    fn check(&self, options: &str, bodies: &[&str]) -> Vec<String> {
        let line = format!("replay-check dead --key body:/id --json {options}");
        let (told, _) = self.run(line.trim(), bodies);
        let lines: Vec<Value> =
            serde_json::from_str(&told.output).unwrap_or_else(|_| panic!("{told:?}"));
        let word = |line: &Value| {
            let word = line["reason_code"].as_str().or(line["action"].as_str());
            word.unwrap().to_owned()
        };
        lines.iter().map(word).collect()
    }
}

fn keyed(service: SqsService<Payment>) -> SqsService<Payment> {
    service
        .key(Key::body("/id").unwrap())
        .envelope(Envelope::Detect)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_same_bytes_are_done() {
    let table = Table::with_completed(FIRST).await;
    let verdicts = table.check("", &[FIRST, RESENT, CORRECTED]);
    assert_eq!(verdicts, ["done", "body-differs", "body-differs"]);
    assert!(table.redrive("--all", &[CORRECTED]).1.is_empty());
    let (told, moved) = table.redrive("--all", &[FIRST]);
    assert_eq!(moved, [FIRST], "{told:?}");
    assert!(!told.output.contains("key only"), "{told:?}");
    table
        .run("show p", &[])
        .0
        .expect(0, &["payments#p", "completed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_second_hash_does_not_count_even_if_the_type_reads_every_field() {
    let table = Table::with_completed(r#"{"id":"p","amount":40}"#).await;
    assert_eq!(
        table.check("", &[r#"{"amount":40,"id":"p"}"#]),
        ["body-differs"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_function_without_the_comparison_leaves_only_the_key() {
    for days in [30, 7] {
        let table = Table::new().await;
        let service = match days {
            30 => table.service(days).without_fingerprint(),
            _ => table.service(days),
        };
        table.deliver(&service, FIRST).await;
        let (told, _) = table.run("replay-check dead --key body:/id", &[CORRECTED]);
        told.expect(0, &["1 done", "key only"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_record_is_continued_only_by_its_own_body() {
    let table = Table::new().await;
    table.deliver(&table.charging(false), FIRST).await;
    assert_eq!(table.check("", &[FIRST]), ["move"]);
    assert_eq!(table.check("", &[RESENT]), ["body-differs"]);
    assert_eq!(
        table.check("", &[FIRST, CORRECTED]),
        ["conflict", "body-differs"]
    );
    assert!(table.redrive("--all", &[RESENT]).1.is_empty());
    table
        .run("show p", &[])
        .0
        .expect(0, &["given up", "charge"]);

    let (told, moved) = table.redrive("", &[FIRST]);
    assert_eq!(moved, [FIRST], "{told:?}");
    table.deliver(&table.charging(true), FIRST).await;
    assert_eq!(
        table.check("", &[FIRST, CORRECTED]),
        ["done", "body-differs"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_is_not_done_and_keeps_a_different_body_out() {
    let table = Table::new().await;
    table.0.crash_before(Request::Commit);
    table.deliver(&table.service(30), FIRST).await;
    assert_eq!(table.check("", &[FIRST]), ["move"]);
    assert_eq!(table.check("", &[CORRECTED]), ["key-in-use"]);

    let table = Table::new().await;
    table.0.clock().set(SystemTime::now() + DAY);
    table.0.crash_before(Request::Commit);
    table.deliver(&table.service(30), FIRST).await;
    assert_eq!(table.check("", &[FIRST]), ["in-progress"]);
    assert_eq!(table.redrive("--all", &[FIRST]).1, [FIRST]);
    assert!(table.redrive("--all", &[CORRECTED]).1.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_detail_type_counts_if_both_have_one() {
    let [capture, refund] = ["Captured", "Refunded"].map(|kind| event(kind, FIRST));
    let table = Table::with_completed(&capture).await;
    let verdicts = table.check("--envelope detect", &[&capture, &refund]);
    assert_eq!(verdicts, ["done", "body-differs"]);
    let (told, moved) = table.redrive("--envelope detect --all", &[FIRST]);
    told.expect(3, &["has a `detail-type`"]);
    assert!(moved.is_empty());

    let table = Table::with_completed(r#"{"id":"other","amount":1}"#).await;
    let verdicts = table.check("--envelope detect", &[FIRST, &capture, &refund]);
    assert_eq!(verdicts, ["move", "conflict", "conflict"]);
    let by_amount = "--envelope detect --fingerprint-at /amount";
    assert_eq!(
        table.check(by_amount, &[&capture, &refund]),
        ["move", "move"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_options_that_fit_the_record_are_named() {
    let table = Table::with_completed(FIRST).await;
    let (told, _) = table.redrive("--fingerprint-at /amount --trust-options", &[FIRST]);
    told.expect(3, &["written with no --fingerprint-at"]);

    // The key `/id` fits both the envelope and its content.
    let notification = json!({"Type": "Notification", "MessageId": "n", "TopicArn": "t", "Message": FIRST, "id": "p"});
    let event = event("Paid", FIRST).replacen(r#""e""#, r#""p""#, 1);
    for (body, envelope) in [(notification.to_string(), "sns"), (event, "event-bridge")] {
        let table = Table::with_completed(&body).await;
        let (told, _) = table.redrive("--envelope none --trust-options", &[&body]);
        told.expect(3, &[&format!("written with --envelope {envelope}")]);
        assert_eq!(
            table.check(&format!("--envelope {envelope}"), &[&body]),
            ["done"]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_note_has_the_fingerprint_of_the_whole_body_whatever_the_record_has() {
    let table = Table::new().await;
    table.deliver(&table.charging(false), FIRST).await;
    assert_eq!(table.redrive("", &[FIRST]).1, [FIRST]);
    let (told, _) = table.run("forget p --yes", &[]);
    told.expect(0, &[]);
    let respelled = r#"{"sent_at":1,"amount":40,"id":"p"}"#;
    let options = "--trust-options --repeat-expired";
    assert_eq!(table.redrive(options, &[respelled]).1, [respelled]);
    table
        .redrive(options, &[CORRECTED])
        .0
        .expect(1, &["earlier-redrive"]);
}
