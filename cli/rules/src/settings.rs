//! What a check has to be told.

use std::collections::BTreeMap;

use crate::model::Unread;

/// The names and values that a deployment does not tell.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The table of records, if no environment variable names it.
    pub table: Option<String>,
    /// The environment variable with the name of the table of records.
    pub table_variable: String,
    /// The environment variable with the retention of records: in days, unless its name has another unit.
    pub retention_variable: String,
    /// The environment variable with the table of the library's outbox. Without it, a table in `OUTBOX_TABLE` counts
    /// if it has the [signs](crate::model::Outbox::SIGNS) of one.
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

    /// Returns the note on a function whose outbox lacks the signs of the library's.
    pub fn other_outbox(&self, function: &str) -> String {
        format!(
            "the outbox of {function} may be hand-made, so no relay was looked for; if it is the crate's, pass --outbox-variable {}, else --outbox-variable NONE",
            self.outbox_variable()
        )
    }

    /// Returns the doubt about a reader without the library. `--table` says nothing about it.
    pub fn foreign_reader(&self, function: &str) -> Unread {
        Unread(format!(
            "{function} reads the same queue without the crate, and shows no table in {} to which it may write by a role of its own: unless it shares the records, a message that reaches both is done twice",
            self.table_variable
        ))
    }

    /// Returns the doubt about another reader with the same role, for which only `--table` names a table.
    #[must_use]
    pub fn unnamed_reader(&self, function: &str) -> Unread {
        Unread(format!(
            "{function} reads the same queue and names no table, so it may not share the records: set its variable {}",
            self.table_variable
        ))
    }

    /// Returns the doubt about another reader whose mapping ignores its list of failures.
    #[must_use]
    pub fn unheard_reader(function: &str) -> Unread {
        Unread(format!(
            "{function} reads the same queue without ReportBatchItemFailures: if it returns a list of failures, Lambda deletes them. Set it on that mapping, too"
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
