//! The template's handler meets a bank that forgets keys, replays errors and searches late.

use std::time::Duration;

use lambda_idempotency::Outcome;
use lambda_idempotency_testing::{Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};

use super::{
    State, WithWindow, builder, expect, give_up, give_up_service, order, orders_service,
    orders_with, start,
};
use crate::bank::provider::Status;
use crate::bank::{Bank, Fate, PAUSES, Rules, SEARCH_LAG, succeeded};
use crate::support::{DAY, MINUTE};

async fn start_with(fates: &[Fate]) -> Result<(Sandbox, Bank), TestError> {
    let sandbox = start().await?;
    let bank = Bank::of(&sandbox);
    bank.begin_with(fates);
    Ok((sandbox, bank))
}

async fn deliver(sandbox: &Sandbox, rules: Rules, order: &SqsMessage) -> Outcome {
    let function = orders_with(sandbox, rules).unwrap();
    let delivered = sandbox.deliver(&function, [&order.sent_again()]).await;
    delivered.outcomes()[0].unwrap()
}

/// Plays 30 stories, and returns the card and the final state of each one that ends wrong.
async fn wrong_stories(rules: Rules) -> Result<Vec<(&'static str, State)>, TestError> {
    let mut wrong = Vec::new();
    for (card, right) in [
        ("good", State::new("confirmed", 3, 1)),
        ("expired", State::new("declined", 5, 0)),
    ] {
        for fate in Fate::OF_A_FIRST_REQUEST {
            for pause in PAUSES {
                let (sandbox, _) = start_with(&[fate]).await?;
                for pause in [Duration::ZERO, pause, pause, 3 * DAY] {
                    sandbox.advance(pause);
                    deliver(&sandbox, rules, &order("o-1", 2, card)).await;
                }
                let state = State::of(&sandbox).await?;
                if state != right {
                    wrong.push((card, state));
                }
            }
        }
    }
    Ok(wrong)
}

#[tokio::test]
async fn the_template_is_right_in_every_story() -> Result<(), TestError> {
    assert_eq!(wrong_stories(Rules::All).await?, []);
    Ok(())
}

