//! The messages that share a record under a key of Powertools.

use lambda_idempotency::{Envelope, Key, Message};
use serde_json::{Value, json};

use crate::support::{Lab, Record, batch};

#[tokio::test]
async fn numbers_that_typescript_rounds_are_no_duplicates_of_each_other() {
    for (one, other, has_steps) in [
        ("9007199254740992", "9007199254740993", false),
        ("1700000000.123456788", "1700000000.123456789", true),
    ] {
        let lab = Lab::claiming_first().await;
        let builder = if has_steps {
            lab.builder().steps()
        } else {
            lab.builder()
        };
        let key = Key::powertools_typescript("f", Key::body("").unwrap()).unwrap();
        let service = builder
            .build()
            .unwrap()
            .sqs(async |_: Message<Value>| Ok(()))
            .key(key);
        let records = [("one", one), ("again", one), ("other", other)]
            .map(|(id, body)| Record::new(id, body));
        assert_eq!(lab.failures(&service, batch(records)).await, ["other"]);
    }
}

#[tokio::test]
async fn a_selector_that_is_adapted_to_an_envelope_keeps_its_records() {
    let lab = Lab::new().await;
    let event =
        json!({ "id": "e", "detail-type": "Paid", "source": "shop", "detail": { "id": "o" } });
    for (theirs, adapted) in [
        ("powertools_json(body).id", Key::event_bridge_id()),
        ("powertools_json(body).detail.id", Key::body("/id").unwrap()),
    ] {
        for (selector, envelope, outcome) in [
            (
                Key::jmespath(theirs).unwrap(),
                Envelope::None,
                "m completed",
            ),
            (adapted, Envelope::EventBridge, "m duplicate"),
        ] {
            let key = Key::powertools_python("f", selector).unwrap();
            let service = lab.idempotency().sqs(async |_: Message<Value>| Ok(()));
            let service = service.envelope(envelope).key(key);
            lab.failures(&service, batch([Record::new("m", &event)]))
                .await;
            assert_eq!(lab.take_outcomes(), [outcome]);
        }
    }
}
