//! Predicts what the next delivery of a message would do, for tools such as `redrive`.
//!
//! It prepares the message as a delivery would, reads the idempotency record, and checks the
//! claim's condition against that record locally. Nothing is written.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::{StreamExt as _, TryStreamExt as _};

use super::event::{Records, SqsBatch};
use super::record::SqsRecord;
use super::service::SqsService;
use crate::engine;
use crate::error::{Error, Progress, RecordError};
use crate::message::Delivery;
use crate::message::steps::result_names;
use crate::protocol::fingerprint::{Fingerprint, ReadPayload};
use crate::protocol::record::{Lease, Moment};
use crate::protocol::record_id::{Namespace, RecordKey};
use crate::sources::batch::AROUND_THE_HANDLER;
use crate::sources::batch::Adapter as _;
use crate::store::{ClaimRequest, ClaimedSteps, Record, RecordView, Refusal};

const MAX_CONCURRENT_READS: usize = 10;

/// A message, and what its next delivery would do.
#[derive(Debug)]
#[non_exhaustive]
pub struct Preview {
    /// The position of the message in the batch, starting at 0.
    pub position: usize,
    /// The id of the message's idempotency record. `None` if the message has no usable key, or
    /// needs none.
    pub record_id: Option<Arc<str>>,
    /// What the message's next delivery would do.
    pub forecast: Forecast,
    /// Whether the table has a record for the message, even an expired one.
    pub has_record: bool,
    /// Whether the service uses [`Claim::ByVersion`](crate::Claim::ByVersion). The message then has
    /// no record, and its handler always runs.
    pub is_by_version: bool,
    /// The number of step results in the message's record. If the message got a different key,
    /// these steps would run again.
    pub steps: usize,
    /// Whether a stream record with this key was parked. The record is then
    /// completed, although the work was not done.
    pub is_parked: bool,
    /// Whether the record has expired, but is completed or holds step results. A delivery would
    /// repeat that work.
    pub repeats_work: bool,
    /// Whether the record is completed, is not parked, and is not known to belong to a different
    /// payload or consumer. The record may have expired.
    pub is_done: bool,
    /// The record's fingerprint, if it was computed with different settings and could not be
    /// compared. A function with those settings may reject the message as a payload mismatch.
    #[doc(hidden)]
    pub uncompared: Option<Fingerprint>,
    /// Whether a handler with steps has completed the record for a different payload. A delivery
    /// does not compare these payloads, so it would count as a duplicate.
    pub is_done_with_another_payload: bool,
    /// Whether the record is unfinished, has not expired, and was claimed for a different payload.
    /// The message with that payload may still be retried. Whichever message completes first can
    /// make the other a duplicate.
    pub is_begun_with_another_payload: bool,
    /// The message's idempotency record, if the table has a readable one. It may have expired.
    #[doc(hidden)]
    pub record: Option<Record>,
    /// The fingerprint of the message's payload, if the message has a key and the service compares
    /// payloads.
    #[doc(hidden)]
    pub fingerprint: Option<Fingerprint>,
    /// Whether the record has the fingerprint that a delivery of this message would store.
    #[doc(hidden)]
    pub has_same_fingerprint: bool,
    /// The `detail-type` of the EventBridge envelope that was removed from the message.
    #[doc(hidden)]
    pub detail_type: Option<String>,
    /// The message without its envelope, if it has a key.
    #[doc(hidden)]
    pub delivery: Option<Delivery>,
}

/// Whose deliveries a preview predicts.
#[derive(Clone, Copy, PartialEq)]
enum Receiver {
    ThisService,
    /// A function whose handler has an unknown type, and which may have the default comparison.
    AnyType,
}

/// What the next delivery of a message would do, if nothing changes until then.
#[derive(Debug)]
#[non_exhaustive]
pub enum Forecast {
    /// The handler would run, because no record exists or a new attempt may claim it.
    Run,
    /// The message would be acknowledged without running, because it is already done.
    ///
    /// Check [`Preview::is_parked`] before you delete the message: if its key is parked, a delivery
    /// fails instead.
    Duplicate,
    /// The message would be retried, because another attempt holds the key until this time. `None`
    /// means until the record expires.
    InProgress(Option<SystemTime>),
    /// The message would be acknowledged by your [`skip_if`](SqsService::skip_if) rule.
    Skip,
    /// The message would fail with this error before the handler runs.
    Fail(Error),
}

