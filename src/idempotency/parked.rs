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
//! so that no provider is charged twice. It fails if this consumer has not parked that key.

use serde::{Deserialize, Serialize};

use super::Shared;
use crate::engine::Deadlines;
use crate::error::{Error, ErrorKind, ForeignSteps, RecordError};
use crate::json;
use crate::message::Attempt;
use crate::message::steps::{OpenRun, ParkedAge, RunFault, StepContext};
use crate::protocol::fingerprint::Fingerprint;
use crate::protocol::hash::sha256;
use crate::protocol::record::Moment;
use crate::protocol::record_id::{Namespace, REDRIVE, RecordKey};
use crate::protocol::retention::Retention;
use crate::store::Record;

/// What the user appends to a redrive key to say that this consumer has parked the item, although
/// no [`ParkedMark`] shows it. Stored format 1 has no mark, and its records expire. The suffix is
/// not part of any record's id, so an item takes effect once under both spellings of its key.
const UNMARKED: &str = "#unmarked";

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
    /// Whether the key had the suffix [`UNMARKED`].
    is_unmarked: bool,
    /// The fingerprints of the `run`'s payload. The parked item holds the payload as a string or as
    /// bytes, and the user may pass either that or the decoded value. So there is a fingerprint of
    /// the payload's JSON, and one of the contents of a string or of bytes. One of them has to equal
    /// `ParkedMark::called_for`. The list is empty for `&()`, which is not compared.
    payload: Vec<Fingerprint>,
}

impl Redrive {
    /// Returns `None` unless `key` is a redrive key. Removes the suffix [`UNMARKED`] from the key.
    pub(super) fn take_from_key(key: &mut RecordKey, consumer: &str) -> Option<Self> {
        let RecordKey::Own(key) = key else {
            return None;
        };
        let plain = key.trim_suffix(UNMARKED);
        let record_id = Namespace::Messages.record_id(consumer, plain.strip_suffix(REDRIVE)?);
        let is_unmarked = plain.len() < key.len();
        key.truncate(plain.len());
        Some(Self {
            record_id,
            is_unmarked,
            payload: Vec::new(),
        })
    }

    /// Adds the `run`'s payload, as JSON. `null` says nothing about the parked payload, because it
    /// is also what a user passes for an item that was parked without its payload.
    pub(super) fn with_payload(self, json: &str) -> Self {
        if json == "null" {
            return self;
        }
        let bytes = serde_json::from_str(json).map(String::into_bytes);
        let bytes: Option<Vec<u8>> = bytes.or_else(|_| serde_json::from_str(json)).ok();
        let held = bytes
            .map(|bytes| String::from_utf8(bytes).unwrap_or_else(|error| sha256(error.as_bytes())));
        let texts = [json].into_iter().chain(held.as_deref());
        let payload = texts
            .map(|text| Fingerprint::from_body(None, text))
            .collect();
        Self { payload, ..self }
    }

    /// Returns whether the calls before parking were made for a different payload than that of this
    /// `run`, which then must not reuse their results or downstream keys (S13).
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
            return Err(RecordError::ForeignSteps(ForeignSteps::ParkedPayload).into());
        }
        let Some(steps) = step_context.steps() else {
            return if parked.steps.is_empty() {
                Ok(())
            } else {
                Err(RecordError::HoldsSteps.into())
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

    /// Returns the seconds since a record was parked. No attribute holds that time, but parking
    /// has set the expiration with the longest retention (P1).
    fn parked_for(&self, now: Moment) -> Option<u64> {
        let parked_at = self.expiration?.checked_sub(Retention::LONGEST.as_secs())?;
        Some(now.seconds.saturating_sub(parked_at))
    }

    /// Returns whether a completed record without a [`ParkedMark`] is certainly not parked. The
    /// missing mark does not prove that, because earlier versions of the crate (stored format 1)
    /// parked without a mark. But they also left no result, fingerprint or steps in such a record.
    fn is_unlike_parked(&self) -> bool {
        self.data.is_some() || self.fingerprint.is_some() || !self.steps.is_empty()
    }
}

impl Shared {
    /// Gives the attempt that reprocesses a parked stream record the original downstream keys and
    /// the saved results of steps, so that no provider is charged twice (S1). Fails if this
    /// consumer has not parked the stream record (P4), or if its calls were made for a different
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
            let record = read.await?;
            let now = Moment::at(self.engine.clock.now());
            let seconds = match record {
                Some(record) if record.is_parked() => {
                    let age = record.parked_for(now);
                    redrive.inherit(record, &attempt.step_context)?;
                    age
                }
                record => {
                    self.check_unmarked(&redrive, record.as_ref(), now)?;
                    None
                }
            };
            let retention = self.is_retention_set.then_some(self.retention);
            (attempt.step_context).note_parked_age(ParkedAge { seconds, retention });
        }
        attempt.record_id = redrive.record_id.into();
        Ok(())
    }

    /// Decides on a redrive key whose message has this record without a [`ParkedMark`], or has no
    /// record. Such a key may run only if the user vouches for it, and the record does not show
    /// that the user is wrong.
    fn check_unmarked(
        &self,
        redrive: &Redrive,
        record: Option<&Record>,
        now: Moment,
    ) -> Result<(), Error> {
        let problem = match record {
            Some(record) if record.is_completed() && record.is_unlike_parked() => format!(
                "the message of this redrive key was not parked and has already taken effect, so \
                 nothing was written. If this is new work, choose a key that does not end in \
                 {REDRIVE}"
            ),
            Some(record) if !record.is_completed() && !record.is_expired(now) => format!(
                "the message of this redrive key is unfinished and not parked, so nothing was \
                 written. Let your function complete or park that message. If this is new work, \
                 choose a key that does not end in {REDRIVE}"
            ),
            _ if redrive.is_unmarked => return Ok(()),
            _ => format!(
                "the consumer `{consumer}` has no parked record for this redrive key, so nothing was \
                 written. Reprocess an item only with the consumer and the idempotency table of the \
                 function that has parked it. An item from an early version of this crate has no \
                 attribute `consumer`: if the `id` of such an item begins with `{consumer}#`, append \
                 `{UNMARKED}` to its `redrive_key`. More: docs/parking.md#reprocess-a-parked-item",
                consumer = self.consumer
            ),
        };
        Err(Error::new(ErrorKind::InvalidKey, problem))
    }

    /// Fails if a `run` inside a reprocessed handler has no record, although it may have had one
    /// (P5). The record is read before the claim, because a claim would look the same to the next
    /// attempt as a record from before the parking.
    pub(super) async fn block_if_forgotten(
        &self,
        run: &OpenRun<'_>,
        retention: Retention,
        deadlines: Deadlines,
    ) -> Result<(), Error> {
        let Some(age) = run.outlasting_age(retention) else {
            return Ok(());
        };
        if !self.keeps_records() {
            return Ok(());
        }
        // The read is boxed, so that it does not enlarge the future of every `run`.
        let read = Box::pin(self.engine.read_with_retries(run.record_id(), deadlines));
        // A record that expires between this read and the claim would be replaced, too.
        let end = Moment::at(deadlines.deadline);
        if (read.await?).is_some_and(|record| !record.is_expired(end)) {
            return Ok(());
        }
        // If the handler ignored this error and committed, the work of the `run` could be lost.
        Err(run.block(RunFault::RecordMayHaveExpired(age)))
    }
}
