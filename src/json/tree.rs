//! Parses JSON text into a tree that keeps every digit of a number and the order of members.

use std::borrow::Cow;

use super::walk::{Start, Walk};

/// A parsed JSON value. Its strings and numbers are slices of the original text, so nothing is
/// rounded.
pub(crate) enum Node<'a> {
    /// `null`, `true` or `false`.
    Word(&'a str),
    /// A number as it is written.
    Number(&'a str),
    /// Text with its quotes and escapes; [`content`](super::content) returns what it stands for.
    Text(&'a str),
    Array(Vec<Node<'a>>),
    /// The members in their order, also those with the same name.
    Object(Vec<(Cow<'a, str>, Node<'a>)>),
}

impl<'a> Node<'a> {
    pub(crate) fn read(text: &'a str) -> Result<Self, serde_json::Error> {
        Self::read_next(&mut Walk::new(text)?)
    }

    /// Reads the next value of `walk`, with everything that is nested in it.
    // Recursive, as is dropping the tree. The walk limits the depth.
    fn read_next(walk: &mut Walk<'a>) -> Result<Self, serde_json::Error> {
        Ok(match walk.value()? {
            Start::Word(text) => Self::Word(text),
            Start::Number(text) => Self::Number(text),
            Start::Text(text) => Self::Text(text),
            Start::Array => {
                let mut elements = Vec::new();
                while walk.has_element() {
                    elements.push(Self::read_next(walk)?);
                }
                Self::Array(elements)
            }
            Start::Object => {
                let mut members = Vec::new();
                while let Some(name) = walk.name()? {
                    members.push((name, Self::read_next(walk)?));
                }
                Self::Object(members)
            }
        })
    }
}
