//! Record ids: made of a consumer's name and a key, so that no two keys share one (I1).
//!
//! The parts of a key are escaped and joined, and `#` is rejected in a consumer's name.

use std::fmt::Display;

use super::fingerprint::Fingerprint;
use super::hash::{sha256, sha256_hex};
use crate::error::{Error, ErrorKind};

/// The longest record id; longer ones are hashed. A sort key holds [1,024 bytes][limits], a
/// partition key 2,048.
///
/// [limits]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Constraints.html
const MAX_RECORD_ID_BYTES: usize = 1024;

/// The longest consumer name: a hashed key always fits next to it.
const MAX_CONSUMER_BYTES: usize = 255;

/// The prefix of the hash that stands in the place of a key.
pub const HASHED: &str = "sha256:";

/// The prefix of the key of a `run`, so that a `run` and a message never share a record.
const RUN: &str = "%run#";

/// The prefix of the key of an HTTP request.
const REQUEST: &str = "%http#";

/// The suffix of the key under which a parked stream record is reprocessed.
pub const REDRIVE: &str = "#redrive";

const NIL_UUID: &str = "00000000-0000-0000-0000-000000000000";

/// The texts that JSON, JavaScript, Python, Go and libraries for UUIDs make of a missing value.
const NONE: [&str; 7] = [
    "null",
    "undefined",
    "\"\"",
    "[object Object]",
    "None",
    "<nil>",
    NIL_UUID,
];

/// The advice at the end of an error about a key. HTTP clients get it, too, so it states the wait
/// without naming a page.
pub(crate) const FIX: &str =
    "fix the producer, or choose a different key once no earlier message can arrive again";

/// Returns the text of a key or of a key's part, or an error if the text is missing or blank.
/// `place` says in the error where the key was looked for.
pub(crate) fn present(
    text: Option<String>,
    place: &(impl Display + ?Sized),
) -> Result<String, Error> {
    match text {
        Some(text) if !text.trim_start().is_empty() => Ok(text),
        Some(_) => Err(missing_key(&format!("{place} is empty"))),
        None => Err(missing_key(&format!("{place} is missing"))),
    }
}

/// Checks a key that consists of a single part.
///
/// # Errors
///
/// If the key is missing or blank, or stands for a missing value, as `null` does.
pub fn whole_key(text: Option<String>, place: &(impl Display + ?Sized)) -> Result<String, Error> {
    reject_none(present(text, place)?, place)
}

/// Does the same as [`whole_key`] for the key of a `run` or of Powertools. No `key_by` can make such
/// a key, so the error does not advise that method.
pub(crate) fn given_key(text: String, place: &str) -> Result<String, Error> {
    reject_none_with(present(Some(text), place)?, place, "use")
}

/// Rejects a key such as `null`, which stands for a missing value. This is only for whole keys,
/// because a part of a key may be optional, or may be the name of an object in S3.
pub(crate) fn reject_none(key: String, place: &(impl Display + ?Sized)) -> Result<String, Error> {
    reject_none_with(key, place, "let `key_by` return")
}

/// `how` begins the advice for the nil UUID, and says how the user supplies another text.
fn reject_none_with(
    key: String,
    place: &(impl Display + ?Sized),
    how: &str,
) -> Result<String, Error> {
    if !spells_none(&key) {
        return Ok(key);
    }
    let error = missing_key(&format!("{place} is the string `{key}`"));
    Err(match key.as_str() {
        NIL_UUID => error.with_note(&format!(
            "if the nil UUID really is one of your ids, {how} a different string for that one id, \
             and leave all other keys as they are"
        )),
        _ => error,
    })
}

/// Returns whether a string stands for a missing id, which everything without an id would share.
/// This is the one rule for the keys of all sources, and for the scopes of HTTP requests.
pub(crate) fn spells_none(id: &str) -> bool {
    NONE.contains(&id)
}

pub(crate) fn missing_key(reason: &str) -> Error {
    Error::new(
        ErrorKind::MissingKey,
        format!("no idempotency key: {reason}; {FIX}"),
    )
}

