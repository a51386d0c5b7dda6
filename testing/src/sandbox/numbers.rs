//! Detects numbers that are rounded when a test reads them as floats, so that the kit can report a
//! gap.

use aws_sdk_dynamodb::types::AttributeValue;

/// Returns whether a value holds a number that fits no integer of 64 bits, and that a float rounds.
pub(super) fn may_be_rounded(value: &AttributeValue) -> bool {
    match value {
        AttributeValue::N(number) => is_too_long(number),
        AttributeValue::Ns(numbers) => numbers.iter().any(|number| is_too_long(number)),
        AttributeValue::L(values) => values.iter().any(may_be_rounded),
        AttributeValue::M(members) => members.values().any(may_be_rounded),
        _ => false,
    }
}

fn is_too_long(number: &str) -> bool {
    let is_exact = |float: f64| digits(&format!("{float:e}")) == digits(number);
    number.parse::<i64>().is_err()
        && number.parse::<u64>().is_err()
        && !number.parse().is_ok_and(is_exact)
}

/// Returns the significant digits.
fn digits(number: &str) -> String {
    let coefficient = number.split(['e', 'E']).next().unwrap_or_default();
    coefficient
        .replace(['-', '.'], "")
        .trim_matches('0')
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_digits_that_get_lost_count() {
        for number in [
            "-9007199254740993",
            "18446744073709551615",
            "0.30000000000000004",
            "1E+21",
            "0.0",
        ] {
            assert!(!is_too_long(number), "{number}");
        }
        for number in ["1000000000000000001000", "-0.100000000000000001"] {
            assert!(is_too_long(number), "{number}");
        }
    }
}
