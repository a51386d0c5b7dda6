//! The canonical form of JSON, from which fingerprints are computed.
//!
//! Two bodies that differ only in white space, in the order of members, or in the spelling of
//! numbers and escapes get the same form. Stored fingerprints depend on it, so it must never
//! change.

use std::borrow::Cow;

use serde_json::value::RawValue;

use super::walk::{Start, Walk, visit};
use super::{RAW_VALUE, content, decimal};

/// Returns the value in its canonical form: members sorted by name, numbers as exact decimals, no
/// white space, one way to escape. Two JSON documents have the same form if and only if they mean
/// the same. Numbers whose exponent exceeds 64 bits are the exception: they count as they are
/// written.
///
/// Members with the same name are all kept, in their order.
pub(crate) fn canonical(text: &str) -> Result<String, serde_json::Error> {
    // Records hold the hash of the exact text if it is not valid as a `RawValue`. Only this name
    // makes valid JSON fail that check.
    if text.contains(RAW_VALUE) {
        serde_json::from_str::<&RawValue>(text)?;
    }
    canonical_without(text, Vec::new())
}

/// Returns the canonical form without these values, which are slices of `text`. A member is left out
/// with its name, and an element of an array counts as `null`. The outermost value always stays.
pub(crate) fn canonical_without(
    text: &str,
    mut left_out: Vec<&str>,
) -> Result<String, serde_json::Error> {
    left_out.sort_unstable_by_key(|value| value.as_ptr());
    let mut form = String::with_capacity(text.len());
    write(&mut Walk::new(text)?, &left_out, &mut form)?;
    visit(form.len());
    Ok(form)
}

/// Appends the canonical form of the next value of `walk` to `form`.
// Recursive; the walk limits the depth. A tree would take up to 40 times the memory of the text.
fn write(
    walk: &mut Walk<'_>,
    left_out: &[&str],
    form: &mut String,
) -> Result<(), serde_json::Error> {
    match walk.value()? {
        Start::Text(text) => write_text(&content(text)?, form)?,
        Start::Word(text) => form.push_str(text),
        Start::Number(text) => decimal::push_compact(text, form),
        Start::Array => {
            form.push('[');
            let start = form.len();
            while walk.has_element() {
                form.push_str(if form.len() == start { "" } else { "," });
                if walk.skip_if_among(left_out) {
                    form.push_str("null");
                } else {
                    write(walk, left_out, form)?;
                }
            }
            form.push(']');
        }
        Start::Object => {
            form.push('{');
            write_members(walk, left_out, form)?;
            form.push('}');
        }
    }
    Ok(())
}

/// Appends a string. Borrowed content was written without escapes, so it needs none.
#[expect(clippy::ptr_arg, reason = "the variant matters")]
fn write_text(content: &Cow<'_, str>, form: &mut String) -> Result<(), serde_json::Error> {
    match content {
        Cow::Borrowed(content) => form.extend(["\"", content, "\""]),
        Cow::Owned(content) => form.push_str(&serde_json::to_string(content)?),
    }
    Ok(())
}

