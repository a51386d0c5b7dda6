//! Warns of a webhook whose key was used with another query or body.
//!
//! Some providers count their attempts in the body, and send an event until they get a success. So
//! the default comparison does not reject such a request, but only reports it.

use tracing::Span;

use crate::protocol::fingerprint::ENDS_COMPARISON;
use crate::report::{Reason, Report, record_id_without_span};

/// Logs a warning if the report is of a mismatch that gets the stored reply.
pub(super) fn warn_if_tolerated(span: &Span, report: &Report, log_keys: bool) {
    if report.reason == Some(Reason::PayloadMismatch) {
        tracing::warn!(
            record_id = record_id_without_span(span, report, log_keys),
            "this key was already used with another query or body, so the request got the stored \
             reply, and nothing was written. If the provider changes a field with each retry, \
             compare only the stable fields with `fingerprint_at`, {ENDS_COMPARISON}. If this is \
             another event, its work was not done, and the key has to tell the events apart. \
             More: docs/http.md#if-an-event-comes-again-with-another-body"
        );
    }
}
