//! Races over several threads: on one key, on one account, on redeliveries, on ended leases.
//!
//! The wire shows conflicts like DynamoDB. The clock stands still, so that no racer runs out of
//! time.

mod account;
mod key;
mod redelivery;
mod takeover;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use lambda_idempotency::{Clock as _, Done, Transaction};

use crate::support::{Lab, ManualClock, Paid, Payment, called, pay, text};

/// The number of concurrent racers.
const RACERS: usize = 16;

const ROUNDS: usize = 50;

/// Returns a lab that shows conflicts.
async fn lab() -> Arc<Lab> {
    let lab = Lab::with_clock(ManualClock::standing()).await;
    lab.wire.show_conflicts();
    Arc::new(lab)
}

/// Runs these at once, each in its own task, and waits for all.
async fn race<T: Send + 'static>(
    racers: impl IntoIterator<Item = impl Future<Output = T> + Send + 'static>,
) -> Vec<T> {
    let tasks: Vec<_> = racers.into_iter().map(tokio::spawn).collect();
    let mut results = Vec::new();
    for task in tasks {
        results.push(task.await.unwrap());
    }
    results
}

/// An attempt to pay 10 into the account `name` under the key `name`.
struct Attempt {
    lab: Arc<Lab>,
    /// The error of the worker's clock, in seconds. The worker computes its deadline with it, too.
    off_by: i64,
    name: String,
    /// Set if the handler fails.
    fails: bool,
    /// Counts the runs of handlers.
    runs: Arc<AtomicU32>,
}

impl Attempt {
    async fn make(self) -> Paid {
        let Self { lab, runs, .. } = self;
        let clock = lab.clock.skewed(self.off_by);
        let deadline = clock.now() + Duration::from_secs(30);
        let idempotency = lab.builder().clock(clock).build().unwrap();
        let payment = Payment {
            id: self.name.clone(),
            account: self.name.clone(),
            amount: 10,
        };
        let writes: Transaction<String> = pay(&lab.tables, &payment).returning("paid".to_owned());
        let work = async |_| {
            runs.fetch_add(1, Ordering::Relaxed);
            tokio::task::yield_now().await;
            if self.fails {
                return Err("no".into());
            }
            Ok(writes)
        };
        idempotency.run(&self.name, &(), deadline, work).await
    }
}

/// Counts the attempts that committed.
fn winners(results: &[Paid]) -> usize {
    let is_winner = |result: &&Paid| matches!(result, Ok(Done::Completed(_)));
    results.iter().filter(is_winner).count()
}

/// Asserts that the payment of this name was applied once, and that its record says so.
async fn assert_paid_once(lab: &Lab, name: &str) {
    assert_eq!(lab.balance(name).await, 10, "{name}");
    let record = lab.record(&called(name)).await.unwrap();
    assert_eq!(record["status"], text("COMPLETED"), "{name}");
    assert_eq!(record["data"], text("\"paid\""), "{name}");
    assert!(lab.item(&lab.tables.payments, name).await.is_some());
}
