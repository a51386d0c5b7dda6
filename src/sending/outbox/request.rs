//! Sends one `SendMessageBatch` request to a queue, with its retries.
//!
//! The result says which messages SQS has not confirmed, and whether the queue works at all. The
//! sender uses it to decide what to remove from the table, and whether to keep using the queue.

use std::time::Duration;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};

use super::limits::SendLimits;
use super::pending::PendingMessage;
use crate::engine::RequestOutcome;
use crate::sending::entries::{Entries, Failures, NO_TIME, reason};

pub(super) const NO_ANSWER: &str = "no answer came in time";

/// The longest time for one request with its retries. The number of requests in flight is limited,
/// so a request that kept retrying would hold up other queues.
const MAX_SEND_TIME: Duration = Duration::from_secs(10);

/// The result of a request to a queue, after all retries.
pub(super) struct QueueReply {
    /// All messages of the request, both accepted and failed.
    pub(super) messages: Vec<PendingMessage>,
    /// The messages that SQS has not confirmed, by their index in `messages` (O2).
    pub(super) failed: Failures,
    /// Whether the queue works. This can be true even if it has rejected some of the messages.
    pub(super) is_up: bool,
    pub(super) took: Duration,
}

/// Sends messages to the queue at `url` in one batch request.
///
/// While SQS throttles or is overloaded, the request is retried with backoff. If single entries
/// fail for another temporary reason, those entries are sent once more.
pub(super) async fn send(
    client: Client,
    url: &str,
    messages: Vec<PendingMessage>,
    limits: SendLimits<'_>,
) -> QueueReply {
    let began = limits.clock.now();
    let mut budget = limits.budget(limits.send_until).at_most(MAX_SEND_TIME);
    let all = |numbers: &[usize], reason: &str| -> Failures {
        numbers
            .iter()
            .map(|number| (*number, reason.to_owned()))
            .collect()
    };
    let mut to_send = Vec::from_iter(0..messages.len());
    let mut failed = all(&to_send, NO_TIME);
    let mut is_up = false;
    for attempt in 0.. {
        let now = limits.clock.now();
        let entries = to_send
            .iter()
            .filter_map(|number| messages.get(*number)?.entry(*number, now));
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
            // Retry only if SQS says that it is overloaded. After a broken connection the SDK has
            // already retried, and each further attempt could deliver another copy.
            RequestOutcome::Answered(Err(error)) => {
                failed.extend(all(&to_send, &reason(&error)));
                is_overload(&error) && budget.back_off().await
            }
            RequestOutcome::NoAnswer if attempt == 0 => {
                failed = all(&to_send, NO_ANSWER);
                false
            }
            // Keep the reason that is already noted. After a retry, that is the previous error,
            // which explains more than a timeout.
            RequestOutcome::NoAnswer | RequestOutcome::NoTime => false,
        };
        if !should_retry || to_send.is_empty() || limits.is_over() {
            break;
        }
    }
    QueueReply {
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
