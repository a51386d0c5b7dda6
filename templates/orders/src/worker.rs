//! Runs the whole shop without Lambda, in one process that polls both queues and runs the relay.

use aws_config::SdkConfig;
use lambda_idempotency::{Error, IdempotencyBuilder, Outbox, Worker};
use tokio::sync::watch;

use crate::provider::StandIn;
use crate::{orders_service, variable, warehouse_service};

pub async fn run(aws: &SdkConfig) -> Result<(), lambda_runtime::Error> {
    let (orders_url, shipping_url) = (variable("ORDERS_URL")?, variable("SHIPPING_URL")?);
    let outbox = Outbox::from_env(aws)?.queue("shipping", &shipping_url);
    let orders = orders_service(IdempotencyBuilder::from_env(aws)?.outbox(outbox), StandIn)?;
    let warehouse = warehouse_service(IdempotencyBuilder::from_env(aws)?)?;

    let sqs = aws_sdk_sqs::Client::new(aws);
    let stop = watch::Sender::new(false);
    // `try_join!` would drop one worker in the middle of a batch if the other one fails.
    let (orders, warehouse) = tokio::join!(
        run_together(orders.worker(sqs.clone(), orders_url), &stop),
        run_together(warehouse.worker(sqs, shipping_url), &stop),
    );
    Ok(orders.and(warehouse)?)
}

/// Runs a worker until the process must shut down, or until the other worker has stopped.
async fn run_together<B: Send + 'static>(
    worker: Worker<B>,
    stop: &watch::Sender<bool>,
) -> Result<(), Error> {
    let mut has_other_ended = stop.subscribe();
    let shutdown = async {
        tokio::select! {
            _ = has_other_ended.wait_for(|has_ended| *has_ended) => {}
            Ok(()) = tokio::signal::ctrl_c() => {}
            Some(()) = sigterm() => {}
        }
    };
    let ended = worker.run_until(shutdown).await;
    let _ = stop.send_replace(true);
    ended
}

#[cfg(unix)]
async fn sigterm() -> Option<()> {
    use tokio::signal::unix::{SignalKind, signal};

    signal(SignalKind::terminate()).ok()?.recv().await
}

#[cfg(not(unix))]
async fn sigterm() -> Option<()> {
    None
}
