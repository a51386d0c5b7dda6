//! The meaning of a response, [as Lambda documents it][partial].
//!
//! [partial]: https://docs.aws.amazon.com/lambda/latest/dg/services-kinesis-batchfailurereporting.html

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;

/// What a response says of a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Done,
    Failed,
    /// The records at these positions in the batch have failed.
    Listed(BTreeSet<usize>),
}

/// Reads the `batchItemFailures` of a response. `records` has the identifiers of the batch's
/// records. A missing, null or empty list means success. An entry that names none of the records
/// fails the whole batch.
pub(super) fn read(response: &Value, records: &[Value]) -> Verdict {
    let failures = match &response["batchItemFailures"] {
        Value::Null => return Verdict::Done,
        Value::Array(failures) => failures,
        _ => return Verdict::Failed,
    };
    // If several records have the same identifier, the first one counts.
    let names = records.iter().enumerate().rev();
    let names: HashMap<&Value, usize> = names.map(|(at, name)| (name, at)).collect();
    let position = |failure: &Value| names.get(&failure["itemIdentifier"]).copied();
    let positions: Option<BTreeSet<usize>> = failures.iter().map(position).collect();
    match positions {
        Some(positions) if positions.is_empty() => Verdict::Done,
        Some(positions) => Verdict::Listed(positions),
        None => Verdict::Failed,
    }
}
