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
    /// The records at these places have failed.
    Listed(BTreeSet<usize>),
}

/// Reads the list of failures, among records with these names. No list, `null` and an empty one mean success; an
/// entry without the name of a record means that the whole batch failed.
pub(super) fn read(response: &Value, records: &[Value]) -> Verdict {
    let failures = match &response["batchItemFailures"] {
        Value::Null => return Verdict::Done,
        Value::Array(failures) => failures,
        _ => return Verdict::Failed,
    };
    // Of records with one name, the first counts.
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
