//! The keys of "Choose a key" in `docs/streams.md`, and those of tombstones in the rustdoc of `kafka`.

use lambda_idempotency::stream::{Change, KafkaRecord, StreamEvent};
use lambda_idempotency::{HandlerError, Message, Transaction};
use lambda_idempotency_testing::{Sandbox, Stream, TestError};
use serde_json::{Value, json};

use super::{Sale, add_to_total, drain, follow, revenue, sale, sandbox};

#[tokio::test]
async fn the_id_of_an_item_parks_its_later_changes_and_its_deletion() -> Result<(), TestError> {
    fn sale_id(change: &Change<Sale>) -> String {
        let (Change::Insert(sale) | Change::Modify { new: sale, .. } | Change::Remove(sale)) =
            change;
        sale.sale_id.clone()
    }

    for (has_default_key, expected) in [(false, 45), (true, 30)] {
        let sandbox = sandbox().await?;
        let mut stream = Stream::dynamodb("sales", sandbox.clock());
        stream.put("s-1", &sale("s-1", 40));
        stream.put("s-1", &sale("s-1", 30));
        stream.put("s-2", &sale("s-2", 5));
        stream.delete("s-2");
        let service = sandbox.idempotency().build()?.dynamodb_stream(follow);
        let service = match has_default_key {
            true => service,
            false => service.key_by(sale_id).park_permanent("parked"),
        };
        drain(&sandbox, stream, &service).await;
        assert_eq!(revenue(&sandbox).await?, expected);
    }
    Ok(())
}

/// A Kafka record with its header `id`.
struct Profile {
    id: String,
    kafka_key: String,
    name: Option<String>,
}

fn decode(record: &KafkaRecord) -> Result<Profile, HandlerError> {
    let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap_or_default().to_vec());
    Ok(Profile {
        id: text(record.header("id"))?,
        kafka_key: text(record.key())?,
        name: record.value().map(serde_json::from_slice).transpose()?,
    })
}

async fn mirror(message: Message<Profile, KafkaRecord>) -> Result<Transaction, HandlerError> {
    let profile = message.body;
    let id = profile.kafka_key;
    Ok(match profile.name {
        Some(name) => Transaction::new().put("profiles", json!({ "id": id, "name": name })),
        None => Transaction::new().delete("profiles", json!({ "id": id })),
    })
}

/// Delivers records of one Kafka key, each as its id and its value, and returns the stored names.
async fn mirrored(
    records: &[(&str, Option<&str>)],
    key: Option<fn(&Profile) -> String>,
) -> Result<Vec<Value>, TestError> {
    let sandbox = Sandbox::builder()
        .table("profiles", ["id"])
        .table("parked", ["id"])
        .start()
        .await?;
    let mut stream = Stream::kafka("profiles", sandbox.clock()).max_retry_attempts(0);
    for (_, name) in records {
        match name {
            Some(name) => stream.put("ana", name),
            None => stream.delete("ana"),
        };
    }
    let service = sandbox.idempotency().build()?.kafka_with(decode, mirror);
    let service = match key {
        Some(key) => service.key_by(key).park_permanent("parked"),
        None => service,
    };
    let function = async |mut event: Value, context| {
        let delivered = event["records"]["profiles-0"].as_array_mut().unwrap();
        for (record, (id, _)) in delivered.iter_mut().zip(records) {
            record["headers"] = json!([{ "id": id.as_bytes() }]);
        }
        let event: StreamEvent = serde_json::from_str(&event.to_string())?;
        let response = service.process(event, &context).await?;
        Ok::<_, TestError>(serde_json::to_value(response)?)
    };
    stream.drain(&sandbox, function).await;
    assert!(stream.discarded().is_empty());
    let profiles = sandbox.items::<Value>("profiles").await?;
    Ok(profiles.iter().map(|one| one["name"].clone()).collect())
}

#[tokio::test]
async fn a_second_tombstone_needs_its_own_id() -> Result<(), TestError> {
    let by_header = |profile: &Profile| profile.id.clone();
    let by_kafka_key = |profile: &Profile| match profile.name {
        Some(_) => profile.id.clone(),
        None => profile.kafka_key.clone(),
    };
    let mut records = vec![
        ("1", Some("Ana")),
        ("2", None),
        ("3", Some("Anna")),
        ("4", None),
    ];
    assert_eq!(mirrored(&records, Some(by_kafka_key)).await?, ["Anna"]);
    assert!(mirrored(&records, Some(by_header)).await?.is_empty());
    assert!(mirrored(&records, None).await?.is_empty());

    // The producer repeats a value after its deletion.
    records.push(("3", Some("Anna")));
    assert!(mirrored(&records, Some(by_header)).await?.is_empty());
    assert_eq!(mirrored(&records, None).await?, ["Anna"]);
    Ok(())
}

#[tokio::test]
async fn ignored_tombstones_can_share_a_constant_key() -> Result<(), TestError> {
    let count = async |message: Message<Option<Sale>, KafkaRecord>| {
        let add = |sale: &Sale| add_to_total(&sale.shop, sale.amount);
        Ok(message.body.iter().map(add).collect::<Transaction>())
    };
    let key = |sale: &Option<Sale>| match sale {
        Some(sale) => sale.sale_id.clone(),
        None => "tombstone".to_owned(),
    };
    let sandbox = sandbox().await?;
    let mut stream = Stream::kafka("sales", sandbox.clock()).max_retry_attempts(0);
    for (id, amount) in [("s-1", 40), ("s-2", 2), ("s-1", 40)] {
        stream.put(id, &sale(id, amount));
        stream.delete(id);
    }
    let service = sandbox
        .idempotency()
        .build()?
        .kafka(count)
        .key_by(key)
        .park_permanent("parked");
    crate::support::drain(&sandbox, &mut stream, &service).await;
    assert!(stream.discarded().is_empty());
    assert_eq!(revenue(&sandbox).await?, 42);
    Ok(())
}
