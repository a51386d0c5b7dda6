//! How recordings are added and read.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use aws_smithy_types::date_time::{DateTime, Format};
use lambda_idempotency::{HandlerError, Message, Transaction, Update, Write};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::shop::{self, Change};
use super::sources::{self, HttpChange, StreamChange};
use super::{assert_fails, directory_while_adding, only_recording, recordings_in, test_directory};

const COMMAND: &str = "ADD_RECORDING=1 cargo test recordings::";

/// Returns a directory with a recording of format 1. Users have committed such files, so **never
/// renew these.**
fn committed(source: &str) -> PathBuf {
    Path::new("tests/recordings").join(source)
}

#[tokio::test]
async fn the_committed_recording_of_each_source_is_continued() -> Result<(), TestError> {
    shop::check(Change::None, &committed("sqs")).await?;
    sources::check_events("sales", &committed("events")).await?;
    sources::check_stream(StreamChange::None, &committed("stream")).await?;
    sources::check_requests(HttpChange::None, &committed("requests")).await
}

#[tokio::test]
async fn the_committed_recording_of_each_source_still_finds_a_break() {
    let amount = shop::check(Change::Amount, &committed("sqs")).await;
    assert_fails(amount, &["different values"]);
    let consumer = sources::check_events("totals", &committed("events")).await;
    assert_fails(consumer, &["instead of"]);
    let key = sources::check_stream(StreamChange::KeyBy, &committed("stream")).await;
    assert_fails(key, &["instead of"]);
    let path = sources::check_requests(HttpChange::Path, &committed("requests")).await;
    assert_fails(path, &["instead of"]);
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn the_same_code_records_the_same_bytes_and_no_file_is_changed() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    let other = directory.join("other");
    shop::check(Change::None, &directory).await?;
    shop::check(Change::None, &other).await?;
    let first = fs::read_to_string(only_recording(&directory))?;
    assert_eq!(first, fs::read_to_string(only_recording(&other))?);
    assert!(
        first
            .lines()
            .all(|line| line.matches(r#""item":"#).count() <= 1)
    );

    // As a checkout on Windows, or an editor, saves it.
    let saved = format!("\u{feff}{}", first.replace('\n', "\r\n"));
    fs::remove_file(only_recording(&other))?;
    fs::write(other.join("saved.json"), &saved)?;
    fs::write(other.join(".DS_Store"), [0])?;
    shop::check(Change::None, &other).await?;
    assert_eq!(fs::read_dir(&other)?.count(), 2);

    shop::check(Change::StepAtTheEnd, &other).await?;
    assert!(fs::read_to_string(&recordings_in(&other)[0])?.contains("survey"));
    assert_eq!(fs::read_to_string(other.join("saved.json"))?, saved);
    Ok(())
}

#[tokio::test]
async fn two_branches_add_files_with_different_names() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    let now = || DateTime::from(SystemTime::now()).fmt(Format::DateTime);
    let mut names = Vec::new();
    for consumer in ["sales", "totals"] {
        let branch = directory.join(consumer);
        let before = now()?;
        sources::check_events(consumer, &branch).await?;
        let path = only_recording(&branch);
        let hash = hex::encode(Sha256::digest(fs::read(&path)?));
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        // The test can run across midnight.
        let expected = [before, now()?].map(|time| format!("{time:.10}-{hash:.8}.json"));
        assert!(expected.contains(&name), "{name}");
        names.push(name);
    }
    assert_ne!(names[0], names[1]);
    Ok(())
}

#[tokio::test]
async fn a_file_without_the_key_varying_compares_no_final_values() -> Result<(), TestError> {
    shop::check(Change::WriteOutOfRun, &committed("sqs")).await
}

#[tokio::test]
async fn a_missing_or_unreadable_recording_fails_and_says_how_to_record() -> Result<(), TestError> {
    let directory = test_directory();
    let check = async || sources::check_events("sales", &directory).await;
    let _ = fs::remove_dir_all(&directory);
    assert_fails(check().await, &["has no recording", COMMAND]);

    fs::create_dir_all(&directory)?;
    let whole = fs::read_to_string(committed("events").join("1.json"))?;
    for (text, cause) in [
        (whole[..whole.len() / 2].to_owned(), "EOF"),
        (format!("<<<<<<< HEAD\n{whole}"), "line 1"),
        (
            whole.replace(r#""format": 1"#, r#""format": 2"#),
            "its format is 2",
        ),
    ] {
        fs::write(directory.join("1.json"), text)?;
        assert_fails(check().await, &["1.json can't be read", cause, COMMAND]);
    }
    let of_stream = sources::check_events("sales", &committed("stream")).await;
    let way_out = assert_fails(of_stream, &["its own directory"]);
    assert!(!way_out.contains("delete"), "{way_out}");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_record_a_step_or_a_call_that_no_recording_has_fails() {
    for (change, name) in [
        (Change::NewRun, r#"the record "orders#%run#o-1/invoice""#),
        (Change::StepAtTheEnd, r#"the step "survey""#),
        (Change::NewCall, r#"the call "audit""#),
    ] {
        let checked = shop::check(change, &committed("sqs")).await;
        assert_fails(checked, &["no recording has", name, COMMAND]);
    }
}

#[tokio::test]
async fn a_random_record_id_needs_no_recording() -> Result<(), TestError> {
    shop::check(Change::RandomRun, &committed("sqs")).await
}

#[tokio::test]
async fn a_deleted_item_and_a_removed_attribute_stay_gone() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    // The second message fails unless it finds the work of the first.
    let function = |sandbox: Sandbox| {
        let handler = async |message: Message<String>| {
            let hold = Update::of("items").key("id", "hold");
            let cart = Update::of("items").key("id", "cart").set("seen = :yes");
            let writes: [Write; 2] = match message.body.as_str() {
                "release" => {
                    let delete = aws_sdk_dynamodb::types::Delete::builder().table_name("items");
                    let key = aws_sdk_dynamodb::types::AttributeValue::S("cart".to_owned());
                    [
                        hold.remove("until").into(),
                        delete.key("id", key).build()?.into(),
                    ]
                }
                _ => [
                    hold.set("seen = :yes")
                        .when("attribute_not_exists(until)")
                        .value(":yes", true)
                        .into(),
                    cart.when("attribute_not_exists(id)")
                        .value(":yes", true)
                        .into(),
                ],
            };
            let [first, second] = writes;
            Ok::<_, HandlerError>(Transaction::new().write(first).write(second))
        };
        Ok(sandbox.idempotency().build()?.sqs(handler))
    };
    let sandbox = Sandbox::builder().table("items", ["id"]).start().await?;
    let seeds = [json!({ "id": "hold", "until": 5 }), json!({ "id": "cart" })];
    sandbox.seed("items", seeds).await?;
    let messages = [sqs::json("release"), sqs::json("check")];
    sandbox
        .recordings(&directory)
        .run(function, &messages)
        .await?;

    let recording: Value = fs::read_to_string(only_recording(&directory))?.parse()?;
    for moment in recording["moments"].as_array().unwrap() {
        assert_eq!(moment["retry"]["rejected_inputs"], json!([]), "{moment}");
    }
    Ok(())
}

#[tokio::test]
async fn real_time_and_an_input_that_always_fails_are_rejected() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    let function = |sandbox: Sandbox| {
        let handler = async |_: Message<u32>| Err::<(), _>(HandlerError::from("no account"));
        Ok(sandbox.idempotency().build()?.sqs(handler))
    };
    for (builder, cause) in [
        (Sandbox::builder().real_time(), "`real_time()`"),
        (Sandbox::builder(), "input 1 fails without any fault"),
    ] {
        let recordings = builder.start().await?.recordings(&directory);
        let error = recordings
            .run(function, [&sqs::json(&1)])
            .await
            .unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
    assert!(!directory.exists());
    Ok(())
}
