//! The effect of a request that lands: on the store, the outbox's table, or a queue.

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::internal::{SweepNote, from_item};
use memory_store::{Answer, Item, Request, number, target};
use serde_json::{Value, json};

use super::oracle;
use super::scene::{Messages, OUTBOX, Row, STOCK, World};

/// Applies a request of the protocol. Its conditions on the stock hold by chance, also for a copy.
pub fn store(world: &mut World, request: &Request) -> Answer {
    let targets = request.writes().into_iter().map(target);
    for (_, id) in targets.clone().filter(|(table, _)| *table == STOCK) {
        let id = ("id".to_owned(), AttributeValue::S(id.to_owned()));
        let units = (
            "units".to_owned(),
            AttributeValue::N(world.rng.below(2).to_string()),
        );
        world.memory.put(STOCK, Item::from([id, units]));
    }
    let (before, now) = (world.memory.writes(), world.since_start());
    let answer = world.memory.apply(request, now);
    if world.memory.writes() > before {
        for (_, id) in targets.filter(|(table, _)| *table == OUTBOX) {
            put(world, id);
            world
                .counts
                .add_many("rows", "of alternatives", id.ends_with("-1").into());
            world.counts.add_many(
                "rows",
                "committed in groups",
                (request.commits().len() > 1).into(),
            );
        }
    }
    answer
}

fn put(world: &mut World, id: &str) {
    let item = world.memory.item(OUTBOX, id).unwrap();
    let messages: Messages = from_item(item["messages"].as_m().unwrap().clone()).unwrap();
    let row = Row {
        id: id.to_owned(),
        due: number(&item["due"]),
        messages: Some(messages.clone()),
        at_first: messages,
    };
    let at = world.rows.iter().position(|row| row.id == id);
    let number = at.unwrap_or(world.rows.len());
    world.note("table", || {
        format!("row {number} is committed: {:?}", row.at_first)
    });
    match at {
        Some(at) => world.rows[at] = row,
        None => world.rows.push(row),
    }
}

/// Applies a request of the SDK. Returns the body of its answer, or the code of its error.
pub fn answer(world: &mut World, operation: &str, body: &Value) -> Result<Value, &'static str> {
    match operation {
        "SendMessageBatch" => send(world, body),
        "Scan" => Ok(scan(world, body)),
        "BatchWriteItem" => Ok(delete(world, body)),
        "UpdateItem" if body["Key"]["id"]["S"] == SweepNote::ID => Ok(note(world, body)),
        "UpdateItem" => shrink(world, body),
        _ => panic!("the simulation does not know {operation}"),
    }
}

/// Applies a sweep's note or a sender's check, and returns the item.
fn note(world: &mut World, body: &Value) -> Value {
    let now = body["ExpressionAttributeValues"][":now"].clone();
    let names = &body["ExpressionAttributeNames"];
    let name = |placeholder: &str| names[placeholder].as_str().unwrap().to_owned();
    match body["UpdateExpression"].as_str().unwrap() {
        "SET #swept = :now" => drop(world.sweep_note.insert(name("#swept"), now)),
        "SET #first = if_not_exists(#first, :now)" => {
            world.sweep_note.entry(name("#first")).or_insert(now);
            world.counts.add("tasks", "checks for a relay");
        }
        other => panic!("the simulation does not know {other}"),
    }
    json!({ "Attributes": sweep_note(world) })
}

fn sweep_note(world: &World) -> Value {
    let mut item = json!(world.sweep_note);
    item["id"] = json!({ "S": SweepNote::ID });
    item
}

fn send(world: &mut World, body: &Value) -> Result<Value, &'static str> {
    let queue = body["QueueUrl"].as_str().unwrap();
    if world.broken == Some(queue) {
        return Err("AWS.SimpleQueueService.NonExistentQueue");
    }
    let (mut taken, mut failed) = (Vec::new(), Vec::new());
    for entry in body["Entries"].as_array().unwrap() {
        if !world.meets("refused entries") {
            oracle::accepted(world, queue, entry);
            taken.push(json!({ "Id": entry["Id"] }));
        } else if world.rng.percent(70) {
            failed.push(json!({ "Id": entry["Id"], "Code": "Refused", "SenderFault": world.rng.percent(50) }));
        }
    }
    Ok(json!({ "Successful": taken, "Failed": failed }))
}

