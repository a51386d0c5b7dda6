//! The snippets of `docs/by-version.md`.

use aws_sdk_dynamodb::types::{AttributeValue, Put};
use lambda_idempotency::stream::{Change, Changed, DynamoDbRecord};
use lambda_idempotency::{
    Claim, Error, HandlerError, IdempotencyBuilder, Message, SqsService, Transaction, Write,
};
use lambda_idempotency_testing::{Sandbox, Stream, TestError, sqs};
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::support::{MINUTE, drain, number, scan};
use crate::types::{insertion, item};

type Product = Value;

async fn save(message: Message<Product>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put_if_newer("products", &message.body, "version"))
}

fn catalog(builder: IdempotencyBuilder) -> Result<SqsService<Product>, Error> {
    let idempotency = builder
        .consumer("catalog")
        .claim(Claim::ByVersion)
        .build()?;
    Ok(idempotency.sqs(save))
}

async fn start(aws: aws_config::SdkConfig) -> Result<(), lambda_runtime::Error> {
    lambda_runtime::run(catalog(IdempotencyBuilder::without_table(&aws))?).await
}

fn product(version: u32) -> Product {
    json!({ "id": "tea", "version": version })
}

#[tokio::test]
async fn the_newest_version_stays_under_every_fault() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("products", ["id"]).start().await?;
    let function = |sandbox: Sandbox| Ok(catalog(sandbox.idempotency())?);
    let invariant = async |sandbox: Sandbox| {
        assert_eq!(sandbox.items::<Value>("products").await?, [product(2)]);
        Ok(())
    };
    let messages = [sqs::json(&product(2)), sqs::json(&product(1))];
    sandbox
        .under_every_fault(function, &messages, invariant)
        .await?;
    Ok(())
}

pub async fn copy(message: Changed<IgnoredAny>) -> Result<Transaction, HandlerError> {
    let record = message.source();
    let number = record.sequence_number().ok_or("no sequence number")?;
    let version = AttributeValue::S(format!("{number:0>40}"));
    let put = Put::builder().table_name("products");
    let put = match record.new_image() {
        Some(item) => put.set_item(Some(item)),
        None => {
            let id = record.old_image().and_then(|mut old| old.remove("id"));
            let put = put.item("id", id.ok_or("no id")?);
            put.item("deleted", AttributeValue::Bool(true))
        }
    };
    let put = put
        .item("stream_version", version.clone())
        .condition_expression("attribute_not_exists(stream_version) OR stream_version < :new")
        .expression_attribute_values(":new", version);
    Ok(Transaction::new().write(Write::from(put.build()?).stale_if_condition_fails()))
}

#[tokio::test]
async fn the_copy_follows_a_removal_and_a_new_start_of_the_item() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("products", ["id"]).start().await?;
    let builder = sandbox.idempotency().claim(Claim::ByVersion);
    let service = builder.build()?.dynamodb_stream(copy);
    // Delivers an event, and returns the copy's own version and its mark.
    let deliver = async |event: &Value| {
        let context = sqs::context(sandbox.now() + std::time::Duration::from_secs(30));
        let event: lambda_idempotency::stream::StreamEvent =
            serde_json::from_str(&event.to_string())?;
        service.process(event, &context).await?;
        let item = &sandbox.items::<Value>("products").await?[0];
        Ok::<_, TestError>(json!([item["version"], item["deleted"]]))
    };

    let mut stream = Stream::dynamodb("source", sandbox.clock()).batch_size(1);
    stream.put("tea", &product(1));
    stream.put("tea", &product(2));
    stream.delete("tea");
    stream.put("tea", &product(1));
    let copies = [
        json!([1, null]),
        json!([2, null]),
        json!([null, true]),
        json!([1, null]),
    ];
    // The kit's sequence numbers have one length. Sorted as they are, these would lose changes.
    let numbers = [21, 22, 30, 40].into_iter().zip(["9", "8", "7", "6"]);
    let mut events = Vec::new();
    for (expected, (length, digit)) in copies.into_iter().zip(numbers) {
        let batch = stream.next_batch().unwrap();
        stream.finish(&batch, Some(&Value::Null));
        let mut event = batch.event().clone();
        event["Records"][0]["dynamodb"]["SequenceNumber"] = json!(digit.repeat(length));
        assert_eq!(deliver(&event).await?, expected);
        for earlier in &events {
            assert_eq!(deliver(earlier).await?, expected);
        }
        events.push(event);
    }
    Ok(())
}

#[tokio::test]
async fn the_copy_keeps_every_type_and_digit() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("products", ["id"]).start().await?;
    let builder = sandbox.idempotency().claim(Claim::ByVersion);
    let service = builder.build()?.dynamodb_stream(copy);
    let long = "12345678901234567890.123456789012345678";
    let values = json!({
        "strings": { "SS": ["a"] }, "numbers": { "NS": [long] }, "blobs": { "BS": ["/wA="] },
        "number": { "N": long }, "blob": { "B": "/wA=" }, "flag": { "BOOL": false },
        "null": { "NULL": true }, "empty": { "L": [{ "S": "" }, { "B": "" }, { "M": {} }] },
    });
    let mut attributes = values.clone();
    attributes["nested"] = json!({ "L": [{ "M": values }] });
    let context = sqs::context(sandbox.now() + std::time::Duration::from_secs(30));
    service.process(insertion(&attributes)?, &context).await?;

    let scan = sandbox.client().scan().table_name("products");
    attributes["stream_version"] = json!({ "S": format!("{:0>40}", 100) });
    assert_eq!(scan.send().await?.items(), [item(&attributes)]);
    Ok(())
}

