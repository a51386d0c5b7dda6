//! The services for Kinesis, DynamoDB streams and Kafka behind the kit's event source mapping, with
//! pollers and shards that misbehave.

mod function;
mod invocation;
mod mapping;
mod oracle;
mod run;
mod scene;
mod setup;
mod store;

use crate::seeds::{self, Run};
use run::run;
use setup::{Break, Order};

const UNBROKEN: Run = |seed, is_recorded| run(seed, None, is_recorded);

#[test]
fn every_record_of_a_stream_takes_effect_once_and_in_order() {
    let expected = ["takeovers", "splits", "merges"].map(|what| ("mapping", what));
    seeds::assert_all_hold("streams", UNBROKEN, &expected);
}

#[test]
fn a_function_that_hides_a_failure_loses_a_record() {
    seeds::assert_found(|seed| run(seed, Some(Break::Loses), false), "is lost");
}

#[test]
fn a_function_with_a_new_key_for_each_delivery_doubles_an_effect() {
    seeds::assert_found(
        |seed| run(seed, Some(Break::Doubles), false),
        "has 2 effects",
    );
}

#[test]
fn a_function_that_goes_on_behind_a_failure_breaks_the_order() {
    seeds::assert_found(
        |seed| run(seed, Some(Break::Disorders), false),
        "took effect before",
    );
}

#[test]
fn a_function_without_order_by_or_in_order_breaks_the_order_that_it_needs() {
    for (order, of) in [
        (Order::PartitionKey, "of k"),
        (Order::Batch, "of the batch"),
    ] {
        seeds::assert_found(
            |seed| run(seed, Some(Break::ForgetsOrder(order)), false),
            of,
        );
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn a_seed_has_the_same_history_twice() {
    seeds::assert_repeatable(UNBROKEN, 10);
}
