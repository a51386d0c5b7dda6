//! The expiration of a record.

use std::time::Duration;

use lambda_idempotency::{HandlerError, Key, Message, Retention};
use serde_json::Value;

use crate::support::{Bank, Lab, Record, batch};

// Reported in: ts#2298
#[tokio::test]
async fn the_expiration_is_in_whole_seconds_at_the_claim_and_at_the_commit() {
    let lab = Lab::claiming_first().await;
    lab.clock.advance(Duration::from_millis(123));
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    lab.process(&service, batch([Record::payment("m-1", "p-1")]))
        .await
        .unwrap();
    let claim = &lab.wire.take_sent()[0].body["Item"];
    let record = lab.record("m-1").await.unwrap();
    for number in [
        claim["expiration"]["N"].as_str().unwrap(),
        claim["in_progress_expiration"]["N"].as_str().unwrap(),
        record["expiration"].as_n().unwrap(),
    ] {
        assert!(number.bytes().all(|byte| byte.is_ascii_digit()), "{number}");
    }
}

fn day(seconds: u64) -> u64 {
    seconds / (24 * 60 * 60)
}

// Reported in: chiradeep/dyndb-mutex PR#14 (#13)
#[tokio::test]
async fn the_expiration_is_in_seconds_and_starts_again_with_the_commit() {
    let lab = Lab::new().await;
    let clock = lab.clock.clone();
    let started = clock.seconds();
    let service = lab.idempotency().sqs(move |_: Message<Value>| {
        clock.advance(Duration::from_secs(5));
        async { Ok::<(), HandlerError>(()) }
    });
    lab.process(&service, batch([Record::new("m-1", "{}")]))
        .await
        .unwrap();
    let retention = 60 * 24 * 60 * 60;
    if !lab.runs_before_it_claims() {
        let claim = &lab.wire.take_sent()[0].body["Item"]["expiration"]["N"];
        assert_eq!(claim, &(started + retention).to_string());
    }
    let record = lab.record("m-1").await.unwrap();
    let expiration: u64 = record["expiration"].as_n().unwrap().parse().unwrap();
    assert_eq!(expiration, started + 5 + retention);
    // In milliseconds it would be in the year 58,000.
    assert_eq!(day(expiration) - day(started), 60);

    lab.take_reports();
    // It ends in the second after its last one, however late DynamoDB deletes it.
    for (passed, outcome) in [(retention, "m-1 duplicate"), (1, "m-1 completed")] {
        lab.clock.advance(Duration::from_secs(passed));
        // The handler takes time, and does not run for a duplicate that was received before.
        let again = Record::new("m-1", "{}").attribute("ApproximateReceiveCount", "2");
        lab.process(&service, batch([again])).await.unwrap();
        assert_eq!(lab.take_outcomes(), [outcome]);
    }
}

#[tokio::test]
async fn a_fifo_copy_on_day_41_and_an_outbox_s_copy_on_day_55_are_duplicates() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let service = service.key(Key::body("/id").unwrap());
    for (days, id) in [(0, "first"), (41, "redriven"), (14, "of the outbox")] {
        lab.clock.advance(Duration::from_hours(days * 24));
        let copy = batch([Record::payment(id, "p-1").in_group("g")]);
        assert!(lab.failures(&service, copy).await.is_empty());
        let outcome = if days == 0 { "completed" } else { "duplicate" };
        assert_eq!(lab.take_outcomes(), [format!("{id} {outcome}")]);
    }
}

#[tokio::test]
async fn a_record_with_a_short_retention_does_not_expire_before_its_claim_ends() {
    let lab = Lab::claiming_first().await;
    lab.clock.advance(Duration::from_millis(123));
    let builder = lab.builder().retention(Retention::hours(1));
    let idempotency = builder.min_lease(Duration::from_hours(1));
    lab.pay(&idempotency.build().unwrap()).await.unwrap();
    let claim = &lab.wire.take_sent()[0].body["Item"];
    let number = |name: &str| claim[name]["N"].as_str().unwrap().parse::<u64>().unwrap();
    assert!(number("expiration") * 1_000 >= number("in_progress_expiration"));
}
