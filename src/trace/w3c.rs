//! Reads `traceparent` and `tracestate` by the rules of
//! [W3C Trace Context](https://www.w3.org/TR/trace-context/).

/// The length of `tracestate` that the specification asks every system to propagate.
const MAX_TRACESTATE_BYTES: usize = 512;
/// If a `tracestate` has to be cut, the entries that are longer than this are removed first.
const LONG_ENTRY: usize = 128;
/// The only flag that is read from a later version of `traceparent`.
const SAMPLED: u8 = 1;

/// Returns the `traceparent` in version `00`, or `None` if it is invalid. A later version begins
/// with the same fields, and whatever follows them is left out.
pub(super) fn traceparent(text: &str) -> Option<String> {
    let mut fields = text.split('-');
    let mut hex = |length: usize| {
        let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        let field = fields.next()?;
        (field.len() == length && field.bytes().all(is_digit)).then_some(field)
    };
    let version = hex(2)?;
    let trace = hex(32)?;
    let parent = hex(16)?;
    let flags = hex(2)?;
    let is_zero = |id: &str| id.bytes().all(|byte| byte == b'0');
    if version == "ff" || is_zero(trace) || is_zero(parent) {
        return None;
    }
    if version == "00" {
        return fields.next().is_none().then(|| text.to_owned());
    }
    let flags = u8::from_str_radix(flags, 16).ok()? & SAMPLED;
    Some(format!("00-{trace}-{parent}-{flags:02x}"))
}

/// Returns the `tracestate` to propagate, or `None` if it has a forbidden character or nothing is
/// left of it. If it is too long, it loses whole entries from the end, the long entries first.
pub(super) fn tracestate(text: &str) -> Option<String> {
    if !text.bytes().all(|byte| matches!(byte, b'\t' | b' '..=b'~')) {
        return None;
    }
    let mut excess = text.len().saturating_sub(MAX_TRACESTATE_BYTES);
    let mut entries: Vec<&str> = text.rsplit(',').collect();
    for only_long in [true, false] {
        entries.retain(|entry| {
            let stays = excess == 0 || (only_long && entry.len() <= LONG_ENTRY);
            if !stays {
                excess = excess.saturating_sub(entry.len() + ",".len());
            }
            stays
        });
    }
    entries.reverse();
    Some(entries.join(",")).filter(|text| !text.is_empty())
}
