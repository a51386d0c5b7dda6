//! The kinds of service that send events, and what the crate has to know about each.
//!
//! A new kind gets a variant of [`Sender`], and the compiler then asks for its [`Properties`].

use crate::message::SourceKind;

/// The kind of service that has sent an event.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sender {
    Sns,
    EventBridge,
    S3,
    /// The user's own code, or a service that the crate does not recognize.
    Other,
    Pipe(PipeSource),
}

/// The kind of source that a pipe reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PipeSource {
    Queue,
    /// Kinesis or DynamoDB.
    Stream,
    Kafka,
    ActiveMq,
    RabbitMq,
}

/// What differs between the kinds of sender, apart from the shape of their events.
pub(super) struct Properties {
    pub(super) kind: SourceKind,
    pub(super) retry: RetryUnit,
    /// Whether the default key has a part that a producer has chosen, such as the name of an S3
    /// object. Such a key is not logged by default.
    pub(super) id_is_user_data: bool,
    /// Whether the response contains the values that the handler has returned.
    pub(super) needs_results: bool,
    pub(super) redelivery: Redelivery,
}

/// What a sender delivers again after an event has failed.
#[derive(Clone, Copy)]
pub(super) enum RetryUnit {
    /// The invocation, which has one event, or rarely a few.
    Invocation,
    /// The records whose `messageId` the response lists.
    ByMessageId,
    /// The records from the first whose `eventID` the response lists.
    ByEventId,
    /// The whole batch, because the sender accepts no list of failures.
    WholeBatch,
}

/// How the crate can see that an event was delivered before.
#[derive(Clone, Copy)]
pub(super) enum Redelivery {
    /// SQS's `ApproximateReceiveCount` is above 1.
    ReceiveCount,
    /// It can't, or it needn't, because the prefetch has read the event's record.
    Unseen,
}

impl Sender {
    pub(super) fn properties(self) -> Properties {
        match self {
            Self::Sns => Properties {
                kind: SourceKind::Sns,
                retry: RetryUnit::Invocation,
                id_is_user_data: false,
                needs_results: true,
                redelivery: Redelivery::Unseen,
            },
            Self::EventBridge => Properties {
                kind: SourceKind::EventBridge,
                retry: RetryUnit::Invocation,
                id_is_user_data: false,
                needs_results: true,
                redelivery: Redelivery::Unseen,
            },
            Self::S3 => Properties {
                kind: SourceKind::S3,
                retry: RetryUnit::Invocation,
                id_is_user_data: true,
                needs_results: true,
                redelivery: Redelivery::Unseen,
            },
            Self::Other => Properties {
                kind: SourceKind::Invocation,
                retry: RetryUnit::Invocation,
                id_is_user_data: false,
                needs_results: true,
                redelivery: Redelivery::Unseen,
            },
            Self::Pipe(PipeSource::Queue) => Properties {
                kind: SourceKind::Pipe,
                retry: RetryUnit::ByMessageId,
                id_is_user_data: false,
                needs_results: false,
                redelivery: Redelivery::ReceiveCount,
            },
            Self::Pipe(PipeSource::Stream) => Properties {
                kind: SourceKind::Pipe,
                retry: RetryUnit::ByEventId,
                id_is_user_data: false,
                needs_results: false,
                // An SQS message counts as a stream's record if a transformer has removed its id.
                redelivery: Redelivery::ReceiveCount,
            },
            Self::Pipe(PipeSource::Kafka | PipeSource::ActiveMq | PipeSource::RabbitMq) => {
                Properties {
                    kind: SourceKind::Pipe,
                    retry: RetryUnit::WholeBatch,
                    id_is_user_data: false,
                    needs_results: false,
                    redelivery: Redelivery::Unseen,
                }
            }
        }
    }

    /// Returns the kind of source that the pipe reads, or `None` if the sender is no pipe.
    pub(super) fn pipe_source(self) -> Option<PipeSource> {
        match self {
            Self::Pipe(source) => Some(source),
            Self::Sns | Self::EventBridge | Self::S3 | Self::Other => None,
        }
    }
}
