//! "Work in rounds": a function that sends itself a message for each next page.

use lambda_idempotency::Outcome::{Completed, Duplicate, Failed};
use lambda_idempotency::{HandlerError, Key, Message, OutgoingMessage, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError};

use super::{Handled, JOBS, Job, by_id, charge, credit, credited, drain, function, job, start};
use crate::bank::{Bank, Fate, Rules};
use crate::support::MINUTE;

/// The cents on each page of a list.
const PAGES: [u64; 3] = [0, 60, 40];

fn and_next_round(transaction: Transaction, job: Job) -> Handled {
    let next = Job {
        round: job.round + 1,
        ..job
    };
    Ok(transaction.send("jobs", OutgoingMessage::json(&next).delay(MINUTE)))
}

fn by_round() -> Result<Key, TestError> {
    let key = Key::parts([Key::body("/id")?, Key::body("/round")?]);
    Ok(key)
}

async fn add_page(_: Sandbox, message: Message<Job>) -> Handled {
    let page = message.body.round as usize;
    let transaction = Transaction::new().write(credit(PAGES[page]));
    if page + 1 == PAGES.len() {
        return Ok(transaction);
    }
    and_next_round(transaction, message.body)
}

#[tokio::test]
async fn later_pages_run_only_with_the_round_in_the_key() -> Result<(), TestError> {
    for (key, outcomes, cents) in [
        (by_id(), [&[Completed][..], &[Failed; 5]].concat(), 0),
        (by_round()?, vec![Completed; 3], 100),
    ] {
        let sandbox = start().await?;
        let service = function(&sandbox, key, add_page);
        assert_eq!(drain(&sandbox, &service, &[job("j-1")]).await, outcomes);
        let restart = drain(&sandbox, &service, &[job("j-1")]).await;
        assert_eq!(restart, [Duplicate]);
        assert_eq!(credited(&sandbox).await?, cents);
    }
    Ok(())
}

#[tokio::test]
async fn with_the_default_key_each_trigger_reads_all_pages() -> Result<(), TestError> {
    let sandbox = start().await?;
    let service = function(&sandbox, Key::message_id(), add_page);
    for cents in [100, 200] {
        assert_eq!(
            drain(&sandbox, &service, &[job("j-1")]).await,
            [Completed; 3]
        );
        assert_eq!(credited(&sandbox).await?, cents);
    }
    let copy = sandbox.sent_to(JOBS)[0].sent_again();
    assert_eq!(drain(&sandbox, &service, &[copy]).await, [Duplicate]);
    Ok(())
}

#[tokio::test]
async fn a_new_round_after_a_timeout_charges_twice() -> Result<(), TestError> {
    let sandbox = start().await?;
    Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
    let catches = function(&sandbox, by_round()?, async |sandbox, message| {
        let bank = Bank::of(&sandbox).client(Rules::All);
        let charge = async |key| Ok::<_, HandlerError>(bank.charge(100, key).await.ok());
        match message.step("charge", charge).await? {
            Some(_) => Ok(Transaction::new()),
            None => and_next_round(Transaction::new(), message.body),
        }
    });
    assert_eq!(
        drain(&sandbox, &catches, &[job("j-1")]).await,
        [Completed; 2]
    );
    assert_eq!(Bank::of(&sandbox).paid_amounts(), [100, 100]);

    let sandbox = start().await?;
    Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
    let fails = function(&sandbox, by_round()?, async |sandbox, message| {
        charge(&sandbox, &message).await?;
        Ok(Transaction::new())
    });
    assert_eq!(
        drain(&sandbox, &fails, &[job("j-1")]).await,
        [Failed, Completed]
    );
    assert_eq!(Bank::of(&sandbox).paid_amounts(), [100]);
    Ok(())
}

/// The faults hit one round after another, and the invariant runs the rounds that are left.
#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_page_counts_once_under_every_fault() -> Result<(), TestError> {
    let pages = |sandbox: Sandbox| Ok(function(&sandbox, by_round()?, add_page));
    let all_count_once = async |sandbox: Sandbox| {
        let service = function(&sandbox, by_round()?, add_page);
        drain(&sandbox, &service, &sandbox.sent_to(JOBS)).await;
        assert_eq!(credited(&sandbox).await?, 100);
        Ok(())
    };
    let (sandbox, mut round) = (start().await?, job("j-1"));
    for _ in PAGES {
        sandbox
            .under_every_fault(pages, [&round], all_count_once)
            .await?;
        let service = pages(sandbox.clone())?;
        sandbox
            .deliver(&service, [&round])
            .await
            .assert_all(Completed);
        round = sandbox.sent_to(JOBS).pop().unwrap();
    }
    Ok(())
}
