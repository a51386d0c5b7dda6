//! The work of a message: pays into accounts, and returns a receipt.

use std::time::Duration;

use aws_sdk_dynamodb::error::BuildError;
use aws_sdk_dynamodb::types::builders::UpdateBuilder;
use aws_sdk_dynamodb::types::{AttributeValue, Update};
use lambda_idempotency::{Handler, HandlerError, Message, Source, Transaction, Write};
use serde::{Deserialize, Serialize};

/// The table of records.
pub const RECORDS: &str = "bench-records";
/// The table of balances.
pub const ACCOUNTS: &str = "bench-accounts";

/// The body of a message.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Payment {
    /// The payment's name.
    pub payment_id: String,
    /// The account that receives it.
    pub account: String,
    /// The amount.
    pub amount: u64,
}

/// The result that is stored with the finished message.
#[derive(Debug, Deserialize, Serialize)]
pub struct Receipt {
    /// The payment's name.
    pub payment_id: String,
    /// Padding that makes the result larger, for measurements.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub note: String,
}

/// Returns the business write, which adds the amount to the account.
///
/// # Errors
///
/// None that input could cause.
pub fn deposit(account: &str, amount: u64) -> Result<Update, BuildError> {
    adding(account, amount).build()
}

/// Returns the business write with a version guard. Each account gets only one message, so the
/// version is always 1.
///
/// A real handler would put the whole item. This write adds, so that a duplicate that got past the
/// guard would show in the balance.
///
/// # Errors
///
/// None that input could cause.
pub fn deposit_if_newer(account: &str, amount: u64) -> Result<Update, BuildError> {
    adding(account, amount)
        .update_expression("SET #version = :version ADD #balance :amount")
        .condition_expression("attribute_not_exists(#version) OR #version < :version")
        .expression_attribute_names("#version", "version")
        .expression_attribute_values(":version", AttributeValue::N("1".to_owned()))
        .build()
}

fn adding(account: &str, amount: u64) -> UpdateBuilder {
    Update::builder()
        .table_name(ACCOUNTS)
        .key("id", AttributeValue::S(account.to_owned()))
        .update_expression("ADD #balance :amount")
        .expression_attribute_names("#balance", "balance")
        .expression_attribute_values(":amount", AttributeValue::N(amount.to_string()))
}

/// The handler for `Claim::ByVersion`, which can't store a receipt.
///
/// # Errors
///
/// None that input could cause.
pub async fn by_version(message: Message<Payment>) -> Result<Transaction, HandlerError> {
    let deposit = deposit_if_newer(&message.body.account, message.body.amount)?;
    Ok(Transaction::new().write(Write::from(deposit).stale_if_condition_fails()))
}

/// The handler for the modes that keep records.
#[derive(Clone, Copy, Debug)]
pub struct Deposits {
    /// The number of accounts that a message pays into: its own, and others named after it.
    pub writes: usize,
    /// The number of bytes by which the result is longer than needed.
    pub result_bytes: usize,
    /// The time that the handler waits, as for a call to another service.
    pub wait: Duration,
}

impl Default for Deposits {
    fn default() -> Self {
        Self {
            writes: 1,
            result_bytes: 0,
            wait: Duration::ZERO,
        }
    }
}

impl<S: Source> Handler<Payment, S> for Deposits {
    type Output = Transaction<Receipt>;

    async fn handle(
        &self,
        message: Message<Payment, S>,
    ) -> Result<Transaction<Receipt>, HandlerError> {
        let Payment {
            payment_id,
            account,
            amount,
        } = message.body;
        if !self.wait.is_zero() {
            tokio::time::sleep(self.wait).await;
        }
        let mut transaction = Transaction::new();
        for number in 1..self.writes {
            let account = format!("{account}-{number}");
            transaction = transaction.write(deposit(&account, amount)?);
        }
        let receipt = Receipt {
            payment_id,
            note: "x".repeat(self.result_bytes),
        };
        Ok(transaction
            .write(deposit(&account, amount)?)
            .returning(receipt))
    }
}
