//! What an observer is told about a message that has run again.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use lambda_idempotency::{
    Delivery, ErrorKind, Message, Outcome, Reason, Report, SourceKind, Transaction, Update,
};
use serde_json::{Value, json};

use super::{Teams, handler, lab, numbers};
use crate::support::{COMMIT, CONSUMER, Fault, Record, batch};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the fields that do not depend on how the last run has ended.
fn figures(report: &Report) -> Value {
    let seconds = |time: Option<Duration>| time.map(|time| time.as_secs_f64());
    json!({
        "consumer": &*report.consumer,
        "position": report.position,
        "message_id": report.message_id,
        "record_id": report.record_id.as_deref(),
        "receive_count": report.receive_count,
        "is_of_sqs": report.source == Some(SourceKind::Sqs),
        "requests": report.requests,
        "repeated_calls": report.repeated_calls,
        "reruns": report.reruns,
        "age": seconds(report.age),
        "duration": seconds(Some(report.duration)),
        "handler_duration": seconds(report.handler_duration),
        "commit_duration": seconds(report.commit_duration),
        "took_over": report.took_over,
        "is_grouped": report.is_grouped,
    })
}

#[tokio::test]
async fn a_report_has_the_ending_of_the_last_run_and_the_requests_and_time_of_all() {
    let (completed, failed) = (Outcome::Completed, Outcome::Failed);
    for (end, outcome, reason, alternative, result) in [
        ("joins", completed, None, None, Some("1")),
        (
            "waits",
            completed,
            Some(Reason::Alternative),
            Some(1),
            Some("2"),
        ),
        ("fails", failed, Some(Reason::Handler), None, None),
    ] {
        let lab = lab().await;
        let (teams, clock, wire) = (Teams::of(&lab), lab.clock.clone(), lab.wire.clone());
        let next_request = match end {
            "fails" => lab.settles(),
            _ => COMMIT,
        };
        let join = handler(&teams, move |teams, _: Message<u32>| {
            let (clock, wire) = (clock.clone(), wire.clone());
            async move {
                if teams.reads() == 0 {
                    clock.advance(4 * SECOND);
                    return Ok(teams.join_and_lose(7).await.returning(0));
                }
                clock.advance(SECOND);
                let join = teams.join(7).await;
                wire.next(next_request, Fault::LateAnswer(SECOND / 2));
                let seat = Update::of(&teams.table).key("id", "seats");
                let seat = seat.increment("free", -1).when("attribute_exists(id)");
                let wait = Transaction::new().returning(2);
                match end {
                    "joins" => Ok(join.returning(1)),
                    "waits" => Ok(join.write(seat).returning(1).or_else(wait)),
                    _ => Err("the team is closed".into()),
                }
            }
        });
        let (sender, reports) = mpsc::channel();
        let builder = lab.builder().observer(move |report: &Report| {
            let error = report.error.as_ref().map(|error| error.kind());
            let ending = (report.outcome, report.reason, report.alternative, error);
            let told = (ending, report.result.clone(), figures(report));
            sender.send(told).unwrap();
        });
        let service = builder.build().unwrap().sqs(join).concurrency(1);
        let service = service.skip_if(|delivery| delivery.body() == "0");
        let message = Record::new("m-7", 7)
            .attribute("ApproximateReceiveCount", "3")
            .attribute("SentTimestamp", (lab.clock.millis() - 60_000).to_string());
        let messages = batch([Record::new("m-0", 0), message]);
        let failures = lab.failures(&service, messages).await;
        assert_eq!(failures.len(), usize::from(outcome == failed), "{end}");

        let [_, (ending, stored, figures)] = Vec::from_iter(reports.try_iter()).try_into().unwrap();
        let error = (outcome == failed).then_some(ErrorKind::Handler);
        assert_eq!(ending, (outcome, reason, alternative, error));
        assert_eq!(stored.as_deref(), result);
        let expected = json!({
            "consumer": CONSUMER,
            "position": 1,
            "message_id": "m-7",
            "record_id": "tests#m-7",
            "receive_count": 3,
            "is_of_sqs": true,
            // The other requests are the handler's two reads, and the write of its rival.
            "requests": lab.wire.count() - 3,
            "repeated_calls": 0,
            "reruns": 1,
            "age": 60.0,
            "duration": 5.5,
            "handler_duration": 1.0,
            "commit_duration": 0.5,
            "took_over": false,
            "is_grouped": false,
        });
        assert_eq!(figures, expected, "{end}");
        assert_eq!(teams.members().await == [7], end == "joins");
    }
}

#[tokio::test]
async fn a_decoder_that_panics_before_a_rerun_is_reported_with_the_record_id() {
    let lab = lab().await;
    let (teams, has_decoded) = (Teams::of(&lab), AtomicBool::new(false));
    let decode = move |_: &Delivery| {
        assert!(!has_decoded.swap(true, Ordering::Relaxed), "decoded twice");
        Ok(1)
    };
    let join = handler(&teams, async |teams, message: Message<u32>| {
        Ok(teams.join_at_second_run(message.body).await)
    });
    let service = lab.idempotency().sqs_with(decode, join);
    assert_eq!(lab.failures(&service, numbers([1])).await, ["m-1"]);
    let report = lab.take_report();
    assert_eq!(report.reason, Some(Reason::Panic));
    assert_eq!(report.record_id.as_deref(), Some("tests#m-1"));
    assert_eq!((lab.records().await, teams.members().await), (0, vec![]));
}
