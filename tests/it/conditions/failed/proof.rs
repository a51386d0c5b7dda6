//! A message is stale only if versions and tests of presence alone make its guard false.

use lambda_idempotency::Transaction;
use serde_json::{Value, json};

use super::Action::{Check, Delete, Put, Update};
use super::End::{Applied, Dropped, Stale};
use super::*;

const WITH_BALANCE: &str = "version < :v AND balance >= :amount";
const PREVIOUS: &str = "version = :previous";

/// Asserts the end of each guarded write on its item. The message has the version 8.
async fn assert_ends(rows: impl IntoIterator<Item = (Action, &'static str, Value, End)>) {
    let mut trials = Trials::new().await;
    let values = json!({
        ":v": 8, ":previous": 7, ":s": 2, ":one": 1, ":amount": 10, ":yes": true, ":closed": "closed",
        ":now": 100, ":text": "9", ":meta": { "version": 8 },
    });
    for (action, guard, stored, end) in rows {
        (trials.guard(action, guard, values.clone(), &[(stored, end)])).await;
    }
}

#[tokio::test]
async fn a_newer_message_whose_guard_is_false_fails_with_the_cause() {
    let withdraw = Update("SET version = :v, balance = balance - :amount");
    let both = Update("SET version = :v, seq = :s");
    #[rustfmt::skip]
    let rows = [
        (withdraw, WITH_BALANCE, json!({ "version": 7, "balance": 5 }), OTHER_PART),
        (SET_VERSION, "version < :v AND active = :yes", json!({ "version": 7, "active": "true" }), OTHER_PART),
        (SET_VERSION, "version < :v AND expires < :now", json!({ "version": 7, "expires": 200 }), OTHER_PART),
        (SET_VERSION, "version < :v AND begins_with(sku, :text)", json!({ "version": 7, "sku": "1" }), OTHER_PART),
        (SET_VERSION, "version < :v AND attribute_exists(paid)", json!({ "version": 7 }), OTHER_PART),
        (SET_VERSION, "version < :v AND attribute_not_exists(deleted)", json!({ "version": 7, "deleted": null }), OTHER_PART),
        (SET_VERSION, "version < :v", Value::Null, NO_ITEM),
        (Put, "version < :v", Value::Null, NO_ITEM),
        (Check, "version < :v", Value::Null, NO_ITEM),
        (SET_VERSION, "version < :v", json!({}), NO_VERSION),
        (SET_VERSION, OLDER, json!({ "version": null }), NO_VERSION),
        (both, "attribute_not_exists(version) OR version < :v OR (version = :v AND seq < :s)", json!({ "version": 8 }), NO_VERSION),
        (SET_VERSION, OLDER, json!({ "version": "7" }), OTHER_TYPE),
        (Delete, "version < :v", json!({ "version": "7" }), OTHER_TYPE),
        (SET_VERSION, PREVIOUS, json!({ "version": "7" }), OTHER_TYPE),
        (SET_VERSION, PREVIOUS, json!({ "version": 6 }), EARLY),
        (SET_VERSION, PREVIOUS, Value::Null, NO_ITEM),
        (Update("ADD version :one"), PREVIOUS, json!({ "version": 6 }), EARLY),
        (Update("SET version = version + :one"), PREVIOUS, json!({ "version": 6 }), EARLY),
        (Update("REMOVE a"), "expires > :now", json!({ "expires": "tomorrow" }), OTHER_TYPE),
        (Update("REMOVE a"), "stock >= :text", json!({ "stock": "10" }), AMOUNT_AS_TEXT),
    ];
    assert_ends(rows).await;
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_message_is_stale_if_the_item_proves_it() {
    let withdraw = Update("SET version = :v, balance = balance - :amount");
    let both = Update("SET version = :v, seq = :s");
    let pair = "version < :v OR (version = :v AND seq < :s)";
    #[rustfmt::skip]
    let rows = [
        (SET_VERSION, OLDER, json!({ "version": 9 }), Stale),
        (SET_VERSION, OLDER, json!({ "version": 8 }), Stale),
        (SET_VERSION, OLDER, json!({ "version": 7 }), Applied),
        (SET_VERSION, OLDER, Value::Null, Applied),
        (SET_VERSION, ":v > version", json!({ "version": 9 }), Stale),
        (SET_VERSION, "NOT version >= :v", json!({ "version": 9 }), Stale),
        (SET_VERSION, "version <= :v", json!({ "version": 9 }), Stale),
        (Put, OLDER, json!({ "version": 9 }), Stale),
        (Check, OLDER, json!({ "version": 8 }), Stale),
        (Delete, "version < :v", json!({ "version": 9 }), Stale),
        (Delete, "version < :v", Value::Null, Stale),
        (Update("SET meta = :meta"), "meta.version < :v AND active = :yes", json!({ "meta": { "version": 9 } }), Stale),
        (withdraw, WITH_BALANCE, json!({ "version": 9, "balance": 5 }), Stale),
        (withdraw, WITH_BALANCE, json!({ "version": 8, "balance": 50 }), Stale),
        (both, pair, json!({ "version": 8, "seq": 3 }), Stale),
        (both, pair, json!({ "version": 9, "seq": 1 }), Stale),
        (both, pair, json!({ "version": 8, "seq": 1 }), Applied),
        (SET_VERSION, PREVIOUS, json!({ "version": 8 }), Stale),
        (SET_VERSION, PREVIOUS, json!({ "version": 9 }), Stale),
        (Update("ADD version :one"), PREVIOUS, json!({ "version": 8 }), Stale),
        (Update("SET version = version + :one"), PREVIOUS, json!({ "version": 9 }), Stale),
        (Update("SET version = :one + version"), PREVIOUS, json!({ "version": 8 }), Stale),
        (SET_VERSION, "attribute_exists(id) AND version < :v", Value::Null, Stale),
    ];
    assert_ends(rows).await;
}

#[tokio::test]
async fn a_guard_without_a_version_drops_its_message_as_the_user_has_chosen() {
    let any = Update("REMOVE a");
    #[rustfmt::skip]
    let rows = [
        (any, "expires > :now", json!({ "expires": 50 }), Stale),
        (any, "expires > :now", Value::Null, Stale),
        (any, "phase <> :closed", json!({ "phase": "closed" }), Stale),
        (any, "attribute_exists(id)", Value::Null, Stale),
        (Put, "attribute_not_exists(id)", json!({}), Stale),
        (any, "version IN (:previous, :v)", json!({ "version": "7" }), Stale),
    ];
    assert_ends(rows).await;
}

#[tokio::test]
async fn a_guard_of_ones_own_drops_no_message_behind_a_string_that_sorts_wrongly() {
    let mut trials = Trials::new().await;
    for [stored, ours] in [["9", "10"], ["v9", "v10"], ["1.9.0", "1.10.0"]] {
        let rows = [(json!({ "version": stored }), OTHER_ORDER)];
        (trials.guard(SET_VERSION, OLDER, json!({ ":v": ours }), &rows)).await;
    }
}

const ADVICE: &str = "`.or_else(Transaction::new())`";
const UNTIL_CLOSED: &str = "version < :v AND phase <> :closed";

#[tokio::test]
async fn a_guard_with_a_final_state_is_advised_to_use_an_empty_alternative_which_drops_the_message()
{
    let mut trials = Trials::new().await;
    let values = json!({ ":v": 8, ":closed": "closed" });
    for (stored, cause) in [
        (json!({ "version": 7, "phase": "closed" }), OTHER_PART),
        (json!({}), NO_VERSION),
        (Value::Null, NO_ITEM),
    ] {
        let write = |scene: &Scene<1>| scene.items[0].write(SET_VERSION, UNTIL_CLOSED, &values);
        let marked = |scene: &Scene<1>| {
            let guard = write(scene).stale_if_condition_fails();
            scene.wanted().write(guard)
        };
        let error = trials.assert("marked", [&stored], cause, marked).await;
        assert!(error.contains(ADVICE), "{error}");

        let advised = |scene: &Scene<1>| {
            let unmarked = scene.wanted().write(write(scene));
            unmarked.or_else(Transaction::new())
        };
        trials.assert("advised", [&stored], Dropped, advised).await;
    }
}

#[tokio::test]
async fn an_empty_alternative_is_not_advised_where_it_would_lose_a_message() {
    fn guarded(scene: &Scene<2>, guard: &str) -> Transaction {
        let values = json!({ ":v": 8, ":previous": 7, ":closed": "closed" });
        let write = scene.items[0].guard(SET_VERSION, guard, &values);
        scene.wanted().write(write)
    }
    type Build = fn(&Scene<2>) -> Transaction;
    let with_condition: Build = |scene| {
        let exists = scene.items[1].write(Check, "attribute_exists(id)", &json!({}));
        guarded(scene, UNTIL_CLOSED).write(exists)
    };
    let with_alternative: Build = |scene| guarded(scene, UNTIL_CLOSED).or_else(scene.alternative());
    let unmarkable: Build =
        |scene| scene.items[0].put_if_newer(scene.wanted(), &json!({ "version": 8 }));
    let closed = json!({ "version": 7, "phase": "closed" });
    #[rustfmt::skip]
    let rows: [(&str, Build, Value, End); 5] = [
        ("another condition", with_condition, closed.clone(), OTHER_PART),
        ("an alternative", with_alternative, closed, OTHER_PART),
        ("put_if_newer", unmarkable, json!({ "version": null }), NO_VERSION),
        ("early", |scene| guarded(scene, PREVIOUS), json!({ "version": 6 }), EARLY),
        ("types", |scene| guarded(scene, OLDER), json!({ "version": "7" }), OTHER_TYPE),
    ];
    let mut trials = Trials::new().await;
    for (row, build, stored, end) in rows {
        let error = trials.assert(row, [&stored, &json!({})], end, build).await;
        assert!(!error.contains("or_else"), "{row}: {error}");
    }
}
