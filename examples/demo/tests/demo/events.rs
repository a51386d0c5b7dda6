//! The events of `events/`, and their outcomes.

use std::process::Output;

use serde_json::{Value, json};

use crate::runs::{LINES, Lines, PLAIN, demo, event, output, stderr, stdout};

/// `c` for completed and `d` for duplicate; others in full.
const EXPECTED: [(&str, &[&str]); 18] = [
    ("01-first-delivery.json", &["c"]),
    ("02-redelivery.json", &["d"]),
    ("03-duplicate-in-one-batch.json", &["c", "d", "c"]),
    ("04-partial-failure.json", &["c", "failed handler", "c"]),
    (
        "05-fifo-groups.json",
        &["c", "c", "failed handler", "c", "unprocessed group", "c"],
    ),
    (
        "06-malformed-beside-good.json",
        &[
            "c",
            "failed decode",
            "failed decode",
            "failed decode",
            "failed decode",
            "failed decode",
            "failed decode",
            "c",
        ],
    ),
    (
        "07-unusable-amounts.json",
        &[
            "failed decode",
            "failed decode",
            "failed decode",
            "failed decode",
            "c",
        ],
    ),
    ("08-record-without-message-id.json", &["c", "failed decode"]),
    ("09-message-attributes-of-every-type.json", &["c"]),
    ("10-sns-envelope.json", &["c"]),
    ("11-sns-envelope-without-signature.json", &["c"]),
    ("12-sns-raw-delivery.json", &["c"]),
    ("13-eventbridge-event.json", &["c"]),
    ("14-s3-test-event-beside-good.json", &["skipped", "c"]),
    ("15-redriven-from-dead-letter-queue.json", &["d"]),
    (
        "16-same-payment-other-amount.json",
        &["failed payload_mismatch"],
    ),
    ("17-panic-beside-good.json", &["failed panic", "c"]),
    ("18-slow-beside-good.json", &["failed deadline", "c"]),
];

/// Added up by hand from the files, each payment once: see `payment_id`, `account` and `amount`.
fn ledger() -> Value {
    json!({
        "accounts": {
            // 4000 + 2500 + 1000 + 100 + 1 + 5000, and of the fifty 100, 105, … 145
            "1042": 13_826,
            // 1200 + 200 + 400 + 600 + 1500 + 2100 + 450 + 667, and of the fifty 101, 106, … 146
            "2077": 8_352,
            // 700 + 800 + 900 + 3200 + 150 + 250 + 556, and of the fifty 102, 107, … 147
            "3310": 7_801,
            // of the fifty 103, 108, … 148
            "4815": 1_255,
            // of the fifty 104, 109, … 149
            "5923": 1_265,
        },
        "payments": 71,
    })
}

