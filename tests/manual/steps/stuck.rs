//! The procedure of "A message is stuck on a step" in `docs/charges.md`.

use std::sync::atomic::Ordering;
use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::internal::{RecordView, Store as _};
use lambda_idempotency::{DynamoDbStore, Key, Message, Outcome, SqsService, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::{Value, json};

use super::{Catalog, Order, check_outside, crash, order, start, with_steps};
use crate::bank::provider::Status;
use crate::bank::{Bank, Fate, PAUSES, Rules};
use crate::support::{DAY, text};

#[derive(Clone, Copy, Debug)]
struct Story {
    old_client: Rules,
    fate: Fate,
    /// The time from the charge to the cure.
    pause: Duration,
    is_back_in_stock: bool,
}

fn old_function(sandbox: &Sandbox, rules: Rules) -> Result<SqsService<Order>, TestError> {
    let (bank, catalog) = (Bank::of(sandbox).client(rules), sandbox.fake::<Catalog>());
    let handler = move |message| {
        let (bank, catalog) = (bank.clone(), catalog.clone());
        async move { check_outside(&bank, &catalog, message).await }
    };
    Ok(with_steps(sandbox, handler)?.key(Key::body("/order_id")?))
}

fn corrected_function(sandbox: &Sandbox) -> Result<SqsService<Order>, TestError> {
    let (bank, catalog) = (
        Bank::of(sandbox).client(Rules::All),
        sandbox.fake::<Catalog>(),
    );
    let handler = move |message: Message<Order>| {
        let (bank, catalog) = (bank.clone(), catalog.clone());
        async move {
            let order = &message.body;
            let mut item = json!({ "id": order.order_id });
            if message
                .step("lookup", |_| catalog.is_available(order))
                .repeat_within(Duration::MAX)
                .await?
            {
                let charge = |key| bank.charge(order.amount, key);
                // This client searches.
                let charge = message.step("charge", charge).repeat_within(Duration::MAX);
                item["charge_id"] = charge.await?.into();
            }
            Ok(Transaction::new().put("orders", item))
        }
    };
    Ok(with_steps(sandbox, handler)?.key(Key::body("/order_id")?))
}

/// Makes the write of `lambda-idempotency forget o-1 --step charge`.
async fn forget_step(sandbox: &Sandbox) -> Result<(), TestError> {
    let (table, id) = ("idempotency", "orders#o-1");
    let store = DynamoDbStore::new(sandbox.client(), table);
    let RecordView::Record(mut record) = store.read(id).await? else {
        panic!("the order has no record");
    };
    assert!(record.forget_step("charge"));
    let left = record
        .steps
        .into_iter()
        .map(|(name, json)| (name, text(&json)));
    let update = sandbox.client().update_item().table_name(table);
    update
        .key("id", text(id))
        .update_expression("SET steps = :left")
        .expression_attribute_values(":left", AttributeValue::M(left.collect()))
        .send()
        .await?;
    Ok(())
}

/// Leaves an order that neither the old nor the corrected function can complete.
async fn get_stuck(story: Story) -> Result<(Sandbox, Bank), TestError> {
    let ((sandbox, _), order) = (start().await?, order(40));
    let (bank, catalog) = (Bank::of(&sandbox), sandbox.fake::<Catalog>());
    bank.begin_with(&[story.fate]);
    let old = old_function(&sandbox, story.old_client)?;
    match story.fate {
        Fate::Answered => crash(&sandbox, &old, &order).await,
        _ => sandbox
            .deliver(&old, [&order])
            .await
            .assert_all(Outcome::Failed),
    }
    catalog.is_sold_out.store(true, Ordering::SeqCst);
    for function in [old, corrected_function(&sandbox)?] {
        let delivered = sandbox.deliver(&function, [&order]).await;
        let told = format!("{:?}", delivered.reports());
        assert!(told.contains("stuck-on-a-step"), "{story:?}: {told}");
    }
    sandbox.advance(story.pause);
    catalog
        .is_sold_out
        .store(!story.is_back_in_stock, Ordering::SeqCst);
    Ok((sandbox, bank))
}

/// Redrives the order, and returns the id of the charge that it uses.
async fn redrive(sandbox: &Sandbox) -> Result<Option<String>, TestError> {
    let function = corrected_function(sandbox)?;
    let first = sandbox.deliver(&function, [&order(40)]).await;
    if !first.coming_back().is_empty() {
        // The bank repeats a 500, or refuses the added reference, until it forgets the key.
        sandbox.advance(DAY);
        let second = sandbox.deliver(&function, [&order(40)]).await;
        second.assert_all(Outcome::Completed);
    }
    let saved = sandbox.items::<Value>("orders").await?.remove(0);
    Ok(saved["charge_id"].as_str().map(str::to_owned))
}

async fn cure(story: Story) -> Result<(), TestError> {
    let (sandbox, bank) = get_stuck(story).await?;
    forget_step(&sandbox).await?;
    let used = redrive(&sandbox).await?;
    assert_eq!(used.is_some(), story.is_back_in_stock, "{story:?}");
    if story.old_client == Rules::All {
        assert!(bank.paid_ids().len() <= 1, "charged twice: {story:?}");
    }
    for id in bank.paid_ids() {
        if Some(&id) != used.as_ref() {
            bank.set_status(&id, Status::Refunded);
        }
    }
    assert_eq!(bank.paid_ids(), Vec::from_iter(used), "{story:?}");
    Ok(())
}

#[tokio::test]
async fn a_cured_order_is_paid_once_or_is_sold_out_and_not_paid() -> Result<(), TestError> {
    for old_client in [Rules::All, Rules::OnlySendsTheKey] {
        for fate in Fate::OF_A_FIRST_REQUEST {
            for pause in PAUSES {
                for is_back_in_stock in [true, false] {
                    cure(Story {
                        old_client,
                        fate,
                        pause,
                        is_back_in_stock,
                    })
                    .await?;
                }
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_refund_before_the_redrive_leaves_the_order_unpaid() -> Result<(), TestError> {
    let story = Story {
        old_client: Rules::All,
        fate: Fate::Answered,
        pause: PAUSES[0],
        is_back_in_stock: true,
    };
    let (sandbox, bank) = get_stuck(story).await?;
    bank.set_status("ch_42", Status::Refunded);
    forget_step(&sandbox).await?;
    assert_eq!(redrive(&sandbox).await?.as_deref(), Some("ch_42"));
    assert!(bank.paid_ids().is_empty());
    Ok(())
}
