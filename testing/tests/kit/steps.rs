//! Handlers that charge in a step, at a provider that merges calls with one key and at one that does not.

use lambda_idempotency::{Claim, HandlerError, Key, Message, SqsService};
use lambda_idempotency_testing::{Calls, Cases, Sandbox, TestError};

use crate::shop::{Order, fulfill, order, shop};

/// Wires a handler that charges in a step before it ships.
fn charging(lab: Sandbox) -> Result<SqsService<Order>, TestError> {
    let provider = lab.fake::<Calls>();
    let pay_and_ship = move |message: Message<Order>| {
        let provider = provider.clone();
        async move {
            let charge = async |key: String| {
                provider.record("charge", key);
                Ok::<_, HandlerError>(())
            };
            message.step("charge", charge).await?;
            fulfill(message).await
        }
    };
    let builder = lab.idempotency().claim(Claim::First).steps();
    Ok(builder
        .build()?
        .sqs(pay_and_ship)
        .key(Key::body("/order_id")?))
}

async fn under_every_fault(effects: fn(&Calls) -> usize, most: usize) -> Result<Cases, TestError> {
    let lab = shop().await?;
    let order = order("o-1");
    lab.under_every_fault(charging, [&order], async |lab| {
        match effects(&lab.fake::<Calls>()) {
            effects if (1..=most).contains(&effects) => Ok(()),
            effects => Err(format!("{effects} charges").into()),
        }
    })
    .await
}

#[tokio::test]
async fn a_provider_that_merges_calls_charges_once() -> Result<(), TestError> {
    let cases = under_every_fault(|calls| calls.keys("charge"), 1).await?;
    assert_eq!((cases.left_out, cases.gaps()), (0, vec![]));
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run sizes` runs it"]
async fn one_fault_repeats_a_call_once_at_most() -> Result<(), TestError> {
    under_every_fault(|calls| calls.count("charge"), 2).await?;
    Ok(())
}

#[tokio::test]
async fn a_provider_that_ignores_keys_charges_twice_if_the_result_was_not_recorded()
-> Result<(), TestError> {
    let error = under_every_fault(|calls| calls.count("charge"), 1).await;
    let error = error.unwrap_err().to_string();
    let (case, _) = error.split_once('\n').unwrap_or_default();
    assert!(
        case.ends_with("(claim-first): the function crashes before request 2 (step)"),
        "{error}"
    );
    Ok(())
}
