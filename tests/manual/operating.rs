//! The procedures of `docs/operating.md`.

use std::time::Duration;

use lambda_idempotency::stream::{KinesisRecord, StreamService};
use lambda_idempotency::{Idempotency, Key, Message, Outcome, Transaction, Update};
use lambda_idempotency_testing::{Fault, Sandbox, Stream, TestError, sqs};
use serde_json::{Value, json};

use crate::support::{MINUTE, drain, text};

const SHIPPING: &str = "http://localhost/123456789012/shipping";

type Change = Message<Value, KinesisRecord>;

async fn start() -> Result<(Sandbox, Idempotency), TestError> {
    let tables = Sandbox::builder()
        .records_table("records")
        .table("totals", ["id"]);
    let tables = tables.table("orders", ["id"]).table("parked", ["id"]);
    let sandbox = tables.start().await?;
    let outbox = sandbox.outbox().queue("shipping", SHIPPING);
    let idempotency = sandbox.idempotency().outbox(outbox).build()?;
    Ok((sandbox, idempotency))
}

fn add(amount: i64) -> Transaction {
    Transaction::new().write(
        Update::of("totals")
            .key("id", "all")
            .increment("sum", amount),
    )
}

async fn sum(sandbox: &Sandbox) -> Result<Value, TestError> {
    Ok(sandbox.items::<Value>("totals").await?[0]["sum"].clone())
}

/// Returns the payloads of the stream records that were parked, or saved and skipped.
async fn set_aside(sandbox: &Sandbox) -> Result<Vec<Value>, TestError> {
    let mut items = sandbox.items::<Value>("parked").await?;
    for record in sandbox.records().await? {
        if record["id"].as_s().unwrap().contains("#%run#skipped#") {
            items.push(serde_json::from_str(record["data"].as_s().unwrap())?);
        }
    }
    let payload = |item: &Value| serde_json::from_str(item["payload"].as_str().unwrap());
    Ok(items.iter().map(payload).collect::<Result<_, _>>()?)
}

fn parking_if(
    parks: bool,
    service: StreamService<Value, KinesisRecord>,
) -> StreamService<Value, KinesisRecord> {
    if parks {
        service.park_permanent("parked")
    } else {
        service
    }
}

#[tokio::test]
async fn the_copies_of_a_correction_need_one_new_key() -> Result<(), TestError> {
    for parks in [false, true] {
        for (new_keys, expected) in [(["s-2", "s-2"], 110), (["s-2", "s-3"], 220)] {
            let (sandbox, idempotency) = start().await?;
            let count = async |sale: Change| Ok(add(sale.body["amount"].as_i64().unwrap()));
            let key = |sale: &Value| sale["id"].as_str().map(str::to_owned);
            let service = parking_if(parks, idempotency.kinesis(count).key_by(key));
            let mut stream = Stream::kinesis("sales", sandbox.clock());
            for amount in [100, 110, 110] {
                stream.put("north", &json!({ "id": "s-1", "amount": amount }));
            }
            drain(&sandbox, &mut stream, &service).await;
            let copies = set_aside(&sandbox).await?;
            assert_eq!(copies.len(), 2);

            let (undo, deadline) = (async |_| Ok(add(-100)), sandbox.now() + MINUTE);
            idempotency.run("undo s-1", &(), deadline, undo).await?;
            for (mut copy, key) in copies.into_iter().zip(new_keys) {
                copy["id"] = key.into();
                stream.put("north", &copy);
            }
            drain(&sandbox, &mut stream, &service).await;
            assert_eq!(sum(&sandbox).await?, expected);
        }
    }
    Ok(())
}

#[tokio::test]
async fn undoing_the_writes_of_a_corrected_order_does_not_recall_its_message()
-> Result<(), TestError> {
    let (sandbox, idempotency) = start().await?;
    let place = async |order: Change| Ok(add(1).send("shipping", &order.body));
    let key = |order: &Value| order["id"].as_str().map(str::to_owned);
    let service = idempotency.kinesis(place).key_by(key);
    let mut stream = Stream::kinesis("orders", sandbox.clock());
    stream.put("north", &json!({ "id": "o-1", "size": "S" }));
    stream.put("north", &json!({ "id": "o-1", "size": "M" }));
    drain(&sandbox, &mut stream, &service).await;

    let (undo, deadline) = (async |_| Ok(add(-1)), sandbox.now() + MINUTE);
    idempotency.run("undo o-1", &(), deadline, undo).await?;
    stream.put("north", &json!({ "id": "o-2", "size": "M" }));
    drain(&sandbox, &mut stream, &service).await;
    assert_eq!(sum(&sandbox).await?, 1);
    assert_eq!(sandbox.sent::<Value>(SHIPPING)?.len(), 2);
    Ok(())
}

fn order(version: u32, status: &str) -> Value {
    json!({ "id": "o-1", "version": version, "status": status })
}

#[tokio::test]
async fn run_commits_what_a_tie_has_lost_although_its_item_is_correct() -> Result<(), TestError> {
    let other_effects = |order: &Value| add(1).send("shipping", order);
    for parks in [false, true] {
        let (sandbox, idempotency) = start().await?;
        let service = idempotency.kinesis(move |order: Change| async move {
            Ok(other_effects(&order.body).put_if_newer("orders", &order.body, "version"))
        });
        let [opened, paid, packed] = [order(1, "opened"), order(1, "paid"), order(2, "packed")];
        let mut stream = Stream::kinesis("orders", sandbox.clock());
        for change in [&opened, &paid, &paid, &packed] {
            stream.put("o-1", change);
        }
        drain(&sandbox, &mut stream, &parking_if(parks, service)).await;
        assert_eq!(sandbox.items::<Value>("orders").await?[0], packed);
        assert!(!sandbox.sent::<Value>(SHIPPING)?.contains(&paid));
        assert_eq!(sum(&sandbox).await?, 2);

        let copies = set_aside(&sandbox).await?;
        assert_eq!(copies.len(), 2);
        for copy in &copies {
            let (work, deadline) = (async |_| Ok(other_effects(copy)), sandbox.now() + MINUTE);
            idempotency.run("o-1 paid", copy, deadline, work).await?;
        }
        assert_eq!(sandbox.items::<Value>("orders").await?[0], packed);
        assert_eq!(sandbox.sent::<Value>(SHIPPING)?, [opened, packed, paid]);
        assert_eq!(sum(&sandbox).await?, 3);
    }
    Ok(())
}

