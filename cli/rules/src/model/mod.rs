//! The model of a deployment, on which the rules work.
//!
//! It is filled from a source, which is either a template or an account. Most fields are a
//! [`Read`], because a source may be unable to tell a value. A rule that needs such a value is
//! reported as not checked.

mod mapping;

use std::collections::BTreeMap;
use std::fmt;

use lambda_idempotency::DynamoDbStore;
use lambda_idempotency::internal::SweepNote;

pub use self::mapping::{Mapping, Pollers, Queue, Redrive, Source, Stream, StreamSettings};

/// A value, or the reason why it could not be read.
pub type Read<T> = Result<T, Unread>;

/// The reason why a value could not be read: a sentence without its first capital and its period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unread(pub String);

impl fmt::Display for Unread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<String> for Unread {
    fn from(why: String) -> Self {
        Self(why)
    }
}

/// Returns `true` if any answer is `true`. Otherwise an unknown answer makes the result unknown.
pub fn any(answers: impl IntoIterator<Item = Read<bool>>) -> Read<bool> {
    let mut result = Ok(false);
    for answer in answers {
        if answer == Ok(true) {
            return answer;
        }
        result = result.and(answer);
    }
    result
}

/// Returns `false` if any answer is `false`. Otherwise an unknown answer makes the result unknown.
pub fn all(answers: impl IntoIterator<Item = Read<bool>>) -> Read<bool> {
    let not = |answer: Read<bool>| answer.map(|yes| !yes);
    not(any(answers.into_iter().map(not)))
}

/// The functions of a stack or a template, and the alarms on their queues.
#[derive(Clone, Debug, Default)]
pub struct Deployment {
    /// The functions.
    pub functions: Vec<Function>,
    /// The alarms on the age of a queue's oldest message.
    pub alarms: Vec<Alarm>,
    /// The outboxes of the functions.
    pub outboxes: Vec<Outbox>,
    /// The Regions, accounts and partitions that the template hard-codes. `None` if the deployment
    /// was read from an account.
    pub fixed_names: Option<Vec<FixedName>>,
    /// Parts that could not be read at all, each with the reason.
    pub unread: Vec<(String, Unread)>,
    /// The things that functions need, and that AWS reports as missing, such as
    /// `the table records`.
    pub absent: Vec<String>,
    /// The functions that certainly have no event source mapping.
    pub without_mapping: Vec<String>,
    /// Remarks that are neither a problem nor an unchecked rule.
    pub notes: Vec<String>,
    /// The things that this source never reads.
    pub not_looked_at: Vec<&'static str>,
    /// For each function whose permissions were read from a template, whether it has the property
    /// `Role`. If so, SAM ignores its `Policies`.
    pub(crate) has_role: BTreeMap<String, bool>,
}

/// A Region, an account or a partition that a template hard-codes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FixedName {
    /// The logical id of the resource in which the name occurs.
    pub resource: String,
    /// The name.
    pub text: String,
    /// The text that replaces it in a `Sub`.
    pub instead: &'static str,
}

impl FixedName {
    /// The text that replaces the number of the account to which the template is deployed.
    pub(crate) const OWN_ACCOUNT: &str = "${AWS::AccountId}";
}

/// A Lambda function. `None` stands for a setting that is not set.
#[derive(Clone, Debug)]
pub struct Function {
    /// The name of the function, or its logical id.
    pub name: String,
    /// The timeout in seconds.
    pub timeout: Read<Option<u64>>,
    /// Whether it runs on Lambda Managed Instances, which allow longer timeouts.
    pub has_capacity_provider: Read<bool>,
    /// The reserved concurrency.
    pub reserved_concurrency: Read<Option<u64>>,
    /// Whether it keeps idempotency records. With `Claim::ByVersion` it keeps none, so it has no
    /// idempotency table, no retention and no leases.
    pub keeps_records: bool,
    /// The retention of records, as the function's environment has it.
    pub retention: Read<Option<u64>>,
    /// The variable with the retention, whose name has the unit.
    pub retention_variable: String,
    /// The log level from which Lambda keeps lines.
    pub log_level: Read<Option<String>>,
    /// The other settings of the log, as `Name=value`. A command that leaves one out resets it.
    pub log_settings: Vec<String>,
    /// Whether the function's environment turns idempotency off.
    pub is_unprotected: Read<bool>,
    /// Whether a metric counts its failed outcomes. `None` if the source does not read metrics.
    pub counts_failures: Option<Read<bool>>,
    /// The idempotency table. `None` if the function keeps no records, or if this pass over the
    /// deployment does not read the table.
    pub records: Option<Read<Table>>,
    /// The permissions of the function's role. `None` if this pass over the deployment does not
    /// read them.
    pub permissions: Option<Permissions>,
    /// The event source mappings.
    pub mappings: Vec<Mapping>,
}

