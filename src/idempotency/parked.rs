//! What a parked key means outside of its stream: to another source, and to the `run` that
//! reprocesses it.
//!
//! Suppose that a stream record can never succeed. The stream then *parks* it: it writes the record
//! to the parking table and completes its key, without applying the handler's writes. The stored
//! result of that key is a [`ParkedMark`], so that no one takes the key for done work.
//!
//! To do the work later, the user calls `run` with the parked item's *redrive key*, which is the
//! key with the suffix `#redrive`. It has nothing to do with a redrive in SQS. This `run` has a
//! record of its own, but takes over the downstream keys and the step results of the parked record,
//! so that no provider is charged twice.

use serde::{Deserialize, Serialize};

use super::Shared;
use crate::engine::holds_steps;
use crate::error::{Error, ErrorKind};
use crate::json;
use crate::message::Attempt;
use crate::message::steps::StepContext;
use crate::protocol::fingerprint::{Fingerprint, of_body};
use crate::protocol::hash::sha256_of;
use crate::protocol::record_id::{Namespace, REDRIVE, RecordKey};
use crate::report::{self, Outcome, Report};
use crate::store::Record;

/// The `tracing` target of the warnings about redrive keys. Users' log filters can name it.
const TARGET: &str = "lambda_idempotency::idempotency::redrive";

/// What parking stores as the result of an idempotency record. It shows that the record is
/// completed although the handler's writes were not applied.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ParkedMark {
    /// The fingerprint of the parked payload.
    pub(crate) parked_payload: String,
    /// Whether the handler may have called other services before the stream record was parked.
    pub(crate) has_called_others: bool,
    /// The fingerprint of the body for which the handler may have called other services. A `run`
    /// that reprocesses the stream record with a different payload fails, because it would reuse
    /// the downstream keys of those calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) called_for: Option<String>,
    /// No longer set, but marks that an earlier version of the crate has written (stored format 2)
    /// may have this field. Without it they would fail to parse, and their parked records would
    /// count as done work.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_begun_anew: bool,
}

/// What a `run` needs to reprocess a parked stream record. Such a `run` has a redrive key, which is
/// the stream record's key with the suffix `#redrive`.
pub(super) struct Redrive {
    /// The id of the idempotency record that parking has completed.
    record_id: String,
    /// The fingerprints of the `run`'s payload. The parked item holds the payload as a string or as
    /// bytes, and the user may pass either that or the decoded value. So there is a fingerprint of
    /// the payload's JSON, and one of the contents of a string or of bytes. One of them has to equal
    /// `ParkedMark::called_for`. The list is empty for `&()`, which is not compared.
    payload: Vec<Fingerprint>,
}

impl Redrive {
    pub(super) fn new(record_id: String, json: Option<String>) -> Self {
        let held = json.as_ref().and_then(|json| {
            let bytes = serde_json::from_str(json).map(String::into_bytes);
            let bytes: Vec<u8> = bytes.or_else(|_| serde_json::from_str(json)).ok()?;
            Some(String::from_utf8(bytes).unwrap_or_else(|error| sha256_of(error.as_bytes())))
        });
        let texts = json.iter().chain(&held);
        let payload = texts.map(|text| of_body(None, text)).collect();
        Self { record_id, payload }
    }

    /// Returns whether the calls before parking were made for a different payload than that of this
    /// `run`, which then must not reuse their results or downstream keys (S3).
    fn differs_from(&self, mark: &ParkedMark) -> bool {
        mark.called_for.as_ref().is_some_and(|parked| {
            !self.payload.is_empty() && self.payload.iter().all(|ours| ours.as_str() != parked)
        })
    }

    /// Copies the step results that were saved before the stream record was parked into the attempt
    /// that reprocesses it, so that those calls are not repeated. Fails if the calls were made for
    /// a different payload, or if there are results but steps are not enabled.
    fn inherit(&self, parked: Record, step_context: &StepContext) -> Result<(), Error> {
        let mark = ParkedMark::read(parked.data.as_ref());
        if mark.as_ref().is_some_and(|mark| self.differs_from(mark)) {
            return Err(Error::new(
                ErrorKind::PayloadMismatch,
                "the parked record may have called other services for another payload, so nothing \
                 was written. Pass the `payload` of the parked item unchanged, or pass `&()` if \
                 your correction does not change the arguments of those calls. More: \
                 docs/outcomes.md#the-key-belongs-to-a-parked-stream-record",
            ));
        }
        let Some(steps) = step_context.steps() else {
            return if parked.steps.is_empty() {
                Ok(())
            } else {
                Err(holds_steps())
            };
        };
        steps.inherit(
            parked.steps,
            mark.is_some_and(|mark| mark.has_called_others),
        );
        Ok(())
    }
}

