//! Orders that were charged, and come back after days or after a deployment.

use std::sync::Mutex;
use std::sync::atomic::Ordering;

use lambda_idempotency::{HandlerError, Message, Outcome, SqsService, Transaction};
use lambda_idempotency_testing::{Sandbox, SqsMessage, TestError};
use serde_json::{Value, json};

use super::{Catalog, Order, crash, order, start, with_steps};
use crate::support::DAY;

/// A provider that has forgotten each key by the next call, but keeps it as the charge's reference.
#[derive(Default)]
struct Bank {
    references: Mutex<Vec<String>>,
}

impl Bank {
    /// The first charge of 99 takes effect, and then times out.
    async fn charge(&self, amount: u64, key: String) -> std::io::Result<String> {
        let mut references = self.references.lock().unwrap();
        references.push(key);
        match (amount, references.len()) {
            (99, 1) => Err(std::io::ErrorKind::TimedOut.into()),
            _ => Ok("ch_42".to_owned()),
        }
    }

    async fn find_charge(&self, key: &str) -> std::io::Result<Option<String>> {
        let references = self.references.lock().unwrap();
        Ok(references
            .iter()
            .any(|one| one == key)
            .then(|| "ch_42".to_owned()))
    }
}

/// The versions of a handler that are deployed one after another.
#[derive(Clone, Copy)]
enum Version {
    ChecksOutsideAStep,
    SearchesFirst,
    ChecksInANewStep,
    AlwaysReachesTheCharge,
}

async fn pay(
    sandbox: Sandbox,
    version: Version,
    message: Message<Order>,
) -> Result<Transaction, HandlerError> {
    let (bank, catalog, order) = (
        sandbox.fake::<Bank>(),
        sandbox.fake::<Catalog>(),
        &message.body,
    );
    let charge_if = async |is_available| match is_available {
        true => message
            .step("charge", |key| bank.charge(order.amount, key))
            .await
            .map(Some),
        false => Ok(None),
    };
    let charge_id = match version {
        Version::ChecksOutsideAStep => charge_if(catalog.is_available(order).await?).await?,
        Version::ChecksInANewStep => {
            charge_if(
                message
                    .step("lookup", |_| catalog.is_available(order))
                    .await?,
            )
            .await?
        }
        Version::SearchesFirst => {
            let charge = async |key: String| match bank.find_charge(&key).await? {
                Some(charge_id) => Ok(charge_id),
                None => bank.charge(order.amount, key).await,
            };
            let charge_id = message.step("charge", charge).await?;
            Some(charge_id)
        }
        Version::AlwaysReachesTheCharge => {
            let charge = async |key: String| match bank.find_charge(&key).await? {
                None if catalog.is_available(order).await? => {
                    bank.charge(order.amount, key).await.map(Some)
                }
                earlier => Ok(earlier),
            };
            message.step("charge", charge).await?
        }
    };
    Ok(Transaction::new().put(
        "orders",
        json!({ "id": order.order_id, "charge_id": charge_id }),
    ))
}

fn deploy(sandbox: &Sandbox, version: Version) -> SqsService<Order> {
    let own = sandbox.clone();
    with_steps(sandbox, move |message| pay(own.clone(), version, message)).unwrap()
}

async fn expect(sandbox: &Sandbox, version: Version, order: &SqsMessage, outcome: Outcome) {
    sandbox
        .deliver(&deploy(sandbox, version), [order])
        .await
        .assert_all(outcome);
}

fn charges(sandbox: &Sandbox) -> usize {
    sandbox.fake::<Bank>().references.lock().unwrap().len()
}

#[tokio::test]
async fn only_a_search_keeps_a_late_redrive_from_charging_again() -> Result<(), TestError> {
    for (version, expected) in [
        (Version::ChecksOutsideAStep, 2),
        (Version::SearchesFirst, 1),
    ] {
        let ((sandbox, _), order) = (start().await?, order(99));
        expect(&sandbox, version, &order, Outcome::Failed).await;
        sandbox.advance(3 * DAY);
        expect(&sandbox, version, &order, Outcome::Completed).await;
        assert_eq!(charges(&sandbox), expected);
    }
    Ok(())
}

#[tokio::test]
async fn a_stuck_order_needs_its_old_step_and_no_new_one() -> Result<(), TestError> {
    for has_result in [true, false] {
        let ((sandbox, _), order) = (start().await?, order(if has_result { 40 } else { 99 }));
        match has_result {
            true => {
                crash(
                    &sandbox,
                    &deploy(&sandbox, Version::ChecksOutsideAStep),
                    &order,
                )
                .await
            }
            false => {
                expect(
                    &sandbox,
                    Version::ChecksOutsideAStep,
                    &order,
                    Outcome::Failed,
                )
                .await
            }
        }
        expect(&sandbox, Version::ChecksInANewStep, &order, Outcome::Failed).await;
        sandbox
            .fake::<Catalog>()
            .is_sold_out
            .store(true, Ordering::SeqCst);
        expect(
            &sandbox,
            Version::ChecksOutsideAStep,
            &order,
            Outcome::Failed,
        )
        .await;

        expect(
            &sandbox,
            Version::AlwaysReachesTheCharge,
            &order,
            Outcome::Completed,
        )
        .await;
        assert_eq!(
            sandbox.items::<Value>("orders").await?[0]["charge_id"],
            "ch_42"
        );
        expect(
            &sandbox,
            Version::AlwaysReachesTheCharge,
            &super::order(7),
            Outcome::Completed,
        )
        .await;
        assert_eq!(charges(&sandbox), 1);
    }
    Ok(())
}

#[tokio::test]
async fn a_step_can_be_added_after_the_last_one() -> Result<(), TestError> {
    let ((sandbox, _), order) = (start().await?, order(40));
    crash(&sandbox, &deploy(&sandbox, Version::SearchesFirst), &order).await;
    let own = sandbox.clone();
    let with_receipt = with_steps(&sandbox, move |message: Message<Order>| {
        let (attempt, provider) = (message.attempt().clone(), own.provider());
        let paid = pay(own.clone(), Version::SearchesFirst, message);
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
    assert_eq!(charges(&sandbox), 1);
    Ok(())
}

/// `docs/options.md` warns of the rule.
#[tokio::test]
async fn an_age_limit_loses_a_charged_order_in_skip_if_but_not_in_a_step() -> Result<(), TestError>
{
    let ((sandbox, _), order) = (start().await?, order(40));
    let (own, limit) = (sandbox.clone(), sandbox.now() + DAY);
    let service = with_steps(&sandbox, move |message: Message<Order>| {
        let sandbox = own.clone();
        async move {
            let is_old = async |_| Ok::<_, HandlerError>(sandbox.now() > limit);
            match message.step("age", is_old).await? {
                true => Ok(Transaction::new()),
                false => pay(sandbox, Version::SearchesFirst, message).await,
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
                charges(&sandbox),
                sandbox.items::<Value>("orders").await?.len()
            ),
            (1, orders)
        );
    }
    Ok(())
}
