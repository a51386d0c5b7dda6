//! Keys that a JMESPath expression selects.

use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use lambda_idempotency::{Delivery, Key, Message};
use serde_json::json;

use super::plain;
use crate::support::{Lab, Record, Reported, batch};

/// Delivers this body once, and returns its report.
async fn report_of(expression: &str, body: impl ToString) -> Reported {
    let lab = Lab::new().await;
    let decode = |_: &Delivery| Ok(());
    let service = lab
        .idempotency()
        .sqs_with(decode, async |_: Message<()>| Ok(()));
    let service = service.key(Key::jmespath(expression).unwrap());
    lab.failures(&service, batch([Record::new("m-1", body)]))
        .await;
    lab.take_report()
}

#[tokio::test]
async fn booleans_numbers_and_optional_fields_select_the_right_key() {
    let body = r#"{
        "cards": [{ "id": "spare", "primary": false }, { "id": "main", "primary": true }],
        "count": 7, "text": "7.50", "long": 123456789012345678901234567890
    }"#;
    for (selection, expected) in [
        ("cards[?primary].id | [0]", "main"),
        ("cards[*].primary | [@[0], @[1]]", "false#true"),
        ("to_number(count)", "7"),
        ("to_number(text)", "7.5"),
        ("to_number(long)", "123456789012345678901234567890"),
        // These lists do not end up in the key, so they may lack a value.
        ("contains([absent, count], `7`)", "true"),
        ("[count, not_null(absent, 'null')]", "7#null"),
    ] {
        let key = Key::jmespath(&format!("powertools_json(body) | {selection}")).unwrap();
        let key = plain(key, Record::new("m-1", body)).await;
        assert_eq!(key, expected, "{selection}");
    }
}

#[tokio::test]
async fn the_error_for_a_key_that_is_missing_or_unusable_names_the_expression() {
    let expression = "powertools_json(body).order_id";
    for id in [json!(null), json!(" "), json!({ "a": 1 })] {
        let report = report_of(expression, json!({ "order_id": id })).await;
        assert_eq!(report.reason.unwrap().as_str(), "key");
        let error = report.error.unwrap();
        assert!(error.contains(expression), "{error}");
    }
}

#[tokio::test]
async fn a_body_is_unpacked_to_16_mib_and_no_further() {
    let packed = |bytes: usize| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&vec![b'0'; bytes]).unwrap();
        encoder.finish().unwrap()
    };
    // Files of gzip can be joined, which is quicker than to pack all of it.
    let full = packed(64 * 1024).repeat(16 * 16);
    let expression = "length(powertools_base64_gzip(body))";
    let report = report_of(expression, STANDARD.encode(&full)).await;
    assert_eq!(report.record_id.as_deref(), Some("tests#16777216"));
    let report = report_of(expression, STANDARD.encode([full, packed(1)].concat())).await;
    let error = report.error.unwrap();
    assert!(error.contains("more than 16 MiB"), "{error}");
}
