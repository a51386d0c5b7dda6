//! The program of "Keep a copy up to date" in `docs/contention.md`.

use std::time::Duration;

use lambda_idempotency::{HandlerError, Message, Outcome, Snapshot, SqsService, Transaction};
use lambda_idempotency_testing::{Gap, Request, Sandbox, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::support::{Remote, text};

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Customer {
    address: String,
    refreshes: u64,
}

async fn refresh(sandbox: Sandbox, message: Message<String>) -> Result<Transaction, HandlerError> {
    let (directory, id) = (sandbox.fake::<Remote>(), &message.body);
    let get = sandbox
        .client()
        .get_item()
        .table_name("customers")
        .key("id", text(id));
    let (customer, snapshot) = Snapshot::<Customer>::read(get).await?;
    let mut customer = customer.unwrap_or_default();
    customer.address = directory.fetch(id).await?;
    customer.refreshes += 1;
    Ok(Transaction::new().write(snapshot.save(&customer)))
}

/// Starts with a customer who has just moved to Rome.
async fn start() -> Result<(Sandbox, SqsService<String>), TestError> {
    let sandbox = Sandbox::builder()
        .table("customers", ["id"])
        .start()
        .await?;
    sandbox.fake::<Remote>().set("Rome");
    let (idempotency, own) = (sandbox.idempotency().build()?, sandbox.clone());
    Ok((
        sandbox,
        idempotency.sqs(move |message| refresh(own.clone(), message)),
    ))
}

async fn move_to_oslo(sandbox: &Sandbox, service: &SqsService<String>) {
    sandbox.fake::<Remote>().set("Oslo");
    sandbox
        .deliver(service, [&sqs::json("c-1")])
        .await
        .assert_all(Outcome::Completed);
}

#[tokio::test]
async fn a_retry_stores_the_newest_address() -> Result<(), TestError> {
    let ((sandbox, service), first) = (start().await?, [sqs::json("c-1")]);
    sandbox.crash_before(Request::Commit);
    assert!(sandbox.deliver(&service, &first).await.has_crashed());
    move_to_oslo(&sandbox, &service).await;
    sandbox.advance(Duration::from_mins(3));
    sandbox
        .deliver(&service, &first)
        .await
        .assert_all(Outcome::Completed);
    assert_eq!(
        sandbox.items::<Customer>("customers").await?[0].address,
        "Oslo"
    );
    Ok(())
}

/// The customer moves back, so the faster message changes nothing but the counter.
#[tokio::test]
async fn a_slow_answer_does_not_overwrite_a_newer_one() -> Result<(), TestError> {
    let ((sandbox, service), first) = (start().await?, [sqs::json("c-1")]);
    sandbox
        .seed(
            "customers",
            [json!({ "id": "c-1", "address": "Oslo", "refreshes": 1 })],
        )
        .await?;
    let directory = sandbox.fake::<Remote>();
    let overtake = directory.while_an_answer_is_on_its_way(move_to_oslo(&sandbox, &service));
    tokio::join!(sandbox.deliver(&service, &first), overtake)
        .0
        .assert_all(Outcome::Completed);
    assert_eq!(
        sandbox.items::<Customer>("customers").await?[0].address,
        "Oslo"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn the_copy_ends_with_an_address_that_changes_meanwhile() -> Result<(), TestError> {
    fn function(sandbox: Sandbox) -> Result<SqsService<String>, TestError> {
        let idempotency = sandbox.idempotency().consumer("copy").build()?;
        Ok(idempotency.sqs(move |message| refresh(sandbox.clone(), message)))
    }
    let move_house = async |sandbox: Sandbox| {
        move_to_oslo(&sandbox, &function(sandbox.clone())?).await;
        Ok(())
    };
    let is_in_oslo = async |sandbox: Sandbox| {
        let customer: Customer = sandbox.items("customers").await?.remove(0);
        assert_eq!((&*customer.address, customer.refreshes), ("Oslo", 2));
        Ok(())
    };
    let sandbox = Sandbox::builder().table("customers", ["id"]);
    let test = sandbox.start().await?.every_fault().meanwhile(move_house);
    let test = test.accept(Gap::NotSentAgain).accept(Gap::NoRace);
    test.run(function, [&sqs::json("c-1")], is_in_oslo).await?;
    Ok(())
}
