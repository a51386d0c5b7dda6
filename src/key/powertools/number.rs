//! Floating-point numbers as the languages of Powertools write them.

/// A finite float in the fewest decimal digits that parse back to the same float. Its value is
/// 0.`digits` × 10^`point`.
struct Shortest {
    digits: String,
    point: i32,
}

/// How Python or JavaScript writes a float.
pub(super) struct Notation {
    /// The lowest and the highest `Shortest::point` at which a number is written without an
    /// exponent.
    pub(super) plain: (i32, i32),
    /// The text that follows a whole number, such as `.0` in Python.
    pub(super) no_fraction: &'static str,
    /// The number of digits to which an exponent is padded with zeros.
    pub(super) exponent_digits: usize,
}

impl Notation {
    /// Appends a number to `text` as this language writes it, with or without an exponent. The
    /// number must be finite and not negative, so the caller writes the sign.
    pub(super) fn write(&self, number: f64, text: &mut String) {
        let Shortest { digits, point } = shortest(number);
        let (first, last) = self.plain;
        if (first..=last).contains(&point) {
            let zeros = |many: i32| "0".repeat(usize::try_from(many).unwrap_or(0));
            let whole = usize::try_from(point).unwrap_or(0).min(digits.len());
            let (whole, fraction) = digits.split_at_checked(whole).unwrap_or((&digits, ""));
            match whole {
                "" => *text += "0",
                _ => *text += whole,
            }
            *text += &zeros(point - i32::try_from(digits.len()).unwrap_or(i32::MAX));
            match fraction {
                "" => *text += self.no_fraction,
                _ => *text += &format!(".{}{fraction}", zeros(-point)),
            }
            return;
        }
        let (first, rest) = digits.split_at_checked(1).unwrap_or((&digits, ""));
        let dot = if rest.is_empty() { "" } else { "." };
        let exponent = point - 1;
        let sign = if exponent < 0 { '-' } else { '+' };
        let exponent = exponent.unsigned_abs();
        let width = self.exponent_digits;
        *text += &format!("{first}{dot}{rest}e{sign}{exponent:0width$}");
    }
}

fn shortest(number: f64) -> Shortest {
    let shortest = format!("{number:e}");
    let digits = shortest
        .split('e')
        .next()
        .map_or(0, |coefficient| coefficient.replace('.', "").len());
    // Of two strings that are equally short and equally close, Rust takes the greater one. Python
    // and JavaScript take the even one, as Rust does where the number of digits is given.
    let even = format!("{number:.*e}", digits.saturating_sub(1));
    let is_same = even.parse() == Ok(number);
    let written = if is_same { even } else { shortest };
    let (coefficient, exponent) = written.split_once('e').unwrap_or((&written, "0"));
    Shortest {
        digits: coefficient.replace('.', ""),
        // Zero has no exponent: it is the digit 0 before the point.
        point: exponent.parse::<i32>().unwrap_or(0) + 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_texts_that_are_equally_close_the_even_one_is_written() {
        for (number, digits) in [
            ("637637799964508.25", "6376377999645082"),
            ("637637799964508.75", "6376377999645088"),
            ("5e-324", "5"),
            ("9007199254740993", "9007199254740992"),
        ] {
            assert_eq!(shortest(number.parse().unwrap()).digits, digits);
        }
    }
}
