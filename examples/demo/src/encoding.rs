//! The text of an event file: UTF-8, or UTF-16 as some editors and shells write it.

use anyhow::{Context as _, bail};

const SAVE: &str = "save the file as UTF-8";

/// Decodes UTF-8 and UTF-16, with or without a byte order mark. For anything else, the error names the
/// encoding or the first byte that can't be read.
pub(crate) fn decode(bytes: &[u8]) -> anyhow::Result<String> {
    match bytes {
        [] => bail!("the file is empty"),
        [0xef, 0xbb, 0xbf, text @ ..] => utf8(text, 3),
        // Before UTF-16, whose mark is the start of this one.
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] | [0, 0, 0, _, ..] | [_, 0, 0, 0, ..] => {
            bail!("the file is UTF-32: {SAVE}")
        }
        [0xff, 0xfe, text @ ..] => utf16(text, 2, u16::from_le_bytes, "little-endian"),
        [0xfe, 0xff, text @ ..] => utf16(text, 2, u16::from_be_bytes, "big-endian"),
        // JSON begins with an ASCII character, so a zero byte next to it is half of one.
        [_, 0, ..] => utf16(bytes, 0, u16::from_le_bytes, "little-endian"),
        [0, _, ..] => utf16(bytes, 0, u16::from_be_bytes, "big-endian"),
        text => utf8(text, 0),
    }
}

fn utf8(bytes: &[u8], skipped: usize) -> anyhow::Result<String> {
    let error = match std::str::from_utf8(bytes) {
        Ok(text) => return Ok(text.to_owned()),
        Err(error) => error,
    };
    let at = error.valid_up_to();
    let byte = bytes.get(at).copied().unwrap_or_default();
    let before = bytes.get(..at).unwrap_or_default();
    let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
    bail!(
        "byte {} of the file (0x{byte:02x}, in line {line}) is not UTF-8: {SAVE}",
        skipped + at + 1
    )
}

fn utf16(
    bytes: &[u8],
    skipped: usize,
    unit: fn([u8; 2]) -> u16,
    order: &str,
) -> anyhow::Result<String> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    if !rest.is_empty() {
        bail!("the file is {order} UTF-16 and ends within a character: {SAVE}");
    }
    let mut text = String::new();
    let mut at = skipped;
    for decoded in char::decode_utf16(pairs.iter().copied().map(unit)) {
        let decoded = decoded.ok().with_context(|| {
            format!(
                "byte {} of the file begins half of a surrogate pair of {order} UTF-16: {SAVE}",
                at + 1
            )
        })?;
        at += 2 * decoded.len_utf16();
        text.push(decoded);
    }
    Ok(text)
}
