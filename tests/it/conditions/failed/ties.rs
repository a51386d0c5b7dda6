//! A message with the item's own version is stale only if its write would change nothing.

use serde_json::json;

use super::Action::{Delete, Update};
use super::End::{Alternative, Dropped, Stale};
use super::*;

#[tokio::test]
async fn a_tie_fails_if_its_value_is_a_change() {
    let mut trials = Trials::new().await;
    let (ten, eleven) = ("2026-01-31T10:00:00Z", "2026-01-31T11:00:00Z");
    // Each row has the stored value, the message's value, and the end.
    #[rustfmt::skip]
    let rows = [
        (json!("open"), json!("paid"), TIE),
        (json!("open"), json!("open"), Stale),
        (json!(5), json!(6), TIE),
        (json!(5), json!("5"), TIE),
        (json!(5), json!({ "N": "5.0" }), Stale),
        (json!(null), json!("paid"), TIE),
        (json!("open"), json!(null), TIE),
        (json!({ "a": 1 }), json!({ "a": 2 }), TIE),
        (json!({ "a": 1 }), json!({ "a": 1, "b": null }), Stale),
        (json!(["a", "b"]), json!(["b", "a"]), TIE),
        (json!(["a"]), json!(["a", "b"]), TIE),
        (json!({ "SS": ["a", "b"] }), json!({ "SS": ["b", "a"] }), Stale),
        (json!({ "SS": ["a"] }), json!({ "SS": ["a", "b"] }), TIE),
        (json!(ten), json!(eleven), Stale),
        (json!(eleven), json!(ten), TIE),
        (json!({ "at": ten }), json!({ "at": eleven }), Stale),
        (json!(1_790_000_000), json!(1_790_000_060), Stale),
        (json!(1_790_000_060), json!(1_790_000_000), TIE),
    ];
    let action = Update("SET version = :v, field = :field");
    for (stored, ours, end) in rows {
        let rows = [(json!({ "version": 8, "field": stored }), end)];
        let values = json!({ ":v": 8, ":field": ours });
        trials.guard(action, OLDER, values, &rows).await;
    }
}

#[tokio::test]
async fn a_larger_number_is_a_later_time_only_in_the_years_2025_to_2059() {
    let mut trials = Trials::new().await;
    let action = Update("SET version = :v, field = :field");
    for unit in [1_u64, 1_000, 1_000_000, 1_000_000_000] {
        let billion = 1_000_000_000 * unit;
        let start = 1_735_689_600 * unit;
        let limit = 2_840_140_800 * unit;
        for (stored, ours, end) in [
            // A balance grows.
            (1_500_000_000 * unit, 1_600_000_000 * unit, TIE),
            (billion, start - 1, TIE),
            (billion, start, Stale),
            (billion, limit - 1, Stale),
            (billion, limit, TIE),
            (billion - 1, start, TIE),
        ] {
            let rows = [(json!({ "version": 8, "field": stored }), end)];
            let values = json!({ ":v": 8, ":field": ours });
            trials.guard(action, OLDER, values, &rows).await;
        }
    }
}

#[tokio::test]
async fn a_tie_fails_if_it_removes_something_but_not_for_a_computed_value() {
    let mut trials = Trials::new().await;
    let stored = json!({ "version": 8, "hits": 5, "nothing": null });
    for (action, end) in [
        (Update("SET version = :v REMOVE hits"), TIE),
        (Update("SET version = :v, other_hits = :n"), TIE),
        (Delete, TIE),
        (Update("SET version = :v REMOVE absent, nothing"), Stale),
        (Update("SET version = :v, absent = :null"), Stale),
        (Update("SET version = :v ADD hits :n"), Stale),
        (Update("SET version = :v, hits = hits + :n"), Stale),
        (Update("SET version = :v, a = if_not_exists(a, :n)"), Stale),
    ] {
        let values = json!({ ":v": 8, ":n": 1, ":null": null });
        let newer = json!({ "version": 9, "hits": 5 });
        let rows = [(stored.clone(), end), (newer, Stale)];
        trials.guard(action, OLDER, values, &rows).await;
    }
}

#[tokio::test]
async fn a_tied_put_fails_if_it_changes_adds_or_drops_a_field() {
    let mut trials = Trials::new().await;
    for version in [
        json!(8),
        json!("v8"),
        json!("2026-01-31T10:00:05Z"),
        json!("2026-01-31T10:00:05.25Z"),
        json!("2026-01-31T10:00:05+00:00"),
        json!("2026-01-31T10:00:05-05:00"),
    ] {
        let stored = json!({ "version": version, "phase": "open" });
        for (mut ours, end) in [
            (json!({ "phase": "paid" }), TIE),
            (json!({ "phase": "open", "note": "new" }), TIE),
            (json!({}), TIE),
            (json!({ "phase": "open", "note": null }), Stale),
        ] {
            ours["version"] = version.clone();
            let put = |scene: &Scene<1>| scene.items[0].put_if_newer(scene.wanted(), &ours);
            trials.assert(&ours.to_string(), [&stored], end, put).await;
        }
    }
}

#[tokio::test]
async fn two_changes_from_the_same_previous_version_are_a_tie() {
    let rows = [
        (json!({ "version": 8, "phase": "open" }), TIE),
        (json!({ "version": 8, "phase": "paid" }), Stale),
    ];
    let action = Update("SET phase = :paid ADD version :one");
    let values = json!({ ":previous": 7, ":one": 1, ":paid": "paid" });
    let mut trials = Trials::new().await;
    (trials.guard(action, "version = :previous", values, &rows)).await;
}

#[tokio::test]
async fn a_counter_at_its_limit_is_no_tie() {
    let rows = [(json!({ "seats": 8, "buyer": "ann" }), Stale)];
    let action = Update("SET buyer = :buyer ADD seats :one");
    let values = json!({ ":most": 8, ":one": 1, ":buyer": "bob" });
    let mut trials = Trials::new().await;
    trials.guard(action, "seats < :most", values, &rows).await;
}

#[tokio::test]
async fn a_tie_is_advised_to_use_if_stale_which_accepts_it() {
    let mut trials = Trials::new().await;
    let stored = json!({ "version": 8, "etag": "a" });
    let ours = json!({ "version": 8, "etag": "b" });
    let put = |scene: &Scene<1>| scene.items[0].put_if_newer(scene.wanted(), &ours);
    let error = trials.assert("plain", [&stored], TIE, put).await;
    assert!(error.contains("`.if_stale(Transaction::new())`"), "{error}");
    assert!(
        !error.contains("<=") && !error.contains("or_else"),
        "{error}"
    );

    let advised = |scene: &Scene<1>| put(scene).if_stale(Transaction::new());
    trials.assert("advised", [&stored], Dropped, advised).await;
    let instead = |scene: &Scene<1>| put(scene).if_stale(scene.alternative());
    (trials.assert("instead", [&stored], Alternative, instead)).await;
    // An `if_stale` excuses no guard that proves nothing.
    let mistyped = json!({ "version": "7" });
    (trials.assert("mistyped", [&mistyped], OTHER_TYPE, advised)).await;
}
