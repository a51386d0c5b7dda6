//! The SDK's `put_item()`, `update_item()` and `delete_item()` as writes, and transactions that are
//! built in a loop.

use aws_sdk_dynamodb::types::{
    AttributeValueUpdate, ConditionalOperator, ExpectedAttributeValue, ReturnValue,
};
use lambda_idempotency::{Done, ErrorKind, Transaction, Write};
use serde_json::json;

use crate::support::{Lab, Paid, number, text};

async fn commit(lab: &Lab, key: &str, transaction: Transaction) -> Paid {
    let work = async || Ok(transaction.returning(String::new()));
    lab.run_under(&lab.idempotency(), key, work).await
}

/// Returns a put, an update and a delete of the item `p`, each on the condition `n = when`.
fn writes_if(lab: &Lab, when: u64) -> [Write; 3] {
    let (client, table) = (&lab.direct, &lab.tables.payments);
    macro_rules! guarded {
        ($request:expr) => {
            $request
                .table_name(table)
                .condition_expression("#n = :when")
                .expression_attribute_names("#n", "n")
                .expression_attribute_values(":when", number(when))
                .return_values(ReturnValue::AllOld)
                .into()
        };
    }
    let update = client.update_item().update_expression("ADD #n :when");
    [
        guarded!(client.put_item().item("id", text("p")).item("n", number(5))),
        guarded!(update.key("id", text("p"))),
        guarded!(client.delete_item().key("id", text("p"))),
    ]
}

#[tokio::test]
async fn each_builder_keeps_its_condition_and_takes_effect_once() {
    let lab = Lab::new().await;
    let table = &lab.tables.payments;
    let stored = async || Some(lab.item(table, "p").await?["n"].clone());
    let first = Transaction::new().put(table, json!({ "id": "p", "n": 1 }));
    commit(&lab, "first", first).await.unwrap();

    for (at, (before, after)) in [(1, Some(5)), (5, Some(10)), (10, None)]
        .into_iter()
        .enumerate()
    {
        let key = at.to_string();
        let only_if = |n| Transaction::new().write(writes_if(&lab, n)[at].clone());
        let refused = commit(&lab, &key, only_if(7)).await.unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Condition, "{refused}");
        assert_eq!(stored().await, Some(number(before)));

        let transaction = only_if(before);
        commit(&lab, &key, transaction.clone()).await.unwrap();
        let again = commit(&lab, &key, transaction).await.unwrap();
        assert!(matches!(again, Done::Duplicate(_)));
        assert_eq!(stored().await, after.map(number));
    }
}

#[tokio::test]
async fn what_a_transaction_can_not_do_is_refused_and_nothing_is_written() {
    let lab = Lab::new().await;
    let (client, table) = (&lab.direct, &lab.tables.payments);
    let put = || client.put_item().table_name(table).item("id", text("p"));
    let update = || client.update_item().table_name(table).key("id", text("p"));
    let delete = || client.delete_item().table_name(table).key("id", text("p"));
    let absent = || ExpectedAttributeValue::builder().exists(false).build();
    let change = AttributeValueUpdate::builder().value(number(1)).build();
    let removal = || update().update_expression("REMOVE n");
    let cases: [(Write, &str); 8] = [
        (put().expected("id", absent()).into(), "`expected`"),
        (removal().expected("id", absent()).into(), "`expected`"),
        (delete().expected("id", absent()).into(), "`expected`"),
        (
            put().conditional_operator(ConditionalOperator::Or).into(),
            "`conditional_operator`",
        ),
        (
            update().attribute_updates("n", change).into(),
            "`attribute_updates`",
        ),
        (update().into(), "needs an `update_expression`"),
        (put().set_table_name(None).into(), "names no table"),
        (delete().set_key(None).into(), "its key has no attributes"),
    ];
    for (write, reason) in cases {
        let other = Transaction::new().put(&lab.tables.accounts, json!({ "id": "a" }));
        let error = commit(&lab, "k", other.write(write)).await.unwrap_err();
        assert!(error.to_string().contains("write 2 of 2"), "{error}");
        assert!(error.to_string().contains(reason), "{error}");
    }
    assert_eq!(
        lab.count(table).await + lab.count(&lab.tables.accounts).await,
        0
    );
}

#[tokio::test]
async fn writes_are_collected_extended_pushed_and_deleted() {
    let lab = Lab::new().await;
    let table = &lab.tables.payments;
    let put = |id| lab.direct.put_item().table_name(table).item("id", text(id));
    let mut transaction: Transaction = ["a", "b"].into_iter().map(put).collect();
    transaction.extend([put("c")]);
    transaction.push(put("d"));
    commit(&lab, "puts", transaction).await.unwrap();
    assert_eq!(lab.count(table).await, 4);

    let deletes = Transaction::new()
        .delete(table, json!({ "id": "a" }))
        .delete(table, json!({ "id": "never stored" }));
    commit(&lab, "deletes", deletes).await.unwrap();
    assert_eq!(lab.item(table, "a").await, None);
    assert_eq!(lab.count(table).await, 3);
}

#[test]
fn a_key_that_is_no_map_is_refused() {
    let error = Transaction::new()
        .delete("orders", "o-1")
        .validate()
        .unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("the key for the table \"orders\""),
        "{error}"
    );
}
