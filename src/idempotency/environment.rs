//! A builder and an outbox whose settings come from environment variables.
//!
//! The names are those that `lambda-idempotency check` looks for in a template.

use aws_types::SdkConfig;

use super::{Idempotency, IdempotencyBuilder};
use crate::error::{Error, ErrorKind};
use crate::protocol::claim::Claim;
use crate::protocol::retention::Retention;
#[cfg(feature = "outbox")]
use crate::sending::outbox::Outbox;
use crate::store::DynamoDbStore;

impl IdempotencyBuilder {
    /// Creates a builder with the table and the retention from the function's environment
    /// variables.
    ///
    /// | variable | meaning |
    /// | --- | --- |
    /// | `IDEMPOTENCY_TABLE` | The name of the idempotency table. Required. |
    /// | `RETENTION_DAYS` | How many days a record is kept. Without it, the default [retention](Self::retention) applies. |
    ///
    /// ```no_run
    /// use aws_config::BehaviorVersion;
    /// use lambda_idempotency::IdempotencyBuilder;
    ///
    /// # async fn start() -> Result<(), lambda_idempotency::Error> {
    /// let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    /// let idempotency = IdempotencyBuilder::from_env(&aws)?.consumer("payments").build()?;
    /// # Ok(()) }
    /// ```
    ///
    /// **This method creates a new DynamoDB client, which sends all writes that your handler
    /// returns.** That client lacks the interceptors of your own client, so an attribute that one
    /// of them encrypts would be stored as plain text. If you have interceptors, pass your client
    /// to [`DynamoDbStore::new`], pass that store to [`Idempotency::builder`], and set the
    /// [retention](Self::retention) in code. Do the same if your table has key or attribute names
    /// that differ from the defaults.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`] if `IDEMPOTENCY_TABLE` is not set, or if `RETENTION_DAYS` is
    /// not a whole number.
    pub fn from_env(aws: &SdkConfig) -> Result<Self, Error> {
        let table = table_in("IDEMPOTENCY_TABLE", "the idempotency table")?;
        let retention = retention_in("RETENTION_DAYS")?;
        let store = DynamoDbStore::new(aws_sdk_dynamodb::Client::new(aws), table);
        let builder = Idempotency::builder(store);
        Ok(match retention {
            Some(retention) => builder.retention(retention),
            None => builder,
        })
    }

    /// Creates a builder for a function that has no idempotency table, because it uses
    /// [`Claim::ByVersion`]. That mode is already set on the builder.
    ///
    /// ```no_run
    /// use lambda_idempotency::IdempotencyBuilder;
    ///
    /// # fn start(aws: &aws_config::SdkConfig) -> Result<(), lambda_idempotency::Error> {
    /// let idempotency = IdempotencyBuilder::without_table(aws).consumer("catalog").build()?;
    /// # Ok(()) }
    /// ```
    ///
    /// If you need a [`DynamoDbStore`] of your own, for example to change its timeouts or to
    /// [keep your client's interceptors](Self::from_env), give that store any table name.
    /// `Claim::ByVersion` never uses the table.
    pub fn without_table(aws: &SdkConfig) -> Self {
        let store = DynamoDbStore::new(aws_sdk_dynamodb::Client::new(aws), "(no table)");
        let mut builder = Idempotency::builder(store).claim(Claim::ByVersion);
        builder.has_table = false;
        builder
    }
}

#[cfg(feature = "outbox")]
impl Outbox {
    /// Creates an outbox in the table that the environment variable `OUTBOX_TABLE` names.
    ///
    /// ```no_run
    /// use aws_config::BehaviorVersion;
    /// use lambda_idempotency::Outbox;
    ///
    /// # async fn start() -> Result<(), lambda_runtime::Error> {
    /// let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    /// let outbox = Outbox::from_env(&aws)?.queue("shipping", std::env::var("SHIPPING_URL")?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`] if `OUTBOX_TABLE` is not set.
    pub fn from_env(aws: &SdkConfig) -> Result<Self, Error> {
        let table = table_in("OUTBOX_TABLE", "the outbox's table")?;
        let dynamodb = aws_sdk_dynamodb::Client::new(aws);
        Ok(Self::new(dynamodb, aws_sdk_sqs::Client::new(aws), table))
    }
}

/// An empty variable counts as not set.
fn read_variable(variable: &str) -> Option<String> {
    let value = std::env::var_os(variable)?;
    Some(value.to_string_lossy().trim().to_owned()).filter(|value| !value.is_empty())
}

fn table_in(variable: &str, table: &str) -> Result<String, Error> {
    read_variable(variable).ok_or_else(|| {
        let text = format!(
            "the environment variable {variable} is not set. Set it to the name of {table}, under \
             `Environment.Variables` in your template"
        );
        Error::new(ErrorKind::Configuration, text)
    })
}

fn retention_in(variable: &str) -> Result<Option<Retention>, Error> {
    let Some(days) = read_variable(variable) else {
        return Ok(None);
    };
    let days = days.parse().map_err(|_| {
        let text = format!(
            "the environment variable {variable} is {days:?}. Set it to a whole number of days, such as 60"
        );
        Error::new(ErrorKind::Configuration, text)
    })?;
    Ok(Some(Retention::days(days)))
}
