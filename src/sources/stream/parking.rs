//! Parks a stream record that can never be processed, so that it does not block its shard. The
//! record is written to the parking table in the same transaction that completes its key.
//!
//! Only a fault of the record itself parks it. A wrong stream view type or a panic does not,
//! because every record would then be parked.
//!
//! With `key_by`, different payloads can have one key. Suppose that a wrong payload was parked, and
//! its producer sends a corrected one under the same key. That key is completed, so the correction
//! would be dropped as a duplicate. The idempotency record therefore stores a fingerprint of the
//! parked payload. A payload that differs is parked too, under its *identity*: the default key,
//! which is made of the ids that the stream has given the record. The same happens if another
//! payload has completed the key or has run steps under it, because the record would otherwise block
//! its shard.

use std::borrow::Cow;
use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::SystemTime;

use aws_sdk_dynamodb::types::AttributeValue;
use tracing::Span;

use super::large_payload::{MAX_PAYLOAD_BYTES, split_payload};
use super::payload::{HEADERS, PAYLOAD, payload_text};
use crate::engine::{self, AttemptReport, Protection, Success, Surroundings};
use crate::error::{Error, ErrorKind, Progress};
use crate::idempotency::{Hints, KeyOrUnprotected, ParkedMark, Shared};
use crate::json;
use crate::message::steps::{Ended, StepContext, StepSummary};
use crate::message::{Attempt, Origin, SourceKind};
use crate::protocol::fingerprint::{Fingerprint, Fingerprints};
use crate::protocol::hash::sha256;
use crate::protocol::machine::Mode;
use crate::protocol::record_id::{REDRIVE, RecordKey};
use crate::protocol::verdict::Verdict;
use crate::report::{Outcome, Reason, Report};
use crate::runtime::clock::epoch_millis;
use crate::runtime::mutex::locked;
use crate::sources::batch::{Circumstances, MESSAGES};
use crate::transaction::Prepared;
use crate::transaction::item::Item;
use crate::transaction::write::Write;

/// The size limit for each other attribute of a parked item, such as the record's key or its
/// headers.
const MAX_ATTRIBUTE_BYTES: usize = 16 * 1024;

const MAX_REASON_CHARS: usize = 2_000;

const UNKNOWN_KEY: &str = "its key or fingerprint is unknown, so run it within the retention; after that, first make sure \
                           that no other sending of it took effect";

const OTHER_WAS_PARKED: &str = "another payload under this key was parked, and both have one `redrive_key`, so only the \
     one that is reprocessed first takes effect. More: docs/parking.md#special-cases-with-key_by";

const OTHER_WAS_COMPLETED: &str = "another payload under this key has taken effect, so this item has no `redrive_key`. Do not \
     just resend it with a new key, because it would be applied on top of that payload. \
     More: docs/parking.md#special-cases-with-key_by";

const OTHER_MAY_HAVE_CALLED: &str = "another payload under this key may have taken effect, in whole or in part, and its \
     retries may still commit. Do not just reprocess or resend either payload, because that can repeat work. \
     More: docs/parking.md#if-another-payload-under-this-key-may-have-taken-effect";

/// Everything that is needed to park one stream record, in case it cannot be processed.
pub(super) struct ParkingContext {
    table: Arc<str>,
    consumer: Arc<str>,
    key: ParkedKey,
    source: SourceKind,
    /// The id of the record in its stream.
    record: Option<Box<str>>,
    sent_at: Option<SystemTime>,
    now_seconds: u64,
    /// Returns the attributes that hold the payload, the key and the headers. Few records are parked,
    /// so it is called only when one is.
    make_content: Box<dyn Fn() -> Item + Send + Sync>,
    content: OnceLock<Item>,
    /// The reason why the record was parked, kept for its report.
    error: Mutex<Option<Error>>,
    /// Whether the handler may have called another service for this record.
    has_called_others: AtomicBool,
}

/// The key whose idempotency record is completed when a stream record is parked. The *identity* of
/// a stream record is its default key, which is made of the ids that the stream has given it.
pub(super) enum ParkedKey {
    /// The record's identity in its stream, for a service that uses the default key.
    Identity(String),
    /// The record's identity in its stream, because the user's key can't be read. If the record is
    /// reprocessed and the producer also sends it again, both take effect.
    Unknown(String),
    /// The user's key, which other payloads may have, too.
    FromBody {
        key: String,
        identity: Option<String>,
    },
}

