//! Random faults of a request.

use lambda_idempotency::Write;
use lambda_idempotency::internal::Failure;
use memory_store::{Request, target};

use super::scene::World;
use crate::world::{MILLI, MINUTE, SECOND};

/// The fate of one request.
pub struct Plan {
    /// The name of the fault, if any.
    pub fault: Option<&'static str>,
    /// The times at which its copies reach the store.
    pub landings: Vec<u64>,
    pub outcome: Outcome,
    /// Set if a refusal does not show the record.
    pub hides_record: bool,
    /// The failure of some members of a group whose members are decided one by one.
    pub for_some: Option<Failure>,
    /// The position of a write that is busy, among all writes of the request.
    pub busy: Option<(usize, Failure)>,
}

/// The answer that the worker receives.
#[derive(Clone, Copy)]
pub enum Outcome {
    /// The result of the first landing.
    OfFirst,
    /// The result of the last landing.
    OfLast,
    /// A failure.
    Failed { failure: Failure, after: u64 },
    /// A failure in which the writes to the hot item are throttled.
    Throttled { after: u64 },
    /// No answer.
    Silence,
}

/// The account that may be hot.
pub const HOT: &str = "a0";

pub fn latency(world: &mut World) -> u64 {
    world.rng.between(MILLI, 20 * MILLI)
}

/// The faults of an outage: nothing lands.
pub const OUTAGES: [u64; 7] = [0, 1, 5, 6, REFUSED, 13, 14];

/// The store refuses every request.
pub const REFUSED: u64 = 7;

/// Draws a time after which no one waits any more; half of them are longer than a client token
/// lives.
fn late(world: &mut World) -> u64 {
    let longest = world
        .rng
        .pick(&[SECOND, 30 * SECOND, 5 * MINUTE, 20 * MINUTE]);
    world.rng.between(MILLI, longest)
}

/// Returns whether this write goes to the item that is hot now: an account that all others pay into.
pub fn is_hot(world: &World, write: &Write) -> bool {
    let is_now = (world.setup.hot.as_ref()).is_some_and(|hot| hot.contains(&world.now));
    is_now && target(write) == (&world.tables.accounts(), HOT)
}

pub fn plan(world: &mut World, request: &Request) -> Plan {
    let there = latency(world);
    let mut plan = Plan {
        fault: None,
        landings: vec![there],
        outcome: Outcome::OfFirst,
        hides_record: false,
        for_some: None,
        busy: None,
    };
    if world.faults_ended {
        return plan;
    }
    let now = world.now;
    let mut outages = world.setup.outages.iter();
    let outage = outages.find(|outage| outage.time.contains(&now));
    let outage = outage.map(|outage| outage.fault);
    let writes = request.writes();
    if outage.is_none() && writes.iter().any(|write| is_hot(world, write)) {
        plan.landings.clear();
        plan.outcome = Outcome::Throttled {
            after: there + latency(world),
        };
        plan.fault = Some("one item throttled");
        world.counts.add("faults of requests", "one item throttled");
        return plan;
    }
    if outage.is_none() && !world.rng.percent(world.setup.request_faults) {
        return plan;
    }
    if outage.is_none()
        && matches!(request, Request::ClaimGroup(_) | Request::ReadGroup(_))
        && world.rng.percent(50)
    {
        let failure = world.rng.pick(&[
            Failure::Conflict,
            Failure::Throttled,
            Failure::Unknown,
            Failure::Rejected,
        ]);
        plan.for_some = Some(failure);
        plan.fault = Some("some members of a group fail");
        world
            .counts
            .add("faults of requests", "some members of a group fail");
        return plan;
    }
    if outage.is_none() && !writes.is_empty() && world.rng.percent(20) {
        let failure = world.rng.pick(&[Failure::Conflict, Failure::Throttled]);
        plan.busy = Some((world.rng.index(writes.len()), failure));
        plan.fault = Some("one write busy");
        world.counts.add("faults of requests", "one write busy");
        return plan;
    }
    let back = there + latency(world);
    let failed = |failure| Outcome::Failed {
        failure,
        after: back,
    };
    // Error codes describe only the SDK's last attempt; an earlier one may have landed.
    let coded = world
        .rng
        .pick(&[Failure::Conflict, Failure::Throttled, Failure::Rejected]);
    let fault = outage.unwrap_or_else(|| world.rng.below(16));
    plan.fault = Some(match fault {
        0 => {
            plan.landings.clear();
            plan.outcome = failed(Failure::Unknown);
            "not sent, and not known"
        }
        1 => {
            plan.landings.clear();
            plan.outcome = Outcome::Silence;
            "not sent, and silence"
        }
        2 => {
            plan.outcome = failed(Failure::Unknown);
            "reply lost"
        }
        3 => {
            plan.outcome = Outcome::Silence;
            "landed, and silence"
        }
        4 => {
            plan.landings = vec![late(world)];
            plan.outcome = failed(Failure::Unknown);
            "lands late"
        }
        5 => {
            plan.landings.clear();
            plan.outcome = failed(Failure::Conflict);
            "conflict"
        }
        6 => {
            plan.landings.clear();
            plan.outcome = failed(Failure::Throttled);
            "throttled"
        }
        REFUSED => {
            plan.landings.clear();
            plan.outcome = failed(Failure::Rejected);
            "rejected"
        }
        8 => {
            plan.outcome = failed(coded);
            "landed, then refused with a code"
        }
        9 => {
            plan.landings = vec![late(world)];
            plan.outcome = failed(coded);
            "refused with a code, then lands"
        }
        10 => {
            plan.landings.push(late(world));
            "late copy"
        }
        11 => {
            plan.landings.push(there + latency(world));
            plan.outcome = Outcome::OfLast;
            "sent twice at once"
        }
        12 => {
            let slow = world.rng.pick(&[SECOND, 5 * SECOND, 60 * SECOND]);
            plan.landings = vec![world.rng.between(MILLI, slow)];
            "slow"
        }
        13 => {
            plan.landings.clear();
            plan.outcome = failed(Failure::NotSent);
            "no one listens"
        }
        14 => {
            plan.landings.clear();
            plan.outcome = failed(Failure::SignatureExpired);
            "signature expired"
        }
        _ if world.rng.percent(50)
            && !matches!(request, Request::Read(_) | Request::ReadGroup(_)) =>
        {
            plan.hides_record = true;
            "refusal without the record"
        }
        _ => {
            plan.outcome = failed(Failure::Unclassified);
            "unclassified"
        }
    });
    if let Some(fault) = plan.fault {
        world.counts.add("faults of requests", fault);
    }
    plan
}
