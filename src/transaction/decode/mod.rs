//! Decodes an item into the handler's type, for streams and snapshots. A value is either decoded
//! exactly, or fails with an error that names the attribute.
//!
//! This deserializer reads what `serde_dynamo` writes. That crate's own deserializer rounds long
//! numbers, lacks 128-bit integers, and does not say where it failed.

mod error;

use std::cell::RefCell;
use std::collections::HashMap;

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, IntoDeserializer,
    VariantAccess, Visitor,
};
use serde_dynamo::AttributeValue;

use self::error::{Error, ErrorPath};
use super::field_advice::FieldAdvice;
use crate::json;

type Map = HashMap<String, AttributeValue>;

/// Decodes an item. The error quotes no value of the item, so that it can be logged.
pub(crate) fn decode<T: DeserializeOwned>(item: &Map) -> Result<T, String> {
    decode_with_skipped(item).map(|(value, _)| value)
}

/// Decodes like [`decode`], and also returns the values in maps that `T` has skipped, such as those
/// of unknown attributes.
pub(crate) fn decode_with_skipped<T: DeserializeOwned>(
    item: &Map,
) -> Result<(T, Vec<&AttributeValue>), String> {
    let error_path = ErrorPath::default();
    let skipped = RefCell::default();
    let item = Reader {
        value: Value::Map(item),
        member: None,
        is_in_set: false,
        error_path: &error_path,
        skipped: &skipped,
    };
    let value = error_path.explain(|| T::deserialize(item))?;
    Ok((value, skipped.into_inner()))
}

#[derive(Clone, Copy)]
enum Value<'a> {
    /// The key of a map. It is always text, even if the Rust map has numbers or booleans as keys.
    Name(&'a str),
    Text(&'a str),
    Number(&'a str),
    Bytes(&'a [u8]),
    Flag(bool),
    Null,
    Map(&'a Map),
    List(&'a [AttributeValue]),
    Texts(&'a [String]),
    Numbers(&'a [String]),
    Blobs(&'a [Vec<u8>]),
}

impl<'a> From<&'a AttributeValue> for Value<'a> {
    fn from(value: &'a AttributeValue) -> Self {
        match value {
            AttributeValue::S(text) => Self::Text(text),
            AttributeValue::N(number) => Self::Number(number),
            AttributeValue::B(bytes) => Self::Bytes(bytes),
            AttributeValue::Bool(flag) => Self::Flag(*flag),
            AttributeValue::Null(_) => Self::Null,
            AttributeValue::M(map) => Self::Map(map),
            AttributeValue::L(list) => Self::List(list),
            AttributeValue::Ss(set) => Self::Texts(set),
            AttributeValue::Ns(set) => Self::Numbers(set),
            AttributeValue::Bs(set) => Self::Blobs(set),
        }
    }
}

#[derive(Clone, Copy)]
struct Reader<'a, 't> {
    value: Value<'a>,
    /// Where `value` is stored, if it is the value of a map's entry.
    member: Option<&'a AttributeValue>,
    is_in_set: bool,
    error_path: &'t ErrorPath<'a>,
    skipped: &'t RefCell<Vec<&'a AttributeValue>>,
}

impl<'a> Reader<'a, '_> {
    fn at(self, value: Value<'a>) -> Self {
        Self {
            value,
            member: None,
            ..self
        }
    }

    fn at_member(self, value: &'a AttributeValue) -> Self {
        Self {
            member: Some(value),
            ..self.at(value.into())
        }
    }

    /// Gives a number to a visitor that accepts any type, in a form that loses no digits.
    fn number<V: Visitor<'a>>(self, text: &str, visitor: V) -> Result<V::Value, Error> {
        if let Ok(number) = text.parse() {
            return visitor.visit_i64(number);
        }
        if let Ok(number) = text.parse() {
            return visitor.visit_u64(number);
        }
        if let Some(float) = json::exact_float(text) {
            return visitor.visit_f64(float);
        }
        text.parse::<f64>().map_err(Error::custom)?;
        // The number fits no numeric type exactly. An error here would also fail a tagged enum that
        // ignores the attribute, so the digits are passed as bytes. Serde can ignore bytes, a
        // `String` accepts them, and `serde_json::Value` rejects them.
        self.error_path.has_long_number.set(true);
        self.bytes(text.as_bytes(), visitor)
    }

    fn bytes<V: Visitor<'a>>(self, bytes: &[u8], visitor: V) -> Result<V::Value, Error> {
        let advice = match (self.value, self.is_in_set) {
            (Value::Number(_), false) => FieldAdvice::Number,
            (Value::Number(_), true) => FieldAdvice::LongNumberSet,
            (_, false) => FieldAdvice::Binary,
            (_, true) => FieldAdvice::BinarySet,
        };
        if let Some(attribute) = self.error_path.current.get() {
            let mut as_bytes = self.error_path.as_bytes.borrow_mut();
            as_bytes.insert((attribute, advice));
        }
        visitor.visit_bytes(bytes)
    }

    fn set<V: Visitor<'a>>(
        mut self,
        values: impl Iterator<Item = Value<'a>>,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.is_in_set = true;
        self.list(values, visitor)
    }

    fn list<V: Visitor<'a>>(
        self,
        values: impl Iterator<Item = Value<'a>>,
        visitor: V,
    ) -> Result<V::Value, Error> {
        SeqDeserializer::new(values.map(|value| self.at(value))).deserialize_any(visitor)
    }

    fn map<V: Visitor<'a>>(
        self,
        map: &'a Map,
        first: Option<&str>,
        visitor: V,
    ) -> Result<V::Value, Error> {
        let outer = self.error_path.current.get();
        let mut members = in_order(map, first).into_iter();
        visitor.visit_map(MapDeserializer::new(std::iter::from_fn(|| {
            let member = members.next();
            let name = member.map(|(name, _)| name.as_str());
            self.error_path.current.set(outer.or(name));
            member.map(|(name, value)| (self.at(Value::Name(name)), self.at_member(value)))
        })))
    }
}

/// Returns the map's entries in a fixed order, so that every delivery is decoded alike: the entry
/// named `first`, and then the others sorted by name.
fn in_order<'a>(map: &'a Map, first: Option<&str>) -> Vec<(&'a String, &'a AttributeValue)> {
    let mut members = Vec::from_iter(map);
    members.sort_unstable_by_key(|&(name, _)| (Some(name.as_str()) != first, name));
    members
}

