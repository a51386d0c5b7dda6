//! The attributes of a dead-letter queue.

use aws_sdk_sqs::Client;
use aws_sdk_sqs::types::QueueAttributeName as Name;

use crate::failure::{Failure, cannot};

/// The facts that SQS gives about a queue. `Queue` explains each.
pub(super) struct Attributes {
    pub(super) arn: String,
    pub(super) size: u64,
    pub(super) hidden: u64,
    pub(super) counts_receives: bool,
}

impl Attributes {
    /// Reads them. `queue` names the queue in an error.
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
