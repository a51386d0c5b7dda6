//! Reads the idempotency key from a header. The key is plain text, or a quoted string as the
//! [draft] of the `Idempotency-Key` header specifies.
//!
//! [draft]: https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/

use http::header::{HeaderMap, HeaderName};

use crate::error::{Error, ErrorKind};
use crate::protocol::record_id::spells_none;

const MAX_KEY_BYTES: usize = 255;

/// Returns the idempotency key in the header `name`. Fails if the header is missing or repeated, or
/// if its value is not a valid key.
pub(super) fn key_in(headers: &HeaderMap, name: &HeaderName) -> Result<String, Error> {
    let unusable = |defect: &str| {
        Error::new(
            ErrorKind::InvalidKey,
            format!(
                "the header {name} {defect}; send one value of 1 to {MAX_KEY_BYTES} printable ASCII characters"
            ),
        )
    };
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else {
        return Err(Error::new(
            ErrorKind::MissingKey,
            format!(
                "the request has no header {name}; send a value that is new for each operation, and the same \
                 for each retry of it"
            ),
        ));
    };
    // Behind a REST API or a load balancer, `lambda_http` passes on only the last value, which then
    // counts as the key.
    if values.next().is_some() {
        return Err(unusable("occurs more than once"));
    }
    let value = value.as_bytes().trim_ascii();
    if !value.iter().all(|byte| (b' '..=b'~').contains(byte)) {
        return Err(unusable("holds characters that are not printable ASCII"));
    }
    let text = String::from_utf8_lossy(value);
    let key = match text.strip_prefix('"') {
        Some(rest) => unquoted(rest)
            .ok_or_else(|| unusable("begins with a quote, but is not a valid quoted string"))?,
        // HTTP APIs join the values of a repeated header with a comma.
        None if text.contains(',') => {
            return Err(unusable(
                "holds a comma, and may be two keys; put a key with a comma into quotes",
            ));
        }
        None => text.into_owned(),
    };
    if key.trim().is_empty() {
        return Err(unusable("is empty"));
    }
    if spells_none(&key) {
        return Err(unusable(&format!(
            "is `{key}`, which stands for a missing id"
        )));
    }
    if key.len() > MAX_KEY_BYTES {
        return Err(unusable(&format!("has {} characters", key.len())));
    }
    Ok(key)
}

/// Returns the unescaped content of a quoted string. `text` starts after the opening quote. Returns
/// `None` if the string is malformed.
fn unquoted(text: &str) -> Option<String> {
    let mut content = String::with_capacity(text.len());
    let mut characters = text.chars();
    loop {
        match characters.next()? {
            '"' => return characters.next().is_none().then_some(content),
            '\\' => match characters.next()? {
                character @ ('"' | '\\') => content.push(character),
                _ => return None,
            },
            character => content.push(character),
        }
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    const NAME: HeaderName = HeaderName::from_static("idempotency-key");

    fn key(values: &[&[u8]]) -> Result<String, Error> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(NAME, HeaderValue::from_bytes(value).unwrap());
        }
        key_in(&headers, &NAME)
    }

    #[test]
    fn a_quoted_key_is_the_same_as_a_bare_one() {
        for (value, expected) in [
            ("k-1", "k-1"),
            (" k-1 ", "k-1"),
            (r#""k-1""#, "k-1"),
            (r#""a,b""#, "a,b"),
            (r#""a\"b\\""#, r#"a"b\"#),
            (r#"a"b"#, r#"a"b"#),
        ] {
            assert_eq!(key(&[value.as_bytes()]).unwrap(), expected);
        }
        assert_eq!(key(&[&[b'k'; 255]]).unwrap().len(), 255);
    }

    #[test]
    fn a_value_that_is_no_key_is_rejected() {
        let missing = key(&[]).unwrap_err();
        assert_eq!(missing.kind(), ErrorKind::MissingKey);
        let long = [b'k'; 256];
        let unusable: [&[&[u8]]; 11] = [
            &[b"a", b"a"],
            &[b""],
            &[b"  "],
            &[br#""""#],
            &[br#"" ""#],
            &[b"a, b"],
            &[br#""a", "b""#],
            &[br#""a"#],
            &[br#""a\b""#],
            &["ä".as_bytes()],
            &[&long],
        ];
        for values in unusable {
            let error = key(values).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::InvalidKey, "{values:?}");
            assert!(error.to_string().contains("idempotency-key"));
        }
    }
}
