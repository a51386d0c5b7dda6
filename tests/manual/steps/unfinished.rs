//! Orders that were charged, and come back after days or after a deployment.

use lambda_idempotency::{HandlerError, Message, Outcome, Transaction};
use lambda_idempotency_testing::TestError;
use serde_json::Value;

use super::{Order, charges, crash, order, pay, start, with_steps};
use crate::support::DAY;

#[tokio::test]
async fn a_step_can_be_added_after_the_last_one() -> Result<(), TestError> {
    let ((sandbox, bank), order) = (start().await?, order(40));
    let own = bank.clone();
    let without_receipt = with_steps(&sandbox, move |message| pay(own.clone(), message))?;
    crash(&sandbox, &without_receipt, &order).await;
    let own = sandbox.clone();
    let with_receipt = with_steps(&sandbox, move |message: Message<Order>| {
        let (attempt, provider) = (message.attempt().clone(), own.provider());
        let paid = pay(bank.clone(), message);
        async move {
            let paid = paid.await?;
            attempt
                .step("receipt", |key| provider.call("receipt", key, ()))
                .await?;
            Ok(paid)
        }
    })?;
    sandbox
        .deliver(&with_receipt, [&order])
        .await
        .assert_all(Outcome::Completed);
    assert_eq!(charges(&sandbox).len(), 1);
    Ok(())
}

/// The rustdoc of `skip_if` warns of the rule.
#[tokio::test]
async fn an_age_limit_loses_a_charged_order_in_skip_if_but_not_in_a_step() -> Result<(), TestError>
{
    let ((sandbox, bank), order) = (start().await?, order(40));
    let (own, limit) = (sandbox.clone(), sandbox.now() + DAY);
    let service = with_steps(&sandbox, move |message: Message<Order>| {
        let (sandbox, bank) = (own.clone(), bank.clone());
        async move {
            let is_old = async |_| Ok::<_, HandlerError>(sandbox.now() > limit);
            match message.step("age", is_old).await? {
                true => Ok(Transaction::new()),
                false => pay(bank, message).await,
            }
        }
    })?;
    let own = sandbox.clone();
    let with_rule = service.clone().skip_if(move |_| own.now() > limit);
    crash(&sandbox, &with_rule, &order).await;
    sandbox.advance(DAY);
    for (service, outcome, orders) in [
        (with_rule, Outcome::Skipped, 0),
        (service, Outcome::Completed, 1),
    ] {
        sandbox
            .deliver(&service, [&order])
            .await
            .assert_all(outcome);
        assert_eq!(
            (
                charges(&sandbox).len(),
                sandbox.items::<Value>("orders").await?.len()
            ),
            (1, orders)
        );
    }
    Ok(())
}
