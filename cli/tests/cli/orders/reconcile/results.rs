//! Which saved results `reconcile` takes for those of paid orders.

use std::fs;

use lambda_idempotency::internal::record_id::downstream_key;
use lambda_idempotency::{Message, Transaction};
use lambda_idempotency_testing::{Request, sqs};
use serde_json::{Value, json};

use super::outage::{Answer, HOUR, Outage};
use crate::orders::body;
use crate::orders::handler::Order;
use crate::support::Told;

/// An order, its time, and its step's result. An order without a result is stuck.
pub(super) type History<'a> = [(&'a str, i64, Option<Value>)];

pub(super) async fn outage_with(history: &History<'_>) -> Outage {
    let outage = Outage::start().await;
    deliver(&outage, history).await;
    outage
}

async fn deliver(outage: &Outage, history: &History<'_>) {
    for (id, time, result) in history {
        outage.go_to(*time);
        let result = result.clone();
        let service = outage.scene.service(move |message: Message<Order>| {
            let result = result.clone();
            async move {
                let call = async |_| result.ok_or("timeout");
                message.step("charge", call).await?;
                Ok(Transaction::new())
            }
        });
        let order = [sqs::text(body(id))];
        let _ = outage.scene.sandbox.deliver(&service, &order).await;
    }
}

/// Shows the plan for these rows, each an order, a status and a currency. A charge has its order's id.
fn plan(outage: &Outage, rows: &[(&str, &str, &str)], result: &str) -> Told {
    let mut file = "id,reference,amount,amount_refunded,status,currency\n".to_owned();
    for (id, status, currency) in rows {
        let key = downstream_key(&format!("orders#{id}"), "charge");
        file += &format!("{id},{key},9.00,0.00,{status},{currency}\n");
    }
    let desk = outage.desk();
    let path = desk.path("payments.csv");
    fs::write(&path, file).unwrap();
    outage.scene.run(&format!(
        "reconcile {} --count {} --paid paid --consumer orders --step charge --result {result} --dry-run",
        path.display(),
        rows.len()
    ))
}

#[tokio::test]
async fn a_value_left_in_the_result_does_not_hide_the_charges_of_another_account() {
    let paid = |id: &str, currency: &str| Some(json!({ "id": id, "currency": currency }));
    let outage = outage_with(&[
        ("first", -HOUR, paid("first", "usd")),
        ("euros", HOUR, paid("euros", "eur")),
        ("declined", HOUR, Some(json!("declined"))),
        ("stuck", 2 * HOUR, None),
        ("last", 62 * HOUR, paid("last", "usd")),
    ])
    .await;
    let dollars = [
        ("first", "paid", "usd"),
        ("declined", "failed", "usd"),
        ("last", "paid", "usd"),
    ];
    let all = [
        &dollars[..],
        &[("euros", "paid", "eur"), ("stuck", "paid", "eur")],
    ]
    .concat();
    for rows in [&dollars[..], &all] {
        let told = plan(&outage, rows, r#"{"id":"$id","currency":"usd"}"#);
        let parts = [
            r#""currency":"eur""#,
            r#""currency":"usd""#,
            "left in --result",
        ];
        told.expect(1, &parts);
        assert!(!told.output.contains("call again"), "{told:?}");
    }
    let told = plan(&outage, &all, r#"{"id":"$id","currency":"$currency"}"#);
    told.expect(1, &["it is paid, but without --queue"]);
}

#[tokio::test]
async fn a_decline_is_no_gap_even_if_it_resembles_a_paid_result() {
    type Saved = fn(&str, bool) -> Value;
    let id_or_null: Saved = |id, is_paid| json!(is_paid.then_some(id));
    let with_a_flag: Saved = |id, is_paid| json!({ "id": id, "paid": is_paid });
    for (saved, result) in [
        (id_or_null, r#""$id""#),
        (with_a_flag, r#"{"id":"$id","paid":true}"#),
    ] {
        let outage = outage_with(&[
            ("first", -HOUR, Some(saved("first", true))),
            ("declined", HOUR, Some(saved("declined", false))),
            ("stuck", 2 * HOUR, None),
            ("last", 62 * HOUR, Some(saved("last", true))),
        ])
        .await;
        let rows = [
            ("first", "paid", "usd"),
            ("declined", "failed", "usd"),
            ("last", "paid", "usd"),
        ];
        plan(&outage, &rows, result).expect(0, &["plan        1 call again"]);
    }
}

#[tokio::test]
async fn no_step_calls_again_if_a_second_provider_may_have_charged_it() {
    let card = |id: &str| json!({ "Paid": { "charge_id": id } });
    let rows = [
        ("first", "paid", "usd"),
        ("declined", "failed", "usd"),
        ("last", "paid", "usd"),
    ];
    let wallets = [
        json!({ "Wallet": { "transfer_id": "t-1" } }),
        json!({ "Paid": { "transfer_id": "t-1" } }),
        json!([{ "transfer_id": "t-1" }]),
    ];
    for (wallet, decline) in wallets.iter().zip([
        json!("Declined"),
        json!({ "Declined": { "code": "expired" } }),
        json!(["Declined"]),
    ]) {
        let outage = outage_with(&[
            ("first", -HOUR, Some(card("first"))),
            ("wallet", HOUR, Some(wallet.clone())),
            ("declined", HOUR, Some(decline)),
            ("stuck", 2 * HOUR, None),
            ("last", 62 * HOUR, Some(card("last"))),
        ])
        .await;
        let told = plan(&outage, &rows, &card("$id").to_string());
        told.expect(1, &["plan        1 by hand", &wallet.to_string()]);
    }
}

#[tokio::test]
async fn a_kind_of_decline_needs_only_one_row() {
    let card = |id: &str| Some(json!({ "Paid": { "charge_id": id } }));
    let decline = |code: &str| Some(json!({ "Declined": { "code": code } }));
    let outage = outage_with(&[
        ("first", -HOUR, card("first")),
        ("invalid", HOUR, decline("invalid_number")),
        ("declined", HOUR, decline("expired")),
        ("free", HOUR, Some(json!("NothingToPay"))),
        ("stuck", 2 * HOUR, None),
        ("last", 62 * HOUR, card("last")),
    ])
    .await;
    let rows = [
        ("first", "paid", "usd"),
        ("declined", "failed", "usd"),
        ("last", "paid", "usd"),
    ];
    let told = plan(&outage, &rows, r#"{"Paid":{"charge_id":"$id"}}"#);
    told.expect(0, &["plan        1 call again"]);
}

#[tokio::test]
async fn a_second_provider_does_not_keep_a_paid_order_from_being_settled() {
    let mut outage = Outage::between_two_orders(2).await;
    outage.order(2 * HOUR, Answer::Declined).await;
    outage.interrupt(2 * HOUR, Request::Commit).await;
    assert_eq!(outage.plan(&outage.rows), "1 call again, 1 ready, 1 store");

    let wallet = json!({ "Wallet": { "transfer_id": "t-1" } });
    deliver(&outage, &[("wallet", 3 * HOUR, Some(wallet))]).await;
    assert_eq!(outage.plan(&outage.rows), "1 by hand, 1 ready, 1 store");
}
