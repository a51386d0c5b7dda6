//! Converts between an item and the handler's type, and asks serde for the fields of that type.

use aws_sdk_dynamodb::types::AttributeValue;
use serde::de::value::Error as ProbeError;
use serde::de::{DeserializeOwned, Deserializer, Error as _, Visitor};
use serde::{Serialize, forward_to_deserialize_any};

use super::compare::is_empty_set;
use super::error::Unreadable;
use crate::transaction::convert::{to_item, unwrap_json};
use crate::transaction::decode::decode;
use crate::transaction::item::Item;

/// The two conversions for a type. They are function pointers, because no trait can be implemented
/// both for all of serde's types and for the SDK's map.
pub(super) struct Codec<T> {
    encode: fn(&T) -> serde_dynamo::Result<Item>,
    decode: fn(Item) -> Result<T, Unreadable>,
}

impl<T: Serialize + DeserializeOwned> Codec<T> {
    pub(super) fn for_serde() -> Self {
        Self {
            encode: |item| to_item(item),
            decode: |item| decode(serde_dynamo::Item::from(item).inner()).map_err(Unreadable),
        }
    }
}

impl Codec<Item> {
    pub(super) fn for_map() -> Self {
        Self {
            encode: |item| {
                let mut item = item.clone();
                item.values_mut().try_for_each(unwrap_json)?;
                Ok(item)
            },
            decode: Ok,
        }
    }
}

impl<T> Codec<T> {
    /// Returns the item as it is stored, which leaves out its empty sets.
    pub(super) fn encode(self, item: &T) -> serde_dynamo::Result<Item> {
        let mut item = (self.encode)(item)?;
        remove_empty_sets(&mut item);
        Ok(item)
    }

    pub(super) fn decode(self, item: Item) -> Result<T, Unreadable> {
        (self.decode)(item)
    }
}

impl<T> Clone for Codec<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Codec<T> {}

fn remove_empty_sets(members: &mut Item) {
    fn within(value: &mut AttributeValue) {
        match value {
            AttributeValue::M(members) => remove_empty_sets(members),
            AttributeValue::L(elements) => elements.iter_mut().for_each(within),
            _ => {}
        }
    }
    members.retain(|_, value| !is_empty_set(value));
    members.values_mut().for_each(within);
}

/// Returns the names under which `T` reads its fields, with their aliases. Returns `None` unless
/// `T` is read as a struct, which a struct with `flatten` is not.
pub(super) fn field_names<T: DeserializeOwned>() -> Option<&'static [&'static str]> {
    let mut fields = None;
    // The probe has no value to give, so this always fails.
    let _ = T::deserialize(Probe(&mut fields));
    fields
}

/// A deserializer that only notes the fields that it is asked for.
struct Probe<'a>(&'a mut Option<&'static [&'static str]>);

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = ProbeError;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, ProbeError> {
        Err(ProbeError::custom("a probe has no value"))
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, ProbeError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ProbeError> {
        *self.0 = Some(fields);
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
