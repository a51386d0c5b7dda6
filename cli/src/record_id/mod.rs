//! The id of a record, and the ids of the other records of its key.
//!
//! A key can contain any of the markers of an id, so no other module searches an id for them.

#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::fmt;

use lambda_idempotency::internal::record_id::{HASHED, Namespace, REDRIVE};

/// The start of the `run` key under which a skipped stream record is saved. A SHA-256 follows it.
const SKIPPED: &str = "skipped#";

/// The id of an item in the idempotency table. Two ids are equal if their strings are.
#[derive(Clone, Debug)]
pub(crate) struct RecordId {
    text: String,
    /// `None` for a foreign id that names no consumer.
    parts: Option<Parts>,
}

#[derive(Clone, Debug)]
struct Parts {
    consumer: String,
    namespace: Namespace,
    key: Key,
}

#[derive(Clone, Debug)]
enum Key {
    /// The key itself, which the id shows or the user has typed.
    Known(String),
    /// The digits of the hash that the id has instead of its key.
    Hash(String),
}

impl RecordId {
    /// Reads an id from the table or the command line. Every text is accepted.
    pub(crate) fn parse(text: &str) -> Self {
        let parts = text.split_once('#').map(|(consumer, rest)| {
            let (namespace, key) = Namespace::split(rest);
            let key = match key.strip_prefix(HASHED) {
                Some(hash) => Key::Hash(hash.to_owned()),
                None => Key::Known(key.to_owned()),
            };
            let consumer = consumer.to_owned();
            Parts {
                consumer,
                namespace,
                key,
            }
        });
        let text = text.to_owned();
        Self { text, parts }
    }

    /// Returns the id that the library gives to a message with this key.
    pub(crate) fn for_message(consumer: &str, key: &str) -> Self {
        Self::new(consumer, Namespace::Messages, Key::Known(key.to_owned()))
    }

    fn new(consumer: &str, namespace: Namespace, key: Key) -> Self {
        let text = match &key {
            Key::Known(key) => namespace.record_id(consumer, key),
            Key::Hash(hash) => namespace.record_id_with_hash(consumer, hash),
        };
        let consumer = consumer.to_owned();
        let parts = Some(Parts {
            consumer,
            namespace,
            key,
        });
        Self { text, parts }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn consumer(&self) -> Option<&str> {
        Some(&self.parts.as_ref()?.consumer)
    }

    /// Returns the text after the consumer. For a message, that is its key or the key's hash.
    pub(crate) fn stored_key(&self) -> Option<&str> {
        self.text.get(self.consumer()?.len() + 1..)
    }

    pub(crate) fn is_message(&self) -> bool {
        self.parts_in(Namespace::Messages).is_some()
    }

    pub(crate) fn is_run(&self) -> bool {
        self.parts_in(Namespace::Runs).is_some()
    }

    pub(crate) fn is_request(&self) -> bool {
        self.parts_in(Namespace::Requests).is_some()
    }

    /// Returns whether only the hash of the key is known.
    pub(crate) fn hides_key(&self) -> bool {
        self.parts.is_some() && self.key().is_none()
    }

    /// Returns the id that the same key has for another consumer.
    pub(crate) fn with_consumer(&self, consumer: &str) -> Option<Self> {
        let parts = self.parts.as_ref()?;
        Some(Self::new(consumer, parts.namespace, parts.key.clone()))
    }

    /// For the id of a message, returns that of a `run` with the same key.
    pub(crate) fn run(&self) -> Option<Self> {
        let Parts { consumer, key, .. } = self.parts_in(Namespace::Messages)?;
        Some(Self::new(consumer, Namespace::Runs, key.clone()))
    }

    /// For the id of a `run`, returns that of a message with the same key.
    ///
    /// A key can be too long for the id of a `run`, and still fit into that of its message. If only
    /// the hash of such a key is known, no record has the returned id.
    pub(crate) fn message(&self) -> Option<Self> {
        let Parts { consumer, key, .. } = self.parts_in(Namespace::Runs)?;
        Some(Self::new(consumer, Namespace::Messages, key.clone()))
    }

    /// For the id of a message whose key is known, returns that of the `run` that reprocesses the
    /// message if it is parked.
    pub(crate) fn reprocessing(&self) -> Option<Self> {
        let consumer = &self.parts_in(Namespace::Messages)?.consumer;
        let key = Key::Known([self.key()?, REDRIVE].concat());
        Some(Self::new(consumer, Namespace::Runs, key))
    }

    /// For the id of a reprocessing whose key is known, returns that of the parked record.
    pub(crate) fn parked(&self) -> Option<Self> {
        let consumer = &self.parts_in(Namespace::Runs)?.consumer;
        Some(Self::for_message(
            consumer,
            self.key()?.strip_suffix(REDRIVE)?,
        ))
    }

    /// Returns whether this is the id of a reprocessing, or of a `run` whose key is not known.
    pub(crate) fn may_reprocess(&self) -> bool {
        self.is_run() && self.key().is_none_or(|key| key.ends_with(REDRIVE))
    }

    /// Returns whether the library saves a skipped stream record under this id.
    pub(crate) fn is_skipped(&self) -> bool {
        let is_sha256 =
            |text: &str| text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let hash = self.key().and_then(|key| key.strip_prefix(SKIPPED));
        self.is_run() && hash.is_some_and(is_sha256)
    }

    fn key(&self) -> Option<&str> {
        match &self.parts.as_ref()?.key {
            Key::Known(key) => Some(key),
            Key::Hash(_) => None,
        }
    }

    fn parts_in(&self, namespace: Namespace) -> Option<&Parts> {
        self.parts
            .as_ref()
            .filter(|parts| parts.namespace == namespace)
    }
}

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl PartialEq for RecordId {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for RecordId {}

impl PartialOrd for RecordId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for RecordId {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text.cmp(&other.text)
    }
}
