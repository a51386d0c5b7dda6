//! Compares the command's ids with those that the library writes into a table.

use std::time::Duration;

use fastrand::Rng;
use lambda_idempotency::{Message, Outcome};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};

use super::RecordId;

const CONSUMER: &str = "orders";
const MARKERS: [&str; 12] = [
    "#", "%", "%off", "%run", "%run#", "#%run#", "%http#", "sha256:", "#sha256:", "#redrive",
    "redrive", "é",
];

/// Joins some markers. Every third key has about the length from which its ids are hashed.
fn random_key(rng: &mut Rng) -> String {
    let mut parts = Vec::from_iter((0..rng.u8(1..=3)).filter_map(|_| rng.choice(MARKERS)));
    let filler = "k".repeat(rng.usize(1_000..1_022) - parts.concat().len());
    if rng.u8(..3) == 0 {
        parts.insert(rng.usize(..=parts.len()), &filler);
    }
    parts.concat()
}

/// Deletes the table's only record, and returns its id.
async fn take_id(sandbox: &Sandbox) -> Result<RecordId, TestError> {
    let records = sandbox.records().await?;
    assert_eq!(records.len(), 1);
    let id = &records[0]["id"];
    let delete = sandbox.client().delete_item().table_name("records");
    delete.key("id", id.clone()).send().await?;
    Ok(RecordId::parse(id.as_s().unwrap()))
}

#[tokio::test]
async fn related_ids_are_those_that_the_library_writes() -> Result<(), TestError> {
    let sandbox = Sandbox::builder()
        .records_table("records")
        .start_embedded()
        .await?;
    let idempotency = sandbox.idempotency().consumer(CONSUMER).build()?;
    let service = idempotency.sqs(async |_: Message<String>| Ok(()));
    let service = service.key_by(String::clone);
    let written_by_run = async |mut key: String| {
        // Nothing is parked here. The library leaves this suffix out of the id.
        if key.ends_with("#redrive") {
            key += "#unmarked";
        }
        let deadline = sandbox.now() + Duration::from_secs(30);
        idempotency
            .run(key, &(), deadline, async |_| Ok(()))
            .await?;
        take_id(&sandbox).await
    };
    let mut rng = Rng::with_seed(1);
    for _ in 0..300 {
        let key = random_key(&mut rng);
        let delivered = sandbox.deliver(&service, [&sqs::json(&key)]).await;
        delivered.assert_all(Outcome::Completed);
        let message = take_id(&sandbox).await?;
        let run = written_by_run(key.clone()).await?;
        let reprocessing = written_by_run(format!("{key}#redrive")).await?;

        // The key itself leads to each id, and back.
        let typed = RecordId::for_message(CONSUMER, &key);
        let its_run = typed.run().unwrap();
        let its_reprocessing = typed.reprocessing().unwrap();
        assert_eq!(
            [&typed, &its_run, &its_reprocessing],
            [&message, &run, &reprocessing]
        );
        assert_eq!(its_run.message().unwrap(), message);
        assert_eq!(its_reprocessing.parked().unwrap(), message);
        assert_eq!(its_run.may_reprocess(), key.ends_with("#redrive"), "{key}");

        // So does a stored id, unless it hides a key that is needed.
        assert!(
            message.is_message() && run.is_run() && reprocessing.may_reprocess(),
            "{key}"
        );
        assert_eq!(
            message.hides_key(),
            message.stored_key() != Some(&key),
            "{key}"
        );
        assert_eq!(message.run().unwrap(), run);
        if run.hides_key() == message.hides_key() {
            assert_eq!(run.message().unwrap(), message);
        }
        let unless_hidden =
            |from: &RecordId, to: &RecordId| (!from.hides_key()).then(|| to.clone());
        assert_eq!(
            message.reprocessing(),
            unless_hidden(&message, &reprocessing)
        );
        assert_eq!(
            reprocessing.parked(),
            unless_hidden(&reprocessing, &message)
        );
    }
    Ok(())
}

#[test]
fn a_foreign_id_and_that_of_a_request_have_no_related_ids() {
    for text in ["", "p-1", "sha256:1d", "api#%http#a#%run#b#redrive"] {
        let id = RecordId::parse(text);
        assert_eq!(id.as_str(), text);
        let related = [id.run(), id.message(), id.reprocessing(), id.parked()];
        assert_eq!(related, [None, None, None, None], "{text}");
    }
}

#[test]
fn only_the_id_of_a_saved_stream_record_is_skipped() {
    let hash = "0a".repeat(32);
    assert!(RecordId::parse(&format!("c#%run#skipped#{hash}")).is_skipped());
    assert!(!RecordId::parse(&format!("c#skipped#{hash}")).is_skipped());
    assert!(!RecordId::parse("c#%run#skipped#o-1").is_skipped());
}
