//! The record of one idempotency key: its status, its lease, who holds it, and how long it lives.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use sha2::{Digest, Sha256};
use uuid::Uuid;

use crate::json;
use crate::runtime::clock::epoch_millis;

/// The prefix of a fingerprint whose only purpose is to keep saved results of steps from being used
/// for another payload. It is not compared once the record is completed.
pub(crate) const FOR_STEPS: &str = "steps:";

/// The prefix of the fingerprint of a payload that was passed to `Idempotency::run`.
pub(crate) const OF_CALL: &str = "1:call:";

/// The prefix of the fingerprint of a stream record that deletes an item. Such a stream record
/// lacks the values that `fingerprint_at` names, so its whole payload is hashed instead.
pub(crate) const OF_DELETION: &str = "steps:deletion:";

/// The fingerprint of a `run` whose payload is `None`, or `&()` under the key of a message or of a
/// reprocessed stream record. Such a `run` may use the results of steps that a message has saved.
/// An attempt that has a payload may not use the results of such a `run`.
pub(crate) const OF_NO_PAYLOAD: &str = "steps:none";

/// The name in the prefix of a fingerprint that hashes the fields which someone has added to an AWS
/// event. Two different events can have the same id, and the fingerprint then makes the second
/// event fail instead of being dropped as a duplicate. See `sources/event/adapter.rs`.
pub(crate) const OF_ADDED_MEMBERS: &str = "added";
/// Like `OF_ADDED_MEMBERS`, but for an event that has both a `messageId` and an `eventID`. The
/// fingerprint is made from the `eventID` and from the user's fingerprint, if there is one.
pub(crate) const OF_SECOND_ID: &str = "event-id";

/// The separator in [`Record::origin`] between the claim's token and the fingerprint of the whole
/// payload.
pub(crate) const BEFORE_PAYLOAD: &str = "@";

/// The suffix of the token in [`Record::origin`] if an attempt's second claim has replaced the
/// record. Both claims have the same token, so without the suffix a delayed result of a step could
/// be saved in the new record although it belongs to the old one.
pub(crate) const BEGUN_ANEW: &str = "/2";

/// The stored state of one idempotency key.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Record {
    /// The state of the key: held by an attempt, or completed.
    pub status: Status,
    /// The token of the claim that holds or completed the key. Absent on records that other tools
    /// wrote, and after a release that has kept the record.
    pub token: Option<FencingToken>,
    /// The time until which the claim holds. Absent once the record is completed.
    pub lease: Option<Lease>,
    /// The time at which the record expires, in seconds since the epoch.
    pub expiration: Option<u64>,
    /// The result as JSON text. Absent where the handler returned none.
    pub data: Option<String>,
    /// The fingerprint of the payload. Absent if it was not asked for.
    pub fingerprint: Option<Fingerprint>,
    /// Identifies the claim that created the record, or last replaced it, and stays the same after
    /// a takeover. A step's result is saved only if this value has not changed since the step
    /// began. Only attempts with steps set it.
    pub origin: Option<FencingToken>,
    /// The results of finished steps. The commit removes them, unless it is told to keep them.
    pub steps: StepResults,
}

/// The results of steps as JSON text, by the names of the steps. A text that begins with `!` says
/// why a step that is done has no readable result.
pub type StepResults = BTreeMap<String, String>;

impl Record {
    /// Creates a record of this status with nothing else known.
    pub fn new(status: Status) -> Self {
        Self {
            status,
            token: None,
            lease: None,
            expiration: None,
            data: None,
            fingerprint: None,
            origin: None,
            steps: StepResults::new(),
        }
    }

    /// Returns whether a claim may replace the record: its retention has ended, or it is in
    /// progress and its lease has ended (I7). A record in progress that has no lease is held until
    /// it expires. A record with results of steps is not replaced before it expires, because the
    /// next attempt needs those results. Each store uses this rule as the condition of a claim.
    pub fn is_free(&self, now: Moment) -> bool {
        self.is_expired(now) || (self.is_abandoned(now) && self.steps.is_empty())
    }

    /// Returns whether an attempt with steps may continue the record, which means to take it over
    /// and keep its saved results. The record has to be in progress, with a lease that has ended
    /// and a retention that has not.
    pub(crate) fn may_continue(&self, now: Moment) -> bool {
        self.is_abandoned(now) && !self.is_expired(now)
    }

