//! The programs of `docs/fifo.md`.

use std::collections::HashSet;
use std::sync::Mutex;

use lambda_idempotency::{
    Error, HandlerError, IdempotencyBuilder, Key, Message, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Cases, Gap, Mode, Queue, Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::support::text;

#[derive(serde::Deserialize)]
struct Payment {
    payment_id: String,
}

async fn pay(message: Message<Payment>) -> Result<(), HandlerError> {
    match message.body.payment_id.as_str() {
        "p-2" => Err("this payment fails".into()),
        _ => Ok(()),
    }
}

fn service(builder: IdempotencyBuilder) -> Result<SqsService<Payment>, Error> {
    let idempotency = builder.consumer("payments").build()?;
    Ok(idempotency.sqs(pay).key(Key::body("/payment_id")?))
}

#[tokio::test]
async fn a_failure_stops_only_its_message_group() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().start().await?;
    let service = service(sandbox.idempotency())?;
    let batch = [
        ("p-1", "alice"),
        ("p-2", "alice"),
        ("p-3", "alice"),
        ("p-4", "bob"),
    ];
    let messages = batch.map(|(id, group)| sqs::json(&json!({ "payment_id": id })).fifo(group));
    let outcomes = sandbox.deliver(&service, &messages).await.outcomes();
    for ((id, group), outcome) in batch.into_iter().zip(outcomes) {
        crate::page_has(
            "fifo.md",
            &format!("| {id} | {group} | `{}` |", outcome.unwrap()),
        );
    }
    Ok(())
}

#[tokio::test]
async fn with_a_batch_size_of_one_only_the_failing_message_is_a_dead_letter()
-> Result<(), TestError> {
    for (mut queue, dead_letters) in [(Queue::new(), 2), (Queue::new().batch_size(1), 1)] {
        let sandbox = Sandbox::builder().start().await?;
        let message = |id| sqs::json(&json!({ "payment_id": id })).fifo("alice");
        queue.send(&["p-1", "p-2", "p-3"].map(message));
        let service = service(sandbox.idempotency())?;
        queue.drain(&sandbox, &service).await;
        assert_eq!(queue.dead_letters().len(), dead_letters);
    }
    Ok(())
}

/// Counts two payments of these message groups under every fault, with a plain read and a put.
async fn count_without_a_lock(groups: [&str; 2]) -> Result<Cases, TestError> {
    let function = |sandbox: Sandbox| {
        let client = sandbox.client();
        let count = move |_: Message<Payment>| {
            let get = client.get_item().table_name("counts").consistent_read(true);
            async move {
                let item = get.key("id", text("all")).send().await?.item;
                let item: Value = serde_dynamo::from_item(item.unwrap_or_default())?;
                let count = item["count"].as_u64().unwrap_or_default() + 1;
                Ok(Transaction::new().put("counts", json!({ "id": "all", "count": count })))
            }
        };
        let service = sandbox.idempotency().build()?.sqs(count);
        Ok(service.key(Key::body("/payment_id")?))
    };
    let both_are_counted = async |sandbox: Sandbox| {
        assert_eq!(sandbox.items::<Value>("counts").await?[0]["count"], 2);
        Ok(())
    };
    let payment = |at: usize| sqs::json(&json!({ "payment_id": format!("p-{at}") }));
    let payments = [0, 1].map(|at| payment(at).fifo(groups[at]));
    let sandbox = Sandbox::builder().table("counts", ["id"]).start().await?;
    let faults = sandbox.every_fault().modes([Mode::ClaimFirst]);
    let faults = faults.accept(Gap::NoRace);
    faults.run(function, &payments, both_are_counted).await
}

#[tokio::test]
async fn the_gap_of_two_messages_at_once_is_harmless_only_within_one_group() -> Result<(), TestError>
{
    let cases = count_without_a_lock(["alice", "alice"]).await?;
    let gaps = cases.gaps();
    assert_eq!(gaps.len(), 1, "{cases}");
    assert!(gaps[0].starts_with("not tried: two messages at once"));

    let failure = count_without_a_lock(["alice", "bob"]).await.unwrap_err();
    assert!(failure.to_string().contains("the invariant is broken"));
    Ok(())
}

/// In provisioned mode, a batch can have 1,000 message groups of ten messages each.
#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_batch_of_ten_thousand_keeps_the_order_of_each_group() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("groups", ["id"]).start().await?;
    let have_failed = Mutex::new(HashSet::new());
    let append = move |message: Message<(u32, u32)>| {
        let (group, number) = message.body;
        let fails = group % 7 == 0 && number == 3 && have_failed.lock().unwrap().insert(group);
        let append = Update::of("groups")
            .key("id", group.to_string())
            .set("numbers = list_append(if_not_exists(numbers, :none), :number)")
            .value(":none", [0; 0])
            .value(":number", [number]);
        async move {
            match fails {
                true => Err(HandlerError::from("this message fails once")),
                false => Ok(Transaction::new().write(append)),
            }
        }
    };
    let service = sandbox.idempotency().build()?.sqs(append);
    let mut queue = Queue::new().batch_size(10_000);
    for number in 0..10 {
        let message = |group: u32| sqs::json(&(group, number)).fifo(&group.to_string());
        queue.send(&Vec::from_iter((0..1_000).map(message)));
    }

    let invocations = queue.drain(&sandbox, &service).await;

    // The fourth message and the six behind it come back, in 143 groups.
    let sizes = Vec::from_iter(invocations.iter().map(|one| one.outcomes().len()));
    assert_eq!(sizes, [10_000, 7 * 143]);
    assert!(queue.dead_letters().is_empty());
    let groups = sandbox.items::<Value>("groups").await?;
    assert_eq!(groups.len(), 1_000);
    for group in groups {
        assert_eq!(group["numbers"], json!(Vec::from_iter(0..10)), "{group}");
    }
    Ok(())
}
