//! Metrics in the embedded metric format: each line fits the specification and has the right figures.

use std::io::Write;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use lambda_idempotency::{
    EmbeddedMetrics, HandlerError, Idempotency, Message, Transaction, Update,
};
use serde_json::{Value, json};

use crate::support::{Lab, Record, batch, number, text};

/// A log that a test can read.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Log {
    /// Takes the lines since the last call, each checked against the specification.
    fn take(&self) -> Vec<Value> {
        let text = String::from_utf8(std::mem::take(&mut *self.0.lock().unwrap())).unwrap();
        assert!(text.is_empty() || text.ends_with('\n'));
        text.lines().map(checked).collect()
    }

    fn take_one(&self) -> Value {
        let mut lines = self.take();
        assert_eq!(lines.len(), 1, "{lines:#?}");
        lines.remove(0)
    }
}

fn observed(lab: &Lab, log: &Log) -> Idempotency {
    let metrics = EmbeddedMetrics::new("shop").service("payments");
    let builder = lab.builder().observer(metrics.output(log.clone()));
    builder.build().unwrap()
}

/// Reads a line, and panics if CloudWatch would not take all of it.
fn checked(line: &str) -> Value {
    assert!(line.len() < 1_000_000);
    let schema = serde_json::from_str(include_str!("emf.schema.json")).unwrap();
    let line: Value = serde_json::from_str(line).unwrap();
    check(&schema, &line, "the line");
    for directive in line["_aws"]["CloudWatchMetrics"].as_array().unwrap() {
        for dimension in directive["Dimensions"].as_array().unwrap() {
            for name in dimension.as_array().unwrap() {
                let value = line[name.as_str().unwrap()].as_str().unwrap();
                assert!((1..=1024).contains(&value.len()), "{name}: {value:?}");
            }
        }
        for metric in directive["Metrics"].as_array().unwrap() {
            let value = &line[metric["Name"].as_str().unwrap()];
            let values = value
                .as_array()
                .map_or(std::slice::from_ref(value), Vec::as_slice);
            assert!((1..=100).contains(&values.len()) && values.iter().all(Value::is_number));
        }
    }
    line
}

/// Checks a value against the part of JSON Schema that the specification needs.
fn check(schema: &Value, value: &Value, place: &str) {
    let size = match value {
        Value::String(text) => text.chars().count(),
        Value::Array(values) => values.len(),
        _ => 0,
    };
    for (rule, expected) in schema.as_object().unwrap() {
        let limit = usize::try_from(expected.as_u64().unwrap_or_default()).unwrap();
        let holds = match rule.as_str() {
            "title" | "description" => true,
            "type" => match expected.as_str().unwrap() {
                "object" => value.is_object(),
                "array" => value.is_array(),
                "string" => value.is_string(),
                "integer" => value.is_u64(),
                other => panic!("the schema has an unknown type {other}"),
            },
            "required" => {
                let mut names = expected.as_array().unwrap().iter();
                names.all(|name| value.get(name.as_str().unwrap()).is_some())
            }
            "enum" => expected.as_array().unwrap().contains(value),
            "minItems" | "minLength" => size >= limit,
            "maxItems" | "maxLength" => size <= limit,
            "additionalProperties" => {
                let known = schema["properties"].as_object().unwrap();
                value
                    .as_object()
                    .unwrap()
                    .keys()
                    .all(|name| known.contains_key(name))
            }
            "properties" => {
                for (name, schema) in expected.as_object().unwrap() {
                    if let Some(value) = value.get(name) {
                        check(schema, value, &format!("{place}.{name}"));
                    }
                }
                true
            }
            "items" => {
                for value in value.as_array().unwrap() {
                    check(expected, value, &format!("{place}[]"));
                }
                true
            }
            other => panic!("the schema has an unknown rule {other}"),
        };
        assert!(holds, "{place}: {rule} {expected}: {value}");
    }
}

