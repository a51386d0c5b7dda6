//! Serialization that rejects NaN and infinity, which `serde_json` writes as `null` without an
//! error.

use serde::ser::{self, Error as _, Serialize, Serializer};

/// Wraps a value or a serializer, and fails on NaN or infinity. The check happens during
/// serialization and not in a pass of its own, because some values can be serialized only once.
pub(crate) struct Finite<T>(pub(crate) T);

impl<T: Serialize> Serialize for Finite<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(Finite(serializer))
    }
}

type Name = &'static str;

macro_rules! scalars {
    ($($method:ident($($argument:ident: $type:ty),*) $(if $is_finite:expr)?;)*) => {$(
        fn $method(self $(, $argument: $type)*) -> Result<S::Ok, S::Error> {
            $(if !$is_finite {
                return Err(S::Error::custom("it has a number that is NaN or infinite"));
            })?
            self.0.$method($($argument),*)
        }
    )*};
}

/// Defines serializer methods whose last argument is a nested value, which they wrap in [`Finite`].
macro_rules! nested {
    ($receiver:ty => $ok:ty; $($method:ident($($argument:ident: $type:ty),*);)*) => {$(
        fn $method<T: Serialize + ?Sized>(self: $receiver, $($argument: $type,)* value: &T) -> Result<$ok, S::Error> {
            self.0.$method($($argument,)* &Finite(value))
        }
    )*};
}

macro_rules! openers {
    ($($method:ident($($argument:ident: $type:ty),*) -> $container:ident;)*) => {$(
        type $container = Finite<S::$container>;
        fn $method(self $(, $argument: $type)*) -> Result<Self::$container, S::Error> {
            self.0.$method($($argument),*).map(Finite)
        }
    )*};
}

macro_rules! containers {
    ($($container:ident { $($methods:tt)* })*) => {$(
        impl<S: ser::$container> ser::$container for Finite<S> {
            type Ok = S::Ok;
            type Error = S::Error;
            nested! { &mut Self => (); $($methods)* }
            scalars! { end(); }
        }
    )*};
}

containers! {
    SerializeSeq { serialize_element(); }
    SerializeTuple { serialize_element(); }
    SerializeTupleStruct { serialize_field(); }
    SerializeTupleVariant { serialize_field(); }
    SerializeMap { serialize_key(); serialize_value(); }
    SerializeStruct { serialize_field(name: Name); }
    SerializeStructVariant { serialize_field(name: Name); }
}

impl<S: Serializer> Serializer for Finite<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    scalars! {
        serialize_f32(v: f32) if v.is_finite();
        serialize_f64(v: f64) if v.is_finite();
        serialize_i8(v: i8); serialize_i16(v: i16); serialize_i32(v: i32); serialize_i64(v: i64); serialize_i128(v: i128);
        serialize_u8(v: u8); serialize_u16(v: u16); serialize_u32(v: u32); serialize_u64(v: u64); serialize_u128(v: u128);
        serialize_bool(v: bool); serialize_char(v: char); serialize_str(v: &str); serialize_bytes(v: &[u8]);
        serialize_none(); serialize_unit(); serialize_unit_struct(name: Name);
        serialize_unit_variant(name: Name, index: u32, variant: Name);
    }
    nested! { Self => S::Ok;
        serialize_some();
        serialize_newtype_struct(name: Name);
        serialize_newtype_variant(name: Name, index: u32, variant: Name);
    }
    openers! {
        serialize_seq(len: Option<usize>) -> SerializeSeq;
        serialize_map(len: Option<usize>) -> SerializeMap;
        serialize_tuple(len: usize) -> SerializeTuple;
        serialize_tuple_struct(name: Name, len: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeTupleVariant;
        serialize_struct(name: Name, len: usize) -> SerializeStruct;
        serialize_struct_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeStructVariant;
    }
}
