//! Idempotency keys: the part of a message that names it.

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
use crate::protocol::record_id::{RecordKey, refuse_none, whole_key};

/// The source of a message's idempotency key.
///
/// A key names one business intent, and has to be the same on every delivery of it. The
/// [message id](Key::message_id) covers redeliveries of one message. A producer that sends twice, a
/// redrive by SQS itself or a replay need a key of your business, such as a payment's id
/// or an order's number.
///
/// A key that is missing, `null`, empty or blank is never shared between messages: see
/// [`MissingKey`](crate::MissingKey).
///
/// ```
/// use lambda_idempotency::Key;
///
/// let key = Key::parts([Key::body("/tenant")?, Key::body("/payment/id")?]);
/// # Ok::<(), lambda_idempotency::Error>(())
/// ```
#[derive(Clone)]
#[doc(alias = "event_key_jmespath")]
pub struct Key(Place);

#[derive(Clone)]
enum Place {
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
    /// Uses the message id of SQS, the default. It is the same on every redelivery. A message that retry
    /// control or the command `redrive` has moved keeps [its first id](Delivery::identity).
    ///
    /// It is **not** the same if a producer sends again, or if SQS alone moves a message to a dead-letter
    /// queue and back.
    pub fn message_id() -> Self {
        Self(Place::MessageId)
    }

    /// Uses the message attribute of this name. A `Number` counts by its exact value, in the plain
    /// decimal notation of [`Key::body`]: `0.50` is the key `0.5`. A `Binary` counts by its bytes, in
    /// Base64.
    pub fn attribute(name: impl Into<String>) -> Self {
        Self(Place::Attribute(name.into()))
    }

    /// Uses the string, number or boolean that a [JSON pointer][rfc] such as `/payment/id` finds in the
    /// body.
    ///
    /// A number counts by its exact value, in plain decimal notation without zeros at the end:
    /// `12.50`, `12.5` and `125e-1` are all the key `12.5`; `10.0` and `1e1` are `10`. A string
    /// counts as it is: `"12.5"` is the same key as these numbers, and `"12.50"` is another one. (A
    /// number that would need more than 400 zeros keeps an exponent, such as `1e401`.)
    ///
    /// Objects and arrays can't be keys. Point at their members with [`Key::parts`].
    ///
    /// The body has to be JSON, even if you decode it yourself. If your decoder
    /// ([`sqs_with`](crate::Idempotency::sqs_with)) reads another format, take the key from the decoded
    /// body with [`key_by`](crate::SqsService::key_by).
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the pointer is neither empty nor
    /// starts with `/`, or has a wrong escape.
    ///
    /// [rfc]: https://www.rfc-editor.org/rfc/rfc6901
    pub fn body(pointer: &str) -> Result<Self, Error> {
        Pointer::parse(pointer)
            .map(|pointer| Self(Place::Body(pointer)))
            .map_err(|message| Error::new(ErrorKind::Configuration, message))
    }

    /// Uses the `MessageId` of the SNS envelope, which is the same on every delivery of one published
    /// message.
    pub fn sns_message_id() -> Self {
        Self(Place::SnsMessageId)
    }

    /// Uses the `id` of the EventBridge event.
    pub fn event_bridge_id() -> Self {
        Self(Place::EventBridgeId)
    }

    /// Joins several parts, none of which may be missing. They can't run into each other:
    /// `("a", "b#c")` and `("a#b", "c")` are two keys.
    pub fn parts(parts: impl IntoIterator<Item = Key>) -> Self {
        Self(Place::Parts(parts.into_iter().collect()))
    }

    /// Calls a function of the delivery. `None` or a blank text means that the message has no key. For a
    /// function of the decoded body, see [`SqsService::key_by`](crate::SqsService::key_by).
    pub fn from_fn<K, F>(function: F) -> Self
    where
        F: Fn(&Delivery) -> K + Send + Sync + 'static,
        K: Into<Option<String>>,
    {
        Self(Place::Function(Arc::new(move |delivery| {
            function(delivery).into()
        })))
    }

