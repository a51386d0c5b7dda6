//! The sandbox rejects what DynamoDB rejects, and takes its valid neighbors.

use std::collections::HashMap;

use aws_sdk_dynamodb::error::ProvideErrorMetadata;
use aws_sdk_dynamodb::types::AttributeValue::{self, Bool, L, N, Null, S, Ss};
use aws_sdk_dynamodb::types::{PutRequest, TransactWriteItem, Update, WriteRequest};
use lambda_idempotency::{HandlerError, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Sandbox, SandboxBuilder, TestError, sqs};
use serde_json::{Value, json};

fn orders() -> SandboxBuilder {
    Sandbox::builder()
        .table("orders", ["id"])
        .index("orders", "by-customer", ["customer", "placed"])
        .number_key("orders", "placed")
}

/// Returns the values that these expressions use.
fn values(expressions: &str) -> Option<HashMap<String, AttributeValue>> {
    let all = [
        (":nine", N("9".into())),
        (":ten", N("10".into())),
        (":nan", N("NaN".into())),
        (":text", S("a".into())),
        (":type", S("SS".into())),
        (":empty", S(String::new())),
        (":long", S("a".repeat(2049))),
        (":null", Null(true)),
        (":yes", Bool(true)),
        (":list", L(vec![S("a".into())])),
        (":set", Ss(vec!["a".into()])),
        (":none", Ss(Vec::new())),
    ];
    let used = all
        .into_iter()
        .filter(|(name, _)| expressions.contains(name));
    let used: HashMap<_, _> = used.map(|(name, value)| (name.to_owned(), value)).collect();
    (!used.is_empty()).then_some(used)
}

fn is_invalid<T>(answer: Result<T, impl ProvideErrorMetadata>) -> bool {
    answer.is_err_and(|error| {
        error.code() == Some("ValidationException")
            || error.message().unwrap().contains("ValidationError")
    })
}

/// Returns whether an update is invalid alone, and in a transaction.
async fn rejections(lab: &Sandbox, update: &str, condition: Option<&str>) -> [bool; 2] {
    let values = values(&format!("{update} {condition:?}"));
    let names = update
        .contains("#key")
        .then(|| HashMap::from([("#key".to_owned(), "id".to_owned())]));
    let alone = lab
        .client()
        .update_item()
        .table_name("orders")
        .key("id", S(format!("{update:.40}")))
        .update_expression(update)
        .set_condition_expression(condition.map(Into::into))
        .set_expression_attribute_names(names.clone())
        .set_expression_attribute_values(values.clone());
    let action = Update::builder()
        .table_name("orders")
        .key("id", S(format!("{update:.40}")))
        .update_expression(update)
        .set_condition_expression(condition.map(Into::into))
        .set_expression_attribute_names(names)
        .set_expression_attribute_values(values);
    [
        is_invalid(alone.send().await),
        is_invalid_action(lab, action.build().unwrap()).await,
    ]
}

async fn is_invalid_action(lab: &Sandbox, update: Update) -> bool {
    let action = TransactWriteItem::builder().update(update).build();
    is_invalid(
        lab.client()
            .transact_write_items()
            .transact_items(action)
            .send()
            .await,
    )
}

