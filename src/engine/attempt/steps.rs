//! Records the results of steps while the handler runs, and after it ended.

use futures_util::future::{Either, select};

use super::errors::{self, Cause};
use super::recorder::{Event, Recorder, Sent};
use super::{Driver, Work, Worked};
use crate::engine::calls::{Call, Window};
use crate::engine::deadlines::within;
use crate::engine::{CommittedWrites, StoreHealth};
use crate::message::steps::{Finished, StepEnd, StepName, Then, Waiter};
use crate::protocol::machine::{Next, StepReply};
use crate::protocol::record::{Record, Status};
use crate::protocol::request::StepRequest;
use crate::runtime::fairness::unconstrained;
use crate::runtime::panic;
use crate::store::{Failure, StepAnswer};
use crate::transaction::Prepared;

impl<'e> Driver<'e> {
    /// Runs the handler, and records the results of its steps. Returns what the handler gave, or what to do
    /// instead of going on with it; and the steps that were open at its end.
    pub(super) async fn work_with_steps(
        &mut self,
        mut work: Work<'_>,
        recorder: &mut Recorder<'e>,
    ) -> (Result<Option<Worked>, Next>, Vec<StepName>) {
        let mut worked = loop {
            let event = unconstrained(recorder.next(false));
            let next = select(event, self.keeper.around(&mut work));
            let event = match self.timer.limit(self.work_until, next).await {
                Some(Either::Left((event, _))) => event,
                Some(Either::Right((worked, _))) => break Ok(Some(worked)),
                None => break Ok(None),
            };
            if let Some(event) = event
                && let Err(next) = self.step_event(recorder, event)
            {
                break Err(next);
            }
        };
        // S4. A result that reaches a spawned task from now on has no part in what the handler decided.
        let open = self.keeper.end();
        let has_gone_on = matches!(worked, Ok(Some(Ok(_)))) || self.keeper.has_abandoned_step();
        let may_commit = matches!(worked, Ok(Some(Ok(Ok(_))))) && open.is_empty();
        panic::drop_contained(work, "the handler");
        // A call that has returned is recorded, even if its handler was dropped.
        while worked.is_ok()
            && let Some(event) = unconstrained(recorder.next(true)).await
        {
            if let Err(next) = self.step_event(recorder, event) {
                let unused = std::mem::replace(&mut worked, Err(next));
                panic::drop_contained(unused, "the handler's result");
            }
        }
        if has_gone_on || worked.is_ok() {
            let end = if has_gone_on {
                StepEnd::Open
            } else {
                StepEnd::CutOff
            };
            recorder
                .steps
                .note_ends(&open, end, may_commit, &self.token);
        }
        self.record_the_rest(recorder).await;
        if worked.is_err() {
            // What follows has the time of a commit.
            let until = self.times.commit_until(self.now());
            self.open_window(until);
        }
        (worked, open)
    }

    /// Returns whether the results stay in the record that this write set completes (S6).
    pub(super) fn keeps_steps(&self, prepared: &Prepared) -> bool {
        self.keeper.steps().is_some_and(|steps| {
            let result_bytes = || prepared.data.as_deref().map_or(0, most_stored_bytes);
            prepared.is_parked || (steps.have_results() && steps.leave_room_for(result_bytes()))
        })
    }

    /// Warns before a commit that takes no account of a call. After a crash, its duplicates would not tell.
    pub(super) fn announce_unaccounted_calls(&self) {
        let writes = self.write_sets.current();
        if writes == CommittedWrites::First {
            if self.keeper.calls_others() {
                self.announce_failed_calls();
            }
            if self.recorder.is_some() {
                self.announce_earlier_calls();
            }
            if self.keeper.run_failure().is_some() && !self.is_parking {
                tracing::warn!(
                    "the work is being completed although a `run` in it has failed or was dropped; that `run` or a step of it may \
                     have taken effect, now or before"
                );
            }
        }
        if self.recorder.is_some()
            && !self.is_parking
            && let unsettled @ [_, ..] = &*self.keeper.unsettled()
        {
            tracing::warn!(
                "the work is being completed without a result of {}, whose call an earlier attempt has begun; check \
                 at the provider whether it has to be undone",
                StepName::list(unsettled)
            );
        }
        let may_hide_a_call = writes == CommittedWrites::Nothing
            && (self.keeper.calls_others() || self.keeper.has_run_with_effect());
        if may_hide_a_call
            || self.write_sets.is_guessed()
            || !self.unaccounted_steps(writes).is_empty()
        {
            tracing::warn!(
                "the work is about to be completed as stale, or without the result of a step. If it is a duplicate \
                 from now on, look at the record's steps and at the provider for a call that is not booked"
            );
        }
    }

