//! Which deliveries share a record, and which stay apart.

use std::time::Duration;

use aws_sdk_dynamodb::types::Delete;
use lambda_idempotency::{
    CallKey, Claim, Clock as _, Done, DynamoDbStore, HandlerError, Key, Message, Outcome,
    Transaction, Write,
};
use serde_json::Value;

use super::pointer;
use crate::support::{Bank, CONSUMER, Lab, Logs, Payment, Record, batch, number, pay, text};

#[tokio::test]
async fn long_keys_are_hashed_and_stay_apart() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(|_: Message<Payment>| async { Ok::<(), HandlerError>(()) })
        .key(pointer("/id"));
    let long = "k".repeat(3_000);
    let mut ids = Vec::new();
    for (message, payment) in [
        ("m-1", long.clone()),
        ("m-2", format!("{long}x")),
        ("m-3", "k".repeat(1_000)),
        ("m-4", long),
    ] {
        lab.process(&service, batch([Record::payment(message, &payment)]))
            .await
            .unwrap();
        let report = lab.take_report();
        let again = if message == "m-4" {
            "duplicate"
        } else {
            "completed"
        };
        assert_eq!(report.outcome.as_str(), again);
        ids.push(report.record_id.unwrap());
    }
    assert!(ids.iter().all(|id| id.len() <= 1_024));
    assert!(ids.iter().all(|id| id.starts_with("tests#")));
    assert_eq!(ids[0], ids[3]);
    assert_ne!(ids[0], ids[1]);
    // A sender who uses the stored form of the long key as a key gets another record.
    let forged = ids[0].strip_prefix("tests#").unwrap();
    lab.process(&service, batch([Record::payment("m-5", forged)]))
        .await
        .unwrap();
    assert_eq!(lab.take_report().outcome.as_str(), "completed");
}

#[tokio::test]
async fn an_id_keeps_its_key_up_to_the_1_024_bytes_of_a_sort_key() {
    let lab = Lab::new().await;
    let table = lab.create_table("composite", &["pk", "sk"]).await;
    let store = DynamoDbStore::new(lab.client.clone(), table).composite_key("pk", "done", "sk");
    let store = store.attempt_timeout(Duration::from_mins(1));
    let idempotency = lab.builder_on(store).build().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    for (start, is_of_message) in [("tests#", true), ("tests#%run#", false)] {
        for bytes in [1_024, 1_025] {
            // The limit is one of bytes, and not of characters.
            let key = format!("ä{}", "k".repeat(bytes - start.len() - "ä".len()));
            for done in [Done::Completed(()), Done::Duplicate(Some(()))] {
                let call_key = match is_of_message {
                    true => CallKey::of_message(&key),
                    false => CallKey::from(&key),
                };
                let run = idempotency.run(call_key, &(), deadline, async |_| Ok(()));
                assert_eq!(run.await.unwrap(), done);
                let id = lab.take_report().record_id.unwrap();
                let rest = id.strip_prefix(start).unwrap();
                match bytes {
                    1_024 => assert_eq!(rest, key),
                    _ => assert!(rest.starts_with("sha256:"), "{id}"),
                }
            }
        }
    }
}

#[tokio::test]
async fn a_message_that_is_guarded_by_its_version_has_no_record_id_in_its_report_or_log() {
    let (lab, logs) = (Lab::claiming_first().await, Logs::listen());
    let table = lab.tables.accounts.clone();
    let idempotency = lab.builder().claim(Claim::ByVersion).build().unwrap();
    let service = idempotency.sqs(move |message: Message<u64>| {
        let delete = Delete::builder()
            .table_name(&table)
            .key("id", text("a"))
            .condition_expression("attribute_not_exists(version) OR version < :version")
            .expression_attribute_values(":version", number(message.body));
        let guarded = Write::from(delete.build().unwrap()).stale_if_condition_fails();
        async { Ok::<_, HandlerError>(Transaction::new().write(guarded)) }
    });
    lab.failures(&service, batch([Record::new("m-1", 1)])).await;
    let report = lab.take_report();
    assert_eq!(
        (report.outcome, report.record_id),
        (Outcome::Completed, None)
    );
    let log = logs.text();
    assert!(log.contains("m-1") && !log.contains("record_id"), "{log}");
}