#[tokio::test]
async fn invalid_updates_are_rejected_alone_and_in_transactions() -> Result<(), TestError> {
    let lab = orders().start().await?;
    let mut wrong = Vec::new();
    for (invalid, valid) in [
        ("ADD tags :list", "ADD tags :set"),
        ("DELETE tags :list", "DELETE tags :set"),
        ("SET tags = :none", "SET tags = :list"),
        ("SET id = :text", "SET a = id"),
        ("SET _version = :ten", "SET a_version = :ten"),
        (
            "set a = :ten, #key = :text",
            "set a = if_not_exists(a, #key)",
        ),
        ("REMOVE id", "REMOVE a"),
        (
            "SET a = IF_NOT_EXISTS(a, :ten)",
            "SET a=if_not_exists(a,:ten)-:nine",
        ),
        ("SET status = :text", "SET a = :text"),
        ("SET a = :ten REMOVE a", "SET a = :ten REMOVE b"),
        ("SET customer = :empty", "SET a = :empty"),
        ("SET customer = :null", "REMOVE customer"),
        ("SET customer = :long, placed = :ten", "SET a = :long"),
        ("SET placed = :text", "SET placed = :ten"),
    ] {
        for (update, expected) in [(invalid, true), (valid, false)] {
            let rejected = rejections(&lab, update, None).await;
            if rejected != [expected; 2] {
                wrong.push(format!("{update}: {rejected:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    Ok(())
}

#[tokio::test]
async fn invalid_conditions_are_rejected_in_writes_and_filters() -> Result<(), TestError> {
    let lab = orders().start().await?;
    let one_of = |count| format!("a IN ({})", vec![":ten"; count].join(","));
    let chain = |count| format!("NOT {}", vec!["a = :ten"; count].join(" OR "));
    let mut wrong = Vec::new();
    for (invalid, valid) in [
        ("a = :nan", "a = :ten"),
        ("a<=:yes", "a<>:yes"),
        (":null > a", ":ten > size(a)"),
        ("a BETWEEN :ten AND :nine", "a BETWEEN :nine AND :ten"),
        ("a between :text and :empty", "a between :text and :text"),
        ("a BETWEEN :ten AND :text", "a BETWEEN :ten AND b"),
        ("begins_with(a.b[0], :ten)", "begins_with(a.b[0], :text)"),
        ("attribute_type(a, :text)", "attribute_type(a, :type)"),
        ("contains(a, a)", "contains(a, a.b)"),
        ("a >= a", "a >= a.b"),
        ("NOT (a.b = a.b)", "NOT (a.b = b)"),
        ("ATTRIBUTE_EXISTS(a)", "not (attribute_exists(a))"),
        (&one_of(101), &one_of(100)),
        (&chain(151), &chain(150)),
    ] {
        for (condition, expected) in [(invalid, true), (valid, false)] {
            let [alone, together] = rejections(&lab, "REMOVE b", Some(condition)).await;
            let scan = lab
                .client()
                .scan()
                .table_name("orders")
                .filter_expression(condition);
            let scan = scan.set_expression_attribute_values(values(condition));
            let rejected = [alone, together, is_invalid(scan.send().await)];
            if rejected != [expected; 3] {
                wrong.push(format!("{condition:.40}: {rejected:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    Ok(())
}

#[tokio::test]
async fn a_failed_condition_hides_no_invalid_update() -> Result<(), TestError> {
    let lab = orders().start().await?;
    for update in ["SET a = :missing", "REMOVE a.#missing", "SET a = a + :text"] {
        assert_eq!(
            rejections(&lab, update, Some("attribute_exists(id)")).await,
            [true; 2],
            "{update}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn an_empty_map_of_values_is_rejected_in_a_transaction() -> Result<(), TestError> {
    let update = Update::builder()
        .table_name("orders")
        .key("id", S("o-1".into()))
        .update_expression("REMOVE a")
        .set_expression_attribute_values(Some(HashMap::new()));
    assert!(is_invalid_action(&orders().start().await?, update.build()?).await);
    Ok(())
}

#[tokio::test]
async fn an_invalid_condition_does_not_commit_the_alternative() -> Result<(), TestError> {
    let lab = orders().start().await?;
    let handle = async |_: Message<u8>| {
        // The library would reject this in its own `Update`.
        let update = Update::builder()
            .table_name("orders")
            .key("id", S("o-1".into()))
            .update_expression("REMOVE a")
            .condition_expression("contains(a, a)")
            .build()?;
        Ok::<_, HandlerError>(Transaction::new().write(update).or_else(Transaction::new()))
    };
    let delivered = lab
        .deliver(&lab.idempotency().build()?.sqs(handle), [&sqs::json(&1)])
        .await;
    delivered.assert_all(Outcome::Failed);
    assert!(
        format!("{delivered:?}").contains("must be distinct"),
        "{delivered:?}"
    );
    Ok(())
}

#[tokio::test]
async fn an_item_with_an_unusable_index_key_fails_its_message() -> Result<(), TestError> {
    let lab = orders().start().await?;
    let put = async |message: Message<Value>| {
        Ok::<_, HandlerError>(Transaction::new().put("orders", message.body))
    };
    let service = lab.idempotency().build()?.sqs(put);
    for customer in [json!(""), json!(null), json!(7), json!("a".repeat(2049))] {
        let order = json!({ "id": "o-1", "customer": customer });
        lab.deliver(&service, [&sqs::json(&order)])
            .await
            .assert_all(Outcome::Failed);
        assert!(lab.seed("orders", [order]).await.is_err());
    }
    lab.deliver(&service, [&sqs::json(&json!({ "id": "o-1" }))])
        .await
        .assert_all(Outcome::Completed);
    Ok(())
}

#[tokio::test]
async fn the_sort_key_of_an_index_takes_1024_bytes_in_a_batch() -> Result<(), TestError> {
    let lab = orders()
        .index("orders", "by-sku", ["id", "sku"])
        .start()
        .await?;
    for bytes in [1024, 1025] {
        let put = PutRequest::builder()
            .item("id", S("o-1".into()))
            .item("sku", S("a".repeat(bytes)));
        let write = WriteRequest::builder().put_request(put.build()?).build();
        let batch = lab
            .client()
            .batch_write_item()
            .request_items("orders", vec![write]);
        assert_eq!(is_invalid(batch.send().await), bytes > 1024);
    }
    Ok(())
}

#[tokio::test]
async fn number_keys_and_local_indexes_order_items() -> Result<(), TestError> {
    let lab = Sandbox::builder()
        .table("parts", ["part", "id"])
        .number_key("parts", "part")
        .local_index("parts", "by-sku", "sku")
        .start()
        .await?;
    let parts = [(-1, "a", "x"), (9, "a", "z"), (9, "b", "y"), (10, "a", "x")];
    let parts = parts.map(|(part, id, sku)| json!({ "part": part, "id": id, "sku": sku }));
    lab.seed("parts", parts.iter().rev()).await?;
    assert_eq!(lab.items::<Value>("parts").await?, parts);
    let query = lab
        .client()
        .query()
        .table_name("parts")
        .index_name("by-sku");
    let query = query
        .key_condition_expression("part = :nine")
        .set_expression_attribute_values(values(":nine"));
    assert_eq!(query.send().await?.items()[0]["id"], S("b".into()));
    Ok(())
}

#[tokio::test]
async fn a_mistake_in_a_table_is_named_at_the_start() {
    for (builder, expected) in [
        (
            orders().index("order", "by-sku", ["sku"]),
            "no table \"order\"",
        ),
        (
            orders().index("orders", "by-all", ["a", "b", "c"]),
            "has 3 key attributes",
        ),
        (
            orders().number_key("orders", "place"),
            "\"place\" is in no key",
        ),
    ] {
        let error = builder.start().await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn one_index_for_each_attribute_of_a_long_key_catches_unusable_values()
-> Result<(), TestError> {
    let key = ["tenant", "region", "sku"];
    let rejected = orders().index("orders", "by-all", key).start().await;
    let error = rejected.unwrap_err().to_string();
    assert!(
        error.contains("add one index for each attribute"),
        "{error}"
    );

    let add = |builder: SandboxBuilder, name| builder.index("orders", format!("by-{name}"), [name]);
    let lab = key.into_iter().fold(orders(), add).start().await?;
    let order = json!({ "id": "o-1", "tenant": "t", "region": "r", "sku": "s" });
    lab.seed("orders", [&order]).await?;
    for name in key {
        for value in [json!(null), json!(""), json!(7)] {
            let mut order = order.clone();
            order[name] = value;
            assert!(lab.seed("orders", [&order]).await.is_err(), "{order}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_query_takes_an_empty_value_only_in_its_filter() -> Result<(), TestError> {
    let lab = orders().start().await?;
    for (key, filter, is_rejected) in [(":empty", ":text", true), (":text", ":empty", false)] {
        let query = lab.client().query().table_name("orders");
        let query = query
            .key_condition_expression(format!("id = {key}"))
            .filter_expression(format!("note = {filter}"))
            .set_expression_attribute_values(values(":empty :text"));
        assert_eq!(is_invalid(query.send().await), is_rejected, "{key}");
    }
    Ok(())
}

#[tokio::test]
async fn a_projection_needs_a_placeholder_for_a_name_with_an_underscore_first()
-> Result<(), TestError> {
    let lab = orders().start().await?;
    let scan = lab.client().scan().table_name("orders");
    for (names, is_rejected) in [("id, _version", true), ("id, parts[0].the_sku", false)] {
        let answer = scan.clone().projection_expression(names).send().await;
        assert_eq!(is_invalid(answer), is_rejected, "{names}");
    }
    Ok(())
}
