//! Splits JSON text into members, elements and strings without decoding the rest. An event can be
//! read record by record this way, so one bad record does not fail the others (I6).
//!
//! `serde_json` checks the syntax once. This module only finds where each value ends.
//!
//! Strings are searched eight bytes at a time, and `\"` is resolved without `serde_json`. That saves
//! 2.7 % of the instructions of a message whose requests are combined, the AWS SDK included.

use std::borrow::Cow;
use std::collections::BTreeMap;

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use memchr::memchr2;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// The text of one valid JSON value. Unlike a `RawValue`, it can be split without parsing it again.
#[derive(Clone, Copy)]
pub(crate) struct Raw<'a> {
    json: &'a str,
    /// Whether the value is known to be a string without escapes.
    is_plain: bool,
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
    #[inline(always)]
    pub(crate) fn text(self) -> Option<Cow<'a, str>> {
        if self.is_plain {
            self.json.get(1..self.json.len() - 1).map(Cow::Borrowed)
        } else if self.json.starts_with('"') {
            content(self.json).ok()
        } else {
            None
        }
    }

    /// Returns the [text](Self::text) as a `String`.
    pub(crate) fn string(self) -> Option<String> {
        self.text().map(Cow::into_owned)
    }

    /// Returns the content of a string that serves as an id, or `None` if the string is blank. All
    /// messages with a blank id would otherwise share one key.
    pub(crate) fn id_text(self) -> Option<Cow<'a, str>> {
        self.text().filter(|id| !id.trim_start().is_empty())
    }

    /// Returns the [id](Self::id_text) as a `String`.
    pub(crate) fn id(self) -> Option<String> {
        self.id_text().map(Cow::into_owned)
    }

    /// Returns a number as it was written; `None` for another value.
    pub(crate) fn number(self) -> Option<&'a str> {
        matches!(self.json.as_bytes().first()?, b'0'..=b'9' | b'-').then_some(self.json)
    }

    /// Returns the elements of an array; `None` for another value.
    #[cfg(any(feature = "event", feature = "streams"))]
    pub(crate) fn elements(self) -> Option<Vec<Self>> {
        let mut rest = self.json.strip_prefix('[')?;
        Some(std::iter::from_fn(|| take_value(&mut rest)).collect())
    }

    /// Returns all members of an object in their order; `None` for another value.
    pub(crate) fn members(self) -> Option<Members<'a>> {
        let rest = self.json.strip_prefix('{')?;
        Some(Members { rest })
    }

    /// Returns the values of the members with these names. A `null` counts as absent.
    ///
    /// Returns `None` if this value is not an object, has one of the names twice, or has a name
    /// that is not valid Unicode.
    pub(crate) fn pick<const N: usize>(self, names: [&str; N]) -> Option<[Option<Self>; N]> {
        let mut found = [None; N];
        for (name, value) in self.members()? {
            let name = name?;
            if let Some((_, slot)) = names.iter().zip(&mut found).find(|(one, _)| **one == name)
                && slot.replace(value).is_some()
            {
                return None;
            }
        }
        Some(found.map(|value| value?.unless_null()))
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

/// The members of an object that are yet to be read.
pub(crate) struct Members<'a> {
    rest: &'a str,
}

impl<'a> Members<'a> {
    /// Reads the name of the next member, whose value has to be read next. Returns `None` at the
    /// end of the object, and `Some(None)` for a name that is not valid Unicode.
    #[inline(always)]
    pub(crate) fn name(&mut self) -> Option<Option<Cow<'a, str>>> {
        self.value().map(Raw::text)
    }

    /// Reads the [name](Self::name) of the next member. This is faster if the name is one of
    /// `usual`, because the closing quote need not be searched for.
    #[cfg(feature = "sqs")]
    #[inline(always)]
    pub(crate) fn usual_name(&mut self, usual: &[&'static str]) -> Option<Option<Cow<'a, str>>> {
        let quoted = after_separators(self.rest)?.strip_prefix('"')?;
        for name in usual {
            if quoted.as_bytes().first() == name.as_bytes().first()
                && let Some(rest) = quoted.strip_prefix(name)
                && let Some(rest) = rest.strip_prefix('"')
            {
                self.rest = rest;
                return Some(Some(Cow::Borrowed(name)));
            }
        }
        self.name()
    }

    #[inline(always)]
    pub(crate) fn value(&mut self) -> Option<Raw<'a>> {
        take_value(&mut self.rest)
    }

    /// Lets `read` iterate over the members of the next value, and then moves past that value. This
    /// saves a separate scan for its end. If the value is not an object, returns `None` and does
    /// not move.
    #[cfg(feature = "sqs")]
    pub(crate) fn object<T>(&mut self, read: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.rest = after_separators(self.rest)?.strip_prefix('{')?;
        let read = read(self);
        while self.next().is_some() {}
        self.rest = after_separators(self.rest)?.strip_prefix('}')?;
        Some(read)
    }

    /// Reads the next value as a string, in one scan. Returns the raw value as the error if it is
    /// not a string or not valid Unicode.
    #[cfg(feature = "sqs")]
    pub(crate) fn string(&mut self) -> Option<Result<String, Raw<'a>>> {
        let json = after_separators(self.rest)?;
        let Some((text, length)) = unescape_quotes(json) else {
            let value = self.value()?;
            return Some(serde_json::from_str(value.json).map_err(|_| value));
        };
        self.rest = json.get(length..)?;
        Some(Ok(text.into_owned()))
    }
}

