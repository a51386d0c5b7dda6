//! Outgoing messages with attributes, a delay, or a body that is not JSON.

use std::time::Duration;

use lambda_idempotency::{Outcome, OutgoingMessage, Transaction};
use serde_json::json;

use crate::support::*;

fn remind(_: u32) -> Transaction {
    let message = OutgoingMessage::text("<due/>")
        .attribute("type", "Due")
        .number_attribute("tenant", 7);
    Transaction::new().send(
        "mail",
        message
            .binary_attribute("sign", b"a")
            .delay(Duration::from_mins(10)),
    )
}

#[tokio::test]
async fn the_relay_sends_the_attributes_and_the_rest_of_the_delay() -> Tested {
    let lab = start().await;
    let committed = lab.now();
    leave(&lab, remind).await;
    assert_eq!(lab.relay().await?, 1);
    let sent = &lab.sent_to(MAIL)[0];
    assert_eq!(sent.body(), "<due/>");
    let attributes = ["type", "tenant", "sign"].map(|name| sent.message_attribute(name));
    assert_eq!(attributes, [Some("Due"), Some("7"), Some("YQ==")]);
    assert_eq!(
        sent.delay(),
        Some(Duration::from_mins(10) - lab.now().duration_since(committed)?)
    );
    Ok(())
}

/// An older relay reads a plain message, and leaves a message with a field that it does not know.
#[tokio::test]
async fn a_row_has_new_fields_only_if_its_message_needs_them() {
    let lab = start().await;
    let not_before = lab.clock().millis() + 600_000;
    leave(&lab, |order| remind(order).send("mail", order)).await;
    let attributes = json!({
        "type": { "String": "Due" },
        "tenant": { "Number": "7" },
        "sign": { "Binary": "YQ==" },
    });
    let row = &rows(&lab).await[0];
    let messages = json!({
        "00": { "to": MAIL, "body": "<due/>", "attributes": attributes, "not_before": not_before },
        "01": { "to": MAIL, "body": "1" },
    });
    assert_eq!(
        *row,
        json!({ "id": row["id"], "due": row["due"], "messages": messages })
    );
}

#[tokio::test]
async fn a_message_that_sqs_would_refuse_is_not_committed() {
    let refused: [(Handle, &str); 5] = [
        (
            |_| Transaction::new().send("mail", OutgoingMessage::text("")),
            "empty",
        ),
        (
            |_| Transaction::new().send("mail", OutgoingMessage::json(1).attribute("AWS.x", "1")),
            "the attribute \"AWS.x\"",
        ),
        (
            |_| Transaction::new().send("mail", OutgoingMessage::json(1).delay(901 * SECOND)),
            "15 minutes",
        ),
        (
            |_| Transaction::new().send("fifo", OutgoingMessage::json(1).delay(SECOND)),
            "FIFO",
        ),
        (
            |_| {
                let ten = (0..10).fold(OutgoingMessage::json(1), |message, at| {
                    message.number_attribute(format!("a{at}"), at)
                });
                Transaction::new().send("mail", ten)
            },
            "nine attributes",
        ),
    ];
    let lab = start().await;
    for (handle, fault) in refused {
        let delivered = lab.deliver(&shop(&lab, handle), &orders(1)).await;
        delivered.assert_all(Outcome::Failed);
        assert_says(delivered.reports()[0].error.as_ref().unwrap(), &[fault]);
        assert!(rows(&lab).await.is_empty());
    }
}

#[test]
fn messages_may_fill_400_kilobytes_with_300_bytes_for_each_address() {
    let half = 200 * 1024 - 300;
    for (second, fits) in [(half, true), (half + 1, false)] {
        let text = |bytes| OutgoingMessage::text("x".repeat(bytes));
        let both = Transaction::new()
            .send("mail", text(half))
            .send("mail", text(second));
        assert_eq!(both.validate().is_ok(), fits, "{second}");
    }
}

/// Returns the error of a transaction that sends this message.
fn refusal(message: OutgoingMessage) -> Option<String> {
    let error = Transaction::new().send("mail", message).validate().err();
    error.map(|error| error.to_string())
}

