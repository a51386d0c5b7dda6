//! `Claim::ByVersion`: a few attempts that write versions of one item, without a record.
//!
//! The machine is the crate's own. A write set is a guarded put of the item, and a counter for the
//! message's version. It may also have an ordinary condition, which can fail at any time.
//!
//! - Attempts with the same version are duplicates. They all exist from the start, and any of them
//!   may go first or stall for any time.
//! - A request that gets no answer stays in transit. It may land at any later time, even after its
//!   attempt has ended or crashed. If it never lands, it is lost.
//! - DynamoDB may recognize the client token of a request that it has applied, or may have
//!   forgotten the token. A plain write has no token, so it is the second case.

mod events;
mod mutation;
mod properties;
mod state;

use stateright::{Model, Property};

use self::events::Event;
use self::mutation::Mutation;
use self::properties::{ACKNOWLEDGED, AT_MOST_ONCE, HONEST, NOTHING_IN_ITS_PLACE};
use self::state::State;
use crate::search::{catches, holds, reaches};

/// The scope of a check.
#[derive(Clone, Copy, Debug)]
struct Versions {
    attempts: usize,
    /// The number of an attempt's requests that can be in transit at the same time.
    copies: u8,
    mutation: Option<Mutation>,
    checked: Checked,
}

/// The properties that are checked.
#[derive(Clone, Copy, Debug)]
enum Checked {
    Invariants,
    Only(&'static str),
    /// The situations that the model is for occur in it.
    Coverage,
}

impl Versions {
    fn of(attempts: usize) -> Self {
        Self {
            attempts,
            copies: 2,
            mutation: None,
            checked: Checked::Invariants,
        }
    }

    fn is(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }
}

impl Model for Versions {
    type State = State;
    type Action = Event;

    /// Only the order of versions matters. So the first attempt has version 1, and each further
    /// attempt has the same version as the attempt before it, or the next version.
    fn init_states(&self) -> Vec<State> {
        let mut lists = vec![vec![1]];
        for last in 0..self.attempts - 1 {
            let longer = |list: Vec<u8>| [0, 1].map(|up| [&list[..], &[list[last] + up]].concat());
            lists = lists.into_iter().flat_map(longer).collect();
        }
        lists.into_iter().map(State::initial).collect()
    }

    fn actions(&self, state: &State, events: &mut Vec<Event>) {
        for (by, attempt) in state.attempts.iter().enumerate() {
            let steps = self.steps(attempt).into_iter();
            events.extend(steps.map(|step| Event { by, step }));
        }
    }

    fn next_state(&self, state: &State, event: Event) -> Option<State> {
        Some(self.after(state, event))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut invariants = properties::invariants();
        match self.checked {
            Checked::Invariants => {}
            Checked::Only(only) => invariants.retain(|property| property.name == only),
            Checked::Coverage => return properties::situations(),
        }
        invariants
    }
}

fn breaks(property: &'static str, mutation: Mutation) {
    let wrong = Versions {
        mutation: Some(mutation),
        checked: Checked::Only(property),
        ..Versions::of(2)
    };
    catches(mutation, property, wrong);
}

#[test]
fn three_attempts() {
    let name = "by version, 3 attempts";
    let mut versions = Versions::of(3);
    holds(name, versions);
    versions.checked = Checked::Coverage;
    reaches(name, versions);
}

#[test]
fn a_guard_that_holds_again_applies_a_duplicate() {
    breaks(AT_MOST_ONCE, Mutation::GuardOnCheck);
    breaks(AT_MOST_ONCE, Mutation::GuardOnDelete);
    breaks(AT_MOST_ONCE, Mutation::GuardAcceptsSameVersion);
}

#[test]
fn an_alternative_is_applied_next_to_the_write_set() {
    breaks(NOTHING_IN_ITS_PLACE, Mutation::OrElse);
    breaks(NOTHING_IN_ITS_PLACE, Mutation::IfStale);
}

#[test]
fn a_misread_answer_leads_to_a_false_report() {
    breaks(ACKNOWLEDGED, Mutation::AnyConditionIsStale);
    breaks(HONEST, Mutation::UnknownIsThrottled);
    breaks(HONEST, Mutation::SilenceIsGivingUp);
}
