//! `Reply`, and the JSON in which the idempotency record stores it.
//!
//! The stored form is the response format of API Gateway. Powertools stores that format, too, so
//! each can replay the other's replies.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8};
use http::header::{
    CONTENT_ENCODING, CONTENT_LANGUAGE, CONTENT_TYPE, ETAG, HeaderMap, HeaderName, HeaderValue,
    LOCATION, SET_COOKIE,
};
use http::{Response, StatusCode};
use mime::Mime;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value};

use crate::json;
use crate::message::HandlerError;

/// The headers that are stored with a reply by default, so that a retry gets them. All others, such
/// as cookies and tokens, are sent only in the first response.
pub(super) const KEPT_HEADERS: [HeaderName; 6] = [
    CONTENT_TYPE,
    CONTENT_ENCODING,
    CONTENT_LANGUAGE,
    LOCATION,
    ETAG,
    HeaderName::from_static("x-lambda-http-content-encoding"),
];

/// The reply to an HTTP request: a status, headers and a body.
///
/// If your handler returns the reply in a transaction, the crate stores it, and every retry gets
/// it. If the handler returns the reply as an error, the client gets it, but a retry runs the
/// handler again:
///
/// ```
/// use http::StatusCode;
/// use lambda_idempotency::http::{HttpRequest, Reply};
/// use lambda_idempotency::{HandlerError, Transaction};
/// # #[derive(serde::Deserialize, serde::Serialize)] struct Order { id: String, amount: u64 }
///
/// async fn order(request: HttpRequest<Order>) -> Result<Transaction<Reply>, HandlerError> {
///     if request.body.amount == 0 {
///         // Not final: the client may correct the order and use the key again.
///         return Err(Reply::new(StatusCode::BAD_REQUEST, "the amount is zero").into());
///     }
///     let reply = Reply::json(StatusCode::CREATED, &request.body)?;
///     Ok(Transaction::new().put("orders", &request.body).returning(reply))
/// }
/// ```
///
/// To set headers, build an `http::Response` whose body is text or bytes, and convert it with
/// `Reply::from`. `Debug` prints only the status.
///
/// The stored reply must fit in a DynamoDB item of 400 KB, after it has been escaped as JSON or
/// encoded as Base64.
///
/// If the body is not UTF-8, the crate marks it as binary, so that `lambda_http` does not treat it
/// as text. It adds `content-type: application/octet-stream` if the reply has no content type, and
/// `content-encoding: identity` if it has a text type. In a REST API, also add the content type to
/// the API's binary media types.
#[derive(Clone, PartialEq, Eq)]
pub struct Reply {
    status: StatusCode,
    headers: HeaderMap,
    body: Bytes,
}

impl Reply {
    /// Creates a reply with this body and no headers.
    pub fn new(status: StatusCode, body: impl Into<Bytes>) -> Self {
        Self {
            status,
            headers: HeaderMap::new(),
            body: body.into(),
        }
    }

