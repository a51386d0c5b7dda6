//! Input that the demo refuses, and odd input that it accepts.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::runs::{Lines, demo, event, output, stderr, stdout};

/// Exits with 2, says why in one line, and prints nothing else.
fn is_refused(command: Command, why: &str) {
    let output = output(command);
    let printed = stderr(&output);
    assert_eq!(output.status.code(), Some(2), "{printed}");
    assert_eq!(printed.lines().count(), 1, "{printed}");
    assert!(printed.contains(why), "{why:?} is not in {printed:?}");
    assert_eq!(stdout(&output), "");
}

#[test]
fn a_file_that_is_missing_or_not_json_is_refused_before_anything_is_run() {
    let directory = TempDir::new().expect("a directory");
    let text = directory.path().join("text.json");
    fs::write(&text, "not json").expect("a file");
    let missing = directory.path().join("missing.json");
    let nothing = directory.path().join("nothing");
    fs::create_dir(&nothing).expect("a directory");

    is_refused(demo([&event("01"), &text]), "text.json is not JSON");
    is_refused(demo([&event("01"), &missing]), "can't read");
    is_refused(demo([&nothing]), "no event files");
}

#[test]
fn an_unusable_option_is_refused() {
    is_refused(demo(["--key", "payment_id"]), "neither `message-id` nor");
    is_refused(demo(["--key", "/a~2"]), "JSON pointer");
    is_refused(demo(["--bogus"]), "--bogus");
}

#[test]
fn a_database_that_cannot_be_kept_is_refused_and_left_as_it_is() {
    let directory = TempDir::new().expect("a directory");
    let notes = directory.path().join("notes.txt");
    fs::write(&notes, "my notes").expect("a file");
    let nowhere = directory.path().join("missing").join("kept.db");
    let below = notes.join("kept.db");

    for (file, why) in [
        (directory.path(), "it is a directory, not a database file"),
        (&notes, "no SQLite database"),
        (&nowhere, "missing does not exist: create it first"),
        (&below, "Not a directory"),
        (Path::new("/dev/null"), "neither a file nor a directory"),
    ] {
        for part in ["can't keep the database in", why] {
            let mut command = demo([event("01")]);
            command.arg("--keep").arg(file);
            is_refused(command, part);
        }
    }
    assert_eq!(fs::read_to_string(&notes).expect("the file"), "my notes");
}

#[test]
fn an_unusable_endpoint_is_refused() {
    for (endpoint, why) in [
        ("localhost:8000", "must be a URL"),
        // Nothing listens there.
        ("http://127.0.0.1:1", "can't create the table"),
    ] {
        let mut command = demo([event("01")]);
        command.env("AWS_ENDPOINT_URL_DYNAMODB", endpoint);
        is_refused(command, why);
    }
    let mut command = demo(["--keep", "kept.db"]);
    command.env("AWS_ENDPOINT_URL_DYNAMODB", "http://127.0.0.1:1");
    is_refused(command, "leave one of them out");
}

