//! The identity of a message: the id that it keeps when it is moved.

use super::delivery::Delivery;
use crate::protocol::record::sha256_of;

impl Delivery {
    /// The name of the message attribute that carries the [identity](Self::identity) of a moved message.
    pub const IDENTITY_ATTRIBUTE: &'static str = "LambdaIdempotencyIdentity";

    /// Returns the id that the message had before it was first moved, or else its [id](Self::message_id).
    ///
    /// A message that is sent to another queue gets a new id. Retry control and the command `redrive` keep the
    /// first one in an [attribute](Self::IDENTITY_ATTRIBUTE).
    pub fn identity(&self) -> Option<&str> {
        self.fields
            .carried_identity
            .as_deref()
            .or(self.message_id())
    }

    /// Returns the value of the [attribute](Self::IDENTITY_ATTRIBUTE) that gives a message this identity, for a
    /// tool that moves messages. Pass the body as you send it, in its envelope.
    ///
    /// The value is the identity, a colon, and the SHA-256 of the body in lower-case hexadecimal. It counts only
    /// next to that body. Otherwise, all messages that a handler sends with the attributes of its own message
    /// would be duplicates of each other.
    ///
    /// ```
    /// let value = lambda_idempotency::Delivery::identity_value("m-1", "hello");
    /// assert!(value.starts_with("m-1:2cf24dba"));
    /// ```
    pub fn identity_value(identity: &str, body: &str) -> String {
        format!("{identity}:{}", sha256_of(body))
    }

    /// Returns whether the attribute exists, and does not belong to this body.
    pub(crate) fn has_lost_identity(&self) -> bool {
        self.fields.carried_identity.is_none()
            && self.message_attribute(Self::IDENTITY_ATTRIBUTE).is_some()
    }

    pub(crate) fn warn_of_lost_identity() {
        tracing::warn!(
            "the attribute {} belongs to another body: without a key, or with one that uses the message id, this message \
             counts as a new one, and its calls are made again. A tool that moves messages has to keep the bytes of their \
             bodies, and one that forwards them has to leave the attribute out",
            Self::IDENTITY_ATTRIBUTE
        );
    }

    /// Reads the identity in the attribute, if it belongs to this body. The hash covers the envelope, so call this first.
    pub(crate) fn read_identity(&self) -> Option<Box<str>> {
        let value = self.message_attribute(Self::IDENTITY_ATTRIBUTE)?.as_str()?;
        let (identity, hash) = value.rsplit_once(':')?;
        (!identity.trim().is_empty() && hash == sha256_of(&self.fields.body))
            .then(|| identity.into())
    }
}
