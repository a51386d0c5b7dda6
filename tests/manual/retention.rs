//! The programs of `docs/retention.md`.

use std::time::Duration;

use lambda_idempotency::{HandlerError, Key, Message, Outcome, Retention, SqsBatch};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::support::{DAY, HOUR, MINUTE};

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

/// The two remedies of the error for `fingerprint_except` with a short retention. `docs/changing.md`
/// warns of the longer retention, too.
#[tokio::test]
async fn a_longer_retention_drops_a_purchase_whose_key_recurs() -> Result<(), TestError> {
    let purchase = |time| sqs::json(&json!({ "id": "ada/tea", "sent_at": time }));
    for (is_increased, on_later_days) in [(false, Outcome::Completed), (true, Outcome::Duplicate)] {
        let sandbox = Sandbox::builder().start().await?;
        let service = |retention: Duration| {
            let idempotency = sandbox.idempotency().retention(retention).build()?;
            let service = idempotency.sqs(async |_: Message<Value>| Ok::<_, HandlerError>(()));
            service
                .key(Key::body("/id")?)
                .fingerprint_except("/sent_at")
        };
        let batch: SqsBatch = serde_json::from_str(&sqs::event([&purchase(0)]).to_string())?;
        let (refusing, context) = (service(HOUR)?, sqs::context(sandbox.now() + MINUTE));
        let error = refusing.process(batch, &context).await.unwrap_err();
        let condition = "Increase the retention only if no key recurs";
        assert!(error.to_string().contains(condition), "{error}");

        let service = match is_increased {
            true => service(14 * DAY)?,
            false => refusing.without_fingerprint(),
        };
        for (day, outcome) in [
            (0, Outcome::Completed),
            (2, on_later_days),
            (4, on_later_days),
        ] {
            let first = sandbox.deliver(&service, [&purchase(day)]).await;
            first.assert_all(outcome);
            let resent = sandbox.deliver(&service, [&purchase(day + 1)]).await;
            resent.assert_all(Outcome::Duplicate);
            sandbox.advance(DAY);
        }
    }
    Ok(())
}

/// `docs/changing.md` lets the old retention pass before a queue keeps its messages longer.
#[tokio::test]
async fn a_longer_retention_does_not_cover_a_record_that_exists_already() -> Result<(), TestError> {
    for (first_retention, after_the_redrive) in [(7, Outcome::Completed), (60, Outcome::Duplicate)]
    {
        let sandbox = Sandbox::builder().start().await?;
        let service = |days| {
            let idempotency = sandbox.idempotency().retention(Retention::days(days));
            let idempotency = idempotency.build().unwrap();
            idempotency.sqs(async |_: Message<u32>| Ok::<_, HandlerError>(()))
        };
        let message = sqs::json(&1);
        let delivered = sandbox.deliver(&service(first_retention), [&message]).await;
        delivered.assert_all(Outcome::Completed);
        sandbox.advance(10 * DAY);
        let redriven = sandbox.deliver(&service(60), [&message]).await;
        redriven.assert_all(after_the_redrive);
    }
    Ok(())
}
