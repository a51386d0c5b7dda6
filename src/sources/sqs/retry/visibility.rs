//! Sets the visibility timeouts of failed messages, so that SQS redelivers each after its delay.
//!
//! If SQS rejects a delay as too long, a shorter one is sent.

use std::collections::BTreeMap;

use aws_sdk_sqs::types::ChangeMessageVisibilityBatchRequestEntry as Entry;

use super::delays::Delay;
use super::queue;
use crate::engine::RetryBudget;
use crate::sending::regions::Clients;
use crate::sources::sqs::requests::{self, MAX_ENTRIES};

/// The code with which SQS rejects a delay that ends more than 12 hours after the receive.
const TOO_LONG: &str = "InvalidParameterValue";

/// Sets each message's visibility timeout to its delay. Logs one warning if SQS rejects any of
/// them.
pub(super) async fn change(clients: &Clients, budget: &RetryBudget<'_>, delays: Vec<Delay<'_>>) {
    let mut reasons = Vec::new();
    let mut again = Vec::new();
    for (delay, reason) in send_delays(clients, budget, &delays).await {
        match delay.shorter {
            Some(seconds) if reason.contains(TOO_LONG) => again.push(Delay { seconds, ..*delay }),
            _ => reasons.push(reason),
        }
    }
    let failures = send_delays(clients, budget, &again).await;
    reasons.extend(failures.into_iter().map(|(_, reason)| reason));
    if let Some(reason) = reasons.first() {
        let messages = reasons.len();
        tracing::warn!(
            messages,
            reason,
            "SQS did not take the retry delay of {messages} messages, so they will be redelivered \
             after the queue's visibility timeout"
        );
    }
}

/// Sends these delays to SQS. Returns the delays that were not accepted, each with the reason.
async fn send_delays<'d>(
    clients: &Clients,
    budget: &RetryBudget<'_>,
    delays: &'d [Delay<'d>],
) -> Vec<(&'d Delay<'d>, String)> {
    let mut failed = BTreeMap::new();
    for (arn, numbers) in by_queue(delays) {
        let Some(url) = queue::url(arn).await else {
            let reason = || format!("{arn:?} is not the ARN of a queue");
            failed.extend(numbers.into_iter().map(|number| (number, reason())));
            continue;
        };
        let client = clients.for_url(&url);
        let groups = numbers.chunks(MAX_ENTRIES).map(<[usize]>::to_vec);
        let failures = requests::send(budget, groups.collect(), |numbers| {
            let entries = numbers
                .into_iter()
                .filter_map(|number| entry(number, delays.get(number)?));
            requests::change_visibility(&client, &url, entries.collect())
        });
        failed.extend(failures.await);
    }
    let with_delay = |(number, reason): (usize, _)| Some((delays.get(number)?, reason));
    failed.into_iter().filter_map(with_delay).collect()
}

/// Returns the indexes into `delays`, grouped by the queue's ARN. A batch nearly always comes from
/// one queue.
fn by_queue<'d>(delays: &[Delay<'d>]) -> BTreeMap<&'d str, Vec<usize>> {
    let mut queues: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (number, delay) in delays.iter().enumerate() {
        let arn = delay.delivery.source_arn().unwrap_or_default();
        queues.entry(arn).or_default().push(number);
    }
    queues
}

fn entry(number: usize, delay: &Delay<'_>) -> Option<Entry> {
    Entry::builder()
        .id(number.to_string())
        .receipt_handle(delay.delivery.receipt_handle().unwrap_or_default())
        .visibility_timeout(delay.seconds)
        .build()
        .ok()
}
