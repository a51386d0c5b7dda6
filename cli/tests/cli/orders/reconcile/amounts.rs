//! In which unit `reconcile` reads the amounts, also after a spreadsheet has removed their zeros.

use std::fmt::Write as _;

use lambda_idempotency::internal::record_id::downstream_key;
use serde_json::{Value, json};

use super::outage::{HOUR, Outage, csv, reconcile_at, records};
use super::results::outage_with;
use crate::orders::body;
use crate::support::Told;

/// An order's amount in its message, and its charge's amount and currency in the export.
type Order = (u64, &'static str, &'static str);

/// Shows the plan for a stuck order. The completed orders surround it, and have saved their amounts.
async fn plan(completed: &[Order], stuck: Order) -> Told {
    let ids = Vec::from_iter((0..completed.len()).map(|number| format!("o-{number}")));
    let mut history = vec![("stuck", HOUR, None)];
    let mut rows = vec![("stuck", stuck)];
    for (number, (id, order)) in ids.iter().zip(completed).enumerate() {
        let time = match number {
            0 => -HOUR,
            1 => 62 * HOUR,
            _ => 2 * HOUR,
        };
        let result = json!({ "Paid": { "charge_id": id, "amount": order.0 } });
        history.push((id, time, Some(result)));
        rows.push((id, *order));
    }
    let mut outage = outage_with(&history).await;
    let letter = body("stuck").replace("900", &stuck.0.to_string());
    outage.letters.push(("stuck".to_owned(), letter));

    let mut file = "id,Reference,Amount,Amount Refunded,Status,Currency\n".to_owned();
    for (id, (_, amount, currency)) in &rows {
        let key = downstream_key(&format!("orders#{id}"), "charge");
        writeln!(file, "{id},{key},\"{amount}\",0,Paid,{currency}").unwrap();
    }
    reconcile_at(&outage.desk(), &file, rows.len(), "--dry-run --json")
}

#[tokio::test]
async fn each_currency_is_read_in_the_unit_of_its_completed_orders() {
    let dollars = [(950, "9.5", "usd"), (2_000, "20", "usd")];
    let euros = [(123_450, "1.234,5", "eur"), (100_000, "1.000", "eur")];
    let yen = [(950, "950", "jpy"), (2_000, "2,000", "jpy")];
    let cents = [(950, "950", "usd"), (2_000, "2000", "usd")];
    let dinars = [(9_500, "9.500", "kwd"), (1_250, "1.250", "kwd")];
    let mixed = [dollars, yen].concat();
    for (completed, stuck) in [
        (&dollars[..], (9_990, "99.9", "usd")),
        (&dollars, (999, "$9.99", "USD")),
        (&euros, (700, "7 €", "eur")),
        (&cents, (700, "700", "usd")),
        (&dinars, (7_100, "7.100", "kwd")),
        (&mixed, (700, "7", "usd")),
        (&mixed, (700, "700", "jpy")),
        // No completed order has these currencies.
        (&dollars, (700, "700", "jpy")),
        (&yen, (750, "7.5", "usd")),
    ] {
        let told = plan(completed, stuck).await;
        let result = json!({ "Paid": { "charge_id": "stuck", "amount": stuck.0 } });
        let stored = records(&told)[0]["result"]
            .as_str()
            .map(str::parse::<Value>);
        assert_eq!(stored.map(Result::unwrap), Some(result), "{told:?}");
    }
}

#[tokio::test]
async fn a_charge_of_ten_times_the_amount_is_not_stored() {
    let completed = [(999, "9.99", "usd"), (1_999, "19.99", "usd")];
    let told = plan(&completed, (999, "99.9", "usd")).await;
    told.expect(1, &["by hand", "a different amount", "spreadsheet"]);
}

#[tokio::test]
async fn an_amount_whose_unit_can_t_be_restored_names_the_spreadsheet() {
    let dinars = [
        (1_255, "1.255", "kwd"),
        (2_125, "2.125", "kwd"),
        (9_500, "9.5", "kwd"),
    ];
    let told = plan(&dinars, (1_255, "1.255", "kwd")).await;
    told.expect(1, &["has no row that gives", "spreadsheet"]);

    let yen = [(950, "950", "jpy"), (2_000, "2000", "jpy")];
    let told = plan(&yen, (700, "7", "usd")).await;
    told.expect(1, &["by hand", "a different amount", "spreadsheet"]);
}

#[tokio::test]
async fn a_dash_is_a_refund_of_zero_unless_it_has_a_letter_or_a_digit() {
    let outage = Outage::between_two_orders(2).await;
    for (refunded, plan) in [
        ("-", "1 store, 1 call again"),
        (" $-   ", "1 store, 1 call again"),
        ("\u{2013} €", "1 store, 1 call again"),
        ("-1.00", "1 call again, 1 by hand"),
        ("n-a", "1 call again, 1 by hand"),
        ("$", "1 call again, 1 by hand"),
    ] {
        let file = csv(&outage.rows).replace(",0.00,", &format!(",{refunded},"));
        let told = outage.reconcile_file(&file, 3, "--dry-run");
        assert!(told.output.contains(plan), "{refunded}: {told:?}");
    }
}
