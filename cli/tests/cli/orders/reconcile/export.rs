//! How `reconcile` reads the provider's file.

use super::outage::{Outage, Row, csv};

const PLAN: &str = "plan        1 store, 1 call again\n";

#[tokio::test]
async fn other_headers_and_separators_are_named_by_options() {
    let outage = Outage::between_two_orders(2).await;
    let file = csv(&outage.rows).replacen("id,", "Payment ID,", 1);
    let headers = r#"["Payment ID", "Reference", "Amount", "Amount Refunded", "Status", "Note"]"#;
    let told = outage.reconcile_file(&file, 3, "--dry-run");
    told.expect(2, &[headers, "--column id=HEADER"]);

    let options = "--dry-run --column 'id=Payment ID'";
    for (separator, name) in [(";", "';'"), ("\t", "tab")] {
        let file = file.replace(',', separator);
        let told = outage.reconcile_file(&file, 3, options);
        told.expect(2, &["--delimiter"]);
        let told = outage.reconcile_file(&file, 3, &format!("{options} --delimiter {name}"));
        told.expect(0, &[PLAN]);
    }
}

#[tokio::test]
async fn an_unclosed_quote_is_stopped_by_the_count() {
    let mut outage = Outage::between_two_orders(2).await;
    // The quote swallows the only charge of a stuck order, and the witnesses come before it.
    outage.rows.swap(1, 2);
    outage.rows[1].note = "\"5 inch".to_owned();
    let file = csv(&outage.rows).replace("\"9.00\"", "9.00");
    let told = outage.reconcile_file(&file, 3, "--dry-run");
    assert!(!told.errors.contains(" 2 "), "the file's count: {told:?}");
    let command = |yes: &str| outage.reconcile_file(&file, 3, yes);
    outage.expect_no_change(command, 1, "unclosed quote").await;
}

#[tokio::test]
async fn a_row_that_may_not_be_money_in_the_bank_is_left_to_the_operator() {
    let outage = Outage::between_two_orders(2).await;
    let edits: [fn(&mut Row); 6] = [
        |row| row.amount = "-9.00",
        |row| row.amount = "(9.00)",
        |row| row.amount = "",
        |row| row.refunded = "",
        |row| row.refunded = "n/a",
        |row| row.status = "Disputed",
    ];
    for edit in edits {
        let mut rows = outage.rows.clone();
        edit(&mut rows[1]);
        assert_eq!(outage.plan(&rows), "1 by hand, 1 call again");
    }

    // A refund in a row of its own has the charge's id, but no reference.
    let mut refund = outage.rows[1].clone();
    refund.reference.clear();
    refund.status = "Refunded";
    let rows = [&outage.rows[..], &[refund]].concat();
    assert_eq!(outage.plan(&rows), "1 by hand, 1 call again");
}

#[tokio::test]
async fn a_row_with_two_keys_settles_neither_order() {
    let outage = Outage::between_two_orders(11).await;
    let mut rows = outage.rows.clone();
    rows[1].note = rows.remove(2).reference;
    assert_eq!(outage.plan(&rows), "2 by hand, 9 call again");
}

#[tokio::test]
async fn blank_lines_are_ignored_but_a_shifted_row_is_rejected() {
    let outage = Outage::between_two_orders(2).await;
    let file = csv(&outage.rows);
    let told = outage.reconcile_file(&format!("{file}\n  \n,,,,,\n"), 3, "--dry-run");
    told.expect(0, &[PLAN]);
    let told = outage.reconcile_file(&file.replace("\"9.00\"", "9,00"), 3, "--dry-run");
    let row = r#"the row of payments.csv that begins with ["ch_42", "#;
    told.expect(2, &[row, "does not have one cell for each header"]);
}

#[tokio::test]
async fn an_amount_with_an_exponent_is_rejected() {
    let outage = Outage::between_two_orders(2).await;
    let file = csv(&outage.rows);
    for (plain, exponent) in [("\"9.00\"", "9.00E+00"), (",0.00,", ",0e-2,")] {
        let file = file.replace(plain, exponent);
        let command = |yes: &str| outage.reconcile_file(&file, 3, yes);
        outage.expect_no_change(command, 2, "an exponent").await;
    }
    let told = outage.reconcile_file(&file.replace("9.00", "9.00EUR"), 3, "--dry-run");
    told.expect(0, &[PLAN]);
}

#[tokio::test]
async fn a_line_with_a_total_does_not_make_up_for_a_missing_charge() {
    let mut outage = Outage::between_two_orders(2).await;
    outage.rows.remove(1);
    let file = format!("{}Total,,27.00,0.00,,\n", csv(&outage.rows));
    for file in [file.replace('\n', "\r\n"), file] {
        let command = |yes: &str| outage.reconcile_file(&file, 3, yes);
        let reason = r#"begins with ["Total", "", "27.00"] has no status"#;
        outage.expect_no_change(command, 2, reason).await;
    }
}

#[tokio::test]
async fn a_repeated_header_does_not_make_up_for_a_missing_charge() {
    let outage = Outage::between_two_orders(2).await;
    for byte_order_mark in ["", "\u{feff}"] {
        let (first, second) = (csv(&outage.rows[..1]), csv(&outage.rows[2..]));
        let file = format!("{first}{byte_order_mark}{second}");
        let command = |yes: &str| outage.reconcile_file(&file, 3, yes);
        outage
            .expect_no_change(command, 2, "repeats the headers")
            .await;
    }
}

#[tokio::test]
async fn a_charge_in_two_downloads_is_not_paid_twice() {
    let outage = Outage::between_two_orders(2).await;
    let mut again = outage.rows[0].clone();
    again.note = "edited between the downloads".to_owned();
    let mut rows = [&outage.rows[..], &[again]].concat();
    assert_eq!(outage.plan(&rows), "1 call again, 1 store");

    rows[3].id = "ch_second".to_owned();
    let told = outage.reconcile(&rows, "--dry-run");
    told.expect(1, &["paid twice  orders#o-0: of ch_42, ch_second, refund"]);
}

#[tokio::test]
async fn each_incomplete_payment_counts_once_and_is_never_paid() {
    let outage = Outage::between_two_orders(2).await;
    let incomplete = |reference: &str| {
        let mut row = outage.rows[0].clone();
        row.id.clear();
        row.status = "requires_payment_method";
        reference.clone_into(&mut row.reference);
        row
    };
    let others = ["cart-1", "cart-2", "cart-2"].map(incomplete);
    let file = csv(&[&outage.rows[..], &others].concat());
    outage
        .reconcile_file(&file, 5, "--dry-run")
        .expect(0, &[PLAN]);

    for status in ["requires_action", "Paid"] {
        let mut rows = outage.rows.clone();
        rows[1].id.clear();
        rows[1].status = status;
        assert_eq!(outage.plan(&rows), "1 by hand, 1 call again");
    }
}

#[tokio::test]
async fn several_statuses_can_mean_paid() {
    let outage = Outage::between_two_orders(2).await;
    let mut rows = outage.rows.clone();
    rows[1].status = "paidout";
    assert_eq!(outage.plan(&rows), "1 by hand, 1 call again");
    let told = outage.reconcile(&rows, "--dry-run --paid paidout");
    told.expect(0, &[PLAN]);
}

#[tokio::test]
async fn the_error_for_a_missing_refunded_amount_rules_out_a_row_for_each_refund() {
    let outage = Outage::between_two_orders(2).await;
    let file = csv(&outage.rows).replacen("Amount Refunded", "Fee", 1);
    let told = outage.reconcile_file(&file, 3, "--dry-run");
    told.expect(2, &["a separate row for each refund can't be used"]);
}
