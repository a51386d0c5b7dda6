//! `SqsService` with `Claim::ByVersion`, which keeps copies of a few items up to date behind a
//! queue and a store that misbehave.

mod function;
mod oracle;
mod run;
mod scene;
mod store;

use crate::seeds::{self, Run};
use run::run;
use scene::Break;

const UNBROKEN: Run = |seed, is_recorded| run(seed, None, is_recorded);

#[test]
fn every_version_is_applied_at_most_once_and_the_highest_stays() {
    let expected = [
        ("applied", "a plain put"),
        ("applied", "a plain update"),
        ("applied", "a put in a transaction"),
        ("applied", "an update in a transaction"),
        ("failures", "known"),
        ("failures", "unknown, and applied before"),
        ("failures", "unknown, and applied afterward"),
        ("faults of handlers", "fails"),
        ("faults of handlers", "is slow"),
        ("faults of requests", "conflict"),
        ("faults of requests", "landed, and silence"),
        ("faults of requests", "lands late"),
        ("faults of requests", "late copy"),
        ("faults of requests", "not sent, and not known"),
        ("faults of requests", "not sent, and silence"),
        ("faults of requests", "reply lost"),
        ("faults of requests", "throttled"),
        ("interruptions", "crashes"),
        ("interruptions", "freezes"),
        ("queues", "FIFO"),
        ("queues", "standard"),
        ("stale", "after its own write"),
        ("stale", "as a duplicate"),
        ("stale", "behind a newer version"),
    ];
    seeds::assert_all_hold("versions", UNBROKEN, &expected);
}

#[test]
fn a_guard_that_accepts_the_same_version_applies_a_duplicate() {
    seeds::assert_found(|seed| run(seed, Some(Break::SameVersion), false), "V1");
}

#[test]
fn a_function_that_hides_a_failure_loses_a_version() {
    seeds::assert_found(|seed| run(seed, Some(Break::HidesFailures), false), "V3");
}

#[test]
fn a_function_that_takes_every_failure_for_known_is_refuted() {
    seeds::assert_found(|seed| run(seed, Some(Break::NoUnknown), false), "V4");
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn a_seed_has_the_same_history_twice() {
    seeds::assert_repeatable(UNBROKEN, 10);
}
