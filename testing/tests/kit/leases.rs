//! Functions whose leases outlast their invocations.

use std::time::Duration;

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Claim, HandlerError, Idempotency, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Calls, Gap, Queue, Sandbox, Stream, TestError, sqs};
use serde_json::json;

use crate::boxed::RunBoxed as _;
use crate::shop::{first, fulfill, one_is_shipped, order, shop};

fn holding_for_an_hour(lab: &Sandbox) -> Result<Idempotency, TestError> {
    Ok(lab
        .idempotency()
        .min_lease(Duration::from_hours(1))
        .build()?)
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn the_retries_of_a_queue_outlast_a_long_lease() -> Result<(), TestError> {
    let wire = |lab: Sandbox| Ok(holding_for_an_hour(&lab)?.sqs(fulfill));
    first(usize::MAX, &shop().await?)
        .accept(Gap::NotSentAgain)
        .run_boxed(wire, [&order("o-1")], one_is_shipped)
        .await?;
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_message_meets_each_long_lease_only_once() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let provider = lab.fake::<Calls>();
        let pay = move |message: Message<u32>| {
            let provider = provider.clone();
            async move {
                let charge = async |key: String| provider.record_and_time_out_once("charge", key);
                message.step("charge", charge).await?;
                Ok::<_, HandlerError>(())
            }
        };
        let builder = lab.idempotency().claim(Claim::First).strict_steps();
        let idempotency = builder.min_lease(Duration::from_mins(15)).build()?;
        Ok(idempotency.sqs(pay).key_by(u32::to_string))
    };
    let is_charged_once = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().keys("charge"), 1);
        Ok(())
    };
    first(usize::MAX, &Sandbox::builder().start().await?)
        .run_boxed(wire, [&sqs::json(&1)], is_charged_once)
        .await?;
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn the_retries_of_a_stream_outlast_a_long_lease() -> Result<(), TestError> {
    let lab = shop().await?;
    let mut stream = Stream::kinesis("orders", lab.clock());
    stream.put("a", &1);
    let ship = async |_: Message<u32, KinesisRecord>| {
        Ok(Transaction::new().put("stock", json!({ "sku": "s-1", "quantity": 4 })))
    };
    let wire = |lab: Sandbox| Ok(holding_for_an_hour(&lab)?.kinesis(ship));
    first(usize::MAX, &lab)
        .accept(Gap::NotSentAgain)
        .run_stream_boxed(wire, &stream, one_is_shipped)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_takeover_waits_for_a_long_lease() -> Result<(), TestError> {
    let lab = shop().await?;
    let service = holding_for_an_hour(&lab)?.sqs(fulfill);
    lab.take_over();
    lab.deliver(&service, [&order("o-1")])
        .await
        .assert_all(Outcome::Completed);
    one_is_shipped(lab).await
}

#[tokio::test]
async fn a_takeover_waits_for_the_timeout_of_its_queue() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let handler = async |_: Message<u32>| Ok::<_, HandlerError>(());
    let service = lab.idempotency().build()?.sqs(handler);
    let (hour, before) = (Duration::from_hours(1), lab.now());
    let mut queue = Queue::new().visibility_timeout(hour).max_receive_count(2);
    queue.send([&sqs::json(&1)]);
    lab.take_over();
    queue.drain(&lab, &service).await;
    assert!(lab.now() >= before + hour);
    Ok(())
}