impl Function {
    /// The environment variable that turns idempotency off if its value is the function's name.
    pub const SWITCH: &str = "IDEMPOTENCY_DISABLED";
    /// Lambda's timeout for functions that set none.
    pub(crate) const DEFAULT_TIMEOUT: u64 = 3;

    /// Returns the unit of the retention, in seconds.
    pub(crate) fn retention_unit(&self) -> u64 {
        match self
            .retention_variable
            .to_ascii_uppercase()
            .rsplit('_')
            .next()
        {
            Some("SECONDS" | "SECS") => 1,
            Some("MINUTES") => 60,
            Some("HOURS") => 60 * 60,
            _ => 24 * 60 * 60,
        }
    }

    /// Returns the timeout that applies, in seconds.
    pub(crate) fn effective_timeout(&self) -> Read<u64> {
        Ok(self.timeout.clone()?.unwrap_or(Self::DEFAULT_TIMEOUT))
    }
}

/// The permissions of a function's role, compared with its calls.
#[derive(Clone, Debug)]
pub struct Permissions {
    /// The actions that the role lacks, or may lack.
    pub missing: Vec<Read<Lack>>,
    /// Sentences about permissions that are wider than needed. `None` if the source can't tell.
    pub excess: Option<Read<Vec<String>>>,
}

/// A call that a role may not make.
#[derive(Clone, Debug)]
pub struct Lack {
    /// The action.
    pub action: String,
    /// The name of the queue or table, or its logical id.
    pub name: String,
    /// The ARN of the queue or table, as a template would write it. `None` if the template has no
    /// expression for it that a statement could repeat.
    pub arn: Option<String>,
    /// Whether a `Deny` or a permissions boundary denies the call, so that another `Allow` would
    /// not help.
    pub is_denied: bool,
    /// `false` if the role may have the action after all, depending on a name that is unknown. Such
    /// an action is listed only next to a certain one on its resource, to complete the fix.
    pub is_certain: bool,
}

/// The actions that a role needs on the table of records.
pub const TABLE_ACTIONS: [&str; 4] = DynamoDbStore::REQUIRED_IAM_ACTIONS;

/// The actions that a role needs on a queue, because Lambda reads it with the function's role.
pub const QUEUE_ACTIONS: [&str; 3] = [
    "sqs:DeleteMessage",
    "sqs:GetQueueAttributes",
    "sqs:ReceiveMessage",
];

/// A DynamoDB table of idempotency records.
#[derive(Clone, Debug)]
pub struct Table {
    /// The name of the table, or its logical id.
    pub name: String,
    /// The names of its key attributes, each with its type: `S`, `N` or `B`.
    pub key: Read<Vec<(String, String)>>,
    /// The attribute by which DynamoDB deletes items, if it does.
    pub ttl: Read<Option<String>>,
    /// Whether it can be restored to any second.
    pub has_recovery: Read<bool>,
    /// Whether it is protected from deletion.
    pub is_protected: Read<bool>,
    /// Whether it is a global table with strong consistency.
    pub is_strongly_global: Read<bool>,
    /// The provisioned write units per second. `None` on demand.
    pub write_units: Read<Option<u64>>,
    /// The largest batch of the function that writes to it.
    pub largest_batch: Read<u64>,
    /// The CloudFormation type of the table, on which the text of a fix depends.
    pub kind: TableType,
}

impl Table {
    /// The action that a claim needs. A function that lacks it can't keep records in the table.
    pub const CLAIM: &str = "dynamodb:PutItem";
}

/// The type of a table in a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableType {
    /// `AWS::DynamoDB::Table`.
    Plain,
    /// `AWS::DynamoDB::GlobalTable`.
    Global,
    /// `AWS::Serverless::SimpleTable`.
    Simple,
}

