//! The writes that a snapshot refuses, and whether the advice of each refusal works.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use bigdecimal::BigDecimal;
use lambda_idempotency::{Message, Number, Reason, Snapshot, Transaction};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use serde_json::{Value, json};

use super::{CAPITALS, ID, Lowercase, Subject, item, of, refusal, typed};
use crate::support::{Item, Record, batch, number, text};

#[derive(Deserialize, Serialize)]
struct Holder<T> {
    held: T,
    count: u32,
}

/// Asserts that a change of an attribute with this stored value is refused, that a change of another
/// attribute is not, and that `replace` is accepted but not advised. Returns the error.
#[track_caller]
fn assert_would_lose<T: Serialize + DeserializeOwned>(
    stored: Value,
    change: impl Fn(&mut T),
) -> String {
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
    assert!(
        error.contains(words) && !error.contains("replace"),
        "{error}"
    );
    is_accepted(snapshot.replace(&holder));
    error
}

/// Asserts that a change through the type `Wrong` is refused with this advice, and that the type
/// `Advised` writes the stored value as it is.
#[track_caller]
fn assert_advises<Wrong, Advised>(stored: Value, change: impl Fn(&mut Wrong), advice: &str)
where
    Wrong: Serialize + DeserializeOwned,
    Advised: Serialize + DeserializeOwned,
{
    let error = assert_would_lose(stored.clone(), change);
    assert!(error.contains(advice), "{error}");
    let stored = typed(json!({ "held": stored, "count": { "N": "0" } }));
    let (holder, snapshot) = of::<Holder<Advised>>(stored.clone());
    let put = snapshot.replace(&holder);
    assert_eq!(
        put.action().put.as_ref().unwrap().item["held"],
        stored["held"]
    );
}

#[test]
fn a_refusal_names_the_field_that_keeps_the_stored_value() {
    #[derive(Deserialize, Serialize)]
    struct Strings(#[serde(with = "serde_dynamo::string_set")] BTreeSet<String>);
    #[derive(Deserialize, Serialize)]
    struct Numbers(#[serde(with = "serde_dynamo::number_set")] Vec<f64>);
    #[derive(Deserialize, Serialize)]
    struct Blobs(#[serde(with = "serde_dynamo::binary_set")] Vec<ByteBuf>);
    #[derive(Deserialize, Serialize)]
    struct OpenLine {
        #[serde(flatten)]
        rest: BTreeMap<String, Value>,
        sku: String,
    }

    let number = "`Number<BigDecimal>`";
    // A decimal type without the marker is written like a `String`.
    assert_advises::<String, Number<BigDecimal>>(json!({ "N": "10.05" }), String::clear, number);
    let rounded = json!({ "L": [{ "N": "0.12345678901234567890123" }] });
    assert_advises::<Vec<f64>, Vec<Number<BigDecimal>>>(rounded, Vec::clear, number);
    let strings = json!({ "SS": ["secret"] });
    assert_advises::<HashSet<String>, Strings>(strings, HashSet::clear, "::string_set");
    assert_advises::<Vec<f64>, Numbers>(json!({ "NS": ["0.5", "2"] }), Vec::clear, "::number_set");
    assert_advises::<Vec<ByteBuf>, Blobs>(json!({ "BS": ["AA=="] }), Vec::clear, "::binary_set");
    let bytes = "`serde_bytes::ByteBuf`";
    assert_advises::<Vec<u8>, ByteBuf>(json!({ "B": "AA==" }), Vec::clear, bytes);
    let twice = json!({ "L": [{ "N": "1" }, { "N": "1" }] });
    assert_advises::<BTreeSet<u8>, Vec<u8>>(twice, BTreeSet::clear, "a plain `Vec`");
    let capitals = json!({ "L": [{ "S": CAPITALS }] });
    assert_advises::<Vec<Lowercase>, Vec<String>>(capitals, Vec::clear, "as a `String`");
    let line = json!({ "M": { "sku": { "S": "secret" }, "price": { "N": "5" } } });
    let clear = |line: &mut Line| line.sku.clear();
    assert_advises::<_, OpenLine>(line, clear, "`#[serde(flatten)]`");

    for numbers in [
        json!(["0.12345678901234567890123"]),
        json!(["0.5", "9007199254740993"]),
    ] {
        let error = assert_would_lose(json!({ "NS": numbers }), Vec::<Number<BigDecimal>>::clear);
        assert!(error.contains("`Snapshot::read_map`"), "{error}");
    }
}

#[test]
fn a_set_of_integers_that_no_float_holds_is_advised_as_a_number_set() {
    #[derive(Deserialize, Serialize)]
    struct Signed(#[serde(with = "serde_dynamo::number_set")] Vec<i64>);
    #[derive(Deserialize, Serialize)]
    struct Unsigned(#[serde(with = "serde_dynamo::number_set")] Vec<u64>);

    let signed = json!({ "NS": [(i64::MIN + 1).to_string()] });
    assert_advises::<Vec<i64>, Signed>(signed, Vec::clear, "::number_set");
    let unsigned = json!({ "NS": [u64::MAX.to_string()] });
    assert_advises::<Vec<u64>, Unsigned>(unsigned, Vec::clear, "::number_set");
}

#[test]
fn a_list_or_a_map_that_would_become_another_type_gets_its_own_advice() {
    #[derive(Deserialize, Serialize)]
    struct Tags(#[serde(with = "serde_dynamo::string_set")] Vec<String>);
    /// Reads a line or a string, and always writes a string.
    #[derive(Deserialize, Serialize)]
    #[serde(from = "Value")]
    struct Sku(String);
    impl From<Value> for Sku {
        fn from(stored: Value) -> Self {
            Self(
                stored
                    .get("sku")
                    .unwrap_or(&stored)
                    .as_str()
                    .unwrap()
                    .to_owned(),
            )
        }
    }

    let list = json!({ "L": [{ "S": "secret" }] });
    let push = |tags: &mut Tags| tags.0.push("new".to_owned());
    assert_advises::<_, Vec<String>>(list, push, "a plain `Vec`");
    let line = json!({ "M": { "sku": { "S": "secret" } } });
    assert_advises::<_, Line>(
        line,
        |sku: &mut Sku| sku.0.push('2'),
        "a stored map as a struct",
    );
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

    let subject = Subject::with(item(json!({ "amount": 100, "ttl": 99 }))).await;
    let (_, snapshot) = subject.read().await;
    let changed = Account { balance: 105 };
    let error = refusal(snapshot.save(&changed));
    assert!(error.contains("duplicate field `balance`"), "{error}");
    assert!(error.contains("#if-a-save-is-refused"), "{error}");

    #[derive(Deserialize, Serialize)]
    struct Advised {
        #[serde(rename = "amount")]
        balance: u64,
    }
    let (mut account, snapshot) = subject.read::<Advised>().await;
    account.balance += 5;
    assert!(subject.commit(snapshot.save(&account)).await);
    let expected = item(json!({ "amount": 105, "ttl": 99 }));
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
    #[derive(Deserialize, Serialize)]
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
    assert!(error.contains("#if-a-save-is-refused"), "{error}");

    let (_, snapshot) = subject.read().await;
    let Price { schema, amount } = price;
    let converted = Stored { schema, amount };
    assert!(subject.commit(snapshot.save(&converted)).await);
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
