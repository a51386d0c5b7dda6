//! The request of a snapshot, and the errors of its constructors.

use std::collections::BTreeMap;

use lambda_idempotency::{Snapshot, SnapshotError};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ID, Subject, item, typed};
use crate::support::{Fault, Item, text};

#[derive(Debug, Deserialize, Serialize)]
struct Account {
    balance: u64,
}

/// A handler that declines a payment writes nothing, so no lock corrects an old read.
#[tokio::test]
async fn the_read_is_consistent_and_has_no_projection() {
    let subject = Subject::with(item(json!({ "balance": 100, "owner": "ana" }))).await;
    let partial = subject
        .get()
        .consistent_read(false)
        .projection_expression("#owner")
        .expression_attribute_names("#owner", "owner");
    let (account, _) = Snapshot::<Account>::read(partial).await.unwrap();
    assert_eq!(account.unwrap().balance, 100);
    let [sent] = &subject.0.wire.take_sent()[..] else {
        panic!("one request is enough");
    };
    assert_eq!(sent.body["ConsistentRead"], true);
}

#[tokio::test]
async fn named_attributes_are_all_that_a_type_sees() {
    let stored = typed(json!({ "a": { "N": "1" }, "b": { "N": "2" }, "blob": { "B": "AA==" } }));
    let subject = Subject::with(stored).await;
    let read = Snapshot::<Value>::read_attributes(subject.get(), &["a", "c"]);
    assert_eq!(read.await.unwrap().0, Some(json!({ "id": ID, "a": 1 })));
    let read = Snapshot::read_map(subject.get(), &["a", "c"]);
    let expected = item(json!({ "id": ID, "a": 1 }));
    assert_eq!(read.await.unwrap().0, Some(expected));
}

#[test]
fn a_type_without_a_list_of_fields_is_refused_even_if_there_is_no_item() {
    #[derive(Debug, Deserialize, Serialize)]
    struct Flattened {
        #[serde(flatten)]
        account: Account,
    }
    #[derive(Debug, Deserialize, Serialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Open(Account),
    }
    #[derive(Debug, Deserialize, Serialize)]
    struct Newtype(Account);

    let key = || [("id", text(ID))];
    for error in [
        Snapshot::<Flattened>::of("items", key(), None).unwrap_err(),
        Snapshot::<Tagged>::of("items", key(), None).unwrap_err(),
        Snapshot::<Value>::of("items", key(), None).unwrap_err(),
        Snapshot::<BTreeMap<String, u8>>::of("items", key(), None).unwrap_err(),
    ] {
        assert!(error.to_string().contains("`read_attributes`"), "{error}");
    }
    Snapshot::<Newtype>::of("items", key(), None).unwrap();
}

#[tokio::test]
async fn an_error_names_the_table_and_the_cause_but_no_value() {
    let subject = Subject::with(item(json!({ "balance": "secret" }))).await;
    let read = async |get| Snapshot::<Account>::read(get).await.unwrap_err();
    let of = |stored: Value| {
        let stored: Item = item(stored);
        Snapshot::<Account>::of("items", [("id", text("secret"))], Some(stored)).unwrap_err()
    };
    let misfit = read(subject.get()).await;
    assert!(misfit.to_string().contains(&subject.0.tables.accounts));
    let denied = Fault::code("AccessDeniedException");
    subject.0.wire.next("GetItem", denied);
    let errors: [(SnapshotError, _); 8] = [
        (read(subject.get()).await, "AccessDeniedException"),
        (misfit, "in the attribute \"balance\": invalid type: string"),
        (read(subject.get().table_name("nowhere")).await, "Region"),
        (read(subject.get().set_table_name(None)).await, "no table"),
        (read(subject.get().set_key(None)).await, "partition key"),
        (read(subject.get().key("id", text(""))).await, "is empty"),
        (of(json!({ "id": "other secret" })), "differs from the key"),
        (of(json!({ "balance": 1 })), "\"id\" is missing"),
    ];
    for (error, words) in errors {
        // A repository with thiserror or anyhow needs these bounds.
        let error: Box<dyn std::error::Error + Send + Sync> = error.into();
        let text = format!("{error} {error:?}");
        assert!(text.contains(words) && !text.contains("secret"), "{text}");
    }
}

#[test]
fn debug_shows_no_value() {
    let (_, snapshot) = super::of::<Account>(item(json!({ "balance": 4711 })));
    assert_eq!(
        format!("{snapshot:?}"),
        r#"Snapshot { table: "items", .. }"#
    );
}
