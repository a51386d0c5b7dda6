//! The row for a function that forwards to another FIFO queue.

use std::time::Duration;

use lambda_idempotency::{HandlerError, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Fault, Gap, Sandbox, TestError};

use super::harness::{Club, NEXT, TIMEOUT, assert_same, boxed};
use super::history::{assert_same_history, ordered_joins};
use crate::contention::Join;
use crate::support::number;

async fn old(club: Club, join: Join) -> Result<(), TestError> {
    club.forward(join.user.clone(), &join).await
}

async fn in_a_step(club: Club, message: Message<Join>) -> Result<Transaction, HandlerError> {
    let forward = |key| club.forward(key, &message.body);
    let forward = message.step("forward", forward);
    forward.repeat_within(Duration::MAX).await?;
    Ok(Transaction::new())
}

#[tokio::test]
async fn a_step_keeps_the_order() {
    assert_same(old, in_a_step).await;
    assert_same_history(old, in_a_step).await;
}

#[tokio::test]
#[should_panic(expected = "at the end, after CrashBefore")]
async fn the_outbox_does_not_keep_the_order() {
    assert_same_history(old, async |_, message| {
        let Join { team, user } = message.body;
        Ok(Transaction::new().send_in_group("next", team, user))
    })
    .await;
}

#[tokio::test]
async fn a_stored_item_decides_the_send() {
    let old = async |club: Club, join| {
        let lockers = club.team().await?.remove("lockers");
        if lockers.is_some_and(|lockers| lockers != number(0)) {
            old(club.clone(), join).await?;
            club.take_locker().send().await?;
        }
        Ok(())
    };
    let converted = async |club: Club, message: Message<Join>| {
        let idempotency = club.home.idempotency().strict_steps().build()?;
        let take = Transaction::new().write(club.take_locker()).returning(true);
        let work = async |_| Ok(take.or_else(Transaction::new().returning(false)));
        let key = message.downstream_key("write");
        let done = idempotency.run(key, &(), message.deadline(), work).await?;
        match done.into_result() {
            Some(true) => in_a_step(club, message).await,
            _ => Ok(Transaction::new()),
        }
    };
    assert_same(old, converted).await;
    assert_same_history(old, converted).await;
}

#[tokio::test]
async fn after_five_minutes_the_receiver_needs_a_key_from_the_body() -> Result<(), TestError> {
    let (club, join) = (Club::start(false).await?, ordered_joins(1));
    let (sandbox, sender) = (&club.home, club.service(&boxed(in_a_step), 1)?);
    sandbox.fail("SendMessage", Fault::CrashAfter);
    assert!(sandbox.deliver(&sender, &join).await.has_crashed());
    sandbox.advance(2 * TIMEOUT);
    sandbox
        .deliver(&sender, &join)
        .await
        .assert_all(Outcome::Completed);

    let idempotency = sandbox.idempotency().consumer("next").build()?;
    let by_id = idempotency.sqs(async |_: Message<String>| Ok(()));
    let by_body = by_id.clone().key_by(String::clone);
    for (receiver, second) in [(by_id, Outcome::Completed), (by_body, Outcome::Duplicate)] {
        let delivered = sandbox.deliver(&receiver, &sandbox.sent_to(NEXT)).await;
        delivered.assert(&[Outcome::Completed, second]);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn the_order_holds_under_every_fault() -> Result<(), TestError> {
    let function = |sandbox| Club::of(sandbox).service(&boxed(in_a_step), 1);
    let in_order = async |sandbox: Sandbox| {
        assert_eq!(Club::of(sandbox).forwarded()?, ["u-0", "u-1"]);
        Ok(())
    };
    let sandbox = Sandbox::builder().start().await?;
    let test = sandbox.every_fault().accept(Gap::ShortMemory);
    let cases = test.run(function, &ordered_joins(2), in_order).await?;
    // The kit's only gap has to lead to this row, and not only to the outbox.
    assert_eq!(cases.gaps().len(), 1, "{cases}");
    assert!(
        cases.gaps()[0].contains("#forward-to-a-fifo-queue"),
        "{cases}"
    );
    Ok(())
}
