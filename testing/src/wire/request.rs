//! The requests that go over a wire, and how the kit tells their kinds apart.
//!
//! The wire sees only HTTP. It recognizes a claim, a step or a commit by the operation, the table
//! and the update expression, so this module has to match the library's DynamoDB store.

use std::fmt;

use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
use lambda_idempotency::Delivery;
use serde_json::Value;

use super::fault::Fault;
use crate::tables::OUTBOX;

/// The kind of a request: what the crate, or your handler, sends it for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Request {
    /// The crate claims a key, before the handler runs.
    Claim,
    /// The crate saves the result of a [step](lambda_idempotency::Message::step), after the step
    /// has called its service.
    Step,
    /// The crate commits the handler's writes, and marks the record as completed if there is one.
    Commit,
    /// The crate releases its claim after a failure.
    Release,
    /// The crate reads an idempotency record.
    Read,
    /// The crate asks SQS to redeliver a message later, or sends the message to the dead-letter
    /// queue. A worker's requests to its queue are of this kind, too.
    Queue,
    /// Any other request, such as one that a handler sends itself.
    Other,
    /// The outbox sends messages to SQS, removes them from its table, or looks for those that are
    /// left.
    Outbox,
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Claim => "claim",
            Self::Step => "step",
            Self::Commit => "commit",
            Self::Release => "release",
            Self::Read => "read",
            Self::Queue => "request to SQS",
            Self::Outbox => "request of the outbox",
            Self::Other => "request of your own",
        })
    }
}

/// A request as it went over the wire.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Sent {
    /// The operation, such as `PutItem`.
    pub operation: String,
    /// The body.
    pub body: Value,
    /// The kind of the request. The wire can tell only if it knows the [idempotency
    /// table](super::Wire::records_in).
    pub request: Request,
    /// The fault that was injected into the request.
    pub fault: Option<Fault>,
    /// Whether the SDK may retry the request. The library's store turns the SDK's retries off, so
    /// this marks a request from another client.
    pub(crate) may_retry: bool,
    /// Whether this is a commit of `Claim::ByVersion`, which names no idempotency record.
    pub(crate) is_by_version: bool,
}

impl Sent {
    pub(super) fn read(request: &HttpRequest, records: Option<&str>) -> Self {
        // `DynamoDB_20120810.PutItem`
        let target = request.headers().get("x-amz-target").unwrap_or_default();
        let operation = target.rsplit('.').next().unwrap_or_default().to_owned();
        let body = request.body().bytes().unwrap_or_default();
        let body = serde_json::from_slice(body).unwrap_or_default();
        let attempts = request.headers().get("amz-sdk-request").unwrap_or_default();
        let may_retry = attempts
            .split("; ")
            .any(|pair| pair.starts_with("max=") && pair != "max=1");
        let request = match records {
            _ if target.starts_with("AmazonSQS.") => Request::to_sqs(&operation, &body),
            Some(records) => match Request::classify(&operation, &body, records) {
                // The handler may keep its own items in the idempotency table. Its requests differ
                // from the library's in that the SDK may retry them.
                part if may_retry && part != Request::Outbox => Request::Other,
                part => part,
            },
            None => Request::Other,
        };
        let is_by_version = request == Request::Other
            && records.is_some()
            && !may_retry
            && is_commit_by_version(&operation, &body);
        Self {
            operation,
            body,
            request: if is_by_version {
                Request::Commit
            } else {
                request
            },
            is_by_version,
            fault: None,
            may_retry,
        }
    }

    /// Returns whether the user's code sent this request, and not the library.
    pub(crate) fn is_own(&self) -> bool {
        self.request == Request::Other || (self.may_retry && self.request == Request::Queue)
    }

    /// Returns the names of the tables that the request reads or writes. Of PartiQL statements,
    /// only the `INSERT`s in a batch count.
    pub(crate) fn tables(&self) -> Vec<String> {
        let parts = self.actions().into_iter().chain([&self.body]);
        let names = parts.filter_map(|part| part["TableName"].as_str());
        let read = self.body["RequestItems"].as_object().into_iter().flatten();
        let names = names.chain(read.map(|(table, _)| table.as_str()));
        names
            .chain(inserted_into(&self.body))
            .map(str::to_owned)
            .collect()
    }

