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
const LONGEST_SEND: Duration = Duration::from_secs(10);

/// The end of a request.
pub(super) struct Reply {
    pub(super) messages: Vec<PendingMessage>,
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
    messages: Vec<PendingMessage>,
    limits: SendLimits<'_>,
) -> Reply {
    let began = limits.clock.now();
    let mut budget = limits.budget(limits.send_until).at_most(LONGEST_SEND);
    let all = |numbers: &[usize], reason: &str| -> Failures {
        numbers
            .iter()
            .map(|number| (*number, reason.to_owned()))
            .collect()
    };
    let mut to_send = Vec::from_iter(0..messages.len());
    let (mut failed, mut is_up) = (all(&to_send, NO_TIME), false);
    for attempt in 0.. {
        let entries = to_send
            .iter()
            .filter_map(|number| messages.get(*number)?.entry(*number));
        let request = client
            .send_message_batch()
            .queue_url(url)
            .set_entries(Some(entries.collect()));
        let answer = budget
            .at_most(limits.request_timeout)
            .call(Box::pin(request.send()))
            .await;
        let should_retry = match answer {
            RequestOutcome::Answered(Ok(answer)) => {
                let is_throttled = answer
                    .failed
                    .iter()
                    .any(|entry| is_throttling(entry.code()));
                let (fatal, temporary) = Entries::from(answer).failures(&to_send);
                failed.retain(|number, _| !to_send.contains(number));
                to_send.retain(|number| {
                    temporary.contains_key(number) || (is_throttled && fatal.contains_key(number))
                });
                failed.extend(fatal.into_iter().chain(temporary));
                is_up = !is_throttled || failed.len() < messages.len();
                if is_throttled {
                    budget.back_off().await
                } else {
                    attempt == 0
                }
            }
            // After a broken connection, the SDK has tried again. Each further attempt could be another copy.
            RequestOutcome::Answered(Err(error)) => {
                failed.extend(all(&to_send, &reason(&error)));
                is_overload(&error) && budget.back_off().await
            }
            RequestOutcome::NoAnswer if attempt == 0 => {
                failed = all(&to_send, NO_ANSWER);
                false
            }
            // The earlier refusal explains more.
            RequestOutcome::NoAnswer | RequestOutcome::NoTime => false,
        };
        if !should_retry || to_send.is_empty() || limits.is_over() {
            break;
        }
    }
    Reply {
        messages,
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
