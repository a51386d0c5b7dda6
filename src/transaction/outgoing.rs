//! [`OutgoingMessage`]: the body, the attributes and the delay of a message for the outbox.
//!
//! Building a message never fails. `OutgoingMessage::check` later applies the [rules of
//! SQS][rules], before the commit. A message that SQS rejects could never be sent, and would stay
//! in the outbox forever (O5).
//!
//! [rules]: https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/sqs-message-metadata.html

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};

use super::sqs_limits::{MAX_ATTRIBUTES, is_sqs_character};
use crate::error::TransactionError;
use crate::json;

/// The most bytes of a message's body and attributes. Together with the attributes that the crate
/// adds, the message then fits into 256 KiB, the limit of older queues.
const MAX_BYTES: usize = 255 * 1024;

pub(crate) const MAX_DELAY: Duration = Duration::from_mins(15);

/// The beginnings of the attribute names that belong to AWS or to this crate, in lower case.
const RESERVED: [&str; 3] = ["aws.", "amazon.", "lambdaidempotency"];

/// An SQS message with attributes, a delay, or a body that is not JSON. Pass it to
/// [`Transaction::send`](crate::Transaction::send) in place of a body.
///
/// ```
/// use std::time::Duration;
///
/// use lambda_idempotency::{OutgoingMessage, Transaction};
///
/// let reminder = OutgoingMessage::json(serde_json::json!({ "order_id": "o-1" }))
///     .attribute("type", "PaymentDue")
///     .delay(Duration::from_secs(600));
/// let transaction = Transaction::new().send("reminders", reminder);
/// assert!(transaction.validate().is_ok());
/// ```
///
/// If every SQS queue would reject the message, the transaction fails before anything is written.
/// The crate does not know your queue's own `MaximumMessageSize`.
///
/// `Debug` prints neither the body nor the values of attributes.
#[derive(Clone)]
#[must_use = "a message is sent only if you pass it to `Transaction::send`"]
pub struct OutgoingMessage {
    pub(super) body: String,
    pub(super) attributes: Attributes,
    pub(super) delay: Option<Duration>,
    /// Why the body could not be serialized.
    error: Option<Arc<serde_json::Error>>,
}

/// The attributes of a message by their names.
pub(crate) type Attributes = BTreeMap<String, AttributeValue>;

/// The type and the value of a message attribute, as a row of the outbox stores them.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum AttributeValue {
    String(String),
    Number(String),
    /// The bytes as Base64.
    Binary(String),
}

impl OutgoingMessage {
    /// Creates a message whose body is this value as JSON.
    pub fn json(body: impl Serialize) -> Self {
        match serde_json::to_string(&json::Finite(&body)) {
            // SQS rejects these two characters. All other characters that it rejects are already
            // escaped in JSON.
            Ok(json) => Self::text(
                json.replace('\u{fffe}', "\\ufffe")
                    .replace('\u{ffff}', "\\uffff"),
            ),
            Err(error) => Self {
                error: Some(error.into()),
                ..Self::text("")
            },
        }
    }

    /// Creates a message whose body is exactly this string, such as XML or CSV.
    ///
    /// SQS does not accept an empty body, or control characters other than tabs and line breaks.
    /// Encode binary data as Base64.
    pub fn text(body: impl Into<String>) -> Self {
        Self {
            body: body.into(),
            attributes: Attributes::new(),
            delay: None,
            error: None,
        }
    }

    /// Adds a message attribute of the type `String`, or replaces the attribute of that name.
    ///
    /// A message can have nine attributes, because the crate needs the tenth for the original
    /// message id. A name consists of letters, digits, `_`, `-` and `.`, and a value can't be
    /// empty.
    pub fn attribute(self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.with_attribute(name.into(), AttributeValue::String(value.into()))
    }

    /// Adds an [attribute](Self::attribute) of the type `Number`.
    pub fn number_attribute(self, name: impl Into<String>, value: i64) -> Self {
        self.with_attribute(name.into(), AttributeValue::Number(value.to_string()))
    }

    /// Adds an [attribute](Self::attribute) of the type `Binary`.
    pub fn binary_attribute(self, name: impl Into<String>, value: impl AsRef<[u8]>) -> Self {
        self.with_attribute(
            name.into(),
            AttributeValue::Binary(BASE64_STANDARD.encode(value)),
        )
    }

