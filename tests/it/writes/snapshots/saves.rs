//! What `save` writes, and what it leaves as it is.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::AttributeValue;
use bigdecimal::BigDecimal;
use lambda_idempotency::{Number, Snapshot, Transaction};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use serde_json::{Value, json};

use super::{CAPITALS, ID, Lowercase, Subject, item, of, refusal, typed};
use crate::support::{number, text};

const LONG: &str = "12345678901234567890.123456789012345678";

#[derive(Debug, PartialEq, Deserialize, Serialize)]
struct Account {
    balance: u64,
}

#[tokio::test]
async fn what_the_type_lacks_is_kept_outside_of_the_changed_attribute() {
    #[derive(Deserialize, Serialize)]
    struct Customer {
        account: Account,
        visits: u32,
    }

    let account = json!({ "balance": 100, "iban": "x" });
    let customer = |visits| json!({ "ttl": 99, "account": account, "visits": visits });
    let subject = Subject::with(item(customer(1))).await;
    let (mut read, snapshot) = subject.read::<Customer>().await;
    read.visits += 1;
    assert!(subject.commit(snapshot.save(&read)).await);
    assert_eq!(subject.stored().await, Some(item(customer(2))));
}

#[tokio::test]
async fn a_float_can_be_changed_after_an_increment_has_given_it_more_digits() {
    #[derive(Deserialize, Serialize)]
    struct Sales {
        total: f64,
    }

    let subject = Subject::with(typed(json!({ "total": { "N": "100.30000000000000004" } }))).await;
    let (_, snapshot) = subject.read().await;
    assert!(subject.commit(snapshot.save(&Sales { total: 0.5 })).await);
    assert_eq!(subject.stored().await, Some(item(json!({ "total": 0.5 }))));
}

#[tokio::test]
async fn a_value_leaves_a_set_and_a_long_number_as_they_are() {
    let stored = |title: &str| {
        typed(json!({ "title": { "S": title }, "tags": { "SS": ["a"] }, "sum": { "N": LONG } }))
    };
    let subject = Subject::with(stored("old")).await;
    let read = Snapshot::<Value>::read_attributes(subject.get(), &["title", "tags"]);
    let (value, snapshot) = read.await.unwrap();
    let mut value = value.unwrap();
    value["title"] = json!("new");
    assert!(subject.commit(snapshot.save(&value)).await);
    assert_eq!(subject.stored().await, Some(stored("new")));

    value["tags"] = json!(["a", "b"]);
    assert!(refusal(snapshot.save(&value)).contains("\"tags\""));
    let rounded = Snapshot::<Value>::read_attributes(subject.get(), &["sum"]).await;
    let error = rounded.unwrap_err().to_string();
    assert!(
        error.contains("you have named") && error.contains("a long number"),
        "{error}"
    );
}

#[tokio::test]
async fn a_long_number_comes_back_whole() {
    #[derive(Deserialize, Serialize)]
    struct Exact {
        sum: Number<BigDecimal>,
    }

    let subject = Subject::with(typed(json!({ "sum": { "N": LONG } }))).await;
    let (mut exact, snapshot) = subject.read::<Exact>().await;
    exact.sum.0 += 1;
    assert!(subject.commit(snapshot.save(&exact)).await);
    let sum = AttributeValue::N("12345678901234567891.123456789012345678".to_owned());
    assert_eq!(subject.stored().await.unwrap()["sum"], sum);
}

#[tokio::test]
async fn a_map_that_a_repository_has_rebuilt_erases_only_named_attributes() {
    let stored = json!({ "status": "open", "note": "call back", "ttl": 99 });
    let subject = Subject::with(item(stored)).await;
    let read = Snapshot::read_map(subject.get(), &["status", "note"]);
    let (_, snapshot) = read.await.unwrap();
    let rebuilt = item(json!({ "id": ID, "status": "paid" }));
    assert!(subject.commit(snapshot.save(&rebuilt)).await);
    let expected = item(json!({ "status": "paid", "ttl": 99 }));
    assert_eq!(subject.stored().await, Some(expected));
}

#[tokio::test]
async fn many_changed_entries_of_a_map_fit_into_one_update() {
    #[derive(Deserialize, Serialize)]
    struct Stock {
        counts: BTreeMap<String, u32>,
    }

    let stock = |count| {
        let counts = (0..400).map(|sku| (format!("article-{sku}"), count));
        Stock {
            counts: counts.collect(),
        }
    };
    let subject = Subject::with(item(json!(stock(1)))).await;
    let (_, snapshot) = subject.read().await;
    assert!(subject.commit(snapshot.save(&stock(2))).await);
    assert_eq!(subject.stored().await, Some(item(json!(stock(2)))));
}