    /// Returns the key of this delivery.
    pub(crate) fn of(&self, delivery: &Delivery) -> Result<RecordKey, Error> {
        match &self.0 {
            #[cfg(feature = "powertools")]
            Place::Powertools(prefix, selector) => {
                let value = selector.json(delivery)?;
                if let Ok(id) = serde_json::from_str::<&str>(&value) {
                    crate::protocol::record_id::warn_if_doubtful(id, "the key");
                }
                prefix.key(&value)
            }
            _ => self
                .text(delivery)
                .and_then(|key| refuse_none(key, "the key"))
                .map(RecordKey::Own),
        }
    }

    /// Returns whether the key may change if the message loses its identity.
    pub(crate) fn may_use_identity(&self) -> bool {
        match &self.0 {
            Place::MessageId | Place::Function(_) => true,
            Place::Attribute(_) | Place::Body(_) | Place::SnsMessageId | Place::EventBridgeId => {
                false
            }
            Place::Parts(parts) => parts.iter().any(Self::may_use_identity),
            #[cfg(feature = "jmespath")]
            Place::Jmespath(expression) => expression.as_str().contains("messageId"),
            #[cfg(feature = "powertools")]
            Place::Powertools(_, selector) => selector.may_use_identity(),
        }
    }

    /// Returns whether the key is known to use this message attribute.
    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn uses_attribute(&self, name: &str) -> bool {
        match &self.0 {
            Place::Attribute(own) => own == name,
            Place::Parts(parts) => parts.iter().any(|part| part.uses_attribute(name)),
            #[cfg(feature = "jmespath")]
            Place::Jmespath(expression) => expression.may_use_attribute(name),
            #[cfg(feature = "powertools")]
            Place::Powertools(_, selector) => selector.uses_attribute(name),
            _ => false,
        }
    }

    /// Returns whether the key is made of what the producer put into the message. Such a key stays out
    /// of logs.
    pub(crate) fn is_user_data(&self) -> bool {
        match &self.0 {
            Place::MessageId | Place::SnsMessageId | Place::EventBridgeId => false,
            Place::Attribute(_) | Place::Body(_) | Place::Function(_) => true,
            Place::Parts(parts) => parts.iter().any(Self::is_user_data),
            #[cfg(feature = "jmespath")]
            Place::Jmespath(_) => true,
            #[cfg(feature = "powertools")]
            Place::Powertools(_, selector) => selector.is_user_data(),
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
            Place::MessageId => f.write_str("Key::message_id"),
            Place::Attribute(name) => write!(f, "Key::attribute({name:?})"),
            Place::Body(pointer) => write!(f, "Key::body({pointer})"),
            Place::SnsMessageId => f.write_str("Key::sns_message_id"),
            Place::EventBridgeId => f.write_str("Key::event_bridge_id"),
            Place::Parts(parts) => f.debug_tuple("Key::parts").field(parts).finish(),
            Place::Function(_) => f.write_str("Key::from_fn"),
            #[cfg(feature = "jmespath")]
            Place::Jmespath(expression) => write!(f, "Key::jmespath({:?})", expression.as_str()),
            #[cfg(feature = "powertools")]
            Place::Powertools(prefix, selector) => {
                let (prefix, constructor) = prefix.describe();
                write!(f, "{constructor}({prefix:?}, {selector:?})")
            }
        }
    }
}

/// The choice between the options `key` and `key_by` of a service with bodies of type `B`.
pub(crate) enum KeySource<K, B> {
    /// A place in the record as it arrived, such as a [`Key`].
    Record(K),
    /// A function of the decoded body.
    Body(Arc<KeyFunction<B>>),
}

impl<K, B> KeySource<K, B> {
    pub(crate) fn by<T: Into<Option<String>>>(
        key: impl Fn(&B) -> T + Send + Sync + 'static,
    ) -> Self {
        Self::Body(Arc::new(move |body| key(body).into()))
    }

    /// Returns the key of a message. `in_record` looks at a place in its record.
    pub(crate) fn of<T: From<String>>(
        &self,
        body: &B,
        in_record: impl FnOnce(&K) -> Result<T, Error>,
    ) -> Result<T, Error> {
        match self {
            Self::Record(place) => in_record(place),
            Self::Body(key) => whole_key(key(body), "the result of the key function").map(T::from),
        }
    }

    /// Returns the place in the record; `None` for a function of the body.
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
