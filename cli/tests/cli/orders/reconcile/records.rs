//! Which records `reconcile` changes, and what it needs of their dead letters.

use std::fs;

use lambda_idempotency::Transaction;
use serde_json::json;

use super::outage::{Answer, HOUR, Outage, command, csv, reconcile_at, records};
use crate::orders::DECLINED;
use crate::queues::POLICY;
use crate::support;

#[tokio::test]
async fn no_result_is_stored_unless_the_dead_letter_has_the_amount_as_an_integer() {
    let outage = Outage::between_two_orders(2).await;
    for amount in ["900.0", "\"900\"", "9e2", "null"] {
        let mut outage = outage.clone();
        outage.letters[0].1 = outage.letters[0].1.replace("900", amount);
        assert_eq!(outage.plan(&outage.rows), "1 by hand, 1 call again");
    }

    let desk = outage.desk();
    fs::write(desk.path("payments.csv"), csv(&outage.rows)).unwrap();
    let command = command(3, "");
    let (without_queue, _) = command.split_once("--queue").unwrap();
    let told = desk.run(&format!("{without_queue} --yes"));
    told.expect(1, &["without --queue", "changed 1 of 1 records"]);
    assert_eq!(outage.scene.shown_step("orders#o-1")["result"], json!(null));
}

#[tokio::test]
async fn a_queue_with_a_redrive_policy_is_read_only_after_a_confirmation() {
    let outage = Outage::between_two_orders(1).await;
    let desk = outage.desk();
    let attributes = json!({ "Attributes": {
        "ApproximateNumberOfMessages": "1",
        "RedrivePolicy": POLICY,
    }});
    let answer = (200, attributes.to_string());
    let mut queues = desk.queues.lock().unwrap();
    queues.faults.insert("GetQueueAttributes", answer);
    drop(queues);

    let run = |options| reconcile_at(&desk, &csv(&outage.rows), 3, options);
    run("--dry-run").expect(2, &["no message was read", "--yes"]);
    assert_eq!(desk.sqs.count("ReceiveMessage"), 0);
    run("--dry-run --yes").expect(0, &["plan        1 store\n"]);
}

#[tokio::test]
async fn no_result_is_stored_if_the_queue_is_not_read_to_its_end() {
    let outage = Outage::between_two_orders(3).await;
    let desk = outage.desk();
    desk.queues.lock().unwrap().most_in_flight = Some(2);
    desk.queues.lock().unwrap().is_oldest_first = true;
    let told = reconcile_at(&desk, &csv(&outage.rows), 3, "--dry-run");
    told.expect(1, &["2 call again, 1 by hand", "again in a minute"]);

    // Without a paid order, only the exit code shows the partial read.
    let rows = [outage.rows[0].clone(), outage.rows[2].clone()];
    let told = reconcile_at(&desk, &csv(&rows), 2, "--dry-run");
    told.expect(3, &["plan        3 call again"]);
}

#[tokio::test]
async fn a_saved_result_is_ready_only_if_its_row_is_paid_and_unrefunded() {
    let outage = Outage::between_two_orders(1).await;
    let resolve = |result: &str| {
        let line = format!("resolve orders#o-1 --step charge --result {result} --replace --yes");
        outage.scene.run(&line).expect(0, &[]);
    };
    resolve(&outage.rows[1].result());
    assert_eq!(outage.plan(&outage.rows), "1 ready");
    let mut refunded = outage.rows.clone();
    refunded[1].refunded = "9.00";
    assert_eq!(outage.plan(&refunded), "1 by hand");
    resolve(DECLINED);
    assert_eq!(outage.plan(&outage.rows), "1 by hand");
}

