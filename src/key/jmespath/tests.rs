//! Expressions on whole records.

use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;

use super::*;
use crate::protocol::record_id::RecordKey;

/// Returns a delivery of this body with a few attributes.
fn delivery(body: &str) -> Delivery {
    let packed = {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(br#"{"id":"packed"}"#).unwrap();
        STANDARD.encode(encoder.finish().unwrap())
    };
    let text = |value: &str| json!({ "dataType": "String", "stringValue": value });
    let record = json!({
        "messageId": "m-1",
        "receiptHandle": "new each time",
        "body": body,
        "attributes": { "MessageGroupId": "g-1" },
        "messageAttributes": {
            "order": text("o-1"),
            "encoded": text(&STANDARD.encode(r#"{"id":"encoded"}"#)),
            "packed": text(&packed),
            "price": { "dataType": "Number", "stringValue": "0.50" },
            "bytes": { "dataType": "Binary", "binaryValue": "+/8=" },
            "large": text("123456789012345678901"),
        },
        "eventSourceARN": "arn:aws:sqs:eu-west-1:123456789012:orders",
    });
    Delivery::from_json(&record.to_string()).unwrap()
}

const BODY: &str = r#"{
    "id": "b-1", "n": 12.50, "large": 123456789012345678901234567890, "none": null, "blank": "",
    "order": { "tenant": "t-1", "lines": [{ "sku": "a" }, { "sku": "b" }] }
}"#;

fn key(expression: &str) -> Result<String, ErrorKind> {
    let key = Key::jmespath(expression).unwrap();
    match key.extract(&delivery(BODY)) {
        Ok(RecordKey::Own(text)) => Ok(text),
        Ok(_) => panic!("not its own key"),
        Err(error) => Err(error.kind()),
    }
}

#[test]
fn expressions_select_as_users_of_powertools_know_it() {
    for (expression, text) in [
        ("messageId", "m-1"),
        ("attributes.MessageGroupId", "g-1"),
        ("messageAttributes.order.stringValue", "o-1"),
        ("messageAttributes.bytes.binaryValue", "+/8="),
        ("powertools_json(body).id", "b-1"),
        ("powertools_json(body).order.lines[1].sku", "b"),
        ("powertools_json(body).none || messageId", "m-1"),
        (
            "powertools_json(powertools_base64(messageAttributes.encoded.stringValue)).id",
            "encoded",
        ),
        (
            "powertools_json(powertools_base64_gzip(messageAttributes.packed.stringValue)).id",
            "packed",
        ),
    ] {
        assert_eq!(key(expression).as_deref(), Ok(text), "{expression}");
    }
}

#[test]
fn a_selected_number_keeps_all_its_digits() {
    const LARGE: &str = "123456789012345678901234567890";
    for (expression, text) in [
        ("powertools_json(body).n", "12.5"),
        ("powertools_json(body).large", LARGE),
        ("powertools_json(body).large || messageId", LARGE),
        ("to_string(powertools_json(body).large)", LARGE),
        (
            "to_number(messageAttributes.large.stringValue)",
            "123456789012345678901",
        ),
    ] {
        assert_eq!(key(expression).as_deref(), Ok(text), "{expression}");
    }
    for text in [
        "-0",
        "1.0",
        "1",
        "1e400",
        "0.1",
        "9007199254740993.0",
        "1e2",
    ] {
        let written = value::to_json(&value::number(text));
        let is_whole = |text: &str| !text.contains(['.', 'e']);
        assert_eq!(json::decimal(&written), json::decimal(text));
        assert_eq!(is_whole(&written), is_whole(text), "{text}");
    }
    // An object that is made to look like such a number is one only if its text is a number.
    let forged = value::from_json(r#"{"\u0000number": "1,2"}"#).unwrap();
    assert!(value::to_json(&forged).starts_with('{'));
}

#[test]
fn a_multi_select_list_is_the_same_key_as_parts() {
    let parts = Key::parts([
        Key::body("/order/tenant").unwrap(),
        Key::body("/n").unwrap(),
        Key::message_id(),
    ]);
    let Ok(RecordKey::Own(parts)) = parts.extract(&delivery(BODY)) else {
        panic!("the parts are a key");
    };
    let several = "[powertools_json(body).order.tenant, powertools_json(body).n, messageId]";
    assert_eq!(key(several), Ok(parts));
    assert_eq!(
        key("powertools_json(body).[order.tenant, id]").as_deref(),
        Ok("t-1#b-1")
    );
}

#[test]
fn an_expression_that_finds_nothing_is_a_missing_key() {
    for expression in [
        "powertools_json(body).none",
        "powertools_json(body).other.deeper",
        "powertools_json(body).blank",
        "powertools_json(messageAttributes.other.stringValue).id",
        "powertools_base64(messageAttributes.other.stringValue)",
        "[messageId, powertools_json(body).none]",
        "[messageId, powertools_json(body).blank]",
        "powertools_json(body).other.[a, b]",
        "powertools_json(body).{x: id, y: none}",
    ] {
        assert_eq!(key(expression), Err(ErrorKind::MissingKey), "{expression}");
    }
}

#[test]
fn what_can_not_be_a_key_is_not_a_missing_key() {
    for expression in [
        "powertools_json(body).order",
        "powertools_json(body).order.lines[*].sku",
        "powertools_json(body).{x: id}",
        "[messageId, powertools_json(body).order]",
        "powertools_json(messageId)",
        "powertools_json(messageAttributes)",
        "powertools_base64_gzip(messageAttributes.encoded.stringValue)",
        "length(messageAttributes.other)",
    ] {
        assert_eq!(key(expression), Err(ErrorKind::InvalidKey), "{expression}");
    }
    let key = Key::jmespath("powertools_json(body).id").unwrap();
    let error = key.extract(&delivery("secret")).map(|_| ()).unwrap_err();
    assert!(!error.to_string().contains("secret"), "{error}");
    assert!(error.to_string().contains("is not JSON"), "{error}");
}

#[test]
fn a_wrong_expression_is_rejected_when_it_is_built() {
    for (expression, expected) in [
        ("powertools_json(body", "column 21"),
        ("", "column 1"),
        ("body.id ==", "column"),
        ("items[*].powertools_jsn(body)", "powertools_jsn"),
        ("powertools_json(body, messageId)", "Too many arguments"),
        ("@", "new on each delivery"),
        ("[messageId, receiptHandle]", "new on each delivery"),
        ("attributes", "new on each delivery"),
        ("join('-', [messageId, receiptHandle])", "new on each"),
    ] {
        let error = Key::jmespath(expression).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration, "{expression}");
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn a_small_text_can_not_be_unpacked_to_gigabytes() {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    for _ in 0..17 {
        encoder.write_all(&vec![b'0'; 1024 * 1024]).unwrap();
    }
    let body = STANDARD.encode(encoder.finish().unwrap());
    let key = Key::jmespath("powertools_base64_gzip(body)").unwrap();
    let error = key.extract(&delivery(&body)).map(|_| ()).unwrap_err();
    assert!(error.to_string().contains("16 MiB"), "{error}");
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn a_large_packed_array_can_be_indexed_but_not_read_whole() {
    let key = |rest: &str, zeros: usize, text: usize| {
        let zeros = "0,".repeat(zeros);
        let text = "x".repeat(text);
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        let json = format!(r#"{{"ids": [7,{zeros}9], "text": "{text}"}}"#);
        encoder.write_all(json.as_bytes()).unwrap();
        let body = STANDARD.encode(encoder.finish().unwrap());
        let expression = format!("powertools_json(powertools_base64_gzip(body)){rest}");
        let key = Key::jmespath(&expression).unwrap();
        key.extract(&delivery(&body)).map(|key| match key {
            RecordKey::Own(text) => text,
            _ => panic!("not its own key"),
        })
    };
    assert_eq!(key(".[ids[0], ids[-1]]", 600_000, 0).unwrap(), "7#9");
    // With its first and last element and itself, this array has 200,000 values.
    assert_eq!(key(".length(ids[*])", 199_997, 1 << 20).unwrap(), "199999");
    for rest in [".length(ids[*])", " && messageId"] {
        let error = key(rest, 199_998, 1 << 20).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidKey);
        assert!(error.to_string().contains("200,000 values"), "{error}");
    }
    // A body that SQS could carry without packing has no such limit.
    assert_eq!(key(".length(ids)", 200_000, 0).unwrap(), "200002");
}

#[test]
fn the_selector_of_a_powertools_key_may_select_any_value() {
    for (expression, selected) in [
        (
            "powertools_json(body).{x: id, y: n}",
            r#"{"x":"b-1","y":12.5}"#,
        ),
        ("powertools_json(body).order.lines[*].sku", r#"["a","b"]"#),
        ("messageAttributes.price.stringValue", r#""0.50""#),
        (
            "[messageId, powertools_json(body).large]",
            r#"["m-1",123456789012345678901234567890]"#,
        ),
    ] {
        let KeyKind::Jmespath(expression) = Key::jmespath(expression).unwrap().0 else {
            panic!("not an expression");
        };
        assert_eq!(expression.json(&delivery(BODY)).unwrap(), selected);
    }
}

#[test]
fn a_missing_value_does_not_become_text() {
    assert_eq!(key("to_string(nothing)"), Err(ErrorKind::MissingKey));
    assert!(key("join('-', [messageId, to_string(nothing)])").is_err());
}

#[test]
fn a_missing_part_is_noticed_at_any_depth() {
    for expression in [
        "powertools_json(body).[id, none] || messageId",
        "[messageId, powertools_json(body).{a: id, b: blank}]",
        "powertools_json(body).order.lines[*].[sku, id]",
        "to_string(powertools_json(body).[id, none])",
    ] {
        assert_eq!(key(expression), Err(ErrorKind::MissingKey), "{expression}");
    }
    assert_eq!(
        key("powertools_json(body).[none, id][?@] | [0]").unwrap(),
        "b-1"
    );
}

#[test]
fn a_choice_of_multi_selects_is_a_key() {
    let choice =
        "powertools_json(body).refund.[tenant, id] || powertools_json(body).[order.tenant, id]";
    assert_eq!(key(choice).as_deref(), Ok("t-1#b-1"));
    let mixed = Key::jmespath("[messageId, messageId] || messageId").unwrap();
    let error = mixed.extract(&delivery(BODY)).err().unwrap();
    assert!(error.to_string().contains("`[a, b || c]`"));
}

#[test]
fn an_expression_that_finds_nothing_is_told_what_it_can_use() {
    for expression in ["body.id", "[awsRegion, messageId]"] {
        let key = Key::jmespath(expression).unwrap().extract(&delivery(BODY));
        let error = key.map(drop).unwrap_err().to_string();
        assert!(error.contains("text without `powertools_json`"), "{error}");
    }
}
