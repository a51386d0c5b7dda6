//! JSON text read without loss: pointers into it, numbers as exact decimals, one canonical form,
//! and types that are never filled from an array.
//!
//! `serde_json::Value` would round numbers to 64 bits, and its exact mode is a feature that changes
//! the whole application. Values therefore stay raw text until they are needed.

mod canonical;
mod decimal;
mod describe;
#[cfg(feature = "outbox")]
mod finite;
mod misfit;
mod pointer;
mod raw;
mod round_trip;
mod strict;
mod tags;
mod tree;
mod walk;

use serde_json::value::RawValue;

pub(crate) use canonical::canonical;
pub(crate) use decimal::{Exact, compare_numbers, decimal, exact_float};
pub(crate) use describe::describe;
#[cfg(feature = "outbox")]
pub(crate) use finite::Finite;
pub(crate) use misfit::describe_misfit;
pub(crate) use pointer::{Pointer, find};
#[cfg(feature = "streams")]
pub(crate) use raw::Member;
#[cfg(feature = "sqs")]
pub(crate) use raw::Members;
pub(crate) use raw::{Raw, content, decode_base64, without_bom};
pub(crate) use round_trip::{CHANGES_WHEN_READ, is_null_option, reads_back};
pub(crate) use strict::from_str;
pub(crate) use tags::with_tags_first;
pub(crate) use tree::Node;

/// The name under which `serde_json` passes the text of a `RawValue` through serde.
pub(crate) const RAW_VALUE: &str = "$serde_json::private::RawValue";

/// The same for the text of a number, with its feature `arbitrary_precision`.
pub(crate) const NUMBER: &str = "$serde_json::private::Number";

/// The name of an array in the error where a struct was expected.
const AN_ARRAY: &str = "a JSON array";

/// One JSON value, reduced to the parts that a key uses.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Scalar {
    /// A string's content, a number as an exact decimal, `true` or `false`.
    Text(String),
    Null,
    /// An object or an array.
    Container,
}

/// Reads one raw value as a key does.
pub(crate) fn scalar(value: &RawValue) -> Result<Scalar, serde_json::Error> {
    let text = value.get();
    Ok(match text.as_bytes().first() {
        Some(b'{' | b'[') => Scalar::Container,
        Some(b'n') => Scalar::Null,
        Some(b'"') => Scalar::Text(serde_json::from_str(text)?),
        Some(b't' | b'f') => Scalar::Text(text.to_owned()),
        _ => Scalar::Text(decimal(text)),
    })
}
