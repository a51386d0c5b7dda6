//! Logs an error if a handler rejects a request for which a step may have called another service.
//!
//! A handler's error is normally only a warning, because a retry may fix it. A rejection needs a
//! person: either the client gives up, or the handler is likely to reject each retry, too.

use std::error::Error as _;
use std::iter::successors;

use http::StatusCode;

use super::reply::Reply;
use crate::error::{Error, OpenSteps};
use crate::runtime::panic::text_contained;

/// Logs an error if the failed attempt leaves a call behind that a retry may never complete. `sent`
/// is the status that the client gets.
pub(super) fn log_if_call_is_left(error: &Error, sent: StatusCode) {
    if let Some(returned) = rejection_before_a_step(error) {
        let error = text_contained(error);
        tracing::error!(
            "the handler returned {returned} without reaching a step that an earlier attempt has \
             begun, so the client got {sent}: {error}. A retry may still complete the request. Make \
             the check that rejected it a step of its own, and deploy that when no request is \
             unfinished. More: docs/http.md#if-you-reject-a-request-after-a-step"
        );
    } else if error.steps().has_done_step && !sent.is_server_error() {
        let error = text_contained(error);
        tracing::error!(
            "{error}, and the client got {sent}, which it may never retry. Nothing was committed, so \
             check whether the call must be undone. If your handler rejected the request, make \
             that check a step of its own, and deploy that when no request is unfinished. \
             More: docs/http.md#if-you-reject-a-request-after-a-step"
        );
    }
}

/// Returns the status with which the handler, or a `run` whose error it has propagated, has
/// rejected the request without reaching a step of an earlier attempt. A 409 or a 429 is no
/// rejection, because it asks the client to retry later.
fn rejection_before_a_step(error: &Error) -> Option<StatusCode> {
    let errors = || successors(Some(error), |&error| error.nested());
    let status = errors().last()?.source()?.downcast_ref::<Reply>()?.status();
    let is_rejection = status.is_client_error()
        && !matches!(status, StatusCode::CONFLICT | StatusCode::TOO_MANY_REQUESTS);
    (is_rejection && errors().any(|error| error.steps().open == Some(OpenSteps::Skipped)))
        .then_some(status)
}
