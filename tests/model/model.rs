//! Every interleaving of a few deliveries, with the invariants of docs/design.md in each state.
//!
//! - A request is a set of copies in transit. Each may arrive at any time, even after its attempt
//!   went on or its invocation crashed; one that never arrives is lost.
//! - An answer is taken when the request arrives, or never. A delayed answer needs no case of its
//!   own, because an attempt's next step may be delayed for any time. A stall is the same.
//! - A message may be delivered at any time: while another worker has it, and after it was deleted.
//! - Times are not numbers: leases end, and stores forget client tokens, at any moment. A request
//!   may have an early time, and a late one if clocks differ. Records live: the end of retention,
//!   and clocks that are off by more than it, are not modeled.
//! - I7 is checked with equal clocks, for attempts that claim first. The others always.
//! - I5 and I6 cover the protocol's part here: the response to a batch, and the group commit. Events,
//!   FIFO order and panics are not modeled.
//! - The checker identifies a state by a hash of 64 bits.

// A test may panic, and so may the code that supports it.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::unwrap_used)]

mod attempt;
mod check;
mod choices;
mod code;
mod coverage;
mod hash;
mod invariants;
mod invocation;
mod large;
mod liveness;
mod mutation;
mod mutations;
mod noted_runs;
mod protocol;
mod search;
mod state;
mod step;
mod steps;
mod store;
mod tell;
mod versions;
mod window;

use lambda_idempotency::internal::machine::Mode;
use protocol::{Checked, Protocol};
use state::Payload;

const BOTH_MODES: [Mode; 2] = [Mode::ClaimFirst, Mode::ClaimAtCommit];
const BOTH_PAYLOADS: [Payload; 2] = [Payload::Original, Payload::Other];

fn with(mut protocol: Protocol, change: impl FnOnce(&mut Protocol)) -> Protocol {
    change(&mut protocol);
    protocol.asked()
}

fn everything(protocol: &mut Protocol) {
    protocol.modes = BOTH_MODES.to_vec();
    protocol.payloads = BOTH_PAYLOADS.to_vec();
}

#[test]
fn two_deliveries_of_one_key() {
    check::holds(
        "one key, 2 deliveries",
        with(Protocol::one_key(2), everything),
    );
    check::covers(
        "one key, 2 deliveries",
        with(Protocol::one_key(2), everything),
    );
}

#[test]
fn different_clocks() {
    let clocks = with(Protocol::one_key(2), |protocol| {
        everything(protocol);
        protocol.clocks_differ = true;
    });
    check::holds("one key, 2 deliveries, clocks differ", clocks);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn without_fingerprints() {
    let protocol = with(Protocol::one_key(2), |protocol| {
        everything(protocol);
        protocol.fingerprints = false;
    });
    check::holds("one key, 2 deliveries, no fingerprints", protocol);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn three_deliveries_of_one_key() {
    let once_again = with(Protocol::one_key(3), |protocol| protocol.again = 1);
    check::holds("one key, 3 deliveries", once_again);
    let mixed = with(Protocol::one_key(3), |protocol| {
        everything(protocol);
        protocol.again = 0;
    });
    check::holds("one key, 3 deliveries, mixed", mixed);
}

#[test]
fn groups() {
    let again = with(Protocol::group(2), |protocol| protocol.again = 0);
    check::holds("two keys, groups", again.clone());
    check::covers("two keys, groups", again);
    let others = with(Protocol::group(2), |protocol| {
        protocol.again = 0;
        protocol.payloads = BOTH_PAYLOADS.to_vec();
        protocol.conditions_fail = false;
    });
    check::holds("two keys, groups, another payload", others);
}

/// Returns groups whose members claim their keys first.
fn groups_claiming_first() -> Protocol {
    with(Protocol::group(2), |protocol| {
        protocol.again = 0;
        protocol.modes = vec![Mode::ClaimFirst];
        protocol.conditions_fail = false;
        protocol.records_are_hidden = false;
        protocol.tokens_are_forgotten = false;
    })
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn groups_that_claim_first() {
    check::holds("two keys, groups that claim first", groups_claiming_first());
    let with_conditions = with(groups_claiming_first(), |protocol| {
        protocol.conditions_fail = true;
    });
    check::covers("two keys, groups that claim first", with_conditions);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn claims_in_groups() {
    let one_key = with(Protocol::one_key(2), |protocol| {
        everything(protocol);
        protocol.inserts = true;
        protocol.again = 0;
    });
    check::holds("one key, claims in groups", one_key.clone());
    check::covers("one key, claims in groups", one_key.clone());
    let clocks = with(one_key.clone(), |protocol| protocol.clocks_differ = true);
    check::holds("one key, claims in groups, clocks differ", clocks);
    let lively = with(one_key, |protocol| protocol.checked = Checked::Liveness);
    check::holds("one key, claims in groups, liveness", lively);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn every_message_completes_once_faults_end() {
    let one_key = with(Protocol::one_key(2), |protocol| {
        everything(protocol);
        protocol.checked = Checked::Liveness;
    });
    check::holds("one key, liveness", one_key);
    let groups = with(Protocol::group(2), |protocol| {
        protocol.again = 0;
        protocol.checked = Checked::Liveness;
    });
    check::holds("two keys, liveness", groups);
}
