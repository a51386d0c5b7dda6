//! Bodies with a member of the wrong type: the error names its path and type, and never its value.

#![allow(dead_code, reason = "only the decoding of these types is looked at")]

use std::collections::HashMap;
use std::net::Ipv4Addr;

use lambda_idempotency::{Delivery, HandlerError, Message, Snapshot, SqsService};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::support::{Lab, Logs, Record, batch, text};

#[derive(Deserialize)]
struct Order {
    account: Option<String>,
    lines: Option<Vec<Line>>,
    by_customer: Option<HashMap<String, Line>>,
    event: Option<Event>,
}

/// An address stands for any type that parses a string and has its own error, such as a time.
#[derive(Deserialize)]
struct Line {
    from: Ipv4Addr,
}

#[derive(Deserialize)]
#[serde(tag = "type")]
enum Event {
    Paid {
        amount: u64,
    },
    Shipped {
        note: Option<String>,
        parcels: Vec<Parcel>,
        #[serde(default)]
        by_customer: HashMap<String, Parcel>,
        #[serde(default)]
        weights: HashMap<String, u32>,
    },
}

#[derive(Deserialize)]
struct Parcel {
    label: String,
    grams: u32,
}

/// EventBridge's events, with the envelope left on.
#[derive(Deserialize)]
#[serde(tag = "detail-type", content = "detail")]
enum OnTheBus {
    Paid { amount: u64 },
    Packed(Parcel),
}

fn on_the_bus(kind: &str, detail: &str) -> String {
    format!(
        r#"{{"version":"0","id":"e-1","source":"shop","detail-type":"{kind}","detail":{detail}}}"#
    )
}

async fn error_of<B: DeserializeOwned + Send + 'static>(body: impl ToString) -> String {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(async |_: Message<B>| Ok(()));
    assert_eq!(
        lab.failures(&service, batch([Record::new("m", body)]))
            .await,
        ["m"]
    );
    let error = lab.take_report().error.unwrap();
    assert!(!error.contains("4111"), "{error}");
    error
}

#[tokio::test]
async fn the_member_and_its_type_are_named() {
    for (body, said) in [
        (
            json!({ "account": 4111 }),
            "/account can't be read as `Option<String>`: invalid type: integer",
        ),
        (
            json!({ "lines": [{ "from": "127.0.0.1" }, { "from": "4111" }] }),
            "/lines/1/from can't be read as `Ipv4Addr`",
        ),
        (
            json!({ "by_customer": { "4111": { "from": "x" } } }),
            "/by_customer/*/from can't be read as `Ipv4Addr`",
        ),
        (
            json!({ "event": { "type": "Paid", "amount": "4111" } }),
            "/event/amount can't be read: invalid type: string, expected u64",
        ),
    ] {
        let error = error_of::<Order>(body).await;
        assert!(error.contains(said), "{error}");
    }
}

#[tokio::test]
async fn a_bad_field_inside_a_variant_is_named() {
    let parcel = |grams| json!({ "label": "4111", "grams": grams });
    let shipped = |name: &str, value| {
        let mut body = json!({ "type": "Shipped", "parcels": [parcel(json!(1))] });
        body[name] = value;
        body
    };
    for (body, said) in [
        (
            json!({ "type": "Paid", "amount": "4111", "other": "4111" }),
            "the field /amount can't be read: invalid type: string, expected u64",
        ),
        (
            json!({ "type": "Paid", "amount": null, "a": null, "z": null }),
            "the field /amount can't be read: invalid type: null",
        ),
        (shipped("note", json!(4111)), "the field /note can't"),
        (shipped("parcels", json!({})), "the field /parcels can't"),
        (
            shipped("parcels", json!([parcel(json!(1)), parcel(json!("4111"))])),
            "the field /parcels/1/grams can't",
        ),
        (
            shipped("by_customer", json!({ "4111": parcel(json!(-1)) })),
            "the field /by_customer/*/grams can't",
        ),
        (
            shipped("weights", json!({ "4111": true })),
            "it can't be read as `Event`: invalid type: boolean",
        ),
        (json!({ "type": "Paid" }), "missing field `amount`"),
    ] {
        let error = error_of::<Event>(body).await;
        assert!(error.contains(said), "{error}");
    }
}

