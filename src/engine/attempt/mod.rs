//! Drives one attempt at a key, from the claim to the result.
//!
//! The [`Machine`] makes the decisions but does no I/O. The [`Driver`] does the I/O. In
//! [`Driver::drive`], it performs the action that the machine asks for, tells the machine how that
//! went, and gets the next action, until the machine ends the attempt.
//!
//! By default, an attempt that succeeds has three actions:
//!
//! 1. **Claim** (`record_requests.rs`). A conditional write reserves the key under this attempt's
//!    random token. If the key is completed or held by another attempt, the attempt ends here.
//! 2. **Handle** (`handling.rs`). The handler runs until it returns or its time is up. Meanwhile,
//!    the results of its steps are saved in the record (`steps.rs`, `recorder.rs`).
//! 3. **Commit** (`commit.rs`). One transaction applies the handler's writes and completes the
//!    record, provided that the record still has the token. If a condition of the handler fails,
//!    its next alternative is committed instead (`write_sets.rs`).
//!
//! With `Claim::AtCommit` there is no first action, and the commit requires that the key is free.
//! With `Claim::ByVersion`, or for a message without a key, there is no record, so the commit
//! consists of the handler's writes alone.
//!
//! A request that fails temporarily is retried with backoff within its time (`timing.rs`). If the
//! attempt can't continue, it does not return at once, because a request whose reply was lost may
//! have been applied. The driver keeps the error (`pending_failure.rs`), and the attempt *settles*:
//! it releases its claim or, if it has no claim, reads the record. The answer can show that the
//! work is committed after all. Only then is the result built (`ending.rs`, `errors.rs`,
//! `handler_errors.rs`).

mod commit;
mod ending;
pub(super) mod errors;
pub(super) mod handler_errors;
mod handling;
mod pending_failure;
mod record_requests;
mod recorder;
mod state;
mod steps;
mod timing;
mod write_sets;

use std::sync::Arc;
use std::time::SystemTime;

pub(super) use self::handling::{HandlerFuture, HandlerOutcome};
use self::recorder::Recorder;
use self::state::{ClaimState, CommitState, Findings, RecordValues, Stats, StepState, TimeLimits};
use self::write_sets::WriteSets;
use super::deadlines::Deadlines;
use super::group::Groups;
use super::requests::RetryBudget;
use super::{AttemptReport, Engine, HeldLocks, Protection, Surroundings};
use crate::message::Attempt;
use crate::message::steps::{StepContext, StepStorage};
use crate::protocol::machine::{End, Machine, Mode, Next};
use crate::runtime::panic;

/// What the log calls a message whose handler never ran, if the destructor of its body panics.
pub(super) const UNUSED_MESSAGE: &str = "the unused message";

/// One attempt that is under way. The module's documentation explains how it works.
pub(super) struct Driver<'e> {
    engine: &'e Engine,
    machine: Machine,
    record: RecordValues,
    time: TimeLimits<'e>,
    claim: ClaimState,
    steps: StepState<'e>,
    commit: CommitState<'e>,
    findings: Findings,
    stats: Stats,
}

impl<'e> Driver<'e> {
    /// Prepares an attempt, and returns it with its first action. The driver is boxed, because two
    /// small allocations are faster than one large future.
    pub(super) fn new(
        engine: &'e Engine,
        protection: Protection,
        deadlines: Deadlines,
        started: SystemTime,
        surroundings: Surroundings<'e>,
    ) -> (Box<Self>, Next) {
        let Protection {
            mode,
            id,
            fingerprints,
            owners,
            may_be_done,
            retention,
        } = protection;
        let (mut machine, first) = Machine::start(mode, may_be_done);
        let token = owners.new_token();
        let has_steps = engine.steps && mode == Mode::ClaimFirst;
        if has_steps {
            machine = machine.with_steps();
        }
        let work_until = deadlines.work_until(started, engine.max_commit_reserve);
        let recorder = has_steps.then(|| Box::new(Recorder::new(engine, &id, &token, work_until)));
        let storage = match &recorder {
            Some(recorder) => StepStorage::Record(recorder.steps.clone()),
            None if mode == Mode::Unprotected => StepStorage::no_record(),
            None if mode == Mode::ByVersion => StepStorage::BY_VERSION,
            None => StepStorage::NOT_ENABLED,
        };
        let Surroundings {
            groups,
            locks,
            turn,
            x_ray,
            host,
            lineage,
        } = surroundings;
        let driver = Self {
            engine,
            machine,
            record: RecordValues {
                id,
                fingerprints,
                owners,
                token,
                retention,
            },
            time: TimeLimits {
                deadlines,
                started,
                work_until,
                host,
                budget: RetryBudget::until(started, engine.clock.as_ref()),
            },
            claim: ClaimState::default(),
            steps: StepState {
                context: StepContext::new(storage, engine.log_keys, lineage),
                recorder,
            },
            commit: CommitState {
                write_sets: WriteSets::default(),
                // If a combined commit fails, its members are sent again under other client tokens.
                // Only a record makes that safe.
                permit: if mode.has_record() {
                    groups.map(Groups::permit)
                } else {
                    None
                },
                locks,
                turn,
                handed_on: HeldLocks::default(),
                x_ray,
            },
            findings: Findings::default(),
            stats: Stats::default(),
        };
        (Box::new(driver), first)
    }

