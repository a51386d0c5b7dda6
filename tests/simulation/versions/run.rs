//! The invocations of one seed, and the effect of each event.

use super::function::function;
use super::oracle;
use super::scene::{Break, Event, Shared, Versions, World};
use crate::queue::Delivery;
use crate::scheduler::{Actors, Ran, play};
use crate::task::{Step, Task, draw_poll};
use crate::world::{HOUR, MILLI, MINUTE, SECOND, lock};

/// The time after the last fault by which everything is done.
const PATIENCE: u64 = HOUR;

/// Runs a seed, and keeps its history if requested.
pub fn run(seed: u64, broken: Option<Break>, is_recorded: bool) -> Ran {
    let shared = World::shared(seed, is_recorded, |rng| Versions::by(rng, broken));
    plan(&mut lock(&shared));
    let simulation = Simulation {
        shared: shared.clone(),
        invocations: Vec::new(),
    };
    play(&shared, simulation)
}

fn plan(world: &mut World) {
    let setup = world.setup;
    world.note("seed", || format!("{setup:?}"));
    let kind = if setup.is_fifo { "FIFO" } else { "standard" };
    world.counts.add("queues", kind);
    for message in 0..world.queue.messages.len() {
        let arrives = world.queue.messages[message].arrives;
        world.at(arrives, Event::Arrive(message));
    }
    world.at(0, Event::Receive);
    world.at(setup.faults_end, Event::FaultsEnd);
}

struct Invocation {
    deliveries: Vec<Delivery>,
    task: Task<Vec<String>>,
}

struct Simulation {
    shared: Shared,
    /// The invocations by their numbers, until they end.
    invocations: Vec<Option<Invocation>>,
}

impl Actors<Versions> for Simulation {
    fn ready(&self) -> Vec<usize> {
        let is_ready = |at: &usize| {
            let invocation = self.invocations[*at].as_ref();
            invocation.is_some_and(|invocation| invocation.task.is_ready())
        };
        (0..self.invocations.len()).filter(is_ready).collect()
    }

    fn poll(&mut self, at: usize) {
        let Invocation { deliveries, task } = self.invocations[at].as_mut().unwrap();
        let (kind, what) = match task.poll() {
            Step::Goes => return,
            Step::Panics => {
                return lock(&self.shared).violate(|| "the function panicked".to_owned());
            }
            Step::Freezes(duration) => {
                task.is_frozen = true;
                lock(&self.shared).in_time(duration, Event::Thaw(at));
                ("interruptions", "freezes")
            }
            Step::Crashes => ("interruptions", "crashes"),
            Step::Responds(failures) => {
                delete_the_others(&mut lock(&self.shared), deliveries, &failures);
                ("invocations", "responds")
            }
        };
        self.invocations[at].take_if(|invocation| !invocation.task.is_frozen);
        let mut world = lock(&self.shared);
        world.counts.add(kind, what);
        world.note(&format!("invocation {at}"), || what.to_owned());
    }

    fn happens(&mut self, event: Event) {
        match event {
            Event::Land(landing) => landing.happens(&mut lock(&self.shared)),
            Event::Arrive(message) => {
                let mut world = lock(&self.shared);
                world.queue.send(message);
                let message = &world.queue.messages[message];
                let told = format!("{}: {:?}", message.id, message.body);
                world.note("producer", || told);
            }
            Event::Receive => self.receive(),
            Event::Thaw(at) => self.invocations[at].as_mut().unwrap().task.is_frozen = false,
            Event::FaultsEnd => lock(&self.shared).end_faults(),
        }
    }

    fn at_the_end(&self) {
        let mut world = lock(&self.shared);
        if let Some(at) = self.invocations.iter().position(Option::is_some) {
            world.violate(|| format!("invocation {at} waits forever"));
        }
        oracle::at_the_end(&mut world);
    }
}

impl Simulation {
    /// Starts an invocation if messages are visible, and comes back until the queue is empty.
    fn receive(&mut self) {
        let mut guard = lock(&self.shared);
        let world = &mut *guard;
        let (setup, now, has_faults) = (world.setup, world.now, !world.faults_ended);
        if world.queue.is_done() || now > setup.faults_end + PATIENCE {
            return;
        }
        let longest_pause = world.rng.pick(&[20 * MILLI, 5 * SECOND]);
        let pause = world.rng.between(MILLI, longest_pause);
        world.in_time(pause, Event::Receive);
        let hidden_for = match has_faults {
            true => world.rng.below(setup.visibility),
            false => setup.timeout + SECOND,
        };
        let (queue, rng) = (&mut world.scene.queue, &mut world.rng);
        let deliveries = queue.receive(now, setup.batch_size, now + hidden_for, rng, has_faults);
        if deliveries.is_empty() {
            return;
        }
        let mut draw = || (has_faults && rng.percent(setup.interruptions)).then(|| draw_poll(rng));
        let (crashes_at, freezes_at) = (draw(), draw());
        let freezes_at = freezes_at.map(|poll| (poll, rng.between(SECOND, 20 * MINUTE)));
        let work = function(self.shared.clone(), queue.batch(&deliveries));
        let number = deliveries.len() as u64;
        world.counts.add_many("invocations", "deliveries", number);
        world.note(&format!("invocation {}", self.invocations.len()), || {
            let ids: Vec<&str> = deliveries.iter().map(|one| one.id.as_str()).collect();
            format!("starts with {ids:?}")
        });
        let task = Task::new(work, crashes_at, freezes_at);
        self.invocations.push(Some(Invocation { deliveries, task }));
    }
}

/// Deletes the messages that a response does not name as failed, as Lambda does.
fn delete_the_others(world: &mut World, deliveries: &[Delivery], failures: &[String]) {
    for delivery in deliveries.iter().filter(|one| !failures.contains(&one.id)) {
        let (change, now) = (
            world.queue.messages[delivery.message].body.clone(),
            world.now,
        );
        oracle::acknowledged(world, &change);
        world.queue.delete(delivery, now);
    }
}