    /// Creates a reply whose body is the value as JSON. NaN and infinity become `null`.
    ///
    /// # Errors
    ///
    /// If the value can't be serialized as JSON.
    pub fn json(
        status: StatusCode,
        value: &(impl Serialize + ?Sized),
    ) -> Result<Self, HandlerError> {
        let mut reply = Self::new(status, serde_json::to_vec(value)?);
        reply.set_header(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        Ok(reply)
    }

    /// Returns the status.
    pub fn status(&self) -> StatusCode {
        self.status
    }

    /// Returns the headers.
    pub fn headers(&self) -> &HeaderMap {
        &self.headers
    }

    /// Returns the body.
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    pub(super) fn set_header(&mut self, name: HeaderName, value: HeaderValue) {
        self.headers.insert(name, value);
    }

    /// Returns a copy of the reply that has only the headers with these names.
    pub(super) fn with_only_headers(&self, names: &[HeaderName]) -> Self {
        let kept = self
            .headers
            .iter()
            .filter(|(name, _)| names.contains(name))
            .map(|(name, value)| (name.clone(), value.clone()));
        let mut headers = HeaderMap::new();
        for (name, value) in kept {
            headers.append(name, value);
        }
        Self {
            status: self.status,
            headers,
            body: self.body.clone(),
        }
    }

    /// Replaces invalid UTF-8 in header values, as storing the reply does. Lambda's response is
    /// JSON, which cannot hold such bytes.
    pub(super) fn make_headers_text(&mut self) {
        for value in self.headers.values_mut() {
            // The replacement character is not ASCII, which the conversions from a string reject.
            if let Cow::Owned(text) = String::from_utf8_lossy(value.as_bytes())
                && let Ok(text) = HeaderValue::from_bytes(text.as_bytes())
            {
                *value = text;
            }
        }
    }

    /// Joins the values of each repeated header, as storing the reply does. Behind an HTTP API, a
    /// function URL or a load balancer, `lambda_http` may pass on only the first value. Cookies stay
    /// apart, because a comma can be a part of a cookie.
    pub(super) fn join_repeated_headers(&mut self) {
        let repeated = self.headers.keys().filter(|name| {
            **name != SET_COOKIE && self.headers.get_all(*name).iter().nth(1).is_some()
        });
        for name in Vec::from_iter(repeated.cloned()) {
            if let Ok(value) = HeaderValue::from_bytes(self.joined_values(&name).as_bytes()) {
                self.set_header(name, value);
            }
        }
    }

    /// Returns all values of a header as one text, with commas between them.
    fn joined_values(&self, name: &HeaderName) -> String {
        let values = self.headers.get_all(name).iter();
        let texts = values.map(|value| String::from_utf8_lossy(value.as_bytes()));
        Vec::from_iter(texts).join(", ")
    }

    /// Adds a header that marks the body as binary, if decoding it as text would change it.
    /// `lambda_http` decodes a body as text unless it has a content encoding or a content type that
    /// is not text.
    pub(super) fn declare_binary(&mut self) {
        // Like the decoding in `lambda_http`, this drops a byte order mark.
        let survives = std::str::from_utf8(&self.body)
            .is_ok_and(|text| self.charset().unwrap_or(UTF_8).decode(&self.body).0 == text);
        if self.headers.contains_key(CONTENT_ENCODING) || survives {
            return;
        }
        let (name, value) = match self.headers.get(CONTENT_TYPE).map(HeaderValue::to_str) {
            None => (CONTENT_TYPE, "application/octet-stream"),
            Some(Ok(content_type)) if is_text(content_type) => (CONTENT_ENCODING, "identity"),
            Some(_) => return,
        };
        self.set_header(name, HeaderValue::from_static(value));
    }

    /// Returns the charset that the content type declares, if it is a known one.
    fn charset(&self) -> Option<&'static Encoding> {
        let content_type: Mime = self
            .headers
            .get(CONTENT_TYPE)?
            .to_str()
            .ok()?
            .parse()
            .ok()?;
        Encoding::for_label(content_type.get_param(mime::CHARSET)?.as_str().as_bytes())
    }

    /// Parses the reply that is stored in a record, whether this crate or Powertools for AWS Lambda
    /// has written it. Returns `None` if the text is not a reply.
    pub(super) fn read(stored: &str) -> Option<Self> {
        let stored: Stored = json::from_str(stored).ok()?;
        let status = scalar_text(&stored.status_code)?.parse().ok()?;
        let body = match &stored.body {
            Some(Value::Null) | None => Cow::Borrowed(""),
            Some(body) => scalar_text(body).unwrap_or_else(|| body.to_string().into()),
        };
        let body = match stored.is_base64_encoded {
            Some(true) => STANDARD.decode(body.as_bytes()).ok()?.into(),
            _ => Bytes::from(body.into_owned()),
        };
        let mut headers = HeaderMap::new();
        let single = stored.headers.iter().flatten();
        let multiple = stored.multi_value_headers.iter().flatten();
        for (name, value) in single.chain(multiple) {
            let Ok(name) = HeaderName::try_from(name) else {
                continue;
            };
            let values = match value {
                Value::Array(values) => values.as_slice(),
                value => std::slice::from_ref(value),
            };
            headers.remove(&name);
            for value in values.iter().filter_map(scalar_text) {
                if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
                    headers.append(&name, value);
                }
            }
        }
        Some(Self {
            status,
            headers,
            body,
        })
    }
}

/// Returns whether `lambda_http` may take a body of this type for text.
fn is_text(content_type: &str) -> bool {
    let formats = ["text", "json", "javascript", "xml", "yaml"];
    let mut words = content_type.split(['/', '+']);
    words.any(|word| formats.iter().any(|format| word.starts_with(format)))
}

