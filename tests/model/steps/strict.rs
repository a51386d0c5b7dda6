//! Strict steps (S7 to S10), against the worst handler: it may call either of two providers in any attempt, fall back to
//! the other one after an error, and commit at any time, with or without a result.

use super::arrive::Event;
use super::mutation::Mutation;
use super::properties::{BOOKED, BOUND, ONE_PROVIDER};
use super::state::{Attempt, Payload, Request, STEPS, State};
use super::{Steps, breaks, holds};

impl Steps {
    /// Adds what a handler with two providers can do, as far as the rules let it.
    pub(super) fn choosing_handler(&self, by: u8, attempt: &Attempt, events: &mut Vec<Event>) {
        if attempt.is_naming || attempt.is_recording.contains(&true) {
            return;
        }
        if let Some(step) = attempt.chosen {
            events.push(Event::Calls(by, step));
            if attempt.known[usize::from(step)].is_none() {
                events.push(Event::CallFails(by, step));
            }
            return;
        }
        events.push(Event::HandlerSucceeds(by));
        if attempt.values.iter().all(Option::is_none) {
            let steps = (0..self.steps).filter(|step| self.may_begin(attempt, usize::from(*step)));
            events.extend(steps.map(|step| Event::Chooses(by, step)));
        }
    }

    fn may_begin(&self, attempt: &Attempt, step: usize) -> bool {
        let other = 1 - step;

        let follows_an_error = attempt.has_failed[other] && !attempt.has_failed[step];
        let skips_a_named_step =
            !attempt.is_named(step) && attempt.is_named(other) && !attempt.has_failed[other];
        (!follows_an_error || self.is(Mutation::CallsAfterError))
            && (!skips_a_named_step || self.is(Mutation::CallsBeforeReplay))
    }

    pub(super) fn chooses(&self, state: &mut State, by: u8, step: u8) {
        let (attempt, at) = (state.attempt_mut(by), usize::from(step));
        attempt.chosen = Some(step);
        let has_name = attempt.is_named(at) || attempt.has_failed[at];
        if !has_name && !self.is(Mutation::CallsWithoutName) {
            attempt.is_naming = true;
            attempt.send(Request::Name(step));
        }
    }

    pub(super) fn call_fails(&self, state: &mut State, by: u8, step: u8) {
        self.judge_strict_call(state, by, step);
        let attempt = state.attempt_mut(by);
        attempt.chosen = None;
        attempt.has_failed[usize::from(step)] = true;
    }

    /// Returns whether a step keeps this attempt from committing. A step that the handler has left is open instead (S4).
    pub(super) fn lacks_a_result(&self, attempt: &Attempt) -> bool {
        let mut without_result =
            (0..STEPS).filter(|step| attempt.values[*step].is_none() && !attempt.is_left[*step]);
        without_result.any(|step| match attempt.has_failed[step] {
            true => !self.is(Mutation::CommitsAfterError),
            false => attempt.is_named(step) && !self.is(Mutation::CommitsWithoutNamedStep),
        })
    }

    pub(super) fn judge_strict_call(&self, state: &mut State, by: u8, step: u8) {
        if !self.has_providers || !has_guarantees(state) {
            return;
        }
        let (payload, at) = (state.attempt(by).payload, usize::from(step));
        state.broken.second_provider |= state.called[1 - at].is_some();
        state.broken.call_of_another_payload |= *state.called[at].get_or_insert(payload) != payload;
    }
}

pub(super) fn judge_strict_commit(state: &mut State, by: u8) {
    let values = state.attempt(by).values;
    let is_unbooked = |step: usize| state.called[step].is_some() && values[step].is_none();
    state.broken.unbooked_call |= has_guarantees(state) && (0..STEPS).any(is_unbooked);
}

/// Returns whether no late copy of a claim has given an attempt the key again.
fn has_guarantees(state: &State) -> bool {
    let mut attempts = (0..state.begun).map(|by| state.attempt(by));
    attempts.all(|attempt| !attempt.claimed_late)
}

fn providers(attempts: u8, again: u8) -> Steps {
    Steps {
        has_providers: true,
        again,
        ..Steps::of(attempts, 2)
    }
}

fn with_two_payloads(steps: Steps) -> Steps {
    Steps {
        payloads: vec![Payload::Original, Payload::Other],
        ..steps
    }
}

#[test]
fn strict_attempts_call_one_provider_and_book_its_result() {
    holds(
        "strict steps, 2 attempts, two payloads",
        with_two_payloads(providers(2, 0)),
    );
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn strict_steps_hold_if_a_request_is_sent_again() {
    holds("strict steps, 2 attempts, a request twice", providers(2, 1));
}

#[test]
fn each_rule_of_strict_steps_is_needed() {
    breaks(
        BOUND,
        with_two_payloads(providers(2, 0)),
        Mutation::CallsWithoutName,
    );
    for (property, mutation) in [
        (ONE_PROVIDER, Mutation::CallsWithoutName),
        (ONE_PROVIDER, Mutation::CallsAfterError),
        (BOOKED, Mutation::CommitsAfterError),
        (ONE_PROVIDER, Mutation::CallsBeforeReplay),
        (BOOKED, Mutation::CommitsWithoutNamedStep),
    ] {
        breaks(property, providers(2, 0), mutation);
    }
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn a_late_name_of_an_overtaken_attempt_would_let_two_providers_be_called() {
    breaks(ONE_PROVIDER, providers(3, 0), Mutation::NameNeedsNoToken);
}
