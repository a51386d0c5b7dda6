//! The writes that a snapshot refuses, and `replace` as the way out.

use std::collections::{BTreeMap, BTreeSet};

use lambda_idempotency::{Message, Reason, Snapshot, Transaction};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ID, Subject, item, of, refusal, typed};
use crate::support::{Item, Record, batch, number, text};

#[derive(Deserialize, Serialize)]
struct Holder<T> {
    held: T,
    count: u32,
}

/// Asserts that a change of an attribute with this stored value is refused, that a change of another
/// attribute is not, and that `replace` is accepted.
#[track_caller]
fn assert_would_lose<T: Serialize + DeserializeOwned>(stored: Value, change: impl Fn(&mut T)) {
    let (mut holder, snapshot) = of::<Holder<T>>(typed(json!({
        "held": stored,
        "count": { "N": "0" },
    })));
    let is_accepted = |write| Transaction::new().write(write).validate().unwrap();
    holder.count += 1;
    is_accepted(snapshot.save(&holder));
    change(&mut holder.held);
    let error = refusal(snapshot.save(&holder));
    let words = "can't hold the stored attribute \"held\"";
    assert!(error.contains(words), "{error}");
    is_accepted(snapshot.replace(&holder));
}

#[derive(Default, Deserialize, Serialize)]
struct Line {
    sku: String,
}

#[test]
fn a_push_does_not_erase_the_price_of_the_other_lines() {
    let line = json!({ "M": { "sku": { "S": "secret" }, "price": { "N": "5" } } });
    let push = |lines: &mut Vec<Line>| lines.push(Line::default());
    assert_would_lose(json!({ "L": [line] }), push);
}

#[test]
fn a_nested_struct_that_is_replaced_or_moved_neither_inherits_nor_loses_a_member() {
    let line = json!({ "M": { "sku": { "S": "secret" }, "price": { "N": "5" } } });
    assert_would_lose(line.clone(), |line: &mut Line| *line = Line::default());
    let take = |lines: &mut BTreeMap<String, Line>| drop(lines.pop_first());
    assert_would_lose(json!({ "M": { "tea": line } }), take);
}

#[test]
fn a_value_does_not_change_its_type_or_lose_digits() {
    #[derive(Deserialize, Serialize)]
    enum Tag {
        Known,
        #[serde(other)]
        Other,
    }

    let long = json!({ "N": "0.12345678901234567890123" });
    let push = |list: &mut Vec<u8>| list.push(1);
    assert_would_lose(json!({ "NS": ["2"] }), push);
    assert_would_lose(json!({ "B": "AA==" }), push);
    assert_would_lose(json!({ "SS": ["secret"] }), Vec::<String>::clear);
    assert_would_lose(json!({ "N": "5" }), |digits: &mut String| digits.push('0'));
    assert_would_lose(json!({ "L": [long] }), |all: &mut Vec<f64>| all.push(1.0));
    let tags = json!({ "L": [{ "S": "secret" }] });
    assert_would_lose(tags, |tags: &mut Vec<Tag>| tags.push(Tag::Known));
    let twice = json!({ "L": [{ "N": "1" }, { "N": "1" }] });
    assert_would_lose(twice, |set: &mut BTreeSet<u8>| set.extend([2]));
}

#[test]
fn an_error_does_not_name_the_key_of_a_nested_map() {
    let tags = json!({ "M": { "secret": { "SS": ["a"] } } });
    assert_would_lose(tags, |tags: &mut Value| tags["secret"] = json!(["b"]));
}

#[tokio::test]
async fn an_alias_does_not_leave_both_names_in_the_item() {
    #[derive(Deserialize, Serialize)]
    struct Account {
        #[serde(alias = "amount")]
        balance: u64,
    }

    let subject = Subject::with(item(json!({ "amount": 100 }))).await;
    let (_, snapshot) = subject.read().await;
    let changed = Account { balance: 105 };
    let error = refusal(snapshot.save(&changed));
    assert!(error.contains("duplicate field `balance`"), "{error}");
    assert!(subject.commit(snapshot.replace(&changed)).await);
    let expected = item(json!({ "balance": 105 }));
    assert_eq!(subject.stored().await, Some(expected));
}

