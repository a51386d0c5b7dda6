//! Drives one attempt: does what the protocol machine asks for, and hands the answer in.
//!
//! Decides nothing that the machine decides. It sets deadlines, sends the requests, and builds the result.

mod commit;
pub(super) mod errors;
mod handling;
mod record_requests;
mod recorder;
mod steps;
mod write_sets;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::future::BoxFuture;

use self::errors::Cause;
use self::recorder::Recorder;
use self::write_sets::WriteSets;
use super::deadlines::{Deadlines, elapsed, left, within};
use super::group::{CommitPermit, Groups, SharedItems};
use super::requests::{RequestOutcome, RetryBudget};
use super::timer::Timer;
use super::{AttemptReport, Engine, Protection, StoreHealth, Success, WorkError};
use crate::error::{Error, ErrorKind};
use crate::message::Attempt;
use crate::message::steps::{StepContext, StepStorage};
use crate::protocol::claim::Claim;
use crate::protocol::fingerprint::Fingerprints;
use crate::protocol::machine::{End, Machine, Mode, Next, Phase, ReadFor, WriteSet};
use crate::protocol::record::{FencingToken, Lease, Moment};
use crate::protocol::retention::Retention;
use crate::runtime::panic;
use crate::store::ClaimRequest;
use crate::transaction::Prepared;

/// The value that is dropped where the handler does not run.
pub(super) const UNUSED_MESSAGE: &str = "the unused message";

/// The least time to release a claim or read an outcome. It is short, because the next delivery can recover, too.
const MIN_SETTLE_TIME: Duration = Duration::from_secs(1);

/// The longest time to repeat a commit without a record. Only its client token keeps it from being applied
/// twice, and DynamoDB [forgets that][token] after 10 minutes. The rest is for a copy on its way.
///
/// [token]: https://docs.aws.amazon.com/amazondynamodb/latest/APIReference/API_TransactWriteItems.html
const MAX_UNPROTECTED_COMMIT_TIME: Duration = Duration::from_secs(8 * 60);

/// The end of the handler: what it returned, or its panic.
pub(super) type HandlerOutcome = std::thread::Result<Result<Prepared, WorkError>>;

/// The handler at work on its message.
pub(super) type HandlerFuture<'w> = BoxFuture<'w, HandlerOutcome>;

/// The parts of a record that go into an attempt's result.
#[derive(Default)]
struct LastRecord {
    data: Option<String>,
    expiration: Option<u64>,
    lease: Option<Lease>,
    /// It is not done, and holds results of steps.
    has_results: bool,
}

/// One attempt under way.
pub(super) struct Driver<'e> {
    engine: &'e Engine,
    machine: Machine,
    record_id: Arc<str>,
    fingerprints: Fingerprints,
    token: FencingToken,
    deadlines: Deadlines,
    started: SystemTime,
    work_until: SystemTime,
    /// The time for what the attempt does now.
    budget: RetryBudget<'e>,
    timer: Timer<'e>,
    /// The claim, kept so that each copy is the same.
    sent_claim: Option<ClaimRequest>,
    /// The permit to commit in a group of the batch, until the first commit is handed in.
    permit: Option<CommitPermit<'e>>,
    shared_items: Option<&'e SharedItems>,
    write_sets: WriteSets,
    /// The last record that the store has returned.
    last_record: LastRecord,
    /// The time for which the record is kept once the attempt has committed.
    retention: Retention,
    /// The read that the machine waits for has failed for another reason than contention.
    read_has_failed: bool,
    /// The claim that was sent last has no answer that decides about it. Only claims that are sent alone
    /// count: a group may have its answer before this attempt sees it.
    claim_is_unanswered: bool,
    claim_was_given_up: bool,
    cause: Option<Cause>,
    requests: u32,
    repeated_calls: u32,
    handler_duration: Option<Duration>,
    handled_at: Option<SystemTime>,
    /// The claim replaced that of an attempt that did not finish in its time.
    took_over: bool,
    /// The answer to a commit came from a transaction that it shared.
    is_grouped: bool,
    /// The commit parks the message, so a redrive continues with its steps.
    is_parking: bool,
    health: StoreHealth,
    /// Absent if the attempt has no steps.
    recorder: Option<Box<Recorder<'e>>>,
    step_context: Arc<StepContext>,
}

