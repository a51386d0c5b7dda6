//! The requests that the engine sends to a store: claim, save a step's result, commit and release.
//!
//! A retry sends the same value again, so that the store can recognize a request that it has
//! already applied.

use std::fmt;
use std::sync::Arc;

use super::fingerprint::Fingerprint;
use super::record::{BEFORE_PAYLOAD, BEGUN_ANEW, FencingToken, Lease, Moment};
use crate::transaction::write::Write;

/// The request that claims a key for one attempt. It replaces the record as a whole, unless `steps`
/// says to keep the saved results.
///
/// [`applies_to`](Self::applies_to) is the condition.
#[derive(Clone)]
#[non_exhaustive]
pub struct ClaimRequest {
    /// The record's id: consumer and key.
    pub record_id: String,
    /// The token that identifies this claim. The commit and the release succeed only while the
    /// record has it.
    pub token: FencingToken,
    /// The time until which the claim holds.
    pub lease: Lease,
    /// The time at which the record expires, in seconds since the epoch.
    pub expiration: u64,
    /// The fingerprint of the payload, if it is asked for.
    pub fingerprint: Option<Fingerprint>,
    /// The [fingerprint for steps](Fingerprint::is_for_steps) of the whole payload, if the service
    /// compares another fingerprint. A record that was written without that comparison is compared
    /// with this one.
    pub whole_payload_fingerprint: Option<Fingerprint>,
    /// The time that the condition compares expirations and leases with.
    pub now: Moment,
    /// What the claim does with saved results of steps.
    pub steps: ClaimedSteps,
}

/// What a claim does with the results of steps that a record holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClaimedSteps {
    /// The attempt has no steps. The claim replaces the record, but fails if the record holds
    /// results and has not expired.
    #[default]
    None,
    /// The claim takes over an unfinished record and keeps the results in it, or creates the record
    /// if none exists.
    Continue,
    /// The claim replaces a record that can't be continued, such as an expired one, with a new
    /// record that has no results.
    BeginAnew,
}

/// Records the result of a finished step. The first result that is recorded stays.
///
/// [`applies_to`](Self::applies_to) is the condition.
#[derive(Clone)]
#[non_exhaustive]
pub struct StepRequest {
    /// The record's id.
    pub record_id: String,
    /// The record's `origin` when the step was called, which identifies the claim that created the
    /// record. If the record has been replaced since, its `origin` differs and the result is not
    /// saved.
    pub origin: FencingToken,
    /// The attempt that called the step.
    pub token: FencingToken,
    /// The name of the step.
    pub name: String,
    /// Its result, as in [`Record::steps`](super::record::Record::steps).
    pub result: String,
    /// Whether the record also has to be held by `token`. This is set for the entry that names a
    /// step before its call. After a takeover, the old attempt must not add a step that the new
    /// attempt does not know of.
    pub needs_claim: bool,
    /// The names of entries that the same request removes: the notes of completed `run`s.
    pub outdated: Vec<String>,
    /// The fingerprint of the payload, if it is asked for. If the request is refused, it is
    /// compared with the record's fingerprint to detect a payload mismatch.
    pub fingerprint: Option<Fingerprint>,
}

/// Applies the writes of one message, and completes its record with them.
#[derive(Clone)]
#[non_exhaustive]
pub struct CommitRequest {
    /// The record to complete. It is absent for a message that has no record, and for the extra
    /// commit in which a [group](GroupRequest::commits) writes the summed increments of its
    /// messages.
    pub completion: Option<Completion>,
    /// Makes the store apply this very request once: at most 36 characters.
    pub client_token: String,
    /// The handler's writes, in the order in which it has added them.
    pub writes: Vec<Write>,
    /// Whether the store should send the only write as a plain request, which costs half the write
    /// units of a transaction. The client token is then not needed, because the write has a version
    /// guard ([`Claim::ByVersion`](crate::Claim::ByVersion)). A store may ignore this.
    pub is_plain_write: bool,
}

/// The commits of several messages in one transaction: all of them, or none.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupRequest {
    /// Makes the store apply this very request once: at most 36 characters. The client tokens of
    /// the commits are not used.
    pub client_token: String,
    /// The commits, no two of which touch one item. If several messages
    /// [increment](crate::Update::increment) one item, their commits lack those writes, and a last
    /// commit without a record has the sums.
    pub commits: Vec<Arc<CommitRequest>>,
}

/// The write of a commit that marks the record as completed.
///
/// [`applies_to`](Self::applies_to) is the condition.
#[derive(Clone)]
#[non_exhaustive]
pub struct Completion {
    /// The record's id.
    pub record_id: String,
    /// The attempt whose work this is.
    pub token: FencingToken,
    /// The time at which the record expires, in seconds since the epoch.
    pub expiration: u64,
    /// The result as JSON text, if there is one.
    pub data: Option<String>,
    /// The fingerprint of the payload, if it is asked for.
    pub fingerprint: Option<Fingerprint>,
    /// The condition that the stored record has to meet.
    pub condition: CompletionCondition,
    /// Whether the results of steps stay in the completed record.
    pub keeps_steps: bool,
    /// If set, only the results of these steps are removed. An earlier attempt may still be running
    /// and save the result of another step, which then stays as the only trace of that call.
    pub known_steps: Option<Vec<String>>,
}

