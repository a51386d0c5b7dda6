//! The commits of one invocation on one item wait for each other.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use lambda_idempotency::{Claim, Clock as _, Message, Transaction, Update};
use tokio::sync::Barrier;

use super::{TEAM, Teams, handler, lab, lab_with, numbers, requests};
use crate::support::{Lab, ManualClock, Step, drive};

pub(super) fn deposit(table: &str, account: &str) -> Update {
    let account = Update::of(table).key("id", account);
    account.add("balance :amount").value(":amount", 10)
}

#[tokio::test]
async fn additions_to_one_balance_cancel_no_transaction() {
    let lab = lab().await;
    let pay = handler(&Teams::of(&lab), async |teams, _: Message<u32>| {
        Ok(Transaction::new().write(deposit(&teams.table, "a")))
    });
    let service = lab.idempotency().sqs(pay);
    assert!(lab.failures(&service, numbers(0..10)).await.is_empty());
    assert_eq!(lab.wire.conflicts(), 0);
    let expected = lab.requests_of(10, &[Step::Claim]) + 10;
    assert_eq!(requests(&lab.take_reports()) as usize, expected);
    assert_eq!(lab.balance("a").await, 100);
}

#[tokio::test]
async fn commits_on_different_items_do_not_wait_for_each_other() {
    let lab = Lab::claiming_at_commit().await;
    let pay = handler(&Teams::of(&lab), async |teams, message: Message<u32>| {
        Ok(Transaction::new().write(deposit(&teams.table, &message.body.to_string())))
    });
    let service = lab.idempotency().sqs(pay);
    assert!(lab.failures(&service, numbers(0..10)).await.is_empty());
    assert_eq!(lab.wire.most_in_flight(), 10);
}

#[tokio::test]
async fn transactions_by_version_cancel_none_of_their_batch() {
    let lab = lab().await;
    let pay = handler(&Teams::of(&lab), async |teams, message: Message<u32>| {
        let item = serde_json::json!({ "id": message.body.to_string(), "version": 1 });
        let guarded = Transaction::new().put_if_newer(&teams.table, item, "version");
        Ok(guarded.write(deposit(&teams.table, "a")))
    });
    let idempotency = lab.builder().claim(Claim::ByVersion).build().unwrap();
    assert!(
        lab.failures(&idempotency.sqs(pay), numbers(0..10))
            .await
            .is_empty()
    );
    assert_eq!((lab.wire.conflicts(), lab.wire.count()), (0, 10));
    assert_eq!(lab.balance("a").await, 100);
}

/// The handlers reserve in a `run` on the item that they then write back. So a `run` during a turn
/// must not wait for that turn.
#[tokio::test]
async fn the_runs_inside_the_handlers_of_a_batch_wait_for_each_other() {
    let lab = lab().await;
    let (teams, idempotency) = (Teams::of(&lab), lab.idempotency());
    let reserve = handler(&teams, move |teams, message: Message<u32>| {
        let idempotency = idempotency.clone();
        async move {
            let team = Update::of(&teams.table).key("id", TEAM);
            let team = team.set("members = if_not_exists(members, :none)");
            let take = team.value(":none", [0; 0]).increment("version", 1);
            let take = async |_| Ok(Transaction::new().write(take));
            let key = message.body.to_string();
            idempotency.run(key, &(), message.deadline(), take).await?;
            Ok(teams.join(message.body).await)
        }
    });
    let service = lab.idempotency().sqs(reserve);
    assert!(lab.failures(&service, numbers(0..10)).await.is_empty());
    assert_eq!(lab.wire.conflicts(), 0);
    assert_eq!(teams.read().await.0.version, 20);
    assert_eq!(teams.members().await, Vec::from_iter(0..10));
}

/// The clock moves only if everyone waits, as the `run` would for the lock of its own handler.
#[tokio::test]
async fn a_run_in_a_rerun_does_not_wait_for_the_lock_that_the_rerun_holds() {
    let lab = lab_with(ManualClock::driven()).await;
    let idempotency = lab.idempotency();
    let reserve = handler(&Teams::of(&lab), move |teams, message: Message<u32>| {
        let idempotency = idempotency.clone();
        async move {
            if teams.reads() == 0 {
                return Ok(teams.join_and_lose(1).await);
            }
            let work = async |_| Ok(teams.join(2).await);
            idempotency.run("k", &(), message.deadline(), work).await?;
            Ok(teams.join(1).await)
        }
    });
    let service = lab.idempotency().sqs(reserve);
    let start = lab.clock.now();
    let failures = drive(&lab, lab.failures(&service, numbers([1]))).await;
    assert!(failures.is_empty());
    assert!(lab.clock.now() < start + Duration::from_secs(1));
    assert_eq!(lab.take_reports().pop().unwrap().reruns, 1);
    assert_eq!(Teams::of(&lab).members().await, [1, 2]);
}

/// Each rerun writes the item on which the other has its turn.
#[tokio::test]
async fn two_reruns_that_change_their_items_do_not_wait_for_each_other() {
    let lab = lab().await;
    let teams = Teams::of(&lab);
    let both_run_again = Arc::new(Barrier::new(2));
    let first_runs = Arc::new(Mutex::new(vec![0, 1]));
    let swap = handler(&teams, move |teams, message: Message<u32>| {
        let mut first_runs = first_runs.lock().unwrap();
        let is_first = first_runs.contains(&message.body);
        first_runs.retain(|other| *other != message.body);
        let both_run_again = both_run_again.clone();
        async move {
            let own = deposit(&teams.table, &format!("a/{}", message.body));
            if is_first {
                let fails = own.when("attribute_exists(id)");
                return Ok(Transaction::new().write(fails.rerun_if_condition_fails()));
            }
            both_run_again.wait().await;
            let other = deposit(&teams.table, &format!("a/{}", 1 - message.body));
            Ok(Transaction::new().write(own).write(other))
        }
    });
    let service = lab.idempotency().sqs(swap);
    assert!(lab.failures(&service, numbers(0..2)).await.is_empty());
    assert_eq!((lab.wire.conflicts(), lab.balance("a").await), (0, 40));
}
