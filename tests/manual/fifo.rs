//! The programs of `docs/fifo.md`.

use std::collections::HashSet;
use std::sync::Mutex;

use lambda_idempotency::{
    Error, HandlerError, IdempotencyBuilder, Key, Message, Retention, SqsService, Transaction,
    Update,
};
use lambda_idempotency_testing::{Queue, Sandbox, TestError, sqs};
use serde_json::{Value, json};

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
    let idempotency = builder
        .consumer("payments")
        .retention(Retention::days(42))
        .build()?;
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

/// In provisioned mode, a batch can have 1,000 message groups of ten messages each.
#[tokio::test]
#[ignore = "long: `.ci/run sizes` runs it"]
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