#[tokio::test]
async fn a_parked_record_may_call_again_unless_it_has_a_redrive_record() {
    let mut outage = Outage::between_two_orders(0).await;
    outage.park("o-parked", HOUR, Answer::NeverSent).await;
    let told = outage.reconcile(&outage.rows, "--yes");
    told.expect(0, &["call again  orders#o-parked", "changed 1 of 1"]);
    assert!(outage.scene.shown_step("orders#o-parked")["allowed_again"].is_u64());

    let idempotency = outage.scene.shop().idempotency;
    let deadline = outage.scene.sandbox.now() + support::MINUTE;
    let work = async |_| Err::<Transaction, _>("not fixed yet".into());
    let reprocessing = idempotency.run("o-parked#redrive", "o-parked", deadline, work);
    reprocessing.await.unwrap_err();
    let command = |yes: &str| outage.reconcile(&outage.rows, yes);
    outage.expect_no_change(command, 1, "do not redrive").await;
}

#[tokio::test]
async fn a_record_that_has_changed_since_the_scan_is_left_as_it_is() {
    let mut outage = Outage::between_two_orders(0).await;
    for _ in 0..2 {
        outage.order(HOUR, Answer::NeverSent).await;
    }
    let desk = outage.desk();
    let file = desk.path("payments.csv");
    fs::write(&file, csv(&outage.rows)).unwrap();
    let line = format!(
        r#"reconcile {} --count 2 --paid Paid --consumer orders --step charge --result {{"Paid":{{"charge_id":"$id","amount":"$amount"}}}} --yes --json"#,
        file.display()
    );
    let mut other_operator = Some(format!(
        "resolve orders#o-2 --step charge --result {DECLINED} --yes"
    ));
    let told = outage.scene.run_disturbed(&line, move |scene| {
        scene.run(&other_operator.take()?).expect(0, &[]);
        None
    });
    told.expect(1, &["changed 1 of 2 records"]);
    let applied = Vec::from_iter(
        records(&told)
            .into_iter()
            .map(|record| json!([record["record_id"], record["applied"]])),
    );
    assert_eq!(
        json!(applied),
        json!([["orders#o-2", false], ["orders#o-3", true]])
    );
    assert_eq!(outage.scene.shown_step("orders#o-2")["result"], DECLINED);
}

#[tokio::test]
async fn a_resolved_decline_is_ready_only_if_a_completed_order_shows_the_same() {
    let mut outage = Outage::between_two_orders(1).await;
    let resolve = |outage: &Outage, result: &str| {
        let line = format!("resolve orders#o-1 --step charge --result {result} --replace --yes");
        outage.scene.run(&line).expect(0, &[]);
    };
    resolve(&outage, DECLINED);
    outage.rows[1].status = "Failed";
    assert_eq!(outage.plan(&outage.rows), "1 by hand");
    outage.order(2 * HOUR, Answer::Declined).await;
    assert_eq!(outage.plan(&outage.rows), "1 ready");

    let mut rows = outage.rows.clone();
    rows[1].status = "Pending";
    assert_eq!(outage.plan(&rows), "1 by hand");
    rows[1].status = "Failed";
    rows[1].id.clear();
    assert_eq!(outage.plan(&rows), "1 by hand");

    // The saved result says that the order is paid, in a form that `--result` does not have.
    resolve(&outage, r#"{"Paid":{"id":"ch_43"}}"#);
    let mut rows = outage.rows.clone();
    for refunded in [1, 3] {
        rows[refunded].status = "Refunded";
    }
    assert_eq!(outage.plan(&rows), "1 by hand");
}

#[tokio::test]
async fn a_line_that_is_by_hand_has_the_key_and_the_ids_of_its_charges() {
    let mut outage = Outage::between_two_orders(1).await;
    outage.rows[1].status = "Pending";
    let row = &outage.rows[1];
    let end = format!("(key {}; charge {})\n", row.reference, row.id);
    let told = outage.reconcile(&outage.rows, "--dry-run");
    told.expect(1, &["by hand     orders#o-1: ", &end]);
}

#[tokio::test]
async fn the_plan_counts_the_paid_rows_that_belong_to_no_record() {
    let mut outage = Outage::between_two_orders(1).await;
    let told = outage.reconcile(&outage.rows, "--dry-run");
    assert!(!told.output.contains("no record"), "{told:?}");
    outage.rows[1].reference.clear();
    let told = outage.reconcile(&outage.rows, "--dry-run");
    told.expect(0, &["no record   1 paid rows", "plan        1 call again"]);
}
