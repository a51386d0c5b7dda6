//! A worker sends outgoing messages as a function does, and runs the relay.

use crate::support::*;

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
