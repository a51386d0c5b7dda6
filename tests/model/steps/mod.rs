//! Steps: one key, whose attempts make calls to others and keep the results in the record.
//!
//! A model of its own, because steps would multiply the states of the other one. The machine and the
//! conditions are the code's own here too. A call is one event: its effect in the world, and a result that is
//! on its way to the record. Retention can end, and attempts without steps can meet the key.

mod arrive;
mod code;
mod large;
mod mutation;
mod owners;
mod properties;
mod state;
mod strict;

use stateright::{Model, Property};

use self::arrive::Event;
use self::code::Code;
use self::mutation::Mutation;
use self::state::{Kind, Owner, Payload, Request, State};
use crate::search::{catches, holds};
use lambda_idempotency::internal::machine::Phase;

/// The scope of a check.
#[derive(Clone, Debug)]
struct Steps {
    attempts: u8,
    /// The number of steps that a handler makes.
    steps: u8,
    /// The two steps are two providers, of which a handler may choose either one, or none.
    has_providers: bool,
    kinds: Vec<Kind>,
    payloads: Vec<Payload>,
    owners: Vec<Owner>,
    /// The number of times that any request is sent again, in total.
    again: u8,
    expires: bool,
    /// Whether an attempt may crash, give up or fail. Otherwise it can only stall.
    attempts_fail: bool,
    /// The user has asked for fingerprints.
    fingerprints: bool,
    mutation: Option<Mutation>,
    only: Option<&'static str>,
    code: Code,
}

impl Steps {
    fn of(attempts: u8, steps: u8) -> Self {
        Self {
            attempts,
            steps,
            has_providers: false,
            kinds: vec![Kind::WithSteps],
            payloads: vec![Payload::Original],
            owners: vec![Owner::First],
            again: 1,
            expires: false,
            attempts_fail: true,
            fingerprints: true,
            mutation: None,
            only: None,
            code: Code::asked(None, true),
        }
    }

    fn mutated(mut self, mutation: Mutation) -> Self {
        self.mutation = Some(mutation);
        self.code = Code::asked(Some(mutation), self.fingerprints);
        self
    }

    fn is(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }
}

impl Model for Steps {
    type State = State;
    type Action = Event;

    fn init_states(&self) -> Vec<State> {
        vec![State::initial(self.again)]
    }

    fn actions(&self, state: &State, events: &mut Vec<Event>) {
        if state.begun < self.attempts {
            for kind in &self.kinds {
                // Which payload or owner is which makes no difference before the first delivery.
                let most = if state.begun == 0 { 1 } else { usize::MAX };
                for payload in self.payloads.iter().take(most) {
                    let owners = self.owners.iter().take(most);
                    events.extend(owners.map(|owner| Event::Deliver(*kind, *payload, *owner)));
                }
            }
        }
        if state.record.is_held_by_anyone() && !state.record.lease_ended {
            events.push(Event::LeaseEnds);
        }
        // A record never ends before its claim does.
        let has_no_lease = state.record.lease_ended || !state.record.is_held_by_anyone();
        if self.expires && state.record.exists() && has_no_lease && !state.record.is_expired {
            events.push(Event::Expires);
        }
        for by in 0..state.begun {
            let attempt = state.attempt(by);
            for request in Request::all(self.steps) {
                if attempt.copies(request) > 0 {
                    events.push(Event::Arrives(by, request, true));
                    if attempt.awaits(request) {
                        events.push(Event::Arrives(by, request, false));
                    }
                }
                if attempt.awaits(request) && state.again_left > 0 {
                    events.push(Event::SendsAgain(by, request));
                }
            }
            if !attempt.runs {
                continue;
            }
            events.push(Event::Crashes(by));
            match attempt.machine.phase() {
                Phase::Reading(_) => events.extend([Event::Reads(by), Event::GivesUp(by)]),
                Phase::Handling => self.handler(by, state, events),
                Phase::Ended => {}
                _ => events.push(Event::GivesUp(by)),
            }
        }
        if !self.attempts_fail {
            use Event::{Crashes, GivesUp, HandlerFails};
            events.retain(|event| !matches!(event, Crashes(_) | GivesUp(_) | HandlerFails(_)));
        }
    }

    fn next_state(&self, state: &State, event: Event) -> Option<State> {
        let after = self.after(state, event);
        (after != *state).then_some(after)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = properties::all();
        if let Some(only) = self.only {
            all.retain(|property| property.name == only);
        }
        all
    }
}

impl Steps {
    /// Adds what the handler can do: the next step, whose name is written before its call, or its end.
    fn handler(&self, by: u8, state: &State, events: &mut Vec<Event>) {
        let attempt = state.attempt(by);
        events.push(Event::HandlerFails(by));
        if self.has_providers {
            return self.choosing_handler(by, attempt, events);
        }
        // After it has left a step, only its end matters.
        let goes_on = attempt.kind == Kind::WithSteps && !attempt.is_left.contains(&true);
        let next = (0..self.steps).find(|step| attempt.values[usize::from(*step)].is_none());
        // The engine records a result before it decides about the handler's end.
        match (
            next.filter(|_| goes_on),
            attempt.is_recording.contains(&true),
        ) {
            (Some(_), false) if attempt.is_naming => {}
            (Some(step), false)
                if attempt.chosen.is_none() && !attempt.is_named(usize::from(step)) =>
            {
                events.push(Event::Chooses(by, step))
            }
            (Some(step), false) => events.extend([Event::Calls(by, step), Event::Leaves(by, step)]),
            (Some(step), true) => events.push(Event::Leaves(by, step)),
            (None, false) => events.push(Event::HandlerSucceeds(by)),
            (None, true) => {}
        }
    }
}

