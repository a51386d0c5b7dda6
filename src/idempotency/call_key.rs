//! [`CallKey`], the key of a `run` or of an HTTP request. Besides the key's text, it holds the
//! namespace of the record id, which keeps these keys apart from those of messages.

use std::fmt;

use crate::protocol::record_id::{Namespace, RecordKey};

/// The key for [`Idempotency::run`](crate::Idempotency::run), or for an HTTP request.
///
/// Usually you pass a string, which converts to this type. With the feature `powertools`, a
/// `CallKey` can also name a record that you share with Powertools for AWS Lambda.
#[derive(Clone, PartialEq, Eq)]
pub struct CallKey {
    pub(super) key: RecordKey,
    pub(super) namespace: Namespace,
    /// Whether the record has no HTTP client as its owner (I10).
    pub(super) is_shared_by_clients: bool,
}

impl CallKey {
    /// Creates a key that refers to the record of a message, so that `run` can do that message's
    /// work. Use it to reprocess a parked stream record whose key could not be read. Do not use it
    /// in the message's own handler.
    ///
    /// ```
    /// let key = lambda_idempotency::CallKey::of_message("p-1");
    /// ```
    ///
    /// The message and the call to `run` share one record, so only the first of them takes effect.
    /// The second is a duplicate, even if its payload is different.
    ///
    /// If the message is unfinished and has saved step results, pass `&()` as the payload to
    /// continue with those results. If the key itself is parked, use the parked item's
    /// `redrive_key` instead.
    pub fn of_message(key: impl Into<String>) -> Self {
        Self::of_all_clients(Self::new(RecordKey::Own(key.into()), Namespace::Messages))
    }

    /// Marks the key of a `run` call as shared by all clients of an HTTP service. Use it for work
    /// that must happen once, no matter who requests it, and whose result every client may see.
    ///
    /// ```
    /// let key = lambda_idempotency::CallKey::of_all_clients("close-day#2026-03-01");
    /// ```
    ///
    /// Without this mark, a `run` call inside an HTTP handler belongs to the client that sent the
    /// request, and fails as [`OtherOwner`](crate::ErrorKind::OtherOwner) for any other client. The
    /// marked key names the same record as the plain key, so you can add the mark at any time.
    pub fn of_all_clients(key: impl Into<Self>) -> Self {
        Self {
            is_shared_by_clients: true,
            ..key.into()
        }
    }

    fn new(key: RecordKey, namespace: Namespace) -> Self {
        Self {
            key,
            namespace,
            is_shared_by_clients: false,
        }
    }

    /// Returns the key for use with an HTTP request. Returns `None` for a key from
    /// [`of_message`](Self::of_message) or [`of_all_clients`](Self::of_all_clients), because only the
    /// service's scope decides which clients share the record of a request.
    #[cfg(feature = "http")]
    pub(crate) fn for_request(self) -> Option<RecordKey> {
        (!self.is_shared_by_clients).then_some(self.key)
    }
}

impl From<String> for CallKey {
    fn from(key: String) -> Self {
        Self::new(RecordKey::Own(key), Namespace::Runs)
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
    /// Omits the key, because it is the user's data.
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
        /// Creates a key that refers to the record that Powertools for Python uses for this value.
        /// Work that one of the two libraries has completed is then a duplicate for the other.
        ///
        /// `prefix` is the function's `key_prefix`, or its default, such as
        /// `my-function.app.handle`. `value` is what its `event_key_jmespath` selects, or the whole
        /// argument if it has none.
        ///
        /// This key has no default retention. Set a
        /// [retention](crate::IdempotencyBuilder::retention), or the `run` call or the HTTP request
        /// fails: see `docs/powertools.md#choose-the-retention`.
        ///
        /// # Errors
        ///
        /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if Powertools can't have
        /// used this prefix; [`ErrorKind::MissingKey`](crate::ErrorKind::MissingKey) if the value
        /// is `null`, blank, or a placeholder for a missing id such as `None`;
        /// [`ErrorKind::InvalidKey`](crate::ErrorKind::InvalidKey) if it is not JSON, or is an
        /// object or a list that contains only such values.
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

        /// Creates a key that refers to the record that Powertools for TypeScript uses for this
        /// value.
        ///
        /// `prefix` is the function's `keyPrefix`, or its default: the name of the Lambda function.
        /// `value` is what its `eventKeyJmesPath` selects, or the whole argument if it has none.
        ///
        /// This key needs an explicit retention, too.
        ///
        /// If your TypeScript functions return results that this crate has stored, set
        /// [`ResultFormat::Native`](crate::store::ResultFormat::Native) on the store.
        ///
        /// # Errors
        ///
        /// The same as for [`powertools_python`](Self::powertools_python).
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
                "the value of the key can't be serialized as JSON; pass a value that `serde_json` can write",
            )
            .with_source(crate::json::describe(&error))
        })?;
        Ok(CallKey::new(prefix.key(&json)?, Namespace::Runs))
    }
}