impl<B: Send + 'static> SqsService<B> {
    /// Predicts what the next delivery of each message would do, with the settings of this service.
    /// It reads each record once, and changes nothing.
    ///
    /// Use it in a tool that shows the messages of a dead-letter queue before a redrive. The result
    /// is a forecast: an attempt that runs in the meantime can change it.
    ///
    /// # Errors
    ///
    /// - [`ErrorKind::Event`](crate::ErrorKind::Event) if the input is not a batch of SQS records.
    /// - [`ErrorKind::Store`](crate::ErrorKind::Store) if a record can't be read from the store.
    ///
    /// ```
    /// # use lambda_idempotency::{Error, Forecast, HandlerError, Idempotency, Key, Message, SqsBatch};
    /// # async fn handle(_: Message<serde_json::Value>) -> Result<(), HandlerError> { Ok(()) }
    /// async fn count_open(idempotency: Idempotency, batch: SqsBatch) -> Result<usize, Error> {
    ///     let service = idempotency.sqs(handle).key(Key::body("/payment_id")?);
    ///     let previews = service.preview(batch).await?;
    ///     let open = previews.iter().filter(|preview| matches!(preview.forecast, Forecast::Run));
    ///     Ok(open.count())
    /// }
    /// ```
    pub async fn preview(&self, batch: impl Into<SqsBatch>) -> Result<Vec<Preview>, Error> {
        self.preview_for(Receiver::ThisService, batch.into()).await
    }

    /// Works like [`preview`](Self::preview), but for the CLI, which does not know the type of the
    /// function's handler. If a record has the default fingerprint, a message counts as the same
    /// only if its body has the same bytes. Other records are compared as this service would.
    ///
    /// # Errors
    ///
    /// The same as for `preview`.
    #[doc(hidden)]
    pub async fn preview_for_any_type(&self, batch: SqsBatch) -> Result<Vec<Preview>, Error> {
        self.preview_for(Receiver::AnyType, batch).await
    }

    async fn preview_for(
        &self,
        receiver: Receiver,
        batch: SqsBatch,
    ) -> Result<Vec<Preview>, Error> {
        let records: Vec<SqsRecord> = match batch.read()? {
            Records::Standard(records) => records.collect(),
            Records::Fifo(records) => records,
        };
        let previews = futures_util::stream::iter(records)
            .map(|record| self.preview_record(receiver, record))
            .buffered(MAX_CONCURRENT_READS);
        previews.try_collect().await
    }

    /// Predicts the next delivery of one message. It finds the message's key, reads the idempotency
    /// record, and compares that record with the claim that a delivery would send.
    async fn preview_record(
        &self,
        receiver: Receiver,
        record: SqsRecord,
    ) -> Result<Preview, Error> {
        let position = record.position;
        let shared = self.processor.idempotency.shared();
        let is_by_version = !shared.needs_keys();
        let without_record = |forecast| Preview {
            position,
            record_id: None,
            forecast,
            has_record: false,
            is_by_version,
            steps: 0,
            is_parked: false,
            repeats_work: false,
            is_done: false,
            uncompared: None,
            is_done_with_another_payload: false,
            is_begun_with_another_payload: false,
            record: None,
            fingerprint: None,
            has_same_fingerprint: false,
            detail_type: None,
            delivery: None,
        };
        let prepared = catch_unwind(AssertUnwindSafe(|| self.processor.adapter.prepare(record)));
        let message = match prepared
            .unwrap_or_else(|panic| Err(engine::panicked(AROUND_THE_HANDLER, panic)))
        {
            Ok(Some(message)) => message,
            Ok(None) => return Ok(without_record(Forecast::Skip)),
            Err(error) => return Ok(without_record(Forecast::Fail(error))),
        };
        let key = match &message.key {
            Some(key) if !is_by_version => key,
            _ => return Ok(without_record(Forecast::Run)),
        };
        let record_id = key.record_id(Namespace::Messages, &shared.consumer);
        let view = shared.engine.read(&record_id).await?;
        // The claim of the next delivery, which is never sent.
        let now = shared.engine.clock.now();
        let token = shared.owners(key, None).new_token();
        let lease = Lease::until(now);
        let mut claim = ClaimRequest::new(&*record_id, token, lease, 0, Moment::at(now));
        let mut fingerprints = self.processor.fingerprints(&message);
        fingerprints.add_exact_key(key);
        claim.fingerprint = fingerprints.to_store;
        claim.whole_payload_fingerprint = fingerprints.whole_payload_fingerprint;
        if shared.engine.steps {
            claim.steps = ClaimedSteps::Continue;
        }
        let stored = match &view {
            RecordView::Record(record) => Some(record),
            _ => None,
        };
        let stored_fingerprint = stored.and_then(|record| record.fingerprint.as_ref());
        let service_fingerprint = claim.fingerprint.clone();
        if receiver == Receiver::AnyType
            && let Some(default) =
                stored_fingerprint.and_then(|stored| default_by_bytes(stored, &message.source, key))
        {
            claim.fingerprint = Some(default);
        }
        let living = stored.filter(|record| !record.is_free(claim.now));
        let completed = stored.filter(|record| {
            record.is_completed()
                && !record.is_parked()
                && record.other_owner(&claim.token).is_none()
        });
        let with_work = completed.or(stored.filter(|record| !record.steps.is_empty()));
        let own = claim.fingerprint.as_ref();
        let begun = stored.filter(|record| !record.is_completed() && !record.is_expired(claim.now));
        let fingerprint = living
            .or(with_work)
            .or(begun)
            .and_then(|record| record.fingerprint.clone());
        let steps_fingerprint = claim.whole_payload_fingerprint.as_ref().or(own);
        let is_done_with_another_payload = completed.is_some()
            && fingerprint
                .as_ref()
                .zip(steps_fingerprint)
                .is_some_and(|(stored, ours)| stored.is_for_steps() && stored.contradicts(ours));
        let is_begun_with_another_payload = begun
            .and_then(|record| record.fingerprint.as_ref())
            .is_some_and(|stored| {
                [own, steps_fingerprint]
                    .into_iter()
                    .flatten()
                    .any(|ours| stored.contradicts(ours))
            });
        Ok(Preview {
            position,
            record_id: Some(record_id.into()),
            has_record: !matches!(view, RecordView::Nothing),
            is_by_version,
            steps: living.map_or(0, |record| result_names(&record.steps).count()),
            is_parked: living.is_some_and(Record::is_parked),
            repeats_work: living.is_none() && with_work.is_some(),
            is_done: completed.is_some_and(|record| !record.contradicts(own))
                && !is_done_with_another_payload,
            is_done_with_another_payload,
            is_begun_with_another_payload,
            record: stored.cloned(),
            uncompared: fingerprint.filter(|stored| {
                let differs = |ours: &Fingerprint| !ours.has_same_scheme(stored);
                if stored.is_for_steps() {
                    completed.is_some()
                        && steps_fingerprint
                            .is_some_and(|ours| ours.is_for_steps() && differs(ours))
                } else {
                    own.is_none_or(differs)
                }
            }),
            has_same_fingerprint: own.is_some() && own == stored_fingerprint,
            detail_type: message.source.fields.detail_type.clone(),
            forecast: forecast(view, &claim),
            fingerprint: service_fingerprint,
            delivery: Some(message.source),
        })
    }
}

