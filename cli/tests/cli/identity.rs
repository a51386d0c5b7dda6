//! A dead letter keeps its record when it is moved.

use lambda_idempotency::Delivery;
use serde_json::{Value, json};

use crate::queues::{POLICY, Queues};
use crate::redrive::{REDRIVE, answer, counts, message};
use crate::support::{Endpoint, FUNCTION, Told};

const IDENTITY: &str = Delivery::IDENTITY_ATTRIBUTE;
const ORIGINAL: (&str, &str) = ("OriginalMessageId", "m-1");
const REASON: (&str, &str) = ("FailureReason", "the handler failed: closed");

/// Returns the message `dead-1` with this many attributes of the producer, and these.
pub(crate) fn letter(of_producer: usize, others: &[(&str, &str)]) -> Value {
    let text = |value: &str| json!({"DataType": "String", "StringValue": value});
    let own = (0..of_producer).map(|at| (format!("a{at}"), text("x")));
    let others = others
        .iter()
        .map(|&(name, value)| (name.to_owned(), text(value)));
    message("dead-1", &own.chain(others).collect())
}

fn moved_by_sqs(mut letter: Value) -> Value {
    letter["Attributes"]["DeadLetterQueueSourceArn"] = json!("arn:aws:sqs:us-east-1:1:payments");
    letter
}

/// Starts an endpoint with this dead letter. Its record, if it is charged, was released with the result of a step.
fn endpoint(letter: Value, is_charged: bool) -> Endpoint {
    let record = json!({"Item": {
        "id": {"S": "payments#dead-1"},
        "status": {"S": "INPROGRESS"},
        "in_progress_expiration": {"N": "1"},
        "expiration": {"N": u32::MAX.to_string()},
        "claim_origin": {"S": "an attempt"},
        "steps": {"M": {"charge": {"S": "1"}}},
    }});
    let mut is_deleted = false;
    Endpoint::reading(move |operation, number, _| {
        is_deleted |= operation == "DeleteMessageBatch";
        match operation {
            "GetItem" if is_charged => (200, record.to_string()),
            "ReceiveMessage" if is_deleted => (200, "{}".to_owned()),
            _ => answer(operation, number, &|_| letter.clone()),
        }
    })
}

/// Returns what the command said, and the entry that it sent.
fn redrive(endpoint: &Endpoint, options: &[&str]) -> (Told, Value) {
    let told = endpoint.run(&[&REDRIVE[..], &FUNCTION, options].concat());
    (
        told,
        endpoint.request("SendMessageBatch")["Entries"][0].clone(),
    )
}

fn replay_check(endpoint: &Endpoint) -> Told {
    endpoint.run(&[&["replay-check", "dead"][..], &FUNCTION].concat())
}

#[test]
fn a_message_is_judged_and_moved_under_the_id_that_has_its_record() {
    let first = Delivery::identity_value("m-0", "{}");
    let of_a_different_body = Delivery::identity_value("m-0", "[]");
    for (letter, id) in [
        (moved_by_sqs(letter(9, &[])), "dead-1"),
        (letter(0, &[(IDENTITY, &first), ORIGINAL, REASON]), "m-0"),
        (moved_by_sqs(letter(9, &[(IDENTITY, &first)])), "m-0"),
        (letter(9, &[(IDENTITY, &of_a_different_body)]), "dead-1"),
        (
            letter(0, &[(IDENTITY, &of_a_different_body), ORIGINAL, REASON]),
            "dead-1",
        ),
        // From a function that writes no identity.
        (letter(0, &[ORIGINAL, REASON]), "m-1"),
        (letter(8, &[ORIGINAL, REASON]), "m-1"),
        (letter(9, &[ORIGINAL]), "m-1"),
        // It has run under its own id since.
        (moved_by_sqs(letter(8, &[ORIGINAL, REASON])), "dead-1"),
        // The producer uses the name, too.
        (letter(0, &[ORIGINAL]), "dead-1"),
    ] {
        let options: &[&str] = if id == "m-1" {
            &["--original-id", "use"]
        } else {
            &[]
        };
        let checked = endpoint(letter.clone(), true)
            .run(&[&["replay-check", "dead"][..], &FUNCTION, options].concat());
        let endpoint = endpoint(letter, true);
        let (told, sent) = redrive(&endpoint, options);
        assert_eq!((told.code, &*told.errors), (0, ""), "{told:?}");
        let record_id = format!("payments#{id}");
        assert_eq!(endpoint.request("GetItem")["Key"]["id"]["S"], record_id);
        let attributes = sent["MessageAttributes"].as_object().unwrap();
        let identity = Delivery::identity_value(id, "{}");
        assert_eq!(attributes[IDENTITY]["StringValue"], identity);
        assert!(attributes.len() <= 10, "{sent}");
        assert!(
            checked.output.contains(&record_id) && checked.errors.is_empty(),
            "{checked:?}"
        );
    }
}