impl<'a> Iterator for Members<'a> {
    type Item = Member<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<Member<'a>> {
        Some((self.name()?, self.value()?))
    }
}

impl<'a> From<&'a RawValue> for Raw<'a> {
    fn from(value: &'a RawValue) -> Self {
        Self {
            json: value.get(),
            is_plain: false,
        }
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Raw<'a> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        <&RawValue>::deserialize(json).map(Self::from)
    }
}

/// Returns the next value in `rest`, which has to be part of valid JSON, and advances `rest` past
/// that value. Returns `None` at the end of an object or array.
#[inline(always)]
pub(super) fn take_value<'a>(rest: &mut &'a str) -> Option<Raw<'a>> {
    let json = after_separators(rest)?;
    let (end, is_plain) = match json.as_bytes() {
        [b'"', ..] => end_of_string(json.as_bytes(), 1)?,
        other => (end_of_other(other)?, false),
    };
    let (json, after) = json.split_at_checked(end)?;
    *rest = after;
    Some(Raw { json, is_plain })
}

#[inline(always)]
fn after_separators(json: &str) -> Option<&str> {
    match json.as_bytes() {
        // Compact text has one colon or comma.
        [b':' | b',', b'"', ..] => json.get(1..),
        [b'"' | b'}', ..] => Some(json),
        other => json.get(other.iter().position(|byte| !is_separator(*byte))?..),
    }
}

fn is_separator(byte: u8) -> bool {
    matches!(byte, b',' | b':' | ..=b' ')
}

/// Returns the position after the value that `json` starts with, which is no string.
fn end_of_other(json: &[u8]) -> Option<usize> {
    let is_end = |byte: &u8| is_separator(*byte) || matches!(byte, b'}' | b']');
    match json.first()? {
        b'{' | b'[' => end_of_container(json),
        b'}' | b']' => None,
        _ => Some(json.iter().position(is_end).unwrap_or(json.len())),
    }
}

/// The number of bytes that the search for quotes and backslashes compares at once, as one `u64`.
/// Such a group of bytes is called a word here.
const WORD: usize = 8;

/// Returns the index of the first byte in `word` that equals one of the ASCII characters in
/// `marks`.
#[inline(always)]
fn first_of<const N: usize>(marks: [u8; N], word: &[u8; WORD]) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; WORD]);
    let word = u64::from_le_bytes(*word);
    // An equal byte becomes zero, and only that one gains its top bit from the subtraction.
    let equal = |found, mark| found | (word ^ (ONES * u64::from(mark))).wrapping_sub(ONES);
    let found = marks.into_iter().fold(0, equal) & !word & (ONES << 7);
    (found != 0).then(|| found.trailing_zeros() as usize / 8)
}

/// Returns the position of the next quote or backslash from `at` on. It is usually near, so the
/// first 48 bytes are searched inline, which is cheaper than calling `memchr2`.
#[inline(always)]
fn next_quote_or_escape(json: &[u8], at: usize) -> Option<usize> {
    let rest = json.get(at..)?;
    for (number, word) in rest.as_chunks().0.iter().take(6).enumerate() {
        if let Some(found) = first_of([b'"', b'\\'], word) {
            return Some(at + number * WORD + found);
        }
    }
    Some(at + memchr2(b'"', b'\\', rest)?)
}

/// Returns the position after the string whose content starts at `at`, and whether it is free of
/// escapes.
#[inline(always)]
fn end_of_string(json: &[u8], mut at: usize) -> Option<(usize, bool)> {
    let mut is_plain = true;
    loop {
        at = next_quote_or_escape(json, at)?;
        if json.get(at) == Some(&b'"') {
            return Some((at + 1, is_plain));
        }
        // The character after a backslash never ends the string.
        at += 2;
        is_plain = false;
    }
}

/// Returns the position after the object or array that `json` starts with.
fn end_of_container(json: &[u8]) -> Option<usize> {
    let (mut at, mut depth) = (1, 1_usize);
    while depth > 0 {
        let byte = json.get(at)?;
        at += 1;
        match byte {
            b'"' => (at, _) = end_of_string(json, at)?,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
    }
    Some(at)
}

/// Returns the content of a JSON string, without its quotes and with its escapes resolved. The
/// caller has already checked the syntax. Half of a surrogate pair is an error.
pub(crate) fn content(quoted: &str) -> Result<Cow<'_, str>, serde_json::Error> {
    match unescape_quotes(quoted) {
        Some((content, _)) => Ok(content),
        None => serde_json::from_str(quoted).map(Cow::Owned),
    }
}

