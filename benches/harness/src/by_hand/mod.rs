//! The same work written by hand over the SDK, with the same requests and the same concurrency.
//!
//! Most people would write it like this: no fencing, no distinction of unknown outcomes, no second
//! look.

mod grouped;
mod polling;
mod retrying;

use std::collections::HashMap;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{bail, ensure};
use aws_lambda_events::sqs::{BatchItemFailure, SqsBatchResponse, SqsEvent};
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::StalledStreamProtectionConfig;
use aws_sdk_dynamodb::operation::update_item::UpdateItemError;
use aws_sdk_dynamodb::types::{
    AttributeValue, Put, ReturnValuesOnConditionCheckFailure, TransactWriteItem, Update,
};
use futures_util::StreamExt as _;
use futures_util::stream;
use lambda_runtime::{Context, tracing};
use sha2::{Digest as _, Sha256};

use crate::work::{Payment, RECORDS, Receipt, deposit, deposit_if_newer};

pub use retrying::Retrying;

const FREE: &str = "attribute_not_exists(#id) OR #expiration < :now_s \
     OR (#status = :in_progress AND #lease < :now_ms)";
const RETENTION_SECONDS: u64 = 60 * 24 * 60 * 60;

/// Returns the client without the SDK's stalled-stream protection. The library's store turns that
/// off, so a loop that kept it would make the library look faster.
#[must_use]
pub fn like_the_store(client: &Client) -> Client {
    let config = client.config().to_builder();
    let config = config.stalled_stream_protection(StalledStreamProtectionConfig::disabled());
    Client::from_conf(config.build())
}

/// The moment at which the key is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loop {
    /// `PutItem`, then `TransactWriteItems`.
    ClaimFirst,
    /// The same with a key from the body, a hash of the body in the record, and a log line.
    Templates,
    /// `TransactWriteItems` alone.
    AtCommit,
    /// One `TransactWriteItems` for the whole batch.
    Grouped,
    /// One `BatchExecuteStatement` and one `TransactWriteItems` for the whole batch.
    ClaimFirstGrouped,
    /// One `UpdateItem` with a version guard, and no record.
    ByVersion,
}

impl FromStr for Loop {
    type Err = anyhow::Error;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Ok(match name {
            "claim-first" => Self::ClaimFirst,
            "templates" => Self::Templates,
            "at-commit" => Self::AtCommit,
            "grouped" => Self::Grouped,
            "claim-first-grouped" => Self::ClaimFirstGrouped,
            "by-version" => Self::ByVersion,
            _ => bail!("unknown hand-written mode {name:?}"),
        })
    }
}

/// A function without the library.
#[derive(Clone, Debug)]
pub struct Function {
    /// The SDK's client.
    pub client: Client,
    /// The moment at which the key is taken.
    pub mode: Loop,
    /// The number of messages of a batch that run at once.
    pub concurrency: usize,
}

/// The outcome of an acknowledged message.
enum Ended {
    Done,
    Duplicate,
}

impl Function {
    /// Processes one invocation, from the event's JSON to the response's. Returns the number of
    /// failed messages.
    ///
    /// # Errors
    ///
    /// If the event can't be read.
    pub async fn invoke(&self, event: &[u8], context: &Context) -> anyhow::Result<usize> {
        let event: SqsEvent = serde_json::from_slice(event)?;
        if matches!(self.mode, Loop::Grouped | Loop::ClaimFirstGrouped) {
            return grouped::process(&self.client, self.mode, event, context).await;
        }
        let failures: Vec<BatchItemFailure> = stream::iter(event.records)
            .map(|message| async move {
                let (id, body) = (message.message_id.as_deref(), message.body.as_deref());
                match self.message(id, body, context.deadline).await {
                    Ok(Ended::Done | Ended::Duplicate) => {
                        if self.mode == Loop::Templates {
                            tracing::info!(message_id = id, "message completed");
                        }
                        None
                    }
                    Err(error) => {
                        eprintln!("{error:#}");
                        let mut failure = BatchItemFailure::default();
                        failure.item_identifier = message.message_id.unwrap_or_default();
                        Some(failure)
                    }
                }
            })
            .buffer_unordered(self.concurrency)
            .filter_map(async |failure| failure)
            .collect()
            .await;
        let mut response = SqsBatchResponse::default();
        response.batch_item_failures = failures;
        std::hint::black_box(serde_json::to_vec(&response)?);
        Ok(response.batch_item_failures.len())
    }

