//! An HTTP request with a key, from its head to the reply to its retry.
//!
//! The input has a header on each line, as `name: value`, then an empty line, then the body.

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Request, Response};
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{Claim, HandlerError, Transaction};
use lambda_idempotency_testing::{ManualClock, Reports};
use memory_store::MemoryStore;
use serde_json::json;

use crate::support::{EFFECTS, Tells, block_on, draws_of};

/// Tries one request, twice.
///
/// # Panics
///
/// If the retry has an effect, or another reply than the first request.
pub fn http(data: &[u8]) {
    let request = request_of(data);
    let (clock, reports, store) = (
        ManualClock::new(),
        Reports::default(),
        MemoryStore::default(),
    );
    let mut draws = draws_of(data);
    let claim = [Claim::First, Claim::AtCommit][draws.usize(..2)];
    let builder = Tells::default().builder(store.clone(), &clock).claim(claim);
    let service = builder
        .observer(reports.clone())
        .build()
        .unwrap()
        .http_with(|request| Ok(request.body().clone()), echo)
        .scope(Scope::anonymous());
    let service = match draws.bool() {
        true => service,
        false => service.key_at("/id").unwrap().compare_requests(true),
    };
    let first = block_on(service.process(request.clone()));
    let again = block_on(service.process(request));
    assert_eq!(reports.take().len(), 2);
    assert_eq!(first.status(), again.status());
    assert_eq!(first.body(), again.body());
    assert_eq!(content_type(&first), content_type(&again));
    assert!(!again.headers().contains_key("set-cookie"));
    let is_replayed = again.headers().contains_key("idempotent-replayed");
    assert_eq!(is_replayed, first.status() == 200);
    assert_eq!(store.contents().writes(), usize::from(is_replayed));
}

/// Replies with what the request holds.
async fn echo(request: HttpRequest<Bytes>) -> Result<Transaction<Reply>, HandlerError> {
    let effect = json!({ "id": request.downstream_key("effect") });
    let mut response = Response::new(request.body.clone());
    *response.headers_mut() = request.parts().headers.clone();
    Ok(Transaction::new()
        .put(EFFECTS, effect)
        .returning(response.into()))
}

/// Returns all types of the content as one line, as a record keeps them.
fn content_type(response: &Response<Bytes>) -> Vec<u8> {
    let values = response.headers().get_all("content-type").iter();
    let values: Vec<&[u8]> = values.map(HeaderValue::as_bytes).collect();
    values.join(&b", "[..])
}

fn request_of(data: &[u8]) -> Request<Bytes> {
    let end = memchr::memmem::find(data, b"\n\n");
    let (head, body) = end.map_or((data, &[][..]), |end| (&data[..end], &data[end + 2..]));
    let mut request = Request::post("/orders")
        .body(Bytes::copy_from_slice(body))
        .unwrap();
    for line in head.split(|byte| *byte == b'\n') {
        let colon = line
            .iter()
            .position(|byte| *byte == b':')
            .unwrap_or(line.len());
        let (name, value) = line.split_at(colon);
        // Other bytes can't be stored as JSON, and are replaced.
        if std::str::from_utf8(value).is_err() {
            continue;
        }
        let value = HeaderValue::from_bytes(value.get(1..).unwrap_or_default().trim_ascii());
        if let (Ok(name), Ok(value)) = (HeaderName::from_bytes(name), value) {
            request.headers_mut().append(name, value);
        }
    }
    request
}
