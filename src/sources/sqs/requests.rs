//! Sends batch requests to SQS. A request has up to ten entries, and each entry can fail
//! separately. An entry that failed for a temporary reason is sent once more.

use std::collections::BTreeMap;
use std::ops::Range;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::types::{
    ChangeMessageVisibilityBatchRequestEntry, SendMessageBatchRequestEntry as Entry,
};
use futures_util::StreamExt as _;

use crate::engine::{RequestOutcome, RetryBudget};
use crate::sending::entries::{CONCURRENCY, Failures, MAX_BYTES};
pub(crate) use crate::sending::entries::{Entries, MAX_ENTRIES, NO_TIME, reason, text_attribute};

/// SQS's answer for each entry, or the reason why the whole request failed.
pub(crate) type Answer = Result<Entries, String>;

/// Sends one request for each list of entry numbers in `groups`, and retries temporary failures
/// once. `request` builds and sends the request for such a list.
///
/// Returns the reason for each entry that still failed, by its number.
pub(crate) async fn send<F, Fut>(
    budget: &RetryBudget<'_>,
    groups: Vec<Vec<usize>>,
    request: F,
) -> Failures
where
    F: Fn(Vec<usize>) -> Fut,
    Fut: Future<Output = Answer>,
{
    let request = &request;
    futures_util::stream::iter(groups)
        .map(|entries| async move {
            let (mut failed, mut again) = once(budget, entries, request).await;
            if !again.is_empty() {
                let entries = again.keys().copied().collect();
                let (fatal, temporary) = once(budget, entries, request).await;
                for (entry, reason) in fatal.into_iter().chain(temporary) {
                    // If there was no time for the retry, the first error is the more useful
                    // reason.
                    let reason = match again.remove(&entry) {
                        Some(first) if reason == NO_TIME => first,
                        _ => reason,
                    };
                    failed.insert(entry, reason);
                }
            }
            failed
        })
        .buffer_unordered(CONCURRENCY)
        .fold(BTreeMap::new(), async |mut all, failed| {
            all.extend(failed);
            all
        })
        .await
}

/// Sends one request with these entry numbers. Returns two sets of failed entries: first those
/// whose failure is final, then those that may succeed if they are sent again.
async fn once<F, Fut>(
    budget: &RetryBudget<'_>,
    entries: Vec<usize>,
    request: &F,
) -> (Failures, Failures)
where
    F: Fn(Vec<usize>) -> Fut,
    Fut: Future<Output = Answer>,
{
    let answer = budget.call(Box::pin(request(entries.clone()))).await;
    let reason = match answer {
        RequestOutcome::Answered(Ok(answer)) => return answer.failures(&entries),
        RequestOutcome::Answered(Err(reason)) => reason,
        RequestOutcome::NoAnswer | RequestOutcome::NoTime => NO_TIME.to_owned(),
    };
    let all = entries.into_iter().map(|entry| (entry, reason.clone()));
    // The SDK has already retried the whole request if that could help, so these failures are
    // final.
    (all.collect(), BTreeMap::new())
}

pub(crate) async fn send_messages(client: &Client, url: &str, entries: Vec<Entry>) -> Answer {
    let request = client
        .send_message_batch()
        .queue_url(url)
        .set_entries(Some(entries));
    match request.send().await {
        Ok(answer) => Ok(answer.into()),
        Err(error) => Err(reason(&error)),
    }
}

pub(crate) async fn change_visibility(
    client: &Client,
    url: &str,
    entries: Vec<ChangeMessageVisibilityBatchRequestEntry>,
) -> Answer {
    let request = client
        .change_message_visibility_batch()
        .queue_url(url)
        .set_entries(Some(entries));
    match request.send().await {
        Ok(answer) => Ok(Entries {
            taken: answer
                .successful
                .into_iter()
                .map(|entry| entry.id)
                .collect(),
            failed: answer.failed,
        }),
        Err(error) => Err(reason(&error)),
    }
}

/// Divides messages among requests, within SQS's limits on entries and bytes. Each item of `runs`
/// is a range of message numbers that must share a request, with its size in bytes.
pub(crate) fn pack(runs: impl IntoIterator<Item = (Range<usize>, usize)>) -> Vec<Vec<usize>> {
    let mut groups: Vec<Vec<usize>> = Vec::new();
    let mut bytes = 0;
    for (numbers, size) in runs {
        match groups.last_mut() {
            Some(group)
                if group.len() + numbers.len() <= MAX_ENTRIES && bytes + size <= MAX_BYTES =>
            {
                group.extend(numbers);
                bytes += size;
            }
            _ => {
                groups.push(numbers.collect());
                bytes = size;
            }
        }
    }
    groups
}
