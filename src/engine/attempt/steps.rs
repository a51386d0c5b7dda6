//! Saves the results of steps while the handler runs.
//!
//! `protocol::machine` decides on each answer of the store. If an answer shows that the attempt has lost
//! its claim, the handler is dropped. Results that remain after the handler has ended are saved
//! too, so that the next attempt does not repeat their calls.

use futures_util::future::{Either, select};
use futures_util::{StreamExt as _, stream};

use super::recorder::{Recorder, Sent, StepEvent};
use super::{Driver, HandlerFuture, HandlerOutcome, UNUSED_MESSAGE, handler_errors};
use crate::engine::deadlines::within;
use crate::engine::requests::{RequestOutcome, RetryBudget, timeout_at};
use crate::engine::{CommittedWrites, StoreHealth, WorkError};
use crate::error::Error;
use crate::message::steps::{
    AfterWrite, PendingStep, RecordedSteps, StepName, StepSummary, StepWrite, as_handler,
};
use crate::protocol::machine::{Next, StepReply};
use crate::protocol::record::{Moment, Record, Status};
use crate::protocol::request::StepRequest;
use crate::runtime::fairness::unconstrained;
use crate::runtime::panic;
use crate::store::{Failure, StepAnswer};
use crate::transaction::Prepared;

/// The number of records of noted `run`s that are read at once.
const READS_AT_ONCE: usize = 10;

impl<'e> Driver<'e> {
    /// Polls the handler until it has ended, and saves the results of its steps meanwhile. Also
    /// returns the steps that had no result when the handler ended.
    pub(super) async fn await_handler_with_steps(
        &mut self,
        mut handler: HandlerFuture<'_>,
        recorder: &mut Recorder<'e>,
    ) -> (HandlerOutcome, Vec<StepName>) {
        use HandlerOutcome::{OutOfTime, Stopped};
        if let Err(error) = self.read_noted_runs(&recorder.steps).await {
            panic::drop_contained(handler, UNUSED_MESSAGE);
            return (HandlerOutcome::Failed(WorkError::NotRun(error)), Vec::new());
        }
        let mut outcome = loop {
            let event = unconstrained(recorder.next(false));
            let next = select(event, as_handler(&self.steps.context, &mut handler));
            let event = match timeout_at(self.time.work_until, &*self.engine.clock, next).await {
                Some(Either::Left((event, _))) => event,
                Some(Either::Right((outcome, _))) => break outcome,
                None => break OutOfTime,
            };
            if let Some(event) = event
                && let Err(next) = self.step_event(recorder, event)
            {
                break Stopped(next);
            }
        };
        // S4. The handler has decided. A step in a spawned task that gets its result later still
        // counts as open.
        let open = self.steps.context.close();
        panic::drop_contained(handler, "the handler");
        // A call that has returned is recorded, even if its handler was dropped.
        while !matches!(outcome, Stopped(_))
            && let Some(event) = unconstrained(recorder.next(true)).await
        {
            if let Err(next) = self.step_event(recorder, event) {
                let unused = std::mem::replace(&mut outcome, Stopped(next));
                panic::drop_contained(unused, "the handler's result");
            }
        }
        self.record_the_rest(recorder).await;
        if matches!(outcome, Stopped(_)) {
            // The machine's next request gets as much time as a commit.
            let until = self.time.deadlines.commit_until(self.now());
            self.set_budget(until);
        }
        (outcome, open)
    }

    /// Reads the records of the `run`s in which earlier attempts have begun a step, and requires the
    /// handler to reach those that are unfinished (S12.2).
    async fn read_noted_runs(&mut self, steps: &RecordedSteps) -> Result<(), Error> {
        let engine = self.engine;
        let deadlines = self.time.deadlines;
        let read = |id: String| async move { (engine.read_with_retries(&id, deadlines).await, id) };
        let mut reads = stream::iter(steps.noted_runs())
            .map(read)
            .buffered(READS_AT_ONCE);
        while let Some((record, id)) = reads.next().await {
            self.stats.totals.requests += 1;
            if let Some(record) = record? {
                steps.require_if_unfinished(id, &record, Moment::at(self.now()));
            }
        }
        Ok(())
    }

