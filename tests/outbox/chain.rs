//! Two functions in a chain, under every fault of the first.

use std::cell::Cell;

use lambda_idempotency::{Key, SqsService, Transaction, Update};
use lambda_idempotency_testing::{Gap, Mode, Sandbox, TestError};
use serde_json::Value;

use crate::support::*;

fn warehouse(lab: &Sandbox) -> SqsService<u32> {
    service(lab.idempotency().consumer("warehouse"), |_| {
        let parcels = Update::of("items").key("id", "parcels");
        Transaction::new().write(parcels.add("shipped :one").value(":one", 1))
    })
}

/// Hands all copies on, and returns the number of parcels.
async fn parcels(lab: &Sandbox, warehouse: SqsService<u32>) -> Result<u64, TestError> {
    let end = lab.deliver(&warehouse, &lab.sent_to(SHIPPING)).await;
    assert!(end.coming_back().is_empty(), "{end:?}");
    let items = lab.items::<Value>("items").await?;
    Ok(items
        .iter()
        .filter_map(|item| item["shipped"].as_u64())
        .sum())
}

/// O2, O3, O5.
#[tokio::test]
async fn an_order_becomes_one_parcel() -> Tested {
    let (lab, has_repeated) = (start().await, Cell::new(false));
    let invariant = async |lab: Sandbox| {
        has_repeated.set(has_repeated.get() || copies(&lab, SHIPPING) == "1 1");
        assert_eq!(parcels(&lab, warehouse(&lab)).await?, 1);
        assert_eq!(lab.sent::<u32>(SHIPPING)?, [1]);
        assert!(rows(&lab).await.is_empty());
        Ok(())
    };
    let faults = lab.every_fault().modes([Mode::ClaimFirst]);
    faults
        .accept(Gap::NotSentAgain)
        .run(|lab| Ok(shop(&lab, place)), &orders(1), invariant)
        .await?;
    assert!(has_repeated.get());
    Ok(())
}

/// O1, O2, O3, O5.
#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn two_orders_for_the_last_unit_become_one_parcel_and_one_mail() -> Tested {
    let lab = start().await;
    stock(&lab, 1).await?;
    let invariant = async |lab: Sandbox| {
        let told = [lab.sent::<u32>(SHIPPING)?, lab.sent(MAIL)?];
        assert!(told == [[1], [2]] || told == [[2], [1]], "{told:?}");
        assert_eq!(parcels(&lab, warehouse(&lab)).await?, 1);
        assert!(rows(&lab).await.is_empty());
        Ok(())
    };
    let faults = lab.every_fault().modes([Mode::Grouped]);
    faults
        .accept(Gap::NotSentAgain)
        .run(|lab| Ok(shop(&lab, reserve)), &orders(2), invariant)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_warehouse_that_ignores_the_identity_is_found_out() {
    let invariant = async |lab: Sandbox| {
        let id_of_sqs = Key::from_fn(|delivery| delivery.message_id().map(str::to_owned));
        match parcels(&lab, warehouse(&lab).key(id_of_sqs)).await? {
            1 => Ok(()),
            count => Err(format!("{count} parcels").into()),
        }
    };
    let lab = start().await;
    let end = lab
        .under_every_fault(|lab| Ok(shop(&lab, place)), &orders(1), invariant)
        .await;
    assert_says(end.unwrap_err(), &["2 parcels", "(request of the outbox)"]);
}
