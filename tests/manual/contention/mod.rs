//! The programs of `docs/contention.md`, its numbers of requests, and the loop of `docs/run.md` around one of them.

pub mod decisions;
mod renaming;
mod shared_item;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::operation::get_item::builders::GetItemFluentBuilder;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{
    Claim, Clock as _, Done, Error, ErrorKind, HandlerError, Idempotency, Key, Message, Outcome,
    SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Fault, Mode, Request, Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};
use tokio::sync::Barrier;

use lambda_idempotency::Snapshot;

#[derive(serde::Deserialize)]
pub struct Join {
    pub team: String,
    pub user: String,
}

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Team {
    members: Vec<String>,
}

async fn join(client: Client, message: Message<Join>) -> Result<Transaction, HandlerError> {
    let get = client.get_item().table_name("teams");
    let get = get.key("id", AttributeValue::S(message.body.team));
    let (team, snapshot) = Snapshot::<Team>::read(get).await?;
    let mut team = team.unwrap_or_default();
    team.members.push(message.body.user);
    Ok(Transaction::new().write(snapshot.save(&team)))
}

pub fn get_team(client: &Client) -> GetItemFluentBuilder {
    let get = client.get_item().table_name("teams");
    get.key("id", AttributeValue::S("t-1".to_owned()))
}

async fn add_member(
    idempotency: &Idempotency,
    client: &Client,
    request_id: &str,
    deadline: SystemTime,
) -> Result<Done<()>, Error> {
    let user = "ana";
    let work = |_| {
        let (team, user) = ("t-1".to_owned(), user.to_owned());
        join(client.clone(), Message::new(Join { team, user }))
    };
    let mut longest_pause_ms = 50;
    for _ in 1..30 {
        match idempotency.run(request_id, user, deadline, work).await {
            Err(error) if error.kind() == ErrorKind::Condition => {}
            done => return done,
        }
        let pause = fastrand::u64(..=longest_pause_ms);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        longest_pause_ms = (2 * longest_pause_ms).min(1_000);
    }
    idempotency.run(request_id, user, deadline, work).await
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
    let team = json!({ "id": "t-1", "members": [] });
    sandbox.seed("teams", [team]).await?;
    Ok(sandbox)
}

pub fn joins(count: u32) -> Vec<SqsMessage> {
    let join =
        |id| sqs::json(&json!({ "request_id": id, "team": "t-1", "user": format!("u-{id}") }));
    (0..count).map(join).collect()
}

fn sales(count: u32) -> Vec<SqsMessage> {
    let sale = |id| sqs::json(&json!({ "sale_id": id, "sku": "tea", "quantity": 2 }));
    (0..count).map(sale).collect()
}