#[test]
fn a_former_id_without_an_identity_is_never_guessed() {
    for letter in [letter(0, &[ORIGINAL, REASON]), letter(9, &[ORIGINAL])] {
        replay_check(&endpoint(letter.clone(), false)).expect(3, &["--original-id"]);
        let (told, sent) = redrive(&endpoint(letter.clone(), false), &["--all"]);
        assert_eq!((told.code, sent.is_null()), (3, true), "{told:?}");

        let (_, sent) = redrive(&endpoint(letter, false), &["--original-id", "ignore"]);
        let attributes = &sent["MessageAttributes"];
        assert_eq!(attributes[ORIGINAL.0]["StringValue"], ORIGINAL.1);
        assert_ne!(
            attributes[IDENTITY]["StringValue"],
            Delivery::identity_value("m-1", "{}")
        );
    }
}

#[test]
fn a_message_that_would_lose_its_steps_stays() {
    let mut largest = letter(0, &[]);
    largest["Body"] = "x".repeat(1024 * 1024).into();
    for letter in [letter(10, &[]), letter(9, &[ORIGINAL]), largest] {
        let endpoint = endpoint(moved_by_sqs(letter), true);
        for options in [&[][..], &["--all"]] {
            let (told, sent) = redrive(&endpoint, options);
            assert_eq!((told.code, sent.is_null()), (1, true), "{told:?}");
            let held = &counts(&told)["held"][0];
            assert_eq!(
                [&held["message_id"], &held["reason_code"]],
                ["dead-1", "no-room"]
            );
        }
        let told = endpoint.run(&[&REDRIVE[..4], &FUNCTION].concat());
        assert!(told.output.contains("held  dead-1  no-room"), "{told:?}");
        let told = replay_check(&endpoint);
        assert!(
            told.output.contains("its steps would run again"),
            "{told:?}"
        );
    }
}

#[test]
fn a_message_without_room_is_moved_as_it_is_and_named() {
    let full = letter(10, &[]);
    for (is_charged, options) in [
        (false, &["message-id"][..]),
        (true, &["message-id", "--repeat-steps"]),
        (true, &["attribute:a0"]),
    ] {
        let endpoint = endpoint(full.clone(), is_charged);
        let told = endpoint.run(&[&REDRIVE[..], &FUNCTION[..5], options].concat());
        assert_eq!(told.code, 0, "{told:?}");
        assert_eq!(counts(&told)["unmarked"], json!(["dead-1"]));
        let is_repeated = counts(&told)["repeated"] == json!(["dead-1"]);
        assert_eq!(is_repeated, options.contains(&"--repeat-steps"));
        assert_eq!(
            told.errors.contains("each copy"),
            options[0] == "message-id"
        );
        assert_eq!(told.errors.contains("none of these"), !is_charged);
        let sent = &endpoint.request("SendMessageBatch")["Entries"][0];
        assert_eq!(sent["MessageAttributes"], full["MessageAttributes"]);
    }
}

#[test]
fn a_message_keeps_identity_and_tenant_when_all_are_moved() {
    let mut letter = letter(0, &[]);
    letter["Attributes"]["MessageGroupId"] = json!("t-1");
    let endpoint = endpoint(letter, false);
    let (_, sent) = redrive(&endpoint, &["--all"]);
    assert!(sent["MessageAttributes"][IDENTITY].is_object(), "{sent}");
    assert_eq!(sent["MessageGroupId"], "t-1");
    assert!(sent["MessageDeduplicationId"].is_null());
}