impl ParkingContext {
    pub(super) fn new(
        table: Arc<str>,
        (consumer, now_seconds): (&Arc<str>, u64),
        key: ParkedKey,
        origin: Origin<'_>,
        make_content: impl Fn() -> Item + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            table,
            consumer: Arc::clone(consumer),
            key,
            source: origin.kind,
            record: origin.id.map(Box::from),
            sent_at: origin.sent_at,
            now_seconds,
            make_content: Box::new(make_content),
            content: OnceLock::new(),
            error: Mutex::default(),
            has_called_others: AtomicBool::new(false),
        })
    }

    /// Notes the calls of a handler that has ended, in case a later attempt parks the record.
    pub(super) fn note_calls(&self, ended: &Ended) {
        self.has_called_others
            .fetch_or(ended.may_have_called(), Ordering::Relaxed);
    }

    /// Returns the transaction that writes the record to the parking table, with `error` as the
    /// reason.
    pub(super) fn park(&self, error: Error, step_context: &Arc<StepContext>) -> Prepared {
        let summary = StepSummary::read(step_context);
        self.park_for(engine::with_summary(error, &summary), step_context)
    }

    /// Like `park`, for an error that already lists the handler's calls.
    fn park_for(&self, error: Error, step_context: &Arc<StepContext>) -> Prepared {
        let has_called_others = Ended::new(step_context, Vec::new()).may_have_called()
            || self.has_called_others.load(Ordering::Relaxed);
        let marked = |puts| self.write_set(puts, has_called_others);
        match &self.key {
            ParkedKey::Identity(key) => marked(self.puts(key, self.item(Some(key), error))),
            ParkedKey::Unknown(identity) => {
                let error = error.with_note(UNKNOWN_KEY);
                marked(self.puts(identity, self.item(None, error)))
            }
            ParkedKey::FromBody { key, identity } => {
                let item = self.item(Some(key), error);
                // The parking table may still hold an item with this key whose idempotency record
                // has expired. That item is the only copy of its payload and must not be
                // overwritten, so the alternative parks this record under its identity.
                let second = self.puts(identity.as_ref().unwrap_or(key), item.clone());
                Prepared {
                    alternative: Some(Box::new(Prepared {
                        position: 1,
                        ..marked(second)
                    })),
                    ..marked(if_new(self.puts(key, item)))
                }
            }
        }
    }

    /// Returns the transaction that applies `puts` to the parking table. It stores a `ParkedMark` as
    /// the result in the idempotency record, so that later deliveries can tell that the key was
    /// parked.
    fn write_set(&self, puts: Vec<Write>, has_called_others: bool) -> Prepared {
        let mark = ParkedMark {
            parked_payload: self.fingerprint(),
            has_called_others,
            called_for: has_called_others.then(|| {
                Fingerprint::from_body(None, &self.text(PAYLOAD))
                    .as_str()
                    .to_owned()
            }),
            is_begun_anew: false,
        };
        Prepared {
            data: serde_json::to_string(&mark).ok(),
            writes: puts,
            leaves_work_undone: true,
            ..Prepared::nothing()
        }
    }

    fn content(&self) -> &Item {
        self.content.get_or_init(&self.make_content)
    }

    fn text(&self, name: &str) -> Cow<'_, str> {
        self.content().get(name).map_or_default(payload_text)
    }

    /// Returns a hash of the payload and headers, which tells a corrected record from one that was
    /// only sent again. It is exact, because a correction may change only a header, or `4.0` to
    /// `4`.
    fn fingerprint(&self) -> String {
        let content = [self.text(PAYLOAD), self.text(HEADERS)].concat();
        match self.source {
            // The attributes of an item have no order.
            SourceKind::DynamoDbStream => sha256(json::canonical(&content).unwrap_or(content)),
            _ => sha256(content),
        }
    }

    /// Builds the item for the parking table, without its `id`, and keeps `error` for the report.
    /// `redriven` is the key from which the item's `redrive_key` for reprocessing is made. An
    /// attribute that is too large is left out, and the item's `reason` says so.
    fn item(&self, redriven: Option<&str>, mut error: Error) -> Item {
        let parked_at = AttributeValue::N(self.now_seconds.to_string());
        let mut item = Item::from([
            text("consumer", &*self.consumer),
            text("source", self.source.as_str()),
            ("parked_at".to_owned(), parked_at),
        ]);
        item.extend(self.record.as_deref().map(|id| text("record", id)));
        if let Some(time) = self.sent_at {
            let millis = AttributeValue::N(epoch_millis(time).to_string());
            item.insert("sent_at_ms".to_owned(), millis);
        }
        for (name, value) in self.content() {
            let max_bytes = if name == PAYLOAD {
                MAX_PAYLOAD_BYTES
            } else {
                MAX_ATTRIBUTE_BYTES
            };
            if stored_bytes(value) <= max_bytes {
                item.insert(name.clone(), value.clone());
            } else {
                let detail = format!(
                    "`{name}` is too large to be parked, so read it from the stream before it expires"
                );
                error = Error::new(error.kind(), detail).with_source(error);
            }
        }
        let is_too_long = redriven.is_some_and(|key| key.len() > MAX_ATTRIBUTE_BYTES);
        if is_too_long {
            error = error.with_note(&format!(
                "`redrive_key` is too large to be parked: it is the record's key and {REDRIVE}"
            ));
        }
        let redriven = if is_too_long { None } else { redriven };
        let reason: String = error.to_string().chars().take(MAX_REASON_CHARS).collect();
        item.extend([text("reason", reason)]);
        item.extend(redriven.map(|key| text("redrive_key", [key, REDRIVE].concat())));
        *locked(&self.error) = Some(error);
        item
    }

    /// Returns the put of the parked item, followed by those of the further items of a large payload.
    fn puts(&self, key: &str, mut item: Item) -> Vec<Write> {
        let id = MESSAGES.record_id(&self.consumer, key);
        let parts = split_payload(&id, &mut item);
        item.extend([text("id", id)]);
        let items = std::iter::once(item).chain(parts);
        items.map(|item| Write::put(&self.table, item)).collect()
    }
}