impl ParkedMark {
    pub(crate) fn read(result: Option<&String>) -> Option<Self> {
        json::from_str(result.filter(|text| text.contains("parked_payload"))?).ok()
    }
}

impl Record {
    /// Returns whether parking has completed the record, so that the handler's writes were not
    /// applied.
    pub fn is_parked(&self) -> bool {
        self.is_completed() && ParkedMark::read(self.data.as_ref()).is_some()
    }

    /// Returns whether a completed record without a [`ParkedMark`] is certainly not parked. The
    /// missing mark does not prove that, because earlier versions of the crate (stored format 1)
    /// parked without a mark. But they also left no result, fingerprint or steps in such a record.
    fn is_unlike_parked(&self) -> bool {
        self.data.is_some() || self.fingerprint.is_some() || !self.steps.is_empty()
    }
}

/// Turns the report of a duplicate into a failure if a stream has parked its key. The work of that
/// key has not been done, so acknowledging the message would lose it.
pub(crate) fn refuse_if_parked(report: &mut Report) {
    if report.outcome != Outcome::Duplicate {
        return;
    }
    let Some(mark) = ParkedMark::read(report.result.as_ref()) else {
        return;
    };
    let what = if mark.has_called_others {
        "a stream record with this key was parked and may have called other services, so nothing \
         was written. Reprocess the parked record, unless that was already done. If this payload \
         needs different calls, undo the earlier calls, delete every item with that \
         `redrive_key`, and use a new key"
    } else {
        "a stream record with this key was parked, so nothing was written. Unless it was already \
         reprocessed, pass the correct payload to `run` with the `redrive_key` of that parked item"
    };
    let error = Error::new(ErrorKind::PayloadMismatch, what);
    (report.outcome, report.reason) = report::outcome_of(&error);
    (report.result, report.error) = (None, Some(error));
}

impl Shared {
    /// If `key` ends in `#redrive`, returns the id of the idempotency record of the parked stream
    /// record that a `run` with this key reprocesses.
    pub(super) fn parked_record_id(&self, key: &RecordKey) -> Option<String> {
        let RecordKey::Own(key) = key else {
            return None;
        };
        let parked = key.strip_suffix(REDRIVE)?;
        Some(Namespace::Messages.record_id(&self.consumer, parked))
    }

    /// Gives the attempt that reprocesses a parked stream record the original downstream keys and
    /// the saved results of steps, so that no provider is charged twice (S1). Fails if the stream
    /// record was in fact processed and not parked, or if its calls were made for a different
    /// payload.
    pub(super) async fn continue_parked(
        &self,
        attempt: &mut Attempt,
        redrive: Redrive,
    ) -> Result<(), Error> {
        if !self.is_disabled {
            // The read is boxed, so that it does not enlarge the future of every `run`.
            let read = Box::pin(
                self.engine
                    .read_with_retries(&redrive.record_id, self.deadlines(attempt.deadline)),
            );
            match read.await? {
                Some(record) if record.is_parked() => {
                    redrive.inherit(record, &attempt.step_context)?
                }
                Some(record) if record.is_completed() && record.is_unlike_parked() => {
                    return Err(Error::new(
                        ErrorKind::InvalidKey,
                        format!(
                            "the message of this redrive key was not parked and has already taken \
                             effect, so nothing was written. If this is new work, choose a key \
                             that does not end in {REDRIVE}"
                        ),
                    ));
                }
                // S3. A message with this key has saved results of steps and is still unfinished.
                // Those results and its downstream keys are that message's, and not this `run`'s.
                Some(record) if !record.steps.is_empty() => {
                    tracing::warn!(
                        target: TARGET,
                        "this key ends in {REDRIVE}, but its record was not parked, so it runs as new work"
                    );
                    return Ok(());
                }
                // The stream record may still have been parked: stored format 1 has no mark, and
                // its records expire. So the `run` goes on, with a warning.
                _ => tracing::warn!(
                    target: TARGET,
                    "this redrive key leads to no parked record, so its work may be repeated. \
                     Check the name of the consumer. If this is new work, choose another key, \
                     because this key gets the same downstream keys as the key without {REDRIVE}"
                ),
            }
        }
        attempt.record_id = redrive.record_id.into();
        Ok(())
    }
}
