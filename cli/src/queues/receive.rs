//! One receive from a queue.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use aws_sdk_sqs::Client;
use aws_sdk_sqs::error::SdkError;
use aws_sdk_sqs::operation::receive_message::{ReceiveMessageError, ReceiveMessageOutput};
use aws_sdk_sqs::types::MessageSystemAttributeName;

type Answer = Result<ReceiveMessageOutput, SdkError<ReceiveMessageError>>;

/// Receives up to ten messages, and also returns whether the SDK has retried the request. After a
/// retry, the messages of a lost reply may be hidden without having been read.
pub(super) async fn receive(client: &Client, url: &str, hide: i32, wait: i32) -> (Answer, bool) {
    let attempts = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&attempts);
    let answer = client
        .receive_message()
        .queue_url(url)
        .max_number_of_messages(10)
        .visibility_timeout(hide)
        .wait_time_seconds(wait)
        .message_system_attribute_names(MessageSystemAttributeName::All)
        .message_attribute_names("All")
        .customize()
        .mutate_request(move |_| {
            counter.fetch_add(1, Ordering::Relaxed);
        })
        .send()
        .await;
    (answer, attempts.load(Ordering::Relaxed) > 1)
}