fn find(world: &World, key: &Value) -> Option<usize> {
    world.rows.iter().position(|row| key["id"]["S"] == row.id)
}

/// Returns a page that ends anywhere. A stale row is missing, or has all its messages again.
fn scan(world: &mut World, body: &Value) -> Value {
    assert_eq!(body["FilterExpression"], "NOT due >= :now");
    let now = body["ExpressionAttributeValues"][":now"]["N"].as_str();
    let now: i64 = now.unwrap().parse().unwrap();
    let mut items = Vec::new();
    let start = find(world, &body["ExclusiveStartKey"]).map_or(0, |at| at + 1);
    let segment = body["Segment"].as_u64();
    if start == 0 && segment.unwrap_or(0) == 0 && !world.sweep_note.is_empty() {
        items.push(sweep_note(world));
    }
    // A second page leads to a request for each segment, so it is rare.
    let ends = if segment.is_some() { 30 } else { 2 };
    for at in (start..world.rows.len())
        .filter(|at| segment.is_none_or(|segment| *at as u64 % 3 == segment))
    {
        let stale = world.meets("stale rows").then(|| world.rng.percent(70));
        let row = &world.scene.rows[at];
        let messages = stale.map_or(row.messages.as_ref(), |is_seen| {
            is_seen.then_some(&row.at_first)
        });
        items.extend(
            messages
                .filter(|_| row.due < now)
                .map(|messages| item(row, messages)),
        );
        if messages.is_some() && world.rng.percent(ends) {
            return json!({ "Items": items, "LastEvaluatedKey": { "id": { "S": row.id } } });
        }
    }
    json!({ "Items": items })
}

fn item(row: &Row, messages: &Messages) -> Value {
    let messages = messages.iter().map(|(position, members)| {
        let members = members
            .iter()
            .map(|(name, text)| (name, json!({ "S": text })));
        (position, json!({ "M": Value::from_iter(members) }))
    });
    let (due, messages) = (row.due.to_string(), Value::from_iter(messages));
    json!({ "id": { "S": row.id }, "due": { "N": due }, "messages": { "M": messages } })
}

fn delete(world: &mut World, body: &Value) -> Value {
    let mut unprocessed = Vec::new();
    for delete in body["RequestItems"][OUTBOX].as_array().unwrap() {
        if world.meets("unprocessed deletes") {
            unprocessed.push(delete);
        } else if let Some(at) = find(world, &delete["DeleteRequest"]["Key"]) {
            world.note("table", || format!("row {at} is deleted"));
            world.rows[at].messages = None;
        }
    }
    json!({ "UnprocessedItems": { OUTBOX: unprocessed } })
}

fn shrink(world: &mut World, body: &Value) -> Result<Value, &'static str> {
    let at = find(world, &body["Key"]);
    let Some((at, messages)) =
        at.and_then(|at| Some((at, world.scene.rows[at].messages.as_mut()?)))
    else {
        world.counts.add("rows", "gone before they were shrunk");
        if body["ConditionExpression"] != "attribute_exists(id)" {
            world.violate(|| "O5: a deleted row is updated".to_owned());
        }
        return Err("ConditionalCheckFailedException");
    };
    let paths = body["UpdateExpression"]
        .as_str()
        .unwrap()
        .strip_prefix("REMOVE ");
    for path in paths.unwrap().split(", ") {
        let position = &body["ExpressionAttributeNames"][path.strip_prefix("messages.").unwrap()];
        messages.remove(position.as_str().unwrap());
    }
    let left = format!("row {at} shrinks to {:?}", messages.keys());
    world.note("table", || left);
    world.counts.add("rows", "shrunk");
    Ok(json!({}))
}
