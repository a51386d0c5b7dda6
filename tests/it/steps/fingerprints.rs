//! Only the same whole body continues the steps of an unfinished record.
//!
//! A service `without_fingerprint` writes the records of stored format 3, and compares as the
//! versions of that format do. So it stands for the function before an upgrade, or after a rollback.

use lambda_idempotency::{Claim, Envelope, HandlerError, Message, SqsService};
use lambda_idempotency_testing::{Calls, TestError, sqs};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::keys::fingerprints::defaults::End::{Completed, Duplicate, Mismatch};
use crate::keys::fingerprints::defaults::{Payment, Shop, body, count, event, payment};

/// Returns a service that charges in a step, and then fails unless it `completes`.
fn charging<B: DeserializeOwned + Send + Sync + 'static>(
    shop: &Shop,
    completes: bool,
) -> SqsService<B> {
    let calls = shop.sandbox.fake::<Calls>();
    let handler = move |message: Message<B>| {
        let calls = calls.clone();
        async move {
            let charge = async |key| {
                calls.record("charge", key);
                Ok::<_, HandlerError>(())
            };
            message.step("charge", charge).await?;
            match completes {
                true => count(message).await,
                false => Err("no stock".into()),
            }
        }
    };
    let idempotency = shop.builder().strict_steps().build().unwrap();
    shop.keyed(idempotency.sqs(handler))
        .envelope(Envelope::Detect)
}

fn in_format<B>(service: SqsService<B>, format: u8) -> SqsService<B> {
    match format {
        3 => service.without_fingerprint(),
        _ => service,
    }
}

#[tokio::test]
async fn another_timestamp_does_not_continue_them_in_any_order_of_versions() -> Result<(), TestError>
{
    for formats in [[4, 4, 4], [3, 4, 4], [4, 3, 3], [3, 4, 3], [4, 3, 4]] {
        let shop = Shop::new(Claim::First, false).await?;
        for format in &formats[..2] {
            let failing = in_format(charging::<Payment>(&shop, false), *format);
            let error = shop.error(&failing, payment(40, 1)).await;
            assert!(error.contains("no stock"), "{formats:?}: {error}");
        }
        let service = in_format(charging::<Payment>(&shop, true), formats[2]);
        let error = shop.error(&service, payment(40, 2)).await;
        // Under the default comparison, that method would end the comparison for every used key.
        let advice = ["`fingerprint_at`", "Let that first payload finish"];
        let expected = [formats[2] == 3, formats[2] == 4];
        assert_eq!(advice.map(|it| error.contains(it)), expected, "{error}");
        let respelled = sqs::text(r#"{ "sent_at": 1.0, "id": "p-1", "amount": 40 }"#);
        let ends = shop
            .ends(&service, [payment(50, 1), respelled, payment(40, 2)])
            .await;
        assert_eq!(ends, [Mismatch, Completed, Duplicate], "{formats:?}");
        assert_eq!(shop.sandbox.fake::<Calls>().count("charge"), 1);
    }
    Ok(())
}

#[tokio::test]
async fn a_deployment_that_changes_the_type_continues_them() -> Result<(), TestError> {
    let shop = Shop::new(Claim::First, false).await?;
    shop.error(&charging::<Payment>(&shop, false), payment(40, 1))
        .await;
    let ends = shop
        .ends(
            &charging::<Value>(&shop, true),
            [payment(40, 1), payment(50, 1)],
        )
        .await;
    assert_eq!(ends, [Completed, Mismatch]);
    assert_eq!(shop.sandbox.fake::<Calls>().count("charge"), 1);
    Ok(())
}

#[tokio::test]
async fn another_detail_type_does_not_continue_them() -> Result<(), TestError> {
    let shop = Shop::new(Claim::First, false).await?;
    let [capture, refund] = ["Captured", "Refunded"].map(|kind| event(kind, body(40, 1)));
    shop.error(&charging::<Payment>(&shop, false), capture.clone())
        .await;
    let ends = shop
        .ends(&charging::<Payment>(&shop, true), [refund, capture])
        .await;
    assert_eq!(ends, [Mismatch, Completed]);
    Ok(())
}
