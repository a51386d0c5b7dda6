//! Reads the fields of a stream record's JSON by name and type. Each error names the field.

use crate::error::{Error, ErrorKind};
use crate::json::{Member, Raw};

/// The members of a JSON object. Asking for a member is an error if it has the wrong type, or if it
/// appears twice and is therefore ambiguous.
pub(super) struct Members<'a>(Vec<Member<'a>>);

impl<'a> Members<'a> {
    /// Reads an object; `None` if it is another value.
    pub(super) fn parse(object: Raw<'a>) -> Option<Self> {
        Some(Self(object.members()?.collect()))
    }

    /// Returns the value of a member; `null` counts as absent.
    pub(super) fn get(&self, name: &str) -> Result<Option<Raw<'a>>, Error> {
        let mut values = self
            .0
            .iter()
            .filter(|(found, _)| found.as_deref() == Some(name))
            .map(|(_, value)| *value);
        let value = values.next();
        if values.next().is_some() {
            return Err(unreadable(format!(
                "`{name}` appears twice, so its value is ambiguous"
            )));
        }
        Ok(value.and_then(Raw::unless_null))
    }

    pub(super) fn text(&self, name: &str) -> Result<Option<String>, Error> {
        convert(self.get(name)?, Raw::string, name, "a string")
    }

    pub(super) fn object(&self, name: &str) -> Result<Option<Self>, Error> {
        convert(self.get(name)?, Self::parse, name, "an object")
    }

    /// Returns a number as it was written.
    pub(super) fn number(&self, name: &str) -> Result<Option<&'a str>, Error> {
        convert(self.get(name)?, Raw::number, name, "a number")
    }
}

fn convert<V, T>(
    value: Option<V>,
    read: fn(V) -> Option<T>,
    name: &str,
    expected: &str,
) -> Result<Option<T>, Error> {
    let wrong = || unreadable(format!("`{name}` is not {expected}"));
    value.map(|value| read(value).ok_or_else(wrong)).transpose()
}

pub(super) fn unreadable(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::Decode, text)
}