impl TableType {
    /// Returns the property with the provisioned write capacity.
    pub(crate) fn capacity(self) -> &'static str {
        match self {
            Self::Global => "WriteProvisionedThroughputSettings",
            Self::Plain | Self::Simple => "ProvisionedThroughput",
        }
    }
}

/// An alarm on the age of a queue's oldest message. Times are in seconds.
#[derive(Clone, Debug)]
pub struct Alarm {
    /// The logical id.
    pub name: String,
    /// The visibility timeout of its queue.
    pub visibility: Read<u64>,
    /// The age at which it fires.
    pub threshold: Read<u64>,
}

/// The table of an outbox.
#[derive(Clone, Debug)]
pub struct Outbox {
    /// The name of the table, or its logical id.
    pub name: String,
    /// The variable that names it.
    pub variable: String,
    /// The names of its key attributes, each with its type.
    pub key: Read<Vec<(String, String)>>,
    /// The attribute by which DynamoDB deletes items, if it does.
    pub ttl: Read<Option<String>>,
    /// Whether some function names this table in that variable, and can be its relay.
    pub has_relay: Read<bool>,
    /// The actions that the intended relay lacks, each with the name of that function.
    pub relay_lacks: Vec<(String, Lack)>,
    /// Whether a schedule starts the relay.
    pub is_swept: Read<bool>,
    /// What the deployed table says about the relay's runs, if that could be read.
    pub sweep_note: Option<SweepNote>,
    /// The queues that the sender's variables name, by their names or logical ids.
    pub queues: Vec<String>,
}

impl Outbox {
    /// Two actions by which a role shows that it uses this crate's outbox: it allows the first and
    /// not the second. A hand-made outbox needs neither, and broad policies allow both.
    pub const SIGNS: [&str; 2] = [Self::REMOVE, "dynamodb:DeleteItem"];
    /// The action that removes sent rows.
    pub const REMOVE: &str = "dynamodb:BatchWriteItem";
    /// The action that senders and the relay need on the queues.
    pub const SEND: &str = "sqs:SendMessage";
    /// The action that only the relay needs.
    pub const SCAN: &str = "dynamodb:Scan";
    /// The actions without which a relay sends nothing, or the same rows forever.
    pub const RELAY: [&str; 3] = [Self::SCAN, Self::REMOVE, "dynamodb:UpdateItem"];
    /// The action that a sender needs on both the outbox and its idempotency table. A relay needs
    /// it on neither.
    pub const PUT: &str = "dynamodb:PutItem";

    /// Returns `true` if the function's name contains "relay", or if one of `values`, the values of
    /// its settings, is "relay".
    ///
    /// # Errors
    ///
    /// For any other function. Permissions can't tell, because any job with a broad or shared role
    /// has those of a relay.
    pub fn is_called_relay<'a>(
        function: &str,
        mut values: impl Iterator<Item = &'a str>,
    ) -> Read<bool> {
        if function.to_ascii_lowercase().contains("relay")
            || values.any(|value| value.eq_ignore_ascii_case("relay"))
        {
            return Ok(true);
        }
        Err(Unread(format!(
            "only the code of {function} tells whether it is the relay; if so, give it a variable such as PROGRAM: relay"
        )))
    }

    /// Returns whether a function may send to the sender's queues, given the answer for each.
    ///
    /// # Errors
    ///
    /// If it may send to only some of them, because we can't tell which queues the outbox uses.
    pub fn reaches(function: &str, queues: &[(&str, Read<bool>)]) -> Read<bool> {
        let answers = || queues.iter().map(|(_, may)| may.clone());
        match queues.iter().find(|(_, may)| *may == Ok(false)) {
            Some((queue, _)) if any(answers())? => Err(Unread(format!(
                "{function} lacks {} on {queue}; it needs that if the outbox sends there",
                Self::SEND
            ))),
            _ => all(answers()),
        }
    }

    /// Returns `true` if the function can't be a sender, and so is only a relay.
    ///
    /// # Errors
    ///
    /// If it may be a sender. Only its code could tell whether it also runs the relay.
    pub fn only_relays(function: &str, may_send: Read<bool>) -> Read<bool> {
        if may_send? {
            Err(Unread(format!(
                "{function} may scan it, but looks like a sender; give the relay its own function, and a role without {}",
                Self::PUT
            )))
        } else {
            Ok(true)
        }
    }
}
