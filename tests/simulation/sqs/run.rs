//! The invocations of one seed, and the effect of each event.

use super::conduct::{self, Sender};
use super::history::worker as named;
use super::invocation::Invocation;
use super::order::text;
use super::scene::{Event, Shared, Sqs, World};
use super::{carts, evidence, oracle, profiles, provider, quota};
use crate::scheduler::{Actors, Ran, play};
use crate::task::Step;
use crate::world::{HOUR, MILLI, MINUTE, SECOND, lock};

/// The time after the last fault by which everything is done.
const PATIENCE: u64 = 6 * HOUR;

/// Runs a seed, and keeps its history if requested.
pub fn run(seed: u64, is_recorded: bool) -> Ran {
    let shared = World::shared(seed, is_recorded, Sqs::by);
    let workers = lock(&shared).setup.workers;
    let mut simulation = Simulation {
        invocations: (0..workers).map(|_| None).collect(),
        shared: shared.clone(),
        started: 0,
    };
    simulation.prepare();
    play(&shared, simulation)
}

struct Simulation {
    shared: Shared,
    /// By worker.
    invocations: Vec<Option<Invocation>>,
    started: u64,
}

impl Actors<Sqs> for Simulation {
    fn ready(&self) -> Vec<usize> {
        let workers = self.invocations.iter().flatten();
        let ready = workers.filter(|invocation| invocation.task.is_ready());
        ready.map(|ready| ready.from.worker).collect()
    }

    fn poll(&mut self, worker: usize) {
        let Some(invocation) = &mut self.invocations[worker] else {
            return;
        };
        match invocation.poll(&self.shared) {
            Step::Goes => {}
            Step::Freezes(duration) => {
                invocation.task.is_frozen = true;
                invocation.was_stalled = true;
                let mut world = lock(&self.shared);
                let until = world.now + duration;
                conduct::stalled(&mut world, invocation.from.invocation);
                evidence::stalled(&mut world, invocation.from.invocation);
                world.counts.add("interruptions", "stands still");
                world.note(&named(worker), || {
                    format!("stands still until {}", until / SECOND)
                });
                world.at(until, Event::Thaw(worker));
            }
            Step::Crashes => self.ends(worker, "is canceled"),
            Step::Panics => {
                lock(&self.shared).violate(|| "the library panicked".to_owned());
            }
            Step::Responds(response) => {
                let mut world = lock(&self.shared);
                let failures = invocation.check(&mut world, &response);
                evidence::responded(&mut world, invocation.from);
                world.note(&named(worker), || {
                    format!("responds, failed are {failures:?}")
                });
                let now = world.now;
                for delivery in &invocation.deliveries {
                    if !failures.contains(&delivery.id) {
                        world.queue.delete(delivery, now);
                    } else if oracle::contradicts(
                        &world,
                        &world.queue.messages[delivery.message].body,
                    ) {
                        // It can't succeed any more, and this is its last receive.
                        world.queue.bury(delivery.message);
                    } else if world.ties.has(&world.queue.messages[delivery.message].body)
                        && world.rng.percent(50)
                    {
                        world.counts.add("profiles", "dead letter after a tie");
                        world.queue.bury(delivery.message);
                    } else if world.rng.percent(30) {
                        world.queue.give_back(delivery, now);
                    }
                }
                drop(world);
                self.ended(worker);
            }
        }
    }

    fn happens(&mut self, event: Event) {
        let mut world = lock(&self.shared);
        match event {
            Event::Land(landing) => landing.happens(&mut world),
            Event::Arrive(message) => {
                world.queue.send(message);
                world.counts.add("messages", "sent");
                let message = &world.queue.messages[message];
                let told = format!("{} {}: {:?}", message.id, message.group, message.body);
                world.note("producer", || told);
            }
            Event::Thaw(worker) => {
                world.note(&named(worker), || "continues".to_owned());
                drop(world);
                if let Some(invocation) = &mut self.invocations[worker] {
                    invocation.task.is_frozen = false;
                }
            }
            Event::Kill { worker, invocation } => {
                drop(world);
                let running = self.invocations[worker].as_ref();
                if running.is_some_and(|running| running.from.invocation == invocation) {
                    self.ends(worker, "is out of time");
                }
            }
            Event::Gift(cart) => carts::add_gift(&mut world, cart),
            Event::Hit => quota::hit(&mut world),
            Event::FaultsEnd => {
                world.end_faults();
                let gates = world.tables.gates();
                for gate in ["gate0", "gate1"] {
                    let item = [("id".to_owned(), text(gate))].into();
                    world.memory.put(&gates, item);
                }
            }
            Event::Receive(worker) => {
                drop(world);
                self.receive(worker);
            }
        }
    }

