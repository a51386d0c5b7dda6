//! The end of an attempt: turns the machine's verdict into a result, caches it, and reports it.
//!
//! The machine only says how the attempt has ended. The stored result and the error's text come
//! from what the driver has kept along the way.

use std::sync::Arc;
use std::time::SystemTime;

use super::{Driver, errors, handler_errors};
use crate::engine::deadlines::elapsed;
use crate::engine::{AttemptReport, StoreHealth, Success};
use crate::error::{Error, ErrorKind, StepOutcome};
use crate::message::steps::StepSummary;
use crate::protocol::machine::{End, Next};
use crate::protocol::record::Moment;

impl Driver<'_> {
    /// Builds the attempt's result. `end` is the machine's decision on how the attempt has ended,
    /// and `self.findings` supplies the stored result or the error.
    pub(super) fn end(&mut self, end: End) -> Result<Success, Error> {
        let cause = std::mem::take(&mut self.findings.cause);
        if self.claim.was_given_up && self.claim.is_unanswered && cause.is_failed_claim() {
            // The claim has failed until its time was up. Other messages could not claim either, so
            // the store counts as down even if it has answered the release.
            self.findings.health.note(StoreHealth::Fails);
        }
        let last = std::mem::take(&mut self.findings.last_record);
        // O1. Only after `Committed` is it certain that the last write set was applied, so only
        // then may its outbox row be sent from here.
        if end != End::Committed {
            self.commit.write_sets.row = None;
        }
        let success = match end {
            End::Committed => self.commit.write_sets.committed(),
            End::AlreadyCommitted => self.commit.write_sets.already_committed(last.data),
            End::Duplicate => Success::Duplicate {
                data: last.data,
                expiration: last.expiration,
            },
            End::Failed { why, is_known } => {
                let error =
                    cause.into_error(why, &last, self.record.fingerprints.to_store.as_ref());
                let summary = StepSummary::read(&self.steps.context);
                let steps = StepOutcome {
                    has_met_results: last.has_results,
                    has_overdue_step: summary.has_overdue_step,
                    ..error.steps()
                };
                let error = handler_errors::with_summary(error, &summary).with_steps(steps);
                return Err(if is_known || error.kind() == ErrorKind::Unknown {
                    error
                } else {
                    errors::not_known(self.machine.mode(), error)
                });
            }
        };
        cause.discard();
        Ok(success)
    }

    /// Gives the attempt up because of this error, and returns the machine's next action.
    pub(super) fn give_up(&mut self, error: Error) -> Next {
        self.findings.cause.keep(error);
        self.machine.give_up()
    }

    /// Adds the key to the cache if the attempt has found it completed or has completed it.
    pub(super) fn remember(&self, result: &Result<Success, Error>, now: SystemTime) {
        let (Some(cache), Ok(success)) = (&self.engine.cache, result) else {
            return;
        };
        if !self.machine.mode().has_record() {
            return;
        }
        let (data, expiration) = match success {
            // The stored expiration counts from the commit. This one counts from the attempt's
            // start, so the cache entry never outlives the record.
            Success::Completed { data, .. } => (
                data,
                Some(
                    self.record
                        .retention
                        .expiration(Moment::at(self.time.started).seconds),
                ),
            ),
            Success::Duplicate { data, expiration } => (data, *expiration),
        };
        cache.remember(
            Arc::clone(&self.record.id),
            self.record.owners.clone(),
            self.record.fingerprints.to_store.clone(),
            data.clone(),
            expiration,
            now,
        );
    }

    /// Combines the attempt's result with its figures for logs and metrics.
    pub(super) fn report(
        &mut self,
        result: Result<Success, Error>,
        now: SystemTime,
    ) -> AttemptReport {
        // R1. If the commit may still land, the error has become `Unknown`.
        let has_failed_condition =
            matches!(&result, Err(error) if error.kind() == ErrorKind::Condition);
        let lost_race = self.findings.lost_race.take();
        AttemptReport {
            lost_race: if has_failed_condition {
                lost_race
            } else {
                None
            },
            result,
            duration: elapsed(self.time.started, now),
            totals: self.stats.totals,
            handler_duration: self.stats.handler_duration,
            handled_at: self.stats.handled_at,
            is_grouped: self.stats.is_grouped,
            store_health: self.findings.health,
            row: self.commit.write_sets.row.take(),
        }
    }
}