/// O5.
#[test]
fn the_name_of_an_attribute_follows_the_rules_of_sqs() {
    let named = |name: &str| refusal(OutgoingMessage::json(1).attribute(name, "1"));
    for name in [
        "a",
        "7",
        "Order_id-2.v1",
        "AWS",
        "awsRegion",
        "my.aws.id",
        &"n".repeat(256),
    ] {
        assert_eq!(named(name), None, "{name}");
    }
    let malformed = [
        "",
        "order id",
        "a:b",
        "größe",
        ".a",
        "a.",
        "a..b",
        &"n".repeat(257),
    ];
    let reserved = [
        "AWS.a",
        "aws.a",
        "Amazon.a",
        "aMAZON.a",
        "LambdaIdempotencyId",
    ];
    for name in malformed.into_iter().chain(reserved) {
        let fault = format!("the attribute {name:?}, whose name SQS refuses");
        assert_says(named(name).expect(name), &["message 1 of", &fault]);
    }
}

/// O5.
#[test]
fn a_body_and_the_value_of_an_attribute_have_only_characters_that_sqs_takes() {
    let as_body = |text: &str| refusal(OutgoingMessage::text(text));
    let as_value = |text: &str| {
        let message = OutgoingMessage::json(1).attribute("fine", "1");
        refusal(message.attribute("note", text))
    };
    for character in "\t\n\r ~\u{7f}\u{d7ff}\u{e000}\u{fffd}\u{10000}\u{10ffff}".chars() {
        let text = character.to_string();
        assert_eq!([as_body(&text), as_value(&text)], [None, None], "{text:?}");
    }
    let refused = "\0\u{8}\u{b}\u{c}\u{e}\u{1f}\u{fffe}\u{ffff}".chars();
    let refused = refused.map(|character| format!("secret{character}"));
    for text in refused.chain([String::new()]) {
        for (error, place) in [(as_body(&text), "a body"), (as_value(&text), "\"note\"")] {
            let error = error.unwrap_or_default();
            assert_says(&error, &[place, "empty or contains a control character"]);
            assert!(!error.contains("secret"), "{error}");
        }
    }
    let with_bytes =
        |bytes: &[u8]| refusal(OutgoingMessage::json(1).binary_attribute("sign", bytes));
    assert_eq!(with_bytes(b"\0"), None);
    assert_says(with_bytes(b"").unwrap(), &["\"sign\" that is empty"]);
}

/// O5.
#[test]
fn the_names_and_values_of_attributes_count_toward_the_255_kilobytes() {
    for (name, value) in [(1, 1), (256, 1), (1, 200_000), (256, 200_000)] {
        let of_size = |bytes: usize| {
            let body = OutgoingMessage::text("b".repeat(bytes - name - value));
            refusal(body.attribute("n".repeat(name), "v".repeat(value)))
        };
        // SQS also counts the attribute's type, so a few bytes have to stay free.
        assert_eq!(of_size(255 * 1024 - 50), None, "{name}, {value}");
        assert_says(of_size(255 * 1024 + 1).unwrap(), &["more than 255 KB"]);
    }
}

#[tokio::test]
async fn a_message_can_be_delayed_by_15_minutes_and_no_longer() {
    const LONGEST: Duration = Duration::from_mins(15);
    let lab = start().await;
    let shop = shop(&lab, |order| {
        Transaction::new().send("mail", OutgoingMessage::json(order).delay(LONGEST))
    });
    complete(&lab, &shop, 1).await;
    assert_eq!(lab.sent_to(MAIL)[0].delay(), Some(LONGEST));
    let longer = OutgoingMessage::json(1).delay(LONGEST + Duration::from_millis(1));
    assert_says(refusal(longer).unwrap(), &["more than 15 minutes"]);
}

#[tokio::test]
async fn the_largest_valid_transaction_is_committed_with_long_groups() {
    fn with_bodies_of(bytes: usize) -> Transaction {
        (0..10).fold(Transaction::new(), |all, _| {
            let message = OutgoingMessage::text("x".repeat(bytes));
            all.send_in_group("mail", "g".repeat(128), message)
        })
    }
    let lab = start().await;
    let url = format!("{MAIL}{}", "l".repeat(180));
    let builder = lab.idempotency().outbox(lab.outbox().queue("mail", &url));
    let shop = service(builder, |_| {
        let sizes = Vec::from_iter(40_000..41_000);
        let valid = sizes.partition_point(|bytes| with_bodies_of(*bytes).validate().is_ok());
        with_bodies_of(sizes[valid - 1])
    });
    complete(&lab, &shop, 1).await;
    assert_eq!(lab.sent_to(&url).len(), 10);
}