/// Returns the content of the string that `json` starts with, and the position after it.
///
/// This is a fast path that resolves only `\"`, the only escape in most bodies. It returns `None`
/// if the string has any other escape or the value is not a string, and the caller then falls back
/// to `serde_json`.
fn unescape_quotes(json: &str) -> Option<(Cow<'_, str>, usize)> {
    let inner = json.strip_prefix('"')?;
    let (plain, rest) = inner.split_at_checked(next_quote_or_escape(inner.as_bytes(), 0)?)?;
    if rest.starts_with('"') {
        return Some((plain.into(), plain.len() + 2));
    }
    let (mut content, mut rest) = (Vec::with_capacity(inner.len() + WORD), rest.as_bytes());
    content.extend_from_slice(plain.as_bytes());
    loop {
        let word = rest.first_chunk().copied().or_else(|| padded(rest))?;
        // Copy the whole word and truncate later, because a copy of a fixed length needs no
        // `memcpy`.
        content.extend_from_slice(&word);
        let Some(at) = first_of([b'"', b'\\'], &word) else {
            rest = rest.get(WORD..)?;
            continue;
        };
        content.truncate(content.len() - WORD + at);
        match rest.get(at..)? {
            // In a body of JSON, most quotes come in such pairs.
            [b'\\', b'"', sign @ (b':' | b','), b'\\', b'"', after @ ..] => {
                content.extend_from_slice(&[b'"', *sign, b'"']);
                rest = after;
            }
            [b'\\', b'"', after @ ..] => {
                content.push(b'"');
                rest = after;
            }
            [b'"', after @ ..] => {
                return Some((
                    String::from_utf8(content).ok()?.into(),
                    json.len() - after.len(),
                ));
            }
            _ => return None,
        }
    }
}

/// Pads the last bytes of a text with zeros to the length of a [`WORD`].
fn padded(last: &[u8]) -> Option<[u8; WORD]> {
    let mut word = [0; WORD];
    word.get_mut(..last.len())?.copy_from_slice(last);
    Some(word)
}

/// Skips a byte order mark, which .NET and PowerShell write, and a reader may ignore (RFC 8259,
/// section 8.1).
///
/// `canonical` must not skip the mark, because the fingerprints that are already stored for such
/// bodies were computed from their raw bytes.
pub(crate) fn without_bom(text: &str) -> &str {
    text.strip_prefix("\u{feff}").unwrap_or(text)
}

/// Decodes standard or URL-safe Base64, with or without padding, because emulators and replayed
/// events differ in which form they use.
pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    const LENIENT: GeneralPurpose = GeneralPurpose::new(
        &STANDARD,
        GeneralPurposeConfig::new()
            .with_decode_padding_mode(DecodePaddingMode::Indifferent)
            .with_decode_allow_trailing_bits(true),
    );
    LENIENT
        .decode(text.replace('-', "+").replace('_', "/"))
        .ok()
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

        #[cfg(feature = "sqs")]
        #[test]
        fn any_member_that_is_read_as_text_is_left_behind(value in values(), others in 0..9_usize) {
            let json = format!(r#"{{"a" : {value}{}}}"#, r#","b":"\"""#.repeat(others));
            let mut members = raw(&json).members().unwrap();
            members.name();
            let read = members.string().unwrap();
            assert_eq!(read.is_ok(), value.is_string());
            assert_eq!(read.map_or_else(rebuild, Value::from), value);
            assert_eq!(members.count(), others);
        }

        #[test]
        fn any_text_with_quotes_around_signs_keeps_them(text in r#"([":,a]|":"|","){0,30}"#) {
            assert_eq!(content(&Value::from(&*text).to_string()).unwrap(), text);
        }

        #[cfg(feature = "sqs")]
        #[test]
        fn a_usual_name_is_read_like_any_other(name in r#"(i|id|idx)?["\\ d]?"#) {
            let json = format!("{:#}", Value::from_iter([(&name, 1)]));
            let mut members = raw(&json).members().unwrap();
            assert_eq!(members.usual_name(&["idx", "id"]), Some(Some(name.into())));
            assert_eq!(members.value().map(Raw::get), Some("1"));
            assert_eq!(members.usual_name(&["id"]), None);
        }
    }

    #[cfg(feature = "sqs")]
    #[test]
    fn an_inner_object_is_left_behind_however_much_of_it_was_read() {
        for read in 0..4 {
            let json = raw(r#"{"a" : { "b":"}", "c":{"d":[{}]} } ,"e":[1],"f":{}}"#);
            let mut members = json.members().unwrap();
            assert_eq!(members.name(), Some(Some("a".into())));
            assert_eq!(
                members.object(|inner| inner.take(read).count()),
                Some(read.min(2))
            );
            assert_eq!(members.name(), Some(Some("e".into())));
            assert_eq!(members.object(|_| ()), None);
            assert_eq!(members.value().map(Raw::get), Some("[1]"));
            assert_eq!(members.count(), 1);
        }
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
