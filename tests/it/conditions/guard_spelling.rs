//! The verdict on a failed version guard depends on what its condition means, and not on how the
//! condition is spelled.

use aws_sdk_dynamodb::types::{AttributeValue, ConditionCheck};
use lambda_idempotency::{Done, ErrorKind, Transaction, Update, Write};

use crate::support::{Lab, number, text};

/// Commits a guard of the SDK on an item whose `a` is `"abc"`, and whose `m.a` and `l[0]` are 7.
async fn end_of(
    condition: &str,
    values: &[(&str, AttributeValue)],
) -> Result<Done<String>, ErrorKind> {
    let lab = Lab::new().await;
    let map = AttributeValue::M([("a".to_owned(), number(7))].into());
    let put = lab.direct.put_item().table_name(&lab.tables.payments);
    let put = put.item("id", text("p")).item("a", text("abc"));
    let put = put.item("l", AttributeValue::L(vec![number(7)]));
    put.item("m", map).send().await.unwrap();
    let mut check = ConditionCheck::builder()
        .table_name(&lab.tables.payments)
        .key("id", text("p"))
        .condition_expression(condition);
    for (placeholder, value) in values {
        check = check.expression_attribute_values(*placeholder, value.clone());
    }
    let guard = Write::from(check.build().unwrap()).stale_if_condition_fails();
    let work = async || Ok(Transaction::new().write(guard).returning(String::new()));
    let end = lab.run(&lab.idempotency(), &(), work).await;
    end.map_err(|error| error.kind())
}

#[tokio::test]
async fn a_size_that_is_out_of_its_range_is_stale() {
    let bounds = [(":x", number(5)), (":y", number(9))];
    let end = end_of("size(a) BETWEEN :x AND :y", &bounds).await;
    assert_eq!(end, Ok(Done::Stale));
}

#[tokio::test]
async fn spaces_in_a_path_change_no_verdict() {
    let of_map = ["m.a < :v", "m. a < :v", "m .a < :v", ":v > m . a"];
    let of_list = ["l[0] < :v", "l [0] < :v", "l[0 ] < :v", ":v > l[0\n]"];
    for condition in of_map.into_iter().chain(of_list) {
        let older = end_of(condition, &[(":v", number(7))]).await;
        assert_eq!(older, Ok(Done::Stale), "{condition}");
        let mistyped = end_of(condition, &[(":v", text("8"))]).await;
        assert_eq!(mistyped, Err(ErrorKind::Condition), "{condition}");
    }
}

#[tokio::test]
async fn the_spelling_of_a_number_changes_no_verdict() {
    for version in ["7", "7.0"] {
        // The item already has this version, so the wrong type of the second value does not matter.
        let version = AttributeValue::N(version.to_owned());
        let values = [(":v", version), (":w", text("8"))];
        let end = end_of("m.a < :v AND l[0] < :w", &values).await;
        assert_eq!(end, Ok(Done::Stale), "{values:?}");
    }
}

#[test]
fn a_path_that_ends_with_a_dot_is_refused() {
    let update = Update::of("stock").key("id", "p").remove("hold");
    let transaction = Transaction::new().write(update.when("id < m."));
    let error = transaction.validate().unwrap_err().to_string();
    assert!(error.contains("no name after"), "{error}");
}

#[tokio::test]
async fn the_store_judges_a_condition_of_the_sdk_that_can_not_be_parsed() {
    let check = ConditionCheck::builder()
        .table_name("stock")
        .key("id", text("p"))
        .condition_expression("id < m.");
    let transaction = Transaction::new().write(check.build().unwrap());
    transaction.validate().unwrap();
    assert!(end_of("id < m.", &[]).await.is_err());
}
