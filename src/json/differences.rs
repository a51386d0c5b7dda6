//! Finds the places at which two JSON texts differ.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::{Node, compare_numbers, content, without_bom};

/// Returns the JSON pointers of the values that differ in their meaning, or that only one of the
/// texts has. Returns `None` unless both texts are JSON.
#[must_use]
pub fn differences(one: &str, other: &str) -> Option<Vec<String>> {
    let [one, other] = [one, other].map(|text| Node::read(without_bom(text)).ok());
    let mut pointers = Vec::new();
    collect(Some(&one?), Some(&other?), String::new(), &mut pointers);
    Some(pointers)
}

// Recursive; a tree has a limited depth.
fn collect(one: Option<&Node<'_>>, other: Option<&Node<'_>>, at: String, found: &mut Vec<String>) {
    match (one, other) {
        (Some(Node::Object(one)), Some(Node::Object(other))) => {
            let [one, other] = [one, other].map(|members| {
                BTreeMap::from_iter(members.iter().map(|(name, value)| (&**name, value)))
            });
            for name in BTreeSet::from_iter(one.keys().chain(other.keys())) {
                let at = format!("{at}/{}", name.replace('~', "~0").replace('/', "~1"));
                collect(one.get(name).copied(), other.get(name).copied(), at, found);
            }
        }
        (Some(Node::Array(one)), Some(Node::Array(other))) => {
            for index in 0..one.len().max(other.len()) {
                collect(
                    one.get(index),
                    other.get(index),
                    format!("{at}/{index}"),
                    found,
                );
            }
        }
        (Some(one), Some(other)) if are_equal_scalars(one, other) => {}
        _ => found.push(at),
    }
}

fn are_equal_scalars(one: &Node<'_>, other: &Node<'_>) -> bool {
    match (one, other) {
        (Node::Word(one), Node::Word(other)) => one == other,
        (Node::Number(one), Node::Number(other)) => {
            one == other || compare_numbers(one, other) == Some(Ordering::Equal)
        }
        (Node::Text(one), Node::Text(other)) => {
            one == other
                || content(one).is_ok_and(|left| content(other).is_ok_and(|right| left == right))
        }
        _ => false,
    }
}
