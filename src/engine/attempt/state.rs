//! The state of a [`Driver`](super::Driver), in one struct for each purpose.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use super::pending_failure::{LastRecord, PendingFailure};
use super::recorder::Recorder;
use super::write_sets::WriteSets;
use crate::engine::deadlines::Deadlines;
use crate::engine::group::CommitPermit;
use crate::engine::requests::RetryBudget;
use crate::engine::{HeldLocks, ItemLocks, LostRace, StoreHealth, Totals};
use crate::message::steps::StepContext;
use crate::protocol::fingerprint::Fingerprints;
use crate::protocol::owner::Owners;
use crate::protocol::record::FencingToken;
use crate::protocol::retention::Retention;
use crate::runtime::host::Host;
use crate::store::{ClaimRequest, Failure};

/// The values that an attempt writes into its record.
pub(super) struct RecordValues {
    pub(super) id: Arc<str>,
    pub(super) fingerprints: Fingerprints,
    pub(super) owners: Owners,
    /// The random value that tells this attempt apart from all others, followed by its owners.
    pub(super) token: FencingToken,
    /// How long the record is kept once the attempt has committed.
    pub(super) retention: Retention,
}

/// The time limits of an attempt.
pub(super) struct TimeLimits<'e> {
    /// The deadlines of the whole invocation.
    pub(super) deadlines: Deadlines,
    pub(super) started: SystemTime,
    /// When the handler is dropped, so that time is left to commit or to release the claim.
    pub(super) work_until: SystemTime,
    /// Whose timeout has set these limits.
    pub(super) host: Host,
    /// The time for the current request and its retries.
    pub(super) budget: RetryBudget<'e>,
}

/// How far the claim has come.
#[derive(Default)]
pub(super) struct ClaimState {
    /// The claim that was sent last. A retry has to send exactly the same request.
    pub(super) sent: Option<ClaimRequest>,
    /// Whether the last claim request has failed or timed out, which may mean that DynamoDB is
    /// down. A claim in a combined request never sets this flag, because this attempt can time out
    /// although DynamoDB has already answered that request.
    pub(super) is_unanswered: bool,
    /// Whether the attempt gave up before its handler had run, and then began to release its claim
    /// or read the record. This helps to decide whether the store counts as down.
    pub(super) was_given_up: bool,
}

/// What an attempt commits, and how it coordinates that with the rest of its batch.
pub(super) struct CommitState<'e> {
    pub(super) write_sets: WriteSets,
    /// Lets the attempt submit its claim and its first commit for combined requests, if the batch
    /// uses them. The first commit uses the permit up.
    pub(super) permit: Option<CommitPermit<'e>>,
    /// The locks on the items that the batch writes. Absent outside of a batch.
    pub(super) locks: Option<ItemLocks>,
    /// The locks that a rerun holds from its start to its end.
    pub(super) turn: HeldLocks,
    /// The locks of a request whose condition has failed, until the next write set takes them over.
    pub(super) handed_on: HeldLocks,
    /// The X-Ray header that the outgoing messages continue.
    pub(super) x_ray: Option<Arc<str>>,
}

/// The state of an attempt's steps: the part that the handler uses, and the part that saves
/// results.
pub(super) struct StepState<'e> {
    /// The handler's side, which knows the state of each step.
    pub(super) context: Arc<StepContext>,
    /// The side that saves results in the record. Absent if the attempt has no steps.
    pub(super) recorder: Option<Box<Recorder<'e>>>,
}

/// What an attempt has learned from the handler and the store. Its result is built from this.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) last_record: LastRecord,
    pub(super) cause: PendingFailure,
    /// Set if the cause is a lost race.
    pub(super) lost_race: Option<Box<LostRace>>,
    /// Whether the current read has failed for another reason than a conflict or throttling. If the
    /// attempt then gives up on the read, the store counts as down.
    pub(super) read_has_failed: bool,
    /// How the last request has failed. The next line of the debug log shows this and clears it.
    pub(super) unlogged_failure: Option<Failure>,
    pub(super) health: StoreHealth,
}

/// The figures for an attempt's [report](crate::engine::AttemptReport), which describes them.
#[derive(Default)]
pub(super) struct Stats {
    pub(super) totals: Totals,
    /// Absent until the handler has run.
    pub(super) handler_duration: Option<Duration>,
    pub(super) handled_at: Option<SystemTime>,
    pub(super) is_grouped: bool,
}