/// Joins parts with `#`, and escapes `%` and `#` within them, so that no two lists give the same
/// text.
pub(crate) fn join(parts: &[String]) -> String {
    let escaped: Vec<String> = parts
        .iter()
        .map(|part| part.replace('%', "%25").replace('#', "%23"))
        .collect();
    escaped.join("#")
}

/// Rejects a consumer's name that can't be the start of a record id: one that is blank, contains
/// `#` or is too long.
///
/// # Errors
///
/// For such a name.
pub fn check_consumer(consumer: &str) -> Result<(), Error> {
    let problem = if consumer.trim().is_empty() {
        "is empty"
    } else if consumer.contains('#') {
        "contains `#`, which separates it from the key"
    } else if consumer.len() > MAX_CONSUMER_BYTES {
        "is longer than 255 bytes"
    } else {
        return Ok(());
    };
    Err(Error::new(
        ErrorKind::Configuration,
        format!(
            "the consumer name {consumer:?} {problem}: choose a short name for what this function \
             does, such as \"payments\". Do not change it later, because it is part of each record's id"
        ),
    ))
}

/// The kind of work that a key names. It becomes a prefix in the record id, so that a message, a
/// `run` call and an HTTP request never share a record, even if their keys are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Namespace {
    Messages,
    /// Calls of [`Idempotency::run`](crate::Idempotency::run).
    Runs,
    /// HTTP requests.
    Requests,
}

/// A message's key, or the complete id of its record.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum RecordKey {
    /// The text of a key. The record id is made from it and from the consumer's name.
    Own(String),
    /// The whole id of a record that is shared with Powertools for AWS Lambda.
    #[cfg_attr(not(feature = "powertools"), allow(dead_code))]
    ///
    /// Powertools can round a number before it hashes the key, so that two keys get the same id.
    /// The second field is then the fingerprint of the exact value, which tells those keys apart.
    Shared(String, Option<Fingerprint>),
}

impl From<String> for RecordKey {
    fn from(text: String) -> Self {
        Self::Own(text)
    }
}

impl RecordKey {
    /// Returns the fingerprint of the key's exact value, if another value can have the same id.
    pub(crate) fn exact_value(&self) -> Option<&Fingerprint> {
        match self {
            Self::Own(_) => None,
            Self::Shared(_, exact) => exact.as_ref(),
        }
    }

    /// Returns the id of the key's record.
    pub(crate) fn record_id(&self, namespace: Namespace, consumer: &str) -> String {
        match self {
            Self::Own(key) => namespace.record_id(consumer, key),
            Self::Shared(id, _) => id.clone(),
        }
    }

    /// Returns the id with a hash in the place of the key, for logs.
    pub(crate) fn hashed_record_id(&self, namespace: Namespace, consumer: &str) -> String {
        match self {
            Self::Own(key) => namespace.hashed_record_id(consumer, key),
            // This id already ends in a hash instead of the key.
            Self::Shared(id, _) => id.clone(),
        }
    }
}

impl Namespace {
    fn prefix(self) -> &'static str {
        match self {
            Self::Messages => "",
            Self::Runs => RUN,
            Self::Requests => REQUEST,
        }
    }

    /// Splits the text after `<consumer>#` into its namespace, and its key or the key's hash.
    pub fn split(rest: &str) -> (Self, &str) {
        [Self::Runs, Self::Requests]
            .into_iter()
            .find_map(|namespace| Some((namespace, rest.strip_prefix(namespace.prefix())?)))
            .unwrap_or((Self::Messages, rest))
    }

    /// Returns `<consumer>#<key>`, with the namespace's prefix before the key. A key that is too
    /// long for DynamoDB is hashed.
    pub fn record_id(self, consumer: &str, key: &str) -> String {
        let prefix = self.prefix();
        let literal_bytes = consumer.len() + 1 + prefix.len() + key.len();
        // A key that looks like a hash or like a key of the other namespace is hashed too: it must
        // not get the record that it looks like.
        if literal_bytes <= MAX_RECORD_ID_BYTES && !is_reserved(key) {
            String::with_capacity(literal_bytes) + consumer + "#" + prefix + key
        } else {
            self.hashed_record_id(consumer, key)
        }
    }

    /// Returns the record id with the key's SHA-256 instead of the key: for long keys, and for
    /// logs.
    pub(crate) fn hashed_record_id(self, consumer: &str, key: &str) -> String {
        self.record_id_with_hash(consumer, &sha256(key))
    }

    /// Returns the record id that has this hash instead of its key.
    pub fn record_id_with_hash(self, consumer: &str, hash: &str) -> String {
        format!("{consumer}#{}{HASHED}{hash}", self.prefix())
    }
}

