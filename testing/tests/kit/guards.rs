//! Functions whose failed conditions end in another way than a retry: a stream continues without
//! its record, or the first transaction is committed after its alternative.

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Message, Transaction, Update};
use lambda_idempotency_testing::{Gap, Sandbox, Stream, TestError, sqs};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;
use crate::shop::first;

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_stream_is_drained_although_a_tied_record_is_skipped() -> Result<(), TestError> {
    let lab = Sandbox::builder().table("items", ["id"]).start().await?;
    let mut stream = Stream::kinesis("orders", lab.clock());
    for (version, phase) in [(1, "open"), (1, "paid"), (2, "sent")] {
        stream.put(
            "a",
            &json!({ "id": "a", "version": version, "phase": phase }),
        );
    }
    let store = async |message: Message<Value, KinesisRecord>| {
        Ok(Transaction::new().put_if_newer("items", message.body, "version"))
    };
    let wire = |lab: Sandbox| Ok(lab.idempotency().build()?.kinesis(store));
    let is_sent = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("items").await?[0]["phase"], "sent");
        Ok(())
    };
    let cases = first(60, &lab)
        .accept(Gap::NotSentAgain)
        .run_stream_boxed(wire, &stream, is_sent);
    cases.await?;
    Ok(())
}

#[tokio::test]
async fn a_correction_in_a_stream_is_saved_whatever_fails() -> Result<(), TestError> {
    let lab = Sandbox::builder().table("items", ["id"]).start().await?;
    let mut stream = Stream::kinesis("sales", lab.clock());
    for amount in [100, 110] {
        stream.put("a", &json!({ "id": "a", "amount": amount }));
    }
    let add = async |message: Message<Value, KinesisRecord>| {
        let total = Update::of("items").key("id", "total").add("amount :amount");
        Ok(Transaction::new().write(total.value(":amount", &message.body["amount"])))
    };
    let wire = |lab: Sandbox| {
        let service = lab.idempotency().build()?.kinesis(add);
        Ok(service.key_by(|_| "a".to_owned()))
    };
    let is_saved = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("items").await?[0]["amount"], 100);
        let records = lab.records().await?;
        let mut results = records
            .iter()
            .filter_map(|record| record.get("data")?.as_s().ok());
        assert!(results.any(|result| result.contains(r#"\"amount\":110"#)));
        Ok(())
    };
    let cases = lab.every_fault().in_order().accept(Gap::NotSentAgain);
    cases.run_stream_boxed(wire, &stream, is_saved).await?;
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn an_update_or_else_a_put_counts_each_message() -> Result<(), TestError> {
    let lab = Sandbox::builder().table("items", ["id"]).start().await?;
    let count = async |_: Message<u32>| {
        let update = Update::of("items").key("id", "page").add("hits :one");
        let update = update.value(":one", 1).when("attribute_exists(id)");
        let create = Transaction::new().put("items", json!({ "id": "page", "hits": 1 }));
        Ok(Transaction::new().write(update).or_else(create))
    };
    let wire = |lab: Sandbox| Ok(lab.idempotency().build()?.sqs(count));
    let is_two = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("items").await?[0]["hits"], 2);
        Ok(())
    };
    let messages = [sqs::json(&1), sqs::json(&2)];
    first(100, &lab)
        .accept(Gap::NotSentAgain)
        .run_boxed(wire, &messages, is_two)
        .await?;
    Ok(())
}
