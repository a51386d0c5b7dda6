//! Version guards with two parts, of which one has a mistake. The message is stale only if a version
//! shows that it is outdated.

use serde_json::{Value, json};

use super::Action::Update;
use super::End::{Applied, Stale};
use super::{OLDER, OTHER_PART, OTHER_TYPE, SET_VERSION, Trials};

#[tokio::test]
async fn next_to_a_mistyped_version_no_flag_makes_a_message_stale() {
    let mut trials = Trials::new().await;
    let item = |active: Value| json!({ "version": "7", "active": active });
    let rows = [
        (item(json!(true)), OTHER_TYPE),
        (item(json!(false)), OTHER_TYPE),
        (item(json!("true")), OTHER_TYPE),
        (json!({ "version": 7, "active": true }), Applied),
    ];
    let values = json!({ ":v": 8, ":yes": true });
    let guard = "version < :v AND active = :yes";
    trials.guard(SET_VERSION, guard, values, &rows).await;
}

#[tokio::test]
async fn next_to_another_test_a_previous_version_drops_only_outdated_messages() {
    let mut trials = Trials::new().await;
    let rows = [
        (json!({ "version": "7", "tenant": "a" }), OTHER_TYPE),
        (json!({ "version": 7, "tenant": "b" }), OTHER_PART),
        (json!({ "version": 8, "tenant": "a" }), Stale),
        (json!({ "version": 7, "tenant": "a" }), Applied),
    ];
    let values = json!({ ":previous": 7, ":v": 8, ":t": "a" });
    let guard = "version = :previous AND tenant = :t";
    trials.guard(SET_VERSION, guard, values, &rows).await;
}

/// Asserts that the message with the middle one of three rising values as its `seq` is stale only
/// if the stored `seq` makes it so, whatever is wrong with the rest of the guard.
async fn assert_that_only_the_sequence_makes_it_stale([lower, ours, higher]: [Value; 3]) {
    let mut trials = Trials::new().await;
    // The item has "7" as its `epoch`, and no `version`.
    let item = |seq: &Value| json!({ "seq": seq, "epoch": "7" });
    for (guard, if_equal) in [
        ("seq < :s AND epoch = :n", Stale),
        ("seq <= :s AND epoch = :n", OTHER_PART),
        ("seq < :s AND epoch <= :n", Stale),
        (
            "attribute_not_exists(id) OR (seq < :s AND version < :n)",
            Stale,
        ),
        (
            "attribute_not_exists(id) OR (seq <= :s AND version < :n)",
            OTHER_PART,
        ),
    ] {
        let rows = [
            (item(&lower), OTHER_PART),
            (item(&ours), if_equal),
            (item(&higher), Stale),
        ];
        let values = json!({ ":s": ours, ":n": 7 });
        (trials.guard(Update("SET seq = :s"), guard, values, &rows)).await;
    }
}

#[tokio::test]
async fn next_to_a_mistake_a_numeric_sequence_drops_only_outdated_messages() {
    assert_that_only_the_sequence_makes_it_stale([9, 10, 11].map(Value::from)).await;
}

#[tokio::test]
async fn next_to_a_mistake_a_sequence_of_strings_drops_only_outdated_messages() {
    assert_that_only_the_sequence_makes_it_stale(["a", "ab", "b"].map(Value::from)).await;
}

#[tokio::test]
async fn next_to_a_mistake_a_binary_sequence_drops_only_outdated_messages() {
    // DynamoDB compares unsigned bytes, from the first to the last.
    let rising = [json!([127, 255]), json!([128]), json!([128, 0])];
    assert_that_only_the_sequence_makes_it_stale(rising).await;
}

#[tokio::test]
async fn a_version_that_is_tried_in_two_types_proves_nothing() {
    let mut trials = Trials::new().await;
    let rows = [
        (json!({ "version": 4 }), Applied),
        (json!({ "version": "4" }), Applied),
        (json!({ "version": 6 }), OTHER_PART),
        (json!({ "version": "6" }), OTHER_PART),
    ];
    let values = json!({ ":v": 5, ":text": "5" });
    let guard = "version < :v OR version < :text";
    trials.guard(SET_VERSION, guard, values, &rows).await;
}

#[tokio::test]
async fn a_binary_version_is_ordered_only_against_another_binary_version() {
    let mut trials = Trials::new().await;
    let rows = [
        (json!({ "version": [7] }), Applied),
        (json!({ "version": [8] }), Stale),
        (json!({ "version": [9] }), Stale),
        (json!({ "version": 7 }), OTHER_TYPE),
        (json!({ "version": "7" }), OTHER_TYPE),
    ];
    (trials.guard(SET_VERSION, OLDER, json!({ ":v": [8] }), &rows)).await;
    let rows = [(json!({ "version": [7] }), OTHER_TYPE)];
    (trials.guard(SET_VERSION, OLDER, json!({ ":v": 8 }), &rows)).await;
}