/// Returns whether a key begins like one of the crate's own prefixes: `sha256:`, or `%`, a word and
/// `#`. Such a key is hashed, so that it can't get the record id of another key.
fn is_reserved(key: &str) -> bool {
    let is_namespace = key.strip_prefix('%').is_some_and(|rest| {
        let word = rest.trim_start_matches(|letter: char| letter.is_ascii_lowercase());
        word.len() < rest.len() && word.starts_with('#')
    });
    is_namespace || key.starts_with(HASHED)
}

/// Returns the idempotency key for a call to another service. It is the same in every attempt for
/// this record, and differs for each name `call`.
pub fn downstream_key(record_id: &str, call: &str) -> String {
    sha256_hex(&["downstream", record_id, call])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_keys_are_hashed_and_can_not_be_forged() {
        let long = "k".repeat(5_000);
        for namespace in [Namespace::Messages, Namespace::Runs, Namespace::Requests] {
            let record_id = |key: &str| namespace.record_id("payments", key);
            let id = record_id(&long);
            assert!(id.len() <= MAX_RECORD_ID_BYTES);
            assert_ne!(id, record_id(&("k".repeat(5_001))));
            let forged = id.strip_prefix("payments#").unwrap();
            assert_ne!(record_id(forged), id);
            let forged = forged.strip_prefix(namespace.prefix()).unwrap();
            assert_ne!(record_id(forged), id);
        }
        let id = Namespace::Messages.record_id("payments", "p-1");
        assert_eq!(id, "payments#p-1");
    }

    #[test]
    fn no_message_has_the_record_of_a_run() {
        for key in ["k", "", "%run#k", "sha256:k", &"k".repeat(1_015)] {
            let run = Namespace::Runs.record_id("c", key);
            let alike = run.strip_prefix("c#").unwrap();
            for message in [key, alike] {
                assert_ne!(Namespace::Messages.record_id("c", message), run, "{key}");
            }
        }
        assert_eq!(Namespace::Runs.record_id("c", "k"), "c#%run#k");
        for ordinary in ["%", "%#", "%2#", "50%off#", "%25#a", "%A#"] {
            assert!(!is_reserved(ordinary), "{ordinary}");
        }
    }

    #[test]
    fn the_longest_consumer_leaves_room_for_a_hashed_key() {
        let consumer = "c".repeat(MAX_CONSUMER_BYTES);
        check_consumer(&consumer).unwrap();
        let id = Namespace::Runs.hashed_record_id(&consumer, "k");
        assert!(id.len() <= MAX_RECORD_ID_BYTES);
        for wrong in ["", " ", "a#b", &"c".repeat(MAX_CONSUMER_BYTES + 1)] {
            assert_eq!(
                check_consumer(wrong).unwrap_err().kind(),
                ErrorKind::Configuration
            );
        }
    }

    #[test]
    fn parts_do_not_run_into_each_other() {
        let joined =
            |parts: &[&str]| join(&parts.iter().map(|p| (*p).to_owned()).collect::<Vec<_>>());
        assert_ne!(joined(&["a", "b#c"]), joined(&["a#b", "c"]));
        assert_ne!(joined(&["a%23b"]), joined(&["a#b"]));
    }
}