fn scalar_text(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(text.into()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string().into()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// A stored reply as it is parsed. This is API Gateway's response format, which Powertools for AWS
/// Lambda stores, too.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    status_code: Value,
    headers: Option<Map<String, Value>>,
    multi_value_headers: Option<Map<String, Value>>,
    body: Option<Value>,
    is_base64_encoded: Option<bool>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ToStore<'a> {
    status_code: u16,
    headers: BTreeMap<&'a str, String>,
    body: Cow<'a, str>,
    is_base64_encoded: bool,
}

impl Serialize for Reply {
    /// Writes `statusCode`, `headers`, `body` and `isBase64Encoded`, in the format that API Gateway
    /// expects from a function.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let names = self.headers.keys();
        let headers = names.map(|name| (name.as_str(), self.joined_values(name)));
        let (body, is_base64_encoded) = match std::str::from_utf8(&self.body) {
            Ok(text) => (Cow::Borrowed(text), false),
            Err(_) => (Cow::Owned(STANDARD.encode(&self.body)), true),
        };
        let stored = ToStore {
            status_code: self.status.as_u16(),
            headers: headers.collect(),
            body,
            is_base64_encoded,
        };
        stored.serialize(serializer)
    }
}

impl<B: Into<Bytes>> From<Response<B>> for Reply {
    fn from(response: Response<B>) -> Self {
        let (parts, body) = response.into_parts();
        Self {
            status: parts.status,
            headers: parts.headers,
            body: body.into(),
        }
    }
}

impl From<Reply> for Response<Bytes> {
    fn from(reply: Reply) -> Self {
        let mut response = Response::new(reply.body);
        *response.status_mut() = reply.status;
        *response.headers_mut() = reply.headers;
        response
    }
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reply")
            .field("status", &self.status)
            .finish_non_exhaustive()
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the reply {} is not final", self.status)
    }
}

/// You can return a reply as an error. The client gets the reply, but the crate does not store it.
impl StdError for Reply {}

/// A value that an HTTP handler can respond with: a [`Reply`], or `()` for 204 No Content.
#[diagnostic::on_unimplemented(
    message = "a handler can't answer an HTTP request with `{Self}`",
    label = "return `()` or a `Reply`",
    note = "for JSON: `Ok(Transaction::new().returning(Reply::json(StatusCode::OK, &value)?))`"
)]
pub trait IntoReply {
    /// Converts the value into the reply.
    fn into_reply(self) -> Reply;
}

impl IntoReply for Reply {
    fn into_reply(self) -> Reply {
        self
    }
}

impl IntoReply for () {
    fn into_reply(self) -> Reply {
        Reply::new(StatusCode::NO_CONTENT, Bytes::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(reply: &Reply) -> String {
        serde_json::to_string(reply).unwrap()
    }

    #[test]
    fn a_reply_is_stored_as_api_gateway_takes_it_and_read_back() {
        let response = Response::builder()
            .status(201)
            .header("location", "/orders/1")
            .header("link", "</a>")
            .header("link", "</b>")
            .body("é")
            .unwrap();
        let reply = Reply::from(response);
        assert_eq!(
            stored(&reply),
            r#"{"statusCode":201,"headers":{"link":"</a>, </b>","location":"/orders/1"},"body":"é","isBase64Encoded":false}"#
        );
        let read = Reply::read(&stored(&reply)).unwrap();
        assert_eq!((read.status(), read.body()), (reply.status(), reply.body()));
        assert_eq!(read.headers()["link"], "</a>, </b>");
    }

    #[test]
    fn bytes_that_are_not_text_survive() {
        let reply = Reply::new(StatusCode::OK, vec![0xff, 0x00, 0xfe]);
        assert!(stored(&reply).contains(r#""body":"/wD+","isBase64Encoded":true"#));
        assert_eq!(Reply::read(&stored(&reply)).unwrap(), reply);
    }

    #[test]
    fn replies_of_other_functions_are_read() {
        let read = |json| Reply::read(json).unwrap();
        let short = read(r#"{"statusCode": "202"}"#);
        assert_eq!(short.status(), StatusCode::ACCEPTED);
        assert!(short.body().is_empty());
        let reply = read(
            r#"{"statusCode": 200, "headers": {"Content-Type": "text/plain", "x": "old", "n": 5},
                "multiValueHeaders": {"x": ["a", "b"]}, "body": null, "cookies": ["c=1"]}"#,
        );
        assert_eq!(reply.headers()["content-type"], "text/plain");
        assert_eq!(reply.headers()["n"], "5");
        assert_eq!(reply.headers().get_all("x").iter().count(), 2);
        for unreadable in [
            "null",
            "7",
            r#""ok""#,
            "{}",
            r#"{"statusCode": 99}"#,
            r#"{"statusCode": null}"#,
            r#"{"statusCode": 200, "body": "%", "isBase64Encoded": true}"#,
        ] {
            assert_eq!(Reply::read(unreadable), None, "{unreadable}");
        }
    }
}