impl<'e> Driver<'e> {
    /// Returns it boxed: the allocator serves two small blocks faster than one large future.
    pub(super) fn new(
        engine: &'e Engine,
        protection: Protection,
        deadlines: Deadlines,
        started: SystemTime,
        groups: Option<&'e Groups>,
    ) -> (Box<Self>, Next) {
        let (record_id, fingerprints, mode, may_be_done, retention) = match protection {
            Protection::Record {
                record_id,
                fingerprints,
                claim,
                may_be_done,
                retention,
            } => {
                let mode = match claim {
                    Claim::First => Mode::ClaimFirst,
                    Claim::AtCommit => Mode::ClaimAtCommit,
                };
                (record_id, fingerprints, mode, may_be_done, retention)
            }
            Protection::None { stand_in } => {
                let unused = Retention::default();
                (
                    stand_in,
                    Fingerprints::only(None),
                    Mode::Unprotected,
                    false,
                    unused,
                )
            }
        };
        let (mut machine, first) = Machine::start(mode, may_be_done);
        let token = FencingToken::random();
        let has_steps = engine.steps && mode == Mode::ClaimFirst;
        if has_steps {
            machine = machine.with_steps();
        }
        let work_until = deadlines.work_until(started, engine.max_commit_reserve);
        let recorder = has_steps.then(|| Box::new(Recorder::new(engine, &token, work_until)));
        let storage = match &recorder {
            Some(recorder) => StepStorage::Record(recorder.steps.clone()),
            None if mode == Mode::Unprotected => StepStorage::no_record(engine.strict_steps),
            None => StepStorage::NOT_ENABLED,
        };
        let driver = Self {
            engine,
            machine,
            record_id,
            fingerprints,
            recorder,
            step_context: StepContext::new(storage, engine.log_keys),
            token,
            deadlines,
            started,
            work_until,
            budget: RetryBudget::until(started, engine.clock.as_ref()),
            timer: Timer::new(engine.clock.as_ref()),
            sent_claim: None,
            // Only a record makes it safe to send a commit again under another client token.
            permit: groups
                .filter(|_| mode != Mode::Unprotected)
                .map(Groups::permit),
            shared_items: groups.map(|groups| &*groups.shared),
            write_sets: WriteSets::default(),
            last_record: LastRecord::default(),
            retention,
            read_has_failed: false,
            claim_is_unanswered: false,
            claim_was_given_up: false,
            cause: None,
            requests: 0,
            repeated_calls: 0,
            handler_duration: None,
            handled_at: None,
            took_over: false,
            is_grouped: false,
            is_parking: false,
            health: StoreHealth::NotTested,
        };
        (Box::new(driver), first)
    }

    /// Returns what the handler may know of the attempt.
    pub(super) fn handler_context(&self) -> Attempt {
        Attempt {
            record_id: Arc::clone(&self.record_id),
            deadline: self.work_until,
            step_context: Arc::clone(&self.step_context),
        }
    }

    /// Drives the attempt from its first action to its end.
    pub(super) async fn drive(&mut self, first: Next, work: HandlerFuture<'_>) -> AttemptReport {
        if self.started >= self.work_until {
            panic::drop_contained(work, UNUSED_MESSAGE);
            return self.report(Err(errors::no_time_to_claim()), self.started);
        }
        let mut work = Some(work);
        // Each action begins at one time, from which its window and its request are made.
        let (mut next, mut now) = (first, self.started);
        self.enter(next, now);
        let end = loop {
            next = match next {
                Next::Wait => {
                    if self.budget.back_off().await {
                        (next, now) = (self.machine.again(), self.now());
                        continue;
                    }
                    self.no_time()
                }
                Next::Claim => self.claim(now).await,
                Next::ClaimAnew => self.claim_anew(now).await,
                Next::Read(read_for) => self.read(read_for).await,
                Next::Handle => match work.take() {
                    Some(work) => self.handle(work, now).await,
                    None => self.machine.give_up(),
                },
                Next::Commit(write_set) => self.commit(write_set, now).await,
                Next::Release => self.release().await,
                Next::End(end) => break end,
            };
            now = self.now();
            self.enter(next, now);
        };
        if let Some(work) = work {
            panic::drop_contained(work, UNUSED_MESSAGE);
        }
        let result = self.end(end);
        self.remember(&result, now);
        self.report(result, now)
    }

    /// Prepares for an action that is not the repetition of a request.
    fn enter(&mut self, next: Next, now: SystemTime) {
        match next {
            Next::Claim | Next::ClaimAnew | Next::Read(ReadFor::Look) => {
                let until = within(self.engine.max_retry_time, now, self.work_until);
                self.set_budget(until);
            }
            Next::Commit(WriteSet::First) => {
                let until = self.deadlines.commit_until(now);
                let until = match self.machine.mode() {
                    // The handler has no effect but its writes, so a redelivery loses nothing.
                    Mode::ClaimAtCommit => within(self.engine.max_retry_time, now, until),
                    // The handler may have called others, and would call them again.
                    Mode::ClaimFirst => until,
                    Mode::Unprotected => within(MAX_UNPROTECTED_COMMIT_TIME, now, until),
                };
                self.set_budget(until);
            }
            Next::Commit(WriteSet::Alternative | WriteSet::Nothing) => self.budget.forget_backoff(),
            Next::Release | Next::Read(ReadFor::Outcome) => {
                // The commits of others need not wait while this attempt settles.
                self.permit = None;
                self.claim_was_given_up = self.handler_duration.is_none();
                let until = within(self.settle_timeout(now), now, self.deadlines.stop_at);
                self.set_budget(until);
            }
            Next::Read(ReadFor::RefusedCommit) => self.cause = None,
            // The request that is under way may be sent again.
            Next::Wait | Next::Commit(WriteSet::Same) => return,
            Next::Handle | Next::Read(_) | Next::End(_) => {}
        }
        self.read_has_failed = false;
    }

