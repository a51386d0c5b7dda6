//! The answers that DynamoDB gives to a request that meets a fault.

use serde_json::{Value, json};

use super::fault::Fault;
use super::keys::Keys;
use super::request::Sent;

impl Fault {
    /// Returns the answer that stands for this fault, if it is one that DynamoDB gives.
    pub(super) fn answer_to(self, sent: &Sent) -> Self {
        let actions = count_actions(sent);
        match (self, actions) {
            (Self::Unprocessed | Self::PartlyProcessed, _) if sent.entries() == 0 => {
                Self::Throttled.answer_to(sent)
            }
            (Self::ServerError, _) => Self::code("InternalServerError"),
            // Each statement has an answer of its own.
            (Self::Conflict, _) if sent.statements() > 0 => {
                let refused = json!({ "Error": { "Code": "TransactionConflict" } });
                let responses = vec![refused; sent.statements()];
                Self::Answer(200, json!({ "Responses": responses }))
            }
            (Self::Throttled, 0) => Self::code("ThrottlingException"),
            (Self::Conflict, 0) => Self::code("TransactionConflictException"),
            (Self::Throttled, _) => Self::canceled_at(0, "ThrottlingError", actions),
            (Self::Conflict, _) => Self::canceled_at(0, "TransactionConflict", actions),
            (other, _) => other,
        }
    }

    /// Returns a conflict at each action of a transaction but the first, which `Conflict` meets.
    pub(crate) fn later_conflicts(sent: &Sent) -> impl Iterator<Item = Self> {
        let actions = count_actions(sent);
        (1..actions).map(move |at| Self::canceled_at(at, "TransactionConflict", actions))
    }

    /// Returns a transaction that was canceled because of one action.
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

/// Returns the answer to a transaction in which the writes to these items are throttled.
pub(super) fn throttled(sent: &Sent, keys: &Keys, items: &[(String, String)]) -> Option<Fault> {
    let codes = sent.actions().into_iter().map(|write| {
        let is_throttled = |(table, id): &(String, String)| {
            keys.item(write)
                .is_some_and(|(of, key)| of == *table && key.first() == Some(id))
        };
        match items.iter().any(is_throttled) {
            true => "ThrottlingError",
            false => "None",
        }
    });
    let codes: Vec<_> = codes.collect();
    codes
        .contains(&"ThrottlingError")
        .then(|| Fault::canceled(&codes))
}

/// Splits a batch into a request for its first entry, and the other entries.
pub(super) fn split_first(sent: &Sent) -> Option<(Value, Value)> {
    fn entries(table: &mut Value) -> Option<&mut Vec<Value>> {
        match table {
            Value::Array(writes) => Some(writes),
            read => read.get_mut("Keys")?.as_array_mut(),
        }
    }
    let mut request = sent.body.clone();
    for list in ["Entries", "Statements"] {
        if let Some(all) = sent.body[list].as_array() {
            let (first, rest) = all.split_at_checked(1)?;
            request[list] = first.into();
            return Some((request, rest.into()));
        }
    }
    let mut rest = sent.body["RequestItems"].as_object()?.clone();
    // The SDK writes the tables in a random order.
    let name = rest.keys().min()?.clone();
    let mut first = rest.remove(&name)?;
    if entries(&mut first)?.len() > 1 {
        let mut others = first.clone();
        *entries(&mut others)? = entries(&mut first)?.split_off(1);
        rest.insert(name.clone(), others);
    }
    request["RequestItems"] = json!({ name: first });
    Some((request, rest.into()))
}

/// Adds these entries to the answer to a batch, as unprocessed.
pub(super) fn with_unprocessed(sent: &Sent, mut answer: Value, entries: Value) -> Value {
    if let Some(all) = sent.messages() {
        let failed = entries.as_array().unwrap_or(all).iter();
        let failed = failed.map(
            |entry| json!({ "Id": entry["Id"], "SenderFault": false, "Code": "InternalError" }),
        );
        let refused = answer["Failed"].as_array().into_iter().flatten();
        answer["Failed"] = refused.cloned().chain(failed).collect();
        return answer;
    }
    if sent.statements() > 0 {
        let mut responses = answer["Responses"].as_array().cloned().unwrap_or_default();
        let throttled = json!({ "Error": { "Code": "ThrottlingError" } });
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
