//! One request to a queue, with its retries.

use std::time::Duration;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};

use super::limits::SendLimits;
use super::pending::PendingMessage;
use crate::engine::RequestOutcome;
use crate::sending::entries::{Entries, Failures, NO_TIME, reason};

pub(super) const NO_ANSWER: &str = "no answer came in time";

/// The longest time that a request keeps its place from other queues.
const LONGEST_TURN: Duration = Duration::from_secs(10);

/// The end of a request.
pub(super) struct Reply {
    pub(super) letters: Vec<PendingMessage>,
    /// The letters that the queue has not confirmed (O2).
    pub(super) failed: Failures,
    /// The queue works, even if it has refused single letters.
    pub(super) is_up: bool,
    pub(super) took: Duration,
}

/// Sends letters: again while the queue is overloaded, and once more those that fail alone.
pub(super) async fn send(
    client: Client,
    url: &str,
    letters: Vec<PendingMessage>,
    limits: SendLimits<'_>,
) -> Reply {
    let began = limits.clock.now();
    let mut budget = limits.budget(limits.send_until).at_most(LONGEST_TURN);
    let all = |numbers: &[usize], reason: &str| -> Failures {
        numbers
            .iter()
            .map(|number| (*number, reason.to_owned()))
            .collect()
    };
    let mut open = Vec::from_iter(0..letters.len());
    let (mut failed, mut is_up) = (all(&open, NO_TIME), false);
    for attempt in 0.. {
        let entries = open
            .iter()
            .filter_map(|number| letters.get(*number)?.entry(*number));
        let request = client
            .send_message_batch()
            .queue_url(url)
            .set_entries(Some(entries.collect()));
        let answer = budget
            .at_most(limits.patience)
            .call(Box::pin(request.send()))
            .await;
        let goes_on = match answer {
            RequestOutcome::Answered(Ok(answer)) => {
                let is_throttled = answer
                    .failed
                    .iter()
                    .any(|entry| is_throttling(entry.code()));
                let (fatal, temporary) = Entries::from(answer).failures(&open);
                failed.retain(|number, _| !open.contains(number));
                open.retain(|number| {
                    temporary.contains_key(number) || (is_throttled && fatal.contains_key(number))
                });
                failed.extend(fatal.into_iter().chain(temporary));
                is_up = !is_throttled || failed.len() < letters.len();
                match is_throttled {
                    true => budget.back_off().await,
                    false => attempt == 0,
                }
            }
            // After a broken connection, the SDK has tried again. Each further attempt could be another copy.
            RequestOutcome::Answered(Err(error)) => {
                failed.extend(all(&open, &reason(&error)));
                is_overload(&error) && budget.back_off().await
            }
            RequestOutcome::NoAnswer if attempt == 0 => {
                failed = all(&open, NO_ANSWER);
                false
            }
            // The earlier refusal explains more.
            RequestOutcome::NoAnswer | RequestOutcome::NoTime => false,
        };
        if !goes_on || open.is_empty() || limits.is_over() {
            break;
        }
    }
    Reply {
        letters,
        failed,
        is_up,
        took: limits.since(began),
    }
}

/// Returns whether SQS or DynamoDB has answered that it can't serve the request now.
pub(super) fn is_overload<E: ProvideErrorMetadata>(error: &SdkError<E>) -> bool {
    let status = error.raw_response().map(|answer| answer.status().as_u16());
    matches!(status, Some(408 | 429 | 500..)) || error.code().is_some_and(is_throttling)
}

fn is_throttling(code: &str) -> bool {
    // SQS has several codes for its own limits and for those of KMS.
    code.contains("Throttl") || crate::store::is_throttling(Some(code))
}
