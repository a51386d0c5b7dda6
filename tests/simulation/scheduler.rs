//! One seed from its first event to its last. Time moves only when no task is ready.

use crate::counts::Counts;
use crate::world::{Due, Scene, Shared, lock};

/// The result of a seed.
pub struct Ran {
    pub counts: Counts,
    pub violation: Option<String>,
    pub history: Vec<String>,
}

/// The tasks of a simulation, and its reactions to events.
pub trait Actors<S: Scene> {
    /// Returns the positions of the tasks that can be polled.
    fn ready(&self) -> Vec<usize>;

    fn poll(&mut self, at: usize);

    fn happens(&mut self, event: S::Event);

    /// Checks the world after its last event.
    fn at_the_end(&self);
}

/// Runs until no event is left, or to the first violation.
pub fn play<S: Scene>(shared: &Shared<S>, mut actors: impl Actors<S>) -> Ran {
    if (0..S::MOST_STEPS).all(|_| step(shared, &mut actors)) {
        lock(shared).violate(|| "it does not come to an end".to_owned());
    }
    // The destructors of tasks look at the world.
    drop(actors);
    let mut world = lock(shared);
    Ran {
        counts: world.counts.clone(),
        violation: world.violation.take(),
        history: world.take_history(),
    }
}

/// Polls one task or lets one event happen. Returns whether the seed continues.
fn step<S: Scene>(shared: &Shared<S>, actors: &mut impl Actors<S>) -> bool {
    let ready = actors.ready();
    if ready.is_empty() {
        let next = lock(shared).next();
        match next {
            Some(Due::Wake(waker)) => waker.wake(),
            Some(Due::Reply(slot, answer)) => slot.fill(*answer),
            Some(Due::Scene(event)) => actors.happens(event),
            None => {
                actors.at_the_end();
                return false;
            }
        }
    } else {
        let at = lock(shared).rng.pick(&ready);
        actors.poll(at);
    }
    lock(shared).violation.is_none()
}
