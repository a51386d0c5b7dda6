//! A time in seconds is a smaller number than any time in milliseconds. If it is the later time, its
//! message is not outdated (G8).

use serde_json::json;

use super::Action::{Check, Delete, Put, Update};
use super::End::{Alternative, Applied, Stale};
use super::*;

/// A time in January 2027, in seconds.
const NOW: u64 = 1_799_000_000;
const YEAR: u64 = 365 * 24 * 60 * 60;

const UNITS: [(u64, &str); 4] = [
    (1, "seconds"),
    (1_000, "milliseconds"),
    (1_000_000, "microseconds"),
    (1_000_000_000, "nanoseconds"),
];

fn at(version: u64) -> Value {
    json!({ "version": version })
}

async fn put(trials: &mut Trials, stored: u64, ours: u64, end: End) -> String {
    let put = |scene: &Scene<1>| scene.items[0].put_if_newer(scene.wanted(), &at(ours));
    (trials.assert(&ours.to_string(), [&at(stored)], end, put)).await
}

#[tokio::test]
async fn a_later_time_in_a_coarser_unit_fails_and_is_told_the_finer_unit() {
    let mut trials = Trials::new().await;
    for (position, (coarser, _)) in UNITS.into_iter().enumerate() {
        for (finer, name) in &UNITS[position + 1..] {
            let (stored, ours) = (NOW * finer, (NOW + 1) * coarser);
            let error = put(&mut trials, stored, ours, COARSER_UNIT).await;
            assert!(error.contains(&format!("use {name} for new")), "{error}");
            assert!(!error.contains("1799"), "{error}");
        }
    }
}

#[tokio::test]
async fn each_kind_of_guard_notices_the_unit() {
    let mut trials = Trials::new().await;
    let rows = [
        (at((NOW - 1) * 1_000), COARSER_UNIT),
        (at((NOW + 1) * 1_000), Stale),
    ];
    for (action, guard) in [
        (SET_VERSION, OLDER),
        (SET_VERSION, ":v >= version"),
        (SET_VERSION, "NOT version >= :v"),
        (SET_VERSION, "version = :previous"),
        (Update("SET phase = :v"), OLDER),
        (Put, OLDER),
        (Delete, OLDER),
        (Check, OLDER),
    ] {
        let values = json!({ ":v": NOW, ":previous": NOW - 60 });
        trials.guard(action, guard, values, &rows).await;
    }
    for ours in ["1799000000.25", "1.799E9"] {
        let values = json!({ ":v": { "N": ours } });
        trials.guard(SET_VERSION, OLDER, values, &rows).await;
    }
}

#[tokio::test]
async fn if_stale_does_not_hide_the_unit() {
    let mut trials = Trials::new().await;
    for (stored, end) in [(NOW - 1, COARSER_UNIT), (NOW + 1, Alternative)] {
        let put = |scene: &Scene<1>| {
            let put = scene.items[0].put_if_newer(scene.wanted(), &at(NOW));
            put.if_stale(scene.alternative())
        };
        (trials.assert("if_stale", [&at(stored * 1_000)], end, put)).await;
    }
}

#[tokio::test]
async fn a_second_guard_does_not_hide_the_unit() {
    let mut trials = Trials::new().await;
    let both = |scene: &Scene<2>| {
        let put = |transaction, item: &Target| item.put_if_newer(transaction, &at(NOW));
        scene.items.iter().fold(scene.wanted(), put)
    };
    for other in [at(NOW - 1), at(NOW + 1)] {
        let stored = [&other, &at((NOW - 1) * 1_000)];
        trials.assert("both", stored, COARSER_UNIT, both).await;
    }
}

#[tokio::test]
async fn a_message_that_is_not_provably_later_stays_stale() {
    let mut trials = Trials::new().await;
    let year_9999 = 253_402_300_799;
    for (stored, ours) in [
        // The item is paid until next year.
        (NOW + YEAR, NOW),
        ((NOW + YEAR) * 1_000, NOW * 1_000),
        ((NOW + YEAR) * 1_000, NOW),
        // The item is final.
        (year_9999, NOW),
        (year_9999 * 1_000, NOW),
        (year_9999 * 1_000, NOW * 1_000),
        (i64::MAX.unsigned_abs(), NOW),
        (i64::MAX.unsigned_abs(), NOW * 1_000),
        // The versions are large counters.
        (2_000_000_001, 2_000_000_000),
        (5_000_000_000_000, 6_000_000_000),
        (1_000_000_000_000, 1_500_000_000),
        // The producer has moved to milliseconds, and a message in seconds is late.
        (NOW * 1_000, NOW - 60),
        (NOW * 1_000, NOW),
        (NOW * 1_000 + 999, NOW),
    ] {
        put(&mut trials, stored, ours, Stale).await;
    }
}

#[tokio::test]
async fn any_time_in_the_finer_unit_overwrites_the_coarser_one() {
    let mut trials = Trials::new().await;
    for ours in [NOW + 60, NOW - 60] {
        put(&mut trials, NOW, ours * 1_000, Applied).await;
    }
}

#[tokio::test]
async fn after_the_state_is_sent_again_the_failed_message_adds_its_amount_once() {
    let lab = Lab::new().await;
    let tables = lab.tables.clone();
    let service = lab.idempotency().sqs(move |message: Message<(u64, u64)>| {
        let (version, amount) = message.body;
        let add = || {
            let account = lambda_idempotency::Update::of(&tables.accounts).key("id", "a");
            Transaction::new().write(account.increment("balance", amount))
        };
        let item = json!({ "id": "p", "version": version });
        let put = add().put_if_newer(&tables.payments, item, "version");
        ready(Ok(put.if_stale(add())))
    });
    let state = (NOW + 120) * 1_000;
    for (id, version, amount, fails) in [
        ("first", NOW * 1_000, 10, false),
        ("in-seconds", NOW + 60, 10, true),
        ("state", state, 0, false),
        ("in-seconds", NOW + 60, 10, false),
        ("in-seconds", NOW + 60, 10, false),
    ] {
        let message = batch([Record::new(id, json!([version, amount]))]);
        assert_eq!(lab.failures(&service, message).await == [id], fails, "{id}");
    }
    assert_eq!(lab.balance("a").await, 20);
    let item = lab.item(&lab.tables.payments, "p").await.unwrap();
    assert_eq!(item["version"], crate::support::number(state));
}