#[tokio::test]
async fn a_batch_with_many_skipped_records_advances_only_with_partial_responses()
-> Result<(), TestError> {
    for (is_partial, status) in [(false, "opened"), (true, "packed")] {
        let (sandbox, idempotency) = start().await?;
        let mut service = idempotency.kinesis(async |order: Change| {
            Ok(Transaction::new().put_if_newer("orders", &order.body, "version"))
        });
        let mut stream = Stream::kinesis("orders", sandbox.clock()).max_retry_attempts(8);
        if is_partial {
            (service, stream) = (service.partial_responses(), stream.partial_responses());
        }
        stream.put("o-1", &order(1, "opened"));
        for tie in 0..20 {
            stream.put("o-1", &order(1, &format!("tie {tie}")));
        }
        stream.put("o-1", &order(2, "packed"));
        // A slow table stands for a batch with many more ties.
        let slow = Fault::LateAnswer(Duration::from_secs(2));
        sandbox.wire().always("TransactWriteItems", slow);
        assert!(drain(&sandbox, &mut stream, &service).await > 1);
        assert_eq!(stream.discarded().is_empty(), is_partial);
        assert_eq!(sandbox.items::<Value>("orders").await?[0]["status"], status);
    }
    Ok(())
}

#[tokio::test]
async fn a_rollback_must_keep_the_new_key_and_consumer() -> Result<(), TestError> {
    for (consumer, key, expected) in [
        ("new", "/new_id", 40),
        ("new", "/old_id", 80),
        ("old", "/new_id", 80),
    ] {
        let (sandbox, _) = start().await?;
        let payment = sqs::json(&json!({ "old_id": "p-1", "new_id": "shop/p-1" }));
        // The invocation of the new version fails after this commit, so its batch is redelivered.
        for (consumer, key) in [("new", "/new_id"), (consumer, key)] {
            let idempotency = sandbox.idempotency().consumer(consumer).build()?;
            let service = idempotency.sqs(async |_: Message<Value>| Ok(add(40)));
            let service = service.key(Key::body(key)?);
            let delivered = sandbox.deliver(&service, [&payment]).await;
            assert!(delivered.coming_back().is_empty());
        }
        assert_eq!(sum(&sandbox).await?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn after_a_restore_only_a_receiver_with_a_key_from_the_body_ships_once()
-> Result<(), TestError> {
    for (has_key, parcels) in [(true, 1), (false, 2)] {
        let (shop, idempotency) = start().await?;
        let service = idempotency.sqs(async |order: Message<Value>| {
            let save = Transaction::new().put("orders", &order.body);
            Ok(save.send("shipping", &order.body))
        });
        let service = service.key(Key::body("/id")?);
        let order = sqs::json(&order(1, "paid"));
        let first = shop.deliver(&service, [&order]).await;
        first.assert_all(Outcome::Completed);

        // Both tables were empty at the time of the backup.
        let record = shop.records().await?.remove(0);
        for (table, id) in [("records", record["id"].clone()), ("orders", text("o-1"))] {
            let delete = shop.client().delete_item().table_name(table);
            delete.key("id", id).send().await?;
        }
        let resent = shop.deliver(&service, [&order.sent_again()]).await;
        resent.assert_all(Outcome::Completed);

        let (warehouse, idempotency) = start().await?;
        let mut receiver = idempotency.sqs(async |_: Message<Value>| Ok(add(1)));
        if has_key {
            receiver = receiver.key(Key::body("/id")?);
        }
        for message in shop.sent_to(SHIPPING) {
            let delivered = warehouse.deliver(&receiver, [&message]).await;
            assert!(delivered.coming_back().is_empty());
        }
        assert_eq!(sum(&warehouse).await?, parcels);
    }
    Ok(())
}

#[tokio::test]
async fn after_a_redrive_to_a_standard_queue_only_a_later_resend_restores_the_state()
-> Result<(), TestError> {
    let plan = |id, plan| sqs::json(&json!({ "request": id, "id": "c-1", "plan": plan }));
    let (old, newer) = (plan("r-1", "gold"), plan("r-2", "canceled"));
    let (same_id, new_id) = (newer.sent_again(), plan("r-3", "canceled"));
    for (arrivals, end) in [
        (vec![&newer, &old], "gold"),
        (vec![&newer, &old, &same_id], "gold"),
        (vec![&newer, &new_id, &old], "gold"),
        (vec![&newer, &old, &new_id], "canceled"),
    ] {
        let (sandbox, idempotency) = start().await?;
        let save =
            async |message: Message<Value>| Ok(Transaction::new().put("orders", message.body));
        let service = idempotency.sqs(save).key(Key::body("/request")?);
        for message in arrivals {
            let delivered = sandbox.deliver(&service, [message]).await;
            assert!(delivered.coming_back().is_empty());
        }
        assert_eq!(sandbox.items::<Value>("orders").await?[0]["plan"], end);
    }
    Ok(())
}
