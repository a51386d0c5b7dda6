//! A function that added up its batch for one "read, add, put", and now runs without `concurrency(1)`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use lambda_idempotency::{Outcome, Snapshot, Transaction};
use lambda_idempotency_testing::TestError;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::Barrier;

use super::{by_id, credited, drain, function, get_item, job, start};

const BATCH: usize = 10;

#[derive(Default, Deserialize, Serialize)]
struct Wallet {
    cents: u64,
}

#[tokio::test]
async fn a_concurrent_batch_keeps_its_sum_only_with_a_lock() -> Result<(), TestError> {
    for (has_lock, cents) in [(false, 100), (true, 1_000)] {
        let (sandbox, all_have_read) = (start().await?, Arc::new(Barrier::new(BATCH)));
        let service = function(&sandbox, by_id(), move |sandbox, message| {
            let all_have_read = all_have_read.clone();
            async move {
                let get = get_item(&sandbox, "wallets", "w-1");
                let (wallet, snapshot) = Snapshot::<Wallet>::read(get).await?;
                let reads = sandbox
                    .fake::<AtomicUsize>()
                    .fetch_add(1, Ordering::Relaxed);
                if reads < BATCH {
                    all_have_read.wait().await;
                }
                let cents = wallet.unwrap_or_default().cents + message.body.cents;
                Ok(if has_lock {
                    Transaction::new().write(snapshot.save(&Wallet { cents }))
                } else {
                    Transaction::new().put("wallets", json!({ "id": "w-1", "cents": cents }))
                })
            }
        });
        let jobs = Vec::from_iter((0..BATCH).map(|number| job(&format!("j-{number}"))));
        let outcomes = drain(&sandbox, &service.concurrency(BATCH), &jobs).await;
        assert_eq!(outcomes, [Outcome::Completed; BATCH]);
        assert_eq!(credited(&sandbox).await?, cents);
    }
    Ok(())
}