    /// Processes one message. `deadline` is in milliseconds since the epoch.
    async fn message(
        &self,
        id: Option<&str>,
        body: Option<&str>,
        deadline: u64,
    ) -> anyhow::Result<Ended> {
        let payment: Payment = serde_json::from_str(body.unwrap_or_default())?;
        if self.mode == Loop::ByVersion {
            return self.by_version(&payment).await;
        }
        let (key, hash) = match (self.mode, body) {
            (Loop::Templates, Some(body)) => (
                payment.payment_id.as_str(),
                Some(hex::encode(Sha256::digest(body))),
            ),
            _ => (id.unwrap_or_default(), None),
        };
        let id = format!("bench#{key}");
        ensure!(id.len() > "bench#".len(), "a message without an id");
        let receipt = serde_json::to_string(&Receipt {
            payment_id: payment.payment_id,
            note: String::new(),
        })?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        let token = uuid::Uuid::new_v4().to_string();
        let complete = TransactWriteItem::builder();
        let complete = match self.mode {
            Loop::ClaimFirst | Loop::Templates | Loop::ClaimFirstGrouped => {
                let mut record = claimed(&id, &token, deadline, now.as_secs());
                record.extend(hash.map(|hash| ("validation".to_owned(), AttributeValue::S(hash))));
                let claim = self
                    .client
                    .put_item()
                    .table_name(RECORDS)
                    .set_item(Some(record))
                    .condition_expression(FREE)
                    .set_expression_attribute_names(Some(free_names()))
                    .set_expression_attribute_values(Some(free_values(
                        now.as_secs(),
                        now.as_millis(),
                    )))
                    .return_values_on_condition_check_failure(
                        ReturnValuesOnConditionCheckFailure::AllOld,
                    )
                    .send()
                    .await;
                if let Err(error) = claim {
                    let error = error.into_service_error();
                    return match &error {
                        aws_sdk_dynamodb::operation::put_item::PutItemError::ConditionalCheckFailedException(refused)
                            if is_completed(refused.item()) => Ok(Ended::Duplicate),
                        _ => Err(error.into()),
                    };
                }
                complete.update(completed(&id, &token, &receipt, now.as_secs())?)
            }
            _ => complete.put(completed_if_free(&id, &token, &receipt, now)?),
        };
        let deposit = deposit(&payment.account, payment.amount)?;
        let committed = self
            .client
            .transact_write_items()
            .transact_items(complete.build())
            .transact_items(TransactWriteItem::builder().update(deposit).build())
            .client_request_token(token)
            .send()
            .await;
        let Err(error) = committed else {
            return Ok(Ended::Done);
        };
        let error = error.into_service_error();
        if let aws_sdk_dynamodb::operation::transact_write_items::TransactWriteItemsError::TransactionCanceledException(canceled) = &error
            && let Some(reason) = canceled.cancellation_reasons().first()
            && is_completed(reason.item())
        {
            return Ok(Ended::Duplicate);
        }
        Err(error.into())
    }

