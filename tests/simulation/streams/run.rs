//! The invocations of one seed, and the effect of each event.

use serde_json::Value;

use super::invocation::Invocation;
use super::scene::{Event, Shared, Streams, World};
use super::setup::Break;
use super::{mapping, oracle};
use crate::scheduler::{Actors, Ran, play};
use crate::task::Step;
use crate::world::{HOUR, MILLI, SECOND, lock};

/// The time after the last fault by which everything is done or too old.
const PATIENCE: u64 = 25 * HOUR;

/// Runs a seed, and keeps its history if requested.
pub fn run(seed: u64, broken: Option<Break>, is_recorded: bool) -> Ran {
    let shared = World::shared(seed, is_recorded, |rng| Streams::by(rng, broken));
    mapping::prepare(&mut lock(&shared));
    let simulation = Simulation {
        shared: shared.clone(),
        invocations: Vec::new(),
        started: 0,
    };
    play(&shared, simulation)
}

struct Simulation {
    shared: Shared,
    invocations: Vec<Invocation>,
    started: u64,
}

impl Actors<Streams> for Simulation {
    fn ready(&self) -> Vec<usize> {
        let positions = 0..self.invocations.len();
        positions
            .filter(|at| self.invocations[*at].task.is_ready())
            .collect()
    }

    fn poll(&mut self, at: usize) {
        let invocation = &mut self.invocations[at];
        let number = invocation.number;
        match invocation.task.poll() {
            Step::Goes => {}
            Step::Freezes(duration) => {
                invocation.task.is_frozen = true;
                let mut world = lock(&self.shared);
                world.counts.add("interruptions", "freezes");
                world.note(&format!("invocation {number}"), || "freezes".to_owned());
                world.in_time(duration, Event::Thaw(number));
            }
            Step::Panics => lock(&self.shared).violate(|| "the library panicked".to_owned()),
            Step::Crashes => self.ends(at, "crashes", None),
            Step::Responds(Some(response)) => self.ends(at, "responds", Some(&response)),
            Step::Responds(None) => self.ends(at, "fails", None),
        }
    }

    fn happens(&mut self, event: Event) {
        match event {
            Event::Land(landing) => landing.happens(&mut lock(&self.shared)),
            Event::Write => mapping::write(&mut lock(&self.shared)),
            Event::Poll => self.look(),
            Event::TakeOver => mapping::take_over(&mut lock(&self.shared)),
            Event::Reshard => mapping::reshard(&mut lock(&self.shared)),
            Event::Thaw(number) => {
                let mut invocations = self.invocations.iter_mut();
                if let Some(frozen) = invocations.find(|invocation| invocation.number == number) {
                    frozen.task.is_frozen = false;
                }
            }
            Event::Kill(number) => {
                let mut invocations = self.invocations.iter();
                if let Some(at) = invocations.position(|invocation| invocation.number == number) {
                    self.ends(at, "is out of time", None);
                }
            }
            Event::FaultsEnd => lock(&self.shared).end_faults(),
        }
    }

    fn at_the_end(&self) {
        oracle::at_the_end(&mut lock(&self.shared));
    }
}

impl Simulation {
    /// Starts a batch of each shard that has one, and comes back if records are left.
    fn look(&mut self) {
        lock(&self.shared).poll = None;
        loop {
            let mut world = lock(&self.shared);
            let Some(batch) = world.stream.next_batch() else {
                break;
            };
            self.started += 1;
            let number = self.started;
            world.counts.add("mapping", "batches");
            oracle::delivered(&mut world, number, batch.event());
            let records = oracle::records(batch.event()).len() as u64;
            world.counts.add_many("mapping", "deliveries", records);
            world.note("mapping", || {
                let shard = batch.shard();
                format!("invocation {number} gets {records} records of shard {shard}")
            });
            // A frozen environment is not always ended.
            let is_ended = world.faults_ended || world.rng.percent(50);
            let after = if is_ended { MILLI } else { HOUR };
            let timeout = world.setup.timeout;
            world.in_time(timeout + after, Event::Kill(number));
            drop(world);
            let invocation = Invocation::start(&self.shared, number, batch);
            self.invocations.push(invocation);
        }
        let mut world = lock(&self.shared);
        let is_late = world.now > world.setup.faults_end + PATIENCE;
        let is_over = world.faults_ended && world.stream.is_empty();
        if !is_late && !is_over {
            let pause = world.rng.between(SECOND / 5, 5 * SECOND);
            world.poll_in(pause);
        }
    }

    fn ends(&mut self, at: usize, how: &'static str, response: Option<&Value>) {
        // Its destructors look at the world.
        let Invocation { number, batch, .. } = self.invocations.remove(at);
        let mut world = lock(&self.shared);
        world.counts.add("interruptions", how);
        world.note(&format!("invocation {number}"), || match response {
            Some(response) => format!("{how}: {response}"),
            None => how.to_owned(),
        });
        let goes_on = world.stream.finish(&batch, response);
        let pause = mapping::pause(&mut world, goes_on);
        world.poll_in(pause);
    }
}
