//! The options of a check, and the texts that tell the user which option is missing.

use std::collections::BTreeMap;

use crate::model::Unread;

/// The names and values that the user supplies, because a deployment does not show them.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The idempotency table, if no environment variable names it.
    pub table: Option<String>,
    /// The environment variable with the name of the idempotency table.
    pub table_variable: String,
    /// The environment variable with the retention of records: in days, unless its name has another
    /// unit.
    pub retention_variable: String,
    /// The environment variable that names the outbox table. If this is `None`, the table in
    /// `OUTBOX_TABLE` counts as an outbox if it has the [signs](crate::model::Outbox::SIGNS) of
    /// one.
    pub outbox_variable: Option<String>,
    /// Values of a template's parameters. Others take every value that the template allows.
    pub parameters: BTreeMap<String, String>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            table: None,
            table_variable: "IDEMPOTENCY_TABLE".to_owned(),
            retention_variable: "RETENTION_DAYS".to_owned(),
            outbox_variable: None,
            parameters: BTreeMap::new(),
        }
    }
}

impl Settings {
    /// Returns the variable that may name an outbox.
    pub fn outbox_variable(&self) -> &str {
        self.outbox_variable.as_deref().unwrap_or("OUTBOX_TABLE")
    }

    /// Returns the note for a function whose outbox does not look like this crate's.
    pub fn other_outbox(&self, function: &str) -> String {
        format!(
            "the outbox of {function} may be hand-made, so no relay was looked for; if it is the crate's, pass --outbox-variable {}, else --outbox-variable NONE",
            self.outbox_variable()
        )
    }

    /// Returns why a queue can't be checked if another function reads it without the crate.
    /// `--table` does not apply to that function.
    pub fn foreign_reader(&self, function: &str) -> Unread {
        Unread(format!(
            "{function} reads the same queue without the crate, and shows no table in {} to which it may write by a role of its own: unless it shares the records, a message that reaches both is done twice",
            self.table_variable
        ))
    }

    /// Returns why a queue can't be checked if another function with the same role reads it, and no
    /// variable of that function names a table.
    #[must_use]
    pub fn unnamed_reader(&self, function: &str) -> Unread {
        Unread(format!(
            "{function} reads the same queue and names no table, so it may not share the records: set its variable {} to the table that it already uses",
            self.table_variable
        ))
    }

    /// Returns why a queue can't be checked if another function reads it without
    /// `ReportBatchItemFailures`.
    #[must_use]
    pub fn unheard_reader(function: &str) -> Unread {
        Unread(format!(
            "{function} reads the same queue without ReportBatchItemFailures: if it returns a partial batch response, Lambda deletes the failed messages. Set it on that mapping, too"
        ))
    }

    /// Returns the reason why the table of a function is not known.
    #[must_use]
    pub fn no_table(&self) -> Unread {
        Unread(format!(
            "it has no variable {} that names its idempotency table; pass --table NAME or --table-variable NAME",
            self.table_variable
        ))
    }
}
