//! The [`Source`] trait, and the facts about a message that every source can provide, such as its
//! id. Logs and generic handlers read these facts through [`Origin`].

use std::fmt;
use std::time::SystemTime;

/// The source that a message came from. This is the second type parameter of
/// [`Message`](crate::Message) and [`Handler`](crate::Handler). For SQS, it is
/// [`Delivery`](crate::Delivery).
///
/// You can't implement this trait. Each source needs a service in this crate that reads its events
/// and reports failures in the form that Lambda expects for that source.
pub trait Source: sealed::Sealed + Send + Sync + 'static {
    /// Returns the message metadata that all sources have in common.
    fn origin(&self) -> Origin<'_>;
}

pub(crate) mod sealed {
    pub trait Sealed {}
}

/// The message metadata that all sources have in common.
///
/// Use it in logs, and in a handler that serves several sources. Metadata that only one source has
/// is available from methods of that source, such as
/// [`Delivery::group_id`](crate::Delivery::group_id).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Origin<'a> {
    /// The kind of the source.
    pub kind: SourceKind,
    /// The id that the source gave the message, if it is known. A redrive changes the id of an SQS
    /// message, so take your keys from the body.
    pub id: Option<&'a str>,
    /// The number of deliveries so far, including this one, if the source counts them. It may be
    /// too low: 1 does not prove that this is the first delivery.
    pub delivery_count: Option<u32>,
    /// The time at which the message was sent to the source, if it is known.
    pub sent_at: Option<SystemTime>,
}

/// The kind of a [`Source`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SourceKind {
    /// An SQS queue.
    Sqs,
    /// An SNS topic, without a queue.
    Sns,
    /// An EventBridge rule, without a queue.
    EventBridge,
    /// The notifications of an S3 bucket, without a queue.
    S3,
    /// EventBridge Pipes.
    Pipe,
    /// An invocation of the function, by you or by another service.
    Invocation,
    /// A Kinesis data stream.
    Kinesis,
    /// The stream of a DynamoDB table.
    DynamoDbStream,
    /// A Kafka topic.
    Kafka,
    /// An HTTP client.
    Http,
}

impl SourceKind {
    /// Returns the kind in `snake_case`, for logs and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Sqs => "sqs",
            Self::Sns => "sns",
            Self::EventBridge => "event_bridge",
            Self::S3 => "s3",
            Self::Pipe => "pipe",
            Self::Invocation => "invocation",
            Self::Kinesis => "kinesis",
            Self::DynamoDbStream => "dynamodb_stream",
            Self::Kafka => "kafka",
            Self::Http => "http",
        }
    }

    /// Returns OpenTelemetry's name for the source (`messaging.system`), or `None` if the source is
    /// not a messaging system.
    pub(crate) fn messaging_system(self) -> Option<&'static str> {
        match self {
            Self::Sqs => Some("aws_sqs"),
            Self::Sns => Some("aws.sns"),
            Self::Kafka => Some("kafka"),
            Self::EventBridge | Self::Pipe | Self::Kinesis | Self::DynamoDbStream => {
                Some(self.as_str())
            }
            Self::S3 | Self::Invocation | Self::Http => None,
        }
    }
}

impl fmt::Display for SourceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
