//! Runs the handler of one attempt until it returns or its time is up, and tells the machine
//! whether there is something to commit.
//!
//! A handler's transaction is not always committed. If a step lacks its result, or the crate has
//! refused to run a step, the attempt fails instead, so that the next attempt can finish the step.

use std::time::{Duration, SystemTime};

use super::cause::Cause;
use super::{Driver, HandlerFuture, HandlerOutcome, UNUSED_MESSAGE, errors, handler_errors};
use crate::engine::WorkError;
use crate::engine::deadlines::elapsed;
use crate::engine::requests::timeout_at;
use crate::error::Error;
use crate::message::steps::{StepContext, StepName};
use crate::protocol::machine::{Handled, Mode, Next};
use crate::protocol::retention::Retention;
use crate::runtime::panic;
use crate::runtime::threads::{BLOCKED, TimedOut};
#[cfg(feature = "outbox")]
use crate::trace::TraceContext;
use crate::transaction::Prepared;

impl Driver<'_> {
    /// Runs the handler until it returns or its time is up, and returns the machine's next action.
    /// The handler's writes are kept in `self.commit.write_sets`, where `commit` finds them.
    pub(super) async fn handle(&mut self, work: HandlerFuture<'_>, started: SystemTime) -> Next {
        if started >= self.time.work_until {
            panic::drop_contained(work, UNUSED_MESSAGE);
            self.findings.cause = Some(Cause::Known(errors::no_time_to_handle()));
            return self.machine.give_up();
        }
        let (handler_outcome, open_steps) = match self.steps.recorder.take() {
            None => (Ok(self.work(work).await), self.steps.context.end()),
            Some(mut recorder) => {
                // Boxed, so that attempts without steps are no larger.
                let handler_outcome = Box::pin(self.work_with_steps(work, &mut recorder)).await;
                self.steps.recorder = Some(recorder);
                handler_outcome
            }
        };
        let ended = self.now();
        let took = elapsed(started, ended);
        self.stats.handler_duration = Some(took);
        self.stats.handled_at = Some(ended);
        let handler_outcome = handler_outcome.map(|handler_outcome| match handler_outcome {
            Some(handler_outcome) => {
                handler_result(handler_outcome, &open_steps, &self.steps.context)
                    .map_err(|error| self.watch_blocked_threads(error, took))
            }
            None => {
                let is_blocked = self
                    .engine
                    .threads
                    .are_blocked_after(TimedOut::Deadline, took);
                Err(handler_errors::handler_out_of_time(
                    took,
                    &open_steps,
                    &self.steps.context,
                    is_blocked,
                ))
            }
        });
        let handler_outcome = handler_outcome.map(|prepared| self.check_for_mode(prepared?));
        #[cfg(feature = "outbox")]
        let handler_outcome = handler_outcome.map(|prepared| self.with_rows(prepared?, ended));
        let handled = match handler_outcome {
            Err(next) => return next,
            // A stream record may be parked with open steps. They continue when it is reprocessed.
            Ok(Ok(prepared)) if !open_steps.is_empty() && !prepared.is_parked => {
                let error = handler_errors::steps_open(&open_steps);
                self.findings.cause = Some(Cause::Known(error));
                Handled::StepOpen
            }
            // A handler that has ignored the error of a blocked step may have decided wrongly, so
            // its transaction is not committed. Parking the message is still allowed.
            Ok(Ok(prepared)) => match self
                .steps
                .context
                .refusal_of_commit()
                .filter(|_| !prepared.is_parked)
            {
                Some(why) => {
                    self.findings.cause = Some(Cause::Known(handler_errors::step_refused(&why)));
                    Handled::StepOpen
                }
                None => {
                    self.commit.is_parking = prepared.is_parked;
                    if prepared.is_parked {
                        self.record.retention = Retention::LONGEST;
                    }
                    self.commit.write_sets.begin(prepared);
                    Handled::Ready
                }
            },
            Ok(Err(error)) => {
                self.findings.cause = Some(Cause::Known(error));
                Handled::Failed
            }
        };
        self.machine.on_handled(handled)
    }

    /// Adds a note to a handler's error if all of Tokio's blocking threads are stuck. A handler's
    /// own `timeout` around `spawn_blocking` leaves the thread blocked. Any error may stand for
    /// such a timeout, so each error counts toward ending the process.
    fn watch_blocked_threads(&self, error: Error, took: Duration) -> Error {
        if self
            .engine
            .threads
            .are_blocked_after(TimedOut::InHandler, took)
        {
            error.with_note(BLOCKED)
        } else {
            error
        }
    }

    /// Refuses a transaction that could take effect twice because the attempt has no record.
    fn check_for_mode(&self, prepared: Prepared) -> Result<Prepared, Error> {
        if self.machine.mode() == Mode::ByVersion {
            prepared
                .check_by_version()
                .map_err(errors::not_committable)?;
        }
        Ok(prepared)
    }

    #[cfg(feature = "outbox")]
    fn with_rows(&self, mut prepared: Prepared, now: SystemTime) -> Result<Prepared, Error> {
        let (routes, keys) = (self.engine.routes.as_ref(), &self.engine.key_attributes);
        let trace = || TraceContext::of_handler(self.engine.trace_propagator.as_deref());
        prepared
            .add_rows(routes, trace, self.record.token.as_str(), now, keys)
            .map_err(errors::not_committable)?;
        Ok(prepared)
    }

    /// Runs the handler in an attempt without steps, and returns `None` if its time runs out first.
    /// The caller of `Engine::attempt` has built `work`; for a batch, see `ErasedHandler`.
    async fn work(&mut self, mut work: HandlerFuture<'_>) -> Option<HandlerOutcome> {
        let handler = self.steps.context.around(&mut work);
        let handler_outcome = timeout_at(self.time.work_until, &*self.engine.clock, handler).await;
        panic::drop_contained(work, "the handler");
        handler_outcome
    }
}

/// Returns the handler's transaction, or the error that explains why there is none.
fn handler_result(
    handler_outcome: HandlerOutcome,
    open_steps: &[StepName],
    step_context: &StepContext,
) -> Result<Prepared, Error> {
    match handler_outcome {
        Ok(Ok(prepared)) => Ok(prepared),
        Ok(Err(WorkError::Handler(error))) => Err(handler_errors::handler_failed(
            error,
            open_steps,
            step_context,
        )),
        Ok(Err(WorkError::NotRun(error))) => Err(error),
        Ok(Err(WorkError::Transaction(error))) => Err(errors::not_committable(error)),
        Err(panic) => Err(handler_errors::panicked("the handler", panic)),
    }
}
