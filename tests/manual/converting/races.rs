//! The kit finds a lost update although the function handles one message at a time.

use aws_sdk_dynamodb::Client;
use lambda_idempotency::{HandlerError, Key, Message, Transaction};
use lambda_idempotency_testing::{Sandbox, Stream, TestError};
use serde_json::json;

use crate::contention::{Join, get_team, joins};

#[derive(Default, serde::Deserialize)]
struct Team {
    members: Vec<String>,
}

async fn join_without_a_lock<S>(
    client: Client,
    message: Message<Join, S>,
) -> Result<Transaction, HandlerError> {
    let stored = get_team(&client).consistent_read(true).send().await?.item;
    let mut team: Team = stored
        .map(serde_dynamo::from_item)
        .transpose()?
        .unwrap_or_default();
    team.members.push(message.body.user);
    Ok(Transaction::new().put("teams", json!({ "id": "t-1", "members": team.members })))
}

async fn both_have_joined(sandbox: Sandbox) -> Result<(), TestError> {
    assert_eq!(sandbox.items::<Team>("teams").await?[0].members.len(), 2);
    Ok(())
}

#[tokio::test]
async fn two_invocations_of_a_queue_race() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("teams", ["id"]).start().await?;
    let function = |sandbox: Sandbox| {
        let (idempotency, client) = (sandbox.idempotency().build()?, sandbox.client());
        let service = idempotency.sqs(move |message| join_without_a_lock(client.clone(), message));
        Ok(service.key(Key::body("/user")?).concurrency(1))
    };
    let cases = sandbox
        .under_every_fault(function, &joins(2), both_have_joined)
        .await;
    let report = cases.unwrap_err().to_string();
    assert!(report.contains("in separate environments"), "{report}");
    Ok(())
}

#[tokio::test]
async fn a_stream_races_only_with_two_busy_shards() -> Result<(), TestError> {
    let sandbox = Sandbox::builder()
        .table("teams", ["id"])
        .table("parked", ["id"])
        .start()
        .await?;
    let function = |sandbox: Sandbox| {
        let (idempotency, client) = (sandbox.idempotency().build()?, sandbox.client());
        let service =
            idempotency.kinesis(move |message| join_without_a_lock(client.clone(), message));
        Ok(service
            .key_by(|join: &Join| join.user.clone())
            .park_permanent("parked")
            .in_order())
    };
    let test_with = async |shards| {
        let mut stream = Stream::kinesis("joins", sandbox.clock()).shards(shards);
        for user in ["ana", "bo"] {
            stream.put(user, &json!({ "team": "t-1", "user": user }));
        }
        sandbox
            .stream_under_every_fault(function, &stream, both_have_joined)
            .await
    };
    let report = test_with(16).await.unwrap_err().to_string();
    assert!(report.contains("in separate environments"), "{report}");
    let report = test_with(1).await.unwrap_err().to_string();
    assert!(report.contains("Gap::NoRace"), "{report}");
    Ok(())
}