/// Finds the shortest path to a state in which this mistake breaks the property.
fn breaks(property: &'static str, mut steps: Steps, mutation: Mutation) {
    steps = steps.mutated(mutation);
    steps.only = Some(property);
    catches(mutation, property, steps);
}

/// Leaves out the faults that a mistake does not need. With them, the search for a long path of three
/// attempts can take more than 20 GB.
fn only_stalling(steps: Steps) -> Steps {
    Steps {
        again: 0,
        attempts_fail: false,
        ..steps
    }
}

fn mixed(attempts: u8) -> Steps {
    let mut steps = Steps::of(attempts, 1);
    steps.kinds = vec![Kind::WithSteps, Kind::Plain];
    steps
}

fn two_payloads(attempts: u8) -> Steps {
    let mut steps = Steps::of(attempts, 1);
    steps.payloads = vec![Payload::Original, Payload::Other];
    steps
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn two_attempts_with_two_steps() {
    holds("steps, 2 attempts, 2 steps", Steps::of(2, 2));
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn attempts_without_steps_meet_the_key() {
    holds("steps, 2 attempts, some without steps", mixed(2));
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn retention_ends() {
    let mut steps = two_payloads(2);
    steps.expires = true;
    holds("steps, 2 attempts, retention ends", steps);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn a_finished_step_is_never_called_again() {
    use properties::NEVER_AGAIN;
    breaks(NEVER_AGAIN, Steps::of(2, 1), Mutation::ReleaseDeletes);
    breaks(
        NEVER_AGAIN,
        Steps::of(3, 1),
        Mutation::ReleaseDeletesUnlessKnown,
    );
    breaks(NEVER_AGAIN, Steps::of(2, 1), Mutation::ClaimDropsSteps);
    breaks(
        NEVER_AGAIN,
        only_stalling(mixed(3)),
        Mutation::PlainClaimIgnoresSteps,
    );
    breaks(NEVER_AGAIN, Steps::of(2, 2), Mutation::RecordingReplacesAll);
    breaks(properties::KEPT, Steps::of(2, 1), Mutation::StepNeedsToken);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn another_payload_in_between_drops_no_finished_step() {
    let steps = only_stalling(two_payloads(3));
    breaks(
        properties::NEVER_AGAIN,
        steps,
        Mutation::OtherPayloadDropsSteps,
    );
}

#[test]
fn nothing_is_recorded_after_the_completion() {
    breaks(
        properties::FENCED,
        Steps::of(2, 1),
        Mutation::StepWithoutStatus,
    );
}

#[test]
fn every_attempt_continues_with_the_stored_result() {
    use properties::ONE_RESULT;
    breaks(ONE_RESULT, Steps::of(2, 1), Mutation::LastRecordingWins);
    breaks(ONE_RESULT, Steps::of(2, 1), Mutation::ContinuesWithItsOwn);
}

#[test]
fn no_result_crosses_lives_or_payloads() {
    use properties::SAME_LIFE;
    let mut expires = Steps::of(2, 1);
    expires.expires = true;
    breaks(SAME_LIFE, expires.clone(), Mutation::StepWithoutOrigin);
    breaks(SAME_LIFE, expires, Mutation::OneOriginPerAttempt);
    breaks(
        SAME_LIFE,
        two_payloads(2),
        Mutation::ContinuesAnotherPayload,
    );
}

#[test]
fn nothing_is_committed_after_an_open_step() {
    use properties::NO_OPEN_STEP;
    breaks(NO_OPEN_STEP, Steps::of(1, 1), Mutation::CommitsWithOpenStep);
    breaks(NO_OPEN_STEP, Steps::of(1, 1), Mutation::RecordedIsEnough);
    breaks(NO_OPEN_STEP, Steps::of(2, 1), Mutation::StoredIsEnough);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn results_belong_to_their_payload_without_fingerprints() {
    use properties::{ONLY_RESULTS_REFUSE, SAME_LIFE};
    let mut steps = two_payloads(2);
    steps.fingerprints = false;
    steps.code = Code::asked(None, false);
    holds(
        "steps, 2 attempts, two payloads, no fingerprints",
        steps.clone(),
    );
    breaks(SAME_LIFE, steps.clone(), Mutation::NoFingerprintForSteps);
    breaks(ONLY_RESULTS_REFUSE, steps, Mutation::DuplicateIsMismatch);
}

#[test]
fn a_released_attempt_can_not_commit_any_more() {
    use properties::HONEST;
    breaks(HONEST, Steps::of(1, 1), Mutation::ReleaseKeepsToken);
}
