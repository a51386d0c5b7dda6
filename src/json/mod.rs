//! Reads JSON text without losing digits, for keys, fingerprints and message bodies. This module
//! looks up JSON pointers, keeps numbers as exact decimals, and gives equivalent texts one
//! canonical form. Its decoder also rejects an array in place of a struct, which serde allows.
//!
//! `serde_json::Value` would round numbers to 64 bits, and its exact mode is a feature that changes
//! the whole application. Values therefore stay raw text until they are needed.

mod binary;
mod buffered;
mod canonical;
mod decimal;
mod describe;
#[cfg(feature = "sqs-visibility")]
mod differences;
mod finite;
mod misfit;
mod pointer;
mod raw;
mod raw_serde;
mod round_trip;
mod strict;
mod tags;
mod tree;
mod walk;

pub(crate) use binary::decode_base64;
pub(crate) use canonical::{canonical, canonical_without};
pub(crate) use decimal::{Exact, compare_numbers, decimal, exact_float, sum};
pub(crate) use describe::{describe, own_errors};
#[cfg(feature = "sqs-visibility")]
pub use differences::differences;
pub(crate) use finite::Finite;
pub(crate) use misfit::describe_misfit;
pub(crate) use pointer::{Pointer, find};
#[cfg(feature = "streams")]
pub(crate) use raw::Member;
pub(crate) use raw::{Raw, content};
#[cfg(any(feature = "sqs", feature = "streams"))]
pub(crate) use raw_serde::RawBuf;
pub(crate) use round_trip::{CHANGES_WHEN_READ, is_null_option, reads_back};
pub(crate) use strict::{from_str, from_str_with_skipped};
pub(crate) use tags::with_tags_first;
pub(crate) use tree::Node;

/// The name under which `serde_json` passes the text of a `RawValue` through serde.
pub(crate) const RAW_VALUE: &str = "$serde_json::private::RawValue";

/// The name under which `serde_json` passes the text of a number through serde, if its feature
/// `arbitrary_precision` is on.
pub(crate) const NUMBER: &str = "$serde_json::private::Number";

/// What an error calls the array that was found where a struct or a map was expected.
const AN_ARRAY: &str = "a JSON array";

/// A JSON value as a candidate for an idempotency key. Only `Text` can become a key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Scalar {
    /// A string's content, a number as an exact decimal, `true` or `false`.
    Text(String),
    Null,
    /// An object or an array.
    Container,
}

/// Converts a JSON value into the text that it has in an idempotency key, or reports that the value
/// is `null`, an object or an array.
pub(crate) fn scalar(value: Raw<'_>) -> Result<Scalar, serde_json::Error> {
    let text = value.get();
    Ok(match text.as_bytes().first() {
        Some(b'{' | b'[') => Scalar::Container,
        Some(b'n') => Scalar::Null,
        Some(b'"') => Scalar::Text(serde_json::from_str(text)?),
        // `decimal` leaves `true` and `false` as they are.
        _ => Scalar::Text(decimal(text)),
    })
}

/// Skips a byte order mark, which .NET and PowerShell write, and a reader may ignore (RFC 8259,
/// section 8.1).
///
/// `canonical` must not skip the mark, because the fingerprints that are already stored for such
/// bodies were computed from their raw bytes.
pub(crate) fn without_bom(text: &str) -> &str {
    text.trim_prefix("\u{feff}")
}
