//! Later attempts: they reach the steps that the record names first (S9), and commit only with each result (S10).

use std::future::pending;
use std::time::Duration;

use futures_util::future::{Either, select};
use lambda_idempotency::{Done, ErrorKind};
use tokio::sync::Notify;

use super::{Function, book};
use crate::steps::faults::forget;
use crate::support::{CALL, KEY};

#[tokio::test]
async fn the_next_attempt_charges_no_second_provider() {
    let function = Function::new().await;
    function.card_times_out().await;
    let ended =
        function.attempt(async |attempt| book(function.charges.pay(&attempt, "wallet").await?));
    let error = ended.await.unwrap_err().to_string();
    let names_both =
        error.contains("the step \"wallet\"") && error.contains("not reached the step \"card\"");
    assert!(names_both, "{error}");
    assert_eq!(function.charges.all(), ["card"]);
}

#[tokio::test]
async fn a_new_step_waits_until_the_deadline_while_something_else_could_move_its_handler() {
    let function = Function::new().await;
    function.card_times_out().await;
    let (never, has_waited) = (Notify::new(), Notify::new());
    let ended = function.attempt(async |attempt| {
        let other = async {
            for _ in 0..10 {
                tokio::task::yield_now().await;
            }
            has_waited.notify_one();
            never.notified().await;
        };
        book(tokio::join!(function.charges.pay(&attempt, "wallet"), other).0?)
    });
    let deadline = async {
        has_waited.notified().await;
        function.lab.clock.advance(Duration::from_secs(28));
        pending::<()>().await;
    };
    let Either::Left((ended, _)) = select(Box::pin(ended), Box::pin(deadline)).await else {
        unreachable!("the second future never ends");
    };
    let error = ended.unwrap_err().to_string();
    assert!(
        error.contains("\"wallet\"") && error.contains("not reached the step \"card\""),
        "{error}"
    );
    assert_eq!(function.charges.all(), ["card"]);
}

#[tokio::test]
async fn a_new_step_begins_once_the_step_next_to_it_is_reached() {
    let function = Function::new().await;
    function.card_times_out().await;
    let charges = &function.charges;
    let ended = function.attempt(async |attempt| {
        let card = async {
            function.lab.record(CALL).await;
            charges.pay(&attempt, "card").await
        };
        let (mail, card) = tokio::join!(charges.pay(&attempt, "mail"), card);
        book(mail? + card?)
    });
    assert_eq!(ended.await.unwrap(), Done::Completed(2));
    assert_eq!(charges.all(), ["card", "card", "mail"]);
}

#[tokio::test]
async fn another_amount_is_not_booked_under_the_key_of_a_call_without_a_result() {
    let function = Function::new().await;
    function.card_times_out().await;
    let corrected = function.run(KEY, 5_000, async |attempt| {
        book(function.charges.pay(&attempt, "card").await?)
    });
    assert_eq!(
        corrected.await.unwrap_err().kind(),
        ErrorKind::PayloadMismatch
    );
}

#[tokio::test]
async fn an_attempt_that_finds_the_article_sold_out_does_not_skip_the_charge() {
    for has_result in [false, true] {
        let function = Function::new().await;
        function.card_times_out().await;
        if has_result {
            let fails_later = async |attempt| {
                function.charges.pay(&attempt, "card").await?;
                Err("after the charge".into())
            };
            function.attempt(fails_later).await.unwrap_err();
        }
        let sold_out = function.attempt(async |_| book(0)).await;
        let error = sold_out.unwrap_err().to_string();
        assert!(error.contains("stuck-on-a-step"), "{error}");
    }
}

#[tokio::test]
async fn a_step_that_is_forgotten_need_not_be_reached_and_the_others_keep_their_results() {
    let function = Function::new().await;
    let charges = &function.charges;
    let both = async |attempt| {
        book(charges.pay(&attempt, "card").await? + charges.time_out(&attempt, "lookup").await?)
    };
    function.attempt(both).await.unwrap_err();
    let cached = async |attempt| book(charges.pay(&attempt, "card").await?);
    function.attempt(cached).await.unwrap_err();

    forget(&function.lab, "lookup").await;
    assert_eq!(function.attempt(cached).await.unwrap(), Done::Completed(1));
    assert_eq!(charges.all(), ["card", "lookup"]);
}
