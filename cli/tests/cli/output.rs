//! Users' text on a terminal, and readers that leave.

use serde_json::{Value, json};

use crate::queues::Queues;
use crate::records::{run_on, table};
use crate::redrive::REDRIVE;
use crate::support::{Endpoint, FUNCTION, Told, error, run};

const TEXT: &str = "é\u{1b}[2J\r\nforged\u{7f}\u{9b}\u{202e}\u{2028}.";
const SHOWN: &str = r"é\u001b[2J\r\nforged\u007f\u009b\u202e\u2028.";

#[track_caller]
fn expect_text(told: &Told) {
    // A result is JSON text, so `--json` escapes its escapes.
    let all = format!("{}{}", told.output, told.errors).replace(r"\\", r"\");
    assert!(all.contains(SHOWN), "{told:?}");
    // A name in quotes has the escapes of Rust.
    let all = all.replace(&TEXT.escape_debug().to_string(), "");
    assert!(!all.replace(SHOWN, "").contains("forged"), "{told:?}");
}

#[test]
fn control_characters_of_records_are_shown_as_text() {
    let result = format!("[\n{}]", json!(TEXT));
    let endpoint = table(
        json!({"id": {"S": TEXT}, "data": {"S": result}, "steps": {"M": {TEXT: {"S": "1"}}}}),
    );
    for arguments in [
        &["list"][..],
        &["show", TEXT],
        &["show", TEXT, "--json"],
        &["forget", TEXT, "--yes"],
    ] {
        expect_text(&run_on(&endpoint, arguments));
    }
    run_on(&endpoint, &["show", TEXT]).expect(0, &[r"result     [\n"]);
    let told = run_on(&endpoint, &["list", "--json"]);
    expect_text(&told);
    let row: Value = serde_json::from_str(&told.output).unwrap();
    assert_eq!(row["record_id"], TEXT);
}

#[test]
fn control_characters_of_messages_are_shown_as_text() {
    let mut queues = Queues::with("a");
    queues.dead[0]["Body"] = json!({"id": TEXT}).to_string().into();
    let (endpoint, _) = queues.serve();
    for options in [&["body:/id"][..], &["body:/id", "--json"]] {
        expect_text(
            &endpoint.run(&[&["replay-check", "dead"][..], &FUNCTION[..5], options].concat()),
        );
    }
    expect_text(&endpoint.run(&[&["redrive", "dead", "--to", TEXT][..], &FUNCTION].concat()));
}

#[test]
fn control_characters_of_errors_and_arguments_are_shown_as_text() {
    let endpoint = Endpoint::new(|_, _| error("ValidationException", &format!("{TEXT}!")));
    for arguments in [&["list"][..], &["list", "--status", TEXT], &["show", TEXT]] {
        let mut told = run_on(&endpoint, arguments);
        told.errors = told.errors.lines().next().unwrap().to_owned();
        told.expect(2, &[SHOWN]);
    }
    expect_text(&run(&["check", TEXT]));
    expect_text(&run(&["explain", TEXT]));
    expect_text(&run(&["table", "create", TEXT, "--dry-run"]));
}

#[test]
fn control_characters_of_templates_are_shown_as_text() {
    let variables = json!({"Variables": {"IDEMPOTENCY_TABLE": "records"}});
    let properties = json!({"Runtime": "provided.al2023", "Environment": variables});
    let function = json!({"Type": "AWS::Lambda::Function", "Properties": properties});
    let template = format!(r#"{{"Resources": {{"{SHOWN}": {function}}}}}"#);
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/control.json");
    std::fs::write(file, template).unwrap();
    expect_text(&run(&["check", file]));
    expect_text(&run(&["check", file, "--json"]));
}

#[test]
fn a_list_ends_with_its_reader() {
    let endpoint = Endpoint::new(|_, number| {
        let record =
            json!({"id": {"S": format!("payments#{number}")}, "status": {"S": "COMPLETED"}});
        let next = (number < 5).then_some(&record);
        (
            200,
            json!({"Items": [record], "LastEvaluatedKey": next}).to_string(),
        )
    });
    assert_eq!(
        endpoint.run_without_reader(&["list", "--table", "records"]),
        0
    );
    assert_eq!(endpoint.count("Scan"), 1);
}

#[test]
fn a_redrive_without_a_reader_does_its_work_and_keeps_its_exit_code() {
    let (endpoint, queues) = Queues::with("a b").serve();
    let arguments = [&REDRIVE[..], &FUNCTION].concat();
    assert_eq!(endpoint.run_without_reader(&arguments), 0);
    assert_eq!(queues.lock().unwrap().arrived, ["a", "b"]);
    // The queue is empty now.
    assert_eq!(endpoint.run_without_reader(&arguments), 2);
}