fn default_by_bytes(
    stored: &Fingerprint,
    delivery: &Delivery,
    key: &RecordKey,
) -> Option<Fingerprint> {
    let payload = ReadPayload {
        body: delivery.body(),
        skipped: Vec::new(),
        detail_type: delivery.fields.detail_type.as_deref(),
        exact_key: key.exact_value(),
    };
    payload.fingerprint(&[]).by_bytes(stored)
}

/// Predicts what would happen if `claim` were sent while the table holds the record in `view`.
fn forecast(view: RecordView, claim: &ClaimRequest) -> Forecast {
    let record = match view {
        RecordView::Nothing => return Forecast::Run,
        RecordView::Record(record) => record,
        RecordView::Unreadable(problem) => {
            return Forecast::Fail(RecordError::Unreadable(problem).into());
        }
    };
    // An attempt takes a free record even if it can't continue that record's steps.
    if record.is_free(claim.now) || claim.applies_to(Some(&record)) {
        return Forecast::Run;
    }
    match claim.classify_refusal(&record) {
        Refusal::PayloadMismatch => {
            // A forecast gets no verdict, so only what the error's text needs is known.
            let progress = if !record.is_completed() && !record.steps.is_empty() {
                Progress::HasSteps
            } else {
                Progress::Claimed { until: None }
            };
            let compared = Fingerprint::comparison(claim.fingerprint.as_ref());
            Forecast::Fail(RecordError::OtherPayload { progress, compared }.into())
        }
        Refusal::OtherOwner(kind) => Forecast::Fail(RecordError::OtherOwner(kind).into()),
        Refusal::HoldsSteps => Forecast::Fail(RecordError::HoldsSteps.into()),
        Refusal::Duplicate => Forecast::Duplicate,
        Refusal::InProgress | Refusal::LeaseLost | Refusal::AlreadyApplied => {
            let end = record
                .lease
                .map(|lease| Duration::from_millis(lease.as_millis()));
            Forecast::InProgress(end.and_then(|end| UNIX_EPOCH.checked_add(end)))
        }
    }
}