    fn at_the_end(&self) {
        let mut world = lock(&self.shared);
        if let Some(invocation) = self.invocations.iter().flatten().next() {
            let number = invocation.from.invocation;
            world.violate(|| format!("invocation {number} waits for nothing"));
        }
        oracle::at_the_end(&mut world);
        profiles::at_the_end(&mut world);
        provider::at_the_end(&mut world);
    }
}

impl Simulation {
    fn prepare(&mut self) {
        let mut world = lock(&self.shared);
        let setup = world.setup.clone();
        world.note("seed", || format!("{setup:#?}"));
        let quotas = world.tables.quotas();
        world.memory.put(&quotas, quota::initial_item());
        for message in 0..world.queue.messages.len() {
            let arrives = world.queue.messages[message].arrives;
            world.at(arrives, Event::Arrive(message));
            let order = world.queue.messages[message].body.clone();
            if order.has_key() && world.rng.percent(setup.past) {
                oracle::had_another_life(&mut world, &order.key);
            }
        }
        for worker in 0..setup.workers {
            world.at(0, Event::Receive(worker));
        }
        world.at(setup.faults_end, Event::FaultsEnd);
    }

    fn receive(&mut self, worker: usize) {
        let mut guard = lock(&self.shared);
        let world = &mut *guard;
        let is_late = world.now > world.setup.faults_end + PATIENCE;
        if world.queue.is_done() || is_late || self.invocations[worker].is_some() {
            return;
        }
        let in_peace = world.faults_ended;
        let (shortest, longest) = world.setup.visibility;
        let visible_from = world.now
            + if in_peace {
                world.setup.timeout + SECOND
            } else {
                world.rng.between(shortest, longest)
            };
        let most = world.rng.between(1, world.setup.batch_size as u64);
        let most = usize::try_from(most).unwrap();
        let (now, rng) = (world.now, &mut world.rng);
        let deliveries = world
            .scene
            .queue
            .receive(now, most, visible_from, rng, !in_peace);
        if deliveries.is_empty() {
            let wait = world
                .rng
                .between(SECOND / 5, if in_peace { MINUTE } else { 5 * SECOND });
            world.in_time(wait, Event::Receive(worker));
            return;
        }
        let number = deliveries.len() as u64;
        world.counts.add_many("messages", "deliveries", number);
        world.counts.add("messages", "invocations");
        self.started += 1;
        let number = self.started;
        let kill = Event::Kill {
            worker,
            invocation: number,
        };
        // A stalled environment is not always ended.
        if in_peace || world.rng.percent(50) {
            world.in_time(world.setup.timeout + MILLI, kill);
        } else {
            world.in_time(world.setup.timeout + HOUR, kill);
        }
        let from = Sender {
            worker,
            invocation: number,
        };
        drop(guard);
        self.invocations[worker] = Some(Invocation::start(&self.shared, from, deliveries));
    }

    /// Ends an invocation without a response.
    fn ends(&mut self, worker: usize, how: &'static str) {
        let mut world = lock(&self.shared);
        world.counts.add("interruptions", how);
        world.note(&named(worker), || how.to_owned());
        drop(world);
        self.ended(worker);
    }

    fn ended(&mut self, worker: usize) {
        // Its destructors look at the world.
        self.invocations[worker] = None;
        let mut world = lock(&self.shared);
        let pause = world.rng.between(MILLI, SECOND);
        world.in_time(pause, Event::Receive(worker));
    }
}
