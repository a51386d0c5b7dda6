//! Limits the size to which a template can grow. Aliases, loops, `Globals` and functions repeat
//! other parts, so a small file could otherwise take gigabytes.

use std::cell::Cell;

use serde_json::Value;

/// The limits are several times what fits into the 1 MB that CloudFormation accepts.
const MAX_VALUES: usize = 250_000;
const MAX_TEXT_MB: usize = 4;

/// Counts the values and the bytes of text that one stage of the check has made.
#[derive(Default)]
pub(super) struct Budget {
    values: Cell<usize>,
    bytes: Cell<usize>,
}

impl Budget {
    /// Counts one key or value with this many bytes of text. Once this has failed, it always fails.
    pub(super) fn spend(&self, bytes: usize) -> Result<(), String> {
        self.values.set(self.values.get() + 1);
        self.bytes.set(self.bytes.get().saturating_add(bytes));
        self.check()
    }

    /// Counts a value with all its parts.
    pub(super) fn spend_on(&self, value: &Value) -> Result<(), String> {
        self.spend(value.as_str().map_or(0, str::len))?;
        match value {
            Value::Array(items) => items.iter().try_for_each(|item| self.spend_on(item)),
            Value::Object(members) => members.iter().try_for_each(|(name, member)| {
                self.spend(name.len())?;
                self.spend_on(member)
            }),
            _ => Ok(()),
        }
    }

    /// Fails if more has been counted than the limits allow.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.values.get() <= MAX_VALUES && self.bytes.get() <= MAX_TEXT_MB << 20 {
            return Ok(());
        }
        Err(format!(
            "the template expands to more than {MAX_VALUES} keys and values, or {MAX_TEXT_MB} MiB of text. \
             Repeat less with aliases, loops, Globals and functions, or split the template"
        ))
    }

    pub(super) fn reset(&self) {
        self.values.take();
        self.bytes.take();
    }
}
