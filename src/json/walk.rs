//! A pull parser that returns the tokens of JSON text as they were written.
//!
//! It reads each byte once, however deeply the text is nested. That matters because a producer
//! controls both the length and the depth of a body.

use std::borrow::Cow;

use serde_json::value::RawValue;

use super::raw::{content, take_value};

/// The nesting limit of arrays and objects, as in `serde_json`.
const MAX_DEPTH: usize = 128;

/// A scalar as it is written, or the start of a value whose contents come next.
pub(super) enum Start<'a> {
    Word(&'a str),
    Number(&'a str),
    Text(&'a str),
    Array,
    Object,
}

/// Reads text that is known to be JSON. `rest` only gets shorter.
pub(super) struct Walk<'a> {
    rest: &'a str,
    depth: usize,
}

impl<'a> Walk<'a> {
    pub(super) fn new(text: &'a str) -> Result<Self, serde_json::Error> {
        visit(text.len());
        let value: &RawValue = serde_json::from_str(text)?;
        Ok(Self {
            rest: value.get(),
            depth: 0,
        })
    }

    /// Begins the next value.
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

    /// Returns whether the open array has another element.
    pub(super) fn has_element(&mut self) -> bool {
        self.has_more(']')
    }

    /// Returns the name of the open object's next member.
    pub(super) fn name(&mut self) -> Result<Option<Cow<'a, str>>, serde_json::Error> {
        if !self.has_more('}') {
            return Ok(None);
        }
        self.space();
        let name = content(self.scalar()?)?;
        self.take(':').map(|()| Some(name))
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

/// Counts the bytes that are read or written. Unit tests check how the work grows.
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
