//! Values of other libraries in items. `testing/tests/numbers.rs` has the numbers of `serde_json`.

use std::collections::BTreeMap;

use aws_sdk_dynamodb::primitives::{DateTime, DateTimeFormat};
use aws_sdk_dynamodb::types::{self, AttributeValue};
use lambda_idempotency::{Done, Transaction, Update};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::support::{Item, Lab, number, text};

#[tokio::test]
async fn raw_json_is_stored_as_the_value_that_it_spells() {
    let lab = Lab::new().await;
    let json = r#"{"id":"p","amount":12345678901234567890.5,"lines":[1,"a"]}"#;
    let whole: &RawValue = serde_json::from_str(json).unwrap();
    let members: BTreeMap<&str, &RawValue> = serde_json::from_str(json).unwrap();
    let transaction = Transaction::new()
        .put(&lab.tables.payments, whole)
        .put(&lab.tables.accounts, members);
    let work = async || Ok(transaction.returning(String::new()));
    lab.run(&lab.idempotency(), &(), work).await.unwrap();
    for table in [&lab.tables.payments, &lab.tables.accounts] {
        let item = lab.item(table, "p").await.unwrap();
        assert_eq!(item["amount"].as_n().unwrap(), "12345678901234567890.5");
        assert_eq!(item["lines"], AttributeValue::L(vec![number(1), text("a")]));
    }
}