    /// Returns a string by which a case checks that its fault hit the planned request. It is the
    /// kind of the request, or for the handler's own request, its operation and tables.
    pub(crate) fn target(&self) -> String {
        if self.is_own() {
            format!("{} {:?}", self.operation, self.all_tables())
        } else {
            self.request.to_string()
        }
    }

    /// Returns the request's [tables](Self::tables), and those of all its PartiQL statements.
    pub(crate) fn all_tables(&self) -> Vec<String> {
        let mut tables = self.tables();
        tables.extend(self.partiql().map(|(_, table, _)| table.to_owned()));
        tables
    }

    pub(crate) fn is_read(&self) -> bool {
        ["GetItem", "BatchGetItem", "Query", "Scan"].contains(&self.operation.as_str())
    }

    /// Returns the `id` of the first item that the request names. In a step or a commit, that item
    /// is the idempotency record.
    pub(crate) fn first_id(&self) -> &Value {
        let write = actions(&self.body).next().unwrap_or(&self.body);
        &write.get("Key").unwrap_or(&write["Item"])["id"]
    }

    /// Returns the number of entries in a batch request: writes, keys, PartiQL statements or
    /// messages. Returns 0 for any other request.
    pub(crate) fn entries(&self) -> usize {
        if let Some(messages) = self.messages() {
            return messages.len();
        }
        let tables = self.body["RequestItems"].as_object().into_iter().flatten();
        let lists = tables.filter_map(|(_, table)| table.get("Keys").unwrap_or(table).as_array());
        self.statements() + lists.map(Vec::len).sum::<usize>()
    }

    /// Returns the entries of a `SendMessageBatch`, or `None` for any other request.
    pub(crate) fn messages(&self) -> Option<&Vec<Value>> {
        if self.operation != "SendMessageBatch" {
            return None;
        }
        self.body["Entries"].as_array()
    }

    /// Returns the verb, the table and the JSON of each PartiQL statement.
    pub(crate) fn partiql(&self) -> impl Iterator<Item = (String, &str, &Value)> {
        let body = &self.body;
        let list = body
            .get("Statements")
            .unwrap_or(&body["TransactStatements"]);
        let statements = list.as_array().into_iter().flatten().chain([body]);
        statements.filter_map(|statement| {
            let mut words = statement["Statement"]
                .as_str()?
                .split_whitespace()
                .peekable();
            let verb = words.peek()?.to_uppercase();
            words.find(|word| matches!(&*word.to_uppercase(), "FROM" | "INTO" | "UPDATE"))?;
            // The name of an index may follow.
            let name = words.next()?;
            let end = if name.starts_with('"') { '"' } else { '.' };
            let table = name.trim_matches(['"', ';']).split(end).next()?;
            Some((verb, table, statement))
        })
    }

    /// Returns the number of statements in a `BatchExecuteStatement`.
    pub(super) fn statements(&self) -> usize {
        self.body["Statements"].as_array().map_or(0, Vec::len)
    }

    /// Returns whether the request writes only a label and no result. A label is a fact about the
    /// steps that is stored like a result, such as that a step has begun.
    pub(crate) fn is_label(&self) -> bool {
        let name = self.body["ExpressionAttributeNames"]["#name"].as_str();
        self.request == Request::Step && name.is_some_and(|name| name.starts_with("%label#"))
    }

    /// Returns whether the request notes in a handler's record that a `run` has begun a step.
    pub(crate) fn is_run_note(&self) -> bool {
        let name = self.body["ExpressionAttributeNames"]["#name"].as_str();
        self.is_label() && name.is_some_and(|name| name.starts_with(super::RUN_NOTE_PREFIX))
    }

    /// Returns the actions of a transaction; none for any other request.
    pub(crate) fn actions(&self) -> Vec<&Value> {
        actions(&self.body).collect()
    }
}

/// Returns whether a request that names no idempotency record looks like a commit of
/// `Claim::ByVersion`. A single write asks for the stored item if its guard fails. A transaction
/// has a client token without the hyphens of all other tokens.
fn is_commit_by_version(operation: &str, body: &Value) -> bool {
    match operation {
        "PutItem" | "UpdateItem" | "DeleteItem" => {
            body["ReturnValuesOnConditionCheckFailure"] == "ALL_OLD"
        }
        "TransactWriteItems" => body["ClientRequestToken"].as_str().is_some_and(is_token),
        _ => false,
    }
}