#[test]
fn a_check_warns_of_copies_of_a_message_without_room() {
    replay_check(&endpoint(letter(10, &[]), false)).expect(0, &["1 run", "each copy"]);
}

#[test]
fn a_fifo_message_without_room_stays_unless_it_is_accepted() {
    let first = "a0 a1 a2 a3 a4 a5 a6 a7 a8 a9";
    let all = format!("{first} a10 a11");
    for (name, option, code, part, moved) in [
        (
            "dead.fifo",
            "",
            1,
            "held  a10  needs-accept  it has no room",
            first,
        ),
        (
            "dead.fifo",
            "--repeat-steps",
            1,
            "held  a10  needs-accept  it has no room",
            first,
        ),
        ("dead.fifo", "--accept a10", 0, "a10 has no room", &all),
        ("dead", "", 0, "a10 has no room", &all),
    ] {
        let mut queues = Queues::with(&all);
        queues.dead[10]["MessageAttributes"] = letter(10, &[])["MessageAttributes"].take();
        move_before_reading(&mut queues, name);
        let command = format!("redrive dead --to q.fifo --yes {option}");
        queues.expect(&command, code, &[part], moved);
    }
}

/// Gives the queue a redrive policy, with which the moves begin before it is read.
fn move_before_reading(queues: &mut Queues, name: &str) {
    let attributes = json!({"Attributes": {
        "QueueArn": format!("arn:aws:sqs:us-east-1:1:{name}"),
        "RedrivePolicy": POLICY,
        "ApproximateNumberOfMessages": "12",
    }});
    let answer = (200, attributes.to_string());
    queues.faults.insert("GetQueueAttributes", answer);
}

#[test]
fn no_option_takes_a_risk_for_a_fifo_message_that_is_not_accepted() {
    let first = "a0 a1 a2 a3 a4 a5 a6 a7 a8 a9";
    let all = format!("{first} a10 a11");
    for (options, end, code, part, moved) in [
        (
            "--repeat-expired --accept a0,a11",
            1,
            1,
            "held  a10  needs-accept  it can repeat",
            first,
        ),
        (
            "--repeat-expired --accept all",
            1,
            0,
            "a10 can repeat",
            &all,
        ),
        (
            "--all --key body:/id",
            u32::MAX,
            1,
            "held  a10  needs-accept  it is done by",
            first,
        ),
        ("--all", u32::MAX, 0, "moved 12", &all),
    ] {
        let mut queues = Queues::with(&all);
        queues
            .dead
            .iter_mut()
            .for_each(|one| one["Body"] = json!({"id": one["Body"]}).to_string().into());
        queues.record("a10", "COMPLETED");
        queues.records.get_mut("payments#a10").unwrap()["expiration"] =
            json!({"N": end.to_string()});
        move_before_reading(&mut queues, "dead.fifo");
        let (endpoint, queues) = queues.serve();
        let command = format!("redrive dead --to q.fifo --yes --trust-options {options}");
        let function = &FUNCTION[..if options.contains("--key") { 4 } else { 6 }];
        let arguments = command.split(' ').chain(function.iter().copied());
        endpoint
            .run(&Vec::from_iter(arguments))
            .expect(code, &[part]);
        assert_eq!(
            queues.lock().unwrap().arrived.len(),
            moved.split(' ').count()
        );
    }
}

#[test]
fn a_move_keeps_the_attribute_that_is_the_key() {
    let endpoint = endpoint(letter(0, &[(IDENTITY, "of:another")]), true);
    let key = format!("attribute:{IDENTITY}");
    endpoint.run(&[&REDRIVE[..], &FUNCTION[..5], &[&key]].concat());
    assert_eq!(
        endpoint.request("GetItem")["Key"]["id"]["S"],
        "payments#of:another"
    );
    let sent = &endpoint.request("SendMessageBatch")["Entries"][0];
    assert_eq!(
        sent["MessageAttributes"][IDENTITY]["StringValue"],
        "of:another"
    );
}