#[tokio::test]
async fn a_batch_writes_one_line_with_its_outcomes_and_reasons() {
    let lab = Lab::new().await;
    let log = Log::default();
    let service = observed(&lab, &log).sqs(async |message: Message<u32>| match message.body {
        0 => Err(HandlerError::from("zero")),
        _ => Ok(()),
    });
    let sent = (lab.clock.millis() - 90_000).to_string();
    let record = |id: &str, body: u32| Record::new(id, body).attribute("SentTimestamp", &*sent);
    let first = [
        record("m-1", 1),
        record("m-2", 2),
        record("m-3", 0),
        record("m-4", 3).with("body", "?"),
    ];
    lab.process(&service, batch(first.clone())).await.unwrap();
    let line = log.take_one();
    assert_eq!(line["service"], "payments");
    assert_eq!(line["consumer"], "tests");
    for (name, count) in [
        ("Completed", 2),
        ("Duplicate", 0),
        ("InProgress", 0),
        ("Failed", 2),
        ("FailedHandler", 1),
        ("FailedDecode", 1),
        ("Unprocessed", 0),
        ("Takeovers", 0),
    ] {
        assert_eq!(line[name], count, "{name}");
    }
    let requests: u32 = lab
        .take_reports()
        .iter()
        .map(|report| report.requests)
        .sum();
    assert_eq!(line["Requests"], requests);
    assert!(
        line["FirstDeliveryAge"]
            .as_array()
            .unwrap()
            .contains(&json!(90_000.0))
    );
    assert_eq!(line["HandlerTime"].as_array().unwrap().len(), 3);

    lab.process(&service, batch(&first[..2])).await.unwrap();
    let line = log.take_one();
    assert_eq!(
        (&line["Duplicate"], &line["Completed"]),
        (&json!(2), &json!(0))
    );
    assert_eq!(line["DuplicateAge"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn an_alternative_that_was_committed_shows_in_the_metrics() {
    let lab = Lab::new().await;
    let log = Log::default();
    let accounts = lab.tables.accounts.clone();
    let service = observed(&lab, &log).sqs(move |_: Message<u32>| {
        let refused = Update::of(&accounts)
            .key("id", "a")
            .set("balance = :new")
            .value(":new", 1)
            .when("attribute_exists(id)");
        let declined = Transaction::new().put(&accounts, json!({ "id": "declined" }));
        let transaction = Transaction::new().write(refused).or_else(declined);
        async move { Ok(transaction) }
    });
    lab.process(&service, batch([Record::new("m-1", 1)]))
        .await
        .unwrap();
    let line = log.take_one();
    assert_eq!(line["CompletedAlternative"], 1);
    assert_eq!(line["Completed"], 1);
}

#[tokio::test]
async fn a_claim_that_ends_the_lease_of_a_dead_attempt_is_a_takeover() {
    let lab = Lab::claiming_first().await;
    let log = Log::default();
    let service = observed(&lab, &log).sqs(async |_: Message<u32>| Ok(()));
    let in_a_day = lab.clock.seconds() + 86_400;
    let abandoned = [
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", number(lab.clock.millis() - 1)),
        ("expiration", number(in_a_day)),
        ("claim_token", text("dead")),
    ];
    lab.put_record("m-1", &abandoned).await;
    let records = [Record::new("m-1", 1), Record::new("m-2", 1)];
    lab.process(&service, batch(records)).await.unwrap();
    let line = log.take_one();
    assert_eq!(
        (&line["Takeovers"], &line["Completed"]),
        (&json!(1), &json!(2))
    );
}

#[tokio::test]
async fn commits_that_share_a_transaction_are_counted() {
    let lab = Lab::claiming_in_groups().await;
    let log = Log::default();
    let payments = lab.tables.payments.clone();
    let service = observed(&lab, &log).sqs(move |message: Message<u32>| {
        let payment = json!({ "id": message.body.to_string() });
        let transaction = Transaction::new().put(&payments, payment);
        async move { Ok(transaction) }
    });
    let records = [Record::new("m-1", 1), Record::new("m-2", 2)];
    lab.process(&service, batch(records)).await.unwrap();
    assert_eq!(log.take_one()["Grouped"], 2);
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn more_messages_than_a_line_has_values_for_take_several_lines() {
    let lab = Lab::new().await;
    let log = Log::default();
    let service = observed(&lab, &log).sqs(async |_: Message<u32>| Ok(()));
    let records = (0..250).map(|at| Record::new(&format!("m-{at}"), at));
    lab.process(&service, batch(records)).await.unwrap();
    let lines = log.take();
    let completed = lines.iter().map(|line| line["Completed"].as_u64().unwrap());
    assert_eq!(completed.collect::<Vec<_>>(), [100, 100, 50]);
}

/// CloudWatch takes at most 100 values of a metric from one line.
#[tokio::test]
async fn the_101st_value_of_a_metric_starts_a_new_line() {
    let lab = Lab::new().await;
    let log = Log::default();
    let service = observed(&lab, &log).sqs(async |_: Message<u32>| Ok(()));
    // These messages have an age, and need no request.
    let records = (0..101).map(|at| Record::new(&format!("m-{at}"), "not a number"));
    lab.process(&service, batch(records)).await.unwrap();
    let lines = log.take();
    let counts = lines.iter().map(|line| {
        let ages = line["FirstDeliveryAge"].as_array().unwrap();
        (line["Failed"].as_u64().unwrap(), ages.len())
    });
    assert_eq!(Vec::from_iter(counts), [(100, 100), (1, 1)]);
}

#[tokio::test]
async fn a_call_writes_its_line_at_once() {
    let lab = Lab::new().await;
    let log = Log::default();
    let idempotency = observed(&lab, &log);
    lab.pay(&idempotency).await.unwrap();
    assert_eq!(log.take_one()["Completed"], 1);
    lab.clock.advance(Duration::from_secs(1));
    lab.pay(&idempotency).await.unwrap();
    assert_eq!(log.take_one()["Duplicate"], 1);
}

#[tokio::test]
async fn by_version_a_duplicate_counts_as_completed() {
    use lambda_idempotency::{Claim, Transaction};
    use lambda_idempotency_testing::{Sandbox, sqs};

    crate::support::install_logs();
    let lab = Sandbox::builder().table("items", ["id"]);
    let (lab, log) = (lab.start_embedded().await.unwrap(), Log::default());
    let metrics = EmbeddedMetrics::new("shop").output(log.clone());
    let builder = lab.idempotency().claim(Claim::ByVersion).observer(metrics);
    let service = builder
        .build()
        .unwrap()
        .sqs(async |message: Message<Value>| {
            Ok(Transaction::new().put_if_newer("items", &message.body, "version"))
        });
    let change = sqs::json(&json!({ "id": "copy", "version": 1 }));
    let delivered = lab.deliver(&service, [&change, &change.sent_again()]).await;
    assert!(delivered.coming_back().is_empty());
    let line = log.take_one();
    for (name, count) in [("Completed", 2), ("Duplicate", 0), ("Requests", 2)] {
        assert_eq!(line[name], count, "{name}");
    }
}

#[cfg(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis"))]
#[tokio::test]
async fn the_records_that_a_stream_goes_on_without_are_counted() {
    use crate::conditions::failed::passing::{storing, story};
    use crate::streams::{event, record};

    let (lab, log) = (Lab::new().await, Log::default());
    let service = observed(&lab, &log).kinesis(storing(&lab.tables.payments));
    let records = Vec::from_iter((0..).zip(story()).map(|(at, body)| record(at, "k", &body)));
    lab.stream(&service, &event(&records)).await.unwrap();
    let line = log.take_one();
    for (name, count) in [("SkippedCondition", 2), ("Completed", 2), ("Failed", 0)] {
        assert_eq!(line[name], count, "{name}: {line}");
    }
}