    fn unaccounted_steps(&self, writes: CommittedWrites) -> Vec<StepName> {
        match writes {
            CommittedWrites::Nothing => self.keeper.done(),
            CommittedWrites::First | CommittedWrites::Alternative(_) => self.keeper.skipped(),
        }
    }

    /// Logs the calls that the committed writes take no account of.
    pub(super) fn log_unaccounted_calls(&self, writes: CommittedWrites) {
        let has_steps = self.recorder.is_some();
        if has_steps {
            self.log_unaccounted_steps(writes);
        }
        let has_unrecorded_call = match has_steps {
            true => self.keeper.has_taken_key(),
            false => self.keeper.calls_others(),
        };
        let is_stale = writes == CommittedWrites::Nothing;
        if self.write_sets.is_guessed() && is_stale {
            tracing::error!(
                "a version guard failed after a call, and nothing records that call: the last `or_else` has failed its \
                 own condition, or would have changed an existing item or a counter; say with `if_stale` what an outdated message commits, and use no guard in that"
            );
        } else if self.write_sets.is_guessed() {
            tracing::warn!(
                "a version guard failed after a call, and the last `or_else` was committed. Unless that records the \
                 call, it may have to be undone; say with `if_stale` what an outdated message commits, and use no guard in that"
            );
        } else if has_steps && self.write_sets.has_dropped_alternative() {
            tracing::warn!(
                "the work is stale, and its `or_else` was not tried. If a call in a `run`, around one or in an earlier \
                 attempt has to be undone, record it with `if_stale`"
            );
        } else if is_stale && (has_unrecorded_call || self.keeper.has_run_with_effect()) {
            tracing::warn!(
                "the work is stale and has written nothing, but a `run` or a call of its handler may have taken effect; check \
                 whether it has to be undone, and record such calls with `if_stale`"
            );
        }
    }

    fn announce_failed_calls(&self) {
        let undecided = self.keeper.undecided();
        if !undecided.is_empty() {
            tracing::warn!(
                "the work is being completed although the call of {} has failed; it may have taken effect all the same",
                StepName::list(&undecided)
            );
        } else if let (failed @ [_, ..], done @ [_, ..]) =
            (&*self.keeper.failed(), &*self.keeper.done())
        {
            tracing::warn!(
                "the work is being completed after the call of {} has failed, and {} has taken effect; if the handler has \
                 discarded that result, as `try_join!` does, the call may have to be undone",
                StepName::list(failed),
                StepName::list(done)
            );
        }
    }

    fn log_unaccounted_steps(&self, writes: CommittedWrites) {
        let steps = self.unaccounted_steps(writes);
        if !steps.is_empty() {
            tracing::error!(
                "the work is completed without the result of {}, and that call may have to be undone; \
                 look for the result in the record's steps, unless a large result has displaced them, and after a \
                 redrive in those of the parked record",
                StepName::list(&steps)
            );
        }
    }

    fn announce_earlier_calls(&self) {
        if self.keeper.calls_others() && self.keeper.is_begun_anew() {
            tracing::warn!(
                "the work is being completed under a key that another payload or an expired record had before. If that \
                 one has made calls, they had the same downstream keys, and the provider may have answered with \
                 them. Compare the amounts at the provider"
            );
        } else if let Some(step) = self.keeper.unasked() {
            tracing::warn!(
                "the work is being completed without {step}, which was never awaited; if an earlier attempt failed in its \
                 call, check at the provider whether the call has to be undone"
            );
        } else if self.keeper.follows_another() && !self.keeper.calls_others() {
            tracing::warn!(
                "the work is being completed without any step, after an earlier attempt that may have begun one; if that \
                 one failed in a call, check at the provider whether the call has to be undone"
            );
        }
    }

    /// Records the results that are left once the attempt has failed: they are facts for the next one.
    async fn record_the_rest(&mut self, recorder: &mut Recorder<'e>) {
        while let Some(event) = unconstrained(recorder.next(true)).await {
            match event {
                Event::Finished(finished) => self.send_result(recorder, finished),
                Event::Answered(sent) => {
                    self.requests += u32::from(!matches!(sent.answer, Call::NoTime));
                    match (sent.answer, sent.waiter) {
                        (Call::Answered(StepAnswer::Failed(error)), waiter)
                            if error.failure() != Failure::Rejected =>
                        {
                            recorder.send(sent.request, waiter, sent.window, Some(error));
                        }
                        (
                            Call::Answered(StepAnswer::Recorded(record)),
                            Waiter {
                                then: Then::Record(result),
                                ..
                            },
                        ) if !recorder.steps.are_of_another(&record.steps) => {
                            self.send_result(recorder, *result)
                        }
                        _ => {}
                    }
                }
            }
        }
    }