#[tokio::test]
async fn a_new_amount_is_not_stored_under_the_old_schema_number() {
    /// Schema 1 has whole dollars, and schema 2 has cents.
    #[derive(Deserialize, Serialize)]
    #[serde(from = "Stored")]
    struct Price {
        schema: u8,
        amount: String,
    }
    #[derive(Deserialize)]
    struct Stored {
        schema: u8,
        amount: String,
    }
    impl From<Stored> for Price {
        fn from(stored: Stored) -> Self {
            let amount = stored.amount + if stored.schema == 1 { "00" } else { "" };
            Self { schema: 2, amount }
        }
    }

    let subject = Subject::with(item(json!({ "schema": 1, "amount": "5" }))).await;
    let (mut price, snapshot) = subject.read::<Price>().await;
    price.amount = "599".to_owned();
    let error = refusal(snapshot.save(&price));
    assert!(error.contains("\"amount\" would not read back"), "{error}");
    assert!(subject.commit(snapshot.replace(&price)).await);
    assert_eq!(subject.read::<Price>().await.0.amount, "599");
}

#[test]
fn a_mistake_in_the_item_fails_both_save_and_replace() {
    #[derive(Deserialize, Serialize)]
    struct Tagged {
        #[serde(with = "serde_dynamo::string_set")]
        tags: Vec<String>,
        score: f64,
    }

    let stored = typed(json!({ "tags": { "SS": ["secret"] }, "score": { "N": "1" } }));
    let (_, snapshot) = of::<Tagged>(stored);
    for (tags, score, words) in [
        (vec![], 1.0, "missing field `tags`"),
        (vec!["a".to_owned()], f64::NAN, "attribute \"score\" is not"),
    ] {
        let tagged = Tagged { tags, score };
        for write in [snapshot.save(&tagged), snapshot.replace(&tagged)] {
            let error = refusal(write);
            assert!(error.contains(words), "{error}");
        }
    }
    for stored in [None, Some(item(json!({ "id": ID })))] {
        let of = Snapshot::of_attributes("items", [("id", text(ID))], stored, &["a"]);
        let (_, snapshot) = of.unwrap();
        for (value, words) in [
            (json!({ "id": "secret" }), "from the key that was read"),
            (json!({ "b": "secret" }), "\"b\", which was not read"),
            (json!(["secret"]), "it is not a map"),
        ] {
            for write in [snapshot.save(&value), snapshot.replace(&value)] {
                let error = refusal(write);
                assert!(error.contains(words), "{error}");
            }
        }
    }
}

#[tokio::test]
async fn a_condition_is_refused_only_above_dynamodb_s_limits() {
    let subject = Subject::missing().await;
    let names: Vec<String> = (0..150).map(|name| format!("a{name}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let all: Item = (names.iter().map(|name| (name.to_string(), number(1)))).collect();
    // The first limit is that of the operators, and the second that of the bytes.
    for (stored, most) in [(all.clone(), 149), (Item::new(), 134)] {
        subject.store(stored).await;
        let read = async |count| Snapshot::read_map(subject.get(), &names[..count]).await;
        let (_, fits) = read(most).await.unwrap();
        assert!(subject.commit(fits.check()).await);
        let (_, too_large) = read(most + 1).await.unwrap();
        assert!(refusal(too_large.check()).contains("with `read_attributes`"));
    }
    subject.store(all).await;
    let (_, snapshot) = Snapshot::read_map(subject.get(), &["a1"]).await.unwrap();
    assert!(refusal(snapshot.delete()).contains("all 150 attributes"));
}

#[tokio::test]
async fn a_refused_save_fails_its_message_at_once_and_writes_nothing() {
    let stored = item(json!({ "held": [{ "sku": "a", "price": 5 }], "count": 0 }));
    let subject = Subject::with(stored.clone()).await;
    let (lab, get) = (&subject.0, subject.get());
    let payments = lab.tables.payments.clone();
    let service = lab.idempotency().sqs(move |_: Message<u32>| {
        let (get, payments) = (get.clone(), payments.clone());
        async move {
            let (cart, snapshot) = Snapshot::<Holder<Vec<Line>>>::read(get).await?;
            let mut cart = cart.unwrap();
            cart.held.push(Line::default());
            let payment = Transaction::new().put(payments, json!({ "id": "p" }));
            Ok(payment.write(snapshot.save(&cart)))
        }
    });
    let message = batch([Record::new("m-1", 1)]);
    assert_eq!(lab.failures(&service, message).await, ["m-1"]);
    let report = lab.take_report();
    assert_eq!((report.reason, report.reruns), (Some(Reason::Commit), 0));
    assert_eq!(subject.stored().await, Some(stored));
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
}
