//! DynamoDB's limits for a transaction: what just fits is taken, and one byte more is refused.

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::{AttributeValue, Delete, Put, Update};
use lambda_idempotency::store::ResultFormat;
use lambda_idempotency::{Clock as _, Done, ErrorKind, Message, Transaction, Write};
use serde_json::json;

use crate::cost::groups::commits::{LINGER, actions, idempotency, ids, own};
use crate::support::{CALL, COMMIT, KEY, Lab, Payment, batch, number, server, text};

const KB: usize = 1024;

/// Asserts that the write of size `limit` is valid, and that the next larger one is refused with
/// these words.
#[track_caller]
fn assert_limit<W: Into<Write>>(limit: usize, of_size: impl Fn(usize) -> W, words: &str) {
    let validate = |size| Transaction::new().write(of_size(size)).validate();
    validate(limit).unwrap();
    let error = validate(limit + 1).unwrap_err().to_string();
    assert!(
        error.contains("write 1 of 1") && error.contains(words),
        "{error}"
    );
}

fn filler(bytes: usize) -> AttributeValue {
    AttributeValue::S("x".repeat(bytes))
}

#[test]
fn an_item_may_have_400_kilobytes_as_dynamodb_counts_each_type() {
    use AttributeValue::{B, Bool, Bs, L, M, N, Ns, Null, Ss};
    let members = [("ab".to_owned(), text("cde")), ("f".to_owned(), Null(true))];
    // A number takes one byte, and one for two significant digits. A list or a map takes three
    // bytes, and one for each element.
    for (value, bytes) in [
        (text("größe"), 7),
        (number(0), 1),
        (N("0.0e5".into()), 1),
        (number(42), 2),
        (number(7_000_000), 2),
        (B(Blob::new([0; 5])), 5),
        (Bool(false), 1),
        (Null(true), 1),
        (Ss(vec!["ab".into(), "cde".into()]), 5),
        (Ns(vec!["0".into(), "7".into(), "42".into()]), 5),
        (Bs(vec![Blob::new([0; 2]), Blob::new([0; 3])]), 5),
        (L(vec![]), 3),
        (L(vec![text("abc"), number(7)]), 10),
        (M([].into()), 3),
        (M(members.into()), 12),
    ] {
        let put = |size: usize| {
            let rest = size - "value".len() - bytes - "rest".len();
            let put = Put::builder()
                .table_name("items")
                .item("rest", filler(rest));
            put.item("value", value.clone()).build().unwrap()
        };
        assert_limit(400 * KB, put, "its item has about 409601 bytes");
    }
}

#[test]
fn a_key_may_have_2048_bytes() {
    let binary = |bytes| AttributeValue::B(Blob::new(vec![0; bytes]));
    for key in [filler, binary] {
        let delete = |bytes| {
            let delete = Delete::builder().table_name("items").key("id", key(bytes));
            delete.build().unwrap()
        };
        assert_limit(2_048, delete, "\"id\" has 2049 bytes");
    }
}

#[test]
fn an_expression_may_have_4_kilobytes_and_a_placeholder_255_bytes() {
    let update = |expression: &str| {
        let update = Update::builder().table_name("items").key("id", text("a"));
        update.update_expression(expression)
    };
    let of_update = |bytes: usize| {
        update(&format!("REMOVE{:>1$}", "a", bytes - 6))
            .build()
            .unwrap()
    };
    assert_limit(4 * KB, of_update, "an expression has 4097 bytes");
    let of_condition = |bytes: usize| {
        let condition = format!("a ={:>1$}", "b", bytes - 3);
        update("REMOVE a")
            .condition_expression(condition)
            .build()
            .unwrap()
    };
    assert_limit(4 * KB, of_condition, "an expression has 4097 bytes");

    let of_name = |bytes: usize| {
        let name = format!("{:n<bytes$}", "#");
        let update = update(&format!("REMOVE {name}"));
        update
            .expression_attribute_names(name, "a")
            .build()
            .unwrap()
    };
    assert_limit(255, of_name, "at most 255");
    let of_value = |bytes: usize| {
        let name = format!("{:v<bytes$}", ":");
        let update = update(&format!("SET a = {name}"));
        update
            .expression_attribute_values(name, number(1))
            .build()
            .unwrap()
    };
    assert_limit(255, of_value, "at most 255");
}

