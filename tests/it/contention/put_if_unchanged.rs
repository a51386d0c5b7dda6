//! The deprecated lock on a version keeps working as it did.

#![expect(deprecated)]

use lambda_idempotency::{Message, Transaction, Update};
use serde_json::{Value, json};

use super::marks::store;
use super::{TEAM, Teams, handler, lab, numbers};
use crate::support::number;

#[tokio::test]
async fn each_message_of_a_batch_raises_the_version() {
    let lab = lab().await;
    let teams = Teams::of(&lab);
    let join = handler(&teams, async |teams, message: Message<u32>| {
        let (mut team, _) = teams.read().await;
        team.members.push(message.body);
        let team = json!({ "id": TEAM, "members": team.members, "version": team.version });
        Ok(Transaction::new().put_if_unchanged(&teams.table, ["id"], team, "version"))
    });
    let service = lab.idempotency().sqs(join);
    assert!(lab.failures(&service, numbers(0..10)).await.is_empty());
    assert_eq!(teams.members().await, Vec::from_iter(0..10));
    assert_eq!(teams.read().await.0.version, 10);
}

#[tokio::test]
async fn zero_null_and_a_missing_version_match_each_other() {
    let lab = lab().await;
    let idempotency = lab.idempotency();
    let unversioned = [
        json!({ "id": TEAM }),
        json!({ "id": TEAM, "version": null }),
        json!({ "id": TEAM, "version": 0 }),
    ];
    for stored in &unversioned {
        for read in &unversioned {
            store(&lab, stored.clone()).await;
            let put =
                Transaction::new().put_if_unchanged(&lab.tables.accounts, ["id"], read, "version");
            let (key, work) = (format!("{stored} {read}"), async || {
                Ok(put.returning(String::new()))
            });
            lab.run_under(&idempotency, &key, work).await.unwrap();
            let item = lab.item(&lab.tables.accounts, TEAM).await.unwrap();
            assert_eq!(item["version"], number(1), "{key}");
        }
    }
}

#[test]
fn a_mistake_says_what_to_do() {
    let put = |key: &[&str], version: Value| {
        let item = json!({ "id": "secret", "version": version });
        Transaction::new().put_if_unchanged("teams", key, item, "version")
    };
    let update = Update::of("teams").key("id", "secret").increment("n", 1);
    for (transaction, words) in [
        (put(&["team_id"], json!(1)), "no attribute \"team_id\""),
        (put(&[], json!(1)), "give it the partition key"),
        (put(&["id", "version"], json!(1)), "a part of the key"),
        (put(&["id"], json!("secret")), "not a whole number"),
        (put(&["id"], json!(1.5)), "not a whole number"),
        (put(&["id"], json!(-1)), "not a whole number"),
        (put(&["id"], json!(1)).write(update), "the same item"),
    ] {
        let error = transaction.validate().unwrap_err().to_string();
        assert!(
            error.contains(words) && !error.contains("secret"),
            "{error}"
        );
    }
}
