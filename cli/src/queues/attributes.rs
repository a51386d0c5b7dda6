//! The attributes of a dead-letter queue.

use aws_sdk_sqs::Client;
use aws_sdk_sqs::types::QueueAttributeName as Name;

use crate::failure::{Failure, cannot};

/// The attributes of a queue that the command needs. The fields of `Queue` with the same names
/// explain them.
pub(super) struct Attributes {
    pub(super) arn: String,
    pub(super) size: u64,
    pub(super) hidden: u64,
    pub(super) counts_receives: bool,
}

impl Attributes {
    /// Reads the attributes of the queue at `url`. `queue` is its name for error messages.
    pub(super) async fn read(client: &Client, url: &str, queue: &str) -> Result<Self, Failure> {
        let names = [
            Name::QueueArn,
            Name::RedrivePolicy,
            Name::ApproximateNumberOfMessages,
            Name::ApproximateNumberOfMessagesNotVisible,
            Name::ApproximateNumberOfMessagesDelayed,
        ];
        let request = client.get_queue_attributes().queue_url(url);
        let found = request.set_attribute_names(Some(names.to_vec())).send();
        let found = found
            .await
            .map_err(cannot(format!("read the queue {queue}")))?;
        let attributes = found.attributes.unwrap_or_default();
        let counts_receives = attributes
            .get(&Name::RedrivePolicy)
            .is_some_and(|policy| policy.contains("deadLetterTargetArn"));
        let number = |name| {
            attributes
                .get(&name)
                .and_then(|text| text.parse::<u64>().ok())
        };
        Ok(Self {
            arn: attributes.get(&Name::QueueArn).cloned().unwrap_or_default(),
            size: number(Name::ApproximateNumberOfMessages).unwrap_or(0),
            hidden: number(Name::ApproximateNumberOfMessagesNotVisible).unwrap_or(0)
                + number(Name::ApproximateNumberOfMessagesDelayed).unwrap_or(0),
            counts_receives,
        })
    }
}
