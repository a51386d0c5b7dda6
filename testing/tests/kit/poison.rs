//! A message that is never done takes no case from its neighbors.

use std::time::Duration;

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{HandlerError, Key, Message, Transaction, Update};
use lambda_idempotency_testing::{Calls, Gap, Mode, Sandbox, Stream, TestError, sqs};
use lambda_runtime::{LambdaEvent, service_fn};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, fulfill, gaps_of, left, order, shop};

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn each_healthy_message_gets_a_receive_for_each_fault() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().strict_steps().build()?;
        let pay = move |message: Message<Order>| {
            let provider = lab.fake::<Calls>();
            async move {
                let charge = async |key: String| provider.record_and_time_out_once(&key, "");
                message.step("charge", charge).await?;
                fulfill(message).await
            }
        };
        Ok(idempotency.sqs(pay).key(Key::body("/order_id")?))
    };
    // Each timeout costs the rest of the group a receive, so the last order needs all five.
    let mut all = Vec::from(["o-1", "o-2", "o-3", "o-4"].map(|id| order(id).fifo("a")));
    all.push(sqs::text("poison").fifo("b"));
    let are_shipped = async |lab: Sandbox| {
        assert_eq!(left(&lab).await?, 1);
        Ok(())
    };
    let cases = first(2, &shop().await?)
        .accept(Gap::NotDone)
        .modes([Mode::ClaimFirst]);
    cases.run_boxed(wire, &all, are_shipped).await.map(drop)
}

#[tokio::test]
async fn the_other_records_of_a_stream_still_come_as_late_duplicates() -> Result<(), TestError> {
    let count = async |lab: Sandbox, event: LambdaEvent<Value>| {
        if event.payload["Records"][0]["kinesis"]["partitionKey"] == "poison" {
            return Err(TestError::from("poison"));
        }
        // The mistake: a duplicate can come later than this.
        let idempotency = lab.idempotency().retention(Duration::from_hours(1));
        let add = Update::of("counts").key("id", "a").add("n :one");
        let add = Transaction::new().write(add.value(":one", 1));
        let work = async |_| Ok::<_, HandlerError>(add);
        let deadline = event.context.deadline();
        idempotency.build()?.run("a", &(), deadline, work).await?;
        Ok(())
    };
    let wire = |lab: Sandbox| Ok(service_fn(move |event| count(lab.clone(), event)));
    let is_counted_once = async |lab: Sandbox| {
        let counts = lab.items::<Value>("counts").await?;
        assert_eq!(counts, [json!({ "id": "a", "n": 1 })]);
        Ok(())
    };
    let lab = Sandbox::builder().table("counts", ["id"]);
    let lab = lab.timeout(Duration::from_mins(15)).start().await?;
    let mut blocked = Stream::kinesis("numbers", lab.clock()).batch_size(1);
    let mut discarding = blocked.clone().max_retry_attempts(0);
    for (stream, keys) in [
        (&mut blocked, ["a", "poison"]),
        (&mut discarding, ["poison", "a"]),
    ] {
        for key in keys {
            stream.put(key, &1);
        }
        let end = first(0, &lab).run_stream_boxed(wire, stream, is_counted_once);
        fails_with(
            end.await,
            "held until the test kit delivered a late duplicate",
        );
    }
    Ok(())
}

#[tokio::test]
async fn second_sendings_behind_a_blocked_record_are_named() -> Result<(), TestError> {
    let lab = shop().await?;
    let mut stream = Stream::kinesis("numbers", lab.clock());
    stream.put("a", &1);
    stream.put("a", "poison");
    let handler = async |_: Message<u32, KinesisRecord>| Ok(());
    let wire = |lab: Sandbox| Ok(lab.idempotency().build()?.kinesis(handler));
    let cases = first(0, &lab).run_stream_boxed(wire, &stream, async |_| Ok(()));
    let gaps = gaps_of(cases.await);
    assert!(gaps.contains("always fails blocks that shard"), "{gaps}");
    Ok(())
}
