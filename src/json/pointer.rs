//! JSON pointers, and looking them up in JSON text.
//!
//! [`find`] follows the pointer through the text, and checks the syntax of what it skips. The
//! value is returned as it was written, so a number keeps all its digits.

use std::borrow::Cow;
use std::fmt;

use serde::de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize as _, Deserializer as _};
use sha2::{Digest as _, Sha256};

use super::Raw;

/// The length in bytes above which `Pointer::short` replaces a pointer's text with its hash.
const MAX_SHORT_BYTES: usize = 64;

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
        if self.text.len() <= MAX_SHORT_BYTES {
            Cow::Borrowed(&self.text)
        } else {
            let digest = Sha256::digest(&self.text);
            let start: Vec<u8> = digest.into_iter().take(16).collect();
            Cow::Owned(format!("#{}", hex::encode(start)))
        }
    }

    /// Returns the text of the pointer with this [short](Self::short) form, unless that is a digest.
    pub(crate) fn text_unless_digest(short: &str) -> Option<&str> {
        (!short.starts_with('#')).then_some(short)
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
) -> Result<Option<Raw<'a>>, serde_json::Error> {
    let text = super::without_bom(text);
    let Some((first, others)) = pointer.tokens.split_first() else {
        return serde_json::from_str(text).map(Some);
    };
    // This reads the whole text, so that the part after the value has to be JSON too.
    let mut found = child(text, first)?;
    for token in others {
        match found {
            Some(value) => found = child(value.get(), token)?,
            None => break,
        }
    }
    Ok(found)
}

/// Returns the member or the element of the JSON `text` that `token` names.
///
/// The visitors below search while `serde_json` checks the syntax. `Raw::members` would be shorter,
/// but it scans the body a second time, which makes a lookup two thirds more expensive.
fn child<'a>(text: &'a str, token: &str) -> Result<Option<Raw<'a>>, serde_json::Error> {
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let found = match (
        text.trim_ascii_start().as_bytes().first(),
        array_index(token),
    ) {
        (Some(b'{'), _) => deserializer.deserialize_map(MemberNamed(token))?,
        (Some(b'['), Some(index)) => deserializer.deserialize_seq(ElementAt(index))?,
        _ => {
            IgnoredAny::deserialize(&mut deserializer)?;
            None
        }
    };
    deserializer.end()?;
    Ok(found)
}

fn array_index(token: &str) -> Option<usize> {
    let canonical = token == "0" || !token.starts_with(['0', '+', '-']);
    if canonical { token.parse().ok() } else { None }
}

/// Finds the last member of this name, without copying any other.
struct MemberNamed<'n>(&'n str);

impl<'de> Visitor<'de> for MemberNamed<'_> {
    type Value = Option<Raw<'de>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(is_it) = members.next_key_seed(NameIs(self.0))? {
            if is_it {
                found = Some(members.next_value()?);
            } else {
                members.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}

struct NameIs<'n>(&'n str);

impl<'de> DeserializeSeed<'de> for NameIs<'_> {
    type Value = bool;

    fn deserialize<D: serde::Deserializer<'de>>(self, name: D) -> Result<bool, D::Error> {
        name.deserialize_str(self)
    }
}

impl Visitor<'_> for NameIs<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a member's name")
    }

    fn visit_str<E>(self, name: &str) -> Result<bool, E> {
        Ok(name == self.0)
    }
}

struct ElementAt(usize);

impl<'de> Visitor<'de> for ElementAt {
    type Value = Option<Raw<'de>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        let mut at = 0;
        while let Some(element) = elements.next_element::<Raw<'de>>()? {
            if at == self.0 {
                found = Some(element);
            }
            at += 1;
        }
        Ok(found)
    }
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
    fn a_long_pointer_is_stored_as_the_start_of_its_sha_256() {
        let pointer = Pointer::parse(&format!("/{}", "a".repeat(64))).unwrap();
        assert_eq!(pointer.short(), "#a0305bf503bbd9ef3f1a06abd9b40eff");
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
