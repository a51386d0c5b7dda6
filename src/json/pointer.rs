//! JSON pointers, and looking them up in JSON text.
//!
//! [`find`] follows the pointer through the text, and checks the syntax of what it skips. The
//! value is returned as it was written, so a number keeps all its digits.

use std::borrow::Cow;
use std::fmt;

use serde_json::value::RawValue;
use sha2::{Digest as _, Sha256};

use super::{Raw, content, without_bom};

/// The length in bytes above which `Pointer::short` replaces a pointer's text with its hash.
const LONGEST_SHORT_TEXT: usize = 64;

/// A JSON pointer ([RFC 6901](https://www.rfc-editor.org/rfc/rfc6901)): `/payment/id`, `/items/0`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pointer {
    text: String,
    tokens: Vec<String>,
}

impl Pointer {
    /// Parses the pointer. The error is a sentence for the person who wrote the pointer.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let tokens = match text.strip_prefix('/') {
            Some(rest) => rest.split('/').map(unescape_token).collect(),
            None if text.is_empty() => Some(Vec::new()),
            None => {
                // Do not suggest "/order.id" for a path such as "order.id". That pointer would look
                // for one member with a dot in its name, and find nothing.
                let advice = if text.contains(['.', '[', '(', '$', '#']) {
                    "one before each name or index, as in \"/items/0/id\"".to_owned()
                } else {
                    format!("\"/{text}\"")
                };
                return Err(format!(
                    "the JSON pointer {text:?} must start with `/`: write {advice}"
                ));
            }
        };
        match tokens {
            Some(tokens) => Ok(Self {
                text: text.to_owned(),
                tokens,
            }),
            None => Err(format!(
                "the JSON pointer {text:?} has a `~` that is not `~0` (for `~`) or `~1` (for `/`)"
            )),
        }
    }

    /// Returns the form in which the pointer is stored: its text, or `#` and a digest if the text
    /// is long. The two forms never collide, because a pointer is empty or starts with `/`.
    pub(crate) fn short(&self) -> Cow<'_, str> {
        if self.text.len() <= LONGEST_SHORT_TEXT {
            Cow::Borrowed(&self.text)
        } else {
            let digest = Sha256::digest(&self.text);
            let hex = digest.iter().take(16).map(|byte| format!("{byte:02x}"));
            Cow::Owned(format!("#{}", hex.collect::<String>()))
        }
    }
}

impl fmt::Display for Pointer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.text)
    }
}

impl fmt::Debug for Pointer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn unescape_token(token: &str) -> Option<String> {
    let mut unescaped = String::with_capacity(token.len());
    let mut characters = token.chars();
    while let Some(character) = characters.next() {
        match character {
            '~' => match characters.next() {
                Some('0') => unescaped.push('~'),
                Some('1') => unescaped.push('/'),
                _ => return None,
            },
            other => unescaped.push(other),
        }
    }
    Some(unescaped)
}

/// Returns the value that `pointer` names in the JSON `text`, or `None` if it does not exist.
///
/// Of an object's members with the same name the last one counts, as in `serde_json`.
pub(crate) fn find<'a>(
    text: &'a str,
    pointer: &Pointer,
) -> Result<Option<&'a RawValue>, serde_json::Error> {
    // This reads the whole text, so that the part after the value has to be JSON too.
    let mut value: Raw<'a> = serde_json::from_str(without_bom(text))?;
    for token in &pointer.tokens {
        match child(value, token)? {
            Some(child) => value = child,
            None => return Ok(None),
        }
    }
    serde_json::from_str(value.get()).map(Some)
}

/// Returns the member or the element of `parent` that `token` names. It is an error if the name of
/// any member of `parent` is not valid Unicode.
fn child<'a>(parent: Raw<'a>, token: &str) -> Result<Option<Raw<'a>>, serde_json::Error> {
    let Some(mut members) = parent.members() else {
        return Ok(array_index(token).and_then(|index| parent.elements()?.get(index).copied()));
    };
    let mut found = None;
    // Each name is read as a raw value, so that `content` can say what is wrong with it.
    while let Some(name) = members.value() {
        let value = members.value();
        if content(name.get())? == token {
            found = value;
        }
    }
    Ok(found)
}

fn array_index(token: &str) -> Option<usize> {
    let canonical = token == "0" || !token.starts_with(['0', '+', '-']);
    if canonical { token.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::super::{Scalar, scalar};
    use super::*;

    fn found(text: &str, pointer: &str) -> Option<Scalar> {
        let pointer = Pointer::parse(pointer).unwrap();
        find(text, &pointer)
            .unwrap()
            .map(|value| scalar(value).unwrap())
    }

    fn text(content: &str) -> Option<Scalar> {
        Some(Scalar::Text(content.to_owned()))
    }

    #[test]
    fn pointers_follow_rfc_6901() {
        let document = r#"{"a":{"b":[10,{"c~d/e":"x"}]},"":"empty","dup":1,"dup":2}"#;
        assert_eq!(found(document, "/a/b/0"), text("10"));
        assert_eq!(found(document, "/a/b/1/c~0d~1e"), text("x"));
        assert_eq!(found(document, "/"), text("empty"));
        assert_eq!(found(document, "/dup"), text("2"));
        assert_eq!(found(document, ""), Some(Scalar::Container));
        for nowhere in ["/a/b/2", "/a/b/00", "/a/b/-", "/a/b/+1", "/z", "/dup/x"] {
            assert_eq!(found(document, nowhere), None, "{nowhere}");
        }
    }

    #[test]
    fn a_name_that_is_not_unicode_is_an_error_only_on_the_way_to_the_value() {
        let pointer = Pointer::parse("/a").unwrap();
        assert!(find(r#"{"a":1,"\ud83d":2}"#, &pointer).is_err());
        assert_eq!(found(r#"{"a":1,"b":{"\ud83d":2}}"#, "/a"), text("1"));
    }

    #[test]
    fn an_invalid_pointer_gets_its_right_spelling() {
        assert!(Pointer::parse("a").unwrap_err().contains("\"/a\""));
        assert!(Pointer::parse("/a~2").unwrap_err().contains("~0"));
        assert!(Pointer::parse("/a~").unwrap_err().contains("~0"));
    }

    #[test]
    fn a_path_of_another_notation_is_not_advised_as_one_name() {
        for path in ["order.id", "$.id", "items[0]", "#/id"] {
            let error = Pointer::parse(path).unwrap_err();
            assert!(error.ends_with(r#"as in "/items/0/id""#), "{error}");
        }
    }
}