/// The condition that the stored record has to meet for a completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CompletionCondition {
    /// The record is in progress under the token. The completion removes the lease, and keeps the
    /// token and the fingerprint.
    Held,
    /// No record exists, or a claim could replace it. The completion writes the whole record. This
    /// is for [`Claim::AtCommit`](crate::Claim::AtCommit).
    Free {
        /// The time that the condition compares expirations and leases with.
        now: Moment,
    },
}

/// Gives up a record that is in progress and held by `token`: deletes it, or ends its lease.
#[derive(Clone)]
#[non_exhaustive]
pub struct ReleaseRequest {
    /// The record's id.
    pub record_id: String,
    /// The token of the claim that has to hold the record.
    pub token: FencingToken,
    /// The fingerprint of the payload, if it is asked for. If the request is refused, it is
    /// compared with the record's fingerprint to detect a payload mismatch.
    pub fingerprint: Option<Fingerprint>,
    /// Whether the record stays, because it may hold results of steps. Its lease then ends at once,
    /// and it loses its token.
    pub keeps_record: bool,
}

impl ClaimRequest {
    /// Creates a claim that holds until `lease`, without a fingerprint.
    pub fn new(
        record_id: impl Into<String>,
        token: FencingToken,
        lease: Lease,
        expiration: u64,
        now: Moment,
    ) -> Self {
        Self {
            record_id: record_id.into(),
            token,
            lease,
            expiration,
            fingerprint: None,
            whole_payload_fingerprint: None,
            now,
            steps: ClaimedSteps::None,
        }
    }

    /// Returns the `origin` to store in a record that this claim creates. Saving a step's result
    /// requires that value, so that a delayed result never gets into a later record of the same
    /// key.
    ///
    /// The value begins with the claim's token, and an attempt's second claim adds a suffix to
    /// differ from its first. After an `@` follows the fingerprint of the whole payload, which
    /// stays comparable if the user chooses other fields to compare.
    pub fn origin(&self) -> FencingToken {
        let anew = match self.steps {
            ClaimedSteps::None | ClaimedSteps::Continue => "",
            ClaimedSteps::BeginAnew => BEGUN_ANEW,
        };
        let name = [self.token.as_str(), anew].concat();
        FencingToken::new(match self.whole_payload() {
            Some(payload) => [&name, BEFORE_PAYLOAD, payload.as_str()].concat(),
            None => name,
        })
    }

    /// Returns the fingerprint of the whole payload, which does not depend on the fields that the
    /// user has chosen to compare.
    pub(crate) fn whole_payload(&self) -> Option<&Fingerprint> {
        let own = self.fingerprint.as_ref().filter(|own| own.is_for_steps());
        self.whole_payload_fingerprint.as_ref().or(own)
    }
}

impl CommitRequest {
    /// Creates a commit of these writes.
    pub fn new(
        completion: Option<Completion>,
        client_token: impl Into<String>,
        writes: Vec<Write>,
    ) -> Self {
        Self {
            completion,
            client_token: client_token.into(),
            writes,
            is_plain_write: false,
        }
    }
}

impl GroupRequest {
    /// Joins these commits in one transaction.
    pub fn new(client_token: impl Into<String>, commits: Vec<Arc<CommitRequest>>) -> Self {
        Self {
            client_token: client_token.into(),
            commits,
        }
    }
}

impl Completion {
    /// Creates a completion without a result and without a fingerprint.
    pub fn new(
        record_id: impl Into<String>,
        token: FencingToken,
        expiration: u64,
        condition: CompletionCondition,
    ) -> Self {
        Self {
            record_id: record_id.into(),
            token,
            expiration,
            data: None,
            fingerprint: None,
            condition,
            keeps_steps: false,
            known_steps: None,
        }
    }
}

impl ReleaseRequest {
    /// Creates a release of this claim.
    pub fn new(record_id: impl Into<String>, token: FencingToken) -> Self {
        Self {
            record_id: record_id.into(),
            token,
            fingerprint: None,
            keeps_record: false,
        }
    }
}

impl StepRequest {
    /// Creates the request that saves this result, without a fingerprint.
    pub fn new(
        record_id: impl Into<String>,
        origin: FencingToken,
        token: FencingToken,
        name: impl Into<String>,
        result: impl Into<String>,
    ) -> Self {
        Self {
            record_id: record_id.into(),
            origin,
            token,
            name: name.into(),
            result: result.into(),
            needs_claim: false,
            outdated: Vec::new(),
            fingerprint: None,
        }
    }
}

impl fmt::Debug for StepRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StepRequest")
            .field("origin", &self.origin)
            .field("token", &self.token)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for ClaimRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClaimRequest")
            .field("token", &self.token)
            .field("lease", &self.lease)
            .field("now", &self.now)
            .field("steps", &self.steps)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for CommitRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CommitRequest")
            .field("completion", &self.completion)
            .field("client_token", &self.client_token)
            .field("writes", &self.writes)
            .field("is_plain_write", &self.is_plain_write)
            .finish()
    }
}

impl fmt::Debug for Completion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Completion")
            .field("token", &self.token)
            .field("expiration", &self.expiration)
            .field("condition", &self.condition)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for ReleaseRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReleaseRequest")
            .field("token", &self.token)
            .finish_non_exhaustive()
    }
}
