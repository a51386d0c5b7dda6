//! The conditions that make a message run again, and the mistakes in them.

use std::sync::Arc;

use aws_sdk_dynamodb::types::{ConditionCheck, Put};
use lambda_idempotency::{Claim, Message, Reason, Transaction, Update, Write};
use serde_json::{Value, json};

use super::{TEAM, Teams, handler, lab, lab_with, numbers};
use crate::support::{COMMIT, Fault, Item, Lab, ManualClock, number, text};

pub(super) async fn store(lab: &Lab, item: Value) {
    let item: Item = serde_dynamo::to_item(item).unwrap();
    let put = lab.direct.put_item().table_name(&lab.tables.accounts);
    put.set_item(Some(item)).send().await.unwrap();
}

#[tokio::test]
async fn a_marked_check_covers_an_item_that_the_handler_only_reads() {
    let lab = lab().await;
    store(&lab, json!({ "id": TEAM, "members": [], "version": 1 })).await;
    let (teams, copies) = (Teams::of(&lab), Arc::new(lab.tables.payments.clone()));
    let copy = handler(&teams, move |teams, _: Message<u32>| {
        let copies = Arc::clone(&copies);
        async move {
            let version = teams.read().await.0.version;
            if version == 1 {
                drop(teams.join_and_lose(0).await);
            }
            let unchanged = ConditionCheck::builder()
                .table_name(&teams.table)
                .key("id", text(TEAM))
                .condition_expression("version = :read")
                .expression_attribute_values(":read", number(version));
            Ok(Transaction::new()
                .put(&*copies, json!({ "id": "copy", "version": version }))
                .write(Write::from(unchanged.build()?).rerun_if_condition_fails()))
        }
    });
    let service = lab.idempotency().sqs(copy);
    assert!(lab.failures(&service, numbers([1])).await.is_empty());
    let copy = lab.item(&lab.tables.payments, "copy").await.unwrap();
    assert_eq!(copy["version"], number(2));
}

#[tokio::test]
async fn losers_take_turns_even_if_the_key_of_their_put_is_unknown() {
    let lab = lab_with(ManualClock::standing()).await;
    let teams = Teams::of(&lab);
    let join = handler(&teams, async |teams, message: Message<u32>| {
        let (mut team, snapshot) = teams.read().await;
        team.members.push(message.body);
        let put: Put = snapshot.replace(&team).action().put.clone().unwrap();
        Ok(Transaction::new().write(Write::from(put).rerun_if_condition_fails()))
    });
    let service = lab.idempotency().sqs(join);
    assert!(lab.failures(&service, numbers(0..10)).await.is_empty());
    assert!(teams.reads() <= 20, "{}", teams.reads());
    assert_eq!(teams.members().await, Vec::from_iter(0..10));
}

#[tokio::test]
async fn a_failed_version_guard_counts_before_a_lost_race() {
    let lab = lab().await;
    store(&lab, json!({ "id": "guarded", "version": 5 })).await;
    let teams = Teams::of(&lab);
    let outdated = handler(&teams, async |teams, _: Message<u32>| {
        let older = json!({ "id": "guarded", "version": 4 });
        let transaction = teams.join_and_lose(1).await;
        Ok(transaction.put_if_newer(&teams.table, older, "version"))
    });
    let service = lab.idempotency().sqs(outdated);
    assert!(lab.failures(&service, numbers([1])).await.is_empty());
    let report = lab.take_report();
    assert_eq!((report.reason, report.reruns), (Some(Reason::Stale), 0));
}

#[tokio::test]
async fn an_alternative_waits_until_dynamodb_has_evaluated_the_marked_condition() {
    let lab = lab().await;
    let teams = Teams::of(&lab);
    let join = handler(&teams, async |teams, message: Message<u32>| {
        let seat = Update::of(&teams.table).key("id", "seat");
        let seat = seat.increment("taken", 1).when("attribute_not_exists(id)");
        let transaction = teams.join(message.body).await.write(seat);
        Ok(transaction.or_else(Transaction::new()))
    });
    let reasons = ["None", "TransactionConflict", "ConditionalCheckFailed"];
    lab.wire.next(COMMIT, Fault::canceled(&reasons));
    let service = lab.idempotency().sqs(join);
    assert!(lab.failures(&service, numbers([1])).await.is_empty());
    assert_eq!(lab.take_report().reason, None);
    assert_eq!(teams.members().await, [1]);
}

#[tokio::test]
async fn by_version_refuses_a_lock_and_does_not_advise_a_version_guard() {
    let lab = lab().await;
    let idempotency = lab.builder().claim(Claim::ByVersion).build().unwrap();
    let service = idempotency.sqs(Teams::of(&lab));
    assert_eq!(lab.failures(&service, numbers([1])).await, ["m-1"]);
    let error = lab.take_report().error.unwrap();
    assert!(error.contains("Use another mode"), "{error}");
    assert!(!error.contains("put_if_newer"), "{error}");
    assert_eq!(lab.count(&lab.tables.accounts).await, 0);
}

#[test]
fn a_mistake_in_a_lock_says_what_to_do() {
    let update = || Update::of("teams").key("id", "secret").increment("n", 1);
    let checked = || update().when("attribute_exists(id)");
    let write = |write: Write| Transaction::new().write(write);
    for (transaction, words) in [
        (write(update().rerun_if_condition_fails()), "no condition"),
        (
            write(
                checked()
                    .rerun_if_condition_fails()
                    .stale_if_condition_fails(),
            ),
            "keep one of them",
        ),
        (
            write(
                checked()
                    .stale_if_condition_fails()
                    .rerun_if_condition_fails(),
            ),
            "keep one of them",
        ),
    ] {
        let error = transaction.validate().unwrap_err().to_string();
        assert!(
            error.contains(words) && !error.contains("secret"),
            "{error}"
        );
    }
}
