//! Messages that return while a dead-letter queue is moved, and Ctrl-C.

use serde_json::{Value, json};

use crate::queues::{POLICY, table_in_use};
use crate::support::{Endpoint, FUNCTION, Told};

pub(crate) const REDRIVE: [&str; 5] = [
    "redrive",
    "dead",
    "--to",
    "http://127.0.0.1/1/payments",
    "--json",
];

pub(crate) fn message(id: &str, attributes: &Value) -> Value {
    json!({
        "MessageId": id,
        "ReceiptHandle": id,
        "Body": "{}",
        "Attributes": {},
        "MessageAttributes": attributes,
    })
}

/// Starts an endpoint whose dead-letter queue always has the message that this returns. A message that is moved gets
/// the id `new-` and the number of its request.
fn endpoint(dead: impl Fn(usize) -> Value + Send + 'static) -> Endpoint {
    Endpoint::new(move |operation, number| answer(operation, number, &dead))
}

pub(crate) fn answer(
    operation: &str,
    number: usize,
    dead: &dyn Fn(usize) -> Value,
) -> (u16, String) {
    let entry = json!({"Id": "0", "MessageId": format!("new-{number}"), "MD5OfMessageBody": ""});
    let answer = match operation {
        "GetQueueUrl" => json!({"QueueUrl": "http://127.0.0.1/1/dead"}),
        "GetQueueAttributes" => json!({"Attributes": {
            "QueueArn": "arn:aws:sqs:us-east-1:1:dead",
            "ApproximateNumberOfMessages": "1",
            "ApproximateNumberOfMessagesNotVisible": "0",
        }}),
        "ListDeadLetterSourceQueues" => json!({"queueUrls": [REDRIVE[3]]}),
        "ReceiveMessage" => json!({"Messages": [dead(number)]}),
        "Scan" => table_in_use(),
        "BatchGetItem" => json!({"Responses": {"records": []}, "UnprocessedKeys": {}}),
        _ => json!({"Successful": [entry], "Failed": []}),
    };
    (200, answer.to_string())
}

pub(crate) fn counts(told: &Told) -> Value {
    serde_json::from_str(&told.output).unwrap_or_else(|_| panic!("{told:?}"))
}

/// Redrives a queue whose only message reappears, and expects it to be moved once.
#[track_caller]
fn expect_one_move(back: impl Fn(String) -> Value + Send + 'static) {
    let first = std::sync::OnceLock::new();
    let endpoint = endpoint(move |number| {
        let received = *first.get_or_init(|| number);
        // The command reads the record, that of a `run`, their notes and a sample of the table, then sends the message.
        match number == received {
            true => message("dead-1", &json!({})),
            false => back(format!("new-{}", received + 6)),
        }
    });
    let told = endpoint.run(&[&REDRIVE[..], &FUNCTION].concat());
    assert_eq!(told.code, 1, "{told:?}");
    let counts = counts(&told);
    assert_eq!(
        (&counts["moved"], &counts["failed_again"]),
        (&json!(1), &json!(1)),
        "{told:?}"
    );
    assert_eq!(endpoint.count("SendMessageBatch"), 1);
}

#[test]
fn a_message_that_sqs_brings_back_is_moved_once() {
    expect_one_move(|id| message(&id, &json!({})));
}

#[test]
fn a_message_that_the_function_sends_back_is_moved_once() {
    expect_one_move(|id| {
        let original = json!({"OriginalMessageId": {"DataType": "String", "StringValue": id}});
        message("dead-2", &original)
    });
}

#[test]
fn a_message_without_room_for_its_former_id_is_moved_once() {
    expect_one_move(|_| {
        let attribute = json!({"DataType": "String", "StringValue": "x"});
        let full = (0..10).map(|at| (at.to_string(), attribute.clone()));
        let mut back = message("dead-2", &Value::Object(full.collect()));
        back["Attributes"]["SentTimestamp"] = json!(u32::MAX.to_string() + "000");
        back
    });
}

#[test]
fn a_message_that_cannot_be_deleted_ends_the_redrive() {
    let endpoint = Endpoint::new(|operation, number| match operation {
        "DeleteMessageBatch" => {
            let rejected = json!({"__type": "AccessDenied", "message": "not allowed to delete"});
            (403, rejected.to_string())
        }
        _ => answer(operation, number, &|number| {
            message(&format!("dead-{number}"), &json!({}))
        }),
    });
    let told = endpoint.run(&[&REDRIVE[..], &FUNCTION].concat());
    assert_eq!(told.code, 2, "{told:?}");
    for part in ["not allowed to delete", "1 messages are in both queues"] {
        assert!(told.errors.contains(part), "{part:?} is not in {told:?}");
    }
    let last = endpoint.operations().pop();
    assert_eq!(last.unwrap(), "ChangeMessageVisibilityBatch");
    assert_eq!(endpoint.count("SendMessageBatch"), 1);
}

#[test]
fn messages_that_are_back_do_not_hide_those_behind_them() {
    let first = std::sync::OnceLock::new();
    let receives = std::sync::atomic::AtomicUsize::new(0);
    let endpoint = endpoint(move |number| {
        let moved = format!("new-{}", first.get_or_init(|| number) + 6);
        let original = json!({"OriginalMessageId": {"DataType": "String", "StringValue": moved}});
        match receives.fetch_add(1, std::sync::atomic::Ordering::Relaxed) {
            0 => message("dead-1", &json!({})),
            1 => message("back-1", &original),
            2 => message("back-2", &original),
            _ => message("dead-2", &json!({})),
        }
    });
    let told = endpoint.run(&[&REDRIVE[..], &FUNCTION].concat());
    assert_eq!(counts(&told)["moved"], 2, "{told:?}");
}

#[cfg(unix)]
#[test]
fn ctrl_c_ends_a_redrive_between_two_requests_and_tells_what_was_moved() {
    // With a redrive policy, the moves begin before the queue is read.
    let size =
        json!({"Attributes": {"RedrivePolicy": POLICY, "ApproximateNumberOfMessages": "1000000"}});
    let endpoint = Endpoint::new(move |operation, number| match operation {
        "GetQueueAttributes" => (200, size.to_string()),
        _ => answer(operation, number, &|number| {
            message(&format!("dead-{number}"), &json!({}))
        }),
    });
    let told = endpoint.interrupt("-INT", &[&REDRIVE[..], &FUNCTION, &["--yes"]].concat(), 12);
    told.expect(3, &["interrupted"]);
    let deleted = endpoint.operations();
    let deleted = deleted.iter().filter(|name| *name == "DeleteMessageBatch");
    assert_eq!(counts(&told)["moved"], json!(deleted.count()), "{told:?}");
}

#[test]
fn the_reading_of_a_queue_that_keeps_filling_ends() {
    let endpoint = endpoint(|number| message(&format!("dead-{number}"), &json!({})));
    for command in [&REDRIVE[..], &["replay-check", "dead"]] {
        endpoint
            .run(&[command, &FUNCTION].concat())
            .expect(3, &["keeps filling"]);
    }
}