    /// Returns whether the saved results of steps stay in the record when `prepared` is committed
    /// (S6). They stay if they fit next to the handler's result, and always if the commit parks a
    /// stream record, whose work is not done.
    pub(super) fn keeps_steps(&self, prepared: &Prepared) -> bool {
        self.steps.context.steps().is_some_and(|steps| {
            let result_bytes = || prepared.data.as_deref().map_or(0, most_stored_bytes);
            prepared.leaves_work_undone
                || (steps.have_results() && steps.leave_room_for(result_bytes()))
        })
    }

    /// Logs a warning if the handler has called another service, and the coming commit may not
    /// reflect that call. For example, a card was charged, but the message is stale and writes
    /// nothing. The warning precedes the commit, because the function can crash right after it, and
    /// later deliveries are only duplicates that log nothing about the calls.
    pub(super) fn log_unaccounted_calls(&self) {
        let writes = self.commit.write_sets.current();
        let summary = StepSummary::read(&self.steps.context);
        let is_first = writes == CommittedWrites::First;
        let check = "Check at the provider whether a call must be undone";
        let line = if writes == CommittedWrites::Nothing && summary.has_called {
            format!(
                "the message is stale, so it writes nothing, but {summary}. {check}. More: \
                 docs/steps.md#if-your-commit-fails-after-the-call"
            )
        } else if is_first && summary.has_failed_run {
            format!(
                "the message is being completed although a `run` call in its handler has failed or \
                 was dropped: {summary}. {check}"
            )
        } else if is_first && (summary.has_skipped_step() || summary.has_step_without_result()) {
            format!(
                "the message is being completed although the handler lacks the result of a call: \
                 {summary}. {check}"
            )
        } else {
            return;
        };
        if summary.has_skipped_step() {
            tracing::error!("{line}. The record's `steps` has the results")
        } else {
            tracing::warn!("{line}")
        }
    }

    /// Saves the results that are still queued or in flight, so that the next attempt can use them.
    /// The answers no longer change how this attempt ends.
    async fn record_the_rest(&mut self, recorder: &mut Recorder<'e>) {
        while let Some(event) = unconstrained(recorder.next(true)).await {
            match event {
                StepEvent::StepWrite(finished) => self.send_result(recorder, finished),
                StepEvent::Answered(sent) => {
                    self.stats.totals.requests +=
                        u32::from(!matches!(sent.answer, RequestOutcome::NoTime));
                    match (sent.answer, sent.pending_step) {
                        (RequestOutcome::Answered(StepAnswer::Failed(error)), pending_step)
                            if error.failure() != Failure::Rejected =>
                        {
                            recorder.send(sent.request, pending_step, sent.budget, Some(error));
                        }
                        (
                            RequestOutcome::Answered(StepAnswer::Recorded(record)),
                            PendingStep {
                                then: AfterWrite::Record(result),
                                ..
                            },
                        ) if !recorder.steps.belong_to_another(&record.steps) => {
                            self.send_result(recorder, *result)
                        }
                        _ => {}
                    }
                }
            }
        }
    }

    /// Starts saving a step's result, or handles the store's answer to such a request. Returns the
    /// machine's next action as `Err` if the handler has to stop.
    fn step_event(
        &mut self,
        recorder: &mut Recorder<'e>,
        event: StepEvent<'e>,
    ) -> Result<(), Next> {
        match event {
            StepEvent::StepWrite(finished) => self.send_result(recorder, finished),
            StepEvent::Answered(sent) => match self.step_answered(recorder, *sent) {
                Next::Handle | Next::Wait => {}
                next => return Err(next),
            },
        }
        Ok(())
    }