    /// Returns what to do instead of going on with the handler, if it can't go on.
    fn step_event(&mut self, recorder: &mut Recorder<'e>, event: Event<'e>) -> Result<(), Next> {
        match event {
            Event::Finished(finished) => self.send_result(recorder, finished),
            Event::Answered(sent) => match self.step_answered(recorder, *sent) {
                Next::Handle | Next::Wait => {}
                next => return Err(next),
            },
        }
        Ok(())
    }

    fn send_result(&self, recorder: &Recorder<'e>, finished: Finished) {
        let request = StepRequest {
            record_id: self.record_id.to_string(),
            origin: recorder.origin.clone(),
            token: self.token.clone(),
            name: finished.waiter.name.text.clone(),
            result: finished.result,
            labels: match finished.waiter.called() {
                Some(_) => recorder.steps.labels_of_running(&self.token),
                None => Vec::new(),
            },
            fingerprint: self.fingerprints.own.clone(),
        };
        let until = self.times.commit_until(self.now());
        // Before a call nothing is at stake, as at a claim.
        let until = match finished.waiter.called() {
            Some(_) => until,
            None => within(self.engine.max_retry_time, self.now(), until),
        };
        let window = Window::until(until, self.engine.clock.as_ref());
        recorder.send(request, finished.waiter, window, None);
    }

    fn step_answered(&mut self, recorder: &mut Recorder<'e>, sent: Sent<'e>) -> Next {
        let Sent {
            request,
            waiter,
            window,
            error,
            answer,
        } = sent;
        self.requests += u32::from(!matches!(answer, Call::NoTime));
        let machine_reply = match answer {
            Call::NoTime | Call::NoAnswer => {
                let error = errors::step_not_recorded(&waiter, error);
                self.cause = Some(Cause::Known(error));
                return self.machine.give_up();
            }
            // S3. Neither owner may get the other's results.
            Call::Answered(StepAnswer::Recorded(record))
                if recorder.steps.are_of_another(&record.steps) =>
            {
                self.cause = Some(Cause::Known(errors::steps_of_another_owner(&waiter)));
                return self.machine.give_up();
            }
            Call::Answered(StepAnswer::Recorded(record)) => {
                self.health.note(StoreHealth::Works);
                let is_held = record.status == Status::InProgress && record.is_held_by(&self.token);
                let stored = record.steps.get(&request.name).cloned();
                let stored = stored.unwrap_or_else(|| request.result.clone());
                if stored != request.result {
                    self.repeated_calls += 1;
                    tracing::warn!(
                        step = %waiter.name,
                        "another attempt has recorded this step before; its result counts, and the call \
                         was made twice"
                    );
                }
                recorder.steps.resume(record.steps);
                match waiter.then {
                    // The handler may be gone.
                    Then::Reply(reply) if is_held => drop(reply.send(stored)),
                    Then::Reply(_) => {}
                    Then::Record(result) => self.send_result(recorder, *result),
                }
                StepReply::Recorded { is_held }
            }
            Call::Answered(StepAnswer::Refused(view)) => {
                self.health.note(StoreHealth::Works);
                let refusal_of = |record: &_| request.classify_refusal(record);
                StepReply::Refused(self.show(view, refusal_of))
            }
            Call::Answered(StepAnswer::Failed(error)) => {
                let failure = error.failure();
                let next = self.machine.on_step(StepReply::Failed(failure));
                if next == Next::Wait {
                    recorder.send(request, waiter, window, Some(error));
                } else {
                    let error = errors::step_not_recorded(&waiter, Some(error));
                    self.cause = Some(Cause::Known(error));
                }
                return next;
            }
        };
        self.machine.on_step(machine_reply)
    }

    /// Continues with the steps of this record, if the attempt has steps.
    pub(super) fn resume_steps(&mut self, record: &Record) {
        if let Some(recorder) = &mut self.recorder {
            recorder.resume(record);
        }
    }
}

/// Returns the most bytes that a result takes in a record. In DynamoDB's own types, each element, list and map
/// takes up to two more than in JSON.
fn most_stored_bytes(json: &str) -> usize {
    json.len() + 2 * json.matches([',', '[', '{']).count()
}
