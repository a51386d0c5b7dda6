//! Each constructor and each write of `Snapshot`, as its rustdoc shows them.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use aws_sdk_dynamodb::operation::get_item::builders::GetItemFluentBuilder;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{ErrorKind, Snapshot, SnapshotError, Transaction, Write};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

fn text(text: &str) -> AttributeValue {
    AttributeValue::S(text.to_owned())
}

async fn with(item: Value) -> Result<Sandbox, TestError> {
    let sandbox = Sandbox::builder().table("items", ["id"]);
    let sandbox = sandbox.start_embedded().await?;
    sandbox.seed("items", [item]).await?;
    Ok(sandbox)
}

fn get(sandbox: &Sandbox) -> GetItemFluentBuilder {
    let get = sandbox.client().get_item().table_name("items");
    get.key("id", text("i-1"))
}

async fn commit(sandbox: &Sandbox, key: &str, write: Write) -> Result<(), ErrorKind> {
    let idempotency = sandbox.idempotency().build().unwrap();
    let deadline = sandbox.now() + Duration::from_secs(30);
    let work = async |_| Ok(Transaction::new().write(write));
    let done = idempotency.run(key, &(), deadline, work).await;
    done.map(drop).map_err(|error| error.kind())
}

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

#[tokio::test]
async fn save_keeps_other_attributes_and_replace_erases_them() -> Result<(), TestError> {
    let sandbox = with(json!({ "id": "i-1", "balance": 100, "note": "x" })).await?;
    let (_, first) = Snapshot::<Account>::read(get(&sandbox)).await?;
    assert_eq!(commit(&sandbox, "check", first.check()).await, Ok(()));
    let save = first.save(&Account { balance: 105 });
    assert_eq!(commit(&sandbox, "save", save).await, Ok(()));
    let saved = json!({ "id": "i-1", "balance": 105, "note": "x" });
    assert_eq!(sandbox.items::<Value>("items").await?, [saved]);
    let late = commit(&sandbox, "late", first.delete()).await;
    assert_eq!(late, Err(ErrorKind::Condition));

    let (_, second) = Snapshot::<Account>::read(get(&sandbox)).await?;
    let replace = second.replace(&Account { balance: 7 });
    assert_eq!(commit(&sandbox, "replace", replace).await, Ok(()));
    let replaced = json!({ "id": "i-1", "balance": 7 });
    assert_eq!(sandbox.items::<Value>("items").await?, [replaced]);
    Ok(())
}

#[tokio::test]
async fn an_enum_and_a_map_name_their_attributes() -> Result<(), TestError> {
    let sandbox = with(json!({ "id": "i-1", "state": "Open", "objection": "x" })).await?;
    let names = ["state", "parcel", "reason"];
    let (order, snapshot) = Snapshot::<Order>::read_attributes(get(&sandbox), &names).await?;
    assert!(matches!(order, Some(Order::Open)));
    let reason = "too late".to_owned();
    let cancel = snapshot.save(&Order::Canceled { reason });
    assert_eq!(commit(&sandbox, "cancel", cancel).await, Ok(()));

    let (map, snapshot) = Snapshot::read_map(get(&sandbox), &["status", "objection"]).await?;
    let mut map = map.ok_or("no item")?;
    map.insert("status".into(), text("approved"));
    map.remove("objection");
    assert_eq!(commit(&sandbox, "map", snapshot.save(&map)).await, Ok(()));
    let stored =
        json!({ "id": "i-1", "state": "Canceled", "reason": "too late", "status": "approved" });
    assert_eq!(sandbox.items::<Value>("items").await?, [stored]);
    Ok(())
}

#[test]
fn a_snapshot_is_made_of_an_item_that_the_handler_has() -> Result<(), TestError> {
    let key = || [("id", text("i-1"))];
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

/// A program may have chosen `replace` to turn its sets into lists.
#[tokio::test]
async fn replace_writes_what_the_type_writes() -> Result<(), TestError> {
    #[derive(Deserialize, Serialize)]
    struct Tagged {
        tags: BTreeSet<String>,
    }

    let sandbox = with(json!({ "id": "i-1" })).await?;
    let put = sandbox.client().put_item().table_name("items");
    let tags = AttributeValue::Ss(vec!["a".to_owned()]);
    let put = put.item("id", text("i-1")).item("tags", tags);
    put.send().await?;
    let (tagged, snapshot) = Snapshot::<Tagged>::read(get(&sandbox)).await?;
    let mut tagged = tagged.ok_or("no item")?;
    tagged.tags.insert("b".to_owned());
    let save = Transaction::new().write(snapshot.save(&tagged));
    assert!(save.validate().is_err());
    let replace = snapshot.replace(&tagged);
    assert_eq!(commit(&sandbox, "replace", replace).await, Ok(()));
    let stored = get(&sandbox).send().await?.item.ok_or("no item")?;
    assert_eq!(
        stored["tags"],
        AttributeValue::L(vec![text("a"), text("b")])
    );
    Ok(())
}
