//! Whether a type reads what it has written.

use serde::Serialize;

use super::tree::Node;
use super::{content, decimal};

/// Ends a sentence about a result that fails [`reads_back`].
pub(crate) const CHANGES_WHEN_READ: &str = "changes when it is read back from its JSON, as with `rename_all`, \
     `deserialize_with` or `skip_deserializing` for one direction only, or with `untagged`; return a type that reads \
     what it writes";

/// Returns `false` if the value that was read from this JSON certainly differs from the one that wrote it.
pub(crate) fn reads_back(json: &str, read: &impl Serialize) -> bool {
    let meaning_of = |json: &str| Node::read(json).ok().map(meaning);
    let Ok(again) = serde_json::to_string(read) else {
        return false;
    };
    // A type that writes another text each time, as one that encrypts, can't be compared.
    again == json
        || meaning_of(&again) == meaning_of(json)
        || serde_json::to_string(read).is_ok_and(|third| third != again)
}

/// Returns a text without the order of elements, which a `HashSet` lacks, and without members that are `null`.
fn meaning(node: Node<'_>) -> String {
    let (mark, mut parts): (_, Vec<_>) = match node {
        Node::Word(word) => return word.to_owned(),
        Node::Number(number) => return decimal(number),
        Node::Text(text) => return format!("{:?}", content(text).unwrap_or(text.into())),
        Node::Array(elements) => ("array", elements.into_iter().map(meaning).collect()),
        Node::Object(mut members) => {
            members.retain(|(_, value)| !matches!(value, Node::Word("null")));
            let member = |(name, value)| format!("{name:?}:{}", meaning(value));
            ("object", members.into_iter().map(member).collect())
        }
    };
    parts.sort_unstable();
    format!("{mark}({})", parts.join(","))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use serde_json::json;

    use super::*;

    #[test]
    fn only_order_spelling_and_null_may_differ() {
        let written = r#"{"tags":["a","\u0062"],"cents":40.0,"note":null}"#;
        assert!(reads_back(
            written,
            &json!({"cents": 40, "tags": ["b", "a"]})
        ));
        for other in [
            json!({"cents": 4000, "tags": ["a", "b"]}),
            json!({"cents": null, "tags": ["a", "b"]}),
            json!({"cents": 40, "tags": ["a"]}),
            json!({"cents": 40, "tags": ["a", "b"], "note": ""}),
        ] {
            assert!(!reads_back(written, &other), "{other}");
        }
    }

    #[test]
    fn a_type_that_never_writes_the_same_is_not_compared() {
        struct Nonce(Cell<u8>);
        impl Serialize for Nonce {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.serialize_u8(self.0.replace(self.0.get() + 1))
            }
        }
        assert!(reads_back("0", &Nonce(Cell::new(1))));
    }
}
