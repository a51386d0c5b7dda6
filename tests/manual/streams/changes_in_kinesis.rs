//! "If DynamoDB sends its changes to Kinesis" of `docs/streams.md`.

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{HandlerError, Message, Transaction};
use lambda_idempotency_testing::{Sandbox, Stream, TestError};
use serde_json::{Value, json};

use super::{add_to_total, drain, revenue};

fn key_of_change(change: &Value) -> Option<String> {
    let table = change.get("tableName")?;
    let shop = change.pointer("/dynamodb/Keys/shop")?;
    let sale_id = change.pointer("/dynamodb/Keys/sale_id")?;
    let time = change.pointer("/dynamodb/ApproximateCreationDateTime")?;
    Some(json!([table, shop, sale_id, time]).to_string())
}

/// Returns a change as DynamoDB writes it to Kinesis. The table's key is `shop` and `sale_id`.
fn change_in(
    table: &str,
    [shop, sale_id]: [&str; 2],
    micros: u64,
    [old, new]: [Option<i64>; 2],
) -> Value {
    let mut change = json!({
        "eventSource": "aws:dynamodb",
        "tableName": table,
        "dynamodb": {
            "ApproximateCreationDateTime": 1_790_000_000_000_000 + micros,
            "ApproximateCreationDateTimePrecision": "MICROSECOND",
            "Keys": { "shop": { "S": shop }, "sale_id": { "S": sale_id } },
        },
    });
    for (image, price) in [("OldImage", old), ("NewImage", new)] {
        if let Some(price) = price {
            change["dynamodb"][image] = json!({ "price": { "N": price.to_string() } });
        }
    }
    change
}

/// Returns a change of the price of one and the same item.
fn change(micros: u64, old: Option<i64>, new: Option<i64>) -> Value {
    change_in("sales", ["north", "s-1"], micros, [old, new])
}

fn price(change: &Value, image: &str) -> Option<i64> {
    let text = change["dynamodb"][image]["price"]["N"].as_str()?;
    text.parse().ok()
}

/// Returns the copy of the item after this change. A deletion is a marked item.
fn copy_of(change: &Value) -> Value {
    let price = price(change, "NewImage");
    let time = &change["dynamodb"]["ApproximateCreationDateTime"];
    json!({ "id": "s-1", "price": price, "deleted": price.is_none(), "changed_at": time })
}

fn copy_if_newer(change: &Value) -> Transaction {
    Transaction::new().put_if_newer("copies", copy_of(change), "changed_at")
}

fn sum(change: &Value) -> Transaction {
    let [old, new] = ["OldImage", "NewImage"].map(|image| price(change, image).unwrap_or(0));
    Transaction::new().write(add_to_total("north", new - old))
}

/// Delivers each change twice, in this order.
async fn deliver(
    changes: &[Value],
    writes: fn(&Value) -> Transaction,
) -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder()
        .table("totals", ["shop"])
        .table("parked", ["id"]);
    let sandbox = tables.table("copies", ["id"]).start().await?;
    let mut stream = Stream::kinesis("changes", sandbox.clock());
    for (number, change) in changes.iter().chain(changes).enumerate() {
        let mut change = change.clone();
        change["eventID"] = format!("e-{number}").into();
        stream.put("north", &change);
    }
    let handler = move |message: Message<Value, KinesisRecord>| async move {
        Ok::<_, HandlerError>(writes(&message.body))
    };
    let idempotency = sandbox.idempotency().build()?;
    let service = idempotency
        .kinesis(handler)
        .key_by(key_of_change)
        .fingerprint_except("/eventID")?
        .park_permanent("parked");
    drain(&sandbox, stream, &service).await;
    Ok(sandbox)
}

async fn copied(changes: &[Value], writes: fn(&Value) -> Transaction) -> Result<Value, TestError> {
    let sandbox = deliver(changes, writes).await?;
    Ok(sandbox.items::<Value>("copies").await?.remove(0))
}

#[tokio::test]
async fn table_keys_and_time_name_one_change_in_kinesis() -> Result<(), TestError> {
    // Each price is one decimal digit of the total. Only one part of the key sets a change apart
    // from the first.
    let changes = [
        change_in("sales", ["north", "s-1"], 0, [None, Some(1)]),
        change_in("sales", ["north", "s-1"], 1, [None, Some(10)]),
        change_in("sales", ["north", "s-2"], 0, [None, Some(100)]),
        change_in("sales", ["south", "s-1"], 0, [None, Some(1_000)]),
        change_in("returns", ["north", "s-1"], 0, [None, Some(10_000)]),
    ];
    assert_eq!(revenue(&deliver(&changes, sum).await?).await?, 11_111);
    Ok(())
}

#[tokio::test]
async fn two_changes_in_one_millisecond_need_microseconds() -> Result<(), TestError> {
    let exact = [change(100, None, Some(10)), change(900, Some(10), Some(20))];
    let in_milliseconds = exact.clone().map(|mut change| {
        let time = &mut change["dynamodb"]["ApproximateCreationDateTime"];
        *time = (time.as_u64().unwrap() / 1_000).into();
        change
    });
    assert_eq!(copied(&in_milliseconds, copy_if_newer).await?["price"], 10);
    assert_eq!(copied(&exact, copy_if_newer).await?["price"], 20);
    Ok(())
}

#[tokio::test]
async fn a_late_change_overwrites_a_copy_unless_the_time_is_its_version() -> Result<(), TestError> {
    let swapped = [change(2, Some(10), Some(20)), change(1, None, Some(10))];
    let copy = |change: &Value| Transaction::new().put("copies", copy_of(change));
    assert_eq!(copied(&swapped, copy).await?["price"], 10);
    assert_eq!(copied(&swapped, copy_if_newer).await?["price"], 20);
    Ok(())
}

#[tokio::test]
async fn a_late_change_brings_an_item_back_unless_it_is_marked() -> Result<(), TestError> {
    let swapped = [change(2, Some(10), None), change(1, None, Some(10))];
    let copy_or_delete = |change: &Value| match price(change, "NewImage") {
        Some(_) => copy_if_newer(change),
        None => Transaction::new().delete("copies", json!({ "id": "s-1" })),
    };
    assert_eq!(copied(&swapped, copy_or_delete).await?["deleted"], false);
    assert_eq!(copied(&swapped, copy_if_newer).await?["deleted"], true);
    Ok(())
}

#[tokio::test]
async fn a_guard_drops_a_late_change_from_a_sum() -> Result<(), TestError> {
    let swapped = [change(2, Some(10), Some(20)), change(1, None, Some(10))];
    let guarded =
        |change: &Value| sum(change).put_if_newer("copies", copy_of(change), "changed_at");
    assert_eq!(revenue(&deliver(&swapped, guarded).await?).await?, 10);
    assert_eq!(revenue(&deliver(&swapped, sum).await?).await?, 20);
    Ok(())
}
