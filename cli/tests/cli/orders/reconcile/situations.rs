//! Thirty situations after a weekend's outage, in which an export is incomplete or misleading.

use futures_util::future::join;
use lambda_idempotency::{Attempt, HandlerError, Message, Outcome, Transaction};
use lambda_idempotency_testing::sqs;

use super::outage::{Answer, HOUR, Outage, Row, csv};
use crate::orders::handler::Order;
use crate::orders::{body, call_again};

/// The plan for a complete export. The records that are left have a pending charge.
const COMPLETE: &str = "6 by hand, 102 call again, 12 store";
/// The same if a paid order is not a clear case.
const ONE_MORE_BY_HAND: &str = "7 by hand, 102 call again, 11 store";

const GAP: &str = "the export has no row that gives the saved result";
const NO_KEYS: &str = "no row has the downstream key of a completed order";
const NO_RESULTS: &str = "no completed order has the result that --result gives";

#[derive(Clone, Copy, PartialEq)]
enum Weekend {
    /// Some orders succeed during the outage, and every twelfth order is declined.
    Partial,
    PartialWithoutDeclines,
    Total,
}

impl Weekend {
    /// An order arrives every 30 minutes, and 120 of them get stuck.
    async fn outage(self) -> Outage {
        let mut outage = Outage::start().await;
        let before = (-24 * HOUR..0).step_by(30);
        for time in before.chain((62 * HOUR..66 * HOUR).step_by(30)) {
            self.complete_an_order(&mut outage, time).await;
        }
        for number in 0..120 {
            let time = number * 30;
            if self != Self::Total && number % 4 == 1 {
                self.complete_an_order(&mut outage, time).await;
            }
            let answer = match number % 20 {
                0 | 10 => Answer::PaidButLost,
                15 => Answer::Pending,
                _ => Answer::NeverSent,
            };
            outage.order(time, answer).await;
        }
        outage
    }

    async fn complete_an_order(self, outage: &mut Outage, time: i64) {
        let answer = match (outage.orders() + 1) % 24 {
            _ if self == Self::PartialWithoutDeclines => Answer::Paid,
            0 => Answer::InvalidCard,
            12 => Answer::Declined,
            _ => Answer::Paid,
        };
        outage.order(time, answer).await;
    }
}

impl Outage {
    fn only(&self, keep: impl Fn(&Row) -> bool) -> Vec<Row> {
        self.rows.iter().filter(|row| keep(row)).cloned().collect()
    }

    fn edited(&self, edit: impl FnMut(&mut Row)) -> Vec<Row> {
        let mut rows = self.rows.clone();
        rows.iter_mut().for_each(edit);
        rows
    }

    /// Returns the charge of the stuck order that was paid in the outage's sixth hour.
    fn lost_charge(&mut self) -> &mut Row {
        let mut rows = self.rows.iter_mut();
        rows.find(|row| row.time == 5 * HOUR).unwrap()
    }

    /// Returns the plan for a complete export, after a change at the provider or in the queue.
    #[track_caller]
    fn plan_after(&self, change: impl FnOnce(&mut Self)) -> String {
        let mut changed = self.clone();
        change(&mut changed);
        changed.plan(&changed.rows)
    }

    async fn expect_rejection_without_keys(&self) {
        let short = self.edited(|row| row.reference.truncate(20));
        self.expect_rejection(&short, NO_KEYS).await;
        let own_keys = self.edited(|row| row.reference.clone_from(&row.order));
        self.expect_rejection(&own_keys, NO_KEYS).await;
    }
}

fn is_in_the_middle(row: &Row) -> bool {
    20 * HOUR < row.time && row.time < 40 * HOUR
}

#[tokio::test]
async fn an_export_of_a_partial_outage_is_trusted_as_far_as_it_is_proved() {
    let outage = Weekend::Partial.outage().await;
    for rows in [
        outage.rows.clone(),
        outage.edited(|row| row.reference.truncate(32)),
        outage.edited(|row| row.amount = "9,00"),
        outage.edited(|row| row.amount = "9"),
        [&outage.rows[..], &outage.rows].concat(),
    ] {
        assert_eq!(outage.plan(&rows), COMPLETE);
    }

    let staging = outage.edited(|row| row.id.insert_str(0, "test_"));
    let outer = outage.only(|row| [-24 * HOUR, 65 * HOUR].contains(&row.time));
    for (rows, reason) in [
        (outage.only(|row| !is_in_the_middle(row)), GAP),
        (outer, GAP),
        (
            outage.only(|row| row.status == "Paid"),
            "filtered by status",
        ),
        (staging, NO_RESULTS),
        (outage.edited(|row| row.amount = "90"), NO_RESULTS),
        (Vec::new(), NO_KEYS),
    ] {
        outage.expect_rejection(&rows, reason).await;
    }
    outage.expect_rejection_without_keys().await;

    let ends_early = outage.only(|row| row.time < 30 * HOUR);
    let plan = outage.plan(&ends_early);
    assert_eq!(plan, "66 by hand, 48 call again, 6 store");

    // The function's retention is 53 days shorter than the command assumes, or longer.
    for retention in ["113d", "7d"] {
        let command =
            |yes: &str| outage.reconcile(&outage.rows, &format!("{yes} --retention {retention}"));
        outage.expect_no_change(command, 1, "--retention").await;
    }
}

