//! JSON text as Powertools for TypeScript writes it: `JSON.stringify` of an object with sorted
//! keys.

use std::borrow::Cow;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

use super::number::Notation;
use crate::json::{self, Node};

const NUMBER: Notation = Notation {
    plain: (-5, 21),
    no_fraction: "",
    exponent_digits: 1,
};

type Member<'a> = (Cow<'a, str>, Node<'a>);

/// Appends a value exactly as Powertools for TypeScript writes it, so that the hashes match. As in
/// JavaScript, every number is rounded to a 64-bit float.
pub(super) fn write(value: Node<'_>, text: &mut String) -> Result<(), serde_json::Error> {
    match value {
        Node::Word(word) => *text += word,
        Node::Number(number) => write_number(number, text),
        // Its escapes are those of `JSON.stringify`.
        Node::Text(quoted) => *text += &serde_json::to_string(&json::content(quoted)?)?,
        Node::Array(elements) => {
            text.push('[');
            for (at, element) in elements.into_iter().enumerate() {
                *text += if at == 0 { "" } else { "," };
                write(element, text)?;
            }
            text.push(']');
        }
        Node::Object(members) => {
            text.push('{');
            for (at, (name, member)) in sorted(members).into_iter().enumerate() {
                *text += if at == 0 { "" } else { "," };
                *text += &serde_json::to_string(&name)?;
                text.push(':');
                write(member, text)?;
            }
            text.push('}');
        }
    }
    Ok(())
}

fn write_number(number: &str, text: &mut String) {
    let float: f64 = number.parse().unwrap_or(f64::NAN);
    if !float.is_finite() {
        *text += "null";
        return;
    }
    *text += if float < 0.0 { "-" } else { "" };
    NUMBER.write(float.abs(), text);
}

/// Sorts an object's members for hashing, as Powertools for TypeScript does before 2.37. Names that
/// are array indices come first, in numeric order. The other names follow, compared in lower case
/// as UTF-16. Names that differ only in case keep their original order.
fn sorted(members: Vec<Member<'_>>) -> Vec<Member<'_>> {
    let mut members = unique(members);
    // In JavaScript, an assignment to this name adds no member.
    members.retain(|(name, _)| name != "__proto__");
    members.sort_by_cached_key(|(name, _)| match array_index(name) {
        Some(index) => (false, index, Vec::new()),
        None => (true, 0, name.to_lowercase().encode_utf16().collect()),
    });
    members
}

/// Removes duplicate names as `JSON.parse` does: a name keeps its first position and its last
/// value.
fn unique(members: Vec<Member<'_>>) -> Vec<Member<'_>> {
    let mut kept: Vec<Member<'_>> = Vec::with_capacity(members.len());
    let mut places = HashMap::with_capacity(members.len());
    for (name, member) in members {
        match places.entry(name.clone()) {
            Entry::Vacant(place) => {
                place.insert(kept.len());
                kept.push((name, member));
            }
            Entry::Occupied(place) => {
                if let Some(first) = kept.get_mut(*place.get()) {
                    first.1 = member;
                }
            }
        }
    }
    kept
}

/// Returns the index if JavaScript treats this member name as an array index, such as `7` but not
/// `07`. JavaScript lists such members before all others.
fn array_index(name: &str) -> Option<u32> {
    let index: u32 = name.parse().ok().filter(|index| *index != u32::MAX)?;
    (index.to_string() == name).then_some(index)
}