fn function(sandbox: Sandbox) -> Result<SqsService<Join>, TestError> {
    let client = sandbox.client();
    let idempotency = sandbox.idempotency().build()?;
    let handler = move |message| join(client.clone(), message);
    Ok(idempotency.sqs(handler).key(Key::body("/request_id")?))
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn two_users_join_one_team_under_every_fault() -> Result<(), TestError> {
    let both_have_joined = async |sandbox: Sandbox| {
        let mut team: Team = sandbox.items("teams").await?.remove(0);
        team.members.sort();
        assert_eq!(team.members, ["u-0", "u-1"]);
        Ok(())
    };
    let (sandbox, joins) = (start().await?, joins(2));
    sandbox
        .under_every_fault(function, &joins, both_have_joined)
        .await?;
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_join_keeps_what_an_admin_changes_meanwhile() -> Result<(), TestError> {
    let edit = async |sandbox: Sandbox| {
        let mut team: Team = sandbox.items("teams").await?.remove(0);
        team.members.push("admin".to_owned());
        let edited = json!({ "id": "t-1", "members": team.members, "name": "Red" });
        sandbox.seed("teams", [edited]).await
    };
    let nothing_is_lost = async |sandbox: Sandbox| {
        let mut team: Team = sandbox.items("teams").await?.remove(0);
        team.members.sort();
        assert_eq!(team.members, ["admin", "u-0", "u-1"]);
        assert_eq!(sandbox.items::<Value>("teams").await?[0]["name"], "Red");
        Ok(())
    };
    let test = start().await?.every_fault().modes([Mode::ClaimFirst]);
    let test = test.meanwhile(edit);
    test.run(function, &joins(2), nothing_is_lost).await?;
    Ok(())
}

#[tokio::test]
async fn two_joins_end_as_the_page_shows() -> Result<(), TestError> {
    for row in crate::shown::table("contention.md", "the same empty team") {
        let (sandbox, has_snapshot) = (start().await?, row[0][0] != "put");
        let (client, both_have_read) = (sandbox.client(), Arc::new(Barrier::new(2)));
        let started = AtomicUsize::new(0);
        let handler = move |message: Message<Join>| {
            let is_first_run = started.fetch_add(1, Ordering::Relaxed) < 2;
            let (get, both_have_read) = (get_team(&client), both_have_read.clone());
            async move {
                let (team, snapshot) = Snapshot::<Team>::read(get).await?;
                if is_first_run {
                    both_have_read.wait().await;
                }
                let mut team = team.unwrap_or_default();
                team.members.push(message.body.user);
                let item = json!({ "id": "t-1", "members": team.members });
                Ok(match has_snapshot {
                    true => Transaction::new().write(snapshot.save(&team)),
                    false => Transaction::new().put("teams", item),
                })
            }
        };
        let service = sandbox.idempotency().build()?.sqs(handler);
        for report in sandbox.deliver(&service, &joins(2)).await.reports() {
            assert_eq!(report.outcome.as_str(), row[1][0]);
        }
        let team: Team = sandbox.items("teams").await?.remove(0);
        assert_eq!(team.members.len().to_string(), row[2][0]);
    }
    Ok(())
}

#[tokio::test]
async fn the_races_of_ten_messages_more_than_double_the_requests() -> Result<(), TestError> {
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
        let shown = format!("{deliveries:?}");
        assert_eq!(shown.matches("completed, after 1 rerun").count(), runs - 10);
    }
    Ok(())
}

#[tokio::test]
async fn another_program_s_lock_notices_a_save_that_raises_its_version() -> Result<(), TestError> {
    #[derive(serde::Deserialize, serde::Serialize)]
    struct Versioned {
        members: Vec<String>,
        version: u64,
    }

    for (raise, is_overwritten) in [(0, true), (1, false)] {
        let sandbox = start().await?;
        let team = json!({ "id": "t-1", "members": [], "version": 7 });
        sandbox.seed("teams", [&team]).await?;
        let client = sandbox.client();
        let service = (sandbox.idempotency().build()?).sqs(move |message: Message<Join>| {
            let get = get_team(&client);
            async move {
                let (team, snapshot) = Snapshot::<Versioned>::read(get).await?;
                let mut team = team.ok_or("no such team")?;
                team.members.push(message.body.user);
                team.version += raise;
                Ok(Transaction::new().write(snapshot.save(&team)))
            }
        });
        let deliveries = sandbox.deliver(&service, &joins(1)).await;
        deliveries.assert_all(Outcome::Completed);
        let other = sandbox.client().put_item().table_name("teams");
        let other = other
            .set_item(Some(serde_dynamo::to_item(team)?))
            .condition_expression("version = :read")
            .expression_attribute_values(":read", AttributeValue::N("7".to_owned()));
        assert_eq!(other.send().await.is_ok(), is_overwritten);
    }
    Ok(())
}

/// `docs/steps.md` warns of this handler, whose read decides what its step sends.
#[tokio::test]
async fn a_rerun_gets_the_charge_for_what_the_first_run_has_read() -> Result<(), TestError> {
    let sandbox = start().await?;
    let cart = |count| json!({ "id": "t-1", "members": vec!["ana"; count] });
    sandbox.seed("teams", [cart(2)]).await?;
    let shop = sandbox.clone();
    let check_out = move |message: Message<Join>| {
        let shop = shop.clone();
        async move {
            let (team, snapshot) = Snapshot::<Team>::read(get_team(&shop.client())).await?;
            let price = 5 * team.unwrap_or_default().members.len();
            let charge = async |_| {
                shop.seed("teams", [cart(3)]).await?;
                Ok::<_, TestError>(price)
            };
            let charged = message.step("charge", charge).await?;
            let order = json!({ "sku": "order", "price": price, "charged": charged });
            let order = Transaction::new().put("products", order);
            Ok(order.write(snapshot.delete()))
        }
    };
    let service = sandbox.idempotency().strict_steps().build()?.sqs(check_out);
    let service = service.key(Key::body("/user")?);
    let deliveries = sandbox.deliver(&service, &joins(1)).await;
    deliveries.assert_all(Outcome::Completed);
    let order = json!({ "sku": "order", "price": 15, "charged": 10 });
    assert_eq!(sandbox.items::<Value>("products").await?, [order]);
    Ok(())
}

#[tokio::test]
async fn the_loop_around_a_run_ends_with_its_result() -> Result<(), TestError> {
    let sandbox = start().await?;
    let (client, idempotency) = (sandbox.client(), sandbox.idempotency().build()?);
    let reasons = ["None", "ConditionalCheckFailed"];
    sandbox.fail(Request::Commit, Fault::canceled(&reasons));
    let deadline = sandbox.clock().now() + Duration::from_secs(30);
    // The user joins, leaves, and joins again.
    for request_id in ["r-1", "r-2"] {
        let done = add_member(&idempotency, &client, request_id, deadline).await?;
        assert_eq!(done, Done::Completed(()));
        assert_eq!(sandbox.items::<Team>("teams").await?[0].members, ["ana"]);
        sandbox
            .seed("teams", [json!({ "id": "t-1", "members": [] })])
            .await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_hundred_sales_take_two_requests() -> Result<(), TestError> {
    let sandbox = start().await?;
    let builder = sandbox.idempotency();
    let idempotency = builder.consumer("sales").claim(Claim::AtCommit).build()?;
    let service = idempotency.sqs(count).concurrency(100);
    let service = service.group(Duration::from_millis(20));
    let service = service.key(Key::body("/sale_id")?);
    let deliveries = sandbox.deliver(&service, &sales(100)).await;
    deliveries.assert_all(Outcome::Completed);
    assert_eq!(deliveries.requests().len(), 2);
    let sent_again = sandbox.deliver(&service, &sales(100)).await;
    sent_again.assert_all(Outcome::Duplicate);
    assert_eq!(sandbox.items::<Value>("products").await?[0]["sold"], 200);
    Ok(())
}
