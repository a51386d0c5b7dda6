//! Finds the idempotency key of a message.
//!
//! A [`Key`] describes where the key is, such as in an attribute or at a JSON pointer. After
//! `envelope.rs` has removed any envelope, `extract.rs` reads the key's text from the delivery.
//! `jmespath/` and `powertools/` add the kinds of keys that Powertools for AWS Lambda has.

pub(crate) mod envelope;
mod extract;
#[cfg(feature = "jmespath")]
mod jmespath;
pub(crate) mod missing_key;
#[cfg(feature = "powertools")]
pub(crate) mod powertools;

use std::fmt;
use std::sync::Arc;

#[cfg(feature = "powertools")]
use self::powertools::Prefix;
use crate::error::{Error, ErrorKind};
use crate::json::Pointer;
use crate::message::Delivery;
use crate::protocol::record_id::{RecordKey, reject_none, whole_key};

/// Specifies where the crate finds a message's idempotency key: the value that identifies two
/// messages as the same.
///
/// Choose a value that identifies one business operation, such as a payment's id. The default, the
/// [message id](Key::message_id), detects only redeliveries by SQS. It does not detect a message
/// that the producer sends twice, or that SQS redrives. The manual has more in `docs/keys.md`.
/// To change the key of a deployed function, follow
/// `docs/changing.md#change-the-key-or-the-consumer`.
///
/// ```
/// use lambda_idempotency::Key;
///
/// let key = Key::parts([Key::body("/tenant")?, Key::body("/payment/id")?]);
/// # Ok::<(), lambda_idempotency::Error>(())
/// ```
///
/// A message whose key is absent, `null`, empty or only whitespace fails by default. See
/// [`MissingKey`](crate::MissingKey).
///
/// # Edge cases
///
/// - Producers often turn a missing id into a string. So `null`, `undefined`, `""` (two quotation
///   marks), `None`, `<nil>`, `[object Object]` and the nil UUID count as a missing key. They are
///   accepted as one of several [parts](Key::parts). If the nil UUID really is one of your ids, let
///   [`key_by`](crate::SqsService::key_by) return a different string for that one id.
/// - Any other placeholder is an ordinary key, so all messages with it share one record.
/// - If you join several values into a key yourself, check each value first. For example,
///   `to_string` on a missing field of a `serde_json::Value` gives `null`, which the crate can't
///   recognize inside a longer key.
#[derive(Clone)]
#[doc(alias = "event_key_jmespath")]
pub struct Key(KeyKind);

/// The kinds of [`Key`], one for each way to construct it.
#[derive(Clone)]
enum KeyKind {
    MessageId,
    Attribute(String),
    Body(Pointer),
    SnsMessageId,
    EventBridgeId,
    Parts(Vec<Key>),
    Function(Arc<KeyFunction<Delivery>>),
    #[cfg(feature = "jmespath")]
    Jmespath(Arc<jmespath::Expression>),
    #[cfg(feature = "powertools")]
    Powertools(Prefix, Box<Key>),
}

type KeyFunction<T> = dyn Fn(&T) -> Option<String> + Send + Sync;

impl Key {
    /// Uses the SQS message id. This is the default key, unless you set an
    /// [envelope](crate::SqsService::envelope) or turn steps on.
    ///
    /// The id stays the same when SQS redelivers the message. If `SqsRetries` or the `redrive`
    /// command has sent the message to another queue, the key is still its [original message
    /// id](Delivery::identity).
    ///
    /// The id **changes** if the producer sends the message again, or if SQS itself moves the
    /// message to a dead-letter queue (DLQ) and later redrives it.
    pub fn message_id() -> Self {
        Self(KeyKind::MessageId)
    }

    /// Uses the value of a message attribute.
    ///
    /// ```
    /// let key = lambda_idempotency::Key::attribute("PaymentId");
    /// ```
    ///
    /// An attribute of the type `Number` is normalized like a number in [`Key::body`], so `0.50`
    /// gives the key `0.5`. For a `Binary` attribute, the key is its bytes in Base64.
    pub fn attribute(name: impl Into<String>) -> Self {
        Self(KeyKind::Attribute(name.into()))
    }

