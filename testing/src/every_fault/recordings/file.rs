//! The file of a recording.
//!
//! Users commit these files, so each later version of the kit must read format 1.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use aws_smithy_types::date_time::{DateTime, Format};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

use crate::TestError;
use crate::failure::Failure;

pub(super) const FORMAT: u32 = 1;

#[derive(PartialEq, Deserialize, Serialize)]
pub(super) struct Recording {
    pub(super) format: u32,
    pub(super) source: Source,
    pub(super) inputs: Vec<Value>,
    /// The ids of the idempotency records that a run without a crash uses.
    pub(super) records: BTreeSet<String>,
    /// The calls to fakes in a run without a crash.
    pub(super) calls: Vec<Call>,
    /// In the order of the writes. The last moment is the end.
    pub(super) moments: Vec<Moment>,
    /// The attributes whose final value depends on the moment from which the recorded code retries.
    /// If a file lacks this list, no final values are compared.
    pub(super) varying: Option<BTreeSet<Attribute>>,
}

/// An attribute of one item in the user's tables.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(super) struct Attribute {
    pub(super) table: String,
    /// The item's key attributes, in DynamoDB's JSON.
    pub(super) key: String,
    pub(super) name: String,
}

/// The `run` method that has made a recording.
#[derive(Clone, Copy, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Source {
    Sqs,
    Events,
    Stream,
    Requests,
}

/// A state that the recorded code can leave behind.
#[derive(PartialEq, Deserialize, Serialize)]
pub(super) struct Moment {
    pub(super) name: String,
    /// Milliseconds since the epoch. A retry starts then, so a recording never expires.
    pub(super) time_ms: u64,
    /// The items that differ from the previous moment. The first moment has all items.
    pub(super) puts: Vec<TableItem>,
    /// The keys of the items that are gone since the previous moment.
    pub(super) deletes: Vec<TableItem>,
    pub(super) retry: Redelivery,
}

/// An item in DynamoDB's JSON.
#[derive(Clone, PartialEq, Deserialize, Serialize)]
pub(super) struct TableItem {
    /// `None` for the idempotency table, whose name in a test does not matter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) table: Option<String>,
    pub(super) item: Map<String, Value>,
}

impl TableItem {
    /// Returns the names in the `steps` of an idempotency record: those of steps, and of labels.
    pub(super) fn steps(&self) -> impl Iterator<Item = &str> {
        let steps = match self.table {
            None => self.item.get("steps").and_then(|steps| steps.get("M")),
            Some(_) => None,
        };
        let entries = steps.and_then(Value::as_object).into_iter();
        entries.flat_map(Map::keys).map(String::as_str)
    }
}

/// What the recorded code does if all inputs are delivered again at a moment.
#[derive(Default, PartialEq, Deserialize, Serialize)]
pub(super) struct Redelivery {
    /// The moment's idempotency records that it reaches.
    pub(super) records: BTreeSet<String>,
    /// The inputs that it fails, parks, skips or answers with 4xx, counted from 1.
    pub(super) rejected_inputs: BTreeSet<usize>,
    pub(super) repeated_calls: Vec<RepeatedCall>,
    /// Whether it changes an item of the user's tables, or runs a handler without protection.
    pub(super) writes: bool,
}

#[derive(Clone, PartialEq, Deserialize, Serialize)]
pub(super) struct Call {
    pub(super) name: String,
    pub(super) key: String,
    pub(super) answer: String,
}

/// A call that has taken effect before the moment, and that the retry makes again with its key.
#[derive(PartialEq, Deserialize, Serialize)]
pub(super) struct RepeatedCall {
    #[serde(flatten)]
    pub(super) call: Call,
    /// The numbers and strings that both answers have. Any others change between retries.
    #[serde(rename = "numbers")]
    pub(super) values: BTreeSet<String>,
}

/// Reads the JSON files of a directory, which may be missing.
pub(super) fn read_directory(directory: &Path) -> Result<BTreeMap<PathBuf, Recording>, TestError> {
    let unreadable = |path: &Path, error: TestError| {
        Failure::because(format!("{} can't be read", path.display()), &*error)
    };
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(BTreeMap::new()),
        entries => entries.map_err(|error| unreadable(directory, error.into()))?,
    };
    let mut recordings = BTreeMap::new();
    for entry in entries {
        let path = entry?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "json")
        {
            let recording = Recording::read(&path).map_err(|error| unreadable(&path, error))?;
            recordings.insert(path, recording);
        }
    }
    Ok(recordings)
}

impl Recording {
    fn read(path: &Path) -> Result<Self, TestError> {
        let text = fs::read_to_string(path)?;
        let json: Value = text.trim_prefix('\u{feff}').parse()?;
        if json["format"] != FORMAT {
            let format = &json["format"];
            return Err(format!(
                "its format is {format}, and this version of the test kit reads only format {FORMAT}"
            )
            .into());
        }
        let recording: Self = serde_json::from_value(json)?;
        if recording.inputs.is_empty() || recording.moments.is_empty() {
            return Err("it has no inputs or no moments".into());
        }
        Ok(recording)
    }

    /// Writes the recording into a new file. Its name has a hash, so that two branches do not add
    /// different files under one name.
    pub(super) fn add_to(&self, directory: &Path) -> Result<PathBuf, TestError> {
        let text = self.to_text()?;
        let now = DateTime::from(SystemTime::now()).fmt(Format::DateTime)?;
        let (date, _time) = now.split_once('T').unwrap_or_default();
        let hash = hex::encode(Sha256::digest(&text));
        let path = directory.join(format!("{date}-{hash:.8}.json"));
        fs::create_dir_all(directory)
            .and_then(|()| File::create_new(&path)?.write_all(text.as_bytes()))
            .map_err(|error| {
                Failure::because(format!("{} can't be written", path.display()), &error)
            })?;
        Ok(path)
    }

    /// Returns JSON with one input, item or call in each line.
    fn to_text(&self) -> serde_json::Result<String> {
        let mut json = serde_json::to_value(self)?;
        // A user's build may turn on the feature `preserve_order` of serde_json.
        json.sort_all_objects();
        Ok(lay_out(&json, 2, "") + "\n")
    }
}

/// Writes the outer `levels` of a value with a line for each member or element.
fn lay_out(value: &Value, levels: u8, indent: &str) -> String {
    let inner = format!("{indent}  ");
    let (open, lines, close): (_, Vec<_>, _) = match value {
        Value::Array(elements) if levels > 0 && !elements.is_empty() => {
            let lines = elements
                .iter()
                .map(|element| lay_out(element, levels - 1, &inner));
            ('[', lines.collect(), ']')
        }
        Value::Object(members) if levels > 0 => {
            let lines = members.iter().map(|(name, member)| {
                // The list, each moment, and the moment's own lists.
                let levels = if name == "moments" { 3 } else { levels - 1 };
                format!("\"{name}\": {}", lay_out(member, levels, &inner))
            });
            ('{', lines.collect(), '}')
        }
        _ => return value.to_string(),
    };
    let lines = lines.join(&format!(",\n{inner}"));
    format!("{open}\n{inner}{lines}\n{indent}{close}")
}