/// Writes an object's members in their original order, and then sorts them by name. Each byte is
/// copied at most twice for each object that contains it.
fn write_members(
    walk: &mut Walk<'_>,
    left_out: &[&str],
    form: &mut String,
) -> Result<(), serde_json::Error> {
    let start = form.len();
    let mut members = Vec::new();
    while let Some(name) = walk.name()? {
        if walk.skip_if_among(left_out) {
            continue;
        }
        form.push_str(if members.is_empty() { "" } else { "," });
        let from = form.len() - start;
        write_text(&name, form)?;
        form.push(':');
        write(walk, left_out, form)?;
        members.push((name, from..form.len() - start));
    }
    if members.is_sorted_by(|(left, _), (right, _)| left <= right) {
        return Ok(());
    }
    // A stable sort: members with the same name keep their order.
    members.sort_by(|(left, _), (right, _)| left.cmp(right));
    let unsorted = form.split_off(start);
    for (_, place) in members {
        form.push_str(if form.len() == start { "" } else { "," });
        form.push_str(unsorted.get(place).unwrap_or_default());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::walk::VISITED;
    use super::*;

    /// Returns how many bytes are read or written per byte of the text.
    fn work(text: &str) -> f64 {
        VISITED.set(0);
        canonical(text).unwrap();
        VISITED.get() as f64 / text.len() as f64
    }

    #[test]
    fn the_canonical_form_ignores_order_space_and_spelling_only() {
        let one = canonical(r#"{ "b" : [1.0, "\u0041"], "a" : null }"#).unwrap();
        assert_eq!(one, r#"{"a":null,"b":[1,"A"]}"#);
        assert_eq!(canonical("{}").unwrap(), "{}");
        assert_eq!(canonical("[ ]").unwrap(), "[]");
        assert_eq!(canonical(r#" "a\"b\\" "#).unwrap(), r#""a\"b\\""#);
        assert_ne!(canonical("[1,2]").unwrap(), canonical("[2,1]").unwrap());
        assert_ne!(canonical(r#""1""#).unwrap(), canonical("1").unwrap());
        let nested = canonical(r#"[{"z":{"y":[{}],"ä":2,"x":[]},"a":{"c":1,"b":2}},3]"#).unwrap();
        assert_eq!(
            nested,
            r#"[{"a":{"b":2,"c":1},"z":{"x":[],"y":[{}],"ä":2}},3]"#
        );
        // The order of members with the same name matters.
        let twice = canonical(r#"{"b":1,"a":2,"\u0062":0}"#).unwrap();
        assert_eq!(twice, r#"{"a":2,"b":1,"b":0}"#);
    }

    #[test]
    fn only_the_very_values_that_are_named_are_left_out() {
        let text = r#"{"c": 7, "a": [7, {"x": 7}], "b": 7}"#;
        let sevens: Vec<&str> = text.matches('7').collect();
        let without = |left_out: &[usize]| {
            canonical_without(text, left_out.iter().map(|&at| sevens[at]).collect()).unwrap()
        };
        assert_eq!(without(&[0]), r#"{"a":[7,{"x":7}],"b":7}"#);
        assert_eq!(without(&[3, 2, 1]), r#"{"a":[null,{}],"c":7}"#);
        assert_eq!(canonical_without(text, vec![text]).unwrap(), without(&[]));
    }

    #[test]
    fn endless_nesting_is_rejected_not_followed() {
        let nested = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
        assert!(canonical(&nested(100_000)).is_err());
        assert!(canonical(&nested(129)).is_ok());
        assert!(canonical(&nested(130)).is_err());
    }

    #[test]
    fn the_work_grows_with_the_length_and_not_with_the_depth() {
        let filled = |depth: usize, opening: &str, closing: &str| {
            let payload = format!("\"{}\"", "x".repeat(1_000_000));
            opening.repeat(depth) + &payload + &closing.repeat(depth)
        };
        for (opening, closing) in [("[", "]"), ("{\"a\":", "}"), ("[1,{\"a\":", "}]")] {
            for depth in [0, 1, 60] {
                let work = work(&filled(depth, opening, closing));
                assert!(work < 4.0, "{work} at {depth} levels of {opening}");
            }
        }
        assert!(work(&filled(120, "[", "]")) < 4.0);
        // A member on each level, and many small values.
        let wide = |depth: usize| {
            let level = format!("{{\"k\":[{}0],\"n\":", "12.50,\"\\n\",".repeat(700));
            level.repeat(depth) + "0" + &"}".repeat(depth)
        };
        let shallow = work(&wide(1));
        let deep = work(&wide(120));
        assert!(deep < shallow * 1.1, "{shallow} {deep}");
    }

    #[test]
    fn hostile_numbers_do_not_make_the_form_longer_than_the_text() {
        let text = format!("[{}0]", "1e999,".repeat(100_000));
        assert!(canonical(&text).unwrap().len() <= text.len());
    }
}
