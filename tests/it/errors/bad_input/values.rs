//! Business values that DynamoDB refuses. The error names the write, before anything is sent if
//! possible, and no other message is affected.

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::{AttributeValue, Delete, Put, Update};
use lambda_idempotency::{HandlerError, Message, Transaction, TransactionError};
use serde_json::{Value, json};

use crate::support::{COMMIT, Lab, Payment, Record, Tables, batch, pay, text};

/// Delivers a message with this transaction next to a good one, and asserts that its error contains
/// these parts. Returns whether a commit was sent for it.
async fn refused(
    transaction: impl Fn(&Tables) -> Transaction + Send + Sync + 'static,
    told: &[&str],
) -> bool {
    let lab = Lab::new().await;
    let tables = lab.tables.clone();
    let service = lab.idempotency().sqs(move |message: Message<Payment>| {
        let work = match message.body.id.as_str() {
            "good" => pay(&tables, &message.body),
            _ => transaction(&tables),
        };
        async { Ok::<_, HandlerError>(work) }
    });
    let both = batch([
        Record::payment("bad", "bad"),
        Record::payment("good", "good"),
    ]);
    assert_eq!(lab.failures(&service, both).await, ["bad"]);
    let reports = lab.take_reports();
    let of = |id| {
        reports
            .iter()
            .find(|told| told.message_id.as_deref() == Some(id))
    };
    let bad = of("bad").unwrap();
    let error = bad.error.as_deref().unwrap();
    assert_eq!(bad.reason.unwrap().as_str(), "commit", "{error}");
    for part in told {
        assert!(error.contains(part), "{part:?} in {error}");
    }
    assert_eq!(of("good").unwrap().outcome.as_str(), "completed");
    assert_eq!(lab.records().await, 1);
    let sent = lab.wire.take_operations();
    sent.iter().filter(|sent| *sent == COMMIT).count() > 1
}

/// Asserts that an item with this attribute is refused before it is sent, and that its write is
/// named.
async fn found(value: AttributeValue, told: &str) {
    let write = "write 2 of 2 (put on ";
    let was_sent = refused(
        move |tables| {
            let item = Put::builder()
                .table_name(&tables.accounts)
                .item("id", text("x"))
                .item("amount", value.clone())
                .build()
                .unwrap();
            let fine = Transaction::new().put(&tables.payments, json!({ "id": "fine" }));
            fine.write(item)
        },
        &[write, "\"amount\"", told],
    )
    .await;
    assert!(!was_sent);
}

fn number(number: &str) -> AttributeValue {
    AttributeValue::N(number.to_owned())
}

/// Returns a string inside this many lists.
fn nested(levels: usize) -> AttributeValue {
    (0..levels).fold(text("leaf"), |inner, _| AttributeValue::L(vec![inner]))
}

#[tokio::test]
async fn an_invalid_or_out_of_range_number_is_found_before_it_is_sent() {
    found(number("NaN"), "not a number").await;
    found(number("inf"), "not a number").await;
    found(number(&"1".repeat(39)), "38 significant digits").await;
    found(number("1e126"), "too large").await;
    found(number("1e-131"), "too small").await;
    let within = AttributeValue::M([("n".to_owned(), number("NaN"))].into());
    found(within, "not a number").await;
}

#[tokio::test]
async fn nan_and_infinity_from_serde_are_found_before_they_are_sent() {
    for float in [f64::NAN, f64::INFINITY, 1e200] {
        #[derive(serde::Serialize)]
        struct Item {
            id: &'static str,
            amount: f64,
        }
        let item = Item {
            id: "x",
            amount: float,
        };
        let transaction = Transaction::new().put("payments", item);
        let error = transaction.validate().unwrap_err().to_string();
        assert!(
            error.contains("write 1 of 1 (put on \"payments\")"),
            "{error}"
        );
        assert!(error.contains("\"amount\""), "{error}");
    }
}

#[tokio::test]
async fn an_empty_set_and_a_repeated_element_are_found_before_they_are_sent() {
    found(AttributeValue::Ss(vec![]), "an empty set").await;
    found(AttributeValue::Ns(vec![]), "an empty set").await;
    found(AttributeValue::Bs(vec![]), "an empty set").await;
    let twice = AttributeValue::Ss(vec!["a".into(), "a".into()]);
    found(AttributeValue::L(vec![twice]), "an element twice").await;
}

