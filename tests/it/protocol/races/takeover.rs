//! Attempts on one key, some of which always see its lease as ended.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use lambda_idempotency::{Done, ErrorKind};

use super::{Attempt, RACERS, ROUNDS, assert_paid_once, lab, race, winners};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "long: `.ci/run` runs it"]
async fn attempts_that_overtake_each_other_commit_at_most_once_and_undo_nothing() {
    let lab = lab().await;
    let mut ran_twice = 0;
    for round in 0..ROUNDS / 2 {
        let name = format!("round-{round}");
        let runs = Arc::new(AtomicU32::new(0));
        let attempt = |off_by: i64, fails: bool| Attempt {
            lab: Arc::clone(&lab),
            off_by,
            name: name.clone(),
            fails,
            runs: Arc::clone(&runs),
        };
        // Each sees the leases of those whose clock is 31 s behind its own as ended. Every third
        // fails, perhaps after another attempt has taken over.
        let attempts = (0..RACERS).map(|racer| {
            let off_by = 31 * i64::try_from((racer * 7) % RACERS).unwrap();
            attempt(off_by, racer % 3 == 2).make()
        });
        let results = race(attempts).await;
        let completed = winners(&results);
        assert!(completed <= 1, "{results:?}");
        for result in &results {
            match result {
                Ok(Done::Completed(paid) | Done::Duplicate(Some(paid))) => {
                    assert_eq!(paid, "paid");
                    assert_eq!(completed, 1, "{results:?}");
                }
                Ok(other) => panic!("{other:?}"),
                Err(error) => assert!(
                    error.is_in_progress()
                        || error.kind() == ErrorKind::LeaseLost
                        || error.kind() == ErrorKind::Handler,
                    "{error:?}"
                ),
            }
        }
        assert_eq!(lab.balance(&name).await, 10 * completed as u64);
        ran_twice += u32::from(runs.load(std::sync::atomic::Ordering::Relaxed) > 1);
        // One delivery after all leases have ended.
        let last = attempt(100_000, false).make().await.unwrap();
        assert_eq!(matches!(last, Done::Duplicate(_)), completed == 1);
        assert_paid_once(&lab, &name).await;
    }
    assert!(ran_twice > 0, "no key was taken over");
}