#[tokio::test]
async fn an_old_item_gets_a_computed_index_key_but_no_empty_field() {
    #[derive(Clone, Deserialize, Serialize)]
    #[serde(into = "Value")]
    struct Order {
        customer: String,
        note: Option<String>,
    }
    impl From<Order> for Value {
        fn from(Order { customer, note }: Order) -> Self {
            json!({ "gsi1pk": format!("C#{customer}"), "customer": customer, "note": note })
        }
    }

    let subject = Subject::with(item(json!({ "customer": "ana" }))).await;
    let (order, snapshot) = subject.read::<Order>().await;
    assert!(subject.commit(snapshot.save(&order)).await);
    let expected = item(json!({ "customer": "ana", "gsi1pk": "C#ana" }));
    assert_eq!(subject.stored().await, Some(expected));
}

#[tokio::test]
async fn a_field_that_the_type_writes_but_never_reads_can_be_changed() {
    #[derive(Deserialize, Serialize)]
    struct Audited {
        balance: u64,
        #[serde(skip_deserializing)]
        changed_by: String,
    }

    let stored = |balance, by| item(json!({ "balance": balance, "changed_by": by, "ttl": 99 }));
    let subject = Subject::with(stored(1, "ana")).await;
    let (mut account, snapshot) = subject.read::<Audited>().await;
    account.balance += 1;
    account.changed_by = "ben".to_owned();
    assert!(subject.commit(snapshot.save(&account)).await);
    assert_eq!(subject.stored().await, Some(stored(2, "ben")));
}

#[tokio::test]
async fn the_last_element_of_a_set_can_go() {
    #[derive(Deserialize, Serialize)]
    struct Tagged {
        #[serde(default, with = "serde_dynamo::string_set")]
        tags: HashSet<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        inner: Option<Box<Tagged>>,
    }

    let tags = json!({ "SS": ["a"] });
    let stored = typed(json!({ "tags": tags, "inner": { "M": { "tags": tags } } }));
    let subject = Subject::with(stored).await;
    let (mut tagged, snapshot) = subject.read::<Tagged>().await;
    tagged.tags.clear();
    tagged.inner.as_mut().unwrap().tags.clear();
    assert!(subject.commit(snapshot.save(&tagged)).await);
    assert_eq!(subject.stored().await, Some(item(json!({ "inner": {} }))));
}

#[tokio::test]
async fn another_element_is_saved_in_each_kind_of_set() {
    #[derive(Deserialize, Serialize)]
    struct Sets {
        #[serde(with = "serde_dynamo::string_set")]
        texts: Vec<String>,
        #[serde(with = "serde_dynamo::number_set")]
        numbers: Vec<u32>,
        #[serde(with = "serde_dynamo::binary_set")]
        bytes: Vec<ByteBuf>,
    }

    let stored = |element: u8| {
        let bytes = AttributeValue::Bs(vec![Blob::new([element])]);
        let element = [element.to_string()];
        let mut sets = typed(json!({ "texts": { "SS": element }, "numbers": { "NS": element } }));
        sets.insert("bytes".to_owned(), bytes);
        sets
    };
    let subject = Subject::with(stored(1)).await;
    let (_, snapshot) = subject.read().await;
    let changed = Sets {
        texts: vec!["2".to_owned()],
        numbers: vec![2],
        bytes: vec![ByteBuf::from([2])],
    };
    assert!(subject.commit(snapshot.save(&changed)).await);
    assert_eq!(subject.stored().await, Some(stored(2)));
}

#[test]
fn an_unchanged_item_is_only_checked_in_whatever_order_its_sets_are_written() {
    #[derive(Deserialize, Serialize)]
    struct Tagged {
        #[serde(with = "serde_dynamo::string_set")]
        tags: Vec<String>,
        price: f64,
    }

    let stored = typed(json!({ "tags": { "SS": ["a", "b"] }, "price": { "N": "1.50" } }));
    let (mut tagged, snapshot) = of::<Tagged>(stored);
    tagged.tags.reverse();
    assert!(snapshot.save(&tagged).action().condition_check.is_some());
}