    /// Hides the message from its receiver until this long after the commit, for at most 15
    /// minutes. This replaces the queue's own `DelaySeconds`. A FIFO queue can't delay individual
    /// messages.
    ///
    /// The delay counts from the end of your handler, just before the commit, even if the relay
    /// sends the message. It is rounded up to whole seconds.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.delay = Some(delay);
        self
    }

    fn with_attribute(mut self, name: String, value: AttributeValue) -> Self {
        self.attributes.insert(name, value);
        self
    }

    /// Fails if SQS would reject the message. `position` is its place in the transaction.
    pub(super) fn check(&self, position: usize) -> Result<(), TransactionError> {
        if let Some(error) = self.error.clone() {
            return Err(message_error(position, "can't be serialized as JSON").with_source(error));
        }
        let mut attributes = self.attributes.iter();
        let fault = if message_size(&self.body, &self.attributes) > MAX_BYTES {
            "has more than 255 KB; store the data, and send its key"
        } else if !is_sendable(&self.body) {
            "has a body that is empty or contains a control character, which SQS refuses; send such \
             data as JSON or Base64"
        } else if self.delay.is_some_and(|delay| delay > MAX_DELAY) {
            "has a delay of more than 15 minutes, which SQS refuses; for a longer wait, use \
             EventBridge Scheduler"
        } else if self.attributes.len() >= MAX_ATTRIBUTES {
            "has more than nine attributes, and the crate needs the tenth for the original message \
             id; move some of them into the body"
        } else if let Some(name) = self.attributes.keys().find(|name| !is_attribute_name(name)) {
            &format!(
                "has the attribute {name:?}, whose name SQS refuses; use up to 256 letters, digits, \
                 `_` and `-`, with single periods between them, and do not begin with `AWS.`, \
                 `Amazon.` or `LambdaIdempotency`"
            )
        } else if let Some((name, _)) = attributes.find(|(_, value)| !is_sendable(value.text())) {
            &format!(
                "has a value for the attribute {name:?} that is empty or contains a control character, \
                 which SQS refuses; leave the attribute out, or use `binary_attribute`"
            )
        } else {
            return Ok(());
        };
        Err(message_error(position, fault))
    }
}

impl fmt::Debug for OutgoingMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OutgoingMessage")
            .field("body_bytes", &self.body.len())
            .field("attributes", &self.attributes.keys())
            .field("delay", &self.delay)
            .finish_non_exhaustive()
    }
}

/// A value that [`Transaction::send`](crate::Transaction::send) takes: an [`OutgoingMessage`], or
/// any value that can be serialized, which becomes a JSON body.
#[diagnostic::on_unimplemented(
    message = "`{Self}` can't be sent as a message",
    label = "derive `serde::Serialize` for this type, or pass an `OutgoingMessage` by value"
)]
pub trait IntoOutgoingMessage {
    /// Converts the value into the message to send.
    fn into_outgoing_message(self) -> OutgoingMessage;
}

impl<T: Serialize> IntoOutgoingMessage for T {
    fn into_outgoing_message(self) -> OutgoingMessage {
        OutgoingMessage::json(self)
    }
}

impl IntoOutgoingMessage for OutgoingMessage {
    fn into_outgoing_message(self) -> Self {
        self
    }
}

impl AttributeValue {
    fn text(&self) -> &str {
        let (Self::String(text) | Self::Number(text) | Self::Binary(text)) = self;
        text
    }
}

/// Returns an upper bound of the size of a body with these attributes, both in SQS and in a row.
pub(super) fn message_size(body: &str, attributes: &Attributes) -> usize {
    // The name of the type, and what DynamoDB adds for a map.
    const PER_ATTRIBUTE: usize = 20;
    let attribute_sizes = attributes
        .iter()
        .map(|(name, value)| PER_ATTRIBUTE + name.len() + value.text().len());
    body.len() + attribute_sizes.sum::<usize>()
}

fn is_sendable(text: &str) -> bool {
    !text.is_empty() && text.chars().all(is_sqs_character)
}

fn is_attribute_name(name: &str) -> bool {
    let is_word = |word: &str| {
        !word.is_empty()
            && word
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
    };
    let lower_case = name.to_ascii_lowercase();
    name.len() <= 256
        && name.split('.').all(is_word)
        && !RESERVED.iter().any(|start| lower_case.starts_with(start))
}

/// Returns an error about the outgoing message at `position`. The text gives the message's number
/// and not its queue, because the queue's name may contain user data.
pub(super) fn message_error(position: usize, fault: &str) -> TransactionError {
    TransactionError::new(format!(
        "message {} of the transaction {fault}",
        position + 1
    ))
}
