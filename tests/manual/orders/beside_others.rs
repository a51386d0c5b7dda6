//! The template's order beside a customer who cancels it, and beside the function that gives it up.

use lambda_idempotency_testing::{Cases, Mode, Sandbox, TestError};
use serde_json::{Value, json};

use super::{State, give_up, order, orders, start};

/// Cancels the order if it has this status, and releases its stock.
async fn cancel(sandbox: Sandbox, status: &str) -> Result<(), TestError> {
    let orders = sandbox.items::<Value>("orders").await?;
    if orders.iter().any(|order| order["status"] == status) {
        let canceled = json!({ "id": "o-1", "status": "canceled" });
        sandbox.seed("orders", [canceled]).await?;
        let tea = json!({ "id": "tea", "quantity": 5 });
        sandbox.seed("stock", [tea]).await?;
    }
    Ok(())
}

async fn beside_a_cancel_of(status: &'static str) -> Result<Cases, TestError> {
    // Whoever cancels a confirmed order finds its charge in the item, and can refund it.
    let each_charge_was_confirmed = async |sandbox: Sandbox| {
        let state = State::of(&sandbox).await?;
        assert_eq!((state.charges, state.parcels), (1, 1));
        assert_eq!(state.left, if state.status == "canceled" { 5 } else { 3 });
        Ok(())
    };
    let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
    let faults = faults.meanwhile(move |sandbox| cancel(sandbox, status));
    let order = order("o-1", 2, "good");
    faults
        .run(orders, [&order], each_charge_was_confirmed)
        .await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_customer_may_cancel_a_confirmed_order_but_not_a_reserved_one() -> Result<(), TestError> {
    beside_a_cancel_of("confirmed").await?;

    let failure = beside_a_cancel_of("reserved").await.unwrap_err();
    let report = failure.to_string();
    assert!(report.contains("messages were not done"), "{report}");
    assert!(report.contains(r#"returns {"Paid""#), "{report}");
    Ok(())
}

/// The template's README warns of this: a copy of the order is given up while the original is still
/// being retried, and the search does not show its charge yet.
#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn giving_up_beside_a_running_function_cancels_a_paid_order() -> Result<(), TestError> {
    let give_up_a_copy = async |sandbox: Sandbox| {
        let copy = order("o-1", 2, "good");
        let _ = sandbox.deliver(&give_up(sandbox.clone())?, [&copy]).await;
        Ok(())
    };
    let ends = [State::new("confirmed", 3, 1), State::new("canceled", 5, 0)];
    let invariant = async |sandbox: Sandbox| {
        let state = State::of(&sandbox).await?;
        assert!(ends.contains(&state), "{state:?}");
        Ok(())
    };
    let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
    let faults = faults.meanwhile(give_up_a_copy);
    let order = order("o-1", 2, "good");
    let failure = faults.run(orders, [&order], invariant).await;
    let report = failure.unwrap_err().to_string();
    let paid_and_canceled = format!("{:?}", State::new("canceled", 5, 1));
    assert!(report.contains(&paid_and_canceled), "{report}");
    Ok(())
}
