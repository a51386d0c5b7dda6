//! Runs the checker on any model, and prints a path as the list of its events.

use std::fmt::Debug;
use std::hash::Hash;

use stateright::{Checker as _, HasDiscoveries, Model};

use crate::check::say;

/// A model that the checker can search, and whose paths can be printed.
pub(crate) trait Searched:
    Model<State: Clone + Debug + PartialEq + Hash + Send + Sync, Action: Clone + Debug + PartialEq>
    + Send
    + Sync
    + 'static
{
}

impl<M> Searched for M where
    M: Model<
            State: Clone + Debug + PartialEq + Hash + Send + Sync,
            Action: Clone + Debug + PartialEq,
        > + Send
        + Sync
        + 'static
{
}

/// Visits every state, and fails with a path to one that breaks a property.
pub(crate) fn holds(name: &str, model: impl Searched) {
    let checker = model.checker().finish_when(HasDiscoveries::AnyFailures);
    let checker = checker.spawn_bfs().join();
    if let Some((property, path)) = checker.discoveries().into_iter().next() {
        panic!("{name}: broken: {property}\n{:#?}", path.into_actions());
    }
    say(&format!(
        "model: {name}: holds in {} states, {} steps, depth {}",
        checker.unique_state_count(),
        checker.state_count(),
        checker.max_depth(),
    ));
}

/// Finds a state for each of the model's properties, which name situations that have to occur.
pub(crate) fn reaches(name: &str, model: impl Searched) {
    let checker = model.checker().spawn_bfs().join();
    checker.assert_properties();
    say(&format!(
        "model: {name}: all {} situations come up in {} states",
        checker.discoveries().len(),
        checker.unique_state_count(),
    ));
}

/// Finds the shortest path to a state that breaks the property, in a model that has this mistake.
/// The search stops there only if the model has no other property.
pub(crate) fn catches(mutation: impl Debug, property: &'static str, model: impl Searched) {
    match model.checker().spawn_bfs().join().discovery(property) {
        Some(path) => {
            let events = path.into_actions();
            say(&format!(
                "model: {mutation:?} is caught in {} steps by {property}",
                events.len()
            ));
            println!("{events:#?}");
        }
        None => panic!("{mutation:?} is not caught: {property}"),
    }
}
