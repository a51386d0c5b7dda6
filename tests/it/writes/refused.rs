//! Errors that name the write which DynamoDB refused, and its own cause.

use std::time::Duration;

use aws_sdk_dynamodb::types::{
    AttributeDefinition, CreateGlobalSecondaryIndexAction, GlobalSecondaryIndexUpdate, IndexStatus,
    KeySchemaElement, KeyType, Projection, ProjectionType, ScalarAttributeType,
};
use lambda_idempotency::{DynamoDbStore, Idempotency, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::json;

use crate::support::{Fault, Lab};

#[tokio::test]
async fn a_hot_item_is_named_and_its_conflict_is_told_from_throttling() {
    for (code, cause, other) in [
        ("TransactionConflict", "another transaction", "throttles"),
        ("ThrottlingError", "throttles", "another transaction"),
    ] {
        for (codes, item) in [
            (["None", "None", code], "write 2 of 2 (update on "),
            ([code, "None", "None"], "the record in the table"),
        ] {
            let lab = Lab::new().await;
            lab.wire
                .always("TransactWriteItems", Fault::canceled(&codes));
            let error = lab.pay(&lab.idempotency()).await.unwrap_err().to_string();
            assert!(error.contains(cause) && !error.contains(other), "{error}");
            assert!(error.contains(item), "{error}");
        }
    }
}

async fn refusal_of(lab: &Lab, update: Update) -> String {
    let work = async || {
        Ok(Transaction::new()
            .write(update.clone())
            .returning(String::new()))
    };
    let end = lab.run_under(&lab.idempotency(), "k", work).await;
    end.unwrap_err().to_string()
}

#[tokio::test]
async fn a_name_that_is_read_as_a_subtraction_is_told_its_placeholder() {
    let lab = Lab::new().await;
    let refund = Update::of(&lab.tables.payments)
        .key("id", "p")
        .set("refund = order-total");
    let error = refusal_of(&lab, refund).await;
    assert!(error.contains("`#name`"), "{error}");
}

#[tokio::test]
async fn an_update_of_a_map_that_is_missing_is_told_that_it_creates_none() {
    let lab = Lab::new().await;
    let count = Update::of(&lab.tables.payments)
        .key("id", "p")
        .set("by_day.monday = :n")
        .value(":n", 1);
    let error = refusal_of(&lab, count).await;
    assert!(error.contains("creates no map"), "{error}");
}

async fn index_payments_by_coupon(lab: &Lab) {
    let attribute = AttributeDefinition::builder().attribute_name("coupon");
    let attribute = attribute.attribute_type(ScalarAttributeType::S);
    let key = KeySchemaElement::builder().attribute_name("coupon");
    let all = Projection::builder().projection_type(ProjectionType::All);
    let index = CreateGlobalSecondaryIndexAction::builder()
        .index_name("by_coupon")
        .key_schema(key.key_type(KeyType::Hash).build().unwrap())
        .projection(all.build());
    let create = GlobalSecondaryIndexUpdate::builder().create(index.build().unwrap());
    lab.direct
        .update_table()
        .table_name(&lab.tables.payments)
        .attribute_definitions(attribute.build().unwrap())
        .global_secondary_index_updates(create.build())
        .send()
        .await
        .unwrap();
    // A store may ignore an index that it is still creating, and can't delete its table.
    loop {
        let request = lab.direct.describe_table().table_name(&lab.tables.payments);
        let table = request.send().await.unwrap().table.unwrap();
        if table.global_secondary_indexes()[0].index_status() != Some(&IndexStatus::Creating) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test]
async fn an_empty_string_or_null_in_the_key_of_an_index_is_named_as_such() {
    let lab = Lab::new().await;
    index_payments_by_coupon(&lab).await;
    let table = &lab.tables.payments;
    let first = || Transaction::new().put(&lab.tables.accounts, json!({ "id": "a" }));
    let update = Update::of(table).key("id", "p").set("coupon = :c");
    for transaction in [
        first().put(table, json!({ "id": "p", "coupon": "" })),
        first().put(table, json!({ "id": "p", "coupon": null })),
        first().write(update.value(":c", "")),
    ] {
        let work = async || Ok(transaction.returning(String::new()));
        let failed = lab.run(&lab.idempotency(), &(), work).await;
        let error = failed.unwrap_err().to_string();
        assert!(error.contains("key of an index can't be empty"), "{error}");
        assert!(error.contains("write 2"), "{error}");
    }
}

#[tokio::test]
async fn a_key_of_an_index_that_is_too_long_is_not_taken_for_an_empty_one() {
    let lab = Lab::new().await;
    let said = "One or more parameter values were invalid: Size limit exceeded for Index Key coupon \
        Actual Size: 5028 bytes Max Size: 2048 bytes IndexName: by_coupon";
    let reasons = json!([{ "Code": "None" }, { "Code": "ValidationError", "Message": said }, { "Code": "None" }]);
    let refusal =
        json!({ "__type": "TransactionCanceledException", "CancellationReasons": reasons });
    lab.wire
        .always("TransactWriteItems", Fault::Answer(400, refusal));
    let error = lab.pay(&lab.idempotency()).await.unwrap_err().to_string();
    assert!(
        error.contains("shorten or hash") && !error.contains("empty"),
        "{error}"
    );
}

#[tokio::test]
async fn a_key_that_is_too_long_is_named_with_its_limit() -> Result<(), TestError> {
    let sandbox = Sandbox::builder()
        .records_table("records")
        .table("lines", ["order", "line"])
        .start_embedded()
        .await?;
    // The sandbox's own builder knows the key attributes, and would not send these writes.
    let builder = Idempotency::builder(DynamoDbStore::new(sandbox.client(), "records"));
    let idempotency = builder
        .consumer("lines")
        .clock(sandbox.clock().clone())
        .build()?;
    for (order, line, limit) in [
        (2049, 1, "a partition key takes at most 2,048 bytes"),
        (1, 1025, "a sort key takes at most 1,024 bytes"),
    ] {
        let item = json!({ "order": "x".repeat(order), "line": "x".repeat(line) });
        let work = async |_| Ok(Transaction::new().put("lines", item));
        let failed = idempotency.run(limit, &(), sandbox.now() + Duration::from_secs(30), work);
        let error = failed.await.unwrap_err().to_string();
        assert!(error.contains(limit) && !error.contains("xxx"), "{error}");
    }
    Ok(())
}

#[tokio::test]
async fn a_throttled_index_is_named() {
    let table = "arn:aws:dynamodb:eu-west-1:123456789012:table/payments";
    let reasons = json!([
        { "reason": "IndexWriteProvisionedThroughputExceeded", "resource": format!("{table}/index/by_coupon") },
        { "reason": "TableWriteKeyRangeThroughputExceeded", "resource": table },
    ]);
    for (code, field) in [
        (
            "ProvisionedThroughputExceededException",
            "ThrottlingReasons",
        ),
        ("RequestLimitExceeded", "ThrottlingReasons"),
        ("ThrottlingException", "throttlingReasons"),
    ] {
        let lab = Lab::new().await;
        let refusal = json!({ "__type": code, "message": "Rate exceeded", field: reasons });
        lab.wire
            .always("TransactWriteItems", Fault::Answer(400, refusal));
        let error = lab.pay(&lab.idempotency()).await.unwrap_err().to_string();
        let named = format!(
            "IndexWriteProvisionedThroughputExceeded at {table}/index/by_coupon; TableWriteKeyRangeThroughputExceeded at {table}"
        );
        assert!(error.contains(&named), "{error}");
    }
}

#[test]
fn an_integer_of_128_bits_is_refused_with_advice_that_works() {
    let add = || Update::of("t").key("id", "a").add("n :n");
    let refused = Transaction::new()
        .write(add().value(":n", 40_u128))
        .validate();
    assert!(refused.unwrap_err().to_string().contains("`Number`"));
    let number = lambda_idempotency::Number(u128::from(u64::MAX) + 1);
    Transaction::new()
        .write(add().value(":n", number))
        .validate()
        .unwrap();
}

#[test]
fn a_misplaced_keyword_is_told_where_it_belongs() {
    let update = || Update::of("t").key("id", "a").value(":n", 1);
    for (wrong, advice) in [
        (update().set("a = :n REMOVE note"), "`.remove(…)`"),
        (update().set("a = :n").when("a NOT IN (:n)"), "`NOT (a IN"),
    ] {
        let error = Transaction::new().write(wrong).validate().unwrap_err();
        assert!(error.to_string().contains(advice), "{error}");
    }
}

#[test]
fn two_operands_in_a_row_are_refused() {
    let update = || Update::of("t").key("id", "a").value(":n", 1);
    for wrong in [
        update().set("a = :n b = :n"),
        update().set("a = :n").when("order total = :n"),
    ] {
        let error = Transaction::new().write(wrong).validate().unwrap_err();
        assert!(
            error.to_string().contains("no operator or comma"),
            "{error}"
        );
    }
}

#[test]
fn a_constant_is_not_taken_for_an_attribute() {
    for condition in ["frozen <> true", "active = FALSE", "owner IN (:n, null)"] {
        let update = Update::of("t").key("id", "a").set("a = :n").value(":n", 1);
        let error = Transaction::new()
            .write(update.when(condition))
            .validate()
            .unwrap_err();
        assert!(
            error.to_string().contains("would name an attribute"),
            "{error}"
        );
    }
}
