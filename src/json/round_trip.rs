//! Checks that a value is the same after it is written as JSON and read back.
//!
//! Later attempts and duplicates see only the stored JSON of a result. Results need not implement
//! `PartialEq`, so the check compares their enum variants and the JSON that they write.

use std::any::type_name;
use std::mem::discriminant;

use serde::Serialize;

use super::tree::Node;
use super::{content, decimal};

/// The end of the error message for a result that fails [`reads_back`]. The caller puts the name of
/// the result before it.
pub(crate) const CHANGES_WHEN_READ: &str = "changes when it is read back from its JSON. This happens with \
     serde's `untagged`, or if `rename_all`, `deserialize_with` or `skip_deserializing` applies in only \
     one direction. Return a type that reads what it writes";

/// Checks that a result survives being stored as JSON. `value` is the original, `json` is its
/// serialized form, and `read` was decoded from `json`. Returns `false` only if `read` certainly
/// differs from `value`.
///
/// Two variants of an `untagged` enum can write the same JSON. That is detected only if `T` itself
/// is the enum, because serde does not reveal the variants of nested values.
pub(crate) fn reads_back<T: Serialize>(value: &T, json: &str, read: &T) -> bool {
    if is_null_option::<T>(json) {
        return true;
    }
    // A `Cow::Borrowed` is read back as `Cow::Owned`, which is no real difference.
    if discriminant(value) != discriminant(read)
        && !type_name::<T>().starts_with("alloc::borrow::Cow")
    {
        return false;
    }
    let read_meaning = |json: &str| Node::read(json).ok().map(meaning);
    let Ok(again) = serde_json::to_string(read) else {
        return false;
    };
    // A type that writes another text each time, as one that encrypts, can't be compared.
    again == json
        || read_meaning(&again) == read_meaning(json)
        || serde_json::to_string(read).is_ok_and(|third| third != again)
}

/// Returns whether `T` is an `Option` and `json` is `null`. `Some(())` and `Some(Value::Null)` are
/// also written as `null`, and are read back as `None`. That change is accepted, because all of
/// these mean that the call has returned nothing.
pub(crate) fn is_null_option<T>(json: &str) -> bool {
    json == "null" && type_name::<T>().starts_with("core::option::Option<")
}

/// Returns a string for comparing JSON values that ignores the order of members and elements. A
/// `HashSet` may write its elements in another order after it is read back.
fn meaning(node: Node<'_>) -> String {
    let (mark, mut parts): (_, Vec<_>) = match node {
        Node::Word(word) => return word.to_owned(),
        Node::Number(number) => return decimal(number),
        Node::Text(text) => return format!("{:?}", content(text).unwrap_or(text.into())),
        Node::Array(elements) => ("array", elements.into_iter().map(meaning).collect()),
        Node::Object(members) => {
            let member = |(name, value)| format!("{name:?}:{}", meaning(value));
            ("object", members.into_iter().map(member).collect())
        }
    };
    parts.sort_unstable();
    format!("{mark}({})", parts.join(","))
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;
    use std::cell::Cell;

    use serde::Deserialize;
    use serde::de::DeserializeOwned;
    use serde_json::json;

    use super::*;

    fn survives<T: Serialize + DeserializeOwned>(value: T) -> bool {
        let json = serde_json::to_string(&value).unwrap();
        reads_back(&value, &json, &serde_json::from_str(&json).unwrap())
    }

    #[test]
    fn only_order_and_spelling_may_differ() {
        let written = r#"{"tags":["a","\u0062"],"cents":40.0}"#;
        let same = json!({"cents": 40, "tags": ["b", "a"]});
        assert!(reads_back(&same, written, &same));
        for other in [
            json!({"cents": 4000, "tags": ["a", "b"]}),
            json!({"cents": 40, "tags": ["a"]}),
            json!({"cents": 40, "tags": ["a", "b"], "note": null}),
        ] {
            assert!(!reads_back(&same, written, &other), "{other}");
        }
    }

    #[test]
    fn another_variant_is_another_value() {
        #[derive(Deserialize, Serialize)]
        #[serde(untagged)]
        enum Charge {
            Paid { id: u8 },
            Declined { id: u8, reason: Option<u8> },
            Accepted(String),
            Refused(String),
        }
        assert!(survives(Charge::Paid { id: 1 }));
        assert!(!survives([Charge::Declined {
            id: 1,
            reason: None
        }]));
        assert!(!survives(Charge::Refused("no funds".to_owned())));
        assert!(survives(Some(())));
        assert!(survives(Some(serde_json::Value::Null)));
        assert!(survives(Cow::Borrowed("paid")));
    }

    #[test]
    fn a_type_that_never_writes_the_same_is_not_compared() {
        struct Nonce(Cell<u8>);
        impl Serialize for Nonce {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.serialize_u8(self.0.replace(self.0.get() + 1))
            }
        }
        assert!(reads_back(&Nonce(Cell::new(1)), "0", &Nonce(Cell::new(1))));
    }
}
