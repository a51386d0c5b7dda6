//! A loop that polls a queue with the requests of the library's worker.
//!
//! It ends at the first error of SQS, and it can't be stopped.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::ensure;
use aws_sdk_sqs::Client;
use aws_sdk_sqs::types::{DeleteMessageBatchRequestEntry, MessageSystemAttributeName};
use futures_util::future::join_all;

use super::Function;

/// The time that a batch may take, which is the worker's default.
const TIMEOUT: Duration = Duration::from_secs(20);

impl Function {
    /// Receives ten messages, processes them at once, deletes those that are done, and repeats.
    ///
    /// # Errors
    ///
    /// If a request to SQS fails.
    pub async fn poll(&self, sqs: &Client, queue_url: &str) -> anyhow::Result<()> {
        loop {
            let received = sqs
                .receive_message()
                .queue_url(queue_url)
                .max_number_of_messages(10)
                .wait_time_seconds(5)
                .message_system_attribute_names(MessageSystemAttributeName::All)
                .message_attribute_names("All")
                .send()
                .await?;
            let deadline = (SystemTime::now() + TIMEOUT).duration_since(UNIX_EPOCH)?;
            let deadline = u64::try_from(deadline.as_millis())?;
            let messages = received.messages();
            let attempts = messages
                .iter()
                .map(|message| self.message(message.message_id(), message.body(), deadline));
            let mut done = Vec::new();
            for (message, ended) in messages.iter().zip(join_all(attempts).await) {
                match ended {
                    Ok(_) => done.push(
                        DeleteMessageBatchRequestEntry::builder()
                            .id(done.len().to_string())
                            .set_receipt_handle(message.receipt_handle.clone())
                            .build()?,
                    ),
                    Err(error) => eprintln!("{error:#}"),
                }
            }
            if !done.is_empty() {
                let delete = sqs.delete_message_batch().queue_url(queue_url);
                let answer = delete.set_entries(Some(done)).send().await?;
                ensure!(answer.failed.is_empty(), "{:?}", answer.failed);
            }
        }
    }
}