    pub(crate) fn is_expired(&self, now: Moment) -> bool {
        self.expiration.is_some_and(|end| end < now.seconds)
    }

    /// Returns whether the attempt that claimed the record has given it up, or died: it is in
    /// progress, and its lease has ended.
    pub fn is_abandoned(&self, now: Moment) -> bool {
        let lease_ended = self
            .lease
            .is_some_and(|lease| lease.until_millis < now.millis);
        self.status == Status::InProgress && lease_ended
    }

    pub(crate) fn is_completed(&self) -> bool {
        self.status == Status::Completed
    }

    /// Returns whether the attempt with this token claimed the record, or completed it (I2, I8).
    ///
    /// A commit of this crate removes the lease. Powertools for AWS Lambda completes a record
    /// without a condition, even after it has lost the key, and leaves the current holder's token
    /// and lease in place. So a completed record with a lease was not completed by this token's
    /// attempt.
    pub(crate) fn is_held_by(&self, token: &FencingToken) -> bool {
        let by_another = self.is_completed() && self.lease.is_some();
        self.token.as_ref() == Some(token) && !by_another
    }

    /// Returns whether this fingerprint shows a different payload than the record's. The answer is
    /// `false` if either fingerprint is missing, if they were made in different ways, or if they
    /// only protect saved results of steps (see `FOR_STEPS`).
    pub(crate) fn contradicts(&self, fingerprint: Option<&Fingerprint>) -> bool {
        match (&self.fingerprint, fingerprint) {
            (Some(stored), Some(ours)) => !ours.is_for_steps() && stored.contradicts(ours),
            _ => false,
        }
    }
}

impl fmt::Debug for Record {
    /// Leaves the result out, because it is the user's data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Record")
            .field("status", &self.status)
            .field("token", &self.token)
            .field("lease", &self.lease)
            .field("expiration", &self.expiration)
            .field("data_bytes", &self.data.as_ref().map(String::len))
            .field("fingerprint", &self.fingerprint)
            .field("steps", &self.steps.len())
            .finish()
    }
}

/// The state of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Status {
    /// An attempt has claimed the key and has not committed.
    InProgress,
    /// The work is done: its writes and this status were committed together.
    Completed,
}

impl Status {
    /// Returns the text in the status attribute, as Powertools for AWS Lambda writes it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::InProgress => "INPROGRESS",
            Self::Completed => "COMPLETED",
        }
    }
}

/// The time until which a claim holds its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lease {
    until_millis: u64,
}

impl Lease {
    /// Creates a lease that ends at this time; fractions of a millisecond are dropped.
    pub fn until(time: SystemTime) -> Self {
        Self::until_millis(epoch_millis(time))
    }

    /// Creates a lease that ends this many milliseconds after the epoch.
    pub fn until_millis(until_millis: u64) -> Self {
        Self { until_millis }
    }

    /// Returns the end in milliseconds since the epoch.
    pub fn as_millis(self) -> u64 {
        self.until_millis
    }

    /// Returns the end, unless no `SystemTime` can hold it.
    pub(crate) fn end(self) -> Option<SystemTime> {
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(self.until_millis))
    }
}

/// A time in the two units that records are kept in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Moment {
    /// Seconds since the epoch, as expirations are.
    pub seconds: u64,
    /// Milliseconds since the epoch, as leases are.
    pub millis: u64,
}

impl Moment {
    /// Converts this time; fractions of a unit are dropped.
    pub fn at(time: SystemTime) -> Self {
        let millis = epoch_millis(time);
        Self {
            seconds: millis / 1_000,
            millis,
        }
    }
}

/// Names one claim. Every later write on the record is conditional on it, so that an attempt that
/// was overtaken can't write any more.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct FencingToken(Arc<str>);

impl FencingToken {
    /// Creates a token that no other claim has.
    pub fn random() -> Self {
        // Another crate can enable a feature that makes `new_v4` use a generator in memory. All
        // processes that are restored from one snapshot would then draw the same tokens.
        let mut bytes = [0; 16];
        let id = match getrandom::fill(&mut bytes) {
            Ok(()) => uuid::Builder::from_random_bytes(bytes).into_uuid(),
            Err(_) => Uuid::new_v4(),
        };
        let mut buffer = Uuid::encode_buffer();
        Self(id.simple().encode_lower(&mut buffer).into())
    }

    /// Wraps the token that a record holds.
    pub fn new(token: impl Into<String>) -> Self {
        Self(token.into().into())
    }