    /// Uses a field of the JSON body, which you name with a [JSON pointer][rfc].
    ///
    /// ```
    /// use lambda_idempotency::Key;
    ///
    /// // For a body such as { "payment": { "id": "p-1" } }
    /// let key = Key::body("/payment/id")?;
    /// # Ok::<(), lambda_idempotency::Error>(())
    /// ```
    ///
    /// The field must be a string, a number or a boolean. To use several fields of an object or an
    /// array, combine them with [`Key::parts`].
    ///
    /// The key is the field's text:
    ///
    /// - The number `7` and the string `"7"` are the same key.
    /// - A number is written in plain decimal notation, without trailing zeros after the point. So
    ///   `12.50`, `12.5` and `125e-1` all give the key `12.5`, and `10.0` and `1e1` give `10`. A
    ///   number that would need more than 400 zeros keeps an exponent, such as `1e401`.
    /// - A string is used as is, so `"12.5"` and `"12.50"` are different keys.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the pointer is not empty
    /// and does not start with `/`, or if it has an invalid `~` escape.
    ///
    /// [rfc]: https://www.rfc-editor.org/rfc/rfc6901
    pub fn body(pointer: &str) -> Result<Self, Error> {
        Pointer::parse(pointer)
            .map(|pointer| Self(KeyKind::Body(pointer)))
            .map_err(|message| Error::new(ErrorKind::Configuration, message))
    }

    /// Uses the `MessageId` of the SNS envelope. That id stays the same if SNS delivers a published
    /// message twice, but not if the publisher publishes the message twice.
    pub fn sns_message_id() -> Self {
        Self(KeyKind::SnsMessageId)
    }

    /// Uses the `id` of the EventBridge event. That id stays the same if EventBridge delivers an
    /// event twice, but not if the publisher publishes the event twice. AWS does not say that it
    /// stays the same if you replay the event from an archive: see `docs/events.md#choose-a-key`.
    pub fn event_bridge_id() -> Self {
        Self(KeyKind::EventBridgeId)
    }

    /// Combines several values into one key, for example if an id is unique only within a tenant.
    /// If any part is missing, the whole key counts as missing.
    ///
    /// ```
    /// use lambda_idempotency::Key;
    ///
    /// let key = Key::parts([Key::attribute("Tenant"), Key::body("/order_id")?]);
    /// # Ok::<(), lambda_idempotency::Error>(())
    /// ```
    ///
    /// The parts may contain any characters. They are escaped, so `("a", "b#c")` and `("a#b", "c")`
    /// are different keys.
    pub fn parts(parts: impl IntoIterator<Item = Key>) -> Self {
        Self(KeyKind::Parts(parts.into_iter().collect()))
    }

    /// Computes the key with your own function of the [`Delivery`]. If the function returns `None`
    /// or a blank string, the message has no key.
    ///
    /// ```
    /// use lambda_idempotency::{Delivery, Key};
    ///
    /// // For a body such as "p-1,4000"
    /// let key = Key::from_fn(|delivery: &Delivery| {
    ///     delivery.body().split_once(',').map(|(id, _)| id.to_owned())
    /// });
    /// ```
    ///
    /// Read the body or a message attribute, and not a system attribute such as the deduplication
    /// id of a FIFO message: see `docs/keys.md#which-key-to-use`.
    ///
    /// To compute the key from the decoded body, use
    /// [`SqsService::key_by`](crate::SqsService::key_by). If the message has no id from its
    /// producer, prefer [`Delivery::identity`] to the message id. It has the limits of
    /// [`Key::message_id`], so a redrive by SQS changes it.
    pub fn from_fn<K, F>(function: F) -> Self
    where
        F: Fn(&Delivery) -> K + Send + Sync + 'static,
        K: Into<Option<String>>,
    {
        Self(KeyKind::Function(Arc::new(move |delivery| {
            function(delivery).into()
        })))
    }

    /// Returns the key of this delivery, from which the id of its record is made. Fails if the key
    /// is missing, or if the selected value can't be a key.
    pub(crate) fn extract(&self, delivery: &Delivery) -> Result<RecordKey, Error> {
        match &self.0 {
            #[cfg(feature = "powertools")]
            KeyKind::Powertools(prefix, selector) => prefix.key(&selector.json(delivery)?),
            _ => self
                .text(delivery)
                .and_then(|key| reject_none(key, "the key"))
                .map(RecordKey::Own),
        }
    }

    /// Returns whether the key's records are shared with Powertools for AWS Lambda.
    pub(crate) fn is_powertools(&self) -> bool {
        match &self.0 {
            #[cfg(feature = "powertools")]
            KeyKind::Powertools(..) => true,
            _ => false,
        }
    }

    /// Returns whether the key may depend on the original message id. Such a key changes if a
    /// message is sent to another queue without that id.
    pub(crate) fn may_use_identity(&self) -> bool {
        match &self.0 {
            KeyKind::MessageId | KeyKind::Function(_) => true,
            KeyKind::Attribute(_)
            | KeyKind::Body(_)
            | KeyKind::SnsMessageId
            | KeyKind::EventBridgeId => false,
            KeyKind::Parts(parts) => parts.iter().any(Self::may_use_identity),
            #[cfg(feature = "jmespath")]
            KeyKind::Jmespath(expression) => expression.as_str().contains("messageId"),
            #[cfg(feature = "powertools")]
            KeyKind::Powertools(_, selector) => selector.may_use_identity(),
        }
    }

