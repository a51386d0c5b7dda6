//! Outgoing messages with attributes, a delay, or a body that is not JSON.

use lambda_idempotency::{Outcome, OutgoingMessage, Transaction};
use serde_json::json;

use crate::support::*;

fn remind(_: u32) -> Transaction {
    let message = OutgoingMessage::text("<due/>")
        .attribute("type", "Due")
        .number_attribute("tenant", 7);
    Transaction::new().send(
        "mail",
        message.binary_attribute("sign", b"a").delay(600 * SECOND),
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
        Some(600 * SECOND - lab.now().duration_since(committed)?)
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
