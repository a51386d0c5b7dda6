//! The Rust field that keeps each kind of stored value, in the words of an error.
//!
//! A handler may write back what it has read. So an error advises only a field that also writes the
//! value with its type and digits. `docs/types.md` has the same advice as a table.

use std::fmt;

use aws_sdk_dynamodb::types::AttributeValue;

use crate::json;

/// A kind of stored value that a handler's type can't hold. `Display` writes a sentence that says
/// which field can.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FieldAdvice {
    String,
    Number,
    Binary,
    StringSet,
    NumberSet,
    /// A number set that fits no primitive type. `serde_dynamo::number_set` does not take a `Number`.
    LongNumberSet,
    BinarySet,
    List,
    Map,
    Other,
}

impl FieldAdvice {
    pub(crate) fn for_value(stored: &AttributeValue) -> Self {
        match stored {
            AttributeValue::S(_) => Self::String,
            AttributeValue::N(_) => Self::Number,
            AttributeValue::B(_) => Self::Binary,
            AttributeValue::Ss(_) => Self::StringSet,
            AttributeValue::Ns(numbers) if fit_one_primitive(numbers) => Self::NumberSet,
            AttributeValue::Ns(_) => Self::LongNumberSet,
            AttributeValue::Bs(_) => Self::BinarySet,
            AttributeValue::L(_) => Self::List,
            AttributeValue::M(_) => Self::Map,
            _ => Self::Other,
        }
    }
}

fn fit_one_primitive(numbers: &[String]) -> bool {
    let all = |fits: fn(&str) -> bool| numbers.iter().all(|number| fits(number));
    all(|number| number.parse::<i64>().is_ok())
        || all(|number| number.parse::<u64>().is_ok())
        || all(|number| json::exact_float(number).is_some())
}

impl fmt::Display for FieldAdvice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::String => {
                "Read a stored string as a `String`, because a time or an enum may spell it in \
                 another way"
            }
            Self::Number => "Read a stored number as a `Number<BigDecimal>` or a `Number<i128>`",
            Self::Binary => "Read binary data as a `serde_bytes::ByteBuf`",
            Self::StringSet => {
                "Read a string set as a `BTreeSet<String>` that is marked with \
                 `#[serde(with = \"serde_dynamo::string_set\")]`"
            }
            Self::NumberSet => {
                "Read a number set as a `Vec` of integers or floats that is marked with \
                 `#[serde(with = \"serde_dynamo::number_set\")]`"
            }
            Self::LongNumberSet => {
                "No field keeps a set of long numbers, so take the item as the SDK's map, with \
                 `Snapshot::read_map` or a stream record's `new_image`"
            }
            Self::BinarySet => {
                "Read a binary set as a `Vec<serde_bytes::ByteBuf>` that is marked with \
                 `#[serde(with = \"serde_dynamo::binary_set\")]`"
            }
            Self::List => "Read a stored list as a plain `Vec`, which keeps all of its elements",
            Self::Map => {
                "Read a stored map as a struct that writes each of its members, or collect the \
                 unknown members with `#[serde(flatten)]`"
            }
            Self::Other => "Give the field a type that writes the value as it is stored",
        })
    }
}
