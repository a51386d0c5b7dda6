//! A month of a billing function, whose provider forgets each key after 24 hours (S11, S12).
//!
//! Invocations crash, the provider and the table are down for up to four days, and an operator
//! empties the dead-letter queue with the redrive of SQS, which gives each message a new id. At the
//! end, the operator compares the provider's charges with the table.

mod function;
mod operator;
mod provider;
mod run;
mod scene;
mod store;

use std::time::Duration;

use crate::seeds::{self, Run};
use run::run;
use scene::{Break, Program};

const TWICE: &str = "is charged twice";

/// What has to occur with every program. Otherwise the month has not tested it.
const EXPECTED: [(&str, &str); 11] = [
    ("interruptions", "crashes"),
    ("interruptions", "freezes"),
    ("operator", "allows another call"),
    ("operator", "redrives"),
    ("operator", "supplies the result"),
    ("outages", "of more than three days"),
    ("outages", "of the provider"),
    ("outages", "of the table"),
    ("provider", "charges after the timeout"),
    ("provider", "charges without an answer"),
    ("provider", "recognizes a key"),
];

const SENDS_KEY: Program = Program {
    searches: false,
    window: None,
    is_in_run: false,
};

const WITHOUT_WINDOW: Program = Program {
    window: Some(Duration::MAX),
    ..SENDS_KEY
};

const IN_RUN: Program = Program {
    is_in_run: true,
    ..SENDS_KEY
};

fn assert_charges_once(run: Run, also_expected: &[(&'static str, &'static str)]) {
    seeds::assert_all_hold("month", run, &[&EXPECTED, also_expected].concat());
}

#[test]
fn every_order_is_charged_once_by_a_client_that_only_sends_its_key() {
    assert_charges_once(|seed, tells| run(seed, SENDS_KEY, None, tells), &[]);
}

/// A client that really searches may have any window, so every second seed has none.
#[test]
fn every_order_is_charged_once_by_a_client_that_searches_first() {
    let searches: Run = |seed, tells| {
        let program = Program {
            searches: true,
            window: (seed % 2 == 1).then_some(Duration::MAX),
            is_in_run: false,
        };
        run(seed, program, None, tells)
    };
    assert_charges_once(searches, &[("provider", "finds a forgotten charge")]);
}

#[test]
fn every_charge_is_booked_although_a_retry_skips_its_run() {
    let expected = [
        ("faults of handlers", "skips its run after a charge"),
        ("orders", "given up before any charge"),
    ];
    assert_charges_once(|seed, tells| run(seed, IN_RUN, None, tells), &expected);
}

#[test]
fn a_client_that_only_sends_its_key_charges_twice_without_a_window() {
    seeds::assert_found(|seed| run(seed, WITHOUT_WINDOW, None, false), TWICE);
}

#[test]
fn a_redrive_charges_twice_if_the_key_is_the_message_id() {
    let broken = Some(Break::KeyIsMessageId);
    seeds::assert_found(|seed| run(seed, SENDS_KEY, broken, false), TWICE);
}

#[test]
fn an_operator_who_does_not_ask_the_provider_charges_twice() {
    let broken = Some(Break::OperatorDoesNotAsk);
    seeds::assert_found(|seed| run(seed, SENDS_KEY, broken, false), TWICE);
}

#[test]
fn a_charge_is_not_booked_if_its_message_has_no_note_of_the_run() {
    let broken = Some(Break::StoreDropsNotes);
    seeds::assert_found(|seed| run(seed, IN_RUN, broken, false), "is not booked");
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn a_seed_has_the_same_history_twice() {
    seeds::assert_repeatable(|seed, tells| run(seed, IN_RUN, None, tells), 100);
}
