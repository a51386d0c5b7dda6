//! Runs the handler of one attempt until it returns or its time is up, and tells the machine
//! whether there is something to commit.
//!
//! A handler's transaction is not always committed. If a step lacks its result, or the crate has
//! blocked a step, the attempt fails instead, so that the next attempt can finish the step.

use std::any::Any;
use std::time::{Duration, SystemTime};

use futures_util::future::BoxFuture;

use super::{Driver, UNUSED_MESSAGE, errors, handler_errors};
use crate::engine::WorkError;
use crate::engine::deadlines::{elapsed, left};
use crate::engine::requests::timeout_at;
use crate::error::Error;
use crate::message::steps::{Ended, StepName, as_handler};
use crate::protocol::machine::{Handled, Mode, Next};
use crate::protocol::retention::Retention;
use crate::runtime::panic;
use crate::runtime::threads::{BLOCKED, TimedOut};
use crate::trace::TraceContext;
use crate::transaction::{Prepared, TransactionError};

/// The future that runs the handler on its message.
pub(crate) type HandlerFuture<'w> = BoxFuture<'w, HandlerOutcome>;

/// How the handler has ended.
pub(crate) enum HandlerOutcome {
    /// It has returned a valid transaction.
    Returned(Prepared),
    Failed(WorkError),
    Panicked(Box<dyn Any + Send>),
    /// It was dropped at its deadline.
    OutOfTime,
    /// It was dropped because a step's result could not be saved, or because the attempt has lost
    /// its claim. The machine has already decided on this next action.
    Stopped(Next),
}

impl Driver<'_> {
    /// Runs the handler until it returns or its time is up, and returns the machine's next action.
    /// The handler's writes are kept in `self.commit.write_sets`, where `commit` finds them.
    pub(super) async fn handle(&mut self, handler: HandlerFuture<'_>, started: SystemTime) -> Next {
        if started >= self.time.work_until {
            panic::drop_contained(handler, UNUSED_MESSAGE);
            return self.give_up(errors::no_time_to_handle());
        }
        let (outcome, open_steps) = self.await_handler(handler).await;
        let ended = Ended::new(&self.steps.context, open_steps);
        let now = self.now();
        let took = elapsed(started, now);
        self.stats.handler_duration = Some(took);
        self.stats.handled_at = Some(now);

        let error = match outcome {
            HandlerOutcome::Returned(prepared) => {
                if let Some(next) = self.keep_for_commit(prepared, &ended, now) {
                    return next;
                }
                match self.check_relay(now).await {
                    Ok(()) => return self.machine.on_handled(Handled::Ready),
                    Err(error) => error,
                }
            }
            HandlerOutcome::Stopped(next) => return next,
            HandlerOutcome::Failed(error) => {
                self.watch_blocked_threads(convert_error(error, &ended), took)
            }
            HandlerOutcome::Panicked(panic) => {
                self.watch_blocked_threads(handler_errors::panicked("the handler", panic), took)
            }
            HandlerOutcome::OutOfTime => {
                let threads = &self.engine.threads;
                let are_blocked = threads.are_blocked_after(TimedOut::Deadline, took);
                handler_errors::handler_timed_out(took, &ended, self.time.host, are_blocked)
            }
        };
        self.commit_nothing(Handled::Failed, error)
    }

    /// Polls the handler until it has ended. Also returns the steps that have no result by then.
    async fn await_handler(
        &mut self,
        mut handler: HandlerFuture<'_>,
    ) -> (HandlerOutcome, Vec<StepName>) {
        if let Some(mut recorder) = self.steps.recorder.take() {
            // Boxed, so that attempts without steps are no larger.
            let ended = Box::pin(self.await_handler_with_steps(handler, &mut recorder)).await;
            self.steps.recorder = Some(recorder);
            return ended;
        }
        let running = as_handler(&self.steps.context, &mut handler);
        let outcome = timeout_at(self.time.work_until, &*self.engine.clock, running).await;
        panic::drop_contained(handler, "the handler");
        let outcome = outcome.unwrap_or(HandlerOutcome::OutOfTime);
        (outcome, self.steps.context.close())
    }

    /// Keeps the handler's transaction for the commit. If something forbids that commit, returns
    /// the machine's next action instead.
    fn keep_for_commit(
        &mut self,
        mut prepared: Prepared,
        ended: &Ended,
        now: SystemTime,
    ) -> Option<Next> {
        if let Err(error) = self.finish_transaction(&mut prepared, now) {
            return Some(self.commit_nothing(Handled::Failed, errors::not_committable(error)));
        }
        if prepared.leaves_work_undone {
            // A stream parks the record. A person may continue its work at any time, and then also
            // finishes the open steps.
            self.record.retention = Retention::LONGEST;
        } else if !ended.open.is_empty() {
            let error = handler_errors::steps_open(&ended.open);
            return Some(self.commit_nothing(Handled::StepOpen, error));
        } else if let Err(blocked) = ended.commit() {
            // A handler that has ignored the error of a blocked step may have decided wrongly.
            let error = handler_errors::step_blocked(&blocked);
            return Some(self.commit_nothing(Handled::StepOpen, error));
        }
        self.commit.write_sets.begin(prepared);
        None
    }

    /// Fails if the transaction or one of its alternatives sends, and the outbox has no relay (O7).
    /// The check leaves at least three quarters of the commit's time to the commit.
    async fn check_relay(&mut self, now: SystemTime) -> Result<(), Error> {
        match &self.engine.relay_check {
            Some(relay) if self.commit.write_sets.may_send() => {
                let until = now + left(self.time.deadlines.commit_until(now), now) / 4;
                relay.check(until, self.engine.clock.as_ref()).await
            }
            _ => Ok(()),
        }
    }

    /// Does what needs the attempt's settings: checks that a transaction without a record can't
    /// take effect twice, and adds the writes that store the handler's outgoing messages.
    fn finish_transaction(
        &self,
        prepared: &mut Prepared,
        now: SystemTime,
    ) -> Result<(), TransactionError> {
        if self.machine.mode() == Mode::ByVersion {
            prepared.check_by_version()?;
        }
        let routes = self.engine.routes.as_ref();
        let keys = &self.engine.key_attributes;
        let trace = || {
            TraceContext::outgoing(
                self.commit.x_ray.as_deref(),
                self.engine.trace_propagator.as_deref(),
            )
        };
        prepared.add_rows(routes, trace, self.record.token.random_part(), now, keys)
    }

    /// Tells the machine that there is nothing to commit, and keeps the error that says why.
    fn commit_nothing(&mut self, handled: Handled, error: Error) -> Next {
        self.findings.cause.keep(error);
        self.machine.on_handled(handled)
    }

    /// Adds a note to a handler's error if all of Tokio's blocking threads are stuck. A handler's
    /// own `timeout` around `spawn_blocking` leaves the thread blocked. Any error may stand for
    /// such a timeout, so each error counts toward ending the process.
    fn watch_blocked_threads(&self, error: Error, took: Duration) -> Error {
        let threads = &self.engine.threads;
        if threads.are_blocked_after(TimedOut::InHandler, took) {
            error.with_note(BLOCKED)
        } else {
            error
        }
    }
}

fn convert_error(error: WorkError, ended: &Ended) -> Error {
    match error {
        WorkError::Handler(error) => handler_errors::handler_failed(error, ended),
        WorkError::Transaction(error) => errors::not_committable(error),
        WorkError::NotRun(error) => error,
    }
}
