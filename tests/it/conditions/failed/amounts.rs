//! Conditions that are no version guards, and that meet a number which is stored as a string.

use lambda_idempotency::{Transaction, Update};
use serde_json::json;

use super::End::{Alternative, Applied};
use super::{AMOUNT_AS_TEXT, Trials};

#[tokio::test]
async fn next_to_a_mistyped_price_only_a_real_lack_of_stock_takes_the_alternative() {
    let mut trials = Trials::new().await;
    let rows = [
        (json!({ "stock": 1, "price": "7" }), Alternative),
        (json!({ "stock": 2, "price": "7" }), AMOUNT_AS_TEXT),
        (json!({ "stock": 3, "price": "7" }), AMOUNT_AS_TEXT),
        (json!({ "stock": 3, "price": 8 }), Alternative),
        (json!({ "stock": 3, "price": 7 }), Applied),
    ];
    let values = json!({ ":n": 2, ":p": 7 });
    let condition = "stock >= :n AND price = :p";
    trials.condition(condition, values, &rows).await;
}

#[tokio::test]
async fn next_to_a_mistyped_price_a_flag_that_is_really_false_takes_the_alternative() {
    let mut trials = Trials::new().await;
    let rows = [
        (json!({ "is_closed": true, "price": "7" }), Alternative),
        (json!({ "is_closed": false, "price": "7" }), AMOUNT_AS_TEXT),
    ];
    for (condition, flag) in [("is_closed = :f", false), ("is_closed <> :f", true)] {
        let condition = format!("{condition} AND price = :p");
        let values = json!({ ":f": flag, ":p": 7 });
        trials.condition(&condition, values, &rows).await;
    }

    let rows = [
        (json!({ "closed_at": 1, "price": "7" }), Alternative),
        (json!({ "price": "7" }), AMOUNT_AS_TEXT),
    ];
    for condition in [
        "attribute_not_exists(closed_at)",
        "NOT attribute_exists(closed_at)",
    ] {
        let condition = format!("{condition} AND price = :p");
        trials
            .condition(&condition, json!({ ":p": 7 }), &rows)
            .await;
    }
}

#[tokio::test]
async fn a_mistyped_amount_is_excused_only_if_that_attribute_is_tried_in_both_types() {
    let mut trials = Trials::new().await;
    let rows = [(
        json!({ "stock": "10", "price": 7, "sku": "tea" }),
        AMOUNT_AS_TEXT,
    )];
    let values = json!({ ":text": "9", ":p": 7, ":sku": "tea" });
    let condition = "stock >= :text AND price = :p AND sku = :sku";
    trials.condition(condition, values, &rows).await;

    let rows = [
        (json!({ "stock": 5, "sku": "tea" }), Applied),
        (json!({ "stock": "5", "sku": "tea" }), Applied),
        (json!({ "stock": 5, "sku": "milk" }), Alternative),
        (json!({ "stock": "5", "sku": "milk" }), Alternative),
    ];
    let values = json!({ ":number": 2, ":text": "2", ":sku": "tea" });
    let condition = "(stock >= :number OR stock >= :text) AND begins_with(sku, :sku)";
    trials.condition(condition, values, &rows).await;
}

#[tokio::test]
async fn a_condition_may_not_order_a_decimal_in_a_string() {
    let client = crate::support::Lab::new().await.client;
    let errors = |condition: &str, bid: &str| {
        let update = Update::of("lots").key("id", "l").set("bid = :bid");
        let update = Transaction::new().write(update.when(condition).value(":bid", bid));
        let delete = client.delete_item().table_name("lots");
        let delete = (delete.key("id", crate::support::text("l")))
            .condition_expression(condition)
            .expression_attribute_values(":bid", crate::support::text(bid));
        [update, Transaction::new().write(delete)]
            .map(|transaction| transaction.validate().err().map(|error| error.to_string()))
    };
    for condition in ["bid < :bid", "NOT :bid >= bid", "bid BETWEEN low AND :bid"] {
        for bid in ["99.00", "0.5", "-1.5", "999999999.1"] {
            for error in errors(condition, bid) {
                let error = error.expect(bid);
                assert!(error.contains("`Snapshot`"), "{error}");
            }
        }
        for bid in ["099.00", "99", "1790000000.5", "1.9.0", "1.", ".5", "v1.5"] {
            assert_eq!(errors(condition, bid), [None, None], "{bid}");
        }
    }
    assert_eq!(errors("bid <> :bid", "99.00"), [None, None]);
}
