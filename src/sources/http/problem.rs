//! Builds the error replies for requests that were rejected or have failed. Their format is
//! `application/problem+json` of [RFC 9457][rfc].
//!
//! [rfc]: https://www.rfc-editor.org/rfc/rfc9457

use std::error::Error as _;
use std::time::{Duration, SystemTime};

use http::StatusCode;
use http::header::{CONTENT_TYPE, HeaderValue, LINK, RETRY_AFTER};
use serde::Serialize;

use super::adapter::KeyOrigin;
use super::binding::BoundPart;
use super::reply::Reply;
use crate::engine::left;
use crate::error::{
    BlockedStep, Cause, Error, ErrorKind, ObstacleKind, OwnerKind, Progress, RecordError,
};

/// The attempt that holds the key usually finishes long before its lease ends.
const MAX_RETRY_AFTER_SECONDS: u64 = 5;

/// The page that error responses about a key link to, unless the user has set another.
pub(super) const DRAFT: &str =
    "https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/";

#[derive(Serialize)]
struct Problem<'a> {
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    link: Option<&'a str>,
    title: &'a str,
    status: u16,
    detail: &'a str,
    /// The kind of the error, for programs.
    code: &'a str,
}

/// Answers a request that the service could not read. The client gets the error's text, because it
/// describes the client's own request. So such an error must not point to the manual.
pub(super) fn unreadable(status: StatusCode, error: &Error, documentation: &str) -> Reply {
    let is_about_the_key = status == StatusCode::BAD_REQUEST && error.kind() != ErrorKind::Decode;
    let link = is_about_the_key.then_some(documentation);
    reply_in(error).unwrap_or_else(|| problem(status, error.kind(), &error.to_string(), link))
}

/// Answers a request that failed before its claim through the service's own fault, such as a panic
/// in the decoder. The client does not get the error's text.
pub(super) fn not_started(kind: ErrorKind) -> Reply {
    problem(
        StatusCode::INTERNAL_SERVER_ERROR,
        kind,
        "The service failed before it started to process this request. An earlier attempt may \
         have taken effect, so keep the same idempotency key if you retry.",
        None,
    )
}

/// Returns the `Reply` that the user's handler or decoder returned as its error, if the client may
/// get it.
fn reply_in(error: &Error) -> Option<Reply> {
    let is_yours = error.kind().is_from_handler() || error.kind() == ErrorKind::Decode;
    // S5. A client that got a reply while a call is in doubt would pay again. The handler may also have
    // mistaken the crate's error for the provider's answer.
    if !is_yours || error.steps().has_call_in_doubt() {
        return None;
    }
    match error.nested() {
        // The handler has propagated the error of a `run`, whose closure may have returned a reply.
        Some(run_error) => reply_in(run_error),
        None => error.source()?.downcast_ref().cloned(),
    }
}

/// Returns the kind of the error of a `run`, at any depth, if the client's request has caused that error
/// and no call is in doubt.
fn rejection_by_run(error: &Error) -> Option<ErrorKind> {
    if !error.kind().is_from_handler() || error.steps().has_call_in_doubt() {
        return None;
    }
    let run_error = error.nested()?;
    match run_error.cause() {
        Cause::Record(RecordError::OtherOwner(OwnerKind::Client)) => Some(ErrorKind::OtherOwner),
        _ if run_error.is_payload_mismatch() => Some(ErrorKind::PayloadMismatch),
        _ => rejection_by_run(run_error),
    }
}

/// Returns the kind of error that the client is told.
fn kind_for_client(error: &Error, key: KeyOrigin) -> ErrorKind {
    let steps = error.steps();
    // S5. If a step's call has no known result, the client has to retry.
    if steps.open.is_some() || steps.has_unfinished_run {
        return ErrorKind::Step;
    }
    let kind = rejection_by_run(error).unwrap_or(error.kind());
    // P3.3. If the attempt that holds the claim fails, this payload is the one to run.
    let is_only_claimed = error
        .obstacle()
        .is_some_and(|obstacle| obstacle.kind == ObstacleKind::OtherClaim);
    if kind == ErrorKind::PayloadMismatch && is_only_claimed && key != KeyOrigin::DraftHeader {
        return ErrorKind::InProgress;
    }
    kind
}

