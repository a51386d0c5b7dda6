//! JSON decoding that rejects an array in place of a struct.
//!
//! `serde` also fills a struct from an array, field by field in order. A message of another shape
//! would then decode without an error. For example, the pointer of the SQS extended client is an
//! array of two, which fits any struct of a string and a value. This module wraps `serde_json`'s
//! deserializer and everything that it hands out, and rejects an array where a type asks for a
//! struct.
//!
//! It does not see values that `serde` buffers before it decides: the inside of
//! `#[serde(flatten)]`, and enums that are untagged or internally tagged. There an array still
//! fills a struct.

use std::cell::RefCell;
use std::fmt;

use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, MapAccess,
    SeqAccess, Unexpected, VariantAccess, Visitor,
};

use super::Raw;

/// Decodes like [`serde_json::from_str`], except that no array fills a struct, and a byte order
/// mark is skipped.
pub(crate) fn from_str<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, serde_json::Error> {
    decode(text, ())
}

/// Decodes like [`from_str`], and also returns the values that `T` has skipped, such as those of
/// unknown members. Each is a slice of `text`.
pub(crate) fn from_str_with_skipped<'a, T: Deserialize<'a>>(
    text: &'a str,
) -> Result<(T, Vec<&'a str>), serde_json::Error> {
    let skipped = RefCell::default();
    let value = decode(text, &skipped)?;
    Ok((value, skipped.into_inner()))
}

fn decode<'a, T: Deserialize<'a>>(
    text: &'a str,
    notes: impl Notes<'a>,
) -> Result<T, serde_json::Error> {
    let mut json = serde_json::Deserializer::from_str(super::without_bom(text));
    let value = T::deserialize(Strict(&mut json, notes))?;
    json.end()?;
    Ok(value)
}

/// Wraps a deserializer, a seed, or serde's access to a sequence, map or enum, so that no array can
/// fill a struct at any depth. The second field collects `Notes`.
pub(super) struct Strict<T, N>(pub(super) T, pub(super) N);

/// Collects facts about the target type during decoding, for a fingerprint or for the
/// description of an error. `()` collects nothing.
pub(super) trait Notes<'de>: Copy {
    /// Notes the names of a struct's fields, or of an enum's variants.
    fn note_names(self, _names: &'static [&'static str]) {}

    /// Notes that the decoding of a member or an element has ended, with an error or without.
    fn note_value<T>(self, _has_failed: bool) {}

    /// Moves past a value that the type does not read.
    fn skip<D: Deserializer<'de>>(self, value: D) -> Result<(), D::Error> {
        IgnoredAny::deserialize(value).map(drop)
    }
}

impl Notes<'_> for () {}

/// Collects the skipped values.
impl<'de> Notes<'de> for &RefCell<Vec<&'de str>> {
    fn skip<D: Deserializer<'de>>(self, value: D) -> Result<(), D::Error> {
        let skipped = Raw::deserialize(value)?;
        self.borrow_mut().push(skipped.get());
        Ok(())
    }
}

/// Wraps a visitor, and passes it nested values wrapped in [`Strict`]. An array is an error unless
/// `TAKES_ARRAYS` is set.
struct Watched<V, N, const TAKES_ARRAYS: bool>(V, N);

/// Defines the deserializer methods for scalars. A scalar can't contain a struct, so these methods
/// pass their visitor on without wrapping it.
macro_rules! scalars {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
            self.0.$method(visitor)
        }
    )*};
}

macro_rules! containers {
    ($($method:ident($($name:ident: $type:ty),*) $takes_arrays:literal $(, $names:ident)?;)*) => {$(
        fn $method<V: Visitor<'de>>(
            self, $($name: $type,)* visitor: V,
        ) -> Result<V::Value, D::Error> {
            $(self.1.note_names($names);)?
            self.0.$method($($name,)* Watched::<V, N, $takes_arrays>(visitor, self.1))
        }
    )*};
}

impl<'de, D: Deserializer<'de>, N: Notes<'de>> Deserializer<'de> for Strict<D, N> {
    type Error = D::Error;

    scalars! {
        deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_i128 deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
        deserialize_u128 deserialize_f32 deserialize_f64 deserialize_char deserialize_str
        deserialize_string deserialize_unit deserialize_identifier
    }

