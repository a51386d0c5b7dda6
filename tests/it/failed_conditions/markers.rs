//! Version guards that find an item without a version. The message is stale only if a marker such as
//! `deleted`, or another comparison, shows that it is outdated.

use serde_json::json;

use super::End::{Applied, Failed, Stale};
use super::Trials;

#[tokio::test]
async fn a_message_for_a_tombstone_is_stale_but_fails_for_another_item_without_a_version() {
    let mut trials = Trials::of_guards().await;
    let rows = [(json!({ "deleted": true }), Stale), (json!({}), Failed)];
    for guard in [
        "attribute_not_exists(deleted) AND version < :v",
        "NOT attribute_exists(deleted) AND version < :v",
        "(attribute_not_exists(id) AND attribute_not_exists(deleted)) OR version < :v",
    ] {
        trials.assert(guard, json!({ ":v": 8 }), &rows).await;
    }
}

#[tokio::test]
async fn a_message_for_a_tombstone_is_stale_even_if_the_version_is_mistyped() {
    let mut trials = Trials::of_guards().await;
    let rows = [
        (json!({ "version": "7", "deleted": true }), Stale),
        (json!({ "version": "7" }), Failed),
    ];
    for guard in [
        "attribute_not_exists(deleted) AND version < :v",
        "NOT attribute_exists(deleted) AND version < :v",
    ] {
        trials.assert(guard, json!({ ":v": 8 }), &rows).await;
    }
}

#[tokio::test]
async fn a_marker_that_is_also_compared_marks_a_tombstone_with_a_value_of_any_type() {
    let mut trials = Trials::of_guards().await;
    let rows = [
        (json!({ "deleted": true }), Stale),
        (json!({ "deleted": "2026-01-31" }), Stale),
        (json!({ "deleted": false, "version": 7 }), Applied),
        (json!({}), Failed),
    ];
    let guard = "(attribute_not_exists(deleted) OR deleted = :no) AND version < :v";
    let values = json!({ ":no": false, ":v": 8 });
    trials.assert(guard, values, &rows).await;
}

#[tokio::test]
async fn an_attribute_that_only_shows_that_the_item_exists_is_no_marker() {
    let mut trials = Trials::of_guards().await;
    let rows = [(json!({ "created": 1, "meta": {} }), Failed)];
    for guard in [
        "attribute_not_exists(id) OR version < :v",
        "attribute_not_exists(created) OR version < :v",
        "(attribute_not_exists(meta) AND attribute_not_exists(deleted)) OR meta.version < :v",
    ] {
        trials.assert(guard, json!({ ":v": 8 }), &rows).await;
    }
}

#[tokio::test]
async fn another_comparison_can_show_that_the_item_without_a_version_is_newer() {
    let mut trials = Trials::of_guards().await;
    for (comparison, older, newer) in [("seq < :s", 4, 5), ("seq <= :s", 5, 6), ("seq <> :s", 4, 5)]
    {
        let values = json!({ ":s": 5, ":v": 8 });
        let (older, newer) = (json!({ "seq": older }), json!({ "seq": newer }));
        let either = format!("attribute_not_exists(id) OR {comparison} OR version < :v");
        let rows = [(older.clone(), Applied), (newer.clone(), Stale)];
        trials.assert(&either, values.clone(), &rows).await;
        let both = format!("attribute_not_exists(id) OR ({comparison} AND version < :v)");
        let rows = [(older, Failed), (newer, Stale)];
        trials.assert(&both, values, &rows).await;
    }
}

#[tokio::test]
async fn a_stored_number_in_another_spelling_shows_that_the_message_is_a_repetition() {
    let mut trials = Trials::of_guards().await;
    let guard = "attribute_not_exists(id) OR seq <> :s OR version < :v";
    let rows = [(json!({ "seq": 5 }), Stale), (json!({ "seq": 4 }), Applied)];
    let values = json!({ ":s": { "N": "5.0" }, ":v": 8 });
    trials.assert(guard, values, &rows).await;
}
