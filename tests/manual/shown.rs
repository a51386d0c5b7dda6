//! Runs the tables in which a page shows messages and what becomes of them.

use lambda_idempotency::SqsService;
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::Value;

/// The cells of a row, each as the list of its code spans.
pub type Row = Vec<Vec<String>>;

pub fn read(page: &str) -> String {
    std::fs::read_to_string(format!("{}/docs/{page}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Returns the rows of the first table that follows these words on a page.
pub fn table(page: &str, after: &str) -> Vec<Row> {
    let text = read(page);
    let (_, rest) = text.split_once(after).expect("the words before the table");
    let lines = rest.lines().skip_while(|line| !line.starts_with("| ---"));
    let spans = |cell: &str| Vec::from_iter(cell.split('`').skip(1).step_by(2).map(str::to_owned));
    let rows = lines.skip(1).take_while(|line| line.starts_with('|'));
    let rows = Vec::from_iter(rows.map(|line| line.split('|').skip(1).map(spans).collect()));
    assert!(rows.len() > 1, "docs/{page} has no table after {after:?}");
    rows
}

/// Delivers the body in the row's first cell, and asserts the outcome in the second, with its reason if
/// that is shown.
pub async fn deliver<B: Send + 'static>(sandbox: &Sandbox, service: &SqsService<B>, row: &Row) {
    let delivered = sandbox.deliver(service, [&sqs::text(&row[0][0])]).await;
    let report = &delivered.reports()[0];
    assert_eq!(report.outcome.as_str(), row[1][0], "{row:?}");
    if let Some(shown) = row[1].get(1) {
        assert_eq!(report.reason.unwrap().as_str(), shown, "{row:?}");
    }
}

/// Delivers each row, and asserts that its third cell shows the part of a table's first item to which
/// `pointer` points.
pub async fn assert_stored<B: Send + 'static>(
    sandbox: &Sandbox,
    service: &SqsService<B>,
    rows: &[Row],
    (table, pointer): (&str, &str),
) -> Result<(), TestError> {
    for row in rows {
        deliver(sandbox, service, row).await;
        let item: Value = sandbox.items(table).await?.remove(0);
        let shown: Value = serde_json::from_str(&row[2][0])?;
        assert_eq!(item.pointer(pointer), Some(&shown), "{row:?}");
    }
    Ok(())
}