    containers! {
        deserialize_any() true;
        deserialize_bytes() true;
        deserialize_byte_buf() true;
        deserialize_option() true;
        deserialize_unit_struct(name: &'static str) true;
        deserialize_newtype_struct(name: &'static str) true;
        deserialize_seq() true;
        deserialize_tuple(len: usize) true;
        deserialize_tuple_struct(name: &'static str, len: usize) true;
        deserialize_enum(name: &'static str, variants: &'static [&'static str]) true, variants;
        deserialize_map() false;
        deserialize_struct(name: &'static str, fields: &'static [&'static str]) false, fields;
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.1.skip(self.0)?;
        visitor.visit_unit()
    }

    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }
}

macro_rules! values {
    ($($method:ident($type:ty))*) => {$(
        fn $method<E: Error>(self, value: $type) -> Result<V::Value, E> {
            self.0.$method(value)
        }
    )*};
}

impl<'de, V: Visitor<'de>, N: Notes<'de>, const TAKES_ARRAYS: bool> Visitor<'de>
    for Watched<V, N, TAKES_ARRAYS>
{
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    values! {
        visit_bool(bool) visit_i8(i8) visit_i16(i16) visit_i32(i32) visit_i64(i64) visit_i128(i128)
        visit_u8(u8) visit_u16(u16) visit_u32(u32) visit_u64(u64) visit_u128(u128) visit_f32(f32)
        visit_f64(f64) visit_char(char) visit_str(&str) visit_borrowed_str(&'de str)
        visit_string(String) visit_bytes(&[u8]) visit_borrowed_bytes(&'de [u8])
        visit_byte_buf(Vec<u8>)
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_none()
    }

    fn visit_unit<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_unit()
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        self.0.visit_some(Strict(deserializer, self.1))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(
        self,
        deserializer: D,
    ) -> Result<V::Value, D::Error> {
        self.0.visit_newtype_struct(Strict(deserializer, self.1))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, elements: A) -> Result<V::Value, A::Error> {
        if TAKES_ARRAYS {
            self.0.visit_seq(Strict(elements, self.1))
        } else {
            Err(A::Error::invalid_type(
                Unexpected::Other(super::AN_ARRAY),
                &self,
            ))
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<V::Value, A::Error> {
        self.0.visit_map(Strict(members, self.1))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<V::Value, A::Error> {
        self.0.visit_enum(Strict(data, self.1))
    }
}

impl<'de, S: DeserializeSeed<'de>, N: Notes<'de>> DeserializeSeed<'de> for Strict<S, N> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        let value = self.0.deserialize(Strict(deserializer, self.1));
        self.1.note_value::<S::Value>(value.is_err());
        value
    }
}

impl<'de, A: SeqAccess<'de>, N: Notes<'de>> SeqAccess<'de> for Strict<A, N> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(Strict(seed, self.1))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

/// Wraps only the values of an object. Its member names are strings, which can't contain a struct.
impl<'de, A: MapAccess<'de>, N: Notes<'de>> MapAccess<'de> for Strict<A, N> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.0.next_key_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.0.next_value_seed(Strict(seed, self.1))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, A: EnumAccess<'de>, N: Notes<'de>> EnumAccess<'de> for Strict<A, N> {
    type Error = A::Error;
    type Variant = Strict<A::Variant, N>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), A::Error> {
        let (name, variant) = self.0.variant_seed(seed)?;
        Ok((name, Strict(variant, self.1)))
    }
}

impl<'de, A: VariantAccess<'de>, N: Notes<'de>> VariantAccess<'de> for Strict<A, N> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(Strict(seed, self.1))
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, A::Error> {
        self.0
            .tuple_variant(len, Watched::<V, N, true>(visitor, self.1))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.1.note_names(fields);
        self.0
            .struct_variant(fields, Watched::<V, N, false>(visitor, self.1))
    }
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;
    use std::collections::{BTreeMap, HashMap};
    use std::fmt::Debug;
    use std::time::Duration;

    use serde::Deserialize;
    use serde_json::Value;
    use serde_json::value::RawValue;

    use super::*;

    #[derive(Debug, Deserialize, PartialEq)]
    struct Order {
        id: String,
        details: Value,
    }

    #[derive(Debug, Deserialize, PartialEq)]
    #[serde(transparent)]
    struct Wrapped(Order);

    #[derive(Debug, Deserialize, PartialEq)]
    struct Pair(u8, Order);

    #[derive(Debug, Deserialize, PartialEq)]
    enum Outside {
        Unit,
        Newtype(Order),
        Tuple(u8, Order),
        Struct { id: String, details: Value },
    }

    #[derive(Debug, Deserialize, PartialEq)]
    #[serde(tag = "kind")]
    enum Inside {
        Order { id: u8 },
    }

    #[derive(Debug, Deserialize, PartialEq)]
    #[serde(tag = "kind", content = "value")]
    enum Adjacent {
        Order(Order),
        Many(Vec<u8>),
    }

    #[derive(Debug, Deserialize, PartialEq)]
    #[serde(untagged)]
    enum Untagged {
        Number(i64),
        Order(Order),
    }

    #[derive(Debug, Deserialize, PartialEq)]
    struct Flat {
        id: u8,
        #[serde(flatten)]
        rest: BTreeMap<String, Value>,
    }

    #[derive(Debug, Deserialize, PartialEq)]
    struct Mixed<'a> {
        #[serde(borrow)]
        text: &'a str,
        #[serde(borrow)]
        maybe: Cow<'a, str>,
        large: u128,
        small: i128,
        float: f64,
        letter: char,
        flag: bool,
        none: Option<Order>,
        unit: (),
        #[serde(default)]
        many: HashMap<u8, Vec<(u8, String)>>,
    }

    #[track_caller]
    fn rejects<T: for<'de> Deserialize<'de> + Debug>(text: &str) {
        // `serde_json` alone accepts it.
        serde_json::from_str::<T>(text).unwrap();
        let error = from_str::<T>(text).unwrap_err().to_string();
        assert!(error.contains("invalid type: a JSON array"), "{error}");
    }

    #[track_caller]
    fn takes<'a, T: Deserialize<'a> + Debug + PartialEq>(text: &'a str) {
        let ours: T = from_str(text).unwrap();
        assert_eq!(ours, serde_json::from_str(text).unwrap(), "{text}");
    }

    #[test]
    fn an_array_never_fills_a_struct_wherever_it_is() {
        let array = r#"["a",{}]"#;
        rejects::<Order>(array);
        rejects::<Wrapped>(array);
        rejects::<Box<Order>>(array);
        rejects::<Option<Order>>(array);
        rejects::<Vec<Order>>(&format!("[{array}]"));
        rejects::<(u8, Order)>(&format!("[1,{array}]"));
        rejects::<[Order; 1]>(&format!("[{array}]"));
        rejects::<Pair>(&format!("[1,{array}]"));
        rejects::<HashMap<String, Order>>(&format!("{{\"a\":{array}}}"));
        rejects::<Outside>(&format!("{{\"Newtype\":{array}}}"));
        rejects::<Outside>(&format!("{{\"Tuple\":[1,{array}]}}"));
        rejects::<Outside>(&format!("{{\"Struct\":{array}}}"));
        rejects::<Adjacent>(&format!("[\"Order\",{array}]"));
        rejects::<Adjacent>(&format!("{{\"kind\":\"Order\",\"value\":{array}}}"));
        rejects::<Duration>("[1,0]");
    }

    #[test]
    fn arrays_and_objects_are_still_read_as_arrays_and_objects() {
        let order = r#"{"id":"a\n","details":[1,{"b":[2.5]}]}"#;
        takes::<Order>(order);
        takes::<Wrapped>(order);
        takes::<Option<Order>>("null");
        takes::<Vec<Order>>(&format!("[{order},{order}]"));
        takes::<Pair>(&format!("[1,{order}]"));
        takes::<Outside>("\"Unit\"");
        takes::<Outside>(&format!("{{\"Newtype\":{order}}}"));
        takes::<Outside>(&format!("{{\"Tuple\":[1,{order}]}}"));
        takes::<Outside>(&format!("{{\"Struct\":{order}}}"));
        takes::<Inside>(r#"{"id":1,"kind":"Order"}"#);
        takes::<Adjacent>(&format!("{{\"value\":{order},\"kind\":\"Order\"}}"));
        takes::<Adjacent>(r#"{"kind":"Many","value":[1,2]}"#);
        takes::<Untagged>("-5");
        takes::<Untagged>(order);
        takes::<Flat>(r#"{"a":[1],"id":7,"b":{"c":null}}"#);
        takes::<Mixed<'_>>(
            r#"{"text":"borrowed","maybe":"\u0041","large":340282366920938463463374607431768211455,
                "small":-170141183460469231731687303715884105728,"float":1e-7,"letter":"ü",
                "flag":true,"none":null,"unit":null,"many":{"1":[[2,"x"]]}}"#,
        );
        takes::<Value>(&format!("[{order},null,1.5,-2,\"x\"]"));
        takes::<Duration>(r#"{"secs":1,"nanos":2}"#);
        assert!(from_str::<u8>("1 2").is_err());
    }

    #[test]
    fn the_values_that_a_type_skips_are_noted_at_any_depth() {
        let text = r#"[{"a": [1, 2], "id": "x", "details": {"read": 3}, "b": null}]"#;
        let (_, skipped) = from_str_with_skipped::<Vec<Order>>(text).unwrap();
        assert_eq!(skipped, ["[1, 2]", "null"]);
        let (_, skipped) =
            from_str_with_skipped::<Inside>(r#"{"kind":"Order","id":1,"a":2}"#).unwrap();
        assert!(skipped.is_empty());
    }

    #[test]
    fn raw_values_keep_every_byte() {
        let text = r#"{"a":[1.50, {"b" : 1e400}],"c":"x"}"#;
        let borrowed: BTreeMap<&str, &RawValue> = from_str(text).unwrap();
        assert_eq!(borrowed["a"].get(), r#"[1.50, {"b" : 1e400}]"#);
        assert_eq!(from_str::<Box<RawValue>>(text).unwrap().get(), text);
        assert_eq!(
            from_str::<Vec<Box<RawValue>>>("[1.0,[]]").unwrap()[0].get(),
            "1.0"
        );
    }

    #[test]
    fn values_that_serde_buffers_are_not_checked_as_documented() {
        #[derive(Debug, Deserialize)]
        #[serde(untagged)]
        #[expect(dead_code, reason = "only its decoding is looked at")]
        enum Buffered {
            Order(Order),
        }
        from_str::<Buffered>(r#"["a",{}]"#).unwrap();
    }
}
