//! The record of one idempotency key: its status, its lease, who holds it, and how long it lives.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use uuid::Uuid;

use super::fingerprint::Fingerprint;
use super::retention::Retention;
use crate::runtime::clock::epoch_millis;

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

/// The results of steps as JSON text, by the names of the steps. A string that begins with `!` says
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

    /// Returns whether the record is completed, and is kept for as long as SQS can keep a message
    /// that it has now. A message with another payload can then never succeed (I6).
    pub(crate) fn outlives_message(&self, now: Moment) -> bool {
        let message_end = Retention::QUEUE_MAX.expiration(now.seconds);
        self.is_completed() && self.expiration.is_none_or(|end| end >= message_end)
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
