//! The real code from `SqsService::process` down, behind a queue that misbehaves.

mod carts;
mod conditions;
mod conduct;
mod evidence;
mod faults;
mod fingerprint;
mod handler;
mod history;
mod invocation;
mod likeness;
mod oracle;
mod order;
mod patience;
mod producer;
mod profiles;
mod provider;
mod quota;
mod rival;
mod run;
mod scene;
mod setup;
mod wire;

use std::sync::Once;

use crate::seeds;
use handler::SIMULATED_PANIC;
use run::run;

fn hush_simulated_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let loud = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            let said = panic.payload_as_str();
            if said != Some(SIMULATED_PANIC) {
                loud(panic);
            }
        }));
    });
}

#[test]
fn every_message_takes_effect_once_whatever_happens() {
    hush_simulated_panics();
    let expected = [
        ("carts", "changed without a lock"),
        ("carts", "checked out"),
        ("conditions", "false beside a busy write"),
        ("conditions", "false beside a sum"),
        ("faults of handlers", "reads an old cart"),
        ("groups", "canceled"),
        ("groups", "committed"),
        ("profiles", "dead letter after a tie"),
        ("profiles", "outdated"),
        ("profiles", "stale"),
        ("quota", "rejected"),
        ("quota", "reset too late"),
        ("quota", "used by a stranger"),
        ("reruns", "completed"),
        ("reruns", "failed"),
        ("sums", "canceled by a duplicate"),
        ("sums", "committed"),
        ("sums", "committed without a reply"),
    ];
    seeds::assert_all_hold("sqs", run, &expected);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn a_seed_has_the_same_history_twice() {
    hush_simulated_panics();
    seeds::assert_repeatable(run, 20);
}
