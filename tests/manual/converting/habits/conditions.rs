//! Writes whose conditions an old function takes back, ignores or retries.

use lambda_idempotency::Outcome::{Completed, Failed};
use lambda_idempotency::{Key, Message, Transaction, Update};
use lambda_idempotency_testing::{Queue, Sandbox, TestError};
use serde_json::{Value, json};

use super::{
    Handled, Job, by_id, charge, credit, credited, drain, function, idempotency, job, start,
};
use crate::bank::{Bank, Fate};
use crate::support::{number, text};

async fn book(frees_the_seat: bool, sandbox: Sandbox, message: Message<Job>) -> Handled {
    let show = sandbox.client().update_item().table_name("shows");
    let show = show
        .key("id", text("s-1"))
        .expression_attribute_values(":one", number(1));
    let take = show.clone().update_expression("SET seats = seats - :one");
    let take = Transaction::new().write(take.condition_expression("seats >= :one"));
    let work = async |_| {
        Ok(take
            .returning(true)
            .or_else(Transaction::new().returning(false)))
    };
    let (key, deadline) = (message.downstream_key("seat"), message.deadline());
    let done = idempotency(&sandbox).run(key, &(), deadline, work).await?;
    if done.into_result() != Some(true) {
        return Ok(Transaction::new());
    }
    let charged = charge(&sandbox, &message).await;
    if charged.is_err() && frees_the_seat {
        show.update_expression("ADD seats :one").send().await?;
    }
    charged.map(|_| Transaction::new().put("jobs", &message.body))
}

#[tokio::test]
async fn a_seat_that_is_freed_after_an_error_gets_three_guests() -> Result<(), TestError> {
    for (frees_the_seat, guests) in [(true, 3), (false, 1)] {
        let sandbox = start().await?;
        sandbox
            .seed("shows", [json!({ "id": "s-1", "seats": 1 })])
            .await?;
        Bank::of(&sandbox).begin_with(&[Fate::NeverArrives; 2]);
        let handle = move |sandbox, message| book(frees_the_seat, sandbox, message);
        let service = function(&sandbox, by_id(), handle);
        drain(&sandbox, &service, &["ana", "bo", "cy"].map(job)).await;
        assert_eq!(sandbox.items::<Job>("jobs").await?.len(), guests);
        assert_eq!(Bank::of(&sandbox).paid_ids().len(), guests);
        assert_eq!(sandbox.items::<Value>("shows").await?[0]["seats"], 0);
    }
    Ok(())
}

/// A top-up that is known is to be ignored, and one without a wallet is to be retried.
fn top_up(job: &Job) -> Transaction {
    let note = Update::of("jobs").key("id", &job.id).set("cents = :cents");
    Transaction::new()
        .write(
            note.value(":cents", job.cents)
                .when("attribute_not_exists(id)"),
        )
        .write(credit(job.cents).when("attribute_exists(id)"))
}

async fn top_up_if_new(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let get = sandbox.client().get_item().table_name("jobs");
    let get = get.key("id", text(&message.body.id)).consistent_read(true);
    Ok(match get.send().await?.item {
        Some(_) => Transaction::new(),
        None => top_up(&message.body),
    })
}

#[tokio::test]
async fn an_alternative_loses_a_top_up_that_comes_before_its_wallet() -> Result<(), TestError> {
    let (wrong, right) = (start().await?, start().await?);
    let ignores_both = function(&wrong, Key::message_id(), async |_, message| {
        Ok(top_up(&message.body).or_else(Transaction::new()))
    });
    let reads = function(&right, Key::message_id(), top_up_if_new);
    for (sandbox, service, first, cents) in [
        (wrong, ignores_both, Completed, 0),
        (right, reads, Failed, 100),
    ] {
        // Two copies run at the same time, so the read alone would not be enough.
        let (service, mut queue) = (service.concurrency(2), Queue::new());
        queue.send(&[job("t-1"), job("t-1")]);
        queue
            .poll(&sandbox, &service)
            .await
            .unwrap()
            .assert_all(first);
        sandbox.seed("wallets", [json!({ "id": "w-1" })]).await?;
        queue.drain(&sandbox, &service).await;
        assert_eq!(credited(&sandbox).await?, cents);
        assert!(queue.dead_letters().is_empty());
    }
    Ok(())
}
