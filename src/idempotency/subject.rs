//! What happens before and after an attempt, for messages, HTTP requests and `run` alike.
//!
//! Before the attempt, [`Shared::protect`] turns the key into a record id, or decides that the work
//! runs without a record. Afterward, [`Shared::report`] turns the engine's result into a
//! [`Report`].

use std::sync::Arc;
use std::time::SystemTime;

use tracing::Span;

use super::Shared;
use crate::engine::{self, AttemptReport, CommittedWrites, Protection, Success};
use crate::error::{Error, ErrorKind};
#[cfg(feature = "sqs")]
use crate::protocol::fingerprint::Comparison;
use crate::protocol::fingerprint::Fingerprints;
use crate::protocol::machine::Mode;
use crate::protocol::owner::Owners;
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
    /// The work has no record, so it runs at every delivery.
    Unprotected(Reason),
}

/// What a source knows about its work besides the key.
#[derive(Default)]
pub(crate) struct Hints<'a> {
    /// Whether the key is an id that AWS has generated, so that logs may show it.
    pub(crate) key_is_public: bool,
    /// Whether the message may have been delivered before, so that its key may be completed. With
    /// `Claim::AtCommit`, the attempt then reads the record before it runs the handler.
    pub(crate) may_be_done: bool,
    /// An id that all deliveries of the message share. If the message has no key, its downstream
    /// keys are made from this id.
    pub(crate) stable_id: Option<&'a str>,
    /// The HTTP client for which a `run` does its work, and which owns its record (I10).
    pub(crate) client: Option<&'a str>,
}

impl Shared {
    /// Decides whether the work gets an idempotency record, and writes the record's id into the
    /// span. If nothing protects the work, the second value says why.
    pub(crate) fn protect(
        &self,
        subject: KeyOrUnprotected,
        hints: Hints<'_>,
        span: &Span,
    ) -> (Protection, Option<Reason>) {
        let mode = self.mode;
        let (id, reason) = match subject {
            KeyOrUnprotected::Key {
                namespace,
                key,
                mut fingerprints,
                retention,
            } => {
                fingerprints.add_exact_key(&key);
                let record_id: Arc<str> = key.record_id(namespace, &self.consumer).into();
                if !span.is_disabled() && mode.has_record() {
                    let is_secret = !hints.key_is_public && !self.engine.log_keys;
                    let hashed = is_secret.then(|| key.hashed_record_id(namespace, &self.consumer));
                    span.record("record_id", hashed.as_deref().unwrap_or(&record_id));
                }
                if self.keeps_records() {
                    let protection = Protection {
                        mode,
                        id: record_id,
                        fingerprints,
                        owners: self.owners(&key, hints.client),
                        may_be_done: hints.may_be_done,
                        retention,
                    };
                    return (protection, None);
                }
                (record_id, Reason::Disabled)
            }
            KeyOrUnprotected::Unprotected(reason) => {
                // Without a stable id, two deliveries of one message can't be recognized. Each
                // delivery then gets a random name, and so its own downstream keys.
                let new = FencingToken::random();
                let name = hints.stable_id.unwrap_or(new.as_str());
                (
                    Namespace::Messages.record_id(&self.consumer, name).into(),
                    reason,
                )
            }
        };
        match mode {
            // A version guard needs no key, and `IDEMPOTENCY_DISABLED` can't turn it off.
            Mode::ByVersion => (Protection::without_record(mode, id), None),
            _ => (
                Protection::without_record(Mode::Unprotected, id),
                Some(reason),
            ),
        }
    }

    /// Returns the owners of an attempt with this key (I10). The consumer is one only if the record's
    /// id does not contain its name.
    pub(crate) fn owners(&self, key: &RecordKey, client: Option<&str>) -> Owners {
        let is_powertools = matches!(key, RecordKey::Shared(..));
        Owners::new(is_powertools.then_some(&*self.consumer), client)
    }

    /// Returns whether a message needs a key to be protected. With `Claim::ByVersion` it does not,
    /// so a missing or ambiguous key is no reason to fail or to warn.
    pub(crate) fn needs_keys(&self) -> bool {
        self.mode != Mode::ByVersion
    }

    /// Returns whether work with a key gets an idempotency record.
    pub(crate) fn keeps_records(&self) -> bool {
        !self.is_disabled && self.needs_keys()
    }

    /// Returns the retention of a message's record, or `None` if no records are kept.
    #[cfg(any(feature = "sqs", feature = "streams"))]
    pub(crate) fn kept_retention(&self) -> Option<Retention> {
        self.keeps_records().then_some(self.retention)
    }

