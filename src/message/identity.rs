//! The original message id, which the code calls a message's *identity*.
//!
//! SQS gives a message a new id whenever it is sent to another queue. To keep the idempotency key
//! the same, the sender saves the first id and a hash of the body in a message attribute. This
//! module writes and checks the value of that attribute.

use super::delivery::Delivery;
use crate::protocol::hash::sha256;

impl Delivery {
    /// The name of the message attribute that holds the [original message id](Self::identity).
    pub const IDENTITY_ATTRIBUTE: &'static str = "LambdaIdempotencyIdentity";

    /// Returns the original message id: the id that the message had before this crate or the CLI
    /// sent it to another queue. For any other message, this is its current [id](Self::message_id).
    ///
    /// A message gets a new id each time it is sent. So `SqsRetries` and the `redrive` command save
    /// the first id in an [attribute](Self::IDENTITY_ATTRIBUTE). `Key::message_id()`, and
    /// `messageId` in a JMESPath key, use that id. The message therefore keeps its record, the
    /// results of its steps and its downstream keys, no matter how often these two move it.
    ///
    /// SQS allows ten attributes on a message. Send at most nine, to leave room for that attribute.
    ///
    /// **A redrive by SQS itself, such as from the console, changes this id,** unless the message
    /// already has the attribute. So take the key for `run` or for a downstream call from the body.
    /// To change a deployed key, follow `docs/changing.md#change-the-key-or-the-consumer`. Use this
    /// id to follow a message in your log:
    ///
    /// ```
    /// # fn log(delivery: &lambda_idempotency::Delivery) {
    /// tracing::info!(original_id = delivery.identity(), "the order has arrived");
    /// # }
    /// ```
    ///
    /// # Edge cases
    ///
    /// - All copies that have the same body and this attribute count as one message for a consumer
    ///   whose key is the message id, even if their other attributes differ. So leave the attribute
    ///   out when you forward a message. To retry a message later, return
    ///   `HandlerError::retry_after` instead of sending a copy.
    /// - Functions that do not use this crate, such as those with Powertools, see only the new id.
    ///   If you are replacing such a function, finish the deployment before you redrive messages.
    pub fn identity(&self) -> Option<&str> {
        self.fields
            .carried_identity
            .as_deref()
            .or(self.message_id())
    }

    /// Returns the value for the [attribute](Self::IDENTITY_ATTRIBUTE) that holds a message's
    /// original id. Use it if you write your own tool that moves messages between queues. Pass the
    /// body exactly as you send it, including any envelope.
    ///
    /// ```
    /// let value = lambda_idempotency::Delivery::identity_value("m-1", "hello");
    /// assert!(value.starts_with("m-1:2cf24dba"));
    /// ```
    ///
    /// The value is the original id, a colon, and the SHA-256 of the body in lowercase hexadecimal.
    /// The crate ignores the attribute on a message with any other body. Without that check, a
    /// handler that copies its message's attributes to the messages that it sends would make all of
    /// them duplicates of each other.
    pub fn identity_value(identity: &str, body: &str) -> String {
        format!("{identity}:{}", sha256(body))
    }

    /// Returns whether the message has the attribute for an original message id, but the attribute
    /// is ignored because it does not match the body.
    pub(crate) fn has_lost_identity(&self) -> bool {
        self.fields.carried_identity.is_none()
            && self.message_attribute(Self::IDENTITY_ATTRIBUTE).is_some()
    }

    pub(crate) fn warn_about_lost_identity() {
        tracing::warn!(
            "the attribute {} belongs to a different body, so it is ignored. If the key uses the \
             message id, or there is no key, this message counts as new and its calls to other \
             services are repeated. Keep the body unchanged when you redrive a message, and leave \
             the attribute out when you forward one",
            Self::IDENTITY_ATTRIBUTE
        );
    }

    /// Returns the original message id from the attribute, if the attribute's hash matches the
    /// body. Call this before an envelope is removed, because the hash covers the envelope.
    pub(crate) fn read_identity(&self) -> Option<Box<str>> {
        let value = self.message_attribute(Self::IDENTITY_ATTRIBUTE)?.as_str()?;
        let (identity, hash) = value.rsplit_once(':')?;
        (!identity.trim().is_empty() && hash == sha256(&self.fields.body)).then(|| identity.into())
    }
}
