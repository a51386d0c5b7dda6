//! An increment that depends on the stored item, as in "Ignore outdated messages" of
//! `docs/effects.md`.

use aws_sdk_dynamodb::Client;
use lambda_idempotency::{
    HandlerError, Message, Outcome, Snapshot, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, SqsMessage, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::support::text;

/// Whether Ana follows Bo.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Edge {
    follows: bool,
    version: Option<u64>,
}

fn add_followers(difference: i64) -> Transaction {
    let user = Update::of("users").key("id", "bo");
    Transaction::new().write(user.increment("followers", difference))
}

/// The page warns of this handler.
async fn count_each_message(message: Message<Edge>) -> Result<Transaction, HandlerError> {
    let Edge { follows, version } = message.body;
    let always = add_followers(if follows { 1 } else { -1 });
    let edge = json!({ "id": "ana-bo", "follows": follows, "version": version });
    let newest = always.clone().put_if_newer("edges", edge, "version");
    Ok(newest.if_stale(always))
}

async fn count_the_difference(
    client: Client,
    message: Message<Edge>,
) -> Result<Transaction, HandlerError> {
    let get = client.get_item().table_name("edges");
    let (stored, snapshot) = Snapshot::<Edge>::read(get.key("id", text("ana-bo"))).await?;
    let (stored, new) = (stored.unwrap_or_default(), message.body);
    if stored.version >= new.version {
        return Ok(Transaction::new());
    }
    let difference = i64::from(new.follows) - i64::from(stored.follows);
    Ok(add_followers(difference).write(snapshot.save(&new)))
}

async fn start() -> Result<(Sandbox, SqsService<Edge>), TestError> {
    let tables = Sandbox::builder().table("edges", ["id"]);
    let sandbox = tables.table("users", ["id"]).start().await?;
    let (client, idempotency) = (sandbox.client(), sandbox.idempotency().build()?);
    let service = idempotency.sqs(move |message| count_the_difference(client.clone(), message));
    Ok((sandbox, service))
}

fn message((version, follows): (u64, bool)) -> SqsMessage {
    sqs::json(&json!({ "version": version, "follows": follows }))
}

/// Returns whether Ana follows Bo, and the number of Bo's followers.
async fn state(sandbox: &Sandbox) -> Result<Value, TestError> {
    let edges = sandbox.items::<Value>("edges").await?;
    let users = sandbox.items::<Value>("users").await?;
    Ok(json!([edges[0]["follows"], users[0]["followers"]]))
}

#[tokio::test]
async fn with_if_stale_two_messages_give_one_edge_and_two_followers() -> Result<(), TestError> {
    let (sandbox, _) = start().await?;
    let service = sandbox.idempotency().build()?.sqs(count_each_message);
    let messages = [(2, true), (1, true)].map(message);
    let delivered = sandbox.deliver(&service, &messages).await;
    delivered.assert_all(Outcome::Completed);
    assert_eq!(state(&sandbox).await?, json!([true, 2]));
    Ok(())
}

#[tokio::test]
async fn with_a_snapshot_the_count_follows_the_edge_in_any_order() -> Result<(), TestError> {
    for (changes, expected) in [
        ([(1, true), (2, true), (2, true)], json!([true, 1])),
        ([(3, true), (2, false), (1, true)], json!([true, 1])),
        ([(1, true), (3, false), (2, true)], json!([false, 0])),
        ([(3, false), (1, true), (2, true)], json!([false, 0])),
    ] {
        for batch_size in [1, 3] {
            let (sandbox, service) = start().await?;
            for batch in changes.map(message).chunks(batch_size) {
                let delivered = sandbox.deliver(&service, batch).await;
                delivered.assert_all(Outcome::Completed);
            }
            assert_eq!(state(&sandbox).await?, expected, "{changes:?}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn an_old_edge_without_a_version_is_not_counted_again() -> Result<(), TestError> {
    let (sandbox, service) = start().await?;
    let edge = json!({ "id": "ana-bo", "follows": true });
    sandbox.seed("edges", [edge]).await?;
    let user = json!({ "id": "bo", "followers": 1 });
    sandbox.seed("users", [user]).await?;
    for (version, follows, followers) in [(0, true, 1), (1, false, 0)] {
        let change = message((version, follows));
        let delivered = sandbox.deliver(&service, [&change]).await;
        delivered.assert_all(Outcome::Completed);
        assert_eq!(state(&sandbox).await?, json!([follows, followers]));
    }
    Ok(())
}
