//! The builder of a sandbox.

use std::time::Duration;

use crate::Mode;
use crate::tables::{Schema, Schemas};

/// A table, and the attributes of its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) name: String,
    pub(crate) key: Vec<String>,
}

/// A builder for a [`Sandbox`](crate::Sandbox), to which you add the tables that your handler uses.
///
/// ```
/// # use lambda_idempotency_testing::{Sandbox, TestError};
/// # async fn example() -> Result<(), TestError> {
/// let sandbox = Sandbox::builder()
///     .table("accounts", ["id"])
///     .table("payments", ["account_id", "number"])
///     .number_key("payments", "number")
///     .start()
///     .await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `start`"]
pub struct SandboxBuilder {
    pub(super) tables: Vec<Table>,
    pub(super) schemas: Schemas,
    pub(super) records: String,
    pub(super) mode: Mode,
    pub(super) timeout: Duration,
    pub(super) has_real_time: bool,
}

impl SandboxBuilder {
    pub(super) fn new() -> Self {
        Self {
            tables: Vec::new(),
            schemas: Schemas::new(),
            records: "idempotency".to_owned(),
            mode: Mode::ClaimFirst,
            timeout: Duration::from_secs(30),
            has_real_time: false,
        }
    }

    /// Adds a table that your handler uses. `key` names its partition key and, if there is one, its
    /// sort key. Both are strings, unless you call [`number_key`](Self::number_key).
    pub fn table<N: Into<String>>(
        mut self,
        name: impl Into<String>,
        key: impl IntoIterator<Item = N>,
    ) -> Self {
        self.tables.push(Table {
            name: name.into(),
            key: key.into_iter().map(Into::into).collect(),
        });
        self
    }

    /// Adds a global secondary index with all attributes to a table. `key` is as in
    /// [`table`](Self::table).
    ///
    /// Add each index of the deployed table, even if your handler never queries it. DynamoDB
    /// rejects an item whose index key is empty, null or of the wrong type.
    pub fn index<N: Into<String>>(
        mut self,
        table: impl Into<String>,
        name: impl Into<String>,
        key: impl IntoIterator<Item = N>,
    ) -> Self {
        let key = key.into_iter().map(Into::into).collect();
        self.schema(table).global.push((name.into(), key));
        self
    }

    /// Adds a local secondary index with all attributes to a table that has a sort key.
    pub fn local_index(
        mut self,
        table: impl Into<String>,
        name: impl Into<String>,
        sort_key: impl Into<String>,
    ) -> Self {
        self.schema(table)
            .local
            .push((name.into(), sort_key.into()));
        self
    }

    /// Makes a key attribute of a table, or of its indexes, a number.
    pub fn number_key(mut self, table: impl Into<String>, attribute: impl Into<String>) -> Self {
        self.schema(table).numbers.insert(attribute.into());
        self
    }

    fn schema(&mut self, table: impl Into<String>) -> &mut Schema {
        self.schemas.entry(table.into()).or_default()
    }

    /// Sets the name of the idempotency table. The default is `idempotency`.
    pub fn records_table(mut self, name: impl Into<String>) -> Self {
        self.records = name.into();
        self
    }

    /// Sets when messages claim their keys. By default, they do so before their handlers run. If
    /// the mode also combines commits, pass your service to [`Mode::apply`] as well.
    pub fn mode(mut self, mode: Mode) -> Self {
        self.mode = mode;
        self
    }

    /// Starts the sandbox's clock at the real time. Use this if your handler compares its deadline
    /// with `SystemTime::now()`. The clock still moves only when you or the test kit advance it. In
    /// a test under every fault, the setting applies to each case.
    ///
    /// By default, the clock starts at a fixed time in September 2026, so that items which you
    /// saved from an earlier run stay valid. For details, see `docs/testing.md#control-the-time`.
    pub fn real_time(mut self) -> Self {
        self.has_real_time = true;
        self
    }

    /// Sets the timeout of the function. Default 30 s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}
