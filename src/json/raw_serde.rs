//! Passes the text of a JSON value through serde, in the way of `serde_json`'s `RawValue`.
//!
//! A `RawValue` itself would not do. It checks its text a second time, and then rejects an object
//! that begins with the name [`RAW_VALUE`]. Anyone who chooses the keys of a map can write that
//! name, and one such record would make its whole event unreadable.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, MapAccess, Unexpected, Visitor};
use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{RAW_VALUE, Raw};

/// A [`Raw`] that owns its text.
#[cfg(any(feature = "sqs", feature = "streams"))]
#[derive(Clone)]
pub(crate) struct RawBuf(Box<str>);

#[cfg(any(feature = "sqs", feature = "streams"))]
impl RawBuf {
    #[cfg(feature = "sqs")]
    pub(crate) fn null() -> Self {
        Self("null".into())
    }

    #[cfg(feature = "sqs")]
    pub(crate) fn from_value(value: &impl Serialize) -> Result<Self, serde_json::Error> {
        serde_json::to_string(value).map(|json| Self(json.into()))
    }

    pub(crate) fn as_raw(&self) -> Raw<'_> {
        Raw { json: &self.0 }
    }
}

#[cfg(any(feature = "sqs", feature = "streams"))]
impl<'de> Deserialize<'de> for RawBuf {
    fn deserialize<D: Deserializer<'de>>(value: D) -> Result<Self, D::Error> {
        deserialize_text(value).map(Self)
    }
}

#[cfg(any(feature = "sqs", feature = "streams"))]
impl Serialize for RawBuf {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.as_raw().serialize(serializer)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Raw<'a> {
    fn deserialize<D: Deserializer<'de>>(value: D) -> Result<Self, D::Error> {
        deserialize_text(value).map(|json| Self { json })
    }
}

impl Serialize for Raw<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut wrapper = serializer.serialize_struct(RAW_VALUE, 1)?;
        wrapper.serialize_field(RAW_VALUE, self.json)?;
        wrapper.end()
    }
}

/// Asks `serde_json` for the text of the next value. It answers with a map whose only entry has the
/// name [`RAW_VALUE`].
fn deserialize_text<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    value: D,
) -> Result<T, D::Error> {
    value.deserialize_newtype_struct(RAW_VALUE, TextVisitor(PhantomData))
}

struct TextVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for TextVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any valid JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut wrapper: A) -> Result<T, A::Error> {
        match wrapper.next_key()? {
            Some(RAW_VALUE) => wrapper.next_value(),
            _ => Err(de::Error::invalid_type(Unexpected::Map, &self)),
        }
    }
}
