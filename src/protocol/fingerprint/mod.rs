//! The fingerprint of a payload as a record stores it, and the rules for comparing two of them.
//!
//! `comparison.rs` has the default fingerprint, and `of_payload.rs` those that a user can choose.

mod comparison;
mod of_payload;

use std::fmt;
use std::hash::{Hash, Hasher};

pub(crate) use self::comparison::{Comparison, ReadPayload};
pub use self::of_payload::Chosen;
pub(crate) use self::of_payload::{FingerprintOf, Fingerprints, of_body};
use super::hash::sha256_hex;
use crate::json;

/// The prefix of a fingerprint whose only purpose is to keep saved results of steps from being used
/// for another payload. It is not compared once the record is completed.
pub(crate) const FOR_STEPS: &str = "steps:";

/// The prefix of the fingerprint of a payload that was passed to `Idempotency::run`.
pub(crate) const OF_CALL: &str = "1:call:";

/// The prefix of the fingerprint of a stream record that deletes an item. Such a stream record
/// lacks the values that `fingerprint_at` names, so its whole payload is hashed instead.
pub(crate) const OF_DELETION: &str = "steps:deletion:";

/// The fingerprint of a `run` whose payload is `&()`, under the key of a message or of a
/// reprocessed stream record. Such a `run` may use the results of steps that a message has saved.
/// An attempt that has a payload may not use the results of such a `run`.
pub(crate) const OF_NO_PAYLOAD: &str = "steps:none";

/// Marks the fingerprint of an AWS event to which the user's code has added fields. Suppose that
/// this code makes two events of one, with different added fields. Both have the id of the original,
/// so the second would be dropped as a duplicate. With a hash of the added fields as its
/// fingerprint, it fails instead. See `sources/event/adapter.rs`.
pub(crate) const OF_ADDED_MEMBERS: &str = "added";
/// Like `OF_ADDED_MEMBERS`, but for an event that has both a `messageId` and an `eventID`. The
/// fingerprint is made from the `eventID` and from the user's fingerprint, if there is one.
pub(crate) const OF_SECOND_ID: &str = "event-id";
/// Marks the default fingerprint of a pipe's record, which leaves out what an enrichment has added.
pub(crate) const OF_PIPE: &str = "pipe";

/// The identity of a payload: how the fingerprint is made, a colon, and a SHA-256 over canonical
/// JSON in hexadecimal, such as `1:at:/amount:6b86b273…`.
///
/// The text before the last colon is called the *scheme*. It names the version of the canonical
/// form, the envelope that is taken off, and what is compared (`read` by default, `body`, `at:` with
/// the JSON pointer, or `call` for [`Idempotency::run`](crate::Idempotency::run)). Two fingerprints that are made in
/// different ways say nothing about each other. So a change of what is compared, or a hash that
/// another tool has written into the record, is never a payload mismatch.
///
/// If it were, such a change would send every duplicate of the last weeks to the dead-letter queue.
#[derive(Clone)]
pub struct Fingerprint {
    text: String,
    /// The fingerprint that an earlier version of this crate has stored for the same payload, if that
    /// differs.
    earlier: Option<Box<Self>>,
}

impl PartialEq for Fingerprint {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Fingerprint {}

impl Hash for Fingerprint {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl Fingerprint {
    /// Wraps the fingerprint that a record holds.
    pub fn new(stored: impl Into<String>) -> Self {
        Self {
            text: stored.into(),
            earlier: None,
        }
    }

    /// Returns the fingerprint as stored.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns whether this fingerprint only keeps saved results of steps from being used for
    /// another payload. Such a fingerprint begins with `steps:`. It is not compared with a
    /// completed record, and a claim that takes over a record with steps stores it only if the
    /// record has no fingerprint.
    pub fn is_for_steps(&self) -> bool {
        self.text.starts_with(FOR_STEPS)
    }

    /// Turns this into a fingerprint that only keeps saved results of steps from being used for
    /// another payload (S3). It is not compared once the record is completed.
    pub(crate) fn for_steps(self) -> Self {
        Self::new([FOR_STEPS, &self.text].concat())
    }

    /// Returns whether a claim that takes over a record with steps overwrites the stored
    /// fingerprint with this one. That happens only if the service compares payloads. If the
    /// fingerprint for steps or that of a `run` did so, the record would no longer
    /// show which payload its saved results belong to (S3).
    ///
    /// Neither does a fingerprint that covers a `detail-type`, because the claim may not have compared
    /// that type. Suppose that a payment's capture has saved results without this fingerprint. Its
    /// refund with the same body can take the record over, and must not lock the capture out.
    pub fn replaces_stored(&self) -> bool {
        self.is_of_comparison() && !self.covers_detail_type()
    }

    /// Returns whether a service has made this fingerprint to compare payloads.
    pub(crate) fn is_of_comparison(&self) -> bool {
        !self.is_for_steps() && !self.is_of_call()
    }

    /// Returns whether settings such as `fingerprint_at` decide how this fingerprint is made. If
    /// so, an earlier deployment may have stored another kind of fingerprint for the same payload.
    pub(crate) fn depends_on_settings(&self) -> bool {
        !self.is_of_call() && !self.text.starts_with(OF_DELETION)
    }

    /// Returns whether this fingerprint leaves out a part of the payload, although the user has not
    /// asked for that. It only tells apart two events with the same id, or ignores an enrichment.
    /// Saved results of steps are then used only if the whole payload matches too (S3).
    pub(crate) fn is_partial(&self) -> bool {
        let mut parts = self.scheme().split(':').skip(1);
        match parts.next() {
            Some(OF_ADDED_MEMBERS | OF_SECOND_ID) => parts.eq([""]),
            Some(comparison::READ) => parts.next() == Some(OF_PIPE),
            _ => false,
        }
    }

