//! Tests that are set up in an unusual or a wrong way.

use lambda_idempotency::{DynamoDbStore, Idempotency, Outcome};
use lambda_idempotency_testing::{Gap, Sandbox, TestError};
use lambda_runtime::service_fn;

use crate::boxed::RunBoxed as _;
use crate::shop::{fails_with, first, fulfill, one_is_shipped, order, shop, wire};

#[tokio::test]
#[should_panic = "no message was delivered"]
async fn no_outcome_is_that_of_all_messages_in_an_empty_batch() {
    let lab = shop().await.unwrap();
    let end = lab.deliver(&wire(&lab, fulfill).unwrap(), []).await;
    end.assert_all(Outcome::Completed);
}

#[tokio::test]
async fn a_test_may_add_the_table_of_records_itself() -> Result<(), TestError> {
    let lab = Sandbox::builder()
        .table("idempotency", ["id"])
        .start()
        .await?;
    let wire = |lab| wire(&lab, async |_| Ok(()));
    first(1, &lab)
        .accept(Gap::BlindInvariant)
        .run_boxed(wire, [&order("o-1")], async |_| Ok(()))
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_table_has_the_key_that_the_test_names() {
    for tables in [
        Sandbox::builder().table("stock", ["sku", "shelf", "bin"]),
        Sandbox::builder()
            .table("stock", ["sku"])
            .table("stock", ["sku", "shelf"]),
    ] {
        let error = tables.start().await.unwrap_err().to_string();
        assert!(error.contains("\"stock\" has the key"), "{error}");
    }
}

#[tokio::test]
async fn a_function_on_its_own_clock_is_told_so() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let builder = Idempotency::builder(DynamoDbStore::new(lab.client(), "idempotency"));
        Ok(builder.consumer("shop").build()?.sqs(fulfill))
    };
    let end = first(2, &shop().await?)
        .run_boxed(wire, [&order("o-1")], one_is_shipped)
        .await;
    fails_with(end, "clock and mode: build it from `sandbox.idempotency()`");
    let lab = shop().await?;
    let end = lab.deliver(&wire(lab.clone())?, [&order("o-1")]).await;
    assert!(
        format!("{end:?}").contains("`sandbox.idempotency()`"),
        "{end:?}"
    );
    Ok(())
}

#[tokio::test]
async fn a_request_that_the_router_rejects_is_named_as_the_cause() -> Result<(), TestError> {
    let router = async |_: http::Request<()>| http::Response::builder().status(404).body(());
    let wire = |_| Ok(service_fn(router));
    let end =
        first(1, &shop().await?)
            .run_requests_boxed(wire, [http::Request::new(())], async |_| Ok(()));
    fails_with(end.await, "Check the path");
    Ok(())
}

#[tokio::test]
async fn a_delivery_into_a_large_table_shows_only_its_own_records() -> Result<(), TestError> {
    let lab = shop().await?;
    let service = wire(&lab, async |_| Ok(()))?;
    let many: Vec<_> = (0..60).map(|id| order(&id.to_string())).collect();
    lab.deliver(&service, &many)
        .await
        .assert_all(Outcome::Completed);
    let text = format!("{:?}", lab.deliver(&service, [&order("last")]).await);
    assert_eq!(text.matches("record:").count(), 1);
    assert!(text.contains("id=shop#last"), "{text}");
    Ok(())
}
