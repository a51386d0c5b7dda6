//! Reads the amounts of the dead letters, which `reconcile` compares with the provider's charges.

use std::collections::HashMap;

use lambda_idempotency::Delivery;
use serde_json::Value;

use super::address::check_account;
use super::judge::Judge;
use super::queue::Queue;
use crate::args::Function;
use crate::clients::Clients;
use crate::failure::Failure;
use crate::interrupt;
use crate::output::{Exit, Progress, tell};

pub(crate) struct Amounts {
    pub(crate) by_record: AmountsByRecord,
    /// Whether the queue may have messages that were not read.
    pub(crate) may_have_more: bool,
}

/// The amount of each dead letter, by the id of its record. An amount is `None` unless it is a JSON
/// integer that is not negative.
type AmountsByRecord = HashMap<String, Vec<Option<u64>>>;

/// Reads the queue to its end, and releases its messages. `pointer` leads to the amount in a body.
/// Also returns whether the whole queue was read.
pub(crate) async fn read_amounts(
    clients: &Clients,
    queue: &str,
    function: &Function,
    pointer: &str,
    yes: bool,
) -> Result<(Amounts, Exit), Failure> {
    let judge = Judge::new(clients.dynamodb.clone(), function)?;
    check_account(&clients.sqs, queue, &function.table).await?;
    let mut queue = Queue::open_by_name(&clients.sqs, queue, None, yes).await?;
    let amounts = read(&mut queue, &judge, pointer).await;
    queue.give_back().await;
    let amounts = Amounts {
        by_record: amounts?,
        may_have_more: queue.may_have_more(),
    };
    if interrupt::is_asked() {
        return Err(Failure::new("interrupted; nothing was changed".to_owned()));
    }
    queue.tell_rest("read");
    Ok((amounts, queue.exit()))
}

async fn read(
    queue: &mut Queue<'_>,
    judge: &Judge,
    pointer: &str,
) -> Result<AmountsByRecord, Failure> {
    let mut amounts = AmountsByRecord::new();
    let mut read = 0;
    let mut without_key = 0;
    let progress = Progress::new("messages", Some(queue.size));
    loop {
        let messages = queue.next().await?;
        if messages.is_empty() {
            break;
        }
        for assessment in judge.find_keys(&messages, &queue.arn).await? {
            match (assessment.record_id, assessment.delivery) {
                (Some(id), Some(delivery)) => {
                    let amount = amount(&delivery, pointer);
                    amounts.entry(id.to_string()).or_default().push(amount);
                }
                _ => without_key += 1,
            }
        }
        read += messages.len();
        progress.show(read);
    }
    drop(progress);
    if without_key > 0 {
        tell(&format!(
            "warning: {without_key} of {read} dead-lettered messages have no key: check --key and \
             --envelope"
        ));
    }
    Ok(amounts)
}

fn amount(delivery: &Delivery, pointer: &str) -> Option<u64> {
    let body: Value = delivery.body().trim_prefix('\u{feff}').parse().ok()?;
    body.pointer(pointer)?.as_u64()
}
