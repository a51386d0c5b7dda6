//! Splits JSON text into members, elements and strings without decoding the rest. An event can be
//! read record by record this way, so one bad record does not fail the others (I6).
//!
//! `serde_json` checks the syntax once. This module only finds where each value ends.

use std::borrow::Cow;
use std::collections::BTreeMap;

use memchr::memchr2;

/// The text of one valid JSON value. Unlike a `RawValue`, it can be split without parsing it again.
/// `raw_serde.rs` has its `Deserialize` and `Serialize`.
#[derive(Clone, Copy)]
pub(crate) struct Raw<'a> {
    pub(super) json: &'a str,
}

/// The name and the value of a member. The name is `None` if it is not valid Unicode.
pub(crate) type Member<'a> = (Option<Cow<'a, str>>, Raw<'a>);

impl<'a> Raw<'a> {
    /// Returns the value as it was written.
    pub(crate) fn get(self) -> &'a str {
        self.json
    }

    pub(crate) fn unless_null(self) -> Option<Self> {
        (self.json != "null").then_some(self)
    }

    /// Returns the content of a string; `None` for another value, or text that is not valid
    /// Unicode.
    pub(crate) fn text(self) -> Option<Cow<'a, str>> {
        self.json
            .starts_with('"')
            .then(|| content(self.json).ok())?
    }

    /// Returns the [text](Self::text) as a `String`.
    pub(crate) fn string(self) -> Option<String> {
        self.text().map(Cow::into_owned)
    }

    /// Returns the content of a string that serves as an id, or `None` if the string is blank. All
    /// messages with a blank id would otherwise share one key.
    pub(crate) fn id(self) -> Option<String> {
        self.string().filter(|id| !id.trim_start().is_empty())
    }

    /// Returns a number as it was written; `None` for another value.
    pub(crate) fn number(self) -> Option<&'a str> {
        matches!(self.json.as_bytes().first()?, b'0'..=b'9' | b'-').then_some(self.json)
    }

    /// Returns the elements of an array; `None` for another value.
    #[cfg(any(feature = "sqs", feature = "streams"))]
    pub(crate) fn elements(self) -> Option<Vec<Self>> {
        self.each_element().map(Iterator::collect)
    }

    /// Returns the elements of an array one by one; `None` for another value.
    #[cfg(any(feature = "sqs", feature = "streams"))]
    pub(crate) fn each_element(self) -> Option<impl Iterator<Item = Self> + Clone> {
        let mut rest = self.json.strip_prefix('[')?;
        Some(std::iter::from_fn(move || take_value(&mut rest)))
    }

    /// Counts this value and all values in it, at any depth.
    #[cfg(feature = "jmespath")]
    pub(crate) fn count_values(self) -> usize {
        let mut rest = self.json;
        let mut count = 0;
        while let Some(first) = rest.bytes().next() {
            let length = match first {
                b'{' | b'[' | b'}' | b']' | b',' | b':' | ..=b' ' => 1,
                _ => find_value_end(rest.as_bytes()).unwrap_or(rest.len()),
            };
            match first {
                // The text before a colon was a name.
                b':' => count -= 1,
                b'}' | b']' | b',' | ..=b' ' => {}
                _ => count += 1,
            }
            rest = rest.get(length..).unwrap_or_default();
        }
        count
    }

    /// Returns all members of an object in their order; `None` for another value.
    pub(crate) fn members(self) -> Option<impl Iterator<Item = Member<'a>>> {
        let mut rest = self.json.strip_prefix('{')?;
        Some(std::iter::from_fn(move || {
            Some((take_value(&mut rest)?.text(), take_value(&mut rest)?))
        }))
    }

    /// Returns the values of the members with these names. A `null` counts as absent.
    ///
    /// Returns `None` if this value is not an object, has one of the names twice, or has a name
    /// that is not valid Unicode.
    pub(crate) fn pick<const N: usize>(self, names: [&str; N]) -> Option<[Option<Self>; N]> {
        let mut found = [None; N];
        for (name, value) in self.members()? {
            let name = name?;
            if let Some((_, slot)) = names
                .iter()
                .zip(&mut found)
                .find(|(wanted, _)| **wanted == name)
                && slot.replace(value).is_some()
            {
                return None;
            }
        }
        Some(found.map(|value| value?.unless_null()))
    }

    /// Returns the value of one member, as [`pick`](Self::pick) does.
    #[cfg(any(feature = "sqs", feature = "streams"))]
    pub(crate) fn member(self, name: &str) -> Option<Self> {
        let [value] = self.pick([name])?;
        value
    }

    /// Returns the values of the members whose names are chosen, as they were written.
    #[cfg(any(feature = "sqs", feature = "streams"))]
    pub(crate) fn values(self, is_chosen: impl Fn(&str) -> bool) -> Vec<&'a str> {
        let members = self.members().into_iter().flatten();
        let chosen = members.filter(|(name, _)| name.as_deref().is_some_and(&is_chosen));
        chosen.map(|(_, value)| value.get()).collect()
    }

    /// Converts an object into a map, with `read` applied to each member's value. If a name occurs
    /// twice, its last value counts.
    ///
    /// Returns `None` if the value is not an object, or has a name that is not valid Unicode.
    pub(crate) fn to_map<T>(self, read: fn(Self) -> T) -> Option<BTreeMap<String, T>> {
        let mut map = BTreeMap::new();
        for (name, value) in self.members()? {
            map.insert(name?.into_owned(), read(value));
        }
        Some(map)
    }
}

