//! Items of a DynamoDB stream: each attribute arrives exactly, or the error names it.

use std::collections::BTreeMap;
use std::time::Duration;

use bigdecimal::BigDecimal;
use lambda_idempotency::stream::{Change, Changed, StreamEvent};
use lambda_idempotency::{Clock as _, ErrorKind, HandlerError, Number};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{event, example, idempotency};
use crate::support::{Lab, context};

const LONG: &str = "12345678901234567890123456789012345678";

/// Returns the item or its error. The service has the same decoder, and would be compiled again for each type.
fn decoded<T: DeserializeOwned>(image: &Value) -> Result<T, String> {
    match Change::from_parked(&json!({ "NewImage": image }).to_string()) {
        Ok(Change::Insert(item)) => Ok(item),
        other => Err(other.err().unwrap().to_string()),
    }
}

#[derive(Debug, Deserialize)]
struct Item<T> {
    amount: T,
}

fn attribute<T: DeserializeOwned>(value: Value) -> Result<T, String> {
    let image = json!({ "amount": value, "unused": { "N": LONG }, "photo": { "B": "/wA=" } });
    decoded(&image).map(|item: Item<T>| item.amount)
}

#[test]
fn long_numbers_and_binary_attributes_arrive_exactly() {
    let long: u128 = LONG.parse().unwrap();
    assert_eq!(attribute(json!({ "N": LONG })), Ok(long));
    assert_eq!(attribute(json!({ "N": LONG })), Ok(LONG.to_owned()));
    let decimal = format!("0.{LONG}");
    let read = attribute::<Number<BigDecimal>>(json!({ "N": decimal }));
    assert_eq!(read, Ok(Number(decimal.parse().unwrap())));
    let negative = attribute(json!({ "NS": [format!("-{LONG}")] }));
    assert_eq!(negative, Ok([-long.cast_signed()]));
    assert_eq!(attribute(json!({ "B": "/wA=" })), Ok(vec![255_u8, 0]));
    assert_eq!(attribute(json!({ "BS": ["/wA="] })), Ok([[255_u8, 0]]));
}

#[test]
fn an_attribute_that_its_type_cannot_hold_is_named_without_its_value() {
    #[derive(Debug, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        _rest: BTreeMap<String, Value>,
    }
    for value in [
        json!({ "N": LONG }),
        json!({ "N": "0.12345678901234567891" }),
        json!({ "M": { "12345": { "L": [{ "NS": [LONG] }] } } }),
        json!({ "B": "/wA=" }),
    ] {
        let image = json!({ "id": { "S": "a" }, "amount": value });
        for error in [
            decoded::<Value>(&image).unwrap_err(),
            decoded::<Flat>(&image).unwrap_err(),
            attribute::<u64>(value).unwrap_err(),
        ] {
            assert!(error.contains(r#"attribute "amount""#), "{error}");
            assert!(
                !error.contains("12345") && !error.contains("unused"),
                "{error}"
            );
        }
    }
    let error = decoded::<Item<u8>>(&json!({ "id": { "N": LONG } }));
    assert!(
        error
            .unwrap_err()
            .ends_with("takes: missing field `amount`")
    );
}

#[test]
fn a_long_number_fails_no_type_that_ignores_it_or_asks_for_a_float() {
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Order { price: f64 },
    }
    let image =
        json!({ "kind": { "S": "Order" }, "price": { "N": "19.90" }, "unused": { "N": LONG } });
    assert_eq!(decoded(&image), Ok(Tagged::Order { price: 19.9 }));
    let third = json!({ "N": "0.3333333333333333333333333333" });
    assert_eq!(attribute(third), Ok(1.0_f64 / 3.0));
}

#[test]
fn what_serde_dynamo_writes_is_read_back() {
    #[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, serde::Serialize)]
    struct Id(u16);
    #[derive(Debug, PartialEq, Deserialize, serde::Serialize)]
    enum Shape {
        Unit,
        One(Option<Id>),
        Many(char, f32, (), i8, u64),
        Named {
            by_id: BTreeMap<Id, String>,
            by_flag: BTreeMap<bool, bool>,
            #[serde(with = "serde_dynamo::string_set")]
            tags: Vec<String>,
        },
    }
    let shapes = vec![
        Shape::Unit,
        Shape::One(None),
        Shape::One(Some(Id(7))),
        Shape::Many('ö', 0.1, (), -3, u64::MAX),
        Shape::Named {
            by_id: [(Id(1), String::new())].into(),
            by_flag: [(true, false)].into(),
            tags: vec!["a".to_owned()],
        },
    ];
    let written: serde_dynamo::AttributeValue = serde_dynamo::to_attribute_value(&shapes).unwrap();
    assert_eq!(attribute(json!(written)), Ok(shapes));
    let numbers = json!({ "NS": ["-1", "0.1", "18446744073709551615", "1E+30"] });
    assert_eq!(attribute(numbers), Ok(json!([-1, 0.1, u64::MAX, 1e30])));
}

