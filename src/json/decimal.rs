//! Decimal numbers without rounding.
//!
//! [`Exact`] splits a number's text into its sign, its significant digits and a power of ten.
//! Numbers are compared and written from that form, so `10`, `10.0` and `1e1` give the same text.
//! Stored keys and fingerprints depend on that text.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt::Write as _;

/// The most zeros that are added to a number's digits to write it without an exponent. Every value
/// of a 64-bit float and every number of DynamoDB fits. Without a limit, a few bytes of input such
/// as `1e999999999` would become gigabytes.
const MAX_ZEROS: u64 = 400;

/// Returns a number's exact value in plain decimal notation, however it is spelled: `10`, `10.0`
/// and `1e1` are `10`; `12.50` and `125e-1` are `12.5`.
///
/// A number that would need more than [`MAX_ZEROS`] zeros keeps an exponent: `1e401`. Text that is
/// not a number stays as it is, and so does a number whose exponent exceeds 64 bits.
pub(crate) fn decimal(text: &str) -> String {
    match Exact::parse(text) {
        Some(number) => number.plain(),
        None => text.to_owned(),
    }
}

/// Compares the exact values of two numbers; `None` if a string is not a number.
pub(crate) fn compare_numbers(one: &str, other: &str) -> Option<Ordering> {
    let one = Exact::parse(one)?;
    let other = Exact::parse(other)?;
    let magnitudes = one.magnitude().cmp(&other.magnitude());
    let is_below_zero = |number: &Exact<'_>| number.is_negative && number.magnitude().is_some();
    Some(match (is_below_zero(&one), is_below_zero(&other)) {
        (false, false) => magnitudes,
        (true, true) => magnitudes.reverse(),
        (one, other) => other.cmp(&one),
    })
}

/// Returns the exact sum of two numbers. Returns `None` if a string is not a number, or if the sum
/// needs more digits than 128 bits hold, which is at least 38.
pub(crate) fn sum(one: &str, other: &str) -> Option<String> {
    let one = Exact::parse(one)?;
    let other = Exact::parse(other)?;
    let scale = one.scale.min(other.scale);
    let sum = one.in_units(scale)?.checked_add(other.in_units(scale)?)?;
    Some(decimal(&format!("{sum}e{scale}")))
}

/// Appends a number to `form`, the canonical JSON from which a fingerprint is computed. Equal
/// values give the same text, such as `125e-1` for both `12.5` and `12.50`. The exponent keeps that
/// text from being much longer than the input.
pub(super) fn push_compact(text: &str, form: &mut String) {
    match Exact::parse(text) {
        Some(number) => number.push_compact(form),
        None => form.push_str(text),
    }
}

/// A decimal number of any length, kept without rounding as `digits` times ten to the power of
/// `scale`. The digits neither begin nor end with a zero; there are none if the value is zero.
pub(crate) struct Exact<'a> {
    is_negative: bool,
    digits: Cow<'a, str>,
    scale: i64,
}

impl<'a> Exact<'a> {
    /// Splits the text of a number into its sign, digits and power of ten. Returns `None` if the
    /// text is not a decimal number, or if that power does not fit into 64 bits.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let (is_negative, unsigned) = match text.strip_prefix('-') {
            Some(rest) => (true, rest),
            // JSON has no such sign, but anyone can write message attributes.
            None => (false, text.trim_prefix('+')),
        };
        let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => (mantissa, exponent.parse::<i64>().ok()?),
            None => (unsigned, 0),
        };
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = match fraction {
            "" => Cow::Borrowed(whole),
            _ => Cow::Owned([whole, fraction].concat()),
        };
        if all.is_empty() || !all.bytes().all(|digit| digit.is_ascii_digit()) {
            return None;
        }
        let trailing_zeros = all.len() - all.trim_end_matches('0').len();
        let scale = exponent
            .checked_sub(i64::try_from(fraction.len()).ok()?)?
            .checked_add(i64::try_from(trailing_zeros).ok()?)?;
        let digits = match all {
            Cow::Borrowed(all) => Cow::Borrowed(all.trim_matches('0')),
            Cow::Owned(all) => Cow::Owned(all.trim_matches('0').to_owned()),
        };
        Some(Self {
            is_negative,
            digits,
            scale,
        })
    }

    /// Returns the absolute value as a power `p` and the digits of `0.digits * 10^p`, or `None` for
    /// zero. These results sort in the same order as the absolute values.
    pub(crate) fn magnitude(&self) -> Option<(i128, &str)> {
        let place = i128::from(self.scale) + self.digits.len() as i128;
        (!self.digits.is_empty()).then_some((place, &self.digits))
    }

    /// Returns the number as a multiple of ten to the power of `scale`, if that is a whole number
    /// of 128 bits.
    fn in_units(&self, scale: i64) -> Option<i128> {
        if self.digits.is_empty() {
            return Some(0);
        }
        let zeros = u32::try_from(self.scale.checked_sub(scale)?).ok()?;
        let digits: i128 = self.digits.parse().ok()?;
        let units = digits.checked_mul(10_i128.checked_pow(zeros)?)?;
        Some(if self.is_negative { -units } else { units })
    }

    fn sign(&self) -> &'static str {
        if self.is_negative { "-" } else { "" }
    }

    /// Writes the number without an exponent, as in `12.5`, unless that would take more than
    /// `MAX_ZEROS` added zeros.
    fn plain(&self) -> String {
        let sign = self.sign();
        let digits = &*self.digits;
        if digits.is_empty() {
            return "0".to_owned();
        }
        let zeros = |many: u64| "0".repeat(usize::try_from(many.min(MAX_ZEROS)).unwrap_or(0));
        let places = self.scale.unsigned_abs();
        if self.scale >= 0 && places <= MAX_ZEROS {
            return format!("{sign}{digits}{}", zeros(places));
        }
        if self.scale < 0 {
            let length = digits.len() as u64;
            // The point is among the digits, or zeros stand between it and them.
            let before = length.checked_sub(places).filter(|before| *before > 0);
            let cut = before.and_then(|before| usize::try_from(before).ok());
            if let Some((whole, fraction)) = cut.and_then(|at| digits.split_at_checked(at)) {
                return format!("{sign}{whole}.{fraction}");
            }
            let missing = places.saturating_sub(length);
            if missing <= MAX_ZEROS {
                return format!("{sign}0.{}{digits}", zeros(missing));
            }
        }
        format!("{sign}{digits}e{}", self.scale)
    }

    fn push_compact(&self, form: &mut String) {
        if self.digits.is_empty() {
            form.push('0');
            return;
        }
        form.push_str(self.sign());
        form.push_str(&self.digits);
        if self.scale != 0 {
            // Writing to a `String` can't fail.
            let _ = write!(form, "e{}", self.scale);
        }
    }
}

