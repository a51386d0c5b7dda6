//! Stores a decimal type, such as `Decimal` or `BigDecimal`, as a DynamoDB number.
//!
//! Those types serialize as strings, and DynamoDB compares strings character by character. So after
//! you have stored a balance of `"9.00"`, the condition `balance >= :amount` holds for `"10.00"`.
//! Mark such a field with this module, and wrap such a value in [`Number`]:
//!
//! ```
//! use bigdecimal::BigDecimal;
//! use lambda_idempotency::{Number, Transaction, Update};
//!
//! #[derive(serde::Deserialize, serde::Serialize)]
//! struct Payment {
//!     id: String,
//!     #[serde(with = "lambda_idempotency::number")]
//!     amount: BigDecimal,
//! }
//!
//! let payment: Payment = serde_json::from_str(r#"{ "id": "p-1", "amount": 10.05 }"#)?;
//! let withdraw = Update::of("accounts")
//!     .key("id", "a-1")
//!     .set("balance = balance - :amount")
//!     .when("balance >= :amount")
//!     .value(":amount", Number(&payment.amount));
//! let writes = Transaction::new().put("payments", &payment).write(withdraw);
//! # assert_eq!(writes.items::<serde_json::Value>("payments")?[0]["amount"], 10.05);
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```
//!
//! This works for any type whose `Display` writes a number and whose `FromStr` parses one. The
//! field is a number in JSON, too, and can be read from a JSON number or from a string. No digit is
//! lost in a transaction, a message, the result of a step, or an item of a DynamoDB stream.
//!
//! **Pass your struct itself to `put`, and not through `json!`.** That macro creates a
//! `serde_json::Value`, which rounds a long number without an error.
//!
//! # Edge cases
//!
//! - Some readers turn a number into an `f64` before this module sees it: `serde_json::Value`,
//!   `serde_dynamo`, and serde itself inside `#[serde(flatten)]` or an enum with `tag` or
//!   `untagged`. Up to 15 significant digits survive that. A longer number is an error if the `f64`
//!   still shows that it was longer, and is rounded otherwise.
//! - `serde_dynamo` writes the field as a map. In a request that you send yourself, use
//!   `AttributeValue::N(amount.to_string())`.

use std::fmt::{self, Display};
use std::str::FromStr;

use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};
use serde_json::value::RawValue;

use crate::json::{self, NUMBER, RAW_VALUE, own_errors};

/// Stores a decimal type, such as `Decimal` or `BigDecimal`, as a DynamoDB number instead of a
/// string.
///
/// Use it for the values of an [`Update`](crate::Update), and inside an `Option` or a `Vec`. The
/// module [`number`](crate::number) does the same for a plain field, and explains why it matters.
///
/// ```
/// # use bigdecimal::BigDecimal;
/// use lambda_idempotency::{Number, Update};
///
/// let amount: BigDecimal = "10.05".parse()?;
/// let deposit = Update::of("accounts")
///     .key("id", "a-1")
///     .add("balance :amount")
///     .value(":amount", Number(amount));
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Number<T>(pub T);

impl<T: Display> Serialize for Number<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serialize(&self.0, serializer)
    }
}

impl<'de, T: FromStr> Deserialize<'de> for Number<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserialize(deserializer).map(Self)
    }
}

/// Writes a value as a number. Serde calls this for a field that is marked with this module.
///
/// # Errors
///
/// If the value's `Display` writes something other than a number, such as `$9.00` or `NaN`.
pub fn serialize<S: Serializer>(value: &impl Display, serializer: S) -> Result<S::Ok, S::Error> {
    let is_number =
        |json: &str| json.starts_with(|first: char| first == '-' || first.is_ascii_digit());
    match RawValue::from_string(value.to_string()) {
        Ok(number) if is_number(number.get()) => number.serialize(serializer),
        _ => Err(ser::Error::custom(
            "it has a `Number` whose `Display` does not write a plain number, such as `-12.50`",
        )),
    }
}

/// Reads a value from a number or a string. Serde calls this for a field that is marked with this
/// module.
///
/// # Errors
///
/// If the value is neither, or if the type's `FromStr` rejects it.
pub fn deserialize<'de, T: FromStr, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    // For a newtype of this name, `serde_json` passes the number's text instead of an `f64`.
    let text = deserializer.deserialize_newtype_struct(RAW_VALUE, Digits)?;
    // Some types can't read an exponent, as in `1e3`.
    let number = text.parse().or_else(|_| json::decimal(&text).parse());
    number.map_err(|_| de::Error::custom(own_errors::UNFIT_NUMBER))
}

/// Reads the text of a number, in whichever form a deserializer offers it.
struct Digits;

impl<'de> Visitor<'de> for Digits {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number, or a string with a number")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut wrapper: A) -> Result<String, A::Error> {
        match wrapper.next_key::<String>()?.as_deref() {
            Some(RAW_VALUE | NUMBER) => {
                let json: String = wrapper.next_value()?;
                Ok(serde_json::from_str(&json).unwrap_or(json))
            }
            _ => Err(de::Error::invalid_type(de::Unexpected::Map, &self)),
        }
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<String, D::Error> {
        inner.deserialize_any(self)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<String, E> {
        Ok(text.to_owned())
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<String, E> {
        let text = number.to_string();
        let digits = text.replace(['-', '.'], "").trim_matches('0').len();
        if digits > f64::DIGITS as usize {
            return Err(E::custom(own_errors::MAYBE_ROUNDED));
        }
        Ok(text)
    }
}
