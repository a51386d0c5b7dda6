//! The events and the state of this simulation.

use std::collections::HashMap;

use super::carts::Carts;
use super::conduct::Conduct;
use super::evidence::Evidence;
use super::oracle::Oracle;
use super::order::{Order, Tables};
use super::producer;
use super::profiles::Ties;
use super::provider::Provider;
use super::setup::Setup;
use super::wire::Landing;
use crate::queue::Queue;
use crate::rng::Rng;
use crate::world::Scene;

pub type World = crate::world::World<Sqs>;
pub type Shared = crate::world::Shared<Sqs>;

/// An event at a given time.
pub enum Event {
    /// A request reaches the store.
    Land(Landing),
    /// The producer sends a message.
    Arrive(usize),
    /// A worker asks the queue for messages.
    Receive(usize),
    /// A stalled worker continues.
    Thaw(usize),
    /// The time of an invocation ends.
    Kill { worker: usize, invocation: u64 },
    /// A program without the crate adds to this cart.
    Gift(String),
    /// A program without the crate uses one unit of the quota.
    Hit,
    /// No faults happen from here on.
    FaultsEnd,
}

pub struct Sqs {
    pub setup: Setup,
    pub tables: Tables,
    pub queue: Queue<Order>,
    pub oracle: Oracle,
    pub conduct: Conduct,
    pub evidence: Evidence,
    pub provider: Provider,
    pub carts: Carts,
    pub ties: Ties,
    /// The units of the quota that a program without the crate has used.
    pub hits_of_strangers: i64,
    /// The worker whose handler blocks its thread, and the end of that.
    pub stall: Option<u64>,
    names: HashMap<String, String>,
}

impl Scene for Sqs {
    type Event = Event;
}

impl Sqs {
    pub fn by(rng: &mut Rng) -> Self {
        let setup = Setup::by(rng);
        let queue = producer::queue(&setup, rng);
        Self {
            setup,
            tables: Tables::new(""),
            queue,
            oracle: Oracle::default(),
            conduct: Conduct::default(),
            evidence: Evidence::default(),
            provider: Provider::default(),
            carts: Carts::default(),
            ties: Ties::default(),
            hits_of_strangers: 0,
            stall: None,
            names: HashMap::new(),
        }
    }

    /// Returns a name for a token that is the same in every run of the seed, because tokens are
    /// random.
    pub fn name(&mut self, token: &str) -> String {
        let next = self.names.len() + 1;
        let names = &mut self.names;
        let name = names.entry(token.to_owned());
        name.or_insert_with(|| format!("t{next}")).clone()
    }
}
