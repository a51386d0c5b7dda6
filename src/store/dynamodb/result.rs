//! Converts a handler's result between JSON text and the attribute that stores it.
//!
//! The attribute is either a string with the JSON text, or a native value such as a map or a list.
//! The store writes the [`ResultFormat`] that the user has chosen, and reads both.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;
use serde::de::IgnoredAny;

use crate::json::{self, Node};
use crate::transaction::{convert, limits, values};

/// The longest JSON text that is stored natively. Many small values take more bytes natively than
/// as text, and a record has to stay below 400 KB.
const MAX_NATIVE_BYTES: usize = 256 * 1024;

/// The attribute that marks a result as a native string. Without it, the string `4711` would be
/// read as JSON text, and so as a number.
pub(super) const IS_STRING: &str = "data_is_string";

/// The format in which a store writes the results of
/// [`Transaction::returning`](crate::Transaction::returning). It reads both.
///
/// | format | read by |
/// | --- | --- |
/// | [`Json`](Self::Json) | Powertools for AWS Lambda in Python, Java and .NET |
/// | [`Native`](Self::Native) | Powertools for AWS Lambda in TypeScript |
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ResultFormat {
    /// A string with JSON text.
    #[default]
    Json,
    /// A map, a list, a string, a number, a boolean or null, matching the result's JSON. Numbers
    /// keep their exact value, but DynamoDB trims their zeros.
    ///
    /// The result is still stored as JSON text if DynamoDB can't hold it natively (a number with
    /// more than 38 digits, 32 levels of nesting, more than 256 KiB, or more than fits in a
    /// record). The same applies to a string that would be read back as a different value, such as
    /// `null` or `{}`.
    Native,
}

impl ResultFormat {
    /// Returns the attribute for a result, which is JSON text.
    pub(super) fn attribute(self, json: &str) -> AttributeValue {
        let native = match self {
            Self::Json => None,
            Self::Native => native(json),
        };
        native.unwrap_or_else(|| AttributeValue::S(json.to_owned()))
    }
}

/// Returns whether the record needs the attribute [`IS_STRING`]: the result is stored as a native
/// string, and that string is also valid JSON.
pub(super) fn needs_mark(attribute: &AttributeValue, json: &str) -> bool {
    matches!(attribute, AttributeValue::S(text) if text.len() != json.len() && is_json(text))
}

/// Converts the attribute with a stored result to JSON text, or returns `None` if JSON can't
/// express its value. A string that is not valid JSON is taken as a result of type string.
pub(super) fn read(value: &AttributeValue) -> Option<String> {
    match value {
        AttributeValue::S(text) if is_json(text) => Some(text.clone()),
        other => {
            let mut json = String::new();
            write(other, &mut json)?;
            Some(json)
        }
    }
}

fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Appends a DynamoDB value as JSON, with the members of maps sorted. Sets and bytes become arrays,
/// because Powertools for TypeScript may store them, and its records have to be readable.
fn write(value: &AttributeValue, json: &mut String) -> Option<()> {
    match value {
        AttributeValue::S(text) => json.push_str(&serde_json::to_string(text).ok()?),
        AttributeValue::N(number) => {
            let number = json::decimal(number);
            if !matches!(Node::read(&number), Ok(Node::Number(_))) {
                return None;
            }
            json.push_str(&number);
        }
        AttributeValue::Bool(is_true) => json.push_str(if *is_true { "true" } else { "false" }),
        AttributeValue::Null(_) => json.push_str("null"),
        AttributeValue::L(elements) => {
            json.push('[');
            for (at, element) in elements.iter().enumerate() {
                json.push_str(if at == 0 { "" } else { "," });
                write(element, json)?;
            }
            json.push(']');
        }
        AttributeValue::M(members) => {
            let mut members: Vec<_> = members.iter().collect();
            members.sort_by_key(|(name, _)| *name);
            json.push('{');
            for (at, (name, member)) in members.into_iter().enumerate() {
                json.push_str(if at == 0 { "" } else { "," });
                json.push_str(&serde_json::to_string(name).ok()?);
                json.push(':');
                write(member, json)?;
            }
            json.push('}');
        }
        AttributeValue::B(bytes) => json.push_str(&serde_json::to_string(bytes.as_ref()).ok()?),
        AttributeValue::Ss(set) => write(&list(set, AttributeValue::S), json)?,
        AttributeValue::Ns(set) => write(&list(set, AttributeValue::N), json)?,
        AttributeValue::Bs(set) => write(&list(set, AttributeValue::B), json)?,
        _ => return None,
    }
    Some(())
}

