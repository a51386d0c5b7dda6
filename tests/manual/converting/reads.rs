//! The rows of "Reads".

use aws_sdk_dynamodb::types::ReturnValue;
use bigdecimal::BigDecimal;
use lambda_idempotency::{Snapshot, Transaction};
use lambda_idempotency_testing::TestError;
use serde::{Deserialize, Serialize};

use super::harness::{Club, GENERATED, assert_same};
use crate::contention::decisions::{print_badge, rename};
use crate::contention::{Join, get_team};
use crate::support::{number, text};

async fn double_the_funds(club: Club, _: Join) -> Result<(), TestError> {
    let team = club.team().await?;
    let funds: BigDecimal = team
        .get("funds")
        .map_or("0", |funds| funds.as_n().unwrap())
        .parse()?;
    let update = club.update("SET funds = :funds REMOVE vacancy");
    update
        .expression_attribute_values(":funds", number(funds.double() + 1))
        .send()
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_write_to_the_item_that_was_read() {
    #[derive(Default, Deserialize, Serialize)]
    struct Team {
        #[serde(with = "lambda_idempotency::number")]
        funds: BigDecimal,
        #[serde(skip_serializing_if = "Option::is_none")]
        vacancy: Option<bool>,
    }

    assert_same(double_the_funds, async |club, _| {
        let (team, snapshot) = Snapshot::<Team>::read(get_team(&club.client)).await?;
        let funds = team.unwrap_or_default().funds.double() + 1;
        Ok(Transaction::new().write(snapshot.save(&Team {
            funds,
            vacancy: None,
        })))
    })
    .await;
}

/// The harness has to notice this mistake, which one batch alone does not show.
#[tokio::test]
#[should_panic(expected = "in a race of 3 batches")]
async fn a_write_without_the_snapshot_loses_updates() {
    assert_same(
        async |club, _| Ok(club.update("ADD visits :one").send().await.map(drop)?),
        async |club, _| {
            let read = club.team().await?.remove("visits").unwrap_or(number(0));
            let set = club.update("SET visits = :read + :one");
            Ok(Transaction::new().write(set.expression_attribute_values(":read", read)))
        },
    )
    .await;
}

#[tokio::test]
async fn a_write_to_another_item() {
    assert_same(
        async |club, join| {
            let team = club.team().await?;
            let size = team
                .get("members")
                .map_or(0, |members| members.as_l().unwrap().len());
            club.badge(&join.user)
                .item("team_size", number(size))
                .send()
                .await?;
            Ok(())
        },
        |club, message| print_badge(club.client, message),
    )
    .await;
}

#[tokio::test]
async fn a_read_that_only_declines() {
    assert_same(
        async |club, join| {
            if !club.team().await?.is_empty() {
                club.badge(&join.user).send().await?;
            }
            Ok(())
        },
        async |club, message| {
            Ok(match club.team().await?.is_empty() {
                true => Transaction::new(),
                false => Transaction::new().write(club.badge(&message.body.user)),
            })
        },
    )
    .await;
}

#[tokio::test]
async fn a_query_and_then_a_new_item() {
    #[derive(Deserialize, Serialize)]
    struct Captain {
        team: String,
        user: String,
    }

    async fn has_captain(club: &Club, team: &str) -> Result<bool, TestError> {
        let query = club.client.query().table_name("badges");
        let query = query
            .index_name("by_team")
            .key_condition_expression("team = :team")
            .expression_attribute_values(":team", text(team));
        Ok(query.send().await?.count > 0)
    }

    assert_same(
        async |club, join| {
            if !has_captain(&club, &join.team).await? {
                let badge = club.badge(&format!("{GENERATED}{}", uuid::Uuid::new_v4()));
                badge
                    .item("team", text(&join.team))
                    .item("user", text(&join.user))
                    .send()
                    .await?;
            }
            Ok(())
        },
        async |club, message| {
            let Join { team, user } = message.body;
            if has_captain(&club, &team).await? {
                return Ok(Transaction::new());
            }
            let get = club.client.get_item().table_name("badges");
            let get = get.key("id", text(&format!("{GENERATED}{team}")));
            let (captain, snapshot) = Snapshot::<Captain>::read(get).await?;
            Ok(Transaction::new().write(snapshot.save(&captain.unwrap_or(Captain { team, user }))))
        },
    )
    .await;
}

#[tokio::test]
async fn a_lock_of_your_own() {
    assert_same(
        async |club, _| {
            let team = club.team().await?;
            let Some(version) = team.get("version") else {
                return Ok(());
            };
            let title = format!("{}!", team["title"].as_s().unwrap());
            club.update("SET title = :title ADD version :one")
                .condition_expression("version = :read")
                .expression_attribute_values(":title", text(&title))
                .expression_attribute_values(":read", version.clone())
                .send()
                .await?;
            Ok(())
        },
        |club, message| rename(club.client, message),
    )
    .await;
}

#[tokio::test]
async fn returned_values() {
    #[derive(Deserialize, Serialize)]
    struct Team {
        visits: u32,
    }

    assert_same(
        async |club, join| {
            let add = club
                .update("ADD visits :one")
                .return_values(ReturnValue::UpdatedNew);
            let team = add.send().await?.attributes.unwrap();
            club.badge(&join.user)
                .item("number", team["visits"].clone())
                .send()
                .await?;
            Ok(())
        },
        async |club, message| {
            let (team, snapshot) = Snapshot::<Team>::read(get_team(&club.client)).await?;
            let visits = team.map_or(0, |team| team.visits) + 1;
            let badge = club
                .badge(&message.body.user)
                .item("number", number(visits));
            Ok(Transaction::new()
                .write(snapshot.save(&Team { visits }))
                .write(badge))
        },
    )
    .await;
}
