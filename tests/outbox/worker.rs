//! A worker sends outgoing messages as a function does, and runs the relay.

use std::time::Duration;

use lambda_idempotency::{Clock as _, Message};
use tracing::Level;

use crate::logs::Logs;
use crate::support::*;
use crate::timed::Timed;

const ORDERS: &str = "https://sqs.example/1/orders";

#[tokio::test]
async fn a_worker_sends_the_messages_of_its_handlers() -> Tested {
    let lab = start().await;
    lab.send_to(ORDERS, &orders(1));
    let worker = shop(&lab, place).worker(lab.sqs(), ORDERS);
    worker.run_until(lab.drained(ORDERS)).await?;
    assert_eq!(copies(&lab, SHIPPING), "1");
    assert!(rows(&lab).await.is_empty());
    Ok(())
}

#[tokio::test]
async fn a_worker_runs_the_relay_unless_told_otherwise() -> Tested {
    let lab = start().await;
    leave(&lab, place).await;
    lab.advance(61 * SECOND);
    let worker = || shop(&lab, place).worker(lab.sqs(), ORDERS);
    worker()
        .without_relay()
        .run_until(lab.drained(ORDERS))
        .await?;
    assert_eq!(copies(&lab, SHIPPING), "");
    worker().run_until(lab.drained(ORDERS)).await?;
    assert_eq!(copies(&lab, SHIPPING), "1");
    Ok(())
}

#[tokio::test]
async fn a_worker_scans_once_a_minute_although_its_last_scan_has_failed() -> Tested {
    let (lab, logs) = (start().await, Logs::listen());
    lab.wire().always("Scan", denied());
    let worker = shop(&lab, place).worker(lab.sqs(), ORDERS);
    let (started, drained, mut scans) = (lab.now(), lab.drained(ORDERS), Vec::new());
    let shutdown = async {
        drained.await;
        // At 55 s, the open poll has timed out, and the pause after it moves the clock, too.
        for millis in [0, 55_000, 59_999, 60_000] {
            lab.clock().set(started + millis * SECOND / 1000);
            // No request leaves the process, so these turns are enough for a whole scan.
            for _ in 0..200 {
                tokio::task::yield_now().await;
            }
            let levels = logs.levels().into_iter();
            scans.push(levels.filter(|level| *level == Level::ERROR).count());
        }
    };
    worker.run_until(shutdown).await?;
    assert_eq!(scans, [1, 1, 1, 2], "{}", logs.text());
    Ok(())
}

#[tokio::test]
async fn a_backlog_of_one_queue_does_not_put_off_the_next_sweep() -> Tested {
    for timeout in [20 * SECOND, Duration::from_mins(15)] {
        let timed = Timed::new(|name| if name == "Scan" { 20 } else { 2_000 });
        timed.add(90, &[(MAIL, "one group"); 30]);
        let service = timed.function().sqs(async |_: Message<u32>| Ok(()));
        let worker = service.worker(timed.sqs(), ORDERS).timeout(timeout);
        let shutdown = async {
            timed.clock.sleep(3 * SECOND).await;
            timed.add(1, &[(SHIPPING, "")]);
            timed.clock.sleep(62 * SECOND).await;
        };
        let time_passes = async {
            loop {
                for _ in 0..20 {
                    tokio::task::yield_now().await;
                }
                timed.clock.advance_to_next();
            }
        };
        tokio::select! {
            ended = worker.run_until(shutdown) => ended?,
            () = time_passes => {}
        }
        // The worker has needed 2 seconds to start, and its second sweep begins a minute later.
        assert_eq!(timed.got(SHIPPING), (1, 62_020), "{timeout:?}");
        assert!(timed.stored() > 0);
        assert_eq!(timed.repeats(), 0);
    }
    Ok(())
}