fn list<T: Clone>(set: &[T], value: fn(T) -> AttributeValue) -> AttributeValue {
    AttributeValue::L(set.iter().cloned().map(value).collect())
}

/// Converts JSON text to a native value. Returns `None` if DynamoDB can't store that value, or if
/// it would be read back as a different one.
fn native(json: &str) -> Option<AttributeValue> {
    if json.len() > MAX_NATIVE_BYTES {
        return None;
    }
    let value = convert::from_json(Node::read(json).ok()?)?;
    if let AttributeValue::S(text) = &value {
        // An older version of this crate does not know `IS_STRING`. It still reads the string
        // `4711` correctly, by the result type that the caller asks for. But it would take a string
        // such as `null` or `{}` for JSON, so such a string stays JSON text.
        let is_ambiguous = text.trim_start().starts_with(['{', '[', '"', 'n']) && is_json(text);
        return (!is_ambiguous).then_some(value);
    }
    let item = HashMap::from([("data".to_owned(), value)]);
    values::check_item(&item).ok()?;
    limits::may_fit_record(&item)
        .then_some(item)?
        .into_values()
        .next()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn s(text: &str) -> AttributeValue {
        AttributeValue::S(text.to_owned())
    }

    fn n(number: &str) -> AttributeValue {
        AttributeValue::N(number.to_owned())
    }

    #[test]
    fn every_value_that_json_has_is_read() {
        let member = |name: &str, value| (name.to_owned(), value);
        let order = HashMap::from([
            member("id", s("o-1")),
            member("amount", n("12345678901234567890.123456789")),
            member("items", AttributeValue::L(vec![n("1"), s("1")])),
            member("\"", AttributeValue::Null(true)),
        ]);
        let order_json = concat!(
            r#"{"\"":null,"amount":12345678901234567890.123456789,"#,
            r#""id":"o-1","items":[1,"1"]}"#
        );
        for (value, json) in [
            (AttributeValue::M(order), order_json),
            (AttributeValue::Bool(false), "false"),
            (n("1E+2"), "100"),
            (s(r#"{"a": 1.50}"#), r#"{"a": 1.50}"#),
            (s("4711"), "4711"),
            (s("o-1"), r#""o-1""#),
            (s("{not json"), r#""{not json""#),
            (s(""), r#""""#),
        ] {
            assert_eq!(read(&value).as_deref(), Some(json));
        }
        assert_eq!(read(&n("NaN")), None);
        assert_eq!(read(&AttributeValue::L(vec![n("NaN")])), None);
    }

    #[test]
    fn a_native_result_is_read_back_as_the_same_json() {
        for json in [
            r#"{"a":[1,-2.5,{"b":null}],"c":"\"","d":true}"#,
            "12345678901234567890123456789012345678",
            r#""o-1""#,
            r#""""#,
            "null",
        ] {
            let stored = ResultFormat::Native.attribute(json);
            assert_eq!(read(&stored).as_deref(), Some(json));
            assert_ne!(stored, s(json), "{json} is stored natively");
        }
        // `IS_STRING` tells this string from the number.
        assert_eq!(ResultFormat::Native.attribute("\"4711\""), s("4711"));
    }

    #[test]
    fn what_dynamodb_can_not_hold_or_would_confuse_stays_json_text() {
        let too_deep = format!("{}{}", "[".repeat(40), "]".repeat(40));
        let too_long = format!("[{}0]", "0,".repeat(150_000));
        let grows_too_much = format!("[{}0]", "[1,2],".repeat(43_000));
        for json in [
            grows_too_much.as_str(),
            "123456789012345678901234567890123456789",
            "[1e300]",
            r#"{"":1}"#,
            r#""null""#,
            r#""{\"a\":1}""#,
            r#""\"quoted\"""#,
            &too_deep,
            &too_long,
        ] {
            assert_eq!(ResultFormat::Native.attribute(json), s(json));
            assert_eq!(read(&s(json)).as_deref(), Some(json));
        }
    }
}