/// Implements the `deserialize_*` methods for types that are parsed from text. For a value that
/// does not parse, the visitor reports its own error.
macro_rules! parsed {
    ($($method:ident $visit:ident,)*) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
            if let Value::Number(text) | Value::Name(text) = self.value
                && let Ok(parsed) = text.parse()
            {
                return visitor.$visit(parsed);
            }
            // An integer may be written as `1E+2` or `100.0`.
            if let Value::Number(text) = self.value
                && let Ok(parsed) = json::decimal(text).parse()
            {
                return visitor.$visit(parsed);
            }
            self.deserialize_any(visitor)
        }
    )*};
}

impl<'a> Deserializer<'a> for Reader<'a, '_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Value::Name(text) | Value::Text(text) => visitor.visit_str(text),
            Value::Number(text) => self.number(text, visitor),
            Value::Bytes(bytes) => self.bytes(bytes, visitor),
            Value::Flag(flag) => visitor.visit_bool(flag),
            Value::Null => visitor.visit_unit(),
            Value::Map(map) => self.map(map, None, visitor),
            Value::List(list) => self.list(list.iter().map(Value::from), visitor),
            Value::Texts(set) => self.set(set.iter().map(|text| Value::Text(text)), visitor),
            Value::Numbers(set) => {
                self.set(set.iter().map(|number| Value::Number(number)), visitor)
            }
            Value::Blobs(set) => self.set(set.iter().map(|blob| Value::Bytes(blob)), visitor),
        }
    }

    parsed! {
        deserialize_i8 visit_i8, deserialize_u8 visit_u8,
        deserialize_i16 visit_i16, deserialize_u16 visit_u16,
        deserialize_i32 visit_i32, deserialize_u32 visit_u32,
        deserialize_i64 visit_i64, deserialize_u64 visit_u64,
        deserialize_i128 visit_i128, deserialize_u128 visit_u128,
        deserialize_f64 visit_f64, deserialize_bool visit_bool,
    }

    fn deserialize_f32<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        let (Value::Number(text) | Value::Name(text)) = self.value else {
            return self.deserialize_any(visitor);
        };
        let number = text
            .parse()
            .ok()
            .filter(|number: &f32| number.is_finite() || matches!(self.value, Value::Name(_)));
        visitor.visit_f32(number.ok_or_else(|| Error::custom(json::own_errors::UNFIT_NUMBER))?)
    }

    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Value::Number(digits) => visitor.visit_str(digits),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_string<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Value::Bytes(bytes) => {
                SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor)
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'a>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.value {
            // `Number` uses this name to ask for the number's exact digits.
            Value::Number(digits) if name == crate::json::RAW_VALUE => visitor.visit_str(digits),
            _ => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_struct<V: Visitor<'a>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.value {
            // The first field may be an enum's tag, so it is given first. Serde would buffer
            // content that comes before the tag, without knowing its type.
            Value::Map(map) => self.map(map, fields.first().copied(), visitor),
            Value::Texts(_) | Value::Numbers(_) | Value::Blobs(_) => {
                Err(Error::custom(json::own_errors::SET_AS_STRUCT))
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.value {
            Value::Name(name) | Value::Text(name) => visitor.visit_enum(name.into_deserializer()),
            _ => visitor.visit_enum(self),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        self.skipped.borrow_mut().extend(self.member);
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! {
        <V: Visitor<'a>>
        char bytes byte_buf unit unit_struct tuple_struct map identifier
    }
}

impl<'a> IntoDeserializer<'a, Error> for Reader<'a, '_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'a> EnumAccess<'a> for Reader<'a, '_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'a>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        let only = match self.value {
            Value::Map(map) if map.len() == 1 => map.iter().next(),
            _ => None,
        };
        let (name, value) = only.ok_or_else(|| Error::custom(json::own_errors::NO_VARIANT))?;
        let variant = seed.deserialize(self.at(Value::Name(name)))?;
        Ok((variant, self.at(value.into())))
    }
}

impl<'a> VariantAccess<'a> for Reader<'a, '_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'a>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'a>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_any(visitor)
    }

    fn struct_variant<V: Visitor<'a>>(
        self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_any(visitor)
    }
}