#[tokio::test]
async fn the_copy_holds_under_every_fault() -> Result<(), TestError> {
    #[derive(serde::Serialize)]
    struct Tagged {
        #[serde(with = "serde_dynamo::string_set")]
        tags: [&'static str; 1],
    }

    let sandbox = Sandbox::builder().table("products", ["id"]).start().await?;
    let mut stream = Stream::dynamodb("source", sandbox.clock());
    stream.put("tea", &Tagged { tags: ["old"] });
    stream.delete("tea");
    stream.put("tea", &Tagged { tags: ["new"] });
    let function = |sandbox: Sandbox| {
        let builder = sandbox.idempotency().claim(Claim::ByVersion);
        Ok(builder.build()?.dynamodb_stream(copy))
    };
    let is_newest = async |sandbox: Sandbox| {
        let scan = sandbox.client().scan().table_name("products");
        let copy = scan.send().await?.items.unwrap_or_default().remove(0);
        assert_eq!(copy["tags"], AttributeValue::Ss(vec!["new".to_owned()]));
        assert!(!copy.contains_key("deleted"));
        Ok(())
    };
    sandbox
        .stream_under_every_fault(function, &stream, is_newest)
        .await?;
    Ok(())
}

/// Copies a product like `copy`, with its version in this attribute.
async fn copy_with(attribute: &str, message: Changed<Value>) -> Result<Transaction, HandlerError> {
    let number = message.source().sequence_number().ok_or("no number")?;
    let version = format!("{number:0>40}");
    let Change::Insert(mut product) = message.body else {
        return Err("the test only inserts".into());
    };
    product[attribute] = version.into();
    Ok(Transaction::new().put_if_newer("products", product, attribute))
}

#[tokio::test]
async fn the_old_stream_has_to_end_before_the_new_attribute_is_deployed() -> Result<(), TestError> {
    for (reads_the_old_stream_with, copied) in [("stream_version_2", 1), ("stream_version", 2)] {
        let sandbox = Sandbox::builder().table("products", ["id"]).start().await?;
        let idempotency = sandbox.idempotency().claim(Claim::ByVersion).build()?;
        let function =
            |attribute| idempotency.dynamodb_stream(move |one| copy_with(attribute, one));
        // The old stream has reached higher sequence numbers than the new one.
        let mut old = Stream::dynamodb("old", sandbox.clock());
        old.put("coffee", &product(1));
        old.put("tea", &product(1));
        let mut new = Stream::dynamodb("new", sandbox.clock());
        new.put("tea", &product(2));

        drain(&sandbox, &mut old, &function(reads_the_old_stream_with)).await;
        drain(&sandbox, &mut new, &function("stream_version_2")).await;

        let tea = &scan(&sandbox, "products").await?[1];
        assert_eq!(tea["version"], number(copied));
    }
    Ok(())
}

#[tokio::test]
async fn a_parked_change_is_reprocessed_before_the_stream_is_replaced() -> Result<(), TestError> {
    for (is_reprocessed_first, copied) in [(true, 2), (false, 1)] {
        let tables = Sandbox::builder().table("products", ["id"]);
        let sandbox = tables.table("parked", ["id"]).start().await?;
        let idempotency = sandbox.idempotency().build()?;
        // The old stream has reached higher sequence numbers than the new one.
        let mut old = Stream::dynamodb("old", sandbox.clock());
        old.put("coffee", &product(1));
        old.put("tea", &product(1));
        let broken = async |_: Changed<Value>| Err::<(), _>(HandlerError::permanent("a bug"));
        let broken = idempotency.dynamodb_stream(broken).park_permanent("parked");
        drain(&sandbox, &mut old, &broken).await;
        let reprocess = async |attribute| {
            for item in scan(&sandbox, "parked").await? {
                let [key, payload] =
                    ["redrive_key", "payload"].map(|name| item[name].as_s().unwrap());
                let change = Change::from_parked(payload)?;
                let record = DynamoDbRecord::from_parked(&item)?;
                let work =
                    |attempt| copy_with(attribute, Message::for_attempt(change, record, attempt));
                idempotency
                    .run(key, payload, sandbox.now() + MINUTE, work)
                    .await?;
            }
            Ok::<_, TestError>(())
        };

        if is_reprocessed_first {
            reprocess("stream_version").await?;
        }
        let mut new = Stream::dynamodb("new", sandbox.clock());
        new.put("tea", &product(2));
        let service = idempotency.dynamodb_stream(|change| copy_with("stream_version_2", change));
        drain(&sandbox, &mut new, &service).await;
        if !is_reprocessed_first {
            reprocess("stream_version_2").await?;
        }

        let tea = &scan(&sandbox, "products").await?[1];
        assert_eq!(tea["version"], number(copied));
    }
    Ok(())
}