#[tokio::test]
async fn an_empty_attribute_name_is_found_before_it_is_sent() {
    let within = AttributeValue::M([(String::new(), text("x"))].into());
    found(within, "an empty name").await;
    let error = checked("payments", &json!({ "id": "x", "": 1 }));
    assert!(error.unwrap_err().to_string().contains("an empty name"));
}

#[tokio::test]
async fn thirty_two_levels_are_found_before_they_are_sent_and_thirty_one_are_committed() {
    found(nested(32), "nested too deeply").await;
    found(nested(2_000), "nested too deeply").await;
    let lab = Lab::new().await;
    let item = Put::builder()
        .table_name(&lab.tables.payments)
        .item("id", text("x"))
        .item("deep", nested(31))
        .build()
        .unwrap();
    let work = async || Ok(Transaction::new().write(item).returning(String::new()));
    assert!(lab.run(&lab.idempotency(), &(), work).await.is_ok());
}

fn checked(table: &str, item: &Value) -> Result<(), TransactionError> {
    Transaction::new().put(table, item).validate()
}

#[tokio::test]
async fn an_impossible_key_of_an_update_or_a_delete_is_found_before_it_is_sent() {
    let long = "x".repeat(2049);
    let keys = [
        (vec![("id", text(""))], "is empty"),
        (vec![("id", AttributeValue::B(Blob::new([])))], "is empty"),
        (vec![("id", text(&long))], "2,048"),
        (vec![("id", AttributeValue::Bool(true))], "not a string"),
        (vec![("id", number("NaN"))], "not a number"),
        (
            vec![("a", text("x")), ("b", text("x")), ("c", text("x"))],
            "3 attributes",
        ),
    ];
    for (key, told) in keys {
        let was_sent = refused(
            move |tables| {
                let mut delete = Delete::builder().table_name(&tables.payments);
                for (name, value) in key.clone() {
                    delete = delete.key(name, value);
                }
                Transaction::new().write(delete.build().unwrap())
            },
            &["write 1 of 1 (delete on ", told],
        )
        .await;
        assert!(!was_sent, "{told}");
    }
}

#[tokio::test]
async fn an_impossible_key_of_a_put_is_found_if_another_write_shows_the_schema() {
    for (id, told) in [
        (text(""), "\"id\" is empty"),
        (AttributeValue::Bool(true), "not a string"),
    ] {
        let was_sent = refused(
            move |tables| {
                let delete = Delete::builder().table_name(&tables.accounts);
                let put = Put::builder().table_name(&tables.accounts);
                let put = put.item("id", id.clone()).item("n", text("x"));
                Transaction::new()
                    .write(put.build().unwrap())
                    .write(delete.key("id", text("other")).build().unwrap())
            },
            &["write 1 of 2 (put on ", told],
        )
        .await;
        assert!(!was_sent);
    }
}

#[tokio::test]
async fn an_empty_key_in_an_undeclared_table_is_explained_and_the_writes_are_listed() {
    let was_sent = refused(
        |tables| {
            Transaction::new()
                .put(&tables.payments, json!({ "id": "fine", "note": "x" }))
                .put(&tables.accounts, json!({ "id": "", "note": "x" }))
        },
        &["write 2 of 2 (put on ", "a key can't be an empty string"],
    )
    .await;
    assert!(was_sent);
}

#[tokio::test]
async fn an_expression_that_is_wrong_names_the_writes_that_may_be_the_cause() {
    let was_sent = refused(
        |tables| {
            let update = |id: &str, expression: &str| {
                Update::builder()
                    .table_name(&tables.accounts)
                    .key("id", text(id))
                    .update_expression(expression)
                    .build()
                    .unwrap()
            };
            Transaction::new()
                .put(&tables.payments, json!({ "id": "fine" }))
                .write(update("x", "REMOVE n"))
                .write(update("y", "SET SET"))
        },
        &[
            "the cause may be in one of write 1 of 3 (put on ",
            ", write 3 of 3 (update on ",
        ],
    )
    .await;
    assert!(was_sent);
}

#[tokio::test]
async fn a_value_of_an_expression_may_be_nested_as_deeply_as_an_attribute() {
    let update = |levels| {
        let update = Update::builder()
            .table_name("accounts")
            .key("id", text("x"))
            .update_expression("SET n = :n")
            .expression_attribute_values(":n", nested(levels));
        Transaction::new().write(update.build().unwrap())
    };
    assert!(update(31).validate().is_ok());
    let error = update(32).validate().unwrap_err().to_string();
    assert!(
        error.contains("write 1 of 1 (update on \"accounts\")"),
        "{error}"
    );
    assert!(error.contains("\":n\" is nested too deeply"), "{error}");
}
