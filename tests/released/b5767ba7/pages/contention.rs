//! The programs of `docs/contention.md`, and its numbers of requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{
    Claim, Clock as _, Done, Error, ErrorKind, HandlerError, Idempotency, Key, Message, Outcome,
    SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Fault, Request, Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};
use tokio::sync::Barrier;

#[derive(serde::Deserialize)]
struct Join {
    team: String,
    user: String,
}

#[derive(serde::Deserialize, serde::Serialize)]
struct Team {
    id: String,
    members: Vec<String>,
    #[serde(default)]
    version: u64,
}

async fn read_team(client: &Client, id: &str) -> Result<Team, HandlerError> {
    let get = client.get_item().table_name("teams");
    let get = get.key("id", AttributeValue::S(id.to_owned()));
    let item = get.send().await?.item.ok_or("no such team")?;
    Ok(serde_dynamo::from_item(item)?)
}

async fn join(client: Client, message: Message<Join>) -> Result<Transaction, HandlerError> {
    let mut team = read_team(&client, &message.body.team).await?;
    team.members.push(message.body.user);
    Ok(Transaction::new().put_if_unchanged("teams", ["id"], &team, "version"))
}

async fn rename(client: Client, message: Message<Join>) -> Result<Transaction, HandlerError> {
    let team = read_team(&client, &message.body.team).await?;
    let title = format!("{} and {} others", message.body.user, team.members.len());
    let rename = Update::of("teams")
        .key("id", &team.id)
        .set("title = :title")
        .increment("version", 1)
        .when("version = :read")
        .value(":title", title)
        .value(":read", team.version)
        .rerun_if_condition_fails();
    Ok(Transaction::new().write(rename))
}

async fn add_member(
    idempotency: &Idempotency,
    client: &Client,
    deadline: SystemTime,
) -> Result<Done<()>, Error> {
    let work = async |_| {
        let mut team = read_team(client, "t-1").await?;
        team.members.push("ana".to_owned());
        Ok(Transaction::new().put_if_unchanged("teams", ["id"], &team, "version"))
    };
    for _ in 0..4 {
        match idempotency.run("t-1/ana", &(), deadline, work).await {
            Err(error) if error.kind() == ErrorKind::Condition => continue,
            done => return done,
        }
    }
    idempotency.run("t-1/ana", &(), deadline, work).await
}

#[derive(serde::Deserialize)]
struct Sale {
    sku: String,
    quantity: u32,
}

async fn count(message: Message<Sale>) -> Result<Transaction, HandlerError> {
    let sale = &message.body;
    let product = Update::of("products").key("sku", &sale.sku);
    Ok(Transaction::new().write(product.increment("sold", sale.quantity)))
}

async fn start() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder().table("teams", ["id"]);
    let sandbox = tables.table("products", ["sku"]).start().await?;
    let team = json!({ "id": "t-1", "members": [], "version": 0 });
    sandbox.seed("teams", [team]).await?;
    Ok(sandbox)
}

fn joins(count: u32) -> Vec<SqsMessage> {
    let join = |user| sqs::json(&json!({ "team": "t-1", "user": format!("u-{user}") }));
    (0..count).map(join).collect()
}

fn sales(count: u32) -> Vec<SqsMessage> {
    let sale = |_| sqs::json(&json!({ "sku": "tea", "quantity": 2 }));
    (0..count).map(sale).collect()
}

fn function(sandbox: Sandbox) -> Result<SqsService<Join>, TestError> {
    let client = sandbox.client();
    let idempotency = sandbox.idempotency().build()?;
    let service = idempotency.sqs(move |message| join(client.clone(), message));
    Ok(service.key(Key::body("/user")?))
}

#[tokio::test]
async fn two_users_join_one_team_under_every_fault() -> Result<(), TestError> {
    let both_have_joined = async |sandbox: Sandbox| {
        let mut team: Team = sandbox.items("teams").await?.remove(0);
        team.members.sort();
        assert_eq!(team.members, ["u-0", "u-1"]);
        Ok(())
    };
    let (sandbox, joins) = (start().await?, joins(2));
    let cases = sandbox.under_every_fault(function, &joins, both_have_joined);
    let cases = cases.await?;
    assert!(cases.gaps().is_empty(), "{cases}");
    Ok(())
}

#[tokio::test]
async fn ten_messages_take_the_requests_of_the_table() -> Result<(), TestError> {
    for (concurrency, runs, requests) in [(10, 19, 47), (1, 10, 20)] {
        let sandbox = start().await?;
        // The most races are lost if all handlers that start together read before the first commit.
        let (client, all_have_read) = (sandbox.client(), Arc::new(Barrier::new(concurrency)));
        let started = AtomicUsize::new(0);
        let handler = move |message| {
            let is_first_run = started.fetch_add(1, Ordering::Relaxed) < 10;
            let (work, all_have_read) = (join(client.clone(), message), all_have_read.clone());
            async move {
                let transaction = work.await;
                if is_first_run {
                    all_have_read.wait().await;
                }
                transaction
            }
        };
        let service = sandbox.idempotency().build()?.sqs(handler);
        let service = service.concurrency(concurrency);
        let deliveries = sandbox.deliver(&service, &joins(10)).await;
        deliveries.assert_all(Outcome::Completed);
        let all = deliveries.requests();
        let reads = all.iter().filter(|one| **one == Request::Other).count();
        assert_eq!((reads, all.len() - reads), (runs, requests));
    }
    Ok(())
}

#[tokio::test]
async fn a_marked_update_runs_again() -> Result<(), TestError> {
    let sandbox = start().await?;
    let (client, idempotency) = (sandbox.client(), sandbox.idempotency().build()?);
    let service = idempotency.sqs(move |message| rename(client.clone(), message));
    let deliveries = sandbox.deliver(&service, &joins(3)).await;
    deliveries.assert_all(Outcome::Completed);
    assert_eq!(sandbox.items::<Team>("teams").await?[0].version, 3);
    Ok(())
}

#[tokio::test]
async fn the_loop_around_a_run_ends_with_its_result() -> Result<(), TestError> {
    let sandbox = start().await?;
    let (client, idempotency) = (sandbox.client(), sandbox.idempotency().build()?);
    let reasons = ["None", "ConditionalCheckFailed"];
    sandbox.fail(Request::Commit, Fault::canceled(&reasons));
    let deadline = sandbox.clock().now() + Duration::from_secs(30);
    let done = add_member(&idempotency, &client, deadline).await?;
    assert_eq!(done, Done::Completed(()));
    assert_eq!(sandbox.items::<Team>("teams").await?[0].members, ["ana"]);
    Ok(())
}

#[tokio::test]
async fn a_hundred_sales_take_two_requests() -> Result<(), TestError> {
    let sandbox = start().await?;
    let builder = sandbox.idempotency();
    let idempotency = builder.claim(Claim::AtCommit).build()?;
    let service = idempotency.sqs(count).concurrency(100);
    let service = service.group(Duration::from_millis(20));
    let deliveries = sandbox.deliver(&service, &sales(100)).await;
    deliveries.assert_all(Outcome::Completed);
    assert_eq!(deliveries.requests().len(), 2);
    assert_eq!(sandbox.items::<Value>("products").await?[0]["sold"], 200);
    Ok(())
}
