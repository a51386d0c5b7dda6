//! The tables of the sample function.

use anyhow::{Context as _, Error};
use aws_sdk_dynamodb::Client;
use lambda_idempotency_testing::create_table;

pub(crate) const IDEMPOTENCY: &str = "idempotency";
pub(crate) const PAYMENTS: &str = "payments";
pub(crate) const ACCOUNTS: &str = "accounts";
/// The ledger of the payment provider.
pub(crate) const CHARGES: &str = "charges";

/// Creates the tables that do not exist.
pub(crate) async fn create_all(client: &Client) -> anyhow::Result<()> {
    for table in [IDEMPOTENCY, PAYMENTS, ACCOUNTS] {
        create(client, table, "id").await?;
    }
    Ok(())
}

pub(crate) async fn create(client: &Client, table: &str, key: &str) -> anyhow::Result<()> {
    create_table(client, table, &[key])
        .await
        .map_err(Error::from_boxed)
        .with_context(|| format!("can't create the table {table}"))
}
