//! The snippets of `docs/by-version.md`.

use lambda_idempotency::stream::{Change, Changed};
use lambda_idempotency::{
    Claim, Error, HandlerError, IdempotencyBuilder, Message, SqsService, Transaction,
};
use lambda_idempotency_testing::{Sandbox, Stream, TestError, sqs};
use serde_json::{Value, json};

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
    let cases = sandbox
        .under_every_fault(function, &messages, invariant)
        .await?;
    assert!(cases.gaps().is_empty(), "{cases}");
    Ok(())
}

async fn copy(message: Changed<Product>) -> Result<Transaction, HandlerError> {
    let number = message.source().sequence_number();
    let version = format!("{:0>40}", number.ok_or("no sequence number")?);
    let mut item = match message.body {
        Change::Insert(new) | Change::Modify { new, .. } => new,
        Change::Remove(old) => json!({ "id": old["id"], "deleted": true }),
    };
    item["stream_version"] = json!(version);
    Ok(Transaction::new().put_if_newer("products", item, "stream_version"))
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