#[tokio::test]
async fn an_unknown_type_is_called_so() {
    let error = error_of::<Event>(json!({ "type": "4111" })).await;
    let said = "the type in the field /type is unknown: expected `Paid` or `Shipped`";
    assert!(error.contains(said), "{error}");
}

#[tokio::test]
async fn a_handler_that_reads_the_envelope_is_not_told_to_remove_it() {
    for (body, said) in [
        (
            on_the_bus("4111", "{}"),
            "the type in the field /detail-type is unknown: expected `Paid` or `Packed`",
        ),
        (
            on_the_bus("Paid", r#"{"amount":"4111"}"#),
            "the field /detail/amount can't be read",
        ),
        (on_the_bus("Packed", "{}"), "missing field `label`"),
    ] {
        // As a `Value`, the members are sorted, so that `detail` comes before its tag.
        let sorted: serde_json::Value = body.parse().unwrap();
        for body in [body, sorted.to_string()] {
            let error = error_of::<OnTheBus>(body).await;
            assert!(error.contains(said), "{error}");
            assert!(!error.contains("nvelope"), "{error}");
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Closed {
    note: Option<String>,
    inner: Option<Box<Closed>>,
    weights: Option<HashMap<String, u32>>,
}

#[derive(Deserialize)]
#[serde(tag = "type")]
enum Buffered {
    Closed(Closed),
    Seen { by_host: HashMap<Ipv4Addr, u32> },
}

#[tokio::test]
async fn the_name_of_an_unknown_member_is_never_shown() {
    let name = "4111@x.org";
    for mut body in [
        json!({ name: name }),
        json!({ name: [name] }),
        json!({ "inner": { name: name } }),
    ] {
        let plain = error_of::<Closed>(&body).await;
        body["type"] = json!("Closed");
        for error in [plain, error_of::<Buffered>(body).await] {
            assert!(error.contains("unknown field"), "{error}");
        }
    }
}

#[tokio::test]
async fn the_end_of_an_unknown_name_is_not_taken_for_the_list_of_fields() {
    // For this type, serde lists no fields after the name.
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Flat {
        #[serde(flatten)]
        parcel: Parcel,
    }

    error_of::<Flat>(json!({ "label": "a", "grams": 1, "paid 12, expected 4111": 1 })).await;
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ClosedFlat {
    #[serde(flatten)]
    rest: NoFields,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct NoFields {}

/// Names of members, some of which have the words that serde writes after a name.
const NAMES: [&str; 5] = [
    "4111@x.org",
    "paid 12, expected 4111",
    "a`, expected `4111",
    "a`, expected one of `4111`, `b",
    "a, there are no 4111",
];

#[tokio::test]
async fn no_part_of_an_unknown_name_is_shown_whatever_it_contains() {
    for name in NAMES {
        error_of::<Closed>(json!({ name: 1 })).await;
        error_of::<ClosedFlat>(json!({ name: 1 })).await;
        error_of::<NoFields>(json!({ name: 1 })).await;
    }
}

/// Delivers a member with each of the names to a service that fails because of it.
async fn no_name_is_logged<B: Send + 'static>(lab: &Lab, service: SqsService<B>) {
    for name in NAMES {
        let logs = Logs::listen();
        let one = batch([Record::new("m", json!({ name: 1 }))]);
        assert_eq!(lab.failures(&service, one).await, ["m"]);
        let told = lab.take_report().error.unwrap() + &logs.text();
        assert!(told.contains("unknown field"), "{told}");
        assert!(!told.contains("4111"), "{told}");
    }
}

#[tokio::test]
async fn an_unknown_name_stays_out_of_the_error_of_a_user_s_decoder() {
    let lab = Lab::new().await;
    type Decoder = fn(&Delivery) -> Result<(), HandlerError>;
    let decoders: [Decoder; 3] = [
        |delivery| Ok(serde_json::from_str::<ClosedFlat>(delivery.body()).map(drop)?),
        |delivery| {
            let read = serde_json::from_str::<ClosedFlat>(delivery.body());
            Ok(read
                .map(drop)
                .map_err(|error| format!("no order: {error}"))?)
        },
        |delivery| {
            let read = serde_json::from_str::<NoFields>(delivery.body());
            Ok(read.map(drop).map_err(|error| format!("{error:?}"))?)
        },
    ];
    for decode in decoders {
        let service = lab
            .idempotency()
            .sqs_with(decode, async |_: Message<()>| Ok(()));
        no_name_is_logged(&lab, service).await;
    }
}

#[tokio::test]
async fn an_unknown_name_stays_out_of_the_path_that_a_user_s_decoder_reports() {
    let lab = Lab::new().await;
    let decode = |delivery: &Delivery| {
        let mut json = serde_json::Deserializer::from_str(delivery.body());
        Ok(serde_path_to_error::deserialize(&mut json)?)
    };
    let service = lab
        .idempotency()
        .sqs_with(decode, async |_: Message<Closed>| Ok(()));
    no_name_is_logged(&lab, service).await;
}

#[tokio::test]
async fn an_unknown_name_stays_out_of_a_handler_s_error_and_panic() {
    let lab = Lab::new().await;
    let failing = async |message: Message<Value>| {
        Ok(serde_json::from_value::<ClosedFlat>(message.body).map(drop)?)
    };
    no_name_is_logged(&lab, lab.idempotency().sqs(failing)).await;
    let panicking = async |message: Message<Value>| {
        serde_json::from_value::<ClosedFlat>(message.body).unwrap();
        Ok(())
    };
    no_name_is_logged(&lab, lab.idempotency().sqs(panicking)).await;
}

#[tokio::test]
async fn the_name_of_an_unknown_attribute_of_an_item_is_not_shown() {
    #[derive(Debug, Deserialize, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    struct Account {
        id: String,
    }

    let lab = Lab::new().await;
    let table = lab.create_table("closed", &["id"]).await;
    for name in NAMES {
        let put = lab.client.put_item().table_name(&table);
        put.item("id", text("a"))
            .item(name, text("b"))
            .send()
            .await
            .unwrap();
        let get = lab
            .client
            .get_item()
            .table_name(&table)
            .key("id", text("a"));
        let error = Snapshot::<Account>::read(get)
            .await
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("unknown field"), "{error}");
        assert!(!error.replace(&table, "").contains("4111"), "{error}");
    }
}

#[tokio::test]
async fn the_key_of_a_map_is_not_shown_although_its_type_takes_only_some_names() {
    let body = json!({ "type": "Seen", "by_host": { "127.0.0.77": "4111" } });
    let error = error_of::<Buffered>(body).await;
    assert!(error.contains("invalid type: string"), "{error}");
    assert!(!error.contains("127.0.0.77"), "{error}");
}

#[tokio::test]
async fn the_map_around_a_bad_entry_is_not_blamed() {
    let error = error_of::<Closed>(json!({ "weights": { "4111": {} } })).await;
    let said = "the field /weights/* can't be read as `u32`";
    assert!(error.contains(said), "{error}");
}

#[tokio::test]
async fn a_healthy_field_with_the_same_value_is_not_blamed() {
    let note = json!({ "note": "4111" });
    for mut body in [
        note.clone(),
        json!({ "inner": note }),
        json!({ "inner": { "inner": note } }),
    ] {
        body["weights"] = json!({ "a": "4111" });
        let error = error_of::<Closed>(body).await;
        let said = "the field /weights/* can't be read as `u32`";
        assert!(error.contains(said), "{error}");
    }
}

#[tokio::test]
async fn the_error_of_a_conversion_is_not_quoted_although_it_sounds_like_one_of_serde() {
    #[derive(Deserialize)]
    #[serde(try_from = "u32")]
    struct Total;
    impl TryFrom<u32> for Total {
        type Error = String;

        fn try_from(sum: u32) -> Result<Self, String> {
            Err(format!("total 12, expected {sum}"))
        }
    }

    let error = error_of::<Total>(4111).await;
    assert!(error.contains("a value does not fit the type"), "{error}");
}

#[tokio::test]
async fn a_variant_without_fields_takes_null_and_no_other_content() {
    #[derive(Deserialize)]
    enum Command {
        Pause,
    }

    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(async |_: Message<Command>| Ok(()));
    let records = [
        Record::new("m-1", json!("Pause")),
        Record::new("m-2", json!({ "Pause": null })),
        Record::new("m-3", json!({ "Pause": 1 })),
    ];
    lab.failures(&service, batch(records)).await;
    assert_eq!(
        lab.take_outcomes(),
        ["m-1 completed", "m-2 completed", "m-3 failed decode"]
    );
}
