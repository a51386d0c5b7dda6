//! The options for a worker that someone supervises.

use std::time::Duration;

use lambda_idempotency::{ErrorKind, Message};
use lambda_idempotency_testing::{Fault, Sandbox, TestError};

const QUEUE: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/payments";

#[tokio::test]
async fn a_worker_gives_up_once_its_polls_have_failed_for_long_enough() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().start_embedded().await?;
    let builder = sandbox.idempotency().exit_if_threads_are_blocked(false);
    let service = builder.build()?.sqs(async |_: Message<u32>| Ok(()));
    let revoked = Fault::code("InvalidClientTokenId");
    sandbox.wire().always("ReceiveMessage", revoked);
    let worker = service.worker(sandbox.sqs(), QUEUE);
    let worker = worker.give_up_after(Duration::from_secs(10));
    let ended = worker.run_until(std::future::pending()).await;
    assert_eq!(ended.unwrap_err().kind(), ErrorKind::Configuration);
    Ok(())
}
