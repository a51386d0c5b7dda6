//! The programs of `docs/retention.md`.

use std::time::Duration;

use lambda_idempotency::{HandlerError, Message, Outcome, Retention};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};

#[tokio::test]
async fn a_message_runs_again_after_its_record_has_expired() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().start().await?;
    let builder = sandbox.idempotency();
    let idempotency = builder
        .consumer("payments")
        .retention(Retention::days(90))
        .build()?;
    let service = idempotency.sqs(async |_: Message<u32>| Ok::<_, HandlerError>(()));
    let message = sqs::json(&1);
    for (days, outcome) in [
        (0, Outcome::Completed),
        (89, Outcome::Duplicate),
        (2, Outcome::Completed),
    ] {
        sandbox.advance(Duration::from_hours(days * 24));
        sandbox
            .deliver(&service, [&message])
            .await
            .assert_all(outcome);
    }
    Ok(())
}
