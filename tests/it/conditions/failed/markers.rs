//! Version guards that find an item without a version. The message is stale only if the presence of a
//! marker such as `deleted`, or another version, shows that it is outdated.

use serde_json::json;

use super::Action::Update;
use super::End::{Applied, Stale};
use super::{NO_VERSION, OTHER_PART, OTHER_TYPE, SET_VERSION, Trials};

#[tokio::test]
async fn a_message_for_a_tombstone_is_stale_even_if_the_version_is_missing_or_mistyped() {
    let mut trials = Trials::new().await;
    let rows = [
        (json!({ "deleted": true }), Stale),
        (json!({}), NO_VERSION),
        (json!({ "version": "7", "deleted": true }), Stale),
        (json!({ "version": "7" }), OTHER_TYPE),
    ];
    for guard in [
        "attribute_not_exists(deleted) AND version < :v",
        "NOT attribute_exists(deleted) AND version < :v",
    ] {
        (trials.guard(SET_VERSION, guard, json!({ ":v": 8 }), &rows)).await;
    }
}

#[tokio::test]
async fn the_value_of_a_marker_proves_nothing() {
    let mut trials = Trials::new().await;
    let rows = [
        (json!({ "deleted": true, "version": 7 }), OTHER_PART),
        (json!({ "deleted": true, "version": 9 }), Stale),
        (json!({ "deleted": false, "version": 7 }), Applied),
        (json!({ "deleted": true }), NO_VERSION),
    ];
    let guard = "(attribute_not_exists(deleted) OR deleted = :no) AND version < :v";
    let values = json!({ ":no": false, ":v": 8 });
    trials.guard(SET_VERSION, guard, values, &rows).await;
}

#[tokio::test]
async fn an_attribute_that_only_shows_that_the_item_exists_is_no_marker() {
    let mut trials = Trials::new().await;
    let rows = [(json!({ "created": 1, "meta": {} }), NO_VERSION)];
    for guard in [
        "attribute_not_exists(id) OR version < :v",
        "attribute_not_exists(created) OR version < :v",
        "(attribute_not_exists(meta) AND attribute_not_exists(deleted)) OR meta.version < :v",
    ] {
        (trials.guard(SET_VERSION, guard, json!({ ":v": 8 }), &rows)).await;
    }
}

#[tokio::test]
async fn a_second_version_proves_enough_only_if_the_guard_needs_both() {
    let mut trials = Trials::new().await;
    let (action, values) = (
        Update("SET seq = :s, version = :v"),
        json!({ ":s": 5, ":v": 8 }),
    );
    let (older, newer) = (json!({ "seq": 4 }), json!({ "seq": 6 }));
    let either = "attribute_not_exists(id) OR seq < :s OR version < :v";
    let rows = [(older.clone(), Applied), (newer.clone(), NO_VERSION)];
    trials.guard(action, either, values.clone(), &rows).await;
    let both = "attribute_not_exists(id) OR (seq < :s AND version < :v)";
    let rows = [(older, NO_VERSION), (newer, Stale)];
    trials.guard(action, both, values, &rows).await;
}