/// Returns when the claim ends that the request, or a `run` at any depth, has met.
fn end_of_claim(error: &Error) -> Option<SystemTime> {
    match error.cause() {
        Cause::Record(
            RecordError::Held { until }
            | RecordError::OtherPayload {
                progress: Progress::Claimed { until },
                ..
            },
        ) => *until,
        _ => end_of_claim(error.nested()?),
    }
}

/// Returns the reply to a request whose attempt has failed. That is the `Reply` that the handler
/// returned as its error, if the client may get it. Otherwise the error's kind and the key's origin
/// decide the status, the advice on retrying, and `Retry-After`.
pub(super) fn failed(error: &Error, key: KeyOrigin, now: SystemTime, documentation: &str) -> Reply {
    if let Some(reply) = reply_in(error) {
        return reply;
    }
    let steps = error.steps();
    let has_key = key != KeyOrigin::NoKey;
    let kind = kind_for_client(error, key);
    let (status, detail) = match kind {
        ErrorKind::InProgress => (
            match key {
                KeyOrigin::DraftHeader => StatusCode::CONFLICT,
                KeyOrigin::Elsewhere | KeyOrigin::NoKey => StatusCode::SERVICE_UNAVAILABLE,
            },
            "A request with this key is being processed. Retry later with the same key.",
        ),
        // The key of the `run` may be a business id, or be made from the request's key. So a new key
        // may meet the same mismatch, or may repeat the work.
        ErrorKind::PayloadMismatch if error.kind().is_from_handler() => (
            StatusCode::UNPROCESSABLE_ENTITY,
            "This operation was requested before with different values, and that request may have \
             taken effect. A retry with these values will not help, unless the earlier request is \
             still running and then fails. Do not just send it with a new key, because the operation \
             could then take effect twice.",
        ),
        ErrorKind::PayloadMismatch => (
            StatusCode::UNPROCESSABLE_ENTITY,
            "This key was already used for a request with a different query or body. That request \
             may have taken effect, so use a new key only for a new operation. If your retries \
             need to differ in a JSON field, ask the service's operator to name the fields that \
             stay the same with `fingerprint_at`, after which the keys that are already used are \
             no longer compared.",
        ),
        ErrorKind::OtherOwner if error.kind().is_from_handler() => (
            StatusCode::UNPROCESSABLE_ENTITY,
            "Another client has already requested an operation with the id that this request uses. \
             A retry will not help, unless that request is still running and then fails.",
        ),
        ErrorKind::UnreadableResult => return without_reply(),
        ErrorKind::Unknown if has_key => (
            StatusCode::SERVICE_UNAVAILABLE,
            "It is not known whether the request took effect. Retry with the same key to find out.",
        ),
        ErrorKind::Unknown => (
            StatusCode::SERVICE_UNAVAILABLE,
            "It is not known whether the request took effect. It has no idempotency key, so a \
             retry could repeat its effect.",
        ),
        _ if steps.blocked == Some(BlockedStep::ResultLost) => (
            StatusCode::INTERNAL_SERVER_ERROR,
            "The request has taken effect in part, and only the service's operator can complete it. Do not send it \
             with a new key.",
        ),
        _ if steps.has_overdue_step => (
            StatusCode::INTERNAL_SERVER_ERROR,
            "An earlier attempt at this request may have taken effect in part, and only the service's \
             operator can complete it. Do not send it with a new key.",
        ),
        ErrorKind::Store | ErrorKind::LeaseLost | ErrorKind::Deadline | ErrorKind::Step => (
            StatusCode::SERVICE_UNAVAILABLE,
            "This attempt did not complete the request. Retry with the same key.",
        ),
        _ => (
            StatusCode::INTERNAL_SERVER_ERROR,
            "The request failed before it was complete. If you retry, send the same request with the same key.",
        ),
    };
    let detail = if has_key || kind == ErrorKind::Unknown {
        detail
    } else {
        "The request was not completed. No key protects it, so a retry repeats what it has done so far."
    };
    let link = status.is_client_error().then_some(documentation);
    let mut reply = problem(status, kind, detail, link);
    // Some senders of webhooks obey `Retry-After` instead of their own backoff, and count each
    // attempt. A short wait would use up their retries before the fault has ended.
    if key != KeyOrigin::DraftHeader {
        return reply;
    }
    let wait = match (kind, status) {
        (ErrorKind::InProgress, _) => end_of_claim(error).map_or(MAX_RETRY_AFTER_SECONDS, |end| {
            let rest = left(end, now) + Duration::from_millis(999);
            rest.as_secs().clamp(1, MAX_RETRY_AFTER_SECONDS)
        }),
        (_, StatusCode::SERVICE_UNAVAILABLE) => MAX_RETRY_AFTER_SECONDS,
        _ => return reply,
    };
    reply.set_header(RETRY_AFTER, HeaderValue::from(wait));
    reply
}