#[test]
fn a_list_is_not_cut_to_the_length_of_an_array() {
    let error = attribute::<[u8; 1]>(json!({ "NS": ["1", "2"] })).unwrap_err();
    assert!(error.contains("\"amount\""), "{error}");
}

#[test]
fn a_long_number_or_bytes_do_not_turn_an_item_into_another_variant() {
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(untagged)]
    enum Untagged<T> {
        Payment { amount: T },
        Other {},
    }
    let image = json!({ "amount": { "N": "33.33333333333333333333333333" } });
    let bytes = json!({ "amount": { "B": "/wA=" } });
    for error in [
        decoded::<Untagged<f64>>(&image).unwrap_err(),
        decoded::<Untagged<u128>>(&json!({ "amount": { "N": LONG } })).unwrap_err(),
        decoded::<Untagged<Vec<u8>>>(&bytes).unwrap_err(),
        decoded::<Untagged<Value>>(&bytes).unwrap_err(),
    ] {
        assert!(error.contains(r#"attribute "amount""#), "{error}");
    }
}

#[test]
fn a_map_is_a_variant_of_an_enum_only_if_it_has_one_member() {
    #[derive(Debug, PartialEq, Deserialize)]
    enum Booking {
        Credit(u32),
        Debit(u32),
    }
    let debit = json!({ "M": { "Debit": { "N": "7" } } });
    assert_eq!(attribute(debit), Ok(Booking::Debit(7)));
    let both = json!({ "Credit": { "N": "5" }, "Debit": { "N": "7" } });
    for members in [both, json!({})] {
        let error = attribute::<Booking>(json!({ "M": members })).unwrap_err();
        assert!(error.contains(r#"attribute "amount""#), "{error}");
    }
}

#[test]
fn binary_data_is_not_blamed_for_another_mistake() {
    #[derive(Debug, Deserialize)]
    struct Profile {
        #[serde(rename = "photo")]
        _photo: serde_bytes::ByteBuf,
        #[serde(rename = "name")]
        _name: String,
    }
    #[derive(Debug, Deserialize)]
    #[serde(untagged)]
    enum Empty {
        Fields {},
    }
    let nameless = json!({ "photo": { "B": "/wA=" } });
    for (error, mistake) in [
        (
            decoded::<Profile>(&nameless).unwrap_err(),
            "missing field `name`",
        ),
        (
            attribute::<Empty>(json!({ "S": "a" })).unwrap_err(),
            r#"in the attribute "amount""#,
        ),
    ] {
        assert!(
            error.contains(mistake) && !error.contains("binary"),
            "{error}"
        );
    }
}

#[test]
fn the_tag_of_an_enum_is_read_before_its_content() {
    #[derive(Clone, Debug, PartialEq, Deserialize)]
    #[serde(tag = "kind", content = "data")]
    enum Event {
        Paid(u128),
    }
    let paid = json!({ "M": { "data": { "N": "5" }, "kind": { "S": "Paid" } } });
    let events = attribute(json!({ "L": vec![paid; 40] }));
    assert_eq!(events, Ok(vec![Event::Paid(5); 40]));
}

#[test]
fn members_arrive_in_the_order_of_their_names() {
    // All these names are the number 1, so the last one stays.
    let member = |zeros| ("0".repeat(zeros) + "1", json!({ "N": zeros.to_string() }));
    let map = json!({ "M": Value::from_iter((0..5).map(member)) });
    let maps = attribute(json!({ "L": vec![map; 20] }));
    assert_eq!(maps, Ok(vec![BTreeMap::from([(1, 0)]); 20]));
}

#[tokio::test]
async fn a_parked_change_is_decoded_as_its_handler_got_it() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = idempotency(&lab).dynamodb_stream(async |message: Changed<Item<String>>| {
        Err::<(), _>(HandlerError::permanent(format!("{:?}", message.body)))
    });
    lab.stream(&service.park_permanent(&parked), &example("dynamodb"))
        .await
        .unwrap();
    let items = lab.items(&parked).await;
    assert_eq!(items.len(), 4);
    for item in items {
        let change = Change::<Item<String>>::from_parked(item["payload"].as_s().unwrap()).unwrap();
        assert_eq!(
            *item["reason"].as_s().unwrap(),
            format!("the handler failed: {change:?}")
        );
    }
    for other in ["", "[]", "{}", r#"{"NewImage":7}"#] {
        assert_eq!(
            Change::<Value>::from_parked(other).unwrap_err().kind(),
            ErrorKind::Decode
        );
    }
}

#[test]
fn a_set_does_not_fill_a_struct_by_position() {
    let error = attribute::<Item<u32>>(json!({ "NS": ["3"] }));
    assert!(error.unwrap_err().contains(r#"attribute "amount""#));
}

#[test]
fn a_number_does_not_become_infinite() {
    assert_eq!(attribute(json!({ "N": "1.5" })), Ok(1.5_f32));
    let error = attribute::<f32>(json!({ "N": format!("{LONG}000") }));
    assert!(error.unwrap_err().contains(r#"attribute "amount""#));
}

#[tokio::test]
async fn another_order_of_attributes_is_no_correction_of_a_parked_change() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = idempotency(&lab)
        .dynamodb_stream(async |_: Changed<Value>| Err::<(), _>(HandlerError::permanent("no")))
        .key_by(|_| "p".to_owned())
        .park_permanent(&parked);
    let mut record = example("dynamodb")["Records"][0].take();
    record["dynamodb"]["NewImage"] = json!({ "FIRST": { "N": "1" }, "SECOND": { "N": "1" } });
    let template = event(&[record]).to_string();
    let context = context(lab.clock.now() + Duration::from_secs(30));
    for (first, second, items) in [("a", "b", 1), ("b", "a", 1), ("a", "c", 2)] {
        let text = template.replace("FIRST", first).replace("SECOND", second);
        let event: StreamEvent = serde_json::from_str(&text).unwrap();
        service.process(event, &context).await.unwrap();
        assert_eq!(lab.count(&parked).await, items);
    }
}

#[test]
fn an_integer_is_read_in_any_spelling() {
    for spelling in ["1E+2", "100.0"] {
        assert_eq!(attribute(json!({ "N": spelling })), Ok(100_u64));
    }
    assert!(attribute::<u64>(json!({ "N": "100.5" })).is_err());
}

#[test]
fn a_text_that_has_the_words_of_an_error_is_read() {
    #[derive(Clone, Debug, PartialEq, serde::Deserialize)]
    #[serde(untagged)]
    enum Notes {
        Many(Vec<String>),
        One(String),
    }
    let note = "upload fails for an empty byte array";
    assert_eq!(
        attribute(json!({ "S": note })),
        Ok(Notes::One(note.to_owned()))
    );
}

#[test]
fn both_shortest_texts_of_a_float_are_a_number() {
    for text in ["200.10000610351562", "200.10000610351563"] {
        let parked = json!({ "NewImage": { "price": { "N": text } } }).to_string();
        let Change::Insert(item) = Change::<Value>::from_parked(&parked).unwrap() else {
            panic!("no insertion");
        };
        assert_eq!(item["price"], json!(f64::from(200.1_f32)), "{text}");
    }
}

/// `tests/manual/types.rs` shows that each of these fields also writes its value back.
#[test]
fn the_error_for_a_value_that_does_not_fit_advises_a_field_that_writes_it_back() {
    for (value, advice) in [
        (
            json!({ "N": LONG }),
            "`Number<BigDecimal>` or a `Number<i128>`",
        ),
        (json!({ "B": "/wA=" }), "as a `serde_bytes::ByteBuf`"),
        (
            json!({ "BS": ["/wA="] }),
            "`#[serde(with = \"serde_dynamo::binary_set\")]`",
        ),
        (
            json!({ "L": [{ "NS": [LONG] }] }),
            "a stream record's `new_image`",
        ),
    ] {
        let error = attribute::<Value>(value).unwrap_err();
        assert!(
            error.ends_with(&format!("{advice}. More: docs/types.md")),
            "{error}"
        );
        assert!(
            !error.contains("`String`") && !error.contains("`Vec<u8>`"),
            "{error}"
        );
    }
}