    async fn by_version(&self, payment: &Payment) -> anyhow::Result<Ended> {
        let update = deposit_if_newer(&payment.account, payment.amount)?;
        let written = self
            .client
            .update_item()
            .table_name(update.table_name)
            .set_key(Some(update.key))
            .update_expression(update.update_expression)
            .set_condition_expression(update.condition_expression)
            .set_expression_attribute_names(update.expression_attribute_names)
            .set_expression_attribute_values(update.expression_attribute_values)
            .send()
            .await;
        match written.map_err(|error| error.into_service_error()) {
            Ok(_) => Ok(Ended::Done),
            Err(UpdateItemError::ConditionalCheckFailedException(_)) => Ok(Ended::Duplicate),
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns the record of a claimed key.
fn claimed(id: &str, token: &str, lease_end: u64, now: u64) -> HashMap<String, AttributeValue> {
    let attributes = [
        ("id", text(id)),
        ("status", text("INPROGRESS")),
        ("claim_token", text(token)),
        ("in_progress_expiration", number(lease_end)),
        ("expiration", number(now + RETENTION_SECONDS)),
    ];
    attributes
        .map(|(name, value)| (name.to_owned(), value))
        .into()
}

/// Returns the update that completes the record of a claimed key.
fn completed(id: &str, token: &str, receipt: &str, now: u64) -> anyhow::Result<Update> {
    let update = Update::builder()
        .table_name(RECORDS)
        .key("id", text(id))
        .update_expression(
            "SET #status = :completed, #expiration = :expiration, #data = :data REMOVE #lease",
        )
        .condition_expression("#status = :in_progress AND #token = :token")
        .expression_attribute_names("#status", "status")
        .expression_attribute_names("#expiration", "expiration")
        .expression_attribute_names("#data", "data")
        .expression_attribute_names("#lease", "in_progress_expiration")
        .expression_attribute_names("#token", "claim_token")
        .expression_attribute_values(":completed", text("COMPLETED"))
        .expression_attribute_values(":in_progress", text("INPROGRESS"))
        .expression_attribute_values(":expiration", number(now + RETENTION_SECONDS))
        .expression_attribute_values(":data", text(receipt))
        .expression_attribute_values(":token", text(token))
        .return_values_on_condition_check_failure(ReturnValuesOnConditionCheckFailure::AllOld)
        .build()?;
    Ok(update)
}

/// Returns the put that takes a free key and completes its record.
fn completed_if_free(id: &str, token: &str, receipt: &str, now: Duration) -> anyhow::Result<Put> {
    let put = Put::builder()
        .table_name(RECORDS)
        .item("id", text(id))
        .item("status", text("COMPLETED"))
        .item("claim_token", text(token))
        .item("data", text(receipt))
        .item("expiration", number(now.as_secs() + RETENTION_SECONDS))
        .condition_expression(FREE)
        .set_expression_attribute_names(Some(free_names()))
        .set_expression_attribute_values(Some(free_values(now.as_secs(), now.as_millis())))
        .return_values_on_condition_check_failure(ReturnValuesOnConditionCheckFailure::AllOld)
        .build()?;
    Ok(put)
}

fn is_completed(item: Option<&HashMap<String, AttributeValue>>) -> bool {
    let status = item.and_then(|item| item.get("status"));
    status.is_some_and(|status| *status == text("COMPLETED"))
}

fn free_names() -> HashMap<String, String> {
    HashMap::from(
        [
            ("#id", "id"),
            ("#expiration", "expiration"),
            ("#status", "status"),
            ("#lease", "in_progress_expiration"),
        ]
        .map(|(placeholder, name)| (placeholder.to_owned(), name.to_owned())),
    )
}

fn free_values(now_seconds: u64, now_millis: u128) -> HashMap<String, AttributeValue> {
    HashMap::from([
        (":now_s".to_owned(), number(now_seconds)),
        (":now_ms".to_owned(), number(now_millis)),
        (":in_progress".to_owned(), text("INPROGRESS")),
    ])
}

fn text(value: &str) -> AttributeValue {
    AttributeValue::S(value.to_owned())
}

fn number(value: impl ToString) -> AttributeValue {
    AttributeValue::N(value.to_string())
}
