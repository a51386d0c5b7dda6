//! Converts between JSON text and the values of the `jmespath` crate, without losing digits.
//!
//! That crate holds numbers in 64 bits, so two long ids could become one key. A number that does
//! not fit is carried as an object with the single member [`EXACT`], and written back as a number.

use std::collections::BTreeMap;

use ::jmespath::{Rcvar, Variable};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Number;

use crate::json::{self, Node, Raw};
use crate::message::{Attribute, Delivery};

/// The name of the only member of an object that stands for a number which 64 bits can't hold. If a
/// producer sends such an object, it gives the same key as that number.
const EXACT: &str = "\0number";

/// Builds the value on which an expression is evaluated: the delivery in the shape of an SQS record
/// of a Lambda event. Its `messageId` is the original message id.
pub(super) fn record(delivery: &Delivery) -> Rcvar {
    let attributes = delivery.fields.system_attributes.iter();
    let message_attributes = delivery.fields.message_attributes.iter();
    object([
        ("messageId", text(delivery.identity())),
        ("receiptHandle", text(delivery.receipt_handle())),
        ("body", text(Some(delivery.body()))),
        (
            "attributes",
            object(attributes.map(|(name, value)| (name, text(Some(value))))),
        ),
        (
            "messageAttributes",
            object(message_attributes.map(|(name, value)| (name, attribute(value)))),
        ),
        ("eventSourceARN", text(delivery.source_arn())),
    ])
}

fn attribute(attribute: &Attribute) -> Rcvar {
    let binary = attribute.as_bytes().map(|bytes| STANDARD.encode(bytes));
    let members = [
        ("dataType", Some(attribute.data_type())),
        ("stringValue", attribute.as_str()),
        ("binaryValue", binary.as_deref()),
    ];
    object(members.map(|(name, value)| (name, text(value))))
}

fn object(members: impl IntoIterator<Item = (impl ToString, Rcvar)>) -> Rcvar {
    let members = members.into_iter();
    let members = members.map(|(name, value)| (name.to_string(), value));
    Variable::Object(members.collect()).into()
}

pub(super) fn text(text: Option<&str>) -> Rcvar {
    match text {
        Some(text) => Variable::String(text.to_owned()).into(),
        None => Variable::Null.into(),
    }
}

/// Decodes JSON text into a JMESPath value, without rounding its numbers.
pub(super) fn from_json(text: &str) -> Result<Rcvar, serde_json::Error> {
    variable(Node::read(text)?)
}

/// Converts parsed JSON into a JMESPath value. If an object has a name twice, the last value
/// counts.
fn variable(node: Node<'_>) -> Result<Rcvar, serde_json::Error> {
    Ok(match node {
        Node::Word("null") => Variable::Null,
        Node::Word(word) => Variable::Bool(word == "true"),
        Node::Number(text) => return Ok(number(text)),
        Node::Text(quoted) => Variable::String(json::content(quoted)?.into_owned()),
        Node::Array(elements) => Variable::Array(
            elements
                .into_iter()
                .map(variable)
                .collect::<Result<_, _>>()?,
        ),
        Node::Object(members) => {
            let members = members
                .into_iter()
                .map(|(name, member)| Ok((name.into_owned(), variable(member)?)));
            Variable::Object(members.collect::<Result<BTreeMap<_, _>, serde_json::Error>>()?)
        }
    }
    .into())
}

/// Converts the text of a JSON number to a value. A number that would be rounded becomes an object
/// with the member [`EXACT`].
pub(super) fn number(text: &str) -> Rcvar {
    let is_whole = |text: &str| !text.contains(['.', 'e', 'E']);
    let rounded: Option<Number> = serde_json::from_str(text).ok();
    let same = rounded.filter(|number| {
        let written = number.to_string();
        is_whole(&written) == is_whole(text) && json::decimal(&written) == json::decimal(text)
    });
    match same {
        Some(number) => Variable::Number(number).into(),
        None => object([(EXACT, self::text(Some(text)))]),
    }
}

pub(super) fn to_json(value: &Variable) -> String {
    let mut json = String::new();
    write(value, &mut json);
    json
}

/// Appends a value as JSON text. An object that stands for a long number (see `EXACT`) is written
/// as that number.
fn write(value: &Variable, json: &mut String) {
    match value {
        // An expression reference, such as `&id`, has no form in JSON.
        Variable::Null | Variable::Expref(_) => *json += "null",
        Variable::Bool(is_true) => *json += if *is_true { "true" } else { "false" },
        Variable::Number(number) => *json += &number.to_string(),
        Variable::String(text) => *json += &quoted(text),
        Variable::Array(elements) => {
            json.push('[');
            for (at, element) in elements.iter().enumerate() {
                if at > 0 {
                    json.push(',');
                }
                write(element, json);
            }
            json.push(']');
        }
        Variable::Object(members) => {
            if let Some(number) = exact_number(members) {
                *json += number;
                return;
            }
            json.push('{');
            for (at, (name, member)) in members.iter().enumerate() {
                if at > 0 {
                    json.push(',');
                }
                *json += &quoted(name);
                json.push(':');
                write(member, json);
            }
            json.push('}');
        }
    }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn exact_number(members: &BTreeMap<String, Rcvar>) -> Option<&str> {
    if members.len() != 1 {
        return None;
    }
    let number = members.get(EXACT)?.as_string()?;
    let is_number =
        matches!(serde_json::from_str(number).map(Raw::number), Ok(Some(text)) if text == number);
    is_number.then_some(number)
}

/// Returns whether a value is `null` or a blank string, and so can't be a part of a key. JMESPath
/// gives `null` for a missing field.
pub(super) fn is_nothing(value: &Variable) -> bool {
    match value {
        Variable::Null => true,
        Variable::String(text) => text.trim().is_empty(),
        _ => false,
    }
}