/// Makes the first of these puts fail if its item exists.
fn if_new(mut puts: Vec<Write>) -> Vec<Write> {
    if let Some(first) = puts.first_mut() {
        let mut action = first.action().clone();
        if let Some(put) = &mut action.put {
            put.condition_expression = Some("attribute_not_exists(id)".to_owned());
        }
        *first = action.into();
    }
    puts
}

impl ParkingContext {
    /// Returns the report of a stream record, after it has parked the record if that is the verdict.
    /// If the record's key is its own, another attempt parks it under that key. If another payload has
    /// taken the key, the record is parked under its identity.
    pub(super) async fn conclude(
        &self,
        mut ended: AttemptReport,
        circumstances: Circumstances<'_>,
    ) -> Report {
        let is_to_park = |error: &Error| match error.verdict(circumstances.redelivery) {
            Verdict::Park => true,
            Verdict::Block
            | Verdict::FailAlone
            | Verdict::Wait
            | Verdict::Skip
            | Verdict::Replay => false,
        };
        match ended.result {
            Err(error) if is_to_park(&error) && error.other_payload().is_none() => {
                let write_set = |attempt: Attempt| self.park_for(error, &attempt.step_context);
                // Boxed, so that records without such a failure are no larger.
                let parked = Box::pin(attempt_again(circumstances, None, write_set)).await;
                ended = parked.after(ended.totals);
            }
            _ => {}
        }
        if let Some((identity, write_set)) = self.on_key_conflict(&ended.result, is_to_park) {
            let again = attempt_again(circumstances, Some(identity), |_| write_set);
            ended = Box::pin(again).await.after(ended.totals);
        }
        let mut report = circumstances.report(ended);
        self.note_parking(&mut report);
        report
    }

