//! Sizes that take minutes, and gigabytes of memory. `.ci/run sizes` skips them.

use crate::check::holds;
use crate::protocol::{Checked, Protocol};
use crate::{BOTH_MODES, everything, with};

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn three_deliveries_in_both_modes() {
    let protocol = with(Protocol::one_key(3), |protocol| {
        everything(protocol);
        protocol.again = 1;
    });
    holds(
        "one key, 3 deliveries, both modes, sent again once",
        protocol,
    );
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn three_deliveries_sent_again_twice() {
    let protocol = with(Protocol::one_key(3), |protocol| protocol.again = 2);
    holds("one key, 3 deliveries, sent again twice", protocol);
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn three_deliveries_with_different_clocks() {
    let protocol = with(Protocol::one_key(3), |protocol| {
        everything(protocol);
        protocol.clocks_differ = true;
        protocol.again = 1;
    });
    holds("one key, 3 deliveries, clocks differ", protocol);
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn four_deliveries() {
    let protocol = with(Protocol::one_key(4), |protocol| protocol.again = 0);
    holds("one key, 4 deliveries", protocol);
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn four_deliveries_to_two_workers() {
    let two_workers = with(Protocol::one_key(4), |protocol| {
        protocol.again = 1;
        protocol.workers = 2;
        protocol.records_are_hidden = false;
    });
    holds("one key, 4 deliveries, 2 workers", two_workers);
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn claims_in_groups() {
    let one_key = with(Protocol::one_key(2), |protocol| {
        everything(protocol);
        protocol.inserts = true;
    });
    holds("one key, claims in groups, sent again at will", one_key);
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn claims_in_groups_with_three_deliveries() {
    let three = with(Protocol::one_key(3), |protocol| {
        protocol.inserts = true;
        protocol.again = 0;
    });
    holds("one key, claims in groups, 3 deliveries", three);
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn groups_sent_again_at_will() {
    holds("two keys, groups, sent again at will", Protocol::group(2));
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn three_groups() {
    let protocol = with(Protocol::group(3), |protocol| {
        protocol.again = 0;
        protocol.conditions_fail = false;
        protocol.records_are_hidden = false;
    });
    holds("two keys, groups, 3 deliveries", protocol);
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn batches_in_both_modes() {
    let protocol = with(Protocol::group(2), |protocol| {
        protocol.again = 0;
        protocol.modes = BOTH_MODES.to_vec();
        protocol.conditions_fail = false;
        protocol.records_are_hidden = false;
    });
    holds("two keys, batches in both modes", protocol);
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn every_message_completes_once_faults_end() {
    let protocol = with(Protocol::one_key(3), |protocol| {
        protocol.again = 1;
        protocol.checked = Checked::Liveness;
    });
    holds("one key, 3 deliveries, liveness", protocol);
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn every_message_of_a_group_completes_once_faults_end() {
    let groups = with(Protocol::group(2), |protocol| {
        protocol.again = 1;
        protocol.checked = Checked::Liveness;
    });
    holds("two keys, groups, sent again once, liveness", groups);
}
