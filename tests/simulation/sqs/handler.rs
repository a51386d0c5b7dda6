//! The handler of the orders, and its faults.

use lambda_idempotency::{HandlerError, Message};

use super::carts;
use super::conduct::Sender;
use super::history::worker;
use super::oracle;
use super::order::{Order, Work};
use super::patience::Tasks;
use super::provider;
use super::scene::Shared;
use crate::clock::sleep;
use crate::world::{MILLI, MINUTE, SECOND, lock};

/// The text of panics that the panic hook does not print.
pub const SIMULATED_PANIC: &str = "a simulated panic";

/// The behavior of one run.
enum Act {
    Returns,
    /// Sleeps for this long, perhaps longer than there is time.
    Sleeps(u64),
    Fails {
        permanent: bool,
    },
    Panics,
    /// Blocks its thread for this long, and then continues.
    Blocks(u64),
}

/// Marks the handler as running until it is dropped.
struct Guard {
    shared: Shared,
    run: u64,
}

impl Drop for Guard {
    fn drop(&mut self) {
        oracle::handler_ended(&mut lock(&self.shared), self.run);
    }
}

/// Handles the order. `run` numbers the runs of the handler.
pub async fn handle(
    shared: Shared,
    by: Sender,
    tasks: Tasks,
    message: Message<Order>,
) -> Result<(Order, u64), HandlerError> {
    let mut order = message.body.clone();
    let (act, guard) = start(&shared, by, &order);
    if let Work::Buy { cart, read, .. } | Work::CheckOut { cart, read } = &mut order.work {
        *read = carts::read(&mut lock(&shared), cart);
    }
    let charges = order.has_key() && lock(&shared).setup.has_steps;
    if charges && !provider::charge(&shared, by, guard.run, &tasks, &message).await? {
        // It decides at once, without the result.
        return Ok((order, guard.run));
    }
    match act {
        Act::Returns => {}
        Act::Sleeps(duration) => sleep(&shared, duration).await,
        Act::Fails { permanent: true } => return Err(HandlerError::permanent("simulated")),
        Act::Fails { permanent: false } => return Err("simulated".into()),
        Act::Panics => panic!("{SIMULATED_PANIC}"),
        Act::Blocks(duration) => {
            let until = lock(&shared).now + duration;
            lock(&shared).stall = Some(until);
            // The worker is not polled again before.
            sleep(&shared, duration).await;
        }
    }
    Ok((order, guard.run))
}

fn start(shared: &Shared, by: Sender, order: &Order) -> (Act, Guard) {
    let mut world = lock(shared);
    let (run, token) = oracle::handler_starts(&mut world, by, &order.key);
    let is_faulty = !world.faults_ended && {
        let chance = world.setup.handler_faults;
        world.rng.percent(chance)
    };
    let (act, told) = if is_faulty {
        let long = world.rng.between(SECOND, 20 * MINUTE);
        match world.rng.below(6) {
            0 => (Act::Fails { permanent: false }, "fails"),
            1 => (Act::Fails { permanent: true }, "fails for good"),
            2 => (Act::Panics, "panics"),
            3 => (Act::Blocks(long), "blocks its thread"),
            4 => (Act::Sleeps(long), "is too slow"),
            _ => (
                Act::Sleeps(world.rng.between(SECOND, 10 * SECOND)),
                "is slow",
            ),
        }
    } else if world.rng.percent(50) {
        (Act::Returns, "runs")
    } else {
        (Act::Sleeps(world.rng.between(MILLI, 200 * MILLI)), "runs")
    };
    match told {
        "runs" => world.counts.add("messages", "runs of handlers"),
        told => world.counts.add("faults of handlers", told),
    }
    if world.is_recorded() {
        let held = match token {
            Some(token) => format!("held by {}", world.name(token.as_str())),
            None => "not held".to_owned(),
        };
        world.note(&worker(by.worker), || {
            let key = &order.key;
            format!("handler of {key} {told}, run {run}; the key is {held}")
        });
    }
    let guard = Guard {
        shared: shared.clone(),
        run,
    };
    (act, guard)
}
