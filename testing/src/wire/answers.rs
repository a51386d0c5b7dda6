//! Builds the answers that DynamoDB or SQS would give for a fault, such as throttling, a canceled
//! transaction, or a batch with unprocessed entries.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::fault::Fault;
use super::keys::Keys;
use super::request::Sent;

impl Fault {
    /// Turns a fault such as `Throttled` into the `Fault::Answer` that AWS would give to this
    /// request. Any other fault is returned unchanged.
    pub(super) fn answer_to(self, sent: &Sent) -> Self {
        let actions = count_actions(sent);
        let for_each_statement = |code| {
            let responses = vec![json!({ "Error": { "Code": code } }); sent.statements()];
            Self::Answer(200, json!({ "Responses": responses }))
        };
        match (self, actions) {
            (Self::Unprocessed | Self::PartlyProcessed | Self::UnprocessedEntry(_), _)
                if sent.entries() == 0 =>
            {
                Self::Throttled.answer_to(sent)
            }
            (Self::ServerError, _) => Self::code("InternalServerError"),
            (Self::Conflict, _) if sent.statements() > 0 => {
                for_each_statement("TransactionConflict")
            }
            (Self::OverCapacity, _) if sent.statements() > 0 => {
                for_each_statement("ProvisionedThroughputExceeded")
            }
            (Self::OverCapacity, _) if sent.body["QueueUrl"].is_string() => {
                Self::code("RequestThrottled")
            }
            (Self::OverCapacity, _) => Self::code("ProvisionedThroughputExceededException"),
            (Self::Throttled, _) | (Self::CanceledAt(..), 0) => Self::code("ThrottlingException"),
            (Self::CanceledAt(at, code), _) => {
                Self::canceled_at(at.min(actions - 1), code, actions)
            }
            (Self::Conflict, 0) => Self::code("TransactionConflictException"),
            (Self::Conflict, _) => Self::canceled_at(0, "TransactionConflict", actions),
            (other, _) => other,
        }
    }

    /// Returns a fault for each action of a transaction and each load-related reason for which
    /// DynamoDB can cancel it.
    pub(crate) fn cancellations(sent: &Sent) -> impl Iterator<Item = Self> {
        let actions = count_actions(sent);
        let codes = [
            "TransactionConflict",
            "ThrottlingError",
            "ProvisionedThroughputExceeded",
        ];
        (0..actions).flat_map(move |at| codes.map(|code| Self::CanceledAt(at, code)))
    }

    /// Returns whether the entry at this index of a batch is processed despite this fault.
    fn processes(&self, at: usize) -> bool {
        match self {
            Self::PartlyProcessed => at == 0,
            Self::UnprocessedEntry(other) => at != *other,
            _ => false,
        }
    }

    /// Returns the answer for a transaction that was canceled because of the action at index `at`.
    fn canceled_at(at: usize, code: &str, actions: usize) -> Self {
        let mut codes = vec!["None"; actions];
        codes[at] = code;
        Self::canceled(&codes)
    }
}

fn count_actions(sent: &Sent) -> usize {
    let statements = sent.body["TransactStatements"].as_array();
    statements.map_or(sent.actions().len(), Vec::len)
}

/// Returns the answer to a transaction that writes to one of these throttled items, or `None` if it
/// writes to none of them.
pub(super) fn throttled(sent: &Sent, keys: &Keys, items: &[(String, String)]) -> Option<Fault> {
    let codes = sent.actions().into_iter().map(|write| {
        let is_throttled = |(table, id): &(String, String)| {
            keys.item(write)
                .is_some_and(|(of, key)| of == *table && key.first() == Some(id))
        };
        if items.iter().any(is_throttled) {
            "ThrottlingError"
        } else {
            "None"
        }
    });
    let codes: Vec<_> = codes.collect();
    codes
        .contains(&"ThrottlingError")
        .then(|| Fault::canceled(&codes))
}

/// Splits a batch into a request with the entries that are processed despite this fault, and the
/// unprocessed entries. Returns `None` if no entry is processed.
pub(super) fn split(sent: &Sent, fault: &Fault) -> Option<(Value, Value)> {
    let mut positions = 0..;
    let mut split_list = |all: &[Value]| -> (Vec<Value>, Vec<Value>) {
        all.iter()
            .cloned()
            .partition(|_| positions.next().is_some_and(|at| fault.processes(at)))
    };
    let mut request = sent.body.clone();
    for list in ["Entries", "Statements"] {
        if let Some(all) = sent.body[list].as_array() {
            let (processed, rest) = split_list(all);
            request[list] = (!processed.is_empty()).then_some(processed)?.into();
            return Some((request, rest.into()));
        }
    }
    // Sort the tables by name, because the SDK writes them in a random order.
    let tables: BTreeMap<_, _> = sent.body["RequestItems"].as_object()?.iter().collect();
    let mut processed = Map::new();
    let mut rest = Map::new();
    for (name, table) in tables {
        let pointer = if table.is_array() { "" } else { "/Keys" };
        let (ones, others) = split_list(table.pointer(pointer)?.as_array()?);
        for (part, entries) in [(&mut processed, ones), (&mut rest, others)] {
            if !entries.is_empty() {
                let table = part.entry(name).or_insert(table.clone());
                *table.pointer_mut(pointer)? = entries.into();
            }
        }
    }
    request["RequestItems"] = (!processed.is_empty()).then_some(processed)?.into();
    Some((request, rest.into()))
}

/// Adds these entries to the answer to a batch, as unprocessed.
pub(super) fn with_unprocessed(sent: &Sent, mut answer: Value, entries: Value) -> Value {
    if let Some(all) = sent.messages() {
        let failed = entries.as_array().unwrap_or(all).iter();
        let failed = failed.map(
            |entry| json!({ "Id": entry["Id"], "SenderFault": false, "Code": "InternalError" }),
        );
        let rejected = answer["Failed"].as_array().into_iter().flatten();
        answer["Failed"] = rejected.cloned().chain(failed).collect();
        return answer;
    }
    if sent.statements() > 0 {
        let mut responses = answer["Responses"].as_array().cloned().unwrap_or_default();
        let throttled = json!({ "Error": { "Code": "ThrottlingError" } });
        if let Some(Fault::UnprocessedEntry(at)) = sent.fault {
            responses.insert(at.min(responses.len()), throttled.clone());
        }
        responses.resize(sent.statements(), throttled);
        answer["Responses"] = responses.into();
        return answer;
    }
    if sent.operation == "BatchWriteItem" {
        answer["UnprocessedItems"] = entries;
        return answer;
    }
    for table in sent.tables() {
        if answer["Responses"][&table].is_null() {
            answer["Responses"][&table] = json!([]);
        }
    }
    answer["UnprocessedKeys"] = entries;
    answer
}

/// Reverses the items of each table in the answer to a `BatchGetItem`.
pub(super) fn reversed(mut answer: Value) -> Value {
    if let Some(Value::Object(tables)) = answer.get_mut("Responses") {
        for items in tables.values_mut().filter_map(Value::as_array_mut) {
            items.reverse();
        }
    }
    answer
}
