//! The constructors of `Snapshot` that send no request, as its rustdoc shows them.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{Snapshot, SnapshotError, Transaction};
use lambda_idempotency_testing::TestError;
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Deserialize, Serialize)]
struct Account {
    balance: u64,
}

#[derive(Deserialize, Serialize)]
#[serde(tag = "state")]
enum Order {
    Open,
    Shipped { parcel: String },
    Canceled { reason: String },
}

#[test]
fn a_snapshot_is_made_of_an_item_that_the_handler_has() -> Result<(), TestError> {
    let key = || [("id", AttributeValue::S("i-1".to_owned()))];
    let stored: HashMap<String, AttributeValue> =
        serde_dynamo::to_item(json!({ "id": "i-1", "balance": 100, "state": "Open" }))?;
    let (account, of) = Snapshot::<Account>::of("items", key(), Some(stored.clone()))?;
    let balance = account.map_or(0, |account| account.balance) + 5;
    let transaction = Transaction::new().write(of.save(&Account { balance }));
    assert_eq!(transaction.items::<Account>("items")?[0].balance, 105);

    let unnamed: Result<_, SnapshotError> = Snapshot::<Order>::of("items", key(), None);
    assert!(unnamed.is_err());
    let named = Snapshot::<Order>::of_attributes("items", key(), Some(stored.clone()), &["state"]);
    assert!(matches!(named?.0, Some(Order::Open)));
    let (map, _) = Snapshot::of_map("items", key(), Some(stored), &["state"])?;
    assert_eq!(map.map(|map| map.len()), Some(2));
    Ok(())
}