/// Returns whether this text is the token of an attempt.
fn is_token(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the tables of the `INSERT` statements in a batch.
fn inserted_into(body: &Value) -> impl Iterator<Item = &str> {
    let statements = body["Statements"].as_array().into_iter().flatten();
    statements.filter_map(|statement| {
        let insert = statement["Statement"].as_str()?;
        let (table, _) = insert.strip_prefix("INSERT INTO \"")?.split_once('"')?;
        Some(table)
    })
}

fn actions(body: &Value) -> impl Iterator<Item = &Value> {
    let actions = body["TransactItems"].as_array().into_iter().flatten();
    actions.filter_map(|action| action.as_object()?.values().next())
}

impl fmt::Display for Sent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}", self.operation, self.request)?;
        if let Some(fault) = &self.fault {
            // Show only the name of the fault, because its fields may hold a whole answer.
            let fault = format!("{fault:?}");
            write!(f, ", {}", fault.split('(').next().unwrap_or_default())?;
        }
        f.write_str(")")
    }
}

impl Request {
    /// Returns the kind of a request to SQS. The outbox is recognized by its messages, whose
    /// original message id begins with the token of an attempt, or is their only attribute.
    pub(crate) fn to_sqs(operation: &str, body: &Value) -> Self {
        let url = body["QueueUrl"].as_str().unwrap_or_default().to_lowercase();
        // CloudFormation makes names such as `shop-OrdersDLQ-1A2B`.
        let is_for_dead_letters = url.contains("dlq")
            || url.contains("deadletter")
            || url.split(['/', '-', '_', '.']).any(|word| word == "dead");
        let attributes = &body["Entries"][0]["MessageAttributes"];
        let identity = attributes[Delivery::IDENTITY_ATTRIBUTE]["StringValue"].as_str();
        let is_from_outbox = identity
            .and_then(|id| id.split('-').next())
            .is_some_and(is_token);
        match attributes.as_object() {
            Some(all) if all.keys().eq([Delivery::IDENTITY_ATTRIBUTE]) => Self::Outbox,
            // A dead letter keeps the original message id that it got from an outbox.
            _ if is_from_outbox && !is_for_dead_letters => Self::Outbox,
            _ if operation.starts_with("SendMessage") && !is_for_dead_letters => Self::Other,
            _ => Self::Queue,
        }
    }

    /// Returns the kind of a request. `records` names the idempotency table.
    #[doc(hidden)]
    pub fn classify(operation: &str, body: &Value, records: &str) -> Self {
        let targets_records = |part: &Value| part["TableName"] == records;
        if operation == "TransactWriteItems" {
            return if actions(body).any(targets_records) {
                Self::Commit
            } else {
                Self::Other
            };
        }
        if inserted_into(body).any(|table| table == records) {
            return Self::Claim;
        }
        if operation == "BatchGetItem" && body["RequestItems"].get(records).is_some() {
            return Self::Read;
        }
        if body["TableName"] == OUTBOX || body["RequestItems"].get(OUTBOX).is_some() {
            return Self::Outbox;
        }
        if !targets_records(body) {
            return Self::Other;
        }
        let takes_the_key = || {
            let attributes = body["Item"].as_object().into_iter().flatten();
            let mut values = attributes.map(|(_, value)| value);
            values.any(|value| value["S"] == "INPROGRESS")
        };
        match operation {
            "PutItem" if takes_the_key() => Self::Claim,
            "PutItem" => Self::Commit,
            "UpdateItem" => update(body["UpdateExpression"].as_str().unwrap_or_default()),
            "DeleteItem" => Self::Release,
            "GetItem" => Self::Read,
            _ => Self::Other,
        }
    }
}

/// Returns the kind of an `UpdateItem` on an idempotency record, judging by its update expression.
fn update(expression: &str) -> Request {
    if expression.starts_with("SET #steps.") {
        Request::Step
    } else if expression.contains("#steps = ") {
        Request::Claim
    } else if expression.ends_with("REMOVE #token") {
        Request::Release
    } else {
        Request::Commit
    }
}