    /// Starts the request that writes one entry into the record's `steps`. The entry is a step's
    /// result, or a note that has to be stored first, such as the name of a step.
    fn send_result(&self, recorder: &Recorder<'e>, finished: StepWrite) {
        let name = finished.pending_step.name.text.clone();
        let request = StepRequest {
            record_id: self.record.id.to_string(),
            origin: recorder.origin.clone(),
            token: self.record.token.clone(),
            outdated: recorder.steps.take_outdated_notes(&name),
            name,
            result: finished.result,
            needs_claim: finished.pending_step.names_a_step(),
            fingerprint: self.record.fingerprints.to_store.clone(),
        };
        let until = self.time.deadlines.commit_until(self.now());
        // A write that precedes the step's call has no result to lose, so it gets only as much time
        // as a claim.
        let until = match finished.pending_step.called() {
            Some(_) => until,
            None => within(self.engine.max_retry_time, self.now(), until),
        };
        let budget = RetryBudget::until(until, self.engine.clock.as_ref());
        recorder.send(request, finished.pending_step, budget, None);
    }

    /// Handles the answer to a request that saves a step's entry, and returns the machine's next
    /// action. If the entry is saved and the attempt still holds the key, the waiting step gets the
    /// stored value. A temporary failure is retried.
    fn step_answered(&mut self, recorder: &mut Recorder<'e>, sent: Sent<'e>) -> Next {
        let Sent {
            request,
            pending_step,
            budget,
            error,
            answer,
        } = sent;
        self.stats.totals.requests += u32::from(!matches!(answer, RequestOutcome::NoTime));
        let machine_reply = match answer {
            RequestOutcome::NoTime | RequestOutcome::NoAnswer => {
                return self.give_up(handler_errors::step_not_recorded(&pending_step, error));
            }
            // S13. Another client or event has saved steps under this key in the meantime. Neither
            // may get the other's results.
            RequestOutcome::Answered(StepAnswer::Recorded(record))
                if recorder.steps.belong_to_another(&record.steps) =>
            {
                return self.give_up(handler_errors::foreign_steps(&pending_step));
            }
            RequestOutcome::Answered(StepAnswer::Recorded(record)) => {
                self.findings.health.note(StoreHealth::Works);
                let is_held =
                    record.status == Status::InProgress && record.is_held_by(&self.record.token);
                let stored = record.steps.get(&request.name).cloned();
                let stored = stored.unwrap_or_else(|| request.result.clone());
                if stored != request.result {
                    self.stats.totals.repeated_calls += 1;
                    tracing::warn!(
                        step = %pending_step.name,
                        "another attempt has already saved a different result for this step, so \
                         the call was made twice. The handler continues with the result that was \
                         saved first. Check that the step sends the provider the same idempotency \
                         key in every attempt. More: docs/steps.md#when-a-call-is-repeated"
                    );
                }
                recorder.steps.resume(record.steps);
                match pending_step.then {
                    // The handler may be gone.
                    AfterWrite::Reply(reply) if is_held => drop(reply.send(stored)),
                    AfterWrite::Reply(_) => {}
                    AfterWrite::Record(result) => self.send_result(recorder, *result),
                }
                StepReply::Recorded { is_held }
            }
            RequestOutcome::Answered(StepAnswer::Refused(view)) => {
                self.findings.health.note(StoreHealth::Works);
                let classify = |record: &_| request.classify_refusal(record);
                StepReply::Refused(self.observe(view, classify))
            }
            RequestOutcome::Answered(StepAnswer::Failed(error)) => {
                let failure = error.failure();
                let next = self.machine.on_step(StepReply::Failed(failure));
                if next == Next::Wait {
                    recorder.send(request, pending_step, budget, Some(error));
                } else {
                    let error = handler_errors::step_not_recorded(&pending_step, Some(error));
                    self.findings.cause.keep(error);
                }
                return next;
            }
        };
        self.machine.on_step(machine_reply)
    }

    /// Loads the step results that earlier attempts have saved in this record, so that their calls
    /// are not repeated. Does nothing if this attempt has no steps.
    pub(super) fn resume_steps(&mut self, record: &Record) {
        if let Some(recorder) = &mut self.steps.recorder {
            recorder.resume(record);
        }
    }
}

/// Returns the most bytes that a result takes in a record. In DynamoDB's own types, each element,
/// list and map takes up to two more than in JSON.
fn most_stored_bytes(json: &str) -> usize {
    json.len() + 2 * json.matches([',', '[', '{']).count()
}
