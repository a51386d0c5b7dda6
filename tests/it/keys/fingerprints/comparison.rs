//! Payloads that are compared under one key.

use std::time::Duration;

use lambda_idempotency::{Claim, Clock as _, Envelope, Idempotency, Key, Message, SqsService};
use serde_json::json;

use crate::steps::faults::Calls;
use crate::support::{Bank, HeldBank, Hold, Lab, Payment, Record, batch, context, number, text};

/// Returns a service for payments by their id, with the body compared.
fn compared(lab: &Lab, idempotency: &Idempotency) -> SqsService<Payment> {
    idempotency
        .sqs(Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap())
        .fingerprint_body()
}

/// Returns the same payment with another amount.
fn tampered(message_id: &str) -> Record {
    Record::new(
        message_id,
        json!({ "id": "p-1", "account": "a", "amount": 9_999 }),
    )
}

// Reported in: py PR#639 (#638), PR#722 (#707)
#[tokio::test]
async fn the_order_of_members_does_not_change_the_payload() {
    let lab = Lab::new().await;
    let service = compared(&lab, &lab.idempotency());
    for (id, body) in [
        ("m-1", r#"{"id":"p-1","account":"a","amount":10}"#),
        ("m-2", r#"{ "amount":10, "account":"a", "id":"p-1" }"#),
        ("m-3", r#"{"amount":10,"id":"p-1","account":"\u0061"}"#),
    ] {
        lab.process(&service, batch([Record::new(id, body)]))
            .await
            .unwrap();
    }
    assert_eq!(
        lab.take_outcomes(),
        ["m-1 completed", "m-2 duplicate", "m-3 duplicate"]
    );
    assert_eq!(lab.balance("a").await, 10);
}

// Reported in: py#3781, ts#2058, java#2260
#[tokio::test]
async fn another_payload_is_a_mismatch_even_if_the_record_has_to_be_read() {
    let lab = Lab::new().await;
    let service = compared(&lab, &lab.idempotency());
    lab.process(&service, batch([Record::payment("m-1", "p-1")]))
        .await
        .unwrap();
    lab.wire.take_sent();

    lab.process(&service, batch([tampered("m-2")]))
        .await
        .unwrap();
    assert_eq!(lab.wire.take_operations(), [lab.takes_the_key()]);

    lab.wire
        .next(lab.takes_the_key(), lab.key_refused_without_item());
    lab.process(&service, batch([tampered("m-3")]))
        .await
        .unwrap();
    assert_eq!(lab.wire.take_operations(), [lab.takes_the_key(), "GetItem"]);
    assert_eq!(
        lab.take_outcomes(),
        [
            "m-1 completed",
            "m-2 failed payload_mismatch",
            "m-3 failed payload_mismatch"
        ]
    );
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn another_payload_is_a_mismatch_while_the_first_one_is_in_progress() {
    let lab = Lab::new().await;
    let hold = Hold::default();
    let first = lab.builder().claim(Claim::First).build().unwrap();
    let first = first
        .sqs(HeldBank {
            tables: lab.tables.clone(),
            hold: hold.clone(),
        })
        .key(Key::body("/id").unwrap())
        .fingerprint_body();
    let time = context(lab.clock.now() + Duration::from_secs(30));
    let running = first.process(batch([Record::payment("m-1", "p-1")]), &time);
    let second = compared(&lab, &lab.idempotency());
    let meanwhile = async {
        hold.reached().await;
        lab.process(&second, batch([tampered("m-2")]))
            .await
            .unwrap();
        hold.let_go();
    };
    tokio::join!(running, meanwhile).0.unwrap();
    assert_eq!(
        lab.take_outcomes(),
        ["m-1 completed", "m-2 failed payload_mismatch"]
    );
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn another_payload_is_a_mismatch_for_an_attempt_that_was_overtaken() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let hold = Hold::default();
    let first = idempotency
        .sqs(HeldBank {
            tables: lab.tables.clone(),
            hold: hold.clone(),
        })
        .key(Key::body("/id").unwrap())
        .fingerprint_body();
    let running = lab.process(&first, batch([Record::payment("m-1", "p-1")]));
    // Its clock shows that the first one's lease has ended.
    let clock = lab.clock.skewed(60);
    let ahead = lab.builder().clock(clock.clone()).build().unwrap();
    let second = compared(&lab, &ahead);
    let meanwhile = async {
        hold.reached().await;
        let deadline = clock.now() + Duration::from_secs(30);
        lab.process_until(deadline, &second, batch([tampered("m-2")]))
            .await
            .unwrap();
        hold.let_go();
    };
    let failures = tokio::join!(running, meanwhile).0.unwrap();
    assert_eq!(failures.batch_item_failures[0].item_identifier, "m-1");
    assert_eq!(
        lab.take_outcomes(),
        ["m-1 failed payload_mismatch", "m-2 completed"]
    );
    assert_eq!(lab.balance("a").await, 9_999);
}

// Reported in: ts#5705
#[tokio::test]
async fn completing_a_record_keeps_the_fingerprint() {
    let lab = Lab::new().await;
    let service = compared(&lab, &lab.idempotency());
    lab.process(&service, batch([Record::payment("m-1", "p-1")]))
        .await
        .unwrap();
    let sent = lab.wire.take_sent();
    // In the claim, or in the commit that puts the record as a whole.
    let claimed = match lab.runs_before_it_claims() {
        true => &sent[0].body["TransactItems"][0]["Put"]["Item"]["validation"]["S"],
        false => &sent[0].body["Item"]["validation"]["S"],
    };
    let completed = lab.record("p-1").await.unwrap();
    assert_eq!(completed["status"].as_s().unwrap(), "COMPLETED");
    assert_eq!(completed["validation"].as_s().unwrap().as_str(), *claimed);

    lab.process(&service, batch([Record::payment("m-2", "p-1")]))
        .await
        .unwrap();
    lab.process(&service, batch([tampered("m-3")]))
        .await
        .unwrap();
    assert_eq!(
        lab.take_outcomes(),
        [
            "m-1 completed",
            "m-2 duplicate",
            "m-3 failed payload_mismatch"
        ]
    );
}

// Reported in: prebid/salesagent#2215
#[tokio::test]
async fn a_mismatch_by_a_new_timestamp_mentions_fingerprint_at() {
    let lab = Lab::new().await;
    let bank = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap());
    let sent = |message_id: &str, at: u64, amount: u64| {
        let body = json!({ "id": "p-1", "account": "a", "amount": amount, "sent_at": at });
        batch([Record::new(message_id, body)])
    };
    let whole = bank.clone().fingerprint_body();
    lab.process(&whole, sent("m-1", 1, 10)).await.unwrap();
    lab.process(&whole, sent("m-2", 2, 10)).await.unwrap();
    let reports = lab.take_reports();
    let told = reports[1].error.clone().unwrap();
    assert!(told.contains("`fingerprint_at`"), "{told}");
    let advice = |text: &str| told.find(text).unwrap_or_else(|| panic!("{text}: {told}"));
    assert!(advice("`fingerprint_at`") < advice("new key"));
    assert!(!told.contains("send it under a new key"), "{told}");

    lab.delete_record("p-1").await;
    let amount = bank.fingerprint_at("/amount").unwrap();
    for (message_id, at, amount_sent) in [("m-3", 3, 10), ("m-4", 4, 10), ("m-5", 5, 99)] {
        let one = sent(message_id, at, amount_sent);
        lab.process(&amount, one).await.unwrap();
    }
    assert_eq!(
        lab.take_outcomes(),
        [
            "m-3 completed",
            "m-4 duplicate",
            "m-5 failed payload_mismatch"
        ]
    );
}

#[tokio::test]
async fn fingerprints_of_another_kind_are_not_compared() {
    let lab = Lab::new().await;
    let bank = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap());
    let payment = |id: &str, payment: &str| batch([Record::payment(id, payment)]);
    let whole = bank.clone().fingerprint_body();
    lab.process(&whole, payment("m-1", "p-1")).await.unwrap();
    // After a deployment, the same message meets another way to compare.
    for (at, later) in [
        bank.clone().fingerprint_at("/amount").unwrap(),
        bank.clone().fingerprint_at("").unwrap(),
        bank.clone().fingerprint_body().envelope(Envelope::Detect),
        bank.clone(),
    ]
    .into_iter()
    .enumerate()
    {
        let again = payment(&format!("m-{}", at + 2), "p-1");
        assert!(lab.failures(&later, again).await.is_empty(), "{at}");
    }
    // Powertools stores a plain MD5 there.
    let by_others = [
        ("status", crate::support::text("COMPLETED")),
        (
            "validation",
            crate::support::text("5d41402abc4b2a76b9719d911017c592"),
        ),
    ];
    lab.put_record("p-2", &by_others).await;
    assert!(lab.failures(&whole, payment("m-6", "p-2")).await.is_empty());
    assert_eq!(
        lab.take_outcomes(),
        [
            "m-1 completed",
            "m-2 duplicate",
            "m-3 duplicate",
            "m-4 duplicate",
            "m-5 duplicate",
            "m-6 duplicate"
        ]
    );
    // Fingerprints that are made in the same way are still compared.
    let other = json!({ "id": "p-1", "account": "a", "amount": 99 });
    let other = batch([Record::new("m-7", other)]);
    assert_eq!(lab.failures(&whole, other).await, ["m-7"]);
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_record_whose_fingerprint_includes_a_byte_order_mark_still_counts() {
    const BODY: &str = "\u{feff}{\"id\":\"p-1\",\"account\":\"a\",\"amount\":10}";
    // The hash of the body as text, with its mark, as in stored formats 1 and 2.
    const STORED: &str = "1:body:934d8a3137fe6fb465b54e0aa0f83f5d136e65e5116e8a6c94b6133d7dbb7819";
    for (status, outcome) in [("COMPLETED", "m duplicate"), ("INPROGRESS", "m completed")] {
        let lab = Lab::claiming_first().await;
        let steps =
            aws_sdk_dynamodb::types::AttributeValue::M([("quote".to_owned(), text("1"))].into());
        let mut record = vec![
            ("status", text(status)),
            ("validation", text(STORED)),
            ("steps", steps),
        ];
        record.push(("expiration", number(4_000_000_000)));
        record.extend((status == "INPROGRESS").then(|| ("in_progress_expiration", number(1))));
        lab.put_record("p-1", &record).await;
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let service = idempotency.sqs(async |message: Message<Payment>| {
            message
                .step("quote", Calls::default().returning(1))
                .await
                .map(drop)
        });
        let service = service.key(Key::body("/id").unwrap()).fingerprint_body();
        lab.process(&service, batch([tampered("other")]))
            .await
            .unwrap();
        lab.process(&service, batch([Record::new("m", BODY)]))
            .await
            .unwrap();
        assert_eq!(
            lab.take_outcomes(),
            [outcome, "other failed payload_mismatch"]
        );
    }
}