    /// Warns once if only a short retention turns the default `comparison` off. Fails instead if the
    /// user has called `fingerprint_except`, and so expects all other fields to be compared.
    #[cfg(feature = "sqs")]
    pub(crate) fn check_retention_to_compare(&self, comparison: &Comparison) -> Result<(), Error> {
        if self.retention >= Retention::QUEUE_MAX || !self.keeps_records() {
            return Ok(());
        }
        if !comparison.has_exceptions() {
            self.comparison_warning.call_once(|| {
                tracing::warn!(
                    "bodies are not compared with a retention below 14 days, so a corrected message \
                     with a completed key is deleted as a duplicate. If any body with the key will \
                     do, call `without_fingerprint()`. Otherwise increase the retention, unless \
                     your keys recur on purpose. More: docs/keys.md#choose-what-is-compared"
                );
            });
            return Ok(());
        }
        Err(Error::new(
            ErrorKind::Configuration,
            "`fingerprint_except` compares nothing with a retention below 14 days, so nothing was \
             run. To keep that retention, call `without_fingerprint()` instead, which takes any \
             body with a completed key for a duplicate. Increase the retention only if no key \
             recurs for a new operation. More: docs/keys.md#choose-what-is-compared",
        ))
    }

    /// Fails if the user has chosen `Claim::ByVersion`. `feature` names what needs the records.
    pub(crate) fn require_records(&self, feature: &str) -> Result<(), Error> {
        if self.mode != Mode::ByVersion {
            return Ok(());
        }
        let text = format!(
            "{feature} needs idempotency records, and `Claim::ByVersion` keeps none, so nothing was \
             run. Do without it, or use an `Idempotency` with another mode for this handler. \
             More: docs/by-version.md#what-works-without-records"
        );
        Err(Error::new(ErrorKind::Configuration, text))
    }

    /// Fails unless the user has set the retention, which a Powertools key needs. Powertools forgets
    /// a key after an hour by default, so a key such as a user and a product may recur on purpose.
    /// Our default would drop tomorrow's purchase, and theirs would repeat a redriven message.
    pub(crate) fn require_retention(&self) -> Result<(), Error> {
        if self.is_retention_set || !self.needs_keys() {
            return Ok(());
        }
        Err(Error::new(
            ErrorKind::Configuration,
            "a Powertools key needs an explicit retention, so nothing was run. If the key can recur \
             for a new operation, pass the old function's `expires_after_seconds` (one hour by \
             default) to the builder's `retention`. If it never recurs, set \
             `.retention(Retention::days(60))` or the variable RETENTION_DAYS. \
             More: docs/powertools.md#choose-the-retention",
        ))
    }

    /// Fails if steps are on, for a service that reads a queue and has no chosen key. A redrive by SQS
    /// gives each message a new id, so its steps would call again with new downstream keys.
    #[cfg(feature = "sqs")]
    pub(crate) fn reject_steps_without_key(
        &self,
        advice: &crate::message::steps::KeyAdvice,
    ) -> Result<(), Error> {
        if !self.engine.steps {
            return Ok(());
        }
        let text = format!(
            "the service has steps but no key, so nothing was run: a redrive by SQS gives a message a \
             new id, and its calls would take effect again. {advice}"
        );
        Err(Error::new(ErrorKind::Configuration, text))
    }

    /// Builds the report of a finished attempt. `protection` and `why_unprotected` are what
    /// [`protect`](Self::protect) has returned.
    pub(crate) fn report(
        &self,
        ended: AttemptReport,
        protection: &Protection,
        why_unprotected: Option<Reason>,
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
                let (outcome, reason) = match why_unprotected {
                    None => (Outcome::Completed, reason),
                    Some(why) => (Outcome::Unprotected, reason.or(Some(why))),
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
        report.record_id = protection.record_id().cloned();
        report.requests = ended.totals.requests;
        report.repeated_calls = ended.totals.repeated_calls;
        report.reruns = ended.totals.reruns;
        report.handler_duration = ended.handler_duration;
        report.commit_duration = ended
            .handled_at
            .map(|handled| engine::elapsed(handled, started + report.duration));
        report.took_over = ended.totals.took_over;
        report.is_grouped = ended.is_grouped;
        report
    }

    pub(crate) fn report_error(&self, error: Error, started: SystemTime) -> Report {
        let (outcome, reason) = report::classify_error(&error);
        Report {
            error: Some(error),
            ..self.report_outcome(outcome, reason, started)
        }
    }

    /// Builds a report with only an outcome, a reason and a duration. The caller fills in whatever
    /// else it knows.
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
            reruns: 0,
            age: None,
            duration: engine::elapsed(started, self.engine.clock.now()),
            handler_duration: None,
            commit_duration: None,
            took_over: false,
            is_grouped: false,
        }
    }
}
