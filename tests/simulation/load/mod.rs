//! What an operator counts when Lambda scales out and many messages meet on one item: redeliveries,
//! dead letters, `ERROR`s and requests. No fault is injected.
//!
//! `cargo test --test simulation load -- --include-ignored --nocapture` prints the figures.

mod function;
mod mapping;
mod run;
mod scene;
mod setup;
mod store;

use crate::world::{MILLI, SECOND};
use run::{Figures, run};
use setup::{Setup, Source, Way};

/// Runs the setup with two seeds, and returns the figures of each.
fn figures(setup: Setup) -> [Figures; 2] {
    [0, 1].map(|seed| {
        let figures = run(seed, setup);
        println!("{setup}, seed {seed}: {figures}");
        figures
    })
}

/// Asserts that every message completes in its first delivery, within these requests a message.
#[track_caller]
fn assert_smooth(setup: Setup, most_requests: f64) {
    for figures in figures(setup) {
        let harm = (figures.redeliveries, figures.dead_letters, figures.errors);
        assert_eq!(harm, (0, 0, 0), "{setup}: {figures}");
        assert_eq!(figures.failed_batches, 0, "{setup}: {figures}");
        assert!(figures.requests <= most_requests, "{setup}: {figures}");
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn messages_that_wait_for_a_busy_item_leave_their_slots_to_the_others() {
    let setup = Setup {
        invocations: 10,
        batch_size: 100,
        messages: 2_000,
        has_bystanders: true,
        handler_time: 500 * MILLI,
        ..Setup::of(Way::Snapshot)
    };
    for figures in figures(setup) {
        assert_eq!(figures.bystanders_back, 0, "{figures}");
        assert_eq!(figures.most_handlers, 10, "{figures}");
        // The busy item itself is far above its limit.
        assert!((1..=3_000).contains(&figures.redeliveries), "{figures}");
        assert!(
            figures.errors <= 15 && figures.requests <= 14.0,
            "{figures}"
        );
    }
}

fn backlog_of_sums(source: Source, has_own_items: bool) -> Setup {
    Setup {
        source,
        has_own_items,
        invocations: 50,
        messages: 40_000,
        hold: 15 * MILLI,
        ..Setup::of(Way::Sum)
    }
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn a_backlog_of_sums_stays_summed() {
    assert_smooth(backlog_of_sums(Source::Queue, false), 0.15);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn a_backlog_of_sums_stays_summed_if_each_message_also_writes_an_item_of_its_own() {
    assert_smooth(backlog_of_sums(Source::Queue, true), 0.2);
}

#[cfg(feature = "kinesis")]
#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn a_backlog_of_sums_fails_no_batch_of_a_stream() {
    assert_smooth(backlog_of_sums(Source::Kinesis, false), 0.15);
}

/// Returns four batches for each of these invocations.
fn scaled(way: Way, invocations: usize) -> Setup {
    let setup = Setup::of(way);
    Setup {
        invocations,
        messages: 4 * invocations * setup.batch_size,
        ..setup
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn each_way_to_write_an_item_with_1_and_5_invocations() {
    assert_smooth(scaled(Way::Snapshot, 1), 4.7);
    assert_smooth(scaled(Way::Add, 1), 2.0);
    assert_smooth(scaled(Way::Sum, 1), 0.02);
    assert_smooth(scaled(Way::Snapshot, 5), 10.0);
    assert_smooth(scaled(Way::Add, 5), 3.5);
    assert_smooth(scaled(Way::Sum, 5), 0.05);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn each_way_to_write_an_item_with_20_and_50_invocations() {
    assert_smooth(scaled(Way::Snapshot, 20), 17.0);
    assert_smooth(scaled(Way::Add, 20), 5.0);
    assert_smooth(scaled(Way::Sum, 20), 0.06);
    assert_smooth(scaled(Way::Add, 50), 8.0);
    assert_smooth(scaled(Way::Sum, 50), 0.1);
    // 500 messages at once are near the limit of one item, even with a fast handler.
    for figures in figures(scaled(Way::Snapshot, 50)) {
        assert!(
            figures.redeliveries <= 50 && figures.errors <= 10,
            "{figures}"
        );
        assert!(
            figures.dead_letters == 0 && figures.requests <= 25.0,
            "{figures}"
        );
    }
}

/// `docs/limits.md` has this limit, and `docs/contention.md` the two ways to stay below it.
#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn an_item_has_a_limit_that_fewer_invocations_or_a_fifo_group_avoid() {
    let at_once = Setup {
        invocations: 50,
        messages: 500,
        handler_time: 500 * MILLI,
        ..Setup::of(Way::Snapshot)
    };
    for figures in figures(at_once) {
        assert!(figures.dead_letters > 0, "{figures}");
    }
    let (invocations, source) = (2, Source::FifoQueue);
    for figures in figures(Setup {
        invocations,
        ..at_once
    }) {
        assert_eq!((figures.dead_letters, figures.errors), (0, 0), "{figures}");
        assert!(figures.redeliveries <= 25, "{figures}");
    }
    assert_smooth(Setup { source, ..at_once }, 2.0);
}

/// Asserts that nothing has come back, and that the log and the reports show no failure.
#[track_caller]
fn assert_unnoticed(setup: Setup, figures: &Figures) {
    let back = (figures.redeliveries, figures.failed_batches);
    let noise = (figures.failed_reports, figures.warnings, figures.errors);
    assert_eq!((back, noise), ((0, 0), (0, 0, 0)), "{setup}: {figures}");
}

/// Each invocation gets ten messages that reserve a seat of one show, and then charge a card.
fn assert_reservations_go_through(invocations: usize) {
    for handler_time in [100 * MILLI, 3 * SECOND] {
        let messages = 10 * invocations;
        let setup = Setup {
            invocations,
            messages,
            handler_time,
            ..Setup::of(Way::Reserve)
        };
        for figures in figures(setup) {
            assert_unnoticed(setup, &figures);
            assert_eq!(figures.charges, (messages, messages), "{setup}");
        }
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn no_reservation_of_1_or_10_invocations_comes_back_or_is_reported_as_a_failure() {
    assert_reservations_go_through(1);
    assert_reservations_go_through(10);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn no_reservation_of_50_invocations_comes_back_or_is_reported_as_a_failure() {
    assert_reservations_go_through(50);
}

/// Each invocation gets ten orders of three articles.
fn assert_orders_go_through(invocations: usize) {
    let [each_line, all_lines] = [Way::RunForEachLine, Way::RunForAllLines].map(|way| {
        let setup = Setup {
            invocations,
            messages: 10 * invocations,
            ..Setup::of(way)
        };
        let requests = figures(setup).map(|figures| {
            assert_unnoticed(setup, &figures);
            figures.requests
        });
        requests.iter().sum::<f64>()
    });
    assert!(2.0 * all_lines < each_line, "{all_lines}, {each_line}");
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn no_order_of_three_lines_comes_back_with_10_invocations() {
    assert_orders_go_through(10);
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn no_order_of_three_lines_comes_back_with_50_invocations() {
    assert_orders_go_through(50);
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn the_loop_of_the_manual_is_enough_for_50_callers_of_run() {
    let setup = Setup {
        invocations: 50,
        batch_size: 1,
        messages: 200,
        ..Setup::of(Way::Retry)
    };
    for figures in figures(setup) {
        assert_eq!((figures.redeliveries, figures.errors), (0, 0), "{figures}");
    }
}
