//! `letters`, which prints and deletes dead letters.

use std::fs;

use serde_json::{Value, json};

use super::desk::Desk;
use super::probes::block;
use super::{Scene, body};
use crate::bank::Rules;
use crate::support::error;

const LETTERS: &str = "lambda-idempotency letters dead";
const BACKUP: &str = "deleted-letters/letters.json";

/// Returns a queue with the twelve messages `m-10` to `m-21`, which takes two receives to read.
async fn twelve_letters() -> Desk {
    let scene = Scene::start(Rules::All, &[]).await;
    let letters = (10..22).map(|number| (number.to_string(), body("o")));
    Desk::new(&scene, letters)
}

fn parse_lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| line.parse().unwrap()).collect()
}

#[tokio::test]
async fn all_letters_are_printed_as_json_lines_and_released() {
    let desk = twelve_letters().await;
    let attributes = json!({
        "kind": { "DataType": "String", "StringValue": "a\n\u{1b}[2J" },
        "seal": { "DataType": "Binary", "BinaryValue": "/wA=" },
    });
    desk.queues.lock().unwrap().dead[0]["MessageAttributes"] = attributes.clone();
    let all = desk.visible();

    let told = desk.run(&block("### Print or delete dead letters"));
    told.expect(0, &[]);
    let letters = parse_lines(&told.output);
    let ids = Vec::from_iter(letters.iter().map(|letter| &letter["MessageId"]));
    assert_eq!(json!(ids), json!(all));
    assert_eq!(letters[0]["Body"], body("o"));
    assert_eq!(letters[0]["MessageAttributes"], attributes);
    assert_eq!(desk.visible(), all);
}

#[tokio::test]
async fn deleted_letters_are_appended_to_their_file() {
    let desk = twelve_letters().await;
    let all = desk.visible();
    desk.delete("m-10").expect(0, &["deleted: m-10"]);
    desk.delete("m-11 m-typo")
        .expect(1, &["deleted: m-11", "not found: m-typo"]);
    assert_eq!(desk.visible(), all[2..]);
    let saved = parse_lines(&fs::read_to_string(desk.path(BACKUP)).unwrap());
    let ids = Vec::from_iter(saved.iter().map(|letter| &letter["MessageId"]));
    assert_eq!(ids, ["m-10", "m-11"]);
}

#[cfg(unix)]
#[tokio::test]
async fn the_backup_is_hidden_from_other_users_and_from_git() {
    use std::os::unix::fs::PermissionsExt as _;

    for exists in [false, true] {
        let desk = twelve_letters().await;
        if exists {
            desk.run("mkdir -m 755 deleted-letters").expect(0, &[]);
        }
        desk.delete("m-10").expect(0, &[BACKUP]);
        let mode = |path: &str| fs::metadata(desk.path(path)).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode("deleted-letters"), 0o700);
        assert_eq!(mode(BACKUP), 0o600);
        let ignored = fs::read_to_string(desk.path("deleted-letters/.gitignore")).unwrap();
        assert_eq!(ignored, "*\n");
    }
}

#[tokio::test]
async fn a_letter_begins_its_own_line_after_a_write_that_failed_halfway() {
    let desk = twelve_letters().await;
    let fragment = r#"{"MessageId":"m-10","Bo"#;
    fs::create_dir(desk.path("deleted-letters")).unwrap();
    fs::write(desk.path(BACKUP), fragment).unwrap();
    desk.delete("m-10").expect(0, &["deleted: m-10"]);
    let saved = fs::read_to_string(desk.path(BACKUP)).unwrap();
    let (first, rest) = saved.split_once('\n').unwrap();
    assert_eq!(first, fragment);
    assert_eq!(parse_lines(rest)[0]["MessageId"], "m-10");
}

#[tokio::test]
async fn nothing_is_deleted_without_ids_or_a_confirmation() {
    let desk = twelve_letters().await;
    let all = desk.visible();
    for (arguments, code, parts) in [
        ("--delete --yes", 2, &["<ID>"][..]),
        ("--delete m-21", 2, &["nothing was deleted"]),
        ("--delete m-21 --dry-run --yes", 0, &["m-21"]),
        ("m-21 m-typo", 1, &["m-21", "not found: m-typo"]),
    ] {
        desk.run(&format!("{LETTERS} {arguments}"))
            .expect(code, parts);
        assert_eq!(desk.visible(), all, "{arguments}");
    }
    assert!(!desk.path("deleted-letters").exists());
}

#[tokio::test]
async fn all_letters_are_released_after_an_error() {
    let desk = twelve_letters().await;
    let all = desk.visible();
    let denied = error("AccessDenied", "no");
    desk.queues
        .lock()
        .unwrap()
        .faults
        .insert("DeleteMessage", denied);
    desk.delete("m-10").expect(2, &["AccessDenied"]);
    assert_eq!(desk.visible(), all);

    fs::remove_file(desk.path(BACKUP)).unwrap();
    fs::create_dir(desk.path(BACKUP)).unwrap();
    desk.delete("m-10")
        .expect(2, &["m-10 was not deleted", BACKUP]);
    assert_eq!(desk.visible(), all);
}

#[cfg(unix)]
#[tokio::test]
async fn all_letters_are_released_after_ctrl_c() {
    let scene = Scene::start(Rules::All, &[]).await;
    let letters = (0..20_000).map(|number| (number.to_string(), String::new()));
    let desk = Desk::new(&scene, letters);
    let told = desk
        .sqs
        .interrupt("-INT", &["letters", "dead", "m-typo"], 5);
    told.expect(3, &["interrupted"]);
    assert!(!told.errors.contains("not found"), "{told:?}");
    assert_eq!(desk.visible().len(), 20_000);
}
