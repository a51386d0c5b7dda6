//! Everything that is refused for its size is refused by DynamoDB too.

use std::time::Duration;

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::{AttributeValue, Put, Update};
use dynoxide::types::item_size;
use lambda_idempotency::{Clock as _, ErrorKind, Transaction};
use proptest::prelude::*;
use serde_json::json;

use super::check;
use super::emulated::{emulated, emulated_item};
use crate::support::{Item, Lab, text};

/// DynamoDB's own limits, in bytes.
const MOST_OF_AN_ITEM: usize = 400 * 1024;
const MOST_OF_A_TRANSACTION: usize = 4 * 1024 * 1024;

/// Generates a small value, of which an item can hold many.
fn element() -> impl Strategy<Value = AttributeValue> {
    let number = prop_oneof![
        Just("0".to_owned()),
        Just("-0".to_owned()),
        Just("0.00e5".to_owned()),
        Just("1000000".to_owned()),
        Just("1E-100".to_owned()),
        Just("0.5".to_owned()),
        any::<i64>().prop_map(|number| number.to_string()),
        any::<i32>().prop_map(|number| format!("{}", f64::from(number) / 1000.0)),
    ];
    let leaf = prop_oneof![
        number.clone().prop_map(AttributeValue::N),
        "[a-zé]{0,40}".prop_map(AttributeValue::S),
        any::<bool>().prop_map(AttributeValue::Bool),
        Just(AttributeValue::Null(true)),
        prop::collection::vec(any::<u8>(), 0..40)
            .prop_map(|bytes| AttributeValue::B(Blob::new(bytes))),
        prop::collection::btree_set("[a-z]{1,9}", 1..4)
            .prop_map(|texts| AttributeValue::Ss(texts.into_iter().collect())),
        Just(AttributeValue::Ns(vec![
            "0".into(),
            "1".into(),
            "-2.5".into()
        ])),
        Just(AttributeValue::Bs(vec![Blob::new([1]), Blob::new([2, 3])])),
    ];
    leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(AttributeValue::L),
            prop::collection::hash_map("[a-z]{1,9}", inner, 0..4).prop_map(AttributeValue::M),
        ]
    })
}

/// Returns an item that repeats the element until it has about this many bytes.
fn item(element: &AttributeValue, bytes: usize, in_map: bool) -> Item {
    let id = ("id".to_owned(), text("x"));
    let emulated = emulated(element);
    let many = match in_map {
        true => {
            let members = bytes / (emulated.size() + 1 + 7);
            let member = |at| (format!("{at:07}"), element.clone());
            AttributeValue::M((0..members).map(member).collect())
        }
        false => AttributeValue::L(vec![element.clone(); bytes / (emulated.size() + 1)]),
    };
    Item::from([id, ("many".to_owned(), many)])
}

fn put(item: Item) -> Put {
    let put = Put::builder().table_name("payments").set_item(Some(item));
    put.build().unwrap()
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn an_item_that_is_refused_for_its_size_is_too_large_for_dynamodb() {
    let around_the_limit = MOST_OF_AN_ITEM - 60_000..MOST_OF_AN_ITEM + 20_000;
    let items = (element(), around_the_limit, any::<bool>());
    let property = async |_, (element, bytes, in_map): (AttributeValue, usize, bool)| {
        let item = item(&element, bytes, in_map);
        let size = item_size(&emulated_item(&item));
        let refused = Transaction::new().write(put(item)).validate();
        if let Err(error) = refused {
            prop_assert!(error.to_string().contains("409600"), "{error}");
            prop_assert!(size > MOST_OF_AN_ITEM, "{size}: {error}");
        } else {
            // Every byte of a value that is not a number counts.
            let is_text = matches!(element, AttributeValue::S(_) | AttributeValue::B(_));
            prop_assert!(!is_text || size <= MOST_OF_AN_ITEM, "{size}");
        }
        Ok(())
    };
    check(96, &items, async {}, property);
}

#[test]
fn a_transaction_that_is_refused_for_its_size_is_too_large_for_dynamodb() {
    let puts = (element(), 340_000_usize..409_000, 10_usize..13);
    let updates = (1_usize..390_000, 0_usize..8);
    let property = async |_, (puts, updates): ((AttributeValue, usize, usize), (usize, usize))| {
        let (element, bytes, count) = puts;
        let item = item(&element, bytes, false);
        let of_text = Item::from([("id".to_owned(), text(&"x".repeat(bytes)))]);
        let of_texts = (count - 1) * item_size(&emulated_item(&of_text));
        let mut size = item_size(&emulated_item(&item)) + of_texts;
        let mut transaction = Transaction::new().write(put(item));
        for _ in 1..count {
            transaction = transaction.write(put(of_text.clone()));
        }
        let (bytes, updates) = updates;
        for at in 0..updates {
            // The value that it compares with is in no item.
            let update = Update::builder()
                .table_name("accounts")
                .key("id", text(&at.to_string()))
                .update_expression("REMOVE n")
                .condition_expression("n = :n")
                .expression_attribute_values(":n", text(&"x".repeat(bytes)));
            transaction = transaction.write(update.build().unwrap());
            size += "id".len() + at.to_string().len();
        }
        if let Err(error) = transaction.validate() {
            prop_assert!(size > MOST_OF_A_TRANSACTION, "{size}: {error}");
        }
        Ok(())
    };
    check(16, &(puts, updates), async {}, property);
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn an_item_with_150_000_zeros_is_committed() {
    let lab = Lab::new().await;
    let item = json!({ "id": "x", "zeros": vec![0; 150_000] });
    let work = async || {
        let transaction = Transaction::new().put(&lab.tables.payments, &item);
        Ok(transaction.returning("written".to_owned()))
    };
    assert!(lab.run(&lab.idempotency(), &(), work).await.is_ok());
    assert_eq!(lab.count(&lab.tables.payments).await, 1);
}

#[tokio::test]
async fn a_result_that_dynamodb_takes_is_stored_to_the_last_bytes() {
    // The names, key, token, status and times of this record take about 200 bytes.
    for (bytes, is_stored) in [(409_000, true), (409_540, false), (409_600, false)] {
        let lab = Lab::new().await;
        let work = async |_| Ok(Transaction::new().returning("x".repeat(bytes - 2)));
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let done = lab.idempotency().run("k", &(), deadline, work).await;
        match done {
            Ok(_) => assert!(is_stored, "{bytes}"),
            Err(error) => {
                assert!(
                    !is_stored && error.kind() == ErrorKind::Commit,
                    "{bytes}: {error:?}"
                );
            }
        }
        assert_eq!(lab.records().await, usize::from(is_stored));
    }
}