    /// Returns the token as stored.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Splits a [`Record::origin`] into the token of the claim that created the record and the
    /// fingerprint of that claim's whole payload. A record in the crate's first storage format has
    /// no such fingerprint.
    pub(crate) fn claim_and_payload(&self) -> (&str, Option<&str>) {
        let parts = self.0.split_once(BEFORE_PAYLOAD);
        parts.map_or((&self.0, None), |(claim, payload)| (claim, Some(payload)))
    }
}

impl fmt::Debug for FencingToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The identity of a payload: how the fingerprint is made, a colon, and a SHA-256 over canonical
/// JSON in hexadecimal, such as `1:at:/amount:6b86b273…`.
///
/// The text before the last colon is called the *scheme*. It names the version of the canonical
/// form, the envelope that is taken off, and what is compared (`body`, `at:` with the JSON pointer,
/// or `call` for [`Idempotency::run`](crate::Idempotency::run)). Two fingerprints that are made in
/// different ways say nothing about each other. So a change of what is compared, or a hash that
/// another tool has written into the record, is never a payload mismatch.
///
/// If it were, such a change would send every duplicate of the last weeks to the dead-letter queue.
#[derive(Clone)]
pub struct Fingerprint {
    text: String,
    /// The text that an earlier version of this crate has stored for the same payload, if that
    /// differs.
    earlier: Option<Box<str>>,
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
    /// fingerprint with this one. That happens only if the user has chosen the fingerprint, as with
    /// `fingerprint_at`. If a default fingerprint or that of a `run` did so, the record would no
    /// longer show which payload its saved results belong to (S3).
    pub fn replaces_stored(&self) -> bool {
        !self.is_for_steps() && !self.is_of_call()
    }

    /// Returns whether settings such as `fingerprint_at` decide how this fingerprint is made. If
    /// so, an earlier deployment may have stored another kind of fingerprint for the same payload.
    pub(crate) fn depends_on_settings(&self) -> bool {
        !self.is_of_call() && !self.text.starts_with(OF_DELETION)
    }

    /// Returns whether this fingerprint only tells apart two events with the same id. Saved results
    /// of steps are then used only if the whole payload matches too (S3).
    pub(crate) fn only_guards_an_id(&self) -> bool {
        let mut parts = self.scheme().split(':').skip(1);
        matches!(parts.next(), Some(OF_ADDED_MEMBERS | OF_SECOND_ID)) && parts.eq([""])
    }

    /// Makes the fingerprint of the payload of a `run`, which is given as JSON text.
    pub(crate) fn of_call(json: &str) -> Result<Self, serde_json::Error> {
        Self::of_json(&Scheme::new(&["call"]), json)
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
            earlier: Some(earlier.text.into()),
            ..self
        }
    }

    pub(crate) fn earlier(&self) -> Option<&str> {
        self.earlier.as_deref()
    }

    /// Returns whether both fingerprints were made in the same way, and from the same payload.
    pub(crate) fn matches(&self, other: &Self) -> bool {
        self == other
            || self.earlier() == Some(other.as_str())
            || other.earlier() == Some(self.as_str())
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

/// Returns the SHA-256 of one text, or of bytes, as `sha256sum` prints it.
pub(crate) fn sha256_of(data: impl AsRef<[u8]>) -> String {
    hex(&Sha256::digest(data))
}

/// Returns the SHA-256 of a list of texts, in lower-case hexadecimal. The boundaries between the
/// texts are part of the hash.
pub(crate) fn sha256_hex(parts: &[&str]) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        // The length first, so that ["ab", "c"] and ["a", "bc"] differ.
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part.as_bytes());
    }
    hex(&hash.finalize())
}

/// Returns these bytes in lower-case hexadecimal.
pub(crate) fn hex(digest: &[u8]) -> String {
    let mut hex = String::with_capacity(2 * digest.len());
    for byte in digest {
        for half in [byte >> 4, byte & 0xf] {
            hex.extend(char::from_digit(u32::from(half), 16));
        }
    }
    hex
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashed_parts_do_not_run_into_each_other() {
        assert_eq!(
            sha256_of("abc"),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
        assert_ne!(sha256_hex(&["ab", "c"]), sha256_hex(&["a", "bc"]));
        assert_ne!(sha256_hex(&["ab"]), sha256_hex(&["ab", ""]));
    }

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
