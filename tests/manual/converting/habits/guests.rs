//! "Create an item if it is missing", with an attribute that only some items have. A visit without
//! an account creates a guest's account, which expires.

use lambda_idempotency::{Message, Snapshot, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::versions::{Sent, converted, old};
use super::{Handled, Job, get_item, job, put_item};
use crate::converting::harness::holds;
use crate::support::{number, text};

const EXPIRY: u64 = 4_000_000_000;

#[derive(Deserialize, Serialize)]
struct Account {
    visits: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiry: Option<u64>,
}

async fn old_visit(sandbox: Sandbox, job: Job) -> Sent {
    let count = sandbox.client().update_item().table_name("items");
    let count = count
        .key("id", text(&job.id))
        .update_expression("ADD visits :one")
        .condition_expression("attribute_exists(id)")
        .expression_attribute_values(":one", number(1));
    if !holds(count).await? {
        let guest = put_item(&sandbox, "items", &job.id).item("visits", number(1));
        guest.item("expiry", number(EXPIRY)).send().await?;
    }
    Ok(())
}

async fn with_one_update(_: Sandbox, message: Message<Job>) -> Handled {
    let visit = Update::of("items")
        .key("id", &message.body.id)
        .increment("visits", 1)
        .set("expiry = if_not_exists(expiry, :expiry)")
        .value(":expiry", EXPIRY);
    Ok(Transaction::new().write(visit))
}

async fn with_a_snapshot(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let get = get_item(&sandbox, "items", &message.body.id);
    let (account, snapshot) = Snapshot::<Account>::read(get).await?;
    let mut account = account.unwrap_or(Account {
        visits: 0,
        expiry: Some(EXPIRY),
    });
    account.visits += 1;
    Ok(Transaction::new().write(snapshot.save(&account)))
}

#[tokio::test]
async fn if_not_exists_gives_a_permanent_account_an_expiry() -> Result<(), TestError> {
    let guest = json!({ "id": "guest", "visits": 1, "expiry": EXPIRY });
    let permanent = json!({ "id": "member", "visits": 6 });
    let expiring = json!({ "id": "member", "visits": 6, "expiry": EXPIRY });
    for (version, member) in [
        (old(old_visit).await, permanent.clone()),
        (converted(with_one_update).await, expiring),
        (converted(with_a_snapshot).await, permanent),
    ] {
        let stored = json!({ "id": "member", "visits": 5 });
        version.sandbox.seed("items", [stored]).await?;
        assert!(version.finishes(&job("guest")).await);
        assert!(version.finishes(&job("member")).await);
        let accounts = version.sandbox.items::<Value>("items").await?;
        assert_eq!(accounts, [guest.clone(), member]);
    }
    Ok(())
}
