//! Compares what an observer sees of a converted function and of its old loop while SQS fails.
//!
//! Five users join, in one FIFO message group with a batch size of 1. The observer looks at the next
//! queue and at the badges after each failed delivery, and at the end.

use lambda_idempotency::{HandlerError, Message, Transaction};
use lambda_idempotency_testing::{Fault, SqsMessage, TestError};
use serde_json::Value;

use super::harness::{Club, TIMEOUT, boxed};
use crate::contention::{Join, joins};
use crate::support::MINUTE;

#[derive(Debug, PartialEq)]
struct Seen {
    forwarded: Vec<String>,
    badges: Vec<Value>,
}

async fn look(club: &Club) -> Result<Seen, TestError> {
    Ok(Seen {
        forwarded: club.forwarded()?,
        badges: club.home.items("badges").await?,
    })
}

pub fn ordered_joins(count: u32) -> Vec<SqsMessage> {
    joins(count)
        .into_iter()
        .map(|join| join.fifo("t-1"))
        .collect()
}

/// Delivers each message until `deliver` says that it is done. The first message, and the one that
/// takes the last locker, meet the fault in their first two deliveries.
async fn history(
    club: &Club,
    fault: &Fault,
    deliver: impl AsyncFn(&SqsMessage) -> bool,
) -> Result<Vec<Seen>, TestError> {
    let mut seen = Vec::new();
    for (message, failures) in ordered_joins(5).iter().zip([2, 0, 0, 2, 0]) {
        for delivery in 0..=failures {
            if delivery < failures {
                club.home.fail("SendMessage", fault.clone());
                club.home.fail("SendMessageBatch", fault.clone());
            }
            let is_done = deliver(message).await;
            club.home.wire().heal();
            if is_done {
                break;
            }
            assert!(delivery < failures, "a delivery without a fault has failed");
            seen.push(look(club).await?);
            // By the end of a crashed function's lease, SQS has forgotten the deduplication id.
            let is_crash = matches!(fault, Fault::CrashBefore | Fault::CrashAfter);
            club.home
                .advance(if is_crash { 2 * TIMEOUT } else { MINUTE });
        }
    }
    club.home.relay().await?;
    seen.push(look(club).await?);
    Ok(seen)
}

/// Asserts that an observer can't tell `converted` from a loop around `old`.
pub async fn assert_same_history<C>(
    old: impl AsyncFn(Club, Join) -> Result<(), TestError>,
    converted: impl Fn(Club, Message<Join>) -> C + Send + Sync + 'static,
) where
    C: Future<Output = Result<Transaction, HandlerError>> + Send + 'static,
{
    let converted = boxed(converted);
    for fault in [
        Fault::CrashBefore,
        Fault::CrashAfter,
        Fault::Refused,
        Fault::LostReply,
    ] {
        let club = Club::start(true).await.unwrap();
        let run_old = async |message: &SqsMessage| {
            let join = serde_json::from_str(message.body()).unwrap();
            matches!(
                club.home.invoke(old(club.clone(), join)).await,
                Some(Ok(()))
            )
        };
        let expected = history(&club, &fault, run_old).await.unwrap();
        assert!(expected.len() > 1, "the old loop has never failed");

        let club = Club::start(true).await.unwrap();
        let run_converted = async |message: &SqsMessage| {
            let service = club.service(&converted, 1).unwrap();
            club.home
                .deliver(&service, [message])
                .await
                .coming_back()
                .is_empty()
        };
        let seen = history(&club, &fault, run_converted).await.unwrap();
        assert_eq!(seen.last(), expected.last(), "at the end, after {fault:?}");
        assert_eq!(seen, expected, "between deliveries, after {fault:?}");
    }
}