#[tokio::test]
async fn raw_json_that_serde_dynamo_has_put_into_a_write_of_the_sdk_is_the_value_that_it_spells() {
    let lab = Lab::new().await;
    let (table, idempotency) = (&lab.tables.payments, lab.idempotency());
    let raw = |json: &str| -> Option<Item> {
        let members: BTreeMap<&str, &RawValue> = serde_json::from_str(json).unwrap();
        Some(serde_dynamo::to_item(members).unwrap())
    };
    let commit = async |key, transaction: Transaction| {
        let work = async || Ok(transaction.returning(String::new()));
        lab.run_under(&idempotency, key, work).await.unwrap();
        lab.item(table, "p").await
    };

    let put = types::Put::builder().table_name(table);
    let put = put.set_item(raw(r#"{"id":"p","amount":7,"lines":[1,"a"]}"#));
    let item = commit("put", Transaction::new().write(put.build().unwrap())).await;
    let item = item.unwrap();
    assert_eq!(item["amount"], number(7));
    assert_eq!(item["lines"], AttributeValue::L(vec![number(1), text("a")]));

    let update = types::Update::builder()
        .table_name(table)
        .set_key(raw(r#"{"id":"p"}"#))
        .update_expression("SET amount = :n")
        .set_expression_attribute_values(raw(r#"{":n":8}"#));
    let item = commit("update", Transaction::new().write(update.build().unwrap())).await;
    assert_eq!(item.unwrap()["amount"], number(8));

    let check = types::ConditionCheck::builder()
        .table_name(table)
        .set_key(raw(r#"{"id":"p"}"#))
        .condition_expression("amount = :n")
        .set_expression_attribute_values(raw(r#"{":n":8}"#));
    commit("check", Transaction::new().write(check.build().unwrap())).await;

    let delete = types::Delete::builder()
        .table_name(table)
        .set_key(raw(r#"{"id":"p"}"#))
        .condition_expression("amount = :n")
        .set_expression_attribute_values(raw(r#"{":n":8}"#));
    let item = commit("delete", Transaction::new().write(delete.build().unwrap())).await;
    assert_eq!(item, None);
}

#[tokio::test]
async fn an_amount_that_became_a_string_fails_its_condition_without_the_alternative() {
    let lab = Lab::new().await;
    let opened = Transaction::new().put(
        &lab.tables.accounts,
        json!({ "id": "a", "balance": 100, "booked": "20260131", "limit": "100.00" }),
    );
    let work = async || Ok(opened.returning(String::new()));
    lab.run_under(&lab.idempotency(), "open", work)
        .await
        .unwrap();
    let charge = async |key, condition, value: Value| {
        let update = Update::of(&lab.tables.accounts)
            .key("id", "a")
            .set("held = :n");
        let declined = Transaction::new().returning("declined".to_owned());
        let charged = Transaction::new().write(update.when(condition).value(":n", value));
        let work = async || Ok(charged.returning("charged".to_owned()).or_else(declined));
        lab.run_under(&lab.idempotency(), key, work).await
    };
    for (condition, value) in [
        ("balance >= :n", json!("25")),
        ("limit >= :n", json!("25")),
        ("balance >= :n", json!("25.00")),
        ("limit >= :n", json!(25)),
        ("limit >= :n", json!("25.00")),
        ("limit >= :n", json!("100.000")),
        ("balance = :n", json!("100")),
        ("balance between :n and :n", json!("100")),
    ] {
        let error = charge("1", condition, value).await.unwrap_err().to_string();
        assert!(error.contains("in `Number`"), "{condition}: {error}");
    }
    for (key, condition, value) in [
        ("2", "balance >= :n", json!(250)),
        ("3", "credit >= :n", json!("25")),
        ("5", "balance >= :n", json!("250")),
        ("6", "booked = :n", json!("020260131")),
        ("7", "booked < :n", json!("00001e10")),
        ("4", "booked >= :n", json!("20260201")),
    ] {
        let done = charge(key, condition, value).await.unwrap();
        assert_eq!(done, Done::Completed("declined".to_owned()), "{condition}");
    }
}

/// Returns whether the second version replaces the first. It may fail, but is never dropped as stale.
async fn rises(versions: [Value; 2]) -> bool {
    let lab = Lab::new().await;
    let mut done = Ok(Done::Stale);
    for (key, at) in ["first", "second"].into_iter().zip(versions) {
        let item = json!({ "id": "p", "at": at });
        let put = Transaction::new().put_if_newer(&lab.tables.payments, item, "at");
        let work = async || Ok(put.returning(String::new()));
        done = lab.run_under(&lab.idempotency(), key, work).await;
    }
    assert!(!matches!(done, Ok(Done::Stale)));
    done.is_ok()
}

/// The rows of "Versions that are strings" in docs/versions.md.
#[tokio::test]
async fn times_rise_as_numbers_and_as_text_only_in_one_zone() {
    let of_sdk = [5_000, 5_250].map(DateTime::from_millis);
    let of_sdk = of_sdk.map(|time| time.fmt(DateTimeFormat::DateTime).unwrap());
    for (times, rises_as_text) in [
        (
            ["2026-01-31T10:00:05.000Z", "2026-01-31T10:00:05.250Z"],
            true,
        ),
        (["2026-01-31T10:00:05Z", "2026-01-31T10:00:05.250Z"], true),
        (
            ["2026-10-25T02:30:00+02:00", "2026-10-25T02:10:00+01:00"],
            false,
        ),
        (of_sdk.each_ref().map(String::as_str), true),
    ] {
        assert_eq!(
            rises(times.map(Value::from)).await,
            rises_as_text,
            "{times:?}"
        );
        let nanos = times.map(|time| {
            let time = DateTime::from_str(time, DateTimeFormat::DateTimeWithOffset).unwrap();
            Value::from(i64::try_from(time.as_nanos()).unwrap())
        });
        assert!(rises(nanos).await, "{times:?}");
    }
    for versions in [
        ["9", "10"],
        ["9.5", "10.5"],
        [
            "2026-01-31 9:30:00.0 +00:00:00",
            "2026-01-31 14:00:00.0 +00:00:00",
        ],
        ["2026-10-25 02:30:00+02", "2026-10-25 02:10:00+0100"],
        ["2026-10-25 02:30:00 +02:00", "2026-10-25 02:10:00 +01:00"],
    ] {
        assert!(!rises(versions.map(Value::from)).await, "{versions:?}");
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_time_in_utc_replaces_exactly_the_older_ones_whatever_their_digits() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let seconds = [
        "",
        ":00",
        ":00.5",
        ":04.999999999",
        ":05",
        ":05.000",
        ":05.000250",
        ":05.2",
        ":05.200",
        ":05.205",
        ":05.25",
    ];
    let value = |second: &str| second.trim_start_matches(':').parse().unwrap_or(0.0);
    let pairs = seconds
        .iter()
        .flat_map(|one| seconds.map(|other| (*one, other)));
    let zones = [["Z", "Z"], ["Z[UTC]", "Z[UTC]"], ["Z", "+00:00"]];
    for ((stored, ours), zones) in pairs.zip(zones.iter().cycle()) {
        let id = format!("{stored}-{ours}");
        let mut done = Done::Stale;
        for (key, second, zone) in [("stored", stored, zones[0]), ("ours", ours, zones[1])] {
            let item = json!({ "id": id, "at": format!("2026-01-31T10:00{second}{zone}") });
            let put = Transaction::new().put_if_newer(&lab.tables.payments, item, "at");
            let (key, work) = (format!("{key} {id}"), async || {
                Ok(put.returning(String::new()))
            });
            done = lab.run_under(&idempotency, &key, work).await.unwrap();
        }
        assert_eq!(done != Done::Stale, value(stored) < value(ours), "{id}");
    }
}
