//! A handler that ignores the error of its `run`, and pays in another way (S8.2).

use lambda_idempotency::{Done, ErrorKind, HandlerError};
use lambda_idempotency_testing::Request;

use super::{Function, book};
use crate::support::{Fault, Logs};

/// What happens under the key of the `run`.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Story {
    /// The closure fails without any call.
    Fails,
    /// The closure makes no call, and the store refuses its commit.
    IsNotCommitted,
    /// The closure fails after the store has refused the claim of a `run` inside it.
    FailsAfterARun,
    /// The charge of the card times out.
    TimesOut,
    /// The card is charged, and the closure then fails for good.
    FailsForGoodAfterItsStep,
    /// The charge has timed out in an earlier attempt, and the closure now fails before its step.
    FailsBeforeItsEarlierStep,
    /// An unfinished attempt has charged the card for another amount.
    WasChargedForAnotherAmount,
    /// An attempt without calls has completed the key for another amount.
    WasCompletedForAnotherAmount,
}

/// Whether the handler's second payment is made, and whether its transaction is committed.
#[derive(Debug, PartialEq)]
enum Fallback {
    Silent,
    Warned,
    Refused,
}

async fn fall_back_after(story: Story) -> Fallback {
    let function = Function::new().await;
    let (charges, wire) = (&function.charges, &function.lab.wire);
    let denied = || Fault::code("AccessDeniedException");
    match story {
        Story::FailsBeforeItsEarlierStep => {
            let card = async |inner| book(charges.time_out(&inner, "card").await?);
            function.run("inner", 40, card).await.unwrap_err();
        }
        Story::WasChargedForAnotherAmount => {
            let card = async |inner| {
                charges.pay(&inner, "card").await?;
                Err("after the charge".into())
            };
            function.run("inner", 50, card).await.unwrap_err();
        }
        Story::WasCompletedForAnotherAmount => {
            function.run("inner", 50, async |_| book(0)).await.unwrap();
        }
        _ => {}
    }
    let logs = Logs::listen();
    let ended = function.attempt(async |attempt| {
        let inner = function.run("inner", 40, async |inner| match story {
            Story::IsNotCommitted => {
                wire.next(Request::Commit, denied());
                book(0)
            }
            Story::FailsAfterARun => {
                wire.next(Request::Claim, denied());
                function.run("innermost", 40, async |_| book(0)).await?;
                book(0)
            }
            Story::TimesOut => book(charges.time_out(&inner, "card").await?),
            Story::FailsForGoodAfterItsStep => {
                charges.pay(&inner, "card").await?;
                Err(HandlerError::permanent("no such customer"))
            }
            _ => Err("no such customer".into()),
        });
        inner.await.unwrap_err();
        book(charges.pay(&attempt, "wallet").await?)
    });
    let ended = ended.await.map_err(|error| error.kind());
    let has_paid = charges.all().contains(&"wallet");
    let expected = has_paid.then_some(Done::Completed(1));
    assert_eq!(ended, expected.ok_or(ErrorKind::Handler), "{story:?}");
    if !has_paid {
        Fallback::Refused
    } else if logs.text().contains("although a `run` call in its handler") {
        Fallback::Warned
    } else {
        Fallback::Silent
    }
}

#[tokio::test]
async fn a_failed_run_stops_its_handler_only_if_a_step_was_begun_under_its_key() {
    use Fallback::{Refused, Silent, Warned};
    for (story, expected) in [
        (Story::Fails, Silent),
        (Story::WasCompletedForAnotherAmount, Silent),
        (Story::IsNotCommitted, Warned),
        (Story::FailsAfterARun, Warned),
        (Story::TimesOut, Refused),
        (Story::FailsForGoodAfterItsStep, Refused),
        (Story::FailsBeforeItsEarlierStep, Refused),
        (Story::WasChargedForAnotherAmount, Refused),
    ] {
        assert_eq!(fall_back_after(story).await, expected, "{story:?}");
    }
}

#[tokio::test]
async fn a_permanent_error_after_a_run_is_retried_only_if_a_call_of_that_run_is_in_doubt() {
    for (times_out, expected) in [
        (false, ErrorKind::PermanentHandler),
        (true, ErrorKind::Step),
    ] {
        let function = Function::new().await;
        let charges = &function.charges;
        let ended = function.attempt(async |_| {
            let inner = function.run("inner", 40, async |inner| {
                match times_out {
                    true => charges.time_out(&inner, "card").await.unwrap_or_default(),
                    false => charges.pay(&inner, "card").await?,
                };
                Err(HandlerError::permanent("no such customer"))
            });
            Err(HandlerError::permanent(inner.await.unwrap_err()))
        });
        assert_eq!(ended.await.unwrap_err().kind(), expected);
    }
}

#[tokio::test]
async fn a_permanent_error_stays_permanent_through_two_runs_and_advises_no_retry() {
    let function = Function::new().await;
    let ended = function.attempt(async |_| {
        let middle = function.run("middle", 40, async |_| {
            let inner = function.run("inner", 40, async |inner| {
                function.charges.pay(&inner, "card").await?;
                Err(HandlerError::permanent("no such customer"))
            });
            Err(HandlerError::permanent(inner.await.unwrap_err()))
        });
        Err(HandlerError::permanent(middle.await.unwrap_err()))
    });
    let error = ended.await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::PermanentHandler);
    assert!(!error.to_string().contains("with `?`"), "{error}");
}

#[tokio::test]
async fn a_run_that_ignores_a_refused_step_of_its_handler_commits_nothing() {
    let function = Function::new().await;
    let ended = function.attempt(async |attempt| {
        let inner = function.run("inner", 40, async |_| {
            function.charges.pay(&attempt, "card").await.unwrap_err();
            book(0)
        });
        assert_eq!(inner.await.unwrap_err().kind(), ErrorKind::Step);
        book(0)
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
    assert!(function.charges.all().is_empty());
}
