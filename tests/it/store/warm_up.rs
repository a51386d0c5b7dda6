//! Reaching the store before the first message.

use crate::support::{Fault, Lab};
use lambda_idempotency::ErrorKind;

#[tokio::test]
async fn warm_up_is_one_read_and_changes_nothing() {
    let lab = Lab::new().await;
    lab.idempotency().warm_up().await.unwrap();
    assert_eq!(lab.wire.take_operations(), ["GetItem"]);
    assert_eq!(lab.count(&lab.tables.records).await, 0);
}

#[tokio::test]
async fn a_missing_table_is_named() {
    let lab = Lab::new().await;
    let store = lambda_idempotency::DynamoDbStore::new(lab.client.clone(), "not-there");
    let idempotency = lab.builder_on(store).build().unwrap();
    let error = idempotency.warm_up().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Store);
    // `{}`, as in the documentation's example.
    let told = error.to_string();
    for part in ["not-there", "ResourceNotFoundException", "Region"] {
        assert!(told.contains(part), "{told}");
    }
}

#[tokio::test]
async fn a_silent_store_is_tried_once() {
    let lab = Lab::new().await;
    lab.wire.always("GetItem", Fault::Refused);
    let idempotency = lab.idempotency();
    assert_eq!(
        idempotency.warm_up().await.unwrap_err().kind(),
        ErrorKind::Store
    );
    assert_eq!(lab.wire.take_operations(), ["GetItem"]);
}