    /// Returns whether the key uses this message attribute, and so would change if the crate
    /// replaced the attribute while moving the message to a dead-letter queue. The result is a
    /// guess for a JMESPath expression, and `false` for `Key::from_fn`.
    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn uses_attribute(&self, name: &str) -> bool {
        match &self.0 {
            KeyKind::Attribute(own) => own == name,
            KeyKind::Parts(parts) => parts.iter().any(|part| part.uses_attribute(name)),
            #[cfg(feature = "jmespath")]
            KeyKind::Jmespath(expression) => expression.may_use_attribute(name),
            #[cfg(feature = "powertools")]
            KeyKind::Powertools(_, selector) => selector.uses_attribute(name),
            _ => false,
        }
    }

    /// Returns whether the key contains data from the producer, as opposed to an id from AWS. Such
    /// a key is kept out of logs.
    pub(crate) fn is_user_data(&self) -> bool {
        match &self.0 {
            KeyKind::MessageId | KeyKind::SnsMessageId | KeyKind::EventBridgeId => false,
            KeyKind::Attribute(_) | KeyKind::Body(_) | KeyKind::Function(_) => true,
            KeyKind::Parts(parts) => parts.iter().any(Self::is_user_data),
            #[cfg(feature = "jmespath")]
            KeyKind::Jmespath(_) => true,
            #[cfg(feature = "powertools")]
            KeyKind::Powertools(_, selector) => selector.is_user_data(),
        }
    }
}

impl Default for Key {
    fn default() -> Self {
        Self::message_id()
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            KeyKind::MessageId => f.write_str("Key::message_id"),
            KeyKind::Attribute(name) => write!(f, "Key::attribute({name:?})"),
            KeyKind::Body(pointer) => write!(f, "Key::body({pointer})"),
            KeyKind::SnsMessageId => f.write_str("Key::sns_message_id"),
            KeyKind::EventBridgeId => f.write_str("Key::event_bridge_id"),
            KeyKind::Parts(parts) => f.debug_tuple("Key::parts").field(parts).finish(),
            KeyKind::Function(_) => f.write_str("Key::from_fn"),
            #[cfg(feature = "jmespath")]
            KeyKind::Jmespath(expression) => write!(f, "Key::jmespath({:?})", expression.as_str()),
            #[cfg(feature = "powertools")]
            KeyKind::Powertools(prefix, selector) => {
                let (prefix, constructor) = prefix.describe();
                write!(f, "{constructor}({prefix:?}, {selector:?})")
            }
        }
    }
}

/// Where a service with bodies of type `B` gets its keys: from its option `key` or from `key_by`.
pub(crate) enum KeySource<K, B> {
    /// The key is read from the message before it is decoded, as a [`Key`] describes.
    Record(K),
    /// The key is computed from the decoded body, by the function that was passed to `key_by`.
    Body(Arc<KeyFunction<B>>),
}

impl<K, B> KeySource<K, B> {
    pub(crate) fn by<T: Into<Option<String>>>(
        key: impl Fn(&B) -> T + Send + Sync + 'static,
    ) -> Self {
        Self::Body(Arc::new(move |body| key(body).into()))
    }

    /// Returns the key of a message. For [`Self::Record`], `in_record` reads it from the undecoded
    /// message.
    pub(crate) fn extract<T: From<String>>(
        &self,
        body: &B,
        in_record: impl FnOnce(&K) -> Result<T, Error>,
    ) -> Result<T, Error> {
        match self {
            Self::Record(place) => in_record(place),
            Self::Body(key) => whole_key(key(body), "the result of the key function").map(T::from),
        }
    }

    /// Returns the setting of the option `key`, or `None` if `key_by` is used.
    pub(crate) fn place(&self) -> Option<&K> {
        match self {
            Self::Record(place) => Some(place),
            Self::Body(_) => None,
        }
    }
}

impl<K: Clone, B> Clone for KeySource<K, B> {
    fn clone(&self) -> Self {
        match self {
            Self::Record(place) => Self::Record(place.clone()),
            Self::Body(function) => Self::Body(Arc::clone(function)),
        }
    }
}

impl<K: fmt::Debug, B> fmt::Debug for KeySource<K, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(place) => place.fmt(f),
            Self::Body(_) => f.write_str("a function of the body"),
        }
    }
}
