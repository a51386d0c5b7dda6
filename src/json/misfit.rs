//! Finds the member of a JSON text that does not fit a type. This decodes the text a second time,
//! so it runs only after a failure.

use std::any::type_name;
use std::cell::RefCell;
use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde_path_to_error::Segment;

use super::describe;
use super::strict::{Notes, Strict};

/// Describes why a text could not be decoded as `T`, for an error message. It gives the path and
/// the Rust type of the member that does not fit, and what is wrong, but never a value.
///
/// serde buffers the content of an enum with `tag` or `untagged`, so a path ends at such an enum.
pub(crate) fn describe_misfit<T: DeserializeOwned>(
    text: &str,
    error: &serde_json::Error,
) -> String {
    let fault = describe(error);
    if !error.is_data() {
        return fault;
    }
    let seen = RefCell::new(Seen::default());
    let mut json = serde_json::Deserializer::from_str(super::without_bom(text));
    let Err(again) = serde_path_to_error::deserialize::<_, T>(Strict(&mut json, &seen)) else {
        return fault;
    };
    let seen = seen.into_inner();
    let path: String = again.path().iter().map(|part| seen.segment(part)).collect();
    match (path.is_empty(), seen.failed_type.and_then(short_name)) {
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
    /// Formats one segment of the path to the faulty member, such as `/amount` or `/0`. The key of
    /// a map may be personal data, such as an address or an account number, so it becomes `/*`.
    fn segment(&self, segment: &Segment) -> String {
        match segment {
            Segment::Seq { index } => format!("/{index}"),
            Segment::Map { key: name } | Segment::Enum { variant: name }
                if self.names.contains(name.as_str()) =>
            {
                format!("/{name}")
            }
            _ => "/*".to_owned(),
        }
    }
}

impl Notes for &RefCell<Seen> {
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
    let name: String = parts.filter_map(|path| path.rsplit("::").next()).collect();
    (!name.starts_with("__")).then_some(name)
}