    /// Returns how long to settle, from `now`.
    fn settle_timeout(&self, now: SystemTime) -> Duration {
        if self.handler_duration.is_none() {
            // The next delivery settles an abandoned claim, too.
            return MIN_SETTLE_TIME;
        }
        let has_commit_request = self.write_sets.request().is_some();
        match self.machine.mode() {
            // The commit and the read that checks it share their time, so an outage does not double the wait.
            Mode::ClaimAtCommit if has_commit_request => {
                left(self.budget.end(), now).max(MIN_SETTLE_TIME)
            }
            Mode::ClaimFirst | Mode::ClaimAtCommit | Mode::Unprotected => {
                self.engine.max_retry_time
            }
        }
    }

    /// Gives up without sending anything more.
    fn no_time(&mut self) -> Next {
        self.note_failed_read();
        let phase = self.machine.phase();
        let next = self.machine.give_up();
        match phase {
            Phase::Committing => self.commit_given_up(),
            Phase::Reading(read_for) => self.keep_read_error(read_for, None),
            Phase::Claiming => self.keep_claim_error(None),
            Phase::Handling | Phase::Releasing | Phase::Ended => {}
        }
        next
    }

    /// Turns the machine's end into the result, with all that is known of it.
    fn end(&mut self, end: End) -> Result<Success, Error> {
        if self.claim_was_given_up
            && self.claim_is_unanswered
            && let Some(Cause::Claim(error)) = &self.cause
            && !error.failure().is_contention()
        {
            // A store that takes no claim is down for the whole batch, even if it has answered the release.
            self.health.note(StoreHealth::Fails);
        }
        let LastRecord {
            data,
            expiration,
            lease,
            has_results,
        } = std::mem::take(&mut self.last_record);
        let cause = self.cause.take();
        // O1. After another end, the write set that was tried last may not be the one that was applied.
        #[cfg(feature = "outbox")]
        if end != End::Committed {
            self.write_sets.row = None;
        }
        let success = match end {
            End::Committed => self.write_sets.committed(),
            End::AlreadyCommitted => self.write_sets.already_committed(data),
            End::Duplicate => Success::Duplicate { data, expiration },
            End::Failed { why, is_known } => {
                let has_record = self.machine.mode() != Mode::Unprotected;
                let mut error =
                    errors::with_summary(errors::failed(why, cause, lease), &self.step_context);
                error.steps.has_met_results = has_results;
                return Err(if is_known || error.kind() == ErrorKind::Unknown {
                    error
                } else {
                    errors::not_known(has_record, error)
                });
            }
        };
        errors::drop_unused(cause);
        Ok(success)
    }

    /// Caches what is known of the key now.
    fn remember(&self, result: &Result<Success, Error>, now: SystemTime) {
        let (Some(cache), Ok(success)) = (&self.engine.cache, result) else {
            return;
        };
        if self.machine.mode() == Mode::Unprotected {
            return;
        }
        let (data, expiration) = match success {
            // The record's own end is no earlier than a retention that began with the attempt.
            Success::Completed { data, .. } => (
                data,
                Some(self.retention.expiration(Moment::at(self.started))),
            ),
            Success::Duplicate { data, expiration } => (data, *expiration),
        };
        cache.remember(
            Arc::clone(&self.record_id),
            self.fingerprints.own.clone(),
            data.clone(),
            expiration,
            now,
        );
    }

    fn report(&mut self, result: Result<Success, Error>, now: SystemTime) -> AttemptReport {
        AttemptReport {
            result,
            duration: elapsed(self.started, now),
            requests: self.requests,
            repeated_calls: self.repeated_calls,
            handler_duration: self.handler_duration,
            handled_at: self.handled_at,
            took_over: self.took_over,
            is_grouped: self.is_grouped,
            store_health: self.health,
            #[cfg(feature = "outbox")]
            row: self.write_sets.row.take(),
        }
    }

    /// Sends a request within the window, and counts it.
    async fn send<T>(&mut self, request: BoxFuture<'_, T>) -> RequestOutcome<T> {
        let outcome = self.budget.call_on(&mut self.timer, request).await;
        self.requests += u32::from(!matches!(outcome, RequestOutcome::NoTime));
        outcome
    }

    fn set_budget(&mut self, until: SystemTime) {
        self.budget = RetryBudget::until(until, self.engine.clock.as_ref());
    }

    fn now(&self) -> SystemTime {
        self.engine.clock.now()
    }
}
