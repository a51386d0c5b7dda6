//! The stories of "Choose a key" and "When a call is repeated" in `docs/steps.md`.

use std::time::Duration;

use lambda_idempotency::{HandlerError, Message, Outcome, SqsBatch, Transaction};
use lambda_idempotency_testing::{TestError, sqs};

use super::{Bank, Order, charges, order, pay, service, start, with_steps};
use crate::bank::{self, Fate, Rules};
use crate::support::{DAY, HOUR, MINUTE};

async fn pay_soon(bank: Bank, message: Message<Order>) -> Result<Transaction, HandlerError> {
    let charge = |key| bank.charge(message.body.amount, key);
    let window = Duration::from_secs(50 * 60);
    let charge_id = message.step("charge", charge).repeat_within(window).await?;
    Ok(Transaction::new().put("orders", serde_json::json!({ "id": charge_id })))
}

#[tokio::test]
async fn steps_without_a_key_fail_before_the_handler() -> Result<(), TestError> {
    let (sandbox, bank) = start().await?;
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let function = idempotency.sqs(move |message| pay(bank.clone(), message));
    let event: SqsBatch = serde_json::from_str(&sqs::event([&order(40)]).to_string())?;
    let context = sqs::context(sandbox.now() + MINUTE);
    let error = function.process(event, &context).await.unwrap_err();
    assert!(
        error.to_string().contains("steps.md#choose-a-key"),
        "{error}"
    );
    assert_eq!(bank::Bank::of(&sandbox).requests(), 0);
    Ok(())
}

#[tokio::test]
async fn a_charge_from_friday_is_not_repeated_on_monday() -> Result<(), TestError> {
    let ((sandbox, _), order) = (start().await?, order(40));
    let bank = bank::Bank::of(&sandbox);
    bank.begin_with(&[Fate::LosesItsAnswer]);
    let function = service(sandbox.idempotency(), bank.client(Rules::OnlySendsTheKey))?;
    let friday = sandbox.deliver(&function, [&order]).await;
    friday.assert_all(Outcome::Failed);

    sandbox.advance(3 * DAY);
    let monday = sandbox.deliver(&function, [&order.sent_again()]).await;
    monday.assert_all(Outcome::Failed);
    let shown = "has no result, and was not called again, because its window of 23 hours opened 72 hours ago";
    let told = format!("{:?}", monday.reports());
    assert!(told.contains(shown), "{told}");
    assert_eq!(charges(&sandbox), [40]);
    Ok(())
}

#[tokio::test]
async fn a_provider_that_forgets_after_an_hour_needs_a_shorter_window() -> Result<(), TestError> {
    for (is_short, pause, outcome, expected) in [
        (true, 45 * MINUTE, Outcome::Completed, &[40][..]),
        (true, 2 * HOUR, Outcome::Failed, &[40]),
        // The page warns of this.
        (false, 2 * HOUR, Outcome::Completed, &[40, 40]),
    ] {
        let ((sandbox, _), order) = (start().await?, order(40));
        let bank = bank::Bank::of(&sandbox);
        bank.begin_with(&[Fate::LosesItsAnswer]);
        bank.remember_keys_for(HOUR);
        let client = bank.client(Rules::OnlySendsTheKey);
        let function = match is_short {
            true => with_steps(&sandbox, move |message| pay_soon(client.clone(), message))?,
            false => service(sandbox.idempotency(), client)?,
        };
        for outcome in [Outcome::Failed, outcome] {
            let delivered = sandbox.deliver(&function, [&order]).await;
            delivered.assert_all(outcome);
            sandbox.advance(pause);
        }
        assert_eq!(charges(&sandbox), expected);
    }
    Ok(())
}

/// The page's advice for outages: a harmless request comes first.
async fn pay_if_up(bank: Bank, message: Message<Order>) -> Result<Transaction, HandlerError> {
    bank.ping().await?;
    pay(bank, message).await
}

#[tokio::test]
async fn a_request_before_the_step_keeps_its_window_closed_over_a_weekend() -> Result<(), TestError>
{
    for (asks_first, on_monday, expected) in [
        (true, Outcome::Completed, &[40][..]),
        (false, Outcome::Failed, &[]),
    ] {
        let ((sandbox, _), order) = (start().await?, order(40));
        let bank = bank::Bank::of(&sandbox);
        let client = bank.client(Rules::CannotSearch);
        let function = if asks_first {
            with_steps(&sandbox, move |message| pay_if_up(client.clone(), message))?
        } else {
            service(sandbox.idempotency(), client)?
        };
        bank.go_down_for(60 * HOUR);
        for _ in 0..5 {
            let delivered = sandbox.deliver(&function, [&order]).await;
            delivered.assert_all(Outcome::Failed);
            sandbox.advance(13 * HOUR);
        }
        let redriven = sandbox.deliver(&function, [&order.sent_again()]).await;
        redriven.assert_all(on_monday);
        assert_eq!(charges(&sandbox), expected);
    }
    Ok(())
}
