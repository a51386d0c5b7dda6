//! The order in which `put_if_newer` takes versions that are strings.

use lambda_idempotency::{Done, Transaction};
use serde_json::json;

use crate::support::{Lab, text};

/// Puts the first of each pair and then the second, which has to replace it only if `is_newer`.
async fn assert_second(pairs: &[[String; 2]], is_newer: bool) {
    let lab = Lab::new().await;
    let (idempotency, table) = (lab.idempotency(), &lab.tables.payments);
    for [stored, ours] in pairs {
        let id = format!("{stored} {ours}");
        let first = lab.direct.put_item().table_name(table);
        let first = first.item("id", text(&id)).item("version", text(stored));
        first.send().await.unwrap();
        let item = json!({ "id": id, "version": ours });
        let second = Transaction::new().put_if_newer(table, item, "version");
        let work = async || Ok(second.returning(String::new()));
        let done = lab.run_under(&idempotency, &id, work).await.expect(&id);
        let (expected, kept) = match is_newer {
            true => (Done::Completed(String::new()), ours),
            false => (Done::Stale, stored),
        };
        assert_eq!(done, expected, "{id}");
        assert_eq!(lab.item(table, &id).await.unwrap()["version"], text(kept));
    }
}

/// Asserts that the second of each pair replaces the first, and that the first is stale after it.
async fn assert_rising(pairs: &[[String; 2]]) {
    assert_second(pairs, true).await;
    let reversed = pairs.iter().cloned().map(|[older, newer]| [newer, older]);
    assert_second(&reversed.collect::<Vec<_>>(), false).await;
}

fn times(pairs: &[[&str; 2]], zone: &str) -> Vec<[String; 2]> {
    let time = |clock| format!("2026-01-31T{clock}{zone}");
    pairs.iter().map(|pair| pair.map(time)).collect()
}

#[tokio::test]
async fn a_ulid_that_ends_like_a_time_in_utc_is_ordered_by_its_bytes() {
    let ulid = |end| format!("01JH8ZK3T5W6X7Y8Z9ABCDEF{end}");
    assert_rising(&[["0Y", "0Z"].map(ulid), ["0Z", "10"].map(ulid)]).await;
}

#[tokio::test]
async fn a_time_in_utc_is_newer_than_itself_without_its_last_digits() {
    let pairs = [
        ["10:00", "10:00:05"],
        ["10:00", "10:00:00.5"],
        ["10:00:05", "10:00:05.25"],
        ["10:00:05.12345678", "10:00:05.123456789"],
        ["10:00:05.123456789", "10:00:05.1234567891"],
    ];
    assert_rising(&times(&pairs, "Z")).await;
}

#[tokio::test]
async fn times_in_utc_that_all_have_the_suffix_of_java_are_ordered_as_times() {
    let pairs = [
        ["10:00", "10:00:05"],
        ["10:00:05", "10:00:05.25"],
        ["10:00:05.2", "10:00:05.25"],
    ];
    assert_rising(&times(&pairs, "Z[UTC]")).await;
}

#[tokio::test]
async fn the_same_time_in_another_spelling_is_stale() {
    let pairs = [
        ["10:00", "10:00:00"],
        ["10:00:00", "10:00"],
        ["10:00", "10:00:00.000"],
        ["10:00:05.2", "10:00:05.200"],
        ["10:00:05.200", "10:00:05.2"],
    ];
    assert_second(&times(&pairs, "Z"), false).await;
}