/// Converts a number to an `f64` if no digit is lost, which means that the float's shortest text
/// has the same value as `number`.
pub(crate) fn exact_float(number: &str) -> Option<f64> {
    let float: f64 = number
        .parse()
        .ok()
        .filter(|float: &f64| float.is_finite())?;
    let exact = decimal(number);
    // A float can have two equally short texts. `Display` writes the greater one, while
    // `serde_json`, Python and JavaScript write the one with an even last digit. Accept both.
    let matches_json = || serde_json::to_string(&float).is_ok_and(|text| decimal(&text) == exact);
    (float.to_string() == exact || matches_json()).then_some(float)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_ordered_by_every_digit() {
        let rising = [
            "-1e3",
            "-9.5",
            "-0.1",
            "-0",
            "0.09",
            "0.1",
            "9",
            "10",
            "1790000000000000001",
            "1790000000000000002",
        ];
        for (at, one) in rising.iter().enumerate() {
            for (other_at, other) in rising.iter().enumerate() {
                assert_eq!(compare_numbers(one, other), Some(at.cmp(&other_at)));
            }
        }
    }

    #[test]
    fn numbers_become_plain_decimals_that_keep_every_digit() {
        let forty_zeros = format!("1{}", "0".repeat(40));
        let fifty_zeros = format!("1{}", "0".repeat(50));
        for (written, value) in [
            ("10", "10"),
            ("10.0", "10"),
            ("1e1", "10"),
            ("100E-1", "10"),
            ("+10", "10"),
            ("-0.0", "0"),
            ("0e5", "0"),
            ("0.10", "0.1"),
            ("12.5", "12.5"),
            ("125e-1", "12.5"),
            ("-2.50", "-2.5"),
            ("-0.05", "-0.05"),
            ("5e-2", "0.05"),
            ("100.01", "100.01"),
            (&forty_zeros, &forty_zeros),
            (&fifty_zeros, &fifty_zeros),
            ("1e50", &fifty_zeros),
            (
                "12345678901234567890123456789012345678",
                "12345678901234567890123456789012345678",
            ),
            (
                "12345678901234567890123456789012345679",
                "12345678901234567890123456789012345679",
            ),
        ] {
            assert_eq!(decimal(written), value, "{written}");
        }
        for not_a_number in [
            "",
            "-",
            "+",
            "1x",
            "1e",
            "1e99999999999999999999",
            ".",
            "NaN",
        ] {
            assert_eq!(decimal(not_a_number), not_a_number);
        }
    }

    #[test]
    fn a_sum_is_exact_or_absent() {
        let nines = "9".repeat(38);
        let power = format!("1{}", "0".repeat(38));
        for (one, other, expected) in [
            ("0.1", "0.2", Some("0.3")),
            ("1e3", "-0.25", Some("999.75")),
            ("-7", "7.0", Some("0")),
            ("0", "-12.5", Some("-12.5")),
            ("9007199254740992", "1", Some("9007199254740993")),
            (&nines, "1", Some(&power)),
            (&nines, &nines, None),
            ("1e40", "1e-40", None),
            ("1", "NaN", None),
        ] {
            assert_eq!(sum(one, other).as_deref(), expected, "{one} + {other}");
        }
    }

    #[test]
    fn a_number_that_needs_too_many_zeros_keeps_an_exponent() {
        assert_eq!(decimal("1e400"), format!("1{}", "0".repeat(400)));
        assert_eq!(decimal("10e400"), "1e401");
        assert_eq!(decimal("12e-402"), format!("0.{}12", "0".repeat(400)));
        assert_eq!(decimal("-12.0e-403"), "-12e-403");
        for far in ["1e999999999", "1e9223372036854775807", "1e-999999999"] {
            assert_eq!(decimal(far), far);
        }
        // Its own digits are kept, however many there are.
        let long = format!("1{}.{}1", "2".repeat(2_000), "0".repeat(2_000));
        assert_eq!(decimal(&long), long);
    }

    #[test]
    fn the_compact_form_has_one_text_per_value_and_stays_short() {
        let compact = |text: &str| {
            let mut form = String::new();
            push_compact(text, &mut form);
            form
        };
        for (written, form) in [
            ("12.50", "125e-1"),
            ("-1250e-2", "-125e-1"),
            ("100", "1e2"),
            ("1e999999999", "1e999999999"),
            ("-0.0", "0"),
            ("7", "7"),
        ] {
            assert_eq!(compact(written), form, "{written}");
        }
    }
}
