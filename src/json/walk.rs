//! A pull parser that returns the tokens of JSON text as they were written.
//!
//! It reads each byte once, however deeply the text is nested. That matters because a producer
//! controls both the length and the depth of a body.

use std::borrow::Cow;

use serde::de::IgnoredAny;

use super::raw::{content, take_value};

/// The nesting limit of arrays and objects, as in `serde_json`.
const MAX_DEPTH: usize = 128;

/// What `Walk::value` has found: a whole scalar as it is written, or the opening bracket of an
/// array or object. A `Word` is `null`, `true` or `false`, and a `Text` still has its quotes.
pub(super) enum Start<'a> {
    Word(&'a str),
    Number(&'a str),
    Text(&'a str),
    Array,
    Object,
}

/// A cursor that reads valid JSON from front to back, one token at a time. `rest` is the text that
/// has not been read yet.
pub(super) struct Walk<'a> {
    rest: &'a str,
    depth: usize,
}

impl<'a> Walk<'a> {
    pub(super) fn new(text: &'a str) -> Result<Self, serde_json::Error> {
        visit(text.len());
        serde_json::from_str::<IgnoredAny>(text)?;
        Ok(Self {
            rest: text,
            depth: 0,
        })
    }

    /// Reads the next scalar, or the opening bracket of the next array or object. The caller then
    /// reads the contents with `has_element` or `name`, each followed by `value`.
    pub(super) fn value(&mut self) -> Result<Start<'a>, serde_json::Error> {
        if self.depth > MAX_DEPTH {
            return Err(serde::de::Error::custom("nested too deeply"));
        }
        self.space();
        match self.rest.as_bytes().first() {
            Some(b'{') => self.open('{').map(|()| Start::Object),
            Some(b'[') => self.open('[').map(|()| Start::Array),
            Some(b'"') => self.scalar().map(Start::Text),
            Some(b'n' | b't' | b'f') => self.scalar().map(Start::Word),
            _ => self.scalar().map(Start::Number),
        }
    }

    /// Returns whether the array that is being read has another element. If not, moves past its
    /// `]`.
    pub(super) fn has_element(&mut self) -> bool {
        self.has_more(']')
    }

    /// Reads the name of the next member of the current object. At the end of the object, moves
    /// past its `}` and returns `None`.
    pub(super) fn name(&mut self) -> Result<Option<Cow<'a, str>>, serde_json::Error> {
        if !self.has_more('}') {
            return Ok(None);
        }
        self.space();
        let name = content(self.scalar()?)?;
        self.take(':').map(|()| Some(name))
    }

    /// Moves past the next value if it is one of these slices of the text, which are sorted by their
    /// positions. Returns whether it was.
    pub(super) fn skip_if_among(&mut self, values: &[&str]) -> bool {
        if values.is_empty() {
            return false;
        }
        self.space();
        let found = values.binary_search_by_key(&self.rest.as_ptr(), |value| value.as_ptr());
        let rest = found
            .ok()
            .and_then(|at| self.rest.strip_prefix(values.get(at)?));
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn open(&mut self, mark: char) -> Result<(), serde_json::Error> {
        self.depth += 1;
        self.take(mark)
    }

    fn has_more(&mut self, end: char) -> bool {
        if self.takes(end) {
            self.depth -= 1;
            return false;
        }
        self.takes(',');
        true
    }

    /// Reads a string with its quotes, a number, `null`, `true` or `false`.
    fn scalar(&mut self) -> Result<&'a str, serde_json::Error> {
        let scalar = take_value(&mut self.rest).ok_or_else(not_json)?.get();
        visit(scalar.len());
        Ok(scalar)
    }

    fn space(&mut self) {
        let rest = self.rest.trim_start_matches([' ', '\t', '\n', '\r']);
        visit(self.rest.len() - rest.len());
        self.rest = rest;
    }

    fn takes(&mut self, mark: char) -> bool {
        self.space();
        match self.rest.strip_prefix(mark) {
            Some(rest) => {
                visit(1);
                self.rest = rest;
                true
            }
            None => false,
        }
    }

    fn take(&mut self, mark: char) -> Result<(), serde_json::Error> {
        if self.takes(mark) {
            Ok(())
        } else {
            Err(not_json())
        }
    }
}

/// Returns the error for a case that can't happen, because `serde_json` has read the text. An error
/// is better than a wrong key or fingerprint.
fn not_json() -> serde_json::Error {
    serde::de::Error::custom("not JSON")
}

/// Counts the bytes that are read or written, so that unit tests can check that deep nesting does
/// not multiply the work.
#[cfg(test)]
pub(super) fn visit(bytes: usize) {
    VISITED.with(|visited| visited.set(visited.get() + bytes));
}

#[cfg(not(test))]
pub(super) fn visit(_: usize) {}

#[cfg(test)]
thread_local! {
    pub(super) static VISITED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}
