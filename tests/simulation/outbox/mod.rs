//! Functions that send messages, and their relays, with a table and queues that misbehave behind the real SDK.

mod function;
mod network;
mod oracle;
mod run;
mod scene;
mod services;

use crate::seeds;
use run::run;

#[test]
fn every_committed_message_arrives_under_one_id_and_no_other() {
    let expected = [
        ("faults of requests", "lands late"),
        ("faults of requests", "refused entries"),
        ("faults of requests", "stale rows"),
        ("faults of requests", "unprocessed deletes"),
        ("interruptions", "crashes"),
        ("interruptions", "ended records"),
        ("messages", "repeated"),
        ("messages", "behind another of their group"),
        ("rows", "committed in groups"),
        ("rows", "of alternatives"),
        ("rows", "shrunk"),
        ("rows", "gone before they were shrunk"),
        ("tasks", "checks for a relay"),
    ];
    seeds::assert_all_hold("outbox", run, &expected);
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn a_seed_has_the_same_history_twice() {
    seeds::assert_repeatable(run, 5);
}