    /// Returns the part of the attempt that the handler gets to see.
    pub(super) fn handler_context(&self) -> Attempt {
        Attempt {
            record_id: Arc::clone(&self.record.id),
            deadline: self.time.work_until,
            step_context: Arc::clone(&self.steps.context),
        }
    }

    /// Drives the attempt from its first action to its end.
    pub(super) async fn drive(&mut self, first: Next, handler: HandlerFuture<'_>) -> AttemptReport {
        if self.time.started >= self.time.work_until {
            panic::drop_contained(handler, UNUSED_MESSAGE);
            return self.report(Err(errors::no_time_to_claim()), self.time.started);
        }
        let mut handler = Some(handler);
        // The clock is read once for each action. Its budget and its request both use that time.
        let mut next = first;
        let mut now = self.time.started;
        self.enter(next, now);
        let end = loop {
            self.log_decision(next);
            self.assert_invariants(next, handler.is_none());
            next = match next {
                Next::Wait => {
                    if self.time.budget.back_off().await {
                        (next, now) = (self.machine.again(), self.now());
                        continue;
                    }
                    self.no_time()
                }
                Next::Claim => self.claim(now).await,
                Next::ClaimAnew => self.claim_anew(now).await,
                Next::Read(read_for) => self.read(read_for).await,
                Next::Handle => match handler.take() {
                    Some(handler) => self.handle(handler, now).await,
                    None => self.machine.give_up(),
                },
                Next::Commit(write_set) => self.commit(write_set, now).await,
                Next::Release => self.release().await,
                Next::End(end) => break end,
            };
            now = self.now();
            self.enter(next, now);
        };
        if let Some(handler) = handler {
            panic::drop_contained(handler, UNUSED_MESSAGE);
        }
        let result = self.end(end);
        self.remember(&result, now);
        self.report(result, now)
    }

    /// Checks in debug builds what the driver relies on when it performs the machine's next action.
    fn assert_invariants(&self, next: Next, has_handled: bool) {
        let mode = self.machine.mode();
        match next {
            Next::Claim | Next::ClaimAnew => {
                debug_assert_eq!(mode, Mode::ClaimFirst);
                debug_assert!(!has_handled, "the claim precedes the handler");
            }
            Next::Handle => debug_assert!(!has_handled, "an attempt runs its handler once"),
            Next::Commit(_) => {
                debug_assert!(has_handled, "the commit follows the handler");
                debug_assert!(self.findings.lost_race.is_none(), "a lost race is final");
            }
            Next::Release => debug_assert_eq!(mode, Mode::ClaimFirst),
            Next::Read(_) => debug_assert!(mode.has_record()),
            Next::End(End::Committed) => debug_assert!(self.commit.write_sets.request().is_some()),
            Next::Wait | Next::End(_) => {}
        }
    }

    /// Logs what the machine has decided. No field may hold a key, a payload or an error's text.
    fn log_decision(&mut self, next: Next) {
        let failure = self.findings.unlogged_failure.take();
        tracing::debug!(
            action = ?next,
            failure = failure.map(tracing::field::debug),
            requests = self.stats.totals.requests,
            "next action"
        );
    }
}