#[tokio::test]
async fn the_consumer_s_name_is_in_the_record_id_as_it_was_given() {
    let lab = Lab::new().await;
    let idempotency = lab.builder().consumer("Kasse 7/ä").build().unwrap();
    let service = idempotency.sqs(Bank(lab.tables.clone()));
    lab.process(&service, batch([Record::payment("m-1", "p-1")]))
        .await
        .unwrap();
    let id = lab.take_report().record_id.unwrap();
    assert_eq!(id, "Kasse 7/ä#m-1");
    assert!(lab.item(&lab.tables.records, &id).await.is_some());
    assert_ne!(CONSUMER, "Kasse 7/ä");
}

#[tokio::test]
async fn downstream_keys_are_stable_across_attempts_and_differ_per_call_and_message() {
    let lab = Lab::new().await;
    let (sender, mut seen) = tokio::sync::mpsc::unbounded_channel();
    // It fails each time, so that every delivery is an attempt.
    let handler = move |message: Message<Payment>| {
        sender
            .send(["charge", "notify", ""].map(|call| message.downstream_key(call)))
            .unwrap();
        async { Err::<(), HandlerError>("again".into()) }
    };
    let service = lab.idempotency().sqs(handler.clone()).key(pointer("/id"));
    let other = lab.builder().consumer("others").build().unwrap();
    let other = other.sqs(handler).key(pointer("/id"));
    for record in [
        Record::payment("m-1", "p-1"),
        Record::payment("m-1", "p-1"),
        // A redrive: another message id, the same business key.
        Record::payment("m-9", "p-1"),
        // A plain concatenation of this key and the call would collide.
        Record::payment("m-2", "p-1charge"),
    ] {
        lab.process(&service, batch([record])).await.unwrap();
    }
    lab.process(&other, batch([Record::payment("m-1", "p-1")]))
        .await
        .unwrap();
    let mut keys = Vec::new();
    while let Ok(attempt) = seen.try_recv() {
        keys.push(attempt);
    }
    assert_eq!(keys.len(), 5);
    assert_eq!(keys[0], keys[1]);
    assert_eq!(keys[0], keys[2]);
    let mut distinct: Vec<&String> = [&keys[0], &keys[3], &keys[4]]
        .into_iter()
        .flatten()
        .collect();
    assert!(distinct.iter().all(|key| key.len() == 64));
    distinct.sort();
    distinct.dedup();
    assert_eq!(distinct.len(), 9);
}

// Reported in: py#855, py#1330, net#1123
#[tokio::test]
async fn two_consumers_of_one_message_both_run_once() {
    let lab = Lab::new().await;
    let consumer = |name: &str, account: &'static str| {
        let tables = lab.tables.clone();
        let idempotency = lab.builder().consumer(name).build().unwrap();
        idempotency.sqs(move |message: Message<Payment>| {
            let mut payment = message.body;
            payment.account = account.to_owned();
            let writes = pay(&tables, &payment);
            async { Ok::<Transaction, HandlerError>(writes) }
        })
    };
    let (billing, shipping) = (consumer("billing", "b"), consumer("shipping", "s"));
    let mut told = Vec::new();
    for _ in 0..2 {
        for service in [&billing, &shipping] {
            lab.process(service, batch([Record::payment("m-1", "p-1")]))
                .await
                .unwrap();
            told.extend(lab.take_outcomes());
        }
    }
    assert_eq!(
        told,
        [
            "m-1 completed",
            "m-1 completed",
            "m-1 duplicate",
            "m-1 duplicate"
        ]
    );
    assert_eq!((lab.balance("b").await, lab.balance("s").await), (10, 10));
}