    /// Returns the stream record's identity, and the transaction that parks the record under it, if
    /// `result` shows that the key from `key_by` is taken by a different payload.
    fn on_key_conflict(
        &self,
        result: &Result<Success, Error>,
        is_to_park: impl Fn(&Error) -> bool,
    ) -> Option<(RecordKey, Prepared)> {
        let ParkedKey::FromBody {
            key,
            identity: Some(identity),
        } = &self.key
        else {
            return None;
        };
        let (mark, is_completed) = match result {
            Err(error) if is_to_park(error) => match error.other_payload()? {
                Progress::Completed { result, .. } => (ParkedMark::read(result.as_ref()), true),
                Progress::Claimed { .. } | Progress::HasSteps => (None, false),
            },
            // The mark of a parked key is compared even if the service compares nothing.
            Ok(Success::Duplicate { data, .. }) => {
                let has_other_payload =
                    |mark: &ParkedMark| mark.parked_payload != self.fingerprint();
                (
                    Some(ParkedMark::read(data.as_ref()).filter(has_other_payload)?),
                    true,
                )
            }
            Ok(Success::Completed { .. }) | Err(_) => return None,
        };
        // P3. With a redrive key, this payload would be applied on top of a completed one, or reuse
        // the calls that were made for another (S13).
        let (redriven, detail) = match mark {
            Some(mark) if !mark.has_called_others => (Some(key.as_str()), OTHER_WAS_PARKED),
            None if is_completed => (None, OTHER_WAS_COMPLETED),
            _ => (None, OTHER_MAY_HAVE_CALLED),
        };
        let error = Error::new(ErrorKind::PayloadMismatch, detail);
        Some((
            RecordKey::Own(identity.clone()),
            self.write_set(self.puts(identity, self.item(redriven, error)), false),
        ))
    }

    /// Adds to the report that the record was parked, and why, if that is the case.
    fn note_parking(&self, report: &mut Report) {
        let mark = report
            .result
            .take_if(|result| ParkedMark::read(Some(result)).is_some());
        if mark.is_some() {
            report.reason = Some(Reason::Parked);
            // If the parking table already has an item under this key, `park` uses an alternative
            // to store the record. A report names only the alternatives that the handler has added.
            report.alternative = None;
        }
        let mut why = locked(&self.error);
        if let Some(why) = why.take_if(|_| report.outcome != Outcome::Duplicate) {
            report.error = Some(match report.error.take() {
                Some(error) => {
                    error.with_note(&format!("while parking the record for this reason: {why}"))
                }
                None => why,
            });
        }
    }
}

/// Makes another attempt for the record, which commits the result of `write_set`. That attempt has the
/// record's key, or else `identity`.
async fn attempt_again(
    circumstances: Circumstances<'_>,
    identity: Option<RecordKey>,
    write_set: impl FnOnce(Attempt) -> Prepared + Send,
) -> AttemptReport {
    let shared = circumstances.shared;
    let deadlines = circumstances.deadlines;
    let protection = match identity {
        Some(identity) => protect_identity(identity, shared),
        None => circumstances.protection.clone(),
    };
    let engine = &shared.engine;
    let alone = Surroundings::default();
    let now = engine.clock.now();
    let handler = |attempt| ready(Ok(write_set(attempt)));
    engine
        .attempt(protection, deadlines, now, alone, handler)
        .await
}

fn protect_identity(identity: RecordKey, shared: &Shared) -> Protection {
    let subject = KeyOrUnprotected::Key {
        namespace: MESSAGES,
        key: identity,
        fingerprints: Fingerprints::only(None),
        retention: shared.retention,
    };
    let (mut protection, _) = shared.protect(subject, Hints::default(), &Span::none());
    // No handler runs, so a claim would protect nothing. After a crash, it would only use up the
    // stream's retries.
    if protection.mode == Mode::ClaimFirst {
        protection.mode = Mode::ClaimAtCommit;
    }
    protection
}

fn text(name: &str, text: impl Into<String>) -> (String, AttributeValue) {
    (name.to_owned(), AttributeValue::S(text.into()))
}

fn stored_bytes(value: &AttributeValue) -> usize {
    match value {
        AttributeValue::S(text) => text.len(),
        AttributeValue::B(bytes) => bytes.as_ref().len(),
        // DynamoDB adds up to 4 bytes for each element.
        AttributeValue::L(values) => values.iter().map(|value| 4 + stored_bytes(value)).sum(),
        _ => 0,
    }
}
