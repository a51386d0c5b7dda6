//! Version guards with two parts, of which one has a mistake. The message is stale only if the other
//! part shows that it is outdated.

use serde_json::{Value, json};

use super::End::{Applied, Failed, Stale};
use super::Trials;

#[tokio::test]
async fn next_to_a_mistyped_version_only_a_flag_that_is_really_false_makes_a_message_stale() {
    let mut trials = Trials::of_guards().await;
    let item = |active: Value| json!({ "version": "7", "active": active });
    let values = json!({ ":v": 8, ":yes": true });
    let rows = [
        (item(json!(true)), Failed),
        (item(json!(false)), Stale),
        (item(json!("true")), Failed),
        (json!({ "version": 7, "active": true }), Applied),
    ];
    let guard = "version < :v AND active = :yes";
    trials.assert(guard, values.clone(), &rows).await;
    let rows = [(item(json!(true)), Stale), (item(json!(false)), Failed)];
    let guard = "version < :v AND active <> :yes";
    trials.assert(guard, values, &rows).await;
}

#[tokio::test]
async fn a_previous_version_that_differs_only_in_its_type_fails_the_message() {
    let mut trials = Trials::of_guards().await;
    let rows = [
        (json!({ "version": "7", "tenant": "a" }), Failed),
        (json!({ "version": "7", "tenant": "b" }), Stale),
        (json!({ "version": 8, "tenant": "a" }), Stale),
        (json!({ "version": 7, "tenant": "a" }), Applied),
    ];
    let values = json!({ ":previous": 7, ":t": "a" });
    let guard = "version = :previous AND tenant = :t";
    trials.assert(guard, values, &rows).await;
}

/// Asserts that the message with the middle one of three rising values as its `seq` is stale only
/// if the stored `seq` makes it so, whatever is wrong with the rest of the guard.
async fn assert_that_only_the_sequence_makes_it_stale([lower, ours, higher]: [Value; 3]) {
    let mut trials = Trials::of_guards().await;
    // The item has "7" as its `epoch`, and no `version`.
    let item = |seq: &Value| json!({ "seq": seq, "epoch": "7" });
    for (guard, if_equal) in [
        ("seq < :s AND epoch = :n", Stale),
        ("seq <= :s AND epoch = :n", Failed),
        ("seq < :s AND epoch <= :n", Stale),
        (
            "attribute_not_exists(id) OR (seq < :s AND version < :n)",
            Stale,
        ),
        (
            "attribute_not_exists(id) OR (seq <= :s AND version < :n)",
            Failed,
        ),
    ] {
        let rows = [
            (item(&lower), Failed),
            (item(&ours), if_equal),
            (item(&higher), Stale),
        ];
        let values = json!({ ":s": ours, ":n": 7 });
        trials.assert(guard, values, &rows).await;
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
async fn a_sequence_that_is_tried_in_two_types_is_judged_by_the_type_that_is_stored() {
    let mut trials = Trials::of_guards().await;
    let item = |seq: Value| json!({ "seq": seq, "epoch": "7" });
    let rows = [
        (item(json!(4)), Failed),
        (item(json!("4")), Failed),
        (item(json!(5)), Stale),
        (item(json!("6")), Stale),
    ];
    let values = json!({ ":number": 5, ":text": "5", ":e": 7 });
    let guard = "(seq < :number OR seq < :text) AND epoch = :e";
    trials.assert(guard, values, &rows).await;
}

#[tokio::test]
async fn a_binary_version_is_ordered_only_against_another_binary_version() {
    let mut trials = Trials::of_guards().await;
    let guard = "attribute_not_exists(version) OR version < :v";
    let rows = [
        (json!({ "version": [7] }), Applied),
        (json!({ "version": [8] }), Stale),
        (json!({ "version": [9] }), Stale),
        (json!({ "version": 7 }), Failed),
        (json!({ "version": "7" }), Failed),
    ];
    trials.assert(guard, json!({ ":v": [8] }), &rows).await;
    let rows = [(json!({ "version": [7] }), Failed)];
    trials.assert(guard, json!({ ":v": 8 }), &rows).await;
    let rows = [(json!({ "version": [7], "epoch": "7" }), Failed)];
    let values = json!({ ":v": [8], ":e": 8 });
    let guard = "version < :v AND epoch < :e";
    trials.assert(guard, values, &rows).await;
}
