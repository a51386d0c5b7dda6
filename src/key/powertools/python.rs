//! JSON text as Python's `json.dumps` writes it with sorted keys.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::number::Notation;
use crate::json::{self, Node};

const FLOAT: Notation = Notation {
    plain: (-3, 16),
    no_fraction: ".0",
    exponent_digits: 2,
};

/// Appends a value exactly as `json.dumps` writes it, so that its hash matches that of Powertools.
/// Members are sorted by code point, characters outside of ASCII are escaped, and the separators
/// are `", "` and `": "`.
pub(super) fn write(value: Node<'_>, text: &mut String) -> Result<(), serde_json::Error> {
    match value {
        Node::Word(word) => *text += word,
        Node::Number(number) => write_number(number, text),
        Node::Text(quoted) => write_text(&json::content(quoted)?, text)?,
        Node::Array(elements) => {
            text.push('[');
            for (at, element) in elements.into_iter().enumerate() {
                *text += if at == 0 { "" } else { ", " };
                write(element, text)?;
            }
            text.push(']');
        }
        Node::Object(members) => {
            text.push('{');
            // Of members with the same name the last one counts.
            let members: BTreeMap<_, _> = members.into_iter().collect();
            for (at, (name, member)) in members.into_iter().enumerate() {
                *text += if at == 0 { "" } else { ", " };
                write_text(&name, text)?;
                *text += ": ";
                write(member, text)?;
            }
            text.push('}');
        }
    }
    Ok(())
}

/// Appends a number: a whole one with all its digits, any other as a 64-bit float.
fn write_number(number: &str, text: &mut String) {
    if !number.contains(['.', 'e', 'E']) {
        *text += if number == "-0" { "0" } else { number };
        return;
    }
    let float: f64 = number.parse().unwrap_or(f64::NAN);
    *text += if float.is_sign_negative() { "-" } else { "" };
    if float.is_finite() {
        FLOAT.write(float.abs(), text);
    } else {
        *text += "Infinity";
    }
}

fn write_text(content: &str, text: &mut String) -> Result<(), serde_json::Error> {
    for character in serde_json::to_string(content)?.chars() {
        if matches!(character, ' '..='~') {
            text.push(character);
            continue;
        }
        for unit in character.encode_utf16(&mut [0; 2]) {
            // Writing to a `String` can't fail.
            let _ = write!(text, "\\u{unit:04x}");
        }
    }
    Ok(())
}
