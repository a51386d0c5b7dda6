//! The entries of a record's `steps`: how a result is written and read, and which entries are
//! labels instead of results.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::json;
use crate::protocol::record::StepResults;

/// The size limit of one step's result. A DynamoDB item holds 400 KB, and each write is billed by
/// the size of the whole item. A new step begins only if its record has this much room left.
pub const MAX_RESULT_BYTES: usize = 64 * 1024;

/// Marks a stored text as an explanation instead of a result. If a call succeeds but its result
/// can't be saved, for example because it is too large, the record gets this character and the
/// reason. No JSON begins with this character. Errors show only the first line of the text.
pub(super) const UNREADABLE: char = '!';

/// The prefix of the names of labels. A label is an entry in the record's `steps` that holds no
/// result but a fact about the steps, such as which HTTP client they belong to.
pub(super) const LABEL: &str = "%label#";

/// The prefix of the label that notes a `run` (`noted_runs.rs`). A hash of the id of its record
/// follows, and the value is that id as a JSON string.
pub(super) const NOTE: &str = "%label#run#";

pub(super) fn is_note(entry: &str) -> bool {
    entry.starts_with(NOTE)
}

/// Returns the names of the steps that have a result. Labels, which share the map with the results
/// but hold only facts about the steps, are left out.
pub(crate) fn result_names(stored: &StepResults) -> impl Iterator<Item = &String> {
    stored.keys().filter(|name| !name.starts_with(LABEL))
}

/// Decodes the stored result of a step. The error says why that is not possible.
pub(super) fn read<T: DeserializeOwned>(stored: &str) -> Result<T, String> {
    if let Some(text) = stored.strip_prefix(UNREADABLE) {
        let (why, json) = text.split_once('\n').unwrap_or((text, ""));
        // Stored format 2 marked a result such as `Some(())` as unreadable, because it is written
        // as `null` and read back as `None`. Such a result is accepted now.
        if json::is_null_option::<T>(json) {
            return read(json);
        }
        return Err(format!(
            "{why}. Correcting the step helps only new messages. To let this message continue, \
             store a result that fits with `lambda-idempotency resolve --replace`. More: \
             docs/command.md#store-the-result-of-a-step"
        ));
    }
    json::from_str(stored).map_err(|error| {
        format!(
            "its stored result is of another type ({}). If it was stored with `lambda-idempotency \
             resolve`, correct it with `--replace`. Otherwise change the step's result type so \
             that it can read its own JSON, including the JSON that earlier versions of your \
             function have saved",
            json::describe(&error)
        )
    })
}

/// Returns the text to store for the result of a call: its JSON, or `UNREADABLE` and the reason if
/// the result is too large, can't be serialized, or reads back as a different value.
pub(super) fn written<T: Serialize + DeserializeOwned>(value: &T) -> String {
    match serde_json::to_string(value) {
        // Check now that the JSON reads back as the same value. A later attempt has only the JSON,
        // and could not notice a difference.
        Ok(json) if json.len() <= MAX_RESULT_BYTES => match json::from_str::<T>(&json) {
            Ok(read) if !json::reads_back(value, &json, &read) => format!(
                "{UNREADABLE}its result {}. The record has the JSON below this text\n{json}",
                json::CHANGES_WHEN_READ
            ),
            _ => json,
        },
        Ok(json) => format!(
            "{UNREADABLE}its result of {} bytes is larger than 64 KB; return a reference to it",
            json.len()
        ),
        Err(error) => format!(
            "{UNREADABLE}its result can't be written as JSON: {}",
            json::describe(&error)
        ),
    }
}
