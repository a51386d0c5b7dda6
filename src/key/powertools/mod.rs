//! Record ids as Powertools for AWS Lambda makes them: `<prefix>#<hash of the selected value>`.
//!
//! The hash is the MD5 of the value as JSON text. Python and TypeScript write that text
//! differently, so they never share a record.

mod keys;
mod number;
mod python;
mod typescript;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};

use crate::error::{Error, ErrorKind};
use crate::json::{self, Node};
use crate::protocol::fingerprint::{Fingerprint, Scheme};
use crate::protocol::record_id::{FIX, RecordKey, given_key, missing_key, spells_none};

/// The longest partition key of DynamoDB.
const MAX_ID_BYTES: usize = 2048;

/// JavaScript's `Number.MAX_SAFE_INTEGER`. Above it, different integers can round to the same
/// float.
const MAX_SAFE_INTEGER: f64 = 9_007_199_254_740_991.0;

/// The language of the Powertools library with which records are shared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Python,
    TypeScript,
}

/// The part before `#` in the record ids of one Powertools function, and that function's language.
#[derive(Clone, Debug)]
pub(crate) struct Prefix {
    dialect: Dialect,
    text: String,
}

impl Dialect {
    fn name(self) -> &'static str {
        match self {
            Self::Python => "Powertools for Python",
            Self::TypeScript => "Powertools for TypeScript",
        }
    }

    /// Returns whether Powertools in this language rounds a number in `value` before hashing it, so
    /// that a different value could get the same hash.
    fn rounds(self, value: &Node<'_>) -> bool {
        match value {
            Node::Array(elements) => elements.iter().any(|element| self.rounds(element)),
            Node::Object(members) => members.iter().any(|(_, member)| self.rounds(member)),
            Node::Number(number) => {
                let float: f64 = number.parse().unwrap_or(f64::NAN);
                if !number.contains(['.', 'e', 'E']) {
                    return self == Self::TypeScript && float.abs() > MAX_SAFE_INTEGER;
                }
                json::decimal(&format!("{float:e}")) != json::decimal(number)
            }
            Node::Word(_) | Node::Text(_) => false,
        }
    }

    fn hash(self, value: Node<'_>) -> Result<String, serde_json::Error> {
        let mut text = String::new();
        match self {
            Self::Python => {
                python::write(value, &mut text)?;
                Ok(hex::encode(Md5::digest(text)))
            }
            Self::TypeScript => {
                typescript::write(value, &mut text)?;
                Ok(STANDARD.encode(Md5::digest(text)))
            }
        }
    }
}

impl Prefix {
    /// Creates a prefix, or fails if no record of Powertools can have it: the text is empty or too
    /// long, or has white space at its ends that Powertools for TypeScript would remove.
    pub(crate) fn new(dialect: Dialect, text: impl Into<String>) -> Result<Self, Error> {
        let text = text.into();
        let name = dialect.name();
        let trimmed = text.trim();
        let problem = if text.is_empty() {
            "the prefix is empty. Look at the id of a record that Powertools has written, and pass \
             the part before `#`"
                .to_owned()
        } else if dialect == Dialect::TypeScript && trimmed != text {
            format!(
                "Powertools removes white space from the ends of a prefix, so write {trimmed:?}"
            )
        } else if text.len() >= MAX_ID_BYTES - hex::encode([0; 16]).len() {
            format!(
                "the prefix has {} bytes, and a whole id in DynamoDB has at most {MAX_ID_BYTES}. Look \
                 at the id of a record that Powertools has written, and pass the part before `#`",
                text.len()
            )
        } else {
            return Ok(Self { dialect, text });
        };
        Err(Error::new(
            ErrorKind::Configuration,
            format!("no record of {name} can match: {problem}"),
        ))
    }

    /// Returns the prefix and the name of the `Key` constructor for its language, for the `Debug`
    /// output of a key.
    pub(crate) fn describe(&self) -> (&str, &'static str) {
        let constructor = match self.dialect {
            Dialect::Python => "Key::powertools_python",
            Dialect::TypeScript => "Key::powertools_typescript",
        };
        (&self.text, constructor)
    }

