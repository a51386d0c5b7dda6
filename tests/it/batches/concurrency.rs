//! Messages of one batch that run at the same time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use lambda_idempotency::{Message, SqsBatch};

use crate::support::{Fault, Lab, Picky, Record, batch};

fn many(count: usize) -> SqsBatch {
    batch((0..count).map(|n| Record::payment(&format!("m-{n}"), &format!("p-{n}"))))
}

// Reported in: ts#4760
#[tokio::test]
async fn as_many_messages_run_at_once_as_configured() {
    for (asked, at_once) in [(Some(1), 1), (Some(4), 4), (Some(0), 1), (None, 10)] {
        let lab = Lab::new().await;
        let picky = Picky::together(&lab, at_once);
        let mut service = lab.idempotency().sqs(picky.clone());
        if let Some(asked) = asked {
            service = service.concurrency(asked);
        }
        assert!(lab.failures(&service, many(20)).await.is_empty());
        assert_eq!(picky.most.load(Ordering::Relaxed), at_once);
        // All add to one counter, and none is lost.
        assert_eq!(lab.balance("a").await, 200);
        if at_once == 1 {
            let in_order: Vec<String> = (0..20).map(|n| format!("p-{n}")).collect();
            assert_eq!(picky.ran(), in_order);
        }
    }
}

#[tokio::test]
async fn two_messages_that_meet_on_one_item_are_both_counted() {
    let mut lab = Lab::new().await;
    lab.tables.spreads_accounts = false;
    let service = lab.idempotency().sqs(Picky::new(&lab));
    for _ in 0..3 {
        lab.wire.next(
            "TransactWriteItems",
            Fault::canceled(&["None", "None", "TransactionConflict"]),
        );
    }
    let both = many(2);
    assert!(lab.failures(&service, both).await.is_empty());
    assert_eq!(lab.wire.unused_faults(), 0);
    assert_eq!(lab.balance("a").await, 20);
}

#[tokio::test]
async fn no_more_messages_run_at_once_than_allowed() {
    for (concurrency, most) in [(0, 1), (1, 1), (3, 3), (50, 12)] {
        let lab = Lab::new().await;
        let (running, highest) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
        let seen = Arc::clone(&highest);
        let service = lab
            .idempotency()
            .sqs(move |_: Message<u32>| {
                let (running, highest) = (Arc::clone(&running), Arc::clone(&highest));
                async move {
                    let now = running.fetch_add(1, Ordering::Relaxed) + 1;
                    highest.fetch_max(now, Ordering::Relaxed);
                    // Long enough for every claim of the batch to return.
                    for _ in 0..2_000 {
                        tokio::task::yield_now().await;
                    }
                    running.fetch_sub(1, Ordering::Relaxed);
                    Ok(())
                }
            })
            .concurrency(concurrency);
        let records = (0..12).map(|n| Record::new(&format!("m-{n}"), n));
        assert!(lab.failures(&service, batch(records)).await.is_empty());
        let highest = seen.load(Ordering::Relaxed);
        assert!(
            highest <= most && (concurrency > 1) == (highest > 1),
            "{highest} of {most}"
        );
    }
}

#[tokio::test]
async fn groups_run_concurrently() {
    let lab = Lab::new().await;
    let picky = Picky::together(&lab, 3);
    let service = lab.idempotency().sqs(picky.clone());
    let records = batch(["a", "b", "c"].map(|id| Record::payment(id, id).in_group(id)));
    assert!(lab.failures(&service, records).await.is_empty());
    assert_eq!(picky.most.load(Ordering::Relaxed), 3);
}
