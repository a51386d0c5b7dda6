//! The two requests of a move: sending and deleting a batch. The SDK's retries are off for both, so
//! the command knows when a request may have been applied without a reply.

use std::time::Duration;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_sqs::operation::send_message_batch::SendMessageBatchOutput;
use aws_sdk_sqs::types::{BatchResultErrorEntry, DeleteMessageBatchRequestEntry, Message};

use super::address::is_fifo;
use super::entries::entry;
use super::queue::Queue;
use crate::failure::{Failure, cannot};

/// The pauses before a throttled request is sent again.
const PAUSES_MILLIS: [u64; 5] = [50, 200, 500, 1_000, 2_000];

const BEFORE_SECOND_DELETION: Duration = Duration::from_millis(500);

/// Parts of the error codes with which SQS rejects a whole batch because of the content of a
/// message.
const MESSAGE_CONTENT_ERRORS: [&str; 4] = [
    "BatchRequestTooLong",
    "InvalidMessageContents",
    "InvalidParameterValue",
    "MissingParameter",
];

/// The error text for a reply that does not mention every entry of its request.
pub(super) const INCOMPLETE: &str = "the answer is incomplete";

/// A request that did not succeed.
pub(super) struct Failed {
    pub(super) why: Failure,
    pub(super) may_be_applied: bool,
    /// Whether a single message may be the reason why the whole batch was rejected.
    pub(super) blames_a_message: bool,
}

impl Failed {
    /// Returns a failure that leaves open whether the request was applied.
    pub(super) fn uncertain(action: &str, why: &str) -> Self {
        Self {
            why: Failure::new(format!("can't {action}: {why}")),
            may_be_applied: true,
            blames_a_message: false,
        }
    }
}

/// A client that sends and deletes messages.
pub(super) struct Requests(Client);

impl Requests {
    pub(super) fn new(client: &Client) -> Self {
        let config = client.config().to_builder();
        Self(Client::from_conf(
            config.retry_config(RetryConfig::disabled()).build(),
        ))
    }

    /// Sends messages at most once. The id of an entry is the position of its message.
    pub(super) async fn send(
        &self,
        target: &str,
        messages: &[Message],
    ) -> Result<SendMessageBatchOutput, Failed> {
        let entries = messages.iter().enumerate();
        let entries = entries.filter_map(|(at, message)| entry(at, message, is_fifo(target)));
        let request = self.0.send_message_batch().queue_url(target);
        let request = request.set_entries(Some(entries.collect()));
        repeat_throttled(&format!("send to {target}"), || request.clone().send()).await
    }

    /// Deletes messages, with a second attempt for those that remain. Afterward, `messages` holds
    /// only those that may not have been deleted.
    pub(super) async fn delete(
        &self,
        queue: &mut Queue<'_>,
        messages: &mut Vec<Message>,
    ) -> Result<(), Failed> {
        let Err(first) = self.delete_once(queue, messages).await else {
            return Ok(());
        };
        // SQS may have throttled single entries.
        tokio::time::sleep(BEFORE_SECOND_DELETION).await;
        self.delete_once(queue, messages)
            .await
            .map_err(|second| Failed {
                may_be_applied: first.may_be_applied || second.may_be_applied,
                ..second
            })
    }

    async fn delete_once(
        &self,
        queue: &mut Queue<'_>,
        messages: &mut Vec<Message>,
    ) -> Result<(), Failed> {
        if messages.is_empty() {
            return Ok(());
        }
        let action = format!("delete from {}", queue.name());
        let entries = messages.iter().enumerate().filter_map(|(at, message)| {
            let entry = DeleteMessageBatchRequestEntry::builder().id(at.to_string());
            entry.receipt_handle(message.receipt_handle()?).build().ok()
        });
        let request = self.0.delete_message_batch().queue_url(&queue.url);
        let request = request.set_entries(Some(entries.collect()));
        let deleted = repeat_throttled(&action, || request.clone().send()).await?;
        let mut ids = (0_usize..).map(|at| at.to_string());
        let is_gone = |_: &mut Message| {
            ids.next()
                .is_some_and(|id| deleted.successful.iter().any(|entry| entry.id == id))
        };
        for message in messages.extract_if(.., is_gone) {
            queue.note_deleted(&message);
        }
        match deleted.failed.first() {
            _ if messages.is_empty() => Ok(()),
            None => Err(Failed::uncertain(&action, INCOMPLETE)),
            Some(rejection) => Err(Failed {
                why: Failure::new(format!("can't {action}: {}", reason(rejection))),
                may_be_applied: deleted.failed.len() < messages.len()
                    || deleted.failed.iter().any(may_be_applied),
                blames_a_message: false,
            }),
        }
    }
}

/// Returns whether an entry has failed because of an error within SQS. As with status 500, the
/// entry may still have been applied.
pub(super) fn may_be_applied(entry: &BatchResultErrorEntry) -> bool {
    !entry.sender_fault && !is_throttling(entry.code())
}

fn is_throttling(code: &str) -> bool {
    code.contains("Throttled") || code.contains("Throttling")
}

/// Returns the reason why SQS has rejected an entry.
pub(super) fn reason(rejection: &BatchResultErrorEntry) -> &str {
    rejection.message().unwrap_or(rejection.code())
}

async fn repeat_throttled<T, E>(
    action: &str,
    send: impl AsyncFn() -> Result<T, SdkError<E>>,
) -> Result<T, Failed>
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
{
    let mut pauses = PAUSES_MILLIS.into_iter();
    loop {
        let error = match send().await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        let status = error.raw_response().map(|answer| answer.status());
        let code = error.code().unwrap_or_default();
        let is_rejected = status.is_some_and(|status| status.is_client_error())
            && !code.is_empty()
            && !code.contains("Timeout");
        match pauses.next() {
            Some(pause) if is_rejected && is_throttling(code) => {
                tokio::time::sleep(Duration::from_millis(pause)).await
            }
            _ => {
                return Err(Failed {
                    blames_a_message: MESSAGE_CONTENT_ERRORS
                        .iter()
                        .any(|part| code.contains(part)),
                    why: cannot(action)(error),
                    may_be_applied: !is_rejected,
                });
            }
        }
    }
}
