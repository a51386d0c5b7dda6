//! The runbook's "Finish many orders at once", from the outage to the producer's resend.

use lambda_idempotency::Outcome;
use lambda_idempotency_testing::Request;
use serde_json::json;

use super::outage::{Answer, HOUR, Outage, STOCK, csv, reconcile_at};
use crate::orders::DECLINED;
use crate::provider::Status;

async fn each_order_is_charged_once(stuck: usize) {
    let outage = Outage::between_two_orders(stuck).await;
    let desk = outage.desk();
    let charged = stuck / 10;
    let others = stuck - charged;
    // Windows saves a file with a byte order mark and CRLF.
    let file = format!("\u{feff}{}", csv(&outage.rows).replace('\n', "\r\n"));
    let reconcile = |options| reconcile_at(&desk, &file, outage.rows.len(), options);
    let plan = format!("plan        {charged} store, {others} call again\n");
    reconcile("").expect(2, &[&plan, "nothing was changed"]);
    let changed = format!("changed {stuck} of {stuck} records");
    reconcile("--yes").expect(0, &[&plan, &changed]);
    let second_plan = format!("plan        {others} call again, {charged} ready\n");
    reconcile("--dry-run").expect(0, &[&second_plan]);

    let told = desk.dry_run("");
    let allowed = format!("\n{others} steps were allowed again, the first ");
    told.expect(0, &[&allowed]);
    assert!(!told.output.contains("WARNING"), "{told:?}");
    let all = stuck + 2;
    let orders = vec!["confirmed"; all];
    assert_eq!(
        desk.finish(0).await,
        json!({ "charges": all, "stock": STOCK - 2 * all, "orders": orders, "parcels": all })
    );
    assert_eq!(outage.scene.step_1(), [""; 0]);
}

#[tokio::test]
async fn thirty_orders_are_charged_once() {
    each_order_is_charged_once(30).await;
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn three_thousand_orders_take_the_same_commands() {
    each_order_is_charged_once(3_000).await;
}

/// The mapping is disabled, so three orders wait in the function's queue. Someone has refunded the
/// charge of the last. Follows the runbook from its first step, and checks this plan.
async fn finish_from_a_disabled_mapping(mut outage: Outage, plan: &str) {
    let refunded = outage.rows.last_mut().unwrap();
    refunded.status = "Refunded";
    refunded.refunded = "9.00";
    outage.scene.bank.set_status(&refunded.id, Status::Refunded);
    let line = format!("resolve orders#o-3 --step charge --result {DECLINED} --replace --yes");
    outage.scene.run(&line).expect(0, &[]);

    outage.go_to(60 * HOUR);
    for (id, body) in std::mem::take(&mut outage.letters) {
        if outage.scene.deliver(&body).await.outcome == Outcome::Failed {
            outage.letters.push((id, body));
        }
    }
    outage.order(62 * HOUR, Answer::Paid).await;

    let desk = outage.desk();
    let told = reconcile_at(&desk, &csv(&outage.rows), outage.rows.len(), "--yes");
    told.expect(0, &[plan]);
    let mut orders = ["confirmed"; 5];
    orders[3] = "declined";
    assert_eq!(
        desk.finish(0).await,
        json!({ "charges": 4, "stock": STOCK - 8, "orders": orders, "parcels": 4 })
    );
    assert_eq!(outage.scene.step_1(), [""; 0]);
}

#[tokio::test]
async fn the_steps_work_after_an_outage_of_the_provider() {
    let mut outage = Outage::start().await;
    outage.order(-HOUR, Answer::Paid).await;
    for answer in [Answer::PaidButLost, Answer::NeverSent, Answer::PaidButLost] {
        outage.order(HOUR, answer).await;
    }
    finish_from_a_disabled_mapping(outage, "plan        1 store, 1 call again\n").await;
}

#[tokio::test]
async fn the_steps_work_after_an_outage_of_dynamodb() {
    let mut outage = Outage::start().await;
    outage.order(-HOUR, Answer::Paid).await;
    for request in [Request::Step, Request::Commit, Request::Commit] {
        outage.interrupt(HOUR, request).await;
    }
    finish_from_a_disabled_mapping(outage, "plan        1 store\n").await;
}
