//! Says why an item does not decode: in which attribute, and which field would hold its value.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt;

use serde::de::Error as _;

use crate::json;
use crate::transaction::field_advice::FieldAdvice;

/// How serde's error messages refer to bytes.
const BYTES: &str = "byte array";

/// Returns whether an error of serde is about bytes. The rest of its text may quote a string of the
/// item.
fn rejects_bytes(error: &str) -> bool {
    let value = ["invalid type: ", "invalid value: "]
        .iter()
        .find_map(|start| error.strip_prefix(start));
    value.unwrap_or(error).starts_with(BYTES)
}

thread_local! {
    /// The texts of the errors that were created during decoding. An untagged enum or a flattened
    /// `Option` discards a field's error and continues, so this list is the only way to notice that
    /// a value was lost.
    static ERROR_TEXTS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

#[derive(Debug)]
pub(super) struct Error(serde_json::Error);

impl serde::de::Error for Error {
    fn custom<T: fmt::Display>(text: T) -> Self {
        ERROR_TEXTS.with_borrow_mut(|texts| texts.push(text.to_string()));
        Self(serde_json::Error::custom(text))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for Error {}

/// Tracks the top-level attributes that a decoding error may be about. Nested names are not
/// tracked, because they may be the user's data.
#[derive(Default)]
pub(super) struct ErrorPath<'a> {
    /// The attribute that is being read.
    pub(super) current: Cell<Option<&'a str>>,
    /// The attributes of which a value was given to the visitor as bytes, with the advice for that
    /// value. With `flatten` or a tagged enum, serde buffers all attributes and rejects one only
    /// afterward, when `current` no longer names it.
    pub(super) as_bytes: RefCell<BTreeSet<(&'a str, FieldAdvice)>>,
    pub(super) has_long_number: Cell<bool>,
}

impl ErrorPath<'_> {
    /// Runs `decode`, and describes its error. Also fails if serde has discarded an error by which a
    /// value was lost.
    pub(super) fn explain<T>(
        &self,
        decode: impl FnOnce() -> Result<T, Error>,
    ) -> Result<T, String> {
        ERROR_TEXTS.take();
        let read = decode();
        let texts = ERROR_TEXTS.take();
        let is_lost = texts.iter().any(|text| self.is_lost_by(text));
        match read {
            Ok(_) if is_lost => Err(self.describe(&serde_json::Error::custom(BYTES))),
            read => read.map_err(|error| self.describe(&error.0)),
        }
    }

    /// Returns whether a discarded error with this text means that a long number or binary data was
    /// lost.
    fn is_lost_by(&self, text: &str) -> bool {
        let is_about_bytes = rejects_bytes(text);
        if self.has_long_number.get() {
            is_about_bytes || text.ends_with("128 is not supported")
        } else {
            is_about_bytes && (text.ends_with("a sequence") || text.ends_with("JSON value"))
        }
    }

    /// Returns the text for a decoding error. It names the attribute if that is known, and gives
    /// advice if the cause may be binary data or a number that is too long for its type.
    fn describe(&self, error: &serde_json::Error) -> String {
        let message = error.to_string();
        let mut candidates = self.as_bytes.take();
        candidates.retain(|(name, _)| self.current.get().is_none_or(|current| current == *name));
        let is_about_bytes = rejects_bytes(&message) || message.contains("untagged enum");
        if is_about_bytes && !candidates.is_empty() {
            let (names, advice): (BTreeSet<_>, BTreeSet<_>) = candidates.into_iter().unzip();
            let names = Vec::from_iter(names.iter().map(|name| format!("{name:?}")));
            let advice = Vec::from_iter(advice.iter().map(FieldAdvice::to_string));
            let guess = if rejects_bytes(&message) {
                ""
            } else {
                "no variant of an untagged enum fits, perhaps because "
            };
            return format!(
                "{guess}the attribute {} holds binary data or a long number, which its type can't \
                 hold exactly, and which needs a plain struct. {}. More: docs/types.md",
                names.join(" or "),
                advice.join(". ")
            );
        }
        let fault = json::describe(error);
        // An attribute that the type does not know has a name from the item, not from the program.
        let is_known = |name: &&str| !message.starts_with(&format!("unknown field `{name}`"));
        match self.current.get().filter(is_known) {
            Some(name) => format!("in the attribute {name:?}: {fault}"),
            None => fault,
        }
    }
}
