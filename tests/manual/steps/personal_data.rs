//! What "What is saved, and what runs again" in `docs/steps.md` says about personal data.

use lambda_idempotency::{HandlerError, Message, Outcome};
use lambda_idempotency_testing::{Sandbox, TestError};

use super::{Order, order, with_steps};
use crate::bank::provider::pay;
use crate::bank::{Bank, Fate, Rules};
use crate::support::{MINUTE, Remote};

/// Delivers an order whose first call fails, changes the customer's data, and returns the retry's outcome.
async fn retry_after_a_change<Fut: Future<Output = Result<(), HandlerError>> + Send + 'static>(
    sandbox: &Sandbox,
    (before, after): (&'static str, &'static str),
    handle: impl Fn(Sandbox, Message<Order>) -> Fut + Send + Sync + 'static,
) -> Result<Outcome, TestError> {
    let (own, order) = (sandbox.clone(), order(40));
    let service = with_steps(sandbox, move |message| handle(own.clone(), message))?;
    sandbox.fake::<Remote>().set(before);
    sandbox
        .deliver(&service, [&order])
        .await
        .assert_all(Outcome::Failed);
    sandbox.fake::<Remote>().set(after);
    sandbox.advance(3 * MINUTE);
    Ok(sandbox.deliver(&service, [&order]).await.reports()[0].outcome)
}

async fn read(sandbox: &Sandbox) -> std::io::Result<String> {
    sandbox.fake::<Remote>().fetch("c-1").await
}

#[tokio::test]
async fn a_retry_mails_an_erased_address_only_if_a_step_has_saved_it() -> Result<(), TestError> {
    for (is_saved, mails) in [(true, vec!["ada@example.com"]), (false, vec![])] {
        let sandbox = Sandbox::builder().start().await?;
        let notify = move |sandbox: Sandbox, message: Message<Order>| async move {
            let saved = match is_saved {
                true => Some(message.step("address", |_| read(&sandbox)).await?),
                false => None,
            };
            let is_first = message.delivery().receive_count() == Some(1);
            let mail = async |key| {
                let address = saved.unwrap_or(read(&sandbox).await?);
                if is_first {
                    return Err(HandlerError::from("the mail server is down"));
                }
                if !address.is_empty() {
                    sandbox.provider().call("mail", key, address).await?;
                }
                Ok(())
            };
            message.step("mail", mail).await
        };
        let outcome = retry_after_a_change(&sandbox, ("ada@example.com", ""), notify).await?;
        assert_eq!(outcome, Outcome::Completed);
        assert_eq!(sandbox.provider().answers::<String>("mail"), mails);
    }
    Ok(())
}

#[tokio::test]
async fn a_charge_in_doubt_survives_a_new_card_only_if_a_step_has_saved_the_card_s_id()
-> Result<(), TestError> {
    for (is_saved, outcome) in [(true, Outcome::Completed), (false, Outcome::Failed)] {
        let sandbox = Sandbox::builder().start().await?;
        Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
        let charge = move |sandbox: Sandbox, message: Message<Order>| async move {
            let card_id = match is_saved {
                true => message.step("card", |_| read(&sandbox)).await?,
                false => read(&sandbox).await?,
            };
            let bank = Bank::of(&sandbox).client(Rules::All);
            message
                .step("charge", |key| pay(&bank, key, &card_id, 40))
                .await?;
            Ok(())
        };
        assert_eq!(
            retry_after_a_change(&sandbox, ("card-1", "card-2"), charge).await?,
            outcome
        );
        assert_eq!(Bank::of(&sandbox).paid_amounts(), [40]);
    }
    Ok(())
}
