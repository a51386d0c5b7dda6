//! Describes errors of `serde_json` without quoting the message.
//!
//! serde puts the offending value into its errors, and that value may be personal data. This module
//! keeps only the parts of an error that are known to be safe, such as the expected type.

/// The beginnings of serde's error messages that are safe to show. The rest of one may quote
/// the offending value, so only this beginning and the expected type are kept.
const KINDS: [&str; 14] = [
    "invalid type: a JSON array",
    "invalid type: string",
    "invalid type: integer",
    "invalid type: floating point",
    "invalid type: boolean",
    "invalid type: null",
    "invalid type: sequence",
    "invalid type: map",
    "invalid value: string",
    "invalid value: integer",
    "invalid value: floating point",
    "invalid value: character",
    "invalid length",
    "unknown variant",
];

/// The separators after which the error of a custom `deserialize_with` may quote its input. The
/// description is cut at the first of them.
const BEFORE_INPUT: [&str; 6] = [" at line ", " in ", ": ", "{", "[", "\""];

/// The errors that this crate's own decoding raises through serde. They quote no value, so
/// [`describe`] keeps them whole. It replaces any custom error that is not listed here.
pub(crate) mod own_errors {
    pub(crate) const MAYBE_ROUNDED: &str = "the number was read as an `f64`, which may have rounded \
        it. Move the field out of `flatten` and out of enums with `tag` or `untagged`. In the body \
        of a message, you can also send the number as a string";
    pub(crate) const UNFIT_NUMBER: &str =
        "the value is not a number that the field's type can hold";
    pub(crate) const SET_AS_STRUCT: &str = "a set has no order, so it can't be read as a struct";
    pub(crate) const NO_VARIANT: &str = "an enum needs a string, or a map with exactly one member";

    pub(super) const ALL: [&str; 4] = [MAYBE_ROUNDED, UNFIT_NUMBER, SET_AS_STRUCT, NO_VARIANT];
}

const OTHER: &str = "a value does not fit the type";

/// Describes a decoding error so that it is safe to log: what was expected, and at which line and
/// column. serde's own text quotes the offending value, which may be personal data.
pub(crate) fn describe(error: &serde_json::Error) -> String {
    let full = error.to_string();
    let place = format!(" at line {} column {}", error.line(), error.column());
    let message = full.trim_suffix(place.as_str());
    if own_errors::ALL.contains(&message) {
        return message.to_owned();
    }
    let description = if !error.is_data() {
        // Syntax and end-of-input errors name no values.
        message.to_owned()
    } else if message.starts_with("missing field `") || message.starts_with("duplicate field `") {
        // A `deserialize_with` may have appended its input.
        message.split_inclusive('`').take(2).collect()
    } else if message.starts_with("unknown field") {
        // Under `flatten`, serde lists no fields after the name. A name can therefore look like a
        // name and a list, and nothing of the rest is safe.
        "unknown field".to_owned()
    } else if let Some((found, expected)) = message.rsplit_once(", expected ")
        // serde lists no variants if there are none, so the words are then part of the unknown name.
        && !message.ends_with(", there are no variants")
    {
        let before = |text, sign| str::split(text, sign).next().unwrap_or_default();
        let expected = BEFORE_INPUT.into_iter().fold(expected, before);
        match KINDS.iter().find(|kind| found.starts_with(**kind)) {
            Some(kind) => format!("{kind}, expected {expected}"),
            None if found == "invalid type: unit value" => {
                format!("invalid type: null, expected {expected}")
            }
            None => OTHER.to_owned(),
        }
    } else {
        OTHER.to_owned()
    };
    if error.line() == 0 {
        description
    } else {
        description + &place
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_a_deserializer_has_appended_is_left_out() {
        for description in ["missing field `cvc`", "invalid type: null, expected u16"] {
            for input in [
                " at line 1 column 2 in 4111",
                " in 4111",
                ": 4111",
                "{\"card\":4111}",
            ] {
                let text = format!("{description}{input}");
                assert_eq!(describe(&serde::de::Error::custom(text)), description);
            }
        }
    }

    #[test]
    fn the_null_of_another_deserializer_is_named() {
        let error = serde::de::Error::custom("invalid type: unit value, expected a string");
        assert_eq!(describe(&error), "invalid type: null, expected a string");
    }

    #[test]
    fn a_description_names_the_place_and_never_the_value() {
        #[derive(Debug, serde::Deserialize)]
        #[expect(dead_code, reason = "only its decoding is looked at")]
        struct Card {
            number: u64,
        }
        let describe = |text| describe(&serde_json::from_str::<Card>(text).unwrap_err());
        let description = describe(r#"{"number":"4111, expected 1111"}"#);
        assert_eq!(
            description,
            "invalid type: string, expected u64 at line 1 column 31"
        );
        assert!(
            describe(r#"{"number":-4111}"#).starts_with("invalid value: integer, expected u64")
        );
        assert!(describe("{}").starts_with("missing field `number`"));
        assert!(describe("4111 1111").contains("line 1 column"));
        let custom: serde_json::Error = serde::de::Error::custom("4111 is no card");
        assert!(!super::describe(&custom).contains("4111"));
    }
}
