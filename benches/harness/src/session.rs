//! The driver's side of a measurement; `benches/run.sh` starts it and measures.
//!
//! The driver processes `--warm` events and prints `ready`. On the line `go` it processes the
//! others, prints the result as JSON, and waits for its standard input to end, so that its memory
//! can be measured.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

use anyhow::Context as _;
use lambda_idempotency_testing::sqs;
use lambda_runtime::Context;

use crate::arguments::Arguments;
use crate::one_item::HANDLER_RUNS;

/// The events of a driver, one per line.
#[derive(Debug)]
pub struct Events(BufReader<File>);

impl Events {
    /// Opens the file `--events`.
    ///
    /// # Errors
    ///
    /// If it can't be read.
    pub fn open(arguments: &Arguments) -> anyhow::Result<Self> {
        let path = arguments.text("events")?;
        let file = File::open(path).with_context(|| format!("can't read {path}"))?;
        Ok(Self(BufReader::new(file)))
    }
}

impl Iterator for Events {
    type Item = std::io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut line = Vec::new();
        match self.0.read_until(b'\n', &mut line) {
            Ok(0) => None,
            Ok(_) => Some(Ok(line)),
            Err(error) => Some(Err(error)),
        }
    }
}

/// Returns an invocation with five minutes left.
#[must_use]
pub fn context() -> Context {
    sqs::context(SystemTime::now() + Duration::from_mins(5))
}

/// Drives a function through the events.
///
/// # Errors
///
/// If an event can't be read, or an invocation fails.
pub async fn drive(
    arguments: &Arguments,
    mut invoke: impl AsyncFnMut(Vec<u8>) -> anyhow::Result<usize>,
) -> anyhow::Result<()> {
    let mut events = Events::open(arguments)?;
    for event in events.by_ref().take(arguments.number("warm", 1)?) {
        invoke(event?).await?;
    }
    let start = begin()?;
    let mut failed = 0;
    for event in events {
        failed += invoke(event?).await?;
    }
    Ok(end(start, failed)?)
}

/// Prints `ready`, waits for `go`, and returns the start of the measurement.
///
/// # Errors
///
/// If the standard input can't be read.
pub fn begin() -> std::io::Result<Instant> {
    println!("ready");
    std::io::stdin().read_line(&mut String::new())?;
    HANDLER_RUNS.store(0, Ordering::Relaxed);
    Ok(Instant::now())
}

/// Prints the result, and waits for the standard input to end.
///
/// # Errors
///
/// If the standard input can't be read.
pub fn end(start: Instant, failed: usize) -> std::io::Result<()> {
    let seconds = start.elapsed().as_secs_f64();
    let handler_runs = HANDLER_RUNS.load(Ordering::Relaxed);
    println!(
        "{}",
        serde_json::json!({ "seconds": seconds, "failed": failed, "handler_runs": handler_runs })
    );
    std::io::stdin().read_to_end(&mut Vec::new())?;
    Ok(())
}