#[tokio::test]
async fn the_writes_and_the_result_share_the_4_megabytes_of_a_transaction() {
    let lab = Lab::new().await;
    // Returns 16 items that have this many bytes together.
    let items_of = |bytes: usize| {
        (0..16).fold(Transaction::new(), |all, at| {
            let put = Put::builder()
                .table_name(&lab.tables.payments)
                .item("id", text(&format!("{at:02}")))
                .item("rest", filler((bytes + at) / 16 - "id00rest".len()));
            all.write(put.build().unwrap())
        })
    };
    let error = items_of(4 * KB * KB + 1)
        .validate()
        .unwrap_err()
        .to_string();
    assert!(error.contains("about 4194305 bytes"), "{error}");

    // This leaves room for the record, but not for a large result.
    let nearly_full = items_of(4 * KB * KB - KB);
    nearly_full.validate().unwrap();
    let work = async || Ok(nearly_full.returning("r".repeat(KB + 1 - r#""""#.len())));
    let error = lab.run(&lab.idempotency(), &(), work).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Commit);
    assert!(error.to_string().contains("about 4194305 bytes"), "{error}");
    assert!(
        !lab.wire
            .take_operations()
            .iter()
            .any(|sent| *sent == COMMIT)
    );
    assert_eq!(lab.records().await, 0);
}

#[tokio::test]
async fn a_large_map_is_stored_as_a_native_result() {
    let lab = Lab::new().await;
    let store = lab.store().result_format(ResultFormat::Native);
    let idempotency = lab.builder_on(store).build().unwrap();
    let result = json!({ "page": "x".repeat(250 * KB) });
    let deadline = lab.clock.now() + std::time::Duration::from_secs(30);
    let work = async |_| Ok(Transaction::new().returning(result.clone()));
    let done = idempotency.run(KEY, &(), deadline, work).await.unwrap();
    assert!(done == Done::Completed(result));
    let native = AttributeValue::M([("page".to_owned(), filler(250 * KB))].into());
    assert!(lab.record(CALL).await.unwrap()["data"] == native);
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn long_numbers_count_toward_the_4_megabytes_of_a_group() {
    const MESSAGES: usize = 11;
    // DynamoDB counts 20 bytes for each of these numbers, which makes 12,000 for each message.
    let numbers = (0..600).map(|at| format!("{}{at:03}1", "7".repeat(34)));
    let numbers = AttributeValue::Ns(numbers.collect());
    let rows = [(360_000, MESSAGES, 1), (370_000, MESSAGES - 1, 2)];
    for (text_bytes, together, transactions) in rows {
        let lab = Lab::claiming_at_commit().await;
        let (payments, numbers) = (lab.tables.payments.clone(), numbers.clone());
        let service = idempotency(&lab)
            .sqs(move |message: Message<Payment>| {
                let put = Put::builder()
                    .table_name(&payments)
                    .item("id", text(&message.body.id))
                    .item("text", filler(text_bytes))
                    .item("numbers", numbers.clone());
                async move { Ok(Transaction::new().write(put.build().unwrap())) }
            })
            .concurrency(MESSAGES)
            .group(LINGER);
        let messages = batch(ids(0..MESSAGES).iter().map(|id| own(id)));
        assert!(lab.failures(&service, messages).await.is_empty());
        // Each message has two actions.
        let actions = actions(&lab);
        assert_eq!(actions.iter().max(), Some(&(2 * together)));
        // Another emulator may count a byte for each digit. It then refuses the group, and the
        // messages need more transactions.
        if server::of_this_test().is_embedded() {
            assert_eq!(actions.len(), transactions);
        }
        assert_eq!(lab.records().await, MESSAGES);
    }
}