// Reported in: py#5897
#[tokio::test]
async fn a_handler_that_was_renamed_or_rewritten_keeps_its_records() {
    let lab = Lab::new().await;
    let old = lab.idempotency().sqs(Bank(lab.tables.clone()));
    lab.process(&old, batch([Record::payment("m-1", "p-1")]))
        .await
        .unwrap();
    // Another handler type, another body type, another `Idempotency`: the same consumer.
    let tables = lab.tables.clone();
    let new = lab.idempotency().sqs(move |message: Message<Value>| {
        let payment: Payment = serde_json::from_value(message.body).unwrap();
        let writes = pay(&tables, &payment);
        async { Ok::<Transaction, HandlerError>(writes) }
    });
    lab.process(&new, batch([Record::payment("m-1", "p-1")]))
        .await
        .unwrap();
    assert_eq!(lab.take_outcomes(), ["m-1 completed", "m-1 duplicate"]);
    assert_eq!(lab.balance("a").await, 10);
    let record = lab.record("m-1").await.unwrap();
    assert_eq!(record["id"].as_s().unwrap(), "tests#m-1");
}

// Reported in: powertools-lambda#32
#[tokio::test]
async fn a_message_that_returns_in_another_batch_is_the_same_message() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let [one, two, three] =
        [1, 2, 3].map(|n| Record::payment(&format!("m-{n}"), &format!("p-{n}")));
    lab.process(&service, batch([one, two.clone()]))
        .await
        .unwrap();
    lab.process(&service, batch([two, three])).await.unwrap();
    assert_eq!(
        lab.take_outcomes(),
        [
            "m-1 completed",
            "m-2 completed",
            "m-2 duplicate",
            "m-3 completed"
        ]
    );
    assert_eq!(lab.balance("a").await, 30);
}

#[tokio::test]
async fn a_number_and_the_string_that_a_person_would_type_are_one_key() {
    let lab = Lab::new().await;
    let service = |key: Key| {
        lab.idempotency()
            .sqs(async |_: Message<Value>| Ok::<(), HandlerError>(()))
            .key(key)
    };
    let large = format!("1{}", "0".repeat(50));
    let amount = || Key::body("/amount").unwrap();
    for (at, (key, number, string)) in [
        (amount(), "12.50", "12.5"),
        (amount(), "-5e-2", "-0.05"),
        (amount(), "1e50", large.as_str()),
        (
            Key::parts([amount(), Key::body("/to").unwrap()]),
            "0.10",
            "0.1",
        ),
    ]
    .into_iter()
    .enumerate()
    {
        let by_number = format!(r#"{{"amount":{number},"to":"{at}"}}"#);
        let by_string = format!(r#"{{"amount":"{string}","to":"{at}"}}"#);
        let service = service(key).without_fingerprint();
        for (id, body) in [("m-1", by_number), ("m-2", by_string)] {
            let one = batch([Record::new(id, body)]);
            lab.process(&service, one).await.unwrap();
        }
        assert_eq!(
            lab.take_outcomes(),
            ["m-1 completed", "m-2 duplicate"],
            "{number}"
        );
    }
    // A string counts as it is written.
    assert!(lab.record("12.5").await.is_some());
    let one = batch([Record::new("m-3", r#"{"amount":"12.50"}"#)]);
    lab.process(&service(amount()), one).await.unwrap();
    assert_eq!(lab.take_outcomes(), ["m-3 completed"]);
}

#[tokio::test]
async fn an_identity_next_to_other_bytes_is_warned_of() {
    use lambda_idempotency::Delivery;
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(async |_: Message<serde_json::Value>| Ok(()));
    let value = Delivery::identity_value("m-1", "[1, 2]");
    let identity = serde_json::json!({ "dataType": "String", "stringValue": value });
    let first = || Key::body("/0").unwrap();
    for (key, body, is_lost) in [
        (Key::message_id(), "[1, 2]", false),
        (Key::message_id(), "[1,2]", true),
        (Key::parts([first(), Key::message_id()]), "[1,2]", true),
        (first(), "[1,2]", false),
    ] {
        let service = service.clone().key(key);
        let logs = crate::support::Logs::listen();
        let moved = Record::new("m-2", body)
            .message_attribute(Delivery::IDENTITY_ATTRIBUTE, identity.clone());
        assert!(lab.failures(&service, batch([moved])).await.is_empty());
        assert_eq!(logs.text().contains("belongs to a different body"), is_lost);
    }
}
