//! The order in which `put_if_newer` takes versions that are strings.

use lambda_idempotency::{Done, Transaction};
use serde_json::json;

use super::End::{Applied, Stale};
use super::{OTHER_ORDER, OTHER_TYPE, Scene, Trials};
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

#[test]
fn only_a_date_that_does_not_begin_with_its_year_is_refused() {
    let error_of = |version: &str| {
        let put = Transaction::new().put_if_newer("orders", json!({ "v": version }), "v");
        put.validate().err().map(|error| error.to_string())
    };
    #[rustfmt::skip]
    let refused = [
        "Thu, 03 Dec 2026 10:00:00 GMT", "Thursday 3 December", "Dec 3, 2026", "december 3", "3 Dec 2026",
        "03-DEC-26", "03/Dec/2026:10:00:00", "3.December", "12/3/2026", "3-12-1900 10:00", "03.12.2099",
    ];
    for version in refused {
        let error = error_of(version).expect(version);
        assert!(error.contains("as a number, in a new attribute"), "{error}");
    }
    #[rustfmt::skip]
    let accepted = [
        "2026-12-03 9:30:00.0", "9:30", "2026-1-9", "1.0.1900", "1.12.2026", "12/3/26", "12/3/2100", "1-2-20260",
        "12 3 2026", "3-decoded", "99-dec", "May", "sunset 3", "mar-1", "ü", "3ü", "",
    ];
    for version in accepted {
        assert_eq!(error_of(version), None, "{version}");
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn an_older_message_never_wins_and_a_newer_one_is_never_stale() {
    let time = |text| json!(format!("2026-01-{text}"));
    // Each row has the older version, the newer one, and the end of each if it arrives second.
    #[rustfmt::skip]
    let rows = [
        (json!(9), json!(10), Stale, Applied),
        (json!("8"), json!("9"), Stale, Applied),
        (json!("09"), json!("10"), Stale, Applied),
        (json!("1"), json!("10"), Stale, Applied),
        (json!("9"), json!("10"), OTHER_ORDER, OTHER_ORDER),
        (json!("v8"), json!("v9"), Stale, Applied),
        (json!("v9"), json!("v10"), OTHER_ORDER, OTHER_ORDER),
        (json!("1.8.0"), json!("1.9.0"), Stale, Applied),
        (json!("1.9.0"), json!("1.10.0"), OTHER_ORDER, OTHER_ORDER),
        (json!("1.9.10"), json!("2.0.0"), Stale, OTHER_ORDER),
        (json!("1.8"), json!("1.9"), Stale, Applied),
        (json!("1.9"), json!("1.10"), OTHER_ORDER, OTHER_ORDER),
        (json!("1.5"), json!("1.25"), OTHER_ORDER, OTHER_ORDER),
        (json!("179000000.5"), json!("179000000.25"), OTHER_ORDER, OTHER_ORDER),
        (json!("1790000000.25"), json!("1790000000.5"), Stale, Applied),
        (json!("2026-01-31"), json!("2026-02-01"), Stale, Applied),
        (json!(9), json!("10"), OTHER_TYPE, OTHER_TYPE),
        (json!("9"), json!(10), OTHER_TYPE, OTHER_TYPE),
        (json!(9), time("31T10:00:00Z"), OTHER_TYPE, OTHER_TYPE),
        (time("31T10:00:00Z"), time("31T11:00:00Z"), Stale, Applied),
        (time("31T10:00:00+00:00"), time("31T11:00:00+00:00"), Stale, Applied),
        (time("31T10:00:00+02:00"), time("31T11:00:00+02:00"), Stale, Applied),
        (time("31T10:00:00-05:00"), time("31T11:00:00-05:00"), Stale, Applied),
        (time("31T10:00:00+00:00"), time("31T11:00:00Z"), Stale, Applied),
        (time("31T09:00:00+02:00"), time("31T11:00:00Z"), Stale, Applied),
        (time("28T10:00:00-05:00"), time("31T10:00:00+02:00"), Stale, Applied),
        (time("28T10:00:00-05:00"), time("31T10:00:00Z"), Stale, Applied),
        (time("31T12:00:00+02:00"), time("31T11:00:00Z"), OTHER_ORDER, OTHER_ORDER),
        (time("31T10:00:00Z"), time("31T09:00:00-05:00"), OTHER_ORDER, OTHER_ORDER),
        (time("31T02:30:00+02:00"), time("31T02:10:00+01:00"), OTHER_ORDER, OTHER_ORDER),
        (time("31T01:00:00Z"), time("30T23:00:00-05:00"), OTHER_ORDER, OTHER_ORDER),
        (time("31T08:00:00-05:00"), time("31T14:00:00Z"), Stale, OTHER_ORDER),
        (time("31 10:00:00-05"), time("31 11:00:00-05"), Stale, Applied),
        (time("31 10:00:00-05"), time("31 09:00:00-08"), OTHER_ORDER, OTHER_ORDER),
    ];
    let mut trials = Trials::new().await;
    for (older, newer, of_older, of_newer) in &rows {
        for (stored, ours, end) in [(newer, older, of_older), (older, newer, of_newer)] {
            let [stored, ours] = [stored, ours].map(|version| json!({ "version": version }));
            let put = |scene: &Scene<1>| scene.items[0].put_if_newer(scene.wanted(), &ours);
            trials.assert(&ours.to_string(), [&stored], *end, put).await;
        }
    }
}

#[tokio::test]
async fn a_newer_version_fails_if_a_number_in_it_has_gained_a_digit() {
    let mut trials = Trials::new().await;
    for (older, newer) in [
        ("9-0af", "10-a3f"),
        ("19-0af", "100-a3f"),
        ("2026-1-9", "2026-1-10"),
        ("2026-01-05 9:30:00.0", "2026-01-05 14:00:00.0"),
        ("ü9-a", "ü10-a"),
        ("a-9-b", "a-10-b"),
        // None of these points follows seconds.
        ("r-12.9-a", "r-12.10-a"),
        ("r:1.9-a", "r:1.10-a"),
        ("r:123.9-a", "r:123.10-a"),
        ("179000000.9-a", "179000000.10-a"),
    ] {
        let stored = json!({ "version": older });
        let ours = json!({ "version": newer });
        let put = |scene: &Scene<1>| scene.items[0].put_if_newer(scene.wanted(), &ours);
        trials.assert(newer, [&stored], OTHER_ORDER, put).await;
    }
}

#[tokio::test]
async fn a_late_version_stays_stale_if_its_bytes_sort_correctly() {
    let pairs = [
        ["8-fff", "9-0af"],
        ["09-fff", "10-0af"],
        ["2026-1-8", "2026-1-9"],
        ["a-", "a-1"],
        ["ä-1", "ö-1"],
        // ULIDs, KSUIDs and UUIDs, with a suffix.
        [
            "01JH8ZK3T5W6X7Y8Z9ABC123XY#1",
            "01JH8ZK3T5W6X7Y8Z9ABC9ZZXY#1",
        ],
        [
            "01JH8ZK3T5W6X7Y8Z9ABCDEF10#1",
            "01JH8ZK3T5W6X7Y8Z9ABCDEF9Z#1",
        ],
        [
            "2Hk123aQ0pXbYcZdWeVfUgThSiR-1",
            "2Hk9zzaQ0pXbYcZdWeVfUgThSiR-1",
        ],
        [
            "0194a3b2-123f-7abc-8def-0123456789ab/1",
            "0194a3b2-9fff-7abc-8def-0123456789ab/1",
        ],
        [
            "0194a3b2-0999-7abc-8def-0123456789ab/1",
            "0194a3b2-1000-7abc-8def-0123456789ab/1",
        ],
        // A negative number, and fractions of a second.
        ["-10 a", "-9 a"],
        ["2026-01-31 10:00:05.25 UTC", "2026-01-31 10:00:05.5 UTC"],
        ["2026-01-31T10:00:05.25", "2026-01-31T10:00:05.5"],
        ["1790000000.25-a", "1790000000.5-a"],
    ];
    assert_rising(&pairs.map(|pair| pair.map(str::to_owned))).await;
}