#[tokio::test]
async fn an_export_without_keys_is_rejected_although_no_order_was_declined() {
    let outage = Weekend::PartialWithoutDeclines.outage().await;
    outage.expect_rejection_without_keys().await;
}

#[tokio::test]
async fn an_export_of_a_total_outage_is_trusted_as_far_as_it_is_proved() {
    let mut outage = Weekend::Total.outage().await;
    let other_column = outage.edited(|row| {
        if is_in_the_middle(row) {
            row.note = std::mem::take(&mut row.reference);
        }
    });
    let upper_case = outage.edited(|row| {
        if is_in_the_middle(row) {
            row.reference.make_ascii_uppercase();
        }
    });
    for rows in [&outage.rows, &other_column, &upper_case] {
        assert_eq!(outage.plan(rows), COMPLETE);
    }

    let one_of_two_shops = Vec::from_iter(outage.rows.iter().step_by(2).cloned());
    outage.expect_rejection(&one_of_two_shops, GAP).await;
    let with_a_hole = csv(&outage.only(|row| !is_in_the_middle(row)));
    let command = |yes: &str| outage.reconcile_file(&with_a_hole, outage.rows.len(), yes);
    outage.expect_no_change(command, 1, "different ids").await;

    let no_order_since = outage.only(|row| row.time < 61 * HOUR);
    assert_eq!(outage.plan(&no_order_since), "120 by hand");

    // The step of this order began before the outage, but its charge is the export's first.
    let retried = outage.order(-1, Answer::NeverSent).await;
    outage.attempt(&retried, 21 * HOUR, Answer::Paid).await;
    let begins_late = outage.only(|row| row.time > 20 * HOUR);
    let plan = outage.plan(&begins_late);
    assert_eq!(plan, "47 by hand, 66 call again, 7 store");
}

#[tokio::test]
async fn an_export_that_is_older_than_a_retry_does_not_settle_its_order() {
    let mut outage = Weekend::Partial.outage().await;
    let retried = outage.order(20 * HOUR, Answer::NeverSent).await;
    outage
        .attempt(&retried, 35 * HOUR, Answer::PaidButLost)
        .await;
    let rows = outage.only(|row| row.time < 30 * HOUR);
    assert_eq!(outage.plan(&rows), "67 by hand, 48 call again, 6 store");
}

#[tokio::test]
async fn a_second_run_repairs_a_wrong_permission_or_reports_its_charge() {
    let mut outage = Weekend::Partial.outage().await;
    let stuck = Vec::from_iter(outage.letters.iter().map(|(id, _)| id.as_str()));
    let all_allowed = outage.scene.run(&call_again(&stuck.join(" ")));
    all_allowed.expect(0, &[]);
    assert_eq!(outage.plan(&outage.rows), COMPLETE);
    let told = outage.reconcile(&outage.rows, "--dry-run");
    assert_eq!(told.output.matches("do not redrive").count(), 6, "{told:?}");

    let redriven = outage.lost_charge().order.clone();
    outage.attempt(&redriven, 68 * HOUR, Answer::Paid).await;
    let plan = outage.plan(&outage.rows);
    assert_eq!(plan, "6 by hand, 102 call again, 1 paid twice, 11 store");
}

#[tokio::test]
async fn an_order_that_is_not_a_clear_case_is_left_to_the_operator() {
    let mut outage = Weekend::Partial.outage().await;
    let changes: [fn(&mut Outage); 5] = [
        |outage| outage.lost_charge().refunded = "1.00",
        |outage| outage.lost_charge().amount = "7.00",
        |outage| {
            let mut second = outage.lost_charge().clone();
            second.id = "ch_second".to_owned();
            outage.rows.push(second);
        },
        |outage| {
            let correction = body(&outage.lost_charge().order).replace("900", "700");
            outage.letters.push(("correction".to_owned(), correction));
        },
        |outage| {
            let order = outage.lost_charge().order.clone();
            outage.letters.retain(|(id, _)| *id != order);
        },
    ];
    for change in changes {
        assert_eq!(outage.plan_after(change), ONE_MORE_BY_HAND);
    }

    outage.go_to(HOUR);
    let two_steps = outage.scene.service(async |message: Message<Order>| {
        let attempt = message.attempt();
        let (charge, fee) = join(time_out(attempt, "charge"), time_out(attempt, "fee")).await;
        charge.and(fee)?;
        Ok(Transaction::new())
    });
    let order = [sqs::text(body("o-fee"))];
    let delivered = outage.scene.sandbox.deliver(&two_steps, &order).await;
    delivered.assert_all(Outcome::Failed);
    let plan = outage.plan(&outage.rows);
    assert_eq!(plan, "7 by hand, 102 call again, 12 store");

    outage.park("o-parked", HOUR, Answer::PaidButLost).await;
    let plan = outage.plan(&outage.rows);
    assert_eq!(plan, "8 by hand, 102 call again, 12 store");
}

async fn time_out(attempt: &Attempt, step: &str) -> Result<(), HandlerError> {
    let call = |_| async { Err::<(), _>("timeout") };
    attempt.step(step.to_owned(), call).await
}
