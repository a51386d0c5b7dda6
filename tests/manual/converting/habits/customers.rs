//! A query, and then the creation of an item, on a table that already has items. A job's id is a
//! customer's number, which is never reused.

use aws_sdk_dynamodb::operation::query::builders::QueryFluentBuilder;
use aws_sdk_dynamodb::types::AttributeValue;
use futures_util::future::join_all;
use lambda_idempotency::{Message, Outcome, Snapshot, Transaction};
use lambda_idempotency_testing::{Sandbox, SqsMessage, TestError};
use serde::{Deserialize, Serialize};
use serde_json::json;
use uuid::Uuid;

use super::versions::{Sent, converted, effects, in_a_loop, old};
use super::{Handled, Job, by_request, function, get_item, request_for, start};
use crate::converting::comparison::compare;
use crate::support::{number, text};

#[derive(Deserialize, Serialize)]
struct Customer {
    number: String,
    credit: u64,
}

fn by_number(sandbox: &Sandbox, number: &str) -> QueryFluentBuilder {
    let query = sandbox.client().query().table_name("customers");
    query
        .index_name("by_number")
        .key_condition_expression("#number = :number")
        .expression_attribute_names("#number", "number")
        .expression_attribute_values(":number", text(number))
}

async fn old_credit(sandbox: Sandbox, job: Job) -> Sent {
    let id = match by_number(&sandbox, &job.id).send().await?.items().first() {
        Some(found) => found["id"].clone(),
        None => text(&Uuid::new_v4().to_string()),
    };
    let update = sandbox.client().update_item().table_name("customers");
    update
        .key("id", id)
        .update_expression("SET #number = :number ADD credit :cents")
        .expression_attribute_names("#number", "number")
        .expression_attribute_values(":number", text(&job.id))
        .expression_attribute_values(":cents", number(job.cents))
        .send()
        .await?;
    Ok(())
}

async fn without_the_query(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let number = message.body.id;
    let get = get_item(&sandbox, "customers", &format!("customer#{number}"));
    let (customer, snapshot) = Snapshot::<Customer>::read(get).await?;
    let credit = customer.map_or(0, |customer| customer.credit) + message.body.cents;
    Ok(Transaction::new().write(snapshot.save(&Customer { number, credit })))
}

async fn after_the_query(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let query = by_number(&sandbox, &message.body.id);
    credit(query, sandbox, message).await
}

async fn credit(query: QueryFluentBuilder, sandbox: Sandbox, message: Message<Job>) -> Handled {
    let number = message.body.id;
    let get = sandbox.client().get_item().table_name("customers");
    let id = match query.send().await?.items().first() {
        Some(found) => found.get("id").ok_or("no id")?.clone(),
        None => AttributeValue::S(format!("customer#{number}")),
    };
    let (customer, snapshot) = Snapshot::<Customer>::read(get.key("id", id)).await?;
    let mut customer = customer.unwrap_or(Customer { number, credit: 0 });
    customer.credit += message.body.cents;
    Ok(Transaction::new().write(snapshot.save(&customer)))
}

async fn seed(sandbox: &Sandbox) -> Sent {
    let customer = json!({ "id": "9f1c", "number": "7", "credit": 100 });
    sandbox.seed("customers", [customer]).await
}

async fn credits(sandbox: &Sandbox) -> Result<Vec<u64>, TestError> {
    let customers = sandbox.items::<Customer>("customers").await?;
    Ok(customers.iter().map(|one| one.credit).collect())
}

fn returning_customer() -> [SqsMessage; 2] {
    [request_for("8", "r-1", 30), request_for("8", "r-2", 5)]
}

#[tokio::test]
async fn a_derived_key_alone_creates_a_stored_customer_again() -> Result<(), TestError> {
    for (version, expected) in [
        (old(old_credit).await, vec![120]),
        (converted(without_the_query).await, vec![100, 20]),
        (converted(after_the_query).await, vec![120]),
    ] {
        seed(&version.sandbox).await?;
        assert!(version.finishes(&request_for("7", "r-1", 20)).await);
        assert_eq!(credits(&version.sandbox).await?, expected);
    }
    Ok(())
}

/// The emulator's index never lags, so this query looks for a number that no customer has.
#[tokio::test]
async fn five_invocations_create_one_customer_while_the_index_lags() -> Result<(), TestError> {
    let sandbox = start().await?;
    let handle = |sandbox, message| credit(by_number(&sandbox, "none"), sandbox, message);
    let service = function(&sandbox, by_request(), handle);
    let messages = ["r-1", "r-2", "r-3", "r-4", "r-5"].map(|id| request_for("8", id, 20));
    for batch in join_all(messages.iter().map(|one| sandbox.deliver(&service, [one]))).await {
        batch.assert_all(Outcome::Completed);
    }
    assert_eq!(credits(&sandbox).await?, [100]);
    Ok(())
}

#[tokio::test]
#[should_panic(expected = "message 1, new from 1 on")]
async fn the_comparison_fails_for_the_doubled_customer() {
    let new = |sandbox| Ok(function(&sandbox, by_request(), without_the_query));
    let (old, effects) = (in_a_loop(old_credit), effects("customers", &["id"]));
    compare(start, old, new, effects, &returning_customer())
        .await
        .unwrap();
}

#[tokio::test]
async fn the_comparison_passes_with_the_query() -> Result<(), TestError> {
    let new = |sandbox| Ok(function(&sandbox, by_request(), after_the_query));
    let (old, effects) = (in_a_loop(old_credit), effects("customers", &["id"]));
    compare(start, old, new, effects, &returning_customer()).await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_stored_and_a_new_customer_exist_once_under_every_fault() -> Result<(), TestError> {
    let sandbox = start().await?;
    seed(&sandbox).await?;
    let [first, second] = returning_customer();
    let messages = [request_for("7", "r-0", 20), first, second];
    let new = |sandbox| Ok(function(&sandbox, by_request(), after_the_query));
    let exist_once = async |sandbox: Sandbox| {
        assert_eq!(credits(&sandbox).await?, [120, 35]);
        Ok(())
    };
    sandbox
        .under_every_fault(new, &messages, exist_once)
        .await?;
    Ok(())
}
