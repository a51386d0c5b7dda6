//! The rows of "Other writes".

use std::collections::BTreeMap;

use aws_sdk_dynamodb::types::{
    self as sdk, AttributeAction, AttributeValue, AttributeValueUpdate, ExpectedAttributeValue,
    PutRequest, TransactWriteItem, WriteRequest,
};
use lambda_idempotency::{Message, Outcome, Snapshot, Transaction, Write};
use lambda_idempotency_testing::{Fault, TestError};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::harness::{Club, assert_same, boxed, holds};
use crate::contention::{Join, get_team, joins};
use crate::support::{number, text};

async fn save_and_count(club: Club, join: Join) -> Result<(), TestError> {
    club.badge(&join.user).send().await?;
    club.update("ADD visits :one").send().await?;
    Ok(())
}

#[tokio::test]
async fn a_put_and_an_update() {
    assert_same(save_and_count, async |club, message| {
        let badge = Transaction::new().write(club.badge(&message.body.user));
        Ok(badge.write(club.update("ADD visits :one")))
    })
    .await;
}

#[tokio::test]
async fn a_delete() {
    assert_same(
        async |club, join| {
            let delete = club.client.delete_item().table_name("teams");
            delete.key("id", text(&join.team)).send().await?;
            Ok(())
        },
        async |club, message| {
            let delete = club.client.delete_item().table_name("teams");
            Ok(Transaction::new().write(delete.key("id", text(&message.body.team))))
        },
    )
    .await;
}

#[tokio::test]
async fn a_repository() {
    struct Repository(Club);

    impl Repository {
        fn save(&self, user: &str) -> Write {
            self.0.badge(user).into()
        }

        fn count(&self) -> Write {
            self.0.update("ADD visits :one").into()
        }
    }

    assert_same(save_and_count, async |club, message| {
        let repository = Repository(club);
        Ok(Transaction::from_iter([
            repository.save(&message.body.user),
            repository.count(),
        ]))
    })
    .await;
}

fn badge_ids(join: &Join) -> [String; 2] {
    ["door", "gym"].map(|kind| format!("{kind}/{}", join.user))
}

#[tokio::test]
async fn writes_in_a_loop() {
    assert_same(
        async |club, join| {
            for id in badge_ids(&join) {
                club.badge(&id).send().await?;
            }
            Ok(())
        },
        async |club, message| {
            let mut transaction = Transaction::new();
            for id in badge_ids(&message.body) {
                transaction.push(club.badge(&id));
            }
            Ok(transaction)
        },
    )
    .await;
}

#[tokio::test]
async fn a_transaction() {
    fn items(join: &Join) -> Result<Vec<TransactWriteItem>, TestError> {
        let put = sdk::Put::builder()
            .table_name("badges")
            .item("id", text(&join.user));
        let add = sdk::Update::builder()
            .table_name("teams")
            .key("id", text(&join.team));
        let add = add
            .update_expression("ADD visits :one")
            .expression_attribute_values(":one", number(1));
        let item = TransactWriteItem::builder;
        Ok(vec![
            item().put(put.build()?).build(),
            item().update(add.build()?).build(),
        ])
    }

    assert_same(
        async |club, join| {
            let request = club
                .client
                .transact_write_items()
                .set_transact_items(Some(items(&join)?));
            request.send().await?;
            Ok(())
        },
        async |_, message| Ok(items(&message.body)?.into_iter().collect()),
    )
    .await;
}

#[tokio::test]
async fn a_batch_of_writes() {
    async fn write_batch(club: Club, join: Join) -> Result<(), TestError> {
        let puts = badge_ids(&join).map(|id| {
            let put = PutRequest::builder().item("id", text(&id)).build().unwrap();
            WriteRequest::builder().put_request(put).build()
        });
        let batch = club.client.batch_write_item();
        let written = batch.request_items("badges", puts.into()).send().await?;
        if !written.unprocessed_items.unwrap_or_default().is_empty() {
            return Err("some badges were not written".into());
        }
        Ok(())
    }

    assert_same(write_batch, async |club, message| {
        Ok(badge_ids(&message.body)
            .iter()
            .map(|id| club.badge(id))
            .collect())
    })
    .await;
    let kept = async |club, message: Message<Join>| {
        write_batch(club, message.body).await?;
        Ok(Transaction::new())
    };
    assert_same(write_batch, kept).await;

    let club = Club::start(false).await.unwrap();
    let service = club.service(&boxed(kept), 1).unwrap();
    club.home.fail("BatchWriteItem", Fault::PartlyProcessed);
    for outcome in [Outcome::Failed, Outcome::Completed] {
        club.home
            .deliver(&service, &joins(1))
            .await
            .assert_all(outcome);
    }
}

