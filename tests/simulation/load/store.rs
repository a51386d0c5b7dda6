//! A store that never fails, but whose transactions take time and cancel each other.
//!
//! A request takes 5 to 8 ms. A transaction holds its items for longer than that, and any other
//! transaction that meets one of them is canceled, as in DynamoDB.

use lambda_idempotency::Write;
use lambda_idempotency::internal::{CommitRequest, Failure};
use memory_store::{Answer, Exchange, Request, target};

use super::scene::{Event, Shared, World};
use crate::slot::Slot;
use crate::world::{MILLI, lock};

/// Draws the time for one direction between a function and the store.
pub fn one_way(world: &mut World) -> u64 {
    world.rng.between(5 * MILLI / 2, 4 * MILLI)
}

pub struct SimStore(pub Shared);

impl Exchange for SimStore {
    async fn exchange(&self, request: Request) -> Answer {
        let slot = Slot::default();
        {
            let mut world = lock(&self.0);
            world.counts.add("requests", crate::network::kind(&request));
            let delay = one_way(&mut world);
            world.in_time(delay, Event::Arrive(request, slot.clone()));
        }
        slot.answer().await
    }
}

fn items_of(commit: &CommitRequest) -> impl Iterator<Item = (String, String)> {
    let targets = commit.writes.iter().map(target);
    targets.map(|(table, id)| (table.to_owned(), id.to_owned()))
}

pub fn arrive(world: &mut World, request: Request, slot: Slot) {
    let commits = request.commits();
    if commits.is_empty() {
        return apply(world, &request, slot);
    }
    let conflict = |write: &Write| {
        let (table, id) = target(write);
        let is_held = world.held.contains(&(table.to_owned(), id.to_owned()));
        is_held.then_some(Failure::Conflict)
    };
    let Some(answer) = request.canceled_by(&conflict) else {
        world.held.extend(commits.into_iter().flat_map(items_of));
        let hold = world.setup.hold;
        world.in_time(hold, Event::Apply(request, slot));
        return;
    };
    let delay = one_way(world);
    world.reply_in(delay, slot, answer);
}

pub fn apply(world: &mut World, request: &Request, slot: Slot) {
    for item in request.commits().into_iter().flat_map(items_of) {
        world.held.remove(&item);
    }
    let now = world.since_start();
    let answer = world.memory.apply(request, now);
    let delay = one_way(world);
    world.reply_in(delay, slot, answer);
}