/// Returns the next value in `rest`, which has to be part of valid JSON, and advances `rest` past
/// that value. Returns `None` at the end of an object or array.
pub(super) fn take_value<'a>(rest: &mut &'a str) -> Option<Raw<'a>> {
    let json = rest.get(rest.bytes().position(|byte| !is_separator(byte))?..)?;
    let (json, after) = json.split_at_checked(find_value_end(json.as_bytes())?)?;
    *rest = after;
    Some(Raw { json })
}

fn is_separator(byte: u8) -> bool {
    matches!(byte, b',' | b':' | ..=b' ')
}

/// Returns the position after the value that `json` starts with.
fn find_value_end(json: &[u8]) -> Option<usize> {
    let is_end = |byte: &u8| is_separator(*byte) || matches!(byte, b'}' | b']');
    match json.first()? {
        b'"' => find_string_end(json, 1),
        b'{' | b'[' => find_container_end(json),
        b'}' | b']' => None,
        _ => Some(json.iter().position(is_end).unwrap_or(json.len())),
    }
}

/// Returns the position after the string whose content starts at `at`.
fn find_string_end(json: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at += memchr2(b'"', b'\\', json.get(at..)?)?;
        if json.get(at) == Some(&b'"') {
            return Some(at + 1);
        }
        // The character after a backslash never ends the string.
        at += 2;
    }
}

/// Returns the position after the object or array that `json` starts with.
fn find_container_end(json: &[u8]) -> Option<usize> {
    let mut at = 1;
    let mut depth = 1_usize;
    while depth > 0 {
        let byte = json.get(at)?;
        at += 1;
        match byte {
            b'"' => at = find_string_end(json, at)?,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
    }
    Some(at)
}

/// Returns the content of a string of valid JSON, without its quotes and with its escapes resolved.
/// The content is borrowed if and only if it has no escapes. Half of a surrogate pair is an error.
pub(crate) fn content(quoted: &str) -> Result<Cow<'_, str>, serde_json::Error> {
    match quoted.strip_circumfix('"', '"') {
        Some(content) if !content.contains('\\') => Ok(Cow::Borrowed(content)),
        _ => serde_json::from_str(quoted).map(Cow::Owned),
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    fn raw(json: &str) -> Raw<'_> {
        serde_json::from_str(json).unwrap()
    }

    /// Returns values whose strings look like the syntax around them.
    fn values() -> impl Strategy<Value = Value> {
        const TEXT: &str = r#"["\\{}\[\],: \naü]{0,6}(x{0,60}[¢ܢ"\\])?"#;
        let scalar = prop_oneof![
            any::<Option<bool>>().prop_map(Value::from),
            any::<f64>().prop_map(Value::from),
            TEXT.prop_map(Value::from),
        ];
        scalar.prop_recursive(4, 40, 4, |inner| {
            prop_oneof![
                vec(inner.clone(), 0..4).prop_map(Value::from),
                vec((TEXT, inner), 0..4).prop_map(Value::from_iter),
            ]
        })
    }

    fn rebuild(value: Raw<'_>) -> Value {
        assert_eq!(value.get(), value.get().trim());
        match value.get().as_bytes()[0] {
            b'{' => Value::from_iter(value.to_map(rebuild).unwrap()),
            #[cfg(any(feature = "event", feature = "streams"))]
            b'[' => value.elements().unwrap().into_iter().map(rebuild).collect(),
            b'"' => value.string().into(),
            _ => serde_json::from_str(value.get()).unwrap(),
        }
    }

    proptest! {
        #[test]
        fn any_value_is_split_into_the_parts_that_it_was_written_from(value in values()) {
            for json in [format!("{value}"), format!("{value:#}").replace('\n', "\t\r\n")] {
                assert_eq!(rebuild(raw(&json)), value);
            }
        }
    }

    #[test]
    #[cfg(feature = "jmespath")]
    fn values_are_counted_without_names_and_the_syntax_in_strings() {
        assert_eq!(raw("7").count_values(), 1);
        let json = r#"{"a": [1, "[:,\"", {}], "ü": {"c": null}}"#;
        assert_eq!(raw(json).count_values(), 7);
    }

    #[test]
    fn nothing_is_picked_from_an_ambiguous_object() {
        let pick = |json| raw(json).pick(["a"]).map(|[a]| a.map(Raw::get));
        assert_eq!(
            pick(r#"{"b":{"a":1},"b":2,"\u0061" : 3 }"#),
            Some(Some("3"))
        );
        assert_eq!(pick(r#"{"a":null}"#), Some(None));
        for json in [r#"{"a":null,"a":1}"#, r#"{"a":1,"\ud83d":1}"#, r#"["a",1]"#] {
            assert_eq!(pick(json), None, "{json}");
        }
    }
}
