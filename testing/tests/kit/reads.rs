//! Handlers that read several items.

use std::sync::Arc;

use aws_sdk_dynamodb::types::{AttributeValue, KeysAndAttributes};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use lambda_idempotency::{HandlerError, Message, Transaction};
use lambda_idempotency_testing::{Calls, Gap, Sandbox, TestError};
use tokio::sync::OnceCell;

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, fulfill, one_is_shipped, order, shop, wire};

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_handler_that_trusts_the_order_of_a_batch_read_fails() -> Result<(), TestError> {
    async fn ship(lab: Sandbox, mut message: Message<Order>) -> Result<Transaction, HandlerError> {
        let key = |sku: &str| [("sku".to_owned(), AttributeValue::S(sku.into()))].into();
        let keys = KeysAndAttributes::builder()
            .keys(key("s-1"))
            .keys(key("s-2"))
            .build()?;
        let read = lab.client().batch_get_item().request_items("stock", keys);
        let tables = Box::pin(read.send()).await?.responses.unwrap();
        let [first, _] = &tables["stock"][..] else {
            return Err("incomplete".into());
        };
        message.body.sku.clone_from(first["sku"].as_s().unwrap());
        fulfill(message).await
    }
    let wire = |lab: Sandbox| wire(&lab.clone(), move |message| ship(lab.clone(), message));
    let end = first(usize::MAX, &shop().await?)
        .run_boxed(wire, [&order("o-1")], one_is_shipped)
        .await;
    fails_with(end, "returns its items in another order");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn buffered_reads_that_no_one_polls_hold_up_no_other_request() -> Result<(), TestError> {
    async fn ship(lab: Sandbox, message: Message<Order>) -> Result<Transaction, HandlerError> {
        let read = || lab.client().scan().table_name("orders").send().boxed();
        let mut reads = stream::iter(0..10).map(|_| read()).buffered(4);
        while let Some(answer) = reads.next().await {
            answer?;
            read().await?;
        }
        fulfill(message).await
    }
    let wire = |lab: Sandbox| wire(&lab.clone(), move |message| ship(lab.clone(), message));
    let cases = first(1, &shop().await?)
        .accept(Gap::StaleReads)
        .accept(Gap::NoRace)
        .run_boxed(wire, [&order("o-1")], one_is_shipped)
        .await?;
    assert_eq!(cases.tried, 1);
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_cached_read_keeps_no_fault_from_the_requests_behind_it() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let settings = Arc::new(OnceCell::new());
        wire(&lab.clone(), move |message| {
            let (lab, settings) = (lab.clone(), Arc::clone(&settings));
            async move {
                let read = || lab.client().scan().table_name("orders").send().boxed();
                settings.get_or_try_init(read).await?;
                lab.fake::<Calls>()
                    .record_and_time_out_once("charge", "o-1")?;
                fulfill(message).await
            }
        })
    };
    let cases = first(usize::MAX, &shop().await?)
        .accept(Gap::StaleReads)
        .accept(Gap::NoRace)
        .run_boxed(wire, [&order("o-1")], one_is_shipped)
        .await?;
    assert!(!cases.to_string().contains("missed"), "{cases}");
    Ok(())
}
