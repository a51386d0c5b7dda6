//! Computes a request's fingerprint. It ignores what may differ between retries of one request: the
//! order of query parameters, the formatting of JSON, and a multipart boundary.

use std::borrow::Cow;

use http::header::CONTENT_TYPE;
use http::request::Parts;

use crate::json;
use crate::protocol::fingerprint::{Fingerprint, Scheme};
use crate::protocol::hash::sha256;

/// Returns the fingerprint of the method, the route, the query and the body. A JSON body is hashed
/// in its canonical form.
pub(super) fn compute(parts: &Parts, route: &str, body: &[u8]) -> Fingerprint {
    let mut query: Vec<&str> = parts.uri.query().unwrap_or_default().split('&').collect();
    query.sort_unstable();
    let text = std::str::from_utf8(body).ok();
    let (kind, content) = match text.and_then(|text| json::canonical(text).ok()) {
        Some(json) => ("json", json),
        None => ("bytes", sha256(without_boundary(parts, body))),
    };
    let request = [
        &parts.method.as_str().to_ascii_uppercase(),
        route,
        &query.join("&"),
        kind,
        &content,
    ];
    Scheme::Request.fingerprint(&request)
}

/// If a query parameter is repeated, returns the query sorted by name, with each parameter's values
/// in their original order. The fingerprint ignores the order of values, so `RequestBinding`
/// compares this text. The order of names is never compared, because gateways do not keep it.
pub(super) fn ordered_query(parts: &Parts) -> Option<String> {
    fn name<'q>(pair: &&'q str) -> Option<&'q str> {
        pair.split('=').next()
    }
    let mut query: Vec<&str> = parts.uri.query()?.split('&').collect();
    query.sort_by_key(name);
    let is_unique = query.is_sorted_by(|pair, next| name(pair) < name(next));
    (!is_unique).then(|| query.join("&"))
}

/// Removes the boundary from a multipart body before it is hashed, because clients choose a new
/// boundary for each retry.
fn without_boundary<'b>(parts: &Parts, body: &'b [u8]) -> Cow<'b, [u8]> {
    let content_type = parts.headers.get(CONTENT_TYPE);
    let boundary = content_type
        .and_then(|value| value.to_str().ok())
        .filter(|value| value.starts_with("multipart/"))
        .and_then(|value| value.split_once("boundary="))
        .map(|(_, rest)| {
            rest.split(';')
                .next()
                .unwrap_or(rest)
                .trim()
                .trim_matches('"')
        })
        .filter(|boundary| !boundary.is_empty());
    let Some(boundary) = boundary else {
        return Cow::Borrowed(body);
    };
    let mut content = Vec::with_capacity(body.len());
    let mut copied = 0;
    for at in memchr::memmem::find_iter(body, &format!("--{boundary}")) {
        let at = at + "--".len();
        content.extend_from_slice(body.get(copied..at).unwrap_or_default());
        copied = at + boundary.len();
    }
    content.extend_from_slice(body.get(copied..).unwrap_or_default());
    Cow::Owned(content)
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn fingerprint(uri: &str, content_type: &str, body: &str) -> Fingerprint {
        let request = Request::post(uri).header(CONTENT_TYPE, content_type);
        let (parts, ()) = request.body(()).unwrap().into_parts();
        compute(&parts, parts.uri.path(), body.as_bytes())
    }

    #[test]
    fn the_order_of_members_and_parameters_does_not_count() {
        let json = |uri, body| fingerprint(uri, "application/json", body);
        let first = json("/a?x=1&y=2", r#"{"a": 1.0, "b": 2}"#);
        assert_eq!(first, json("/a?y=2&x=1", r#"{"b":2,"a":1}"#));
        assert_ne!(first, json("/a?x=1", r#"{"b":2,"a":1}"#));
        assert_ne!(first, json("/a?x=1&y=2", r#"{"b":2,"a":2}"#));
        assert_ne!(json("/a", "1"), json("/a", "\"1\""));
        assert_ne!(json("/a", ""), json("/a", "null"));
    }

    #[test]
    fn a_new_boundary_is_no_new_body() {
        let form = |boundary: &str, value: &str| {
            let body = format!("--{boundary}\r\n\r\n{value}\r\n--{boundary}--\r\n");
            let content_type =
                format!("multipart/form-data; boundary=\"{boundary}\"; charset=utf-8");
            fingerprint("/a", &content_type, &body)
        };
        assert_eq!(form("one", "1"), form("two", "1"));
        assert_ne!(form("one", "1"), form("one", "2"));
    }
}