#[tokio::test]
async fn two_independent_updates_of_one_item() {
    assert_same(
        async |club, _| {
            club.update("ADD visits :one").send().await?;
            club.update("REMOVE vacancy").send().await?;
            Ok(())
        },
        async |club, _| Ok(Transaction::new().write(club.update("ADD visits :one REMOVE vacancy"))),
    )
    .await;
}

#[tokio::test]
async fn a_write_that_builds_on_another() {
    #[derive(Default, Deserialize, Serialize)]
    #[serde(default)]
    struct Team {
        scores: BTreeMap<String, u32>,
    }

    assert_same(
        async |club, join| {
            let create = club.update("SET scores = if_not_exists(scores, :empty)");
            create
                .expression_attribute_values(":empty", AttributeValue::M([].into()))
                .send()
                .await?;
            let set = club.update("SET scores.#user = :one");
            set.expression_attribute_names("#user", join.user)
                .send()
                .await?;
            Ok(())
        },
        async |club, message| {
            let (team, snapshot) = Snapshot::<Team>::read(get_team(&club.client)).await?;
            let mut team = team.unwrap_or_default();
            team.scores.insert(message.body.user, 1);
            Ok(Transaction::new().write(snapshot.save(&team)))
        },
    )
    .await;
}

#[tokio::test]
async fn legacy_parameters() {
    assert_same(
        async |club, _| {
            let add = AttributeValueUpdate::builder()
                .action(AttributeAction::Add)
                .value(number(1));
            let is_missing = ExpectedAttributeValue::builder().exists(false);
            let update = club.update("").set_update_expression(None);
            let update = update.attribute_updates("visits", add.build());
            assert!(holds(update.expected("closed", is_missing.build())).await?);
            Ok(())
        },
        async |club, _| {
            let add = club.update("ADD visits :one");
            Ok(Transaction::new().write(add.condition_expression("attribute_not_exists(closed)")))
        },
    )
    .await;
}

#[tokio::test]
async fn several_types_of_messages() {
    #[derive(Deserialize)]
    #[serde(tag = "type")]
    enum Event {
        Joined { user: String },
        Visited,
    }

    /// The harness has one type of message, so the user decides the type.
    fn body(join: &Join) -> Value {
        let kind = if join.user.as_str() < "u-4" {
            "Joined"
        } else {
            "Visited"
        };
        json!({ "type": kind, "user": join.user })
    }

    assert_same(
        async |club, join| {
            match body(&join)["type"].as_str() {
                Some("Joined") => drop(club.badge(&join.user).send().await?),
                _ => drop(club.update("ADD visits :one").send().await?),
            }
            Ok(())
        },
        async |club, message| {
            Ok(match serde_json::from_value(body(&message.body))? {
                Event::Joined { user } => Transaction::new().write(club.badge(&user)),
                Event::Visited => Transaction::new().write(club.update("ADD visits :one")),
            })
        },
    )
    .await;
}

fn with_client_abroad(club: Club) -> Club {
    Club {
        client: club.abroad.client(),
        ..club
    }
}

#[tokio::test]
async fn a_write_in_another_region() {
    assert_same(
        async |club, _| {
            with_client_abroad(club)
                .update("ADD visits :one")
                .send()
                .await?;
            Ok(())
        },
        async |club, message| {
            let idempotency = club.abroad.idempotency().build()?;
            let add = Transaction::new().write(with_client_abroad(club).update("ADD visits :one"));
            let key = message.downstream_key("abroad");
            idempotency
                .run(key, &(), message.deadline(), async |_| Ok(add))
                .await?;
            Ok(Transaction::new())
        },
    )
    .await;
}

/// The page warns of this.
#[tokio::test]
async fn a_returned_write_ignores_the_region_of_its_client() {
    assert_same(save_and_count, async |club, message| {
        let badge = Transaction::new().write(club.badge(&message.body.user));
        Ok(badge.write(with_client_abroad(club).update("ADD visits :one")))
    })
    .await;
}
