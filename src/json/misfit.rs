//! Finds the member of a JSON text that does not fit a type. This decodes the text again, so it
//! runs only after a failure.

use std::any::type_name;
use std::cell::RefCell;
use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde_path_to_error::Segment;

use super::buffered::find_fault_path;
use super::describe;
use super::strict::{Notes, Strict};

/// Describes why a JSON document could not be decoded as `T`, for an error message. It gives the
/// path and the Rust type of the member that does not fit, and what is wrong, but never a value.
pub(crate) fn describe_misfit<T: DeserializeOwned>(
    text: &str,
    error: &serde_json::Error,
) -> String {
    let fault = describe(error);
    if !error.is_data() {
        return fault;
    }
    let text = super::without_bom(text);
    let seen = RefCell::new(Seen::default());
    let mut json = serde_json::Deserializer::from_str(text);
    let Err(again) = serde_path_to_error::deserialize::<_, T>(Strict(&mut json, &seen)) else {
        return fault;
    };
    let seen = seen.into_inner();
    let mut path: Vec<String> = again.path().iter().map(|part| seen.segment(part)).collect();
    let mut failed_type = seen.failed_type;
    // A healthy field elsewhere can have the same value as the faulty one, so the search counts only
    // if it agrees with what serde knows of the path.
    let found = find_fault_path::<T>(text, error).filter(|found| {
        let mut pairs = path.iter().zip(found);
        pairs.all(|(known, found)| known == found || known == "*" || found == "*")
    });
    match found {
        // serde's path ends at an enum, so the type that it has seen fail is not the member's.
        Some(found) if found.len() > path.len() => {
            path = found;
            failed_type = None;
        }
        Some(found) if found.len() == path.len() && path.iter().any(|part| part == "*") => {
            path = found;
        }
        _ => {}
    }
    let path: String = path.iter().flat_map(|part| ["/", part]).collect();
    let is_tag = failed_type.is_some_and(|name| name.ends_with("::__Field"));
    if is_tag && let Some(expected) = fault.strip_prefix("unknown variant, ") {
        return format!(
            "the type in the field {path} is unknown: {expected}. Add a variant for that type, or \
             keep such messages from reaching the handler"
        );
    }
    match (path.is_empty(), failed_type.and_then(short_name)) {
        (false, Some(name)) => format!("the field {path} can't be read as `{name}`: {fault}"),
        (false, None) => format!("the field {path} can't be read: {fault}"),
        // The fault has no line if it is inside a buffered enum.
        (true, _) if error.line() == 0 => {
            let name = short_name(type_name::<T>()).unwrap_or_default();
            format!("it can't be read as `{name}`: {fault}")
        }
        (true, _) => fault,
    }
}

/// What a failed decoding has revealed about the target type.
#[derive(Default)]
struct Seen {
    /// The names of the type's fields and variants. They come from the program and not from the
    /// message, so an error may show them.
    names: BTreeSet<&'static str>,
    /// The innermost type that could not be decoded.
    failed_type: Option<&'static str>,
}

impl Seen {
    /// Formats one segment of the path to the faulty member, such as `amount` or `0`. The key of
    /// a map may be personal data, such as an address or an account number, so it becomes `*`.
    fn segment(&self, segment: &Segment) -> String {
        match segment {
            Segment::Seq { index } => index.to_string(),
            Segment::Map { key: name } | Segment::Enum { variant: name }
                if self.names.contains(name.as_str()) =>
            {
                name.clone()
            }
            _ => "*".to_owned(),
        }
    }
}

impl Notes<'_> for &RefCell<Seen> {
    fn note_names(self, names: &'static [&'static str]) {
        self.borrow_mut().names.extend(names);
    }

    fn note_value<T>(self, has_failed: bool) {
        let failed_type = &mut self.borrow_mut().failed_type;
        *failed_type = has_failed.then(|| failed_type.unwrap_or(type_name::<T>()));
    }
}

/// Returns the name of a type without its modules, as in `Vec<Line>`. Returns `None` for a type
/// that serde generates, such as the one behind `deserialize_with`, because no user knows its name.
fn short_name(full: &str) -> Option<String> {
    let parts = full.split_inclusive(|c: char| !c.is_alphanumeric() && !matches!(c, '_' | ':'));
    let name = parts.filter_map(|path| path.rsplit("::").next());
    (!full.contains("::__")).then(|| name.collect())
}
