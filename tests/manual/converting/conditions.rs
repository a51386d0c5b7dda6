//! The rows of "Writes whose failed condition you catch".

use aws_sdk_dynamodb::operation::put_item::builders::PutItemFluentBuilder;
use aws_sdk_dynamodb::operation::update_item::builders::UpdateItemFluentBuilder;
use lambda_idempotency::{Snapshot, Transaction, Update};
use lambda_idempotency_testing::TestError;
use serde::{Deserialize, Serialize};

use super::harness::{Club, assert_same, holds};
use crate::contention::Join;
use crate::support::{number, text};

#[tokio::test]
async fn a_failure_that_is_ignored() {
    assert_same(
        async |club, join| {
            club.badge(&join.user).send().await?;
            holds(club.take_locker()).await.map(drop)
        },
        async |club, message| {
            let badge = Transaction::new().write(club.badge(&message.body.user));
            Ok(badge.clone().write(club.take_locker()).or_else(badge))
        },
    )
    .await;
}

#[tokio::test]
async fn a_failure_that_is_recorded_in_another_item() {
    assert_same(
        async |club, join| {
            if !holds(club.take_locker()).await? {
                club.badge(&join.user).send().await?;
            }
            Ok(())
        },
        async |club, message| {
            let reject = Transaction::new().write(club.badge(&message.body.user));
            Ok(Transaction::new().write(club.take_locker()).or_else(reject))
        },
    )
    .await;
}

fn count_if_it_exists(club: &Club) -> UpdateItemFluentBuilder {
    club.update("ADD visits :one")
        .condition_expression("attribute_exists(id)")
}

fn create(club: &Club) -> PutItemFluentBuilder {
    let put = club
        .client
        .put_item()
        .table_name("teams")
        .item("id", text("t-1"));
    put.item("visits", number(1))
        .item("title", text("New team"))
}

async fn count_or_create(club: Club, _: Join) -> Result<(), TestError> {
    if !holds(count_if_it_exists(&club)).await? {
        create(&club).send().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_missing_item_is_created_by_one_update() {
    assert_same(count_or_create, async |_, message| {
        let visit = Update::of("teams")
            .key("id", &message.body.team)
            .increment("visits", 1)
            .set("title = if_not_exists(title, :title)")
            .value(":title", "New team");
        Ok(Transaction::new().write(visit))
    })
    .await;
}

#[tokio::test]
async fn a_missing_item_is_created_by_an_alternative() {
    assert_same(count_or_create, async |club, _| {
        let (update, put) = (count_if_it_exists(&club), create(&club));
        let create = Transaction::new().write(put);
        Ok(Transaction::new().write(update).or_else(create))
    })
    .await;
}

#[tokio::test]
async fn after_a_second_test_a_put_in_an_alternative_loses_no_visit() {
    assert_same(count_or_create, async |club, _| {
        let both = "attribute_exists(id) AND attribute_not_exists(closed_at)";
        let count = Transaction::new().write(count_if_it_exists(&club).condition_expression(both));
        Ok(count.or_else(Transaction::new().write(create(&club))))
    })
    .await;
}

#[derive(Default, Deserialize, Serialize)]
struct Team {
    #[serde(skip_serializing_if = "Option::is_none")]
    lockers: Option<u32>,
}

#[tokio::test]
async fn a_failure_that_leads_to_another_change_of_the_item() {
    assert_same(
        async |club, _| {
            if !holds(club.take_locker()).await? {
                let refill = club.update("SET lockers = :new");
                refill
                    .expression_attribute_values(":new", number(20))
                    .send()
                    .await?;
            }
            Ok(())
        },
        async |club, _| {
            let get = crate::contention::get_team(&club.client);
            let (team, snapshot) = Snapshot::<Team>::read(get).await?;
            let left = team.and_then(|team| team.lockers?.checked_sub(1));
            Ok(Transaction::new().write(snapshot.save(&Team {
                lockers: left.or(Some(20)),
            })))
        },
    )
    .await;
}

/// Two of the three teams never have a locker.
#[tokio::test]
async fn conditions_that_fail_independently() {
    const TEAMS: [&str; 3] = ["t-0", "t-1", "t-2"];
    assert_same(
        async |club, _| {
            for id in TEAMS {
                holds(club.take_locker().key("id", text(id))).await?;
            }
            Ok(())
        },
        async |club, _| {
            let mut transaction = Transaction::new();
            for id in TEAMS {
                let get = club.client.get_item().table_name("teams");
                let (team, snapshot) = Snapshot::<Team>::read(get.key("id", text(id))).await?;
                if let lockers @ Some(_) = team.and_then(|team| team.lockers?.checked_sub(1)) {
                    transaction.push(snapshot.save(&Team { lockers }));
                }
            }
            Ok(transaction)
        },
    )
    .await;
}