    /// Returns the record id that Powertools would use for `json`, the value that was selected from
    /// a message as its key.
    ///
    /// Fails for a value that holds no id. Powertools runs some such messages without protection,
    /// and lets the others share one record.
    pub(crate) fn key(&self, json: &str) -> Result<RecordKey, Error> {
        let unusable = |error: serde_json::Error| {
            let fault = json::describe(&error);
            Error::new(
                ErrorKind::InvalidKey,
                format!("no idempotency key: the selected value can't be hashed ({fault}); {FIX}"),
            )
        };
        let value = Node::read(json).map_err(unusable)?;
        match &value {
            Node::Word("null") => return Err(missing_key("the selected value is null")),
            Node::Text(text) => {
                let text = json::content(text).map_err(unusable)?.into_owned();
                given_key(text, "the selected value")?;
            }
            // This is no missing key, because a wrong selector can find such a value in every
            // message, and `MissingKey::RunUnprotected` would then turn protection off.
            other if !holds_id(other) => {
                return Err(Error::new(
                    ErrorKind::InvalidKey,
                    format!(
                        "no idempotency key: the selected object or list holds no id, because it is \
                         empty or all of its values are blank or null; {FIX}"
                    ),
                ));
            }
            _ => {}
        }
        let exact = self
            .dialect
            .rounds(&value)
            .then(|| Fingerprint::from_json(Scheme::ExactKey, json));
        let exact = exact.and_then(Result::ok);
        let hash = self.dialect.hash(value).map_err(unusable)?;
        Ok(RecordKey::Shared(format!("{}#{hash}", self.text), exact))
    }
}

/// Returns whether a value has a scalar, at any depth, that is not `null`, blank, or a string for a
/// missing id.
fn holds_id(value: &Node<'_>) -> bool {
    match value {
        Node::Text(text) => {
            !json::content(text).is_ok_and(|text| text.trim().is_empty() || spells_none(&text))
        }
        Node::Array(elements) => elements.iter().any(holds_id),
        Node::Object(members) => members.iter().any(|(_, member)| holds_id(member)),
        Node::Word(word) => *word != "null",
        Node::Number(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Values, and what the packages themselves make of them: `[json, python, typescript]` in each
    /// line. `tests/interop` compares them with the packages again.
    const VECTORS: &str = include_str!("vectors.jsonl");

    #[test]
    fn every_value_has_the_hash_that_the_packages_give_it() {
        let mut count = 0;
        for line in VECTORS.lines() {
            let [json, python, typescript]: [String; 3] = serde_json::from_str(line).unwrap();
            let hash = |dialect: Dialect| dialect.hash(Node::read(&json).unwrap()).unwrap();
            assert_eq!(hash(Dialect::Python), python, "{json}");
            assert_eq!(hash(Dialect::TypeScript), typescript, "{json}");
            count += 1;
        }
        assert_eq!(count, 139);
    }

    #[test]
    fn a_value_that_selects_nothing_has_no_id() {
        let prefix = Prefix::new(Dialect::TypeScript, "orders").unwrap();
        for nothing in ["null", r#"" ""#, r#""null""#, r#""\u003cnil\u003e""#] {
            let error = prefix.key(nothing).err().unwrap();
            assert_eq!(error.kind(), ErrorKind::MissingKey, "{nothing}");
        }
        for hollow in [
            "[]",
            "{}",
            "[null,null]",
            r#"{"a":{}}"#,
            r#"[[" "],"None"]"#,
        ] {
            let error = prefix.key(hollow).err().unwrap();
            assert_eq!(error.kind(), ErrorKind::InvalidKey, "{hollow}");
        }
        for value in ["0", "false", "[0,null]", r#"{"a":{"b":["","x"]}}"#] {
            assert!(
                matches!(prefix.key(value), Ok(RecordKey::Shared(id, _)) if id.starts_with("orders#"))
            );
        }
        let error = prefix.key(r#""\ud800""#).err().unwrap();
        assert_eq!(error.kind(), ErrorKind::InvalidKey);
    }

    #[test]
    fn a_prefix_that_no_record_can_have_is_rejected() {
        use Dialect::{Python, TypeScript};
        for (dialect, prefix, expected) in [
            (Python, "", "empty"),
            (TypeScript, " orders", "write \"orders\""),
            (TypeScript, " ", "white space"),
            (Python, &"p".repeat(2016), "2016 bytes"),
        ] {
            let error = Prefix::new(dialect, prefix).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Configuration);
            assert!(error.to_string().contains(expected), "{error}");
        }
        for (dialect, prefix) in [
            (Python, " orders "),
            (Python, &*"p".repeat(2015)),
            (TypeScript, "a#b"),
        ] {
            Prefix::new(dialect, prefix).unwrap();
        }
    }
}