    /// Makes the fingerprint of the payload of a `run`, which is given as JSON text.
    pub(crate) fn of_call(json: &str) -> Result<Self, serde_json::Error> {
        let fingerprint = Self::of_json(&Scheme::new(&["call"]), json)?;
        // In records up to stored format 3, `None` counts as no payload.
        Ok(match json {
            "null" => fingerprint.or_earlier(Self::new(OF_NO_PAYLOAD)),
            _ => fingerprint,
        })
    }

    pub(crate) fn is_of_call(&self) -> bool {
        self.text.starts_with(OF_CALL)
    }

    pub(crate) fn is_of_no_payload(&self) -> bool {
        self.text == OF_NO_PAYLOAD
    }

    /// Makes the fingerprint of JSON text: two texts that mean the same have the same fingerprint.
    pub(crate) fn of_json(scheme: &Scheme, text: &str) -> Result<Self, serde_json::Error> {
        Ok(scheme.fingerprint(&["json", &json::canonical(text)?]))
    }

    /// Makes the fingerprint of text that is not JSON, as it is.
    pub(crate) fn of_text(scheme: &Scheme, text: &str) -> Self {
        scheme.fingerprint(&["text", text])
    }

    /// Returns the text up to and including the last colon, which says how the fingerprint was
    /// made. Only fingerprints with this prefix can be compared with this one.
    pub(crate) fn scheme_prefix(&self) -> &str {
        self.text
            .get(..self.text.rfind(':').map_or(0, |at| at + 1))
            .unwrap_or_default()
    }

    /// Makes this fingerprint also match `earlier`, which an older version of this crate has stored
    /// for the same payload. An upgrade then causes no payload mismatch.
    pub(crate) fn or_earlier(self, earlier: Self) -> Self {
        Self {
            earlier: Some(Box::new(earlier)),
            ..self
        }
    }

    pub(crate) fn earlier(&self) -> Option<&Self> {
        self.earlier.as_deref()
    }

    /// Returns whether both fingerprints are the same, in today's form or in an earlier one.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        self == other || self.earlier() == Some(other) || other.earlier() == Some(self)
    }

    /// Returns whether both fingerprints were made in the same way, and from the same payload.
    pub(crate) fn matches(&self, other: &Self) -> bool {
        self.is_same_as(other) || self.shares_a_hash_with(other)
    }

    /// Returns whether both fingerprints were made in the same way, but from different payloads.
    pub(crate) fn contradicts(&self, other: &Self) -> bool {
        self.scheme() == other.scheme() && !self.matches(other)
    }

    /// Returns the text before the last colon, which says how the fingerprint was made. It is empty
    /// for a bare hash, such as other tools store.
    fn scheme(&self) -> &str {
        self.text.rsplit_once(':').map_or("", |(scheme, _)| scheme)
    }
}

/// The prefix of a fingerprint that says how it is made, such as `1:body` or `1:at:/amount`. It is
/// stored with the hash, because records outlive configurations and versions of this crate, and
/// only hashes that were made in the same way can be compared.
pub(crate) struct Scheme(String);

impl Scheme {
    /// The version of the way in which payloads are hashed. Any change of [`json::canonical`] or of
    /// the parts that are hashed needs a new version. Records live for weeks, and their duplicates
    /// would otherwise fail as payload mismatches.
    const VERSION: &'static str = "1";

    /// Joins the current version and these parts with colons.
    pub(crate) fn new(parts: &[&str]) -> Self {
        let mut scheme = Self::VERSION.to_owned();
        for part in parts {
            scheme.push(':');
            scheme.push_str(part);
        }
        Self(scheme)
    }

    pub(crate) fn fingerprint(&self, parts: &[&str]) -> Fingerprint {
        Fingerprint::new(format!("{}:{}", self.0, sha256_hex(parts)))
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_looks_like_json_has_a_fingerprint_of_its_own() {
        let body = Scheme::new(&["body"]);
        let (text, json) = (
            Fingerprint::of_text(&body, "1"),
            Fingerprint::of_json(&body, "1").unwrap(),
        );
        assert!(text.contradicts(&json));
    }

    #[test]
    fn only_fingerprints_made_in_the_same_way_contradict_each_other() {
        let made = |parts: &[&str]| {
            ["1", "2"].map(|json| Fingerprint::of_json(&Scheme::new(parts), json).unwrap())
        };
        let ways: [&[&str]; 4] = [&["body"], &["call"], &["at", "/a"], &["sns", "at", "/a"]];
        for (at, one) in ways.iter().enumerate() {
            let [first, second] = made(one);
            assert!(first.contradicts(&second) && !first.contradicts(&first));
            for other in ways.iter().skip(at + 1) {
                assert!(made(other).iter().all(|other| !first.contradicts(other)));
            }
            // What other tools store there is a bare hash.
            let bare = Fingerprint::new("5d41402abc4b2a76b9719d911017c592");
            assert!(!first.contradicts(&bare) && !bare.contradicts(&first));
            assert!(bare.contradicts(&Fingerprint::new("f")));
        }
    }

    #[test]
    fn a_fingerprint_says_how_it_was_made() {
        let payload = r#"{"b": [12.50, 100, "\u0041\n"], "a": null}"#;
        let json = Fingerprint::of_json(&Scheme::new(&["at", "/amount"]), payload).unwrap();
        let (scheme, hash) = json.as_str().rsplit_once(':').unwrap();
        assert_eq!(scheme, "1:at:/amount");
        // A change of this hash needs another version: stored ones would become mismatches.
        assert_eq!(
            hash,
            "574ac2a3dbafc55aac1f1a5141c89f870ebe61f5a6b6736012a82aa5ca6b7d95"
        );
    }
}
