//! The key of a call.

use std::fmt;

use crate::protocol::record_id::{Namespace, RecordKey};

/// The key of a call of [`Idempotency::run`](crate::Idempotency::run), or of an HTTP request: text, or the name
/// of a record that is shared with Powertools for AWS Lambda (feature `powertools`).
#[derive(Clone, PartialEq, Eq)]
pub struct CallKey(pub(super) RecordKey, pub(super) Namespace);

impl CallKey {
    /// Names the record of the message with this key, for a call of `run` that does that message's work. Of the
    /// two, only one takes effect. The other is a duplicate, even with another payload. While the record holds steps
    /// of unfinished work, or is parked, that is a payload mismatch.
    ///
    /// Use it for a parked stream record whose key could not be read. Don't use it in the message's own handler.
    /// To continue with the results of a message, pass `&()` as the payload.
    pub fn of_message(key: impl Into<String>) -> Self {
        Self(RecordKey::Own(key.into()), Namespace::Messages)
    }

    /// Returns the key for an HTTP request, unless it is that of a message, whose record has no scope and no reply.
    #[cfg(feature = "http")]
    pub(crate) fn for_request(self) -> Option<RecordKey> {
        (self.1 != Namespace::Messages).then_some(self.0)
    }
}

impl From<String> for CallKey {
    fn from(key: String) -> Self {
        Self(RecordKey::Own(key), Namespace::Calls)
    }
}

impl From<&str> for CallKey {
    fn from(key: &str) -> Self {
        key.to_owned().into()
    }
}

impl From<&String> for CallKey {
    fn from(key: &String) -> Self {
        key.clone().into()
    }
}

impl fmt::Debug for CallKey {
    /// Leaves the key out, because it is the user's data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallKey").finish_non_exhaustive()
    }
}

#[cfg(feature = "powertools")]
mod powertools {
    use serde::Serialize;

    use super::CallKey;
    use crate::error::{Error, ErrorKind};
    use crate::key::powertools::{Dialect, Prefix};
    use crate::protocol::record_id::Namespace;

    impl CallKey {
        /// Names the record that Powertools for Python has for this value, so that a call that is done there
        /// is a duplicate here, and the other way round.
        ///
        /// `prefix` is the function's `key_prefix`, or its default, such as `my-function.app.handle`.
        /// `value` is what its `event_key_jmespath` selects, or the whole argument if it has none.
        ///
        /// # Errors
        ///
        /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if none of their records can have the
        /// prefix; [`ErrorKind::MissingKey`](crate::ErrorKind::MissingKey) if the value is `null` or empty;
        /// [`ErrorKind::InvalidKey`](crate::ErrorKind::InvalidKey) if it is not JSON.
        ///
        /// ```
        /// use lambda_idempotency::CallKey;
        ///
        /// let order = serde_json::json!({ "order_id": "o-1", "amount": 4000 });
        /// let key = CallKey::powertools_python("orders.app.accept", &order["order_id"])?;
        /// # Ok::<(), lambda_idempotency::Error>(())
        /// ```
        pub fn powertools_python(
            prefix: impl Into<String>,
            value: &(impl Serialize + ?Sized),
        ) -> Result<Self, Error> {
            shared(Prefix::new(Dialect::Python, prefix)?, value)
        }

        /// Names the record that Powertools for TypeScript has for this value.
        ///
        /// `prefix` is the function's `keyPrefix`, or its default: the name of the Lambda function. `value`
        /// is what its `eventKeyJmesPath` selects, or the whole argument if it has none.
        ///
        /// Set [`ResultFormat::Native`](crate::store::ResultFormat::Native) on the store if their functions
        /// return the results of your calls.
        ///
        /// # Errors
        ///
        /// As [`powertools_python`](Self::powertools_python).
        pub fn powertools_typescript(
            prefix: impl Into<String>,
            value: &(impl Serialize + ?Sized),
        ) -> Result<Self, Error> {
            shared(Prefix::new(Dialect::TypeScript, prefix)?, value)
        }
    }

    fn shared(prefix: Prefix, value: &(impl Serialize + ?Sized)) -> Result<CallKey, Error> {
        let json = serde_json::to_string(value).map_err(|error| {
            Error::new(
                ErrorKind::InvalidKey,
                "the value of the key can't be serialized as JSON; pass another one",
            )
            .with_source(crate::json::describe(&error))
        })?;
        Ok(CallKey(prefix.key(&json)?, Namespace::Calls))
    }
}
