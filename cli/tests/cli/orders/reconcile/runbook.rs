//! The runbook's "Finish many orders at once", from the outage to the producer's resend.

use serde_json::json;

use super::outage::{Outage, STOCK, csv, reconcile_at};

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
#[ignore = "long"]
async fn three_thousand_orders_take_the_same_commands() {
    each_order_is_charged_once(3_000).await;
}
