//! Many seeds, on all processors; or one with its history.

use std::io::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use crate::counts::Counts;
use crate::scheduler::Ran;

/// The number of seeds without `SEEDS`. `.ci/long-tests` runs more.
const SEEDS: u64 = 10;

/// Fewer seeds than this may miss a rare event that a simulation expects.
const SEEDS_FOR_ALL_EVENTS: u64 = 100;

/// The number of seeds in which a mistake has to be found.
const SEEDS_OF_A_BREAK: u64 = 100;

/// A simulation: it runs a seed, and keeps its history if requested.
pub type Run = fn(u64, bool) -> Ran;

/// Prints past the test harness, which would hide the text.
fn say(what: impl std::fmt::Display) {
    let mut out = std::io::stdout();
    writeln!(out, "{what}").unwrap();
}

fn number(variable: &str) -> Option<u64> {
    let value = std::env::var(variable).ok()?;
    Some(
        value
            .parse()
            .unwrap_or_else(|_| panic!("{variable} is not a number: {value:?}")),
    )
}

/// Asserts that no seed has a violation, and that each `expected` count is above zero. `name` is the
/// module of the simulation.
pub fn assert_all_hold(name: &str, run: Run, expected: &[(&'static str, &'static str)]) {
    if let Some(seed) = number("SEED") {
        replay(run, seed);
        return;
    }
    let seeds = number("SEEDS").unwrap_or(SEEDS);
    let started = Instant::now();
    let next = AtomicU64::new(0);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let (counts, mut failed) = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads)
            .map(|_| scope.spawn(|| work(run, &next, seeds)))
            .collect();
        let mut counts = Counts::default();
        let mut failed = Vec::new();
        for worker in workers {
            let (more, failures) = worker.join().unwrap();
            counts.merge(&more);
            failed.extend(failures);
        }
        (counts, failed)
    });
    failed.sort();
    for (seed, violation) in failed.iter().take(20) {
        say(format_args!(
            "{violation}\n  SEED={seed} cargo test --test simulation {name}::every"
        ));
    }
    if let Some((seed, _)) = failed.first() {
        let history = run(*seed, true).history;
        say(format_args!(
            "\nThe history of seed {seed}:\n{}",
            history.join("\n")
        ));
    }
    let faults = counts.all("faults of requests")
        + counts.all("faults of handlers")
        + counts.all("interruptions");
    say(format_args!(
        "\n{counts}\n{name}: {seeds} seeds, {} failed; {faults} faults; {:.1} s",
        failed.len(),
        started.elapsed().as_secs_f64()
    ));
    assert!(
        failed.is_empty(),
        "{} of {seeds} seeds failed",
        failed.len()
    );
    // Otherwise nothing of them was tested.
    for (kind, what) in expected {
        assert!(
            counts.of(kind, what) > 0 || seeds < SEEDS_FOR_ALL_EVENTS,
            "no seed counted {kind}: {what}"
        );
    }
}

fn work(run: Run, next: &AtomicU64, seeds: u64) -> (Counts, Vec<(u64, String)>) {
    let mut counts = Counts::default();
    let mut failed = Vec::new();
    loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= seeds {
            return (counts, failed);
        }
        if seed > 0 && seed.is_multiple_of(1_000) {
            say(format_args!("seed {seed} of {seeds}"));
        }
        let ran = run(seed, false);
        counts.merge(&ran.counts);
        failed.extend(ran.violation.map(|violation| (seed, violation)));
    }
}

fn replay(run: Run, seed: u64) {
    let ran = run(seed, true);
    say(format_args!("{}\n\n{}", ran.history.join("\n"), ran.counts));
    if let Some(violation) = ran.violation {
        panic!("seed {seed}: {violation}");
    }
}

/// Asserts that a simulation with a deliberate mistake ends in a violation that contains this text.
pub fn assert_found(broken: impl Fn(u64) -> Ran, violation: &str) {
    let violations = (0..SEEDS_OF_A_BREAK).filter_map(|seed| broken(seed).violation);
    let mut violations = violations.inspect(|found| println!("{found}"));
    assert!(
        violations.any(|found| found.contains(violation)),
        "no seed has the violation {violation:?}"
    );
}

/// Asserts that a seed has the same history twice, of more than `lines` lines.
pub fn assert_repeatable(run: Run, lines: usize) {
    for seed in 0..20 {
        let (once, twice) = (run(seed, true), run(seed, true));
        assert!(once.history.len() > lines);
        for (one, other) in once.history.iter().zip(&twice.history) {
            assert_eq!(one, other, "seed {seed}");
        }
        assert_eq!(once.history.len(), twice.history.len(), "seed {seed}");
        assert_eq!(once.counts, twice.counts, "seed {seed}");
        // Recording the history does not matter either.
        assert_eq!(once.counts, run(seed, false).counts, "seed {seed}");
    }
}