#[tokio::test]
async fn a_client_that_only_sends_the_key_needs_an_operator_but_never_charges_twice()
-> Result<(), TestError> {
    let unfinished = wrong_stories(Rules::OnlySendsTheKey).await?;
    // For each card, the bank repeats its 500 in six stories, and two retries come after three days.
    assert_eq!(unfinished.len(), 2 * (6 + 2));
    for (card, state) in unfinished {
        assert!(
            state.status == "reserved" && state.charges <= 1,
            "{card}: {state:?}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn without_a_search_a_redrive_calls_only_while_the_bank_knows_the_key()
-> Result<(), TestError> {
    for (fate, days, status, charges) in [
        (Fate::LosesItsAnswer, 6, "confirmed", 1),
        (Fate::NeverArrives, 6, "confirmed", 1),
        // The bank repeats its 500, so these orders wait for an operator.
        (Fate::FailsWithACharge, 6, "reserved", 1),
        (Fate::FailsWithoutACharge, 6, "reserved", 0),
        // The window has passed, so these orders wait, too.
        (Fate::LosesItsAnswer, 8, "reserved", 1),
        (Fate::FailsWithACharge, 8, "reserved", 1),
    ] {
        let ((sandbox, bank), order) = (start_with(&[fate]).await?, order("o-1", 2, "good"));
        bank.remember_keys_for(7 * DAY);
        let client = WithWindow::<{ 7 * 24 - 1 }>(bank.client(Rules::OnlySendsTheKey));
        let function = orders_service(builder(&sandbox), client)?;
        sandbox
            .deliver(&function, [&order])
            .await
            .assert_all(Outcome::Failed);
        sandbox.advance(days * DAY);
        let redriven = sandbox.deliver(&function, [&order.sent_again()]).await;
        assert_eq!(redriven.coming_back().is_empty(), status == "confirmed");
        let state = State::of(&sandbox).await?;
        assert_eq!((state.status.as_str(), state.charges), (status, charges));
    }
    Ok(())
}

#[tokio::test]
async fn a_client_that_takes_any_charge_ships_a_declined_order() -> Result<(), TestError> {
    let unpaid = State {
        charges: 0,
        ..State::new("confirmed", 3, 1)
    };
    assert_eq!(
        wrong_stories(Rules::TakesAnyCharge).await?,
        vec![("expired", unpaid); 5]
    );
    Ok(())
}

#[tokio::test]
async fn a_409_or_a_429_is_no_declined_card() -> Result<(), TestError> {
    for code in [409, 429] {
        for (rules, status, left) in [
            (Rules::All, "confirmed", 3),
            (Rules::DeclinesAny4xx, "declined", 5),
        ] {
            let (sandbox, _) = start_with(&[Fate::LosesItsAnswer, Fate::TurnedAway(code)]).await?;
            for _ in 0..3 {
                deliver(&sandbox, rules, &order("o-1", 2, "good")).await;
                sandbox.advance(3 * MINUTE);
            }
            expect(sandbox, status, left, 1).await?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn an_order_stays_reserved_while_its_charge_is_pending() -> Result<(), TestError> {
    for (end, status, left, charges) in [
        (succeeded("ch_42"), "confirmed", 3, 1),
        (Status::Declined, "declined", 5, 0),
    ] {
        let ((sandbox, bank), order) = (start_with(&[]).await?, order("o-1", 2, "slow"));
        for pause in [Duration::ZERO].into_iter().chain(PAUSES) {
            sandbox.advance(pause);
            assert_eq!(deliver(&sandbox, Rules::All, &order).await, Outcome::Failed);
        }
        let given_up = sandbox.deliver(&give_up(sandbox.clone())?, [&order]).await;
        given_up.assert_all(Outcome::Failed);
        expect(sandbox.clone(), "reserved", 3, 0).await?;

        bank.set_status("ch_42", end);
        assert_eq!(
            deliver(&sandbox, Rules::All, &order).await,
            Outcome::Completed
        );
        assert_eq!(bank.requests(), 2, "only while the search shows nothing");
        expect(sandbox, status, left, charges).await?;
    }
    Ok(())
}

/// `docs/changing.md` warns of this deployment.
#[tokio::test]
async fn a_reference_that_is_added_to_an_unfinished_order_charges_twice() -> Result<(), TestError> {
    let (sandbox, bank) = start_with(&[Fate::LosesItsAnswer]).await?;
    let order = order("o-1", 2, "good");
    deliver(&sandbox, Rules::OnlySendsTheKey, &order).await;
    for (pause, outcome) in [(3 * MINUTE, Outcome::Failed), (DAY, Outcome::Completed)] {
        sandbox.advance(pause);
        assert_eq!(deliver(&sandbox, Rules::All, &order).await, outcome);
    }
    assert_eq!(bank.paid_amounts(), [900, 900]);
    Ok(())
}

#[tokio::test]
async fn giving_up_is_right_once_the_search_shows_every_request() -> Result<(), TestError> {
    for (fate, card, pause, status, left, charges) in [
        (Fate::LosesItsAnswer, "good", SEARCH_LAG, "confirmed", 3, 1),
        (Fate::FailsWithACharge, "good", 3 * DAY, "confirmed", 3, 1),
        (
            Fate::LosesItsAnswer,
            "expired",
            SEARCH_LAG,
            "canceled",
            5,
            0,
        ),
        (Fate::FailsWithACharge, "expired", 3 * DAY, "canceled", 5, 0),
        (Fate::NeverArrives, "good", SEARCH_LAG, "canceled", 5, 0),
        (Fate::FailsWithoutACharge, "good", 3 * DAY, "canceled", 5, 0),
        // Too early: a paid order is canceled, as the README warns.
        (Fate::LosesItsAnswer, "good", 3 * MINUTE, "canceled", 5, 1),
    ] {
        let ((sandbox, _), order) = (start_with(&[fate]).await?, order("o-1", 2, card));
        assert_eq!(deliver(&sandbox, Rules::All, &order).await, Outcome::Failed);
        sandbox.advance(pause);
        let given_up = sandbox.deliver(&give_up(sandbox.clone())?, [&order]).await;
        given_up.assert_all(Outcome::Completed);
        assert_eq!(
            deliver(&sandbox, Rules::All, &order).await,
            Outcome::Duplicate
        );
        expect(sandbox, status, left, charges).await?;
    }
    Ok(())
}

/// The template's README warns of this function.
#[tokio::test]
async fn giving_up_without_a_search_cancels_a_paid_order() -> Result<(), TestError> {
    let (sandbox, bank) = start_with(&[Fate::LosesItsAnswer]).await?;
    let order = order("o-1", 2, "good");
    deliver(&sandbox, Rules::OnlySendsTheKey, &order).await;
    sandbox.advance(SEARCH_LAG);
    let give_up = give_up_service(builder(&sandbox), bank.client(Rules::OnlySendsTheKey))?;
    let given_up = sandbox.deliver(&give_up, [&order]).await;
    given_up.assert_all(Outcome::Completed);
    expect(sandbox, "canceled", 5, 1).await
}

async fn clear(sandbox: &Sandbox, table: &str) -> Result<(), TestError> {
    for item in crate::support::scan(sandbox, table).await? {
        let delete = sandbox.client().delete_item().table_name(table);
        delete.key("id", item["id"].clone()).send().await?;
    }
    Ok(())
}

/// Delivers the order `o-1` with a wrong quantity, and undoes its writes and its charge.
async fn undone_order(fate: Fate) -> Result<(Sandbox, Bank), TestError> {
    let (sandbox, bank) = start_with(&[fate]).await?;
    deliver(&sandbox, Rules::All, &order("o-1", 1, "good")).await;
    clear(&sandbox, "orders").await?;
    sandbox
        .seed("stock", [json!({ "id": "tea", "quantity": 5 })])
        .await?;
    for id in bank.paid_ids() {
        bank.set_status(&id, Status::Refunded);
    }
    Ok((sandbox, bank))
}

/// The rule of "forget" in `cli/explain.md`.
#[tokio::test]
async fn a_correction_under_a_new_id_is_paid_once() -> Result<(), TestError> {
    for fate in Fate::OF_A_FIRST_REQUEST {
        for pause in PAUSES {
            let (sandbox, bank) = undone_order(fate).await?;
            sandbox.advance(pause);
            // The record that was kept refuses a correction under the old id.
            for (id, outcome) in [("o-1", Outcome::Failed), ("o-2", Outcome::Completed)] {
                assert_eq!(
                    deliver(&sandbox, Rules::All, &order(id, 2, "good")).await,
                    outcome
                );
            }
            let orders = sandbox.items::<Value>("orders").await?;
            assert_eq!(json!(bank.paid_ids()), json!([orders[0]["charge_id"]]));
            assert_eq!(State::of(&sandbox).await?.left, 3);
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_correction_under_a_forgotten_id_is_never_paid() -> Result<(), TestError> {
    // The bank first replays the answer from before the refund. Later, the search shows the refund.
    for (pause, status) in PAUSES
        .into_iter()
        .zip(["confirmed", "reserved", "reserved"])
    {
        let (sandbox, _) = undone_order(Fate::LosesItsAnswer).await?;
        clear(&sandbox, "idempotency").await?;
        sandbox.advance(pause);
        deliver(&sandbox, Rules::All, &order("o-1", 2, "good")).await;
        let state = State::of(&sandbox).await?;
        assert_eq!((state.status.as_str(), state.charges), (status, 0));
    }
    Ok(())
}

#[tokio::test]
async fn a_charge_for_another_amount_pays_for_no_order() -> Result<(), TestError> {
    let (sandbox, bank) = start_with(&[]).await?;
    let order = order("o-1", 2, "good");
    deliver(&sandbox, Rules::All, &order).await;
    clear(&sandbox, "orders").await?;
    sandbox.advance(62 * DAY);
    let larger = sqs::text(order.body().replace("900", "1800"));
    assert_eq!(
        deliver(&sandbox, Rules::All, &larger).await,
        Outcome::Failed
    );
    assert_eq!(State::of(&sandbox).await?.status, "reserved");
    assert_eq!(bank.paid_amounts(), [900]);
    Ok(())
}