fn expected(short: &str) -> String {
    match short {
        "c" => "completed".to_owned(),
        "d" => "duplicate".to_owned(),
        other => other.to_owned(),
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn every_event_has_its_outcomes_and_the_ledger_is_exact() {
    let lines = &*LINES;

    for (event, outcomes) in EXPECTED {
        let outcomes: Vec<_> = outcomes.iter().map(|outcome| expected(outcome)).collect();
        assert_eq!(lines.outcomes(event), outcomes, "{event}");
    }
    assert_eq!(
        lines.outcomes("19-fifty-messages.json"),
        vec!["completed"; 50]
    );
    assert_eq!(lines.ledger(), &ledger());
    // 71 completed, 2 each; 3 duplicates, 1 each; 4 that failed in the handler, claim and release;
    // 1 other payment under a used id, the claim alone.
    assert_eq!(
        lines.requests(),
        &json!({
            "messages": 92,
            "total": 154,
            "per_message": 154.0 / 92.0,
            "by_operation": { "PutItem": 79, "TransactWriteItems": 71, "DeleteItem": 4 },
        })
    );
}

#[test]
fn the_response_lists_what_comes_back_and_nothing_else() {
    let files = ["01", "04", "08"].map(event);
    let lines = Lines::run(demo(files));

    let clean = lines.answer("01-first-delivery.json");
    assert_eq!(clean["response"], json!({ "batchItemFailures": [] }));
    assert_eq!(clean["error"], Value::Null);

    let name = "04-partial-failure.json";
    let failed = &lines.message_ids(name)[1];
    assert_eq!(
        lines.answer(name)["response"],
        json!({ "batchItemFailures": [{ "itemIdentifier": failed }] })
    );

    let name = "08-record-without-message-id.json";
    assert_eq!(lines.message_ids(name)[1], Value::Null);
    assert_eq!(lines.answer(name)["response"], Value::Null);
    let error = lines.answer(name)["error"].as_str().expect("an error");
    assert!(error.contains("messageId"), "{error}");
}

#[test]
fn a_first_delivery_takes_two_requests_and_a_duplicate_one() {
    let first = Lines::run(demo([event("01")]));
    assert_eq!(
        first.requests()["by_operation"],
        json!({ "PutItem": 1, "TransactWriteItems": 1 })
    );

    let then_duplicate = Lines::run(demo([event("01"), event("02")]));
    assert_eq!(
        then_duplicate.requests()["by_operation"],
        json!({ "PutItem": 2, "TransactWriteItems": 1 })
    );
}

#[test]
fn a_panic_is_one_line_on_standard_error_and_none_in_the_json() {
    let output = output(demo([event("17").as_os_str(), "--json".as_ref()]));

    assert!(output.status.success());
    let printed = stderr(&output);
    assert_eq!(printed.lines().count(), 1, "{printed}");
    assert!(printed.contains("simulated panic"), "{printed}");
    for line in stdout(&output).lines() {
        serde_json::from_str::<Value>(line).expect("every line is JSON");
    }
}

/// Runs the demo and returns what it prints for a person.
fn table(command: std::process::Command) -> String {
    text(&output(command))
}

fn text(output: &Output) -> String {
    assert!(output.status.success(), "{}", stderr(output));
    stdout(output)
}

#[test]
fn a_named_event_has_a_line_per_message() {
    let printed = table(demo([event("04")]));
    let rows: Vec<&str> = printed
        .lines()
        .skip_while(|line| *line != "04-partial-failure")
        .skip(1)
        .take(3)
        .collect();
    for (row, parts) in rows.iter().zip([
        ["aeeccdb0…", "p-1004", "1000", "completed"],
        ["a794e04e…", "p-1005", "500", "failed"],
        ["99369af1…", "p-1006", "700", "completed"],
    ]) {
        for part in parts {
            assert!(row.contains(part), "{part:?} is not in {row}");
        }
    }
    for part in [
        "simulated error",
        "1 of 3 is retried",
        "batchItemFailures",
        "account 1042",
        "each payment took effect once",
        "PutItem",
    ] {
        assert!(printed.contains(part), "{part:?} is not in {printed}");
    }
}

#[test]
fn a_duplicate_names_the_message_that_paid() {
    let printed = table(demo(["01", "02", "03", "15"].map(event)));
    for part in [
        "p-1001     4000  duplicate    paid by an earlier delivery of it",
        "p-1002     2500  duplicate    paid by 5eb6f1df…",
        "p-1001     4000  duplicate    paid by a62f45fa…",
    ] {
        assert!(printed.contains(part), "{part:?} is not in {printed}");
    }
    assert!(!printed.contains("PAID TWICE"), "{printed}");
}

#[test]
fn a_payment_that_a_weaker_key_pays_twice_is_marked() {
    let mut command = demo(["01", "02", "15"].map(event));
    command.args(["--key", "message-id"]);
    let printed = table(command);
    let marked: Vec<&str> = printed
        .lines()
        .filter(|line| line.contains("PAID TWICE"))
        .collect();
    assert_eq!(marked.len(), 1, "{printed}");
    assert!(marked[0].contains("0e93c4ff…"), "{printed}");
    assert!(marked[0].contains("first by a62f45fa…"), "{printed}");
    assert!(printed.contains("Paid more than once: p-1001"), "{printed}");
}

#[test]
fn json_lines_carry_the_errors_text_and_its_reason() {
    let name = "06-malformed-beside-good.json";
    let lines = Lines::run(demo([event("06")]));
    let messages = lines.messages(name);
    assert_eq!(messages[0]["error"], Value::Null);
    for (at, part) in [(3, "`body` is not a string"), (6, "payment_id")] {
        let error = messages[at]["error"].as_str().expect("an error");
        assert!(error.contains(part), "{part:?} is not in {error:?}");
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn without_names_each_event_has_one_line_in_columns() {
    let printed = text(&PLAIN);
    let after = |line: &&str| !line.starts_with("EVENT ");
    let lines: Vec<&str> = printed.lines().skip_while(after).collect();
    let heading = lines.first().expect("a heading");
    let column = heading.find("OUTCOMES").expect("a column");
    let events: Vec<&str> = lines[1..]
        .iter()
        .copied()
        .take_while(|line| !line.is_empty())
        .collect();
    assert_eq!(events.len(), EXPECTED.len() + 1, "{printed}");
    for (line, outcomes) in events.iter().zip([
        "1 completed",
        "1 duplicate",
        "2 completed, 1 duplicate",
        "2 completed, 1 failed",
        "4 completed, 1 failed, 1 unprocessed (group)",
        "2 completed, 6 failed (decode)",
    ]) {
        assert_eq!(&line[column..], outcomes, "{line}");
    }
    assert!(printed.contains("\n19-fifty-messages  "), "{printed}");
    for part in [
        "LEDGER    71 payments, $324.99; 5 accounts, $324.99: each payment took effect once",
        "REQUESTS  154 for 92 messages:",
    ] {
        assert!(printed.contains(part), "{part:?} is not in {printed}");
    }
    assert!(!printed.contains("p-1001"), "{printed}");
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn verbose_adds_the_messages_of_all_events() {
    let printed = table(demo(["--verbose"]));
    for part in ["a62f45fa…  p-1001", "simulated error", "account 1042"] {
        assert!(printed.contains(part), "{part:?} is not in {printed}");
    }
}