#[test]
fn a_list_can_be_changed_if_the_type_keeps_all_of_it() {
    #[derive(Deserialize, Serialize)]
    struct Line {
        sku: String,
        #[serde(default)]
        is_gift: bool,
    }
    #[derive(Deserialize, Serialize)]
    struct Cart {
        lines: Vec<Line>,
        seen: BTreeSet<u8>,
    }

    let lines = json!([{ "sku": "a", "note": null }, { "sku": "b" }]);
    let (mut cart, snapshot) = of::<Cart>(item(json!({ "lines": lines, "seen": [3, 1] })));
    cart.lines.remove(0);
    cart.seen.insert(2);
    let transaction = Transaction::new().write(snapshot.save(&cart));
    transaction.validate().unwrap();
    let lines = json!([{ "sku": "b", "is_gift": false }]);
    let expected = json!({ "id": ID, "lines": lines, "seen": [1, 2, 3] });
    assert_eq!(transaction.items::<Value>("items").unwrap(), [expected]);
}

#[test]
fn a_new_item_gets_its_key_and_the_transaction_knows_that_key() {
    let key = [("pk", text("A#1")), ("sk", number(7))];
    let (_, snapshot) = Snapshot::of("items", key, None).unwrap();
    let create = Transaction::new().write(snapshot.save(&Account { balance: 5 }));
    let expected = json!({ "pk": "A#1", "sk": 7, "balance": 5 });
    assert_eq!(create.items::<Value>("items").unwrap(), [expected]);
    let twice = create.write(snapshot.save(&Account { balance: 6 }));
    let error = twice.validate().unwrap_err();
    assert!(error.to_string().contains("the same item"), "{error}");
}

#[test]
fn a_transaction_shows_a_saved_item_but_not_a_checked_one() {
    let (account, snapshot) = of::<Account>(item(json!({ "balance": 5 })));
    let shown = |write| Transaction::new().write(write).items("items").unwrap();
    let [saved, checked]: [Vec<Account>; 2] =
        [snapshot.save(&account), snapshot.check()].map(shown);
    assert_eq!((saved, checked), (vec![account], vec![]));
}

#[tokio::test]
async fn a_forgotten_name_removes_neither_its_attribute_nor_another() {
    #[derive(Deserialize, Serialize)]
    #[serde(tag = "state")]
    enum Order {
        Open { owner: String, note: Option<String> },
        Shipped { owner: String },
    }

    let order = |state| item(json!({ "state": state, "owner": "ana", "note": "call back" }));
    let subject = Subject::with(order("Open")).await;
    let read = Snapshot::read_attributes(subject.get(), &["state", "owner"]);
    let (Some(Order::Open { owner, .. }), snapshot) = read.await.unwrap() else {
        panic!("the order is open");
    };
    assert!(
        subject
            .commit(snapshot.save(&Order::Shipped { owner }))
            .await
    );
    assert_eq!(subject.stored().await, Some(order("Shipped")));
}

#[test]
fn a_type_may_spell_the_key_in_its_own_way_but_may_not_change_it() {
    #[derive(Deserialize, Serialize)]
    struct Keyed<K> {
        id: K,
        count: u32,
    }

    fn assert_keeps<K: Serialize + DeserializeOwned>(key: AttributeValue, other: K) {
        let stored = [
            ("id".to_owned(), key.clone()),
            ("count".to_owned(), number(0)),
        ];
        let of = Snapshot::<Keyed<K>>::of("items", [("id", key.clone())], Some(stored.into()));
        let (keyed, snapshot) = of.unwrap();
        let mut keyed = keyed.unwrap();
        keyed.count += 1;
        let (save, replace) = (snapshot.save(&keyed), snapshot.replace(&keyed));
        let update = save.action().update.as_ref().unwrap();
        assert_eq!(
            (&update.key["id"], update.update_expression()),
            (&key, "SET #0 = :w0")
        );
        assert_eq!(replace.action().put.as_ref().unwrap().item["id"], key);
        for write in [save, replace] {
            Transaction::new().write(write).validate().unwrap();
        }
        keyed.id = other;
        assert!(refusal(snapshot.save(&keyed)).contains("from the key that was read"));
    }

    assert_keeps(text(CAPITALS), Lowercase("other".to_owned()));
    assert_keeps(AttributeValue::B(vec![1].into()), vec![2_u8]);
    assert_keeps(number(7), "8".to_owned());
}