/// Answers a request that differs in this part from the earlier request with its key.
pub(super) fn binding_mismatch(part: BoundPart, documentation: &str) -> Reply {
    let (status, kind, detail) = match part {
        BoundPart::Scope => (
            StatusCode::FORBIDDEN,
            ErrorKind::Configuration,
            "Another client has used this key. If you are sure that the earlier request was not \
             yours, send this request with a new key.",
        ),
        BoundPart::Session => (
            StatusCode::FORBIDDEN,
            ErrorKind::Configuration,
            "Another session of your IAM role has used this key, and its request may have taken \
             effect. If that request was yours, look up its outcome, or retry with the same \
             credentials (which does not work through a Cognito identity pool or CloudFront). \
             Otherwise send this request with a new key.",
        ),
        BoundPart::Query => (
            StatusCode::UNPROCESSABLE_ENTITY,
            ErrorKind::PayloadMismatch,
            "This key was already used with the values of a repeated query parameter in a \
             different order. That request may have taken effect, so use a new key only for a new \
             operation.",
        ),
        BoundPart::Operation
        | BoundPart::Path
        | BoundPart::Parameters
        | BoundPart::TemplateValues => (
            StatusCode::UNPROCESSABLE_ENTITY,
            ErrorKind::PayloadMismatch,
            "This key was already used with a different method or path. That request may have \
             taken effect, so use a new key only for a new operation.",
        ),
    };
    problem(status, kind, detail, Some(documentation))
}

/// Answers the retry of a completed request whose record holds no readable reply. The handler does
/// not run again.
pub(super) fn without_reply() -> Reply {
    problem(
        StatusCode::INTERNAL_SERVER_ERROR,
        ErrorKind::UnreadableResult,
        "The request took effect before, and its reply is no longer known.",
        None,
    )
}

/// Answers a request whose task ended without a response, as when the process shuts down.
pub(super) fn stopped() -> Reply {
    problem(
        StatusCode::SERVICE_UNAVAILABLE,
        ErrorKind::Unknown,
        "The request was cut off. If a key protects it, retry with that key to find out whether it took effect.",
        None,
    )
}

fn problem(status: StatusCode, kind: ErrorKind, detail: &str, link: Option<&str>) -> Reply {
    let problem = Problem {
        link,
        title: status.canonical_reason().unwrap_or_default(),
        status: status.as_u16(),
        detail,
        code: kind.as_str(),
    };
    // Text and a number are always serializable.
    let body = serde_json::to_vec(&problem).unwrap_or_default();
    let mut reply = Reply::new(status, body);
    let content_type = HeaderValue::from_static("application/problem+json");
    reply.set_header(CONTENT_TYPE, content_type);
    if let Some(Ok(link)) = link.map(|url| format!("<{url}>; rel=\"describedby\"").try_into()) {
        reply.set_header(LINK, link);
    }
    reply
}
