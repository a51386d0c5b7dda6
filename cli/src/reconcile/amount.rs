//! Reads the amount in a cell of the export.

/// The characters with which programs write a minus sign.
const DASHES: [char; 3] = ['-', '\u{2212}', '\u{2013}'];

/// How the text of an amount becomes the integer that a message or a result has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// `9.50` and `950` are 950, and `9.5` is 95.
    Digits,
    /// `9.50` and `9.5` are 950, and `9` is 900. A spreadsheet removes the zeros at the end.
    Hundredths,
}

/// Returns `None` if the cell has no digits, or too many.
pub(super) fn parse(cell: &[u8], unit: Unit) -> Option<u64> {
    let digits = cell.iter().filter(|byte| byte.is_ascii_digit());
    let digits: u64 = String::from_iter(digits.map(|&digit| char::from(digit)))
        .parse()
        .ok()?;
    match (unit, decimals(cell)) {
        (Unit::Digits, _) | (Unit::Hundredths, 2) => Some(digits),
        (Unit::Hundredths, 1) => digits.checked_mul(10),
        (Unit::Hundredths, _) => digits.checked_mul(100),
    }
}

/// Returns whether the amount ends with one or two decimals. Three digits may be a group of thousands.
pub(super) fn has_decimals(cell: &[u8]) -> bool {
    matches!(decimals(cell), 1 | 2)
}

/// Counts the amount's last digits, if a point or a comma is before them.
fn decimals(cell: &[u8]) -> usize {
    let from_last_digit = cell.iter().rev().skip_while(|byte| !byte.is_ascii_digit());
    let mut others = from_last_digit.enumerate();
    match others.find(|(_, byte)| !byte.is_ascii_digit()) {
        Some((digits, b'.' | b',')) => digits,
        _ => 0,
    }
}

/// Returns whether a cell is zero, which the accounting format of a spreadsheet writes as `$-`.
pub(super) fn is_zero(cell: &[u8]) -> bool {
    let text = String::from_utf8_lossy(cell);
    let is_dash = text.contains(DASHES) && !text.contains(char::is_alphanumeric);
    is_dash || parse(cell, Unit::Digits) == Some(0)
}

/// Returns whether a cell is written like `9.00E+00`, whose digits are not the amount.
pub(super) fn has_exponent(cell: &[u8]) -> bool {
    cell.windows(3)
        .any(|bytes| matches!(bytes, [b'0'..=b'9', b'E' | b'e', b'0'..=b'9' | b'+' | b'-']))
}

pub(super) fn is_negative(cell: &[u8]) -> bool {
    let text = String::from_utf8_lossy(cell);
    text.contains(DASHES) || text.contains(['(', ')'])
}