#[test]
fn json_that_is_no_sqs_event_is_shown_with_its_error_and_the_rest_goes_on() {
    let directory = TempDir::new().expect("a directory");
    let files = [
        ("null.json", "null"),
        ("object.json", r#"{"detail": {}}"#),
        ("text.json", r#""Records""#),
        ("no-list.json", r#"{"Records": 5}"#),
        (
            "s3.json",
            r#"{"Records": [{"eventSource": "aws:s3", "s3": {}}]}"#,
        ),
    ];
    let mut arguments = Vec::new();
    for (name, json) in files {
        let path = directory.path().join(name);
        fs::write(&path, json).expect("a file");
        arguments.push(path);
    }
    arguments.push(event("01"));

    let lines = Lines::run_unusable(demo(&arguments));

    for (name, _) in files {
        assert_eq!(lines.answer(name)["response"], Value::Null, "{name}");
        assert!(lines.answer(name)["error"].is_string(), "{name}");
    }
    assert_eq!(lines.outcomes("01-first-delivery.json"), ["completed"]);
    assert_eq!(lines.ledger()["payments"], 1);
}

/// Runs the demo on a file with this text. Returns its error, and the event that it proposes.
fn not_an_event(json: &str) -> (String, Value) {
    let directory = TempDir::new().expect("a directory");
    let path = directory.path().join("given.json");
    fs::write(&path, json).expect("a file");
    let lines = Lines::run_unusable(demo([&path]));
    let answer = lines.answer("given.json");
    let error = answer["error"].as_str().expect("an error").to_owned();
    (error, answer["wrapped"].clone())
}

#[test]
fn what_is_no_event_is_named_and_ends_with_an_exit_code() {
    for (json, part) in [
        ("{}", "no array `Records`"),
        ("[]", "it is an array"),
        ("null", "no array `Records`"),
        ("5", "no array `Records`"),
        (r#"{"Records": []}"#, "`Records` is empty"),
        (r#"{"Records": {}}"#, "no array `Records`"),
        (r#"{"records": []}"#, "no array `Records`"),
        (r#"{"Records": [{"EventSource": "aws:sns"}]}"#, "aws:sns"),
        (r#"{"Records": [{"eventSource": "aws:s3"}]}"#, "aws:s3"),
        (r#"{"requestContext": {}}"#, "no array `Records`"),
    ] {
        let (error, wrapped) = not_an_event(json);
        assert!(error.contains(part), "{part:?} is not in {error:?}");
        assert_eq!(wrapped, Value::Null, "{json}");
    }
}

#[test]
fn a_bare_body_gets_the_event_to_wrap_it_in_and_that_event_runs() {
    let payment =
        "{\"payment_id\": \"p-1\",\n \"account\": \"say \\\"hi\\\"\", \"amount\": 4000}\n";
    let notification = json!({
        "Type": "Notification", "MessageId": "n-1",
        "TopicArn": "arn:aws:sns:eu-central-1:123456789012:payments", "Message": payment,
    });
    let event_bridge_event = json!({
        "id": "e-1", "detail-type": "Payment", "source": "shop",
        "detail": { "payment_id": "p-1", "account": "1042", "amount": 4000 },
    });
    let record = json!({ "messageId": "m-1", "eventSource": "aws:sqs", "body": payment });
    for json in [
        payment.to_owned(),
        json!(payment).to_string(),
        notification.to_string(),
        event_bridge_event.to_string(),
        record.to_string(),
        json!([record]).to_string(),
        format!("[{payment}]"),
        json!({ "Messages": [{ "MessageId": "m-1", "Body": payment }] }).to_string(),
    ] {
        let (_, wrapped) = not_an_event(&json);

        let directory = TempDir::new().expect("a directory");
        let path = directory.path().join("wrapped.json");
        fs::write(&path, wrapped.to_string()).expect("a file");
        let lines = Lines::run(demo([&path]));
        assert_eq!(lines.outcomes("wrapped.json"), ["completed"], "{json}");
        assert_eq!(lines.ledger()["payments"], 1);
    }
    let (_, wrapped) = not_an_event(r#"["com.example.Pointer", {"s3BucketName": "b"}]"#);
    assert_eq!(wrapped["Records"].as_array().map(Vec::len), Some(1));
}

#[test]
fn the_proposed_event_is_printed_on_a_line_of_its_own_without_control_characters() {
    let directory = TempDir::new().expect("a directory");
    let path = directory.path().join("body.json");
    fs::write(&path, "{\"payment_id\": \"\u{9b}31m\"}").expect("a file");

    let output = output(demo([&path]));

    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("not an SQS event"));
    let printed = stdout(&output);
    let event = printed.lines().find(|line| line.starts_with('{'));
    let event: Value = serde_json::from_str(event.expect("the event")).expect("JSON");
    let body = event["Records"][0]["body"].as_str().expect("a body");
    assert_eq!(body, "{\"payment_id\": \"\u{9b}31m\"}");
    assert!(!printed.contains('\u{9b}'), "{printed:?}");
}

#[test]
fn no_output_has_a_character_that_controls_the_terminal_or_turns_the_line() {
    const ODD: &str = "a\u{202e}b\u{9b}c";
    let directory = TempDir::new().expect("a directory");
    let body = json!({"payment_id": ODD, "account": ODD, "amount": 100});
    let mut paid: Value =
        serde_json::from_slice(&fs::read(event("01")).expect("an event")).expect("JSON");
    paid["Records"][0]["messageId"] = ODD.into();
    paid["Records"][0]["body"] = body.to_string().into();
    for (name, content) in [("event.json", paid), ("body.json", body)] {
        let path = directory.path().join(name);
        fs::write(&path, content.to_string()).expect("a file");
        for option in ["--verbose", "--json", &format!("--{ODD}")] {
            let output = output(demo([Path::new(option), &path]));
            let printed = format!("{}{}", stdout(&output), stderr(&output));
            assert!(!printed.contains(['\u{202e}', '\u{9b}']), "{printed:?}");
            assert!(
                printed.contains(r"a\u202eb\u009bc") || printed.contains("a\u{fffd}b"),
                "{printed:?}"
            );
        }
    }
}

#[test]
fn without_a_message_there_is_no_empty_ledger() {
    let directory = TempDir::new().expect("a directory");
    let path = directory.path().join("unusable.json");
    fs::write(&path, "{}").expect("a file");

    let output = output(demo([&path]));

    assert_eq!(output.status.code(), Some(2));
    let printed = stdout(&output);
    assert!(printed.contains("not an SQS event"), "{printed}");
    for part in ["LEDGER", "REQUESTS"] {
        assert!(!printed.contains(part), "{part:?} is in {printed}");
    }
}

#[test]
fn a_picture_that_cannot_be_written_is_refused() {
    let directory = TempDir::new().expect("a directory");
    let nowhere = directory.path().join("missing").join("crash.svg");
    for why in ["can't write the picture", "missing"] {
        let mut command = demo(["--picture"]);
        command.arg(&nowhere);
        is_refused(command, why);
    }
}

#[test]
fn event_files_with_a_byte_order_mark_are_read() {
    let directory = TempDir::new().expect("a directory");
    let json = fs::read_to_string(event("01")).expect("the event");
    let json = json.replace("1042", "größer 💶");
    let marked = format!("\u{feff}{json}");
    for bytes in [
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        marked.into_bytes(),
    ] {
        let path = directory.path().join("encoded.json");
        fs::write(&path, bytes).expect("a file");
        let lines = Lines::run(demo([&path]));
        assert_eq!(lines.ledger()["accounts"]["größer 💶"], 4_000);
    }
}

#[test]
fn an_event_file_in_another_encoding_is_refused() {
    let directory = TempDir::new().expect("a directory");
    for (bytes, why) in [
        (
            &b"{\"name\": \"Andr\xe9\"}"[..],
            "encoded.json has bytes that are not valid UTF-8. Save the file as UTF-8",
        ),
        (b"\xef\xbb\xbf\"\xff\"", "not valid UTF-8"),
        (b"\xff\xfe{\0}", "not valid UTF-16LE"),
        (b"\xfe\xff\0\"\xd8\0\0\"", "not valid UTF-16BE"),
        // UTF-16 without a byte order mark, and UTF-32.
        (b"{\0}\0", "is not JSON"),
        (b"\xff\xfe\0\0{\0\0\0}\0\0\0", "is not JSON"),
        (b"", "is not JSON"),
    ] {
        let path = directory.path().join("encoded.json");
        fs::write(&path, bytes).expect("a file");
        is_refused(demo([&path]), why);
    }
}
