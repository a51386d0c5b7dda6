//! The path that all work shares, whatever its source: the choice of its protection, and its report.

use std::sync::Arc;
use std::time::SystemTime;

use tracing::Span;

use super::Shared;
use crate::engine::{self, AttemptReport, CommittedWrites, Protection, Success};
use crate::error::Error;
use crate::protocol::fingerprint::Fingerprints;
use crate::protocol::record::FencingToken;
use crate::protocol::record_id::{Namespace, RecordKey};
use crate::protocol::retention::Retention;
use crate::report::{self, Outcome, Reason, Report};

/// The key that protects the work, or the reason why it runs unprotected.
pub(crate) enum KeyOrUnprotected {
    /// The work takes effect once for this key.
    Key {
        namespace: Namespace,
        key: RecordKey,
        fingerprints: Fingerprints,
        retention: Retention,
    },
    /// The work runs each time.
    Unprotected(Reason),
}

/// The facts that only a message has. The default suits a request or a call.
#[derive(Default)]
pub(crate) struct Hints<'a> {
    /// The key is an id that AWS has made, so logs may show it.
    pub(crate) key_is_public: bool,
    /// The message was received before.
    pub(crate) may_be_done: bool,
    /// The id that all deliveries share. It names a message without a key in calls downstream.
    pub(crate) stable_id: Option<&'a str>,
}

impl Shared {
    /// Chooses between a record and none, and writes the record's id into the span. Also returns what the
    /// report says of the choice: the record's id, or the reason why there is none.
    pub(crate) fn protect(
        &self,
        subject: KeyOrUnprotected,
        hints: Hints<'_>,
        span: &Span,
    ) -> (Protection, Result<Arc<str>, Reason>) {
        let (stand_in, reason) = match subject {
            KeyOrUnprotected::Key {
                namespace,
                key,
                mut fingerprints,
                retention,
            } => {
                fingerprints.add_exact_key(&key);
                let record_id: Arc<str> = key.record_id(namespace, &self.consumer).into();
                if !span.is_disabled() {
                    let is_secret = !hints.key_is_public && !self.engine.log_keys;
                    let hashed = is_secret.then(|| key.hashed_record_id(namespace, &self.consumer));
                    span.record("record_id", hashed.as_deref().unwrap_or(&record_id));
                }
                if !self.is_disabled {
                    let protection = Protection::Record {
                        record_id: Arc::clone(&record_id),
                        fingerprints,
                        claim: self.claim,
                        may_be_done: hints.may_be_done,
                        retention,
                    };
                    return (protection, Ok(record_id));
                }
                (record_id, Reason::Disabled)
            }
            KeyOrUnprotected::Unprotected(reason) => {
                // Without an id, nothing shows that two deliveries are the same, so the name is new each time.
                let new = FencingToken::random();
                let name = hints.stable_id.unwrap_or(new.as_str());
                (
                    Namespace::Messages.record_id(&self.consumer, name).into(),
                    reason,
                )
            }
        };
        (Protection::None { stand_in }, Err(reason))
    }

    /// Reports on an attempt.
    pub(crate) fn report(
        &self,
        ended: AttemptReport,
        record: Result<Arc<str>, Reason>,
        started: SystemTime,
    ) -> Report {
        let mut report = match ended.result {
            Ok(Success::Completed { data, write_set }) => {
                let (reason, alternative) = match write_set {
                    CommittedWrites::First => (None, None),
                    CommittedWrites::Alternative(number) => {
                        (Some(Reason::Alternative), Some(number))
                    }
                    CommittedWrites::Nothing => (Some(Reason::Stale), None),
                };
                let (outcome, reason) = match record {
                    Ok(_) => (Outcome::Completed, reason),
                    Err(why) => (Outcome::Unprotected, reason.or(Some(why))),
                };
                Report {
                    alternative,
                    result: data,
                    ..self.report_outcome(outcome, reason, started)
                }
            }
            Ok(Success::Duplicate { data, .. }) => Report {
                result: data,
                ..self.report_outcome(Outcome::Duplicate, None, started)
            },
            Err(error) => self.report_error(error, started),
        };
        report.record_id = record.ok();
        report.requests = ended.requests;
        report.repeated_calls = ended.repeated_calls;
        report.handler_duration = ended.handler_duration;
        report.commit_duration = ended
            .handled_at
            .map(|handled| engine::elapsed(handled, started + report.duration));
        report.took_over = ended.took_over;
        report.is_grouped = ended.is_grouped;
        report
    }

    pub(crate) fn report_error(&self, error: Error, started: SystemTime) -> Report {
        let (outcome, reason) = report::outcome_of(&error);
        Report {
            error: Some(error),
            ..self.report_outcome(outcome, reason, started)
        }
    }

    /// Reports an outcome that no attempt has added to.
    pub(crate) fn report_outcome(
        &self,
        outcome: Outcome,
        reason: Option<Reason>,
        started: SystemTime,
    ) -> Report {
        Report {
            consumer: Arc::clone(&self.consumer),
            position: None,
            message_id: None,
            record_id: None,
            receive_count: None,
            source: None,
            outcome,
            reason,
            alternative: None,
            error: None,
            result: None,
            requests: 0,
            repeated_calls: 0,
            age: None,
            duration: engine::elapsed(started, self.engine.clock.now()),
            handler_duration: None,
            commit_duration: None,
            took_over: false,
            is_grouped: false,
        }
    }
}
