//! A payment provider that does not honor keys: it counts every call of a step.

use std::collections::{BTreeMap, HashMap, HashSet};

use lambda_idempotency::internal::{Record, Status};
use lambda_idempotency::{HandlerError, Message};
use memory_store::Request;

use super::conduct::Sender;
use super::oracle::record_id;
use super::order::Order;
use super::patience::{self, Tasks};
use super::scene::{Shared, World};
use crate::clock::sleep;
use crate::world::{MILLI, SECOND, lock};

const STEP: &str = "charge";

#[derive(Default)]
pub struct Provider {
    charges: BTreeMap<String, Charges>,
    /// The records that an invocation took with the result of the step in them.
    finished_before: HashMap<(u64, String), bool>,
    /// The records that an invocation took with the name of the step in them.
    named_before: HashSet<(u64, String)>,
    /// The records that have ever named the step.
    named: HashSet<String>,
    /// The payload of each call, by its number.
    payloads: Vec<String>,
    /// The runs of handlers that went on without the result of their step.
    went_on: HashSet<u64>,
}

/// The calls for one key.
#[derive(Default)]
struct Charges {
    made: u64,
    /// The calls after which the handler went on.
    confirmed: u64,
}

/// Charges in a step. Calls may fail, and may take long. Returns whether the handler has waited for the result.
pub async fn charge(
    shared: &Shared,
    by: Sender,
    run: u64,
    tasks: &Tasks,
    message: &Message<Order>,
) -> Result<bool, HandlerError> {
    let key = message.body.key.clone();
    let is_named = lock(shared)
        .provider
        .named_before
        .contains(&(by.invocation, record_id(&key)));
    if is_named && strays(shared, "takes another path") {
        return go_on_without_the_charge(shared, run, message).await;
    }
    let (called, calls) = (message.body.clone(), shared.clone());
    let is_made = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(false));
    let makes = is_made.clone();
    let call = async move |_: String| {
        let (time, fails, number) = begin(&mut lock(&calls), by, &called);
        sleep(&calls, time).await;
        if fails {
            // A refusal charges nothing.
            lock(&calls).provider.of(&called.key).made -= 1;
            return Err(HandlerError::from("the provider refused"));
        }
        makes.store(true, std::sync::atomic::Ordering::Relaxed);
        Ok(number)
    };
    let Some(charge) = patience::wait(shared, tasks, message.step(STEP, call)).await else {
        lock(shared).provider.went_on.insert(run);
        return Ok(false);
    };
    if charge.is_err() && strays(shared, "goes on after its step's error") {
        return go_on_without_the_charge(shared, run, message).await;
    }
    let charge: usize = charge?;
    let mut world = lock(shared);
    if is_made.load(std::sync::atomic::Ordering::Relaxed) {
        world.provider.of(&key).confirmed += 1;
    }
    // S13.
    if world.provider.payloads[charge] != message.body.payload {
        world.violate(|| format!("{key} goes on with the charge of another payload"));
    }
    // S2.
    let stored = world.memory.record(&record_id(&key));
    let stored = stored.and_then(|record| record.steps.get(STEP)).cloned();
    if stored.is_some_and(|stored| stored != charge.to_string()) {
        world.violate(|| {
            format!("{key} goes on with the charge {charge}, which is not the stored one")
        });
    }
    Ok(true)
}

/// Draws whether a handler makes a mistake that the rules S8 to S10 have to make harmless.
fn strays(shared: &Shared, how: &'static str) -> bool {
    let mut world = lock(shared);
    let strays = !world.faults_ended && world.rng.percent(30);
    if strays {
        world.counts.add("faults of handlers", how);
    }
    strays
}

/// Falls back to a second provider, or decides without any. Neither its call nor its commit may happen (S8 to S10).
async fn go_on_without_the_charge(
    shared: &Shared,
    run: u64,
    message: &Message<Order>,
) -> Result<bool, HandlerError> {
    lock(shared).provider.went_on.insert(run);
    if lock(shared).rng.percent(50) {
        let key = &message.body.key;
        let wallet = async |_: String| {
            lock(shared).violate(|| format!("{key} is charged by a second provider"));
            Ok::<_, HandlerError>(())
        };
        message.step("wallet", wallet).await?;
    }
    Ok(false)
}

/// Begins a call. Returns the time that it takes, whether it fails, and its number.
fn begin(world: &mut World, by: Sender, order: &Order) -> (u64, bool, usize) {
    let key = &order.key;
    // S1.
    let taken = (by.invocation, record_id(key));
    if world.provider.finished_before.get(&taken) == Some(&true) {
        world.violate(|| format!("{key} is charged again, although its charge was recorded"));
    }
    // S7.
    if !world.provider.named.contains(&taken.1) {
        world.violate(|| format!("{key} is charged before its record names the step"));
    }
    world.counts.add("steps", "calls");
    world.provider.payloads.push(order.payload.clone());
    world.provider.of(key).made += 1;
    let in_peace = world.faults_ended;
    let time = match !in_peace && world.rng.percent(20) {
        true => world.rng.between(SECOND, 60 * SECOND),
        false => world.rng.between(MILLI, 100 * MILLI),
    };
    let fails = !in_peace && world.rng.percent(10);
    (time, fails, world.provider.payloads.len() - 1)
}

impl Provider {
    fn of(&mut self, key: &str) -> &mut Charges {
        self.charges.entry(key.to_owned()).or_default()
    }
}

/// Notes what a claim took, and checks that a commit has its step behind it.
pub fn landed(
    world: &mut World,
    from: Sender,
    request: &Request,
    before: &[(String, Option<Record>)],
) {
    if !world.setup.has_steps {
        return;
    }
    for (record_id, before) in before {
        let after = world.memory.record(record_id).cloned();
        if before.as_ref() == after.as_ref() {
            continue;
        }
        let has_result = |record: &Record| record.steps.contains_key(STEP);
        let is_named = after
            .as_ref()
            .is_some_and(|after| has_result(after) || after.unsettled_steps().contains(STEP));
        if is_named {
            world.provider.named.insert(record_id.clone());
        }
        if let (Request::Claim(_) | Request::ClaimGroup(_), Some(after)) = (request, &after) {
            let taken = (from.invocation, record_id.clone());
            if is_named {
                world.provider.named_before.insert(taken.clone());
            }
            let is_finished = has_result(after);
            world.provider.finished_before.insert(taken, is_finished);
        }
        let is_completed = after.is_some_and(|record| record.status == Status::Completed);
        let had_result = before.as_ref().is_some_and(has_result);
        if is_completed && !had_result {
            // S4.
            world.violate(|| format!("{record_id} is completed without its charge"));
        }
    }
}

/// Checks that the writes of this run may be applied (S4).
pub fn may_commit(world: &World, run: u64) -> bool {
    !world.provider.went_on.contains(&run)
}

/// Checks the number of calls: one, and one more for each that was made in vain.
pub fn at_the_end(world: &mut World) {
    let charges = std::mem::take(&mut world.provider.charges);
    for (key, Charges { made, confirmed }) in charges {
        let unconfirmed = made - confirmed;
        if made > 1 + unconfirmed {
            world.violate(|| format!("{key} was charged {made} times, {unconfirmed} in vain"));
        }
        if made > 1 {
            world
                .counts
                .add("steps", "charged again after a call in vain");
        }
    }
}
