//! Predicts what the function would do with each dead letter.
//!
//! It builds an SQS service with the function's options and calls `SqsService::preview`, which
//! reads the records. It then adds what a preview can't know: the records of its `Idempotency::run`
//! calls, the notes of earlier redrives, and a [`Suspicion`] if the record suggests
//! that the function has other settings.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::time::SystemTime;

use aws_sdk_sqs::types::Message;
use clap::ValueEnum as _;
use futures_util::future::try_join_all;
use lambda_idempotency::internal::{Fingerprint, Moment, Record, RecordView, Status};
use lambda_idempotency::{
    Delivery, DynamoDbStore, Envelope, Error, Forecast, HandlerError, Idempotency,
    Message as Received,
};
use lambda_idempotency_rules::for_shell;

use super::assessment::Assessment;
use super::conflicts::{Conflicts, Payload};
use super::forecast::{has_unreadable_record, is_about_to_end, is_key_only, overtakes};
use super::notes::{Note, Notes};
use super::seen_work::SeenWork;
use super::suspicion::Suspicion;
use super::traces::state_under;
use super::{event, identity};
use crate::args::{Function, OriginalId, Wrapping};
use crate::clients::{retry_read, store};
use crate::failure::{Failure, read_failed};
use crate::keys::{self, KeyPlace};
use crate::record_id::RecordId;
use crate::records::{State, has_work, noted_runs, read_any};

/// The forecast for a message, with everything else that was read about its key.
pub(super) struct Verdict {
    pub(super) assessment: Assessment,
    /// Why the forecast may be wrong, for example because the record was written with other
    /// settings.
    pub(super) suspicion: Option<Suspicion>,
    /// Whether the message has a key, but does not fit `--envelope` or `--fingerprint-at`. Its
    /// record was then not read.
    pub(super) has_unread_key: bool,
    pub(super) payload: Option<Payload>,
    /// The key and payload that the message would have with another `--envelope`, if that option
    /// may be wrong.
    other_payload: Option<Payload>,
    pub(super) note: Option<Note>,
    /// The record of an `Idempotency::run` call with the same key, if that `run` has done work.
    pub(super) run: Option<Record>,
    /// The records of the `run`s with other keys that have begun a step inside the handler.
    pub(super) noted_runs: Vec<(RecordId, Record)>,
    /// The id of a moved message with the same key and another payload.
    pub(super) moved_rival: Option<String>,
}

impl Verdict {
    pub(super) fn note_payloads(&self, message: &Message, conflicts: &mut Conflicts) {
        for payload in [&self.payload, &self.other_payload] {
            conflicts.note(message.message_id().unwrap_or_default(), payload.as_ref());
        }
    }
}

/// Predicts the function's decisions about messages, without running its handler.
pub(super) struct Judge {
    idempotency: Idempotency,
    client: aws_sdk_dynamodb::Client,
    table: String,
    store: DynamoDbStore,
    pub(super) notes: Notes,
    key: lambda_idempotency::Key,
    places: Vec<KeyPlace>,
    /// Whether the message id is the key, or a part of it.
    pub(super) uses_identity: bool,
    envelope: Envelope,
    /// Whether `--envelope` was left out, so that `none` is assumed.
    assumes_envelope: bool,
    fingerprint_at: Vec<String>,
    original_id: Option<OriginalId>,
    trusts_options: bool,
    pub(super) seen_work: SeenWork,
    /// The record id and fingerprint of each message whose key was in use, at an earlier read, by
    /// what may be a different payload.
    rivaled: RefCell<HashSet<(String, Option<Fingerprint>)>>,
    /// The first suspicion about each message, by its id.
    suspicions: RefCell<HashMap<String, Suspicion>>,
}

impl Judge {
    pub(super) fn new(
        client: aws_sdk_dynamodb::Client,
        function: &Function,
    ) -> Result<Self, Failure> {
        let store = store(client.clone(), &function.table);
        // Steps are always turned on. If a record holds results of steps, the function that wrote
        // them will reuse them, and the preview has to do the same.
        let builder = Idempotency::builder(store.clone())
            .consumer(&function.consumer)
            .strict_steps();
        let idempotency = builder
            .build()
            .map_err(|error| Failure::new(error.to_string()))?;
        Ok(Self {
            idempotency,
            store,
            seen_work: SeenWork::new(client.clone(), &function.table),
            notes: Notes::new(client.clone(), &function.table),
            client,
            table: function.table.clone(),
            key: keys::key(&function.key)?,
            places: function.key.clone(),
            uses_identity: function.key.contains(&KeyPlace::MessageId),
            envelope: function.envelope.unwrap_or(Wrapping::None).into(),
            assumes_envelope: function.envelope.is_none(),
            fingerprint_at: function.fingerprint_at.clone(),
            original_id: function.original_id,
            trusts_options: function.trust_options,
            rivaled: RefCell::default(),
            suspicions: RefCell::default(),
        })
    }

    /// Returns whether a permission to read or write notes was missing. This redrive may then have
    /// missed an earlier one, or a later redrive may miss this one.
    pub(super) fn lacks_notes(&self) -> bool {
        self.notes.were_denied() || !self.seen_work.is_complete()
    }

    /// Returns whether a move would give this message another key.
    pub(super) fn loses_key(&self, message: &Message) -> bool {
        self.uses_identity
            && !self
                .marked(message)
                .is_some_and(|marked| identity::fits(&marked))
    }

    /// Returns the message with its original message id in an attribute. Returns `None` if that
    /// would change an attribute that is part of the key.
    pub(super) fn marked(&self, message: &Message) -> Option<Message> {
        let former_id = if self.original_id == Some(OriginalId::Use) {
            identity::unverified_id(message)
        } else {
            None
        };
        let marked = identity::marked(message, former_id);
        let is_changed = |place: &KeyPlace| match place {
            KeyPlace::Attribute(name) => {
                identity::attribute(&marked, name) != identity::attribute(message, name)
            }
            _ => false,
        };
        (!self.places.iter().any(is_changed)).then_some(marked)
    }

    /// Returns whether the key depends on the attribute `OriginalMessageId`, and `--original-id`
    /// does not say whether to trust it.
    fn has_two_keys(&self, message: &Message) -> bool {
        self.uses_identity
            && self.original_id.is_none()
            && identity::unverified_id(message).is_some()
    }

    /// Returns a verdict for each message, in the same order. Each message is judged with the
    /// original message id that it would carry after a move.
    pub(super) async fn judge(
        &self,
        messages: &[Message],
        arn: &str,
    ) -> Result<Vec<Verdict>, Failure> {
        let mut verdicts = Vec::new();
        if messages.is_empty() {
            return Ok(verdicts);
        }
        let mut assessments = self
            .assess(messages, arn, self.envelope, &self.fingerprint_at)
            .await?;
        let runs = try_join_all(
            assessments
                .iter_mut()
                .map(|assessment| self.read_run_record(assessment)),
        )
        .await?;
        let (runs, suspicions): (Vec<_>, Vec<_>) = runs.into_iter().unzip();
        self.seen_work.compare(&mut assessments, &runs).await?;
        self.remember_rivals(&mut assessments);
        for ((message, mut assessment), (run, run_suspicion)) in messages
            .iter()
            .zip(assessments)
            .zip(runs.into_iter().zip(suspicions))
        {
            let noted_runs = self.read_noted_runs(&mut assessment).await?;
            let mut other_payload = None;
            let suspicion = match &assessment.uncompared {
                _ if self.has_two_keys(message) => Some(Suspicion::TwoIds),
                _ if run_suspicion.is_some() => run_suspicion,
                Some(stored) => {
                    let envelope_suspicion =
                        self.suspect_envelope(message, arn, &assessment).await?;
                    Some(envelope_suspicion.unwrap_or_else(|| self.uncompared(stored)))
                }
                None if is_key_only(&assessment)
                    && !assessment.repeats_work
                    && !self.fingerprint_at.is_empty() =>
                {
                    Some(Suspicion::NoFingerprint)
                }
                // Only the message's own record confirms the key. A handler may pass any value of
                // the message to `run`, so the record of such a `run` proves nothing.
                None if assessment.record.is_none() && !has_unreadable_record(&assessment) => self
                    .suspect_key(message, arn, &assessment)
                    .await?
                    .map(|(why, payload)| {
                        other_payload = payload;
                        why
                    }),
                None => self.suspect_envelope(message, arn, &assessment).await?,
            };
            let suspicion = self.remember_suspicion(message, &assessment, suspicion);
            let payload = match assessment.record_id {
                Some(_) => Payload::new(&assessment),
                None => self.whole_payload(message, arn).await?,
            };
            let has_unread_key = assessment.record_id.is_none() && payload.is_some();
            verdicts.push(Verdict {
                // If the key is the message id, no other body can have it, so no note is needed.
                note: if self.uses_identity {
                    None
                } else {
                    Note::new(message, &assessment)
                },
                payload,
                other_payload,
                moved_rival: None,
                run,
                noted_runs,
                assessment,
                suspicion,
                has_unread_key,
            });
        }
        let rivals = verdicts
            .iter()
            .map(|verdict| self.notes.rival(verdict.note.as_ref()));
        let rivals = try_join_all(rivals).await?;
        for (verdict, rival) in verdicts.iter_mut().zip(rivals) {
            verdict.moved_rival = rival;
        }
        Ok(verdicts)
    }

    /// Assesses each message, to find its record's id and its body without the envelope.
    pub(super) async fn find_keys(
        &self,
        messages: &[Message],
        arn: &str,
    ) -> Result<Vec<Assessment>, Failure> {
        self.assess(messages, arn, self.envelope, &[]).await
    }

    /// Returns the suspicion that counts for a message. For a message that would run, that is the
    /// first suspicion of any read: the record that caused it may be gone by the second read, but
    /// that does not resolve the suspicion.
    fn remember_suspicion(
        &self,
        message: &Message,
        assessment: &Assessment,
        suspicion: Option<Suspicion>,
    ) -> Option<Suspicion> {
        let mut suspicions = self.suspicions.borrow_mut();
        let id = message.message_id().unwrap_or_default();
        if let Some(suspicion) = &suspicion {
            suspicions
                .entry(id.to_owned())
                .or_insert_with(|| suspicion.clone());
        }
        match assessment.forecast {
            Forecast::Run => suspicions.get(id).cloned(),
            _ => suspicion,
        }
    }

    /// Marks a message's key as begun with another payload if an earlier read of its record has
    /// shown that.
    fn remember_rivals(&self, assessments: &mut [Assessment]) {
        let mut rivaled = self.rivaled.borrow_mut();
        for assessment in assessments {
            let Some(id) = assessment.record_id.as_deref() else {
                continue;
            };
            // Suppose that another payload held the key at the first read. Once its attempt has
            // failed or timed out, the record may no longer show that, but SQS will still deliver
            // that message again.
            let payload = (id.to_owned(), assessment.fingerprint.clone());
            let is_held = matches!(assessment.forecast, Forecast::InProgress(_));
            let is_compared = assessment.uncompared.is_none()
                && assessment
                    .record
                    .as_ref()
                    .is_some_and(|record| record.fingerprint.is_some());
            if assessment.is_begun_with_another_payload
                || (is_held && !is_compared && !self.uses_identity)
            {
                rivaled.insert(payload);
            } else if matches!(assessment.forecast, Forecast::Run) && !is_compared {
                assessment.is_begun_with_another_payload = rivaled.contains(&payload);
            }
        }
    }

    /// Reads the record of an `Idempotency::run` call with the message's key, and adds what it
    /// shows to the assessment. That record remains when the message's claim is released, and later
    /// attempts do not extend its retention.
    ///
    /// Returns the record if the `run` has done work, and a suspicion if the message must be held
    /// because of it.
    async fn read_run_record(
        &self,
        assessment: &mut Assessment,
    ) -> Result<(Option<Record>, Option<Suspicion>), Failure> {
        if matches!(assessment.forecast, Forecast::Duplicate) {
            return Ok((None, None));
        }
        let id = assessment.record_id.as_deref();
        let Some(id) = id.and_then(|id| RecordId::parse(id).run()) else {
            return Ok((None, None));
        };
        let run = match read_any(&self.store, &id).await? {
            RecordView::Nothing => return Ok((None, None)),
            RecordView::Record(run) => run,
            _ => return Ok((None, Some(Suspicion::UnreadableRun))),
        };
        let has_work = has_work(&run);
        assessment.has_record = true;
        assessment.repeats_work |= has_work && is_about_to_end(&run);
        let is_held = matches!(assessment.forecast, Forecast::Run)
            && !self.uses_identity
            && State::from_record(&run, Moment::at(SystemTime::now())) == State::InProgress;
        Ok((
            has_work.then_some(run),
            is_held.then_some(Suspicion::HeldRun),
        ))
    }

    /// Reads the records of the `run`s with other keys that the message's record notes. If one of them
    /// expires before the delivery, the handler repeats its steps, which the assessment then shows.
    async fn read_noted_runs(
        &self,
        assessment: &mut Assessment,
    ) -> Result<Vec<(RecordId, Record)>, Failure> {
        let same_key = (assessment.record_id.as_deref()).and_then(|id| RecordId::parse(id).run());
        let unfinished =
            (assessment.record.iter()).filter(|record| record.status != Status::Completed);
        let ids = Vec::from_iter(unfinished.flat_map(noted_runs));
        let mut runs = Vec::new();
        for id in ids {
            if same_key.as_ref() != Some(&id)
                && let RecordView::Record(run) = read_any(&self.store, &id).await?
            {
                assessment.repeats_work |= has_work(&run) && is_about_to_end(&run);
                runs.push((id, run));
            }
        }
        Ok(runs)
    }

    /// Returns the payload of a message that has a key, but does not fit `--envelope` or
    /// `--fingerprint-at`. Such a message may be the correction of another dead letter, so it
    /// counts in the search for conflicts.
    async fn whole_payload(
        &self,
        message: &Message,
        arn: &str,
    ) -> Result<Option<Payload>, Failure> {
        let others = Wrapping::value_variants()
            .iter()
            .map(|&wrapping| wrapping.into());
        for envelope in std::iter::once(self.envelope).chain(others) {
            let mut assessments = self
                .assess(std::slice::from_ref(message), arn, envelope, &[])
                .await?;
            if let Some(assessment) = assessments.first_mut()
                && let Some(payload) = Payload::new(assessment)
            {
                // Note the work under this key, because a later redrive with corrected options
                // needs to know of it.
                let (run, _) = self.read_run_record(assessment).await?;
                self.seen_work.compare(&mut assessments, &[run]).await?;
                return Ok(Some(payload.failing()));
            }
        }
        Ok(None)
    }

    /// Checks whether a message without a record would have a different key, or a record, with
    /// another `--envelope`. For example, the pointer `/id` fits both an EventBridge event and its
    /// `detail`.
    async fn suspect_key(
        &self,
        message: &Message,
        arn: &str,
        own: &Assessment,
    ) -> Result<Option<(Suspicion, Option<Payload>)>, Failure> {
        let body = message.body().unwrap_or_default();
        let may_be_wrapped = body.contains("detail-type") || body.contains("TopicArn");
        if (self.trusts_options && !self.assumes_envelope)
            || !may_be_wrapped
            || own.record_id.is_none()
        {
            return Ok(None);
        }
        let other = match self.envelope {
            Envelope::None => Envelope::Detect,
            _ => Envelope::None,
        };
        let others = self
            .assess(std::slice::from_ref(message), arn, other, &[])
            .await?;
        let differs =
            |other: &Assessment| other.record_id.is_some() && other.record_id != own.record_id;
        let mut has_record = others.iter().any(|other| other.has_record);
        for id in others
            .iter()
            .filter(|other| differs(other))
            .flat_map(|other| &other.record_id)
        {
            let id = RecordId::parse(id);
            has_record = has_record || state_under(&self.client, &self.table, &id).await?.is_some();
        }
        let advice = if self.assumes_envelope {
            others.iter().any(differs).then_some(Suspicion::TwoKeys)
        } else {
            has_record.then_some(Suspicion::OtherEnvelope)
        };
        Ok(advice.map(|why| (why, others.first().and_then(Payload::new))))
    }

    /// Checks whether a payload that seems to differ from its record would match with another
    /// `--envelope`. Neither the default fingerprint nor the one that is stored with steps names its
    /// envelope, so each is tried.
    async fn suspect_envelope(
        &self,
        message: &Message,
        arn: &str,
        own: &Assessment,
    ) -> Result<Option<Suspicion>, Failure> {
        let is_mismatch =
            matches!(&own.forecast, Forecast::Fail(error) if error.is_payload_mismatch());
        let stored = own
            .record
            .as_ref()
            .and_then(|record| record.fingerprint.as_ref());
        let is_default = stored.is_some_and(is_default);
        let may_fit_another = if is_default {
            !own.has_same_fingerprint && self.fingerprint_at.is_empty()
        } else {
            own.uncompared.is_none()
                && ((is_mismatch && own.steps > 0)
                    || own.is_done_with_another_payload
                    || (overtakes(own) && stored.is_some_and(Fingerprint::is_for_steps)))
        };
        if !may_fit_another {
            return Ok(None);
        }
        let fits = |other: &Assessment| {
            if is_default {
                return other.has_same_fingerprint && other.record_id == own.record_id;
            }
            matches!(other.forecast, Forecast::Run | Forecast::Duplicate)
                && !other.is_done_with_another_payload
                && !other.is_begun_with_another_payload
                && other.record_id == own.record_id
                && other.uncompared.is_none()
        };
        for &envelope in Wrapping::value_variants() {
            let others = self
                .assess(
                    std::slice::from_ref(message),
                    arn,
                    envelope.into(),
                    &self.fingerprint_at,
                )
                .await?;
            if others.iter().any(fits)
                && let Some(option) = envelope.to_possible_value()
            {
                let name = option.get_name();
                return Ok(Some(if is_default {
                    Suspicion::Uncompared(Some(format!("--envelope {name}")))
                } else {
                    Suspicion::EnvelopeOfSteps(name.to_owned())
                }));
            }
        }
        Ok(None)
    }

    /// Returns the suspicion for a fingerprint that was made with other settings. It names the
    /// options that match those settings.
    pub(super) fn uncompared(&self, stored: &Fingerprint) -> Suspicion {
        match (is_default(stored), self.fingerprint_at.is_empty()) {
            (true, true) => Suspicion::OneDetailType,
            (true, false) => Suspicion::Uncompared(Some("no --fingerprint-at".to_owned())),
            (false, _) => Suspicion::Uncompared(options(stored)),
        }
    }

    async fn assess(
        &self,
        messages: &[Message],
        arn: &str,
        envelope: Envelope,
        pointers: &[String],
    ) -> Result<Vec<Assessment>, Failure> {
        let mut service = self
            .idempotency
            .sqs_with(
                |_: &Delivery| Ok::<(), HandlerError>(()),
                async |_: Received<()>| Ok(()),
            )
            .key(self.key.clone())
            .envelope(envelope)
            // Conflicts and notes use this fingerprint, because it does not depend on the
            // handler's type, or on whether the function compares bodies.
            .fingerprint_body();
        let failure = |error: Error| Failure::new(error.to_string());
        for pointer in pointers {
            service = service.fingerprint_at(pointer).map_err(failure)?;
        }
        // Each read is retried by itself. If the table throttles, ten reads in a row rarely all
        // succeed.
        let previews = messages.iter().map(async |message| {
            let marked = [self.marked(message).unwrap_or_else(|| message.clone())];
            let batch = event::batch(&marked, arn)?;
            let previews = retry_read(async || {
                // A function with `fingerprint_at` does not compare a default fingerprint.
                if pointers.is_empty() {
                    service.preview_for_any_type(batch.clone()).await
                } else {
                    service.preview(batch.clone()).await
                }
            });
            previews.await.map_err(read_failed)
        });
        let previews = try_join_all(previews).await?.into_iter().flatten();
        Ok(previews
            .map(|preview| Assessment::new(preview, pointers))
            .collect())
    }
}

fn is_default(stored: &Fingerprint) -> bool {
    stored.default_hashes().is_some()
}

/// Returns the options with which the command makes a fingerprint in the same way.
fn options(stored: &Fingerprint) -> Option<String> {
    let chosen = stored.as_chosen()?;
    let envelope = chosen.envelope.unwrap_or("none");
    Wrapping::from_str(envelope, false).ok()?;
    if chosen.pointers.is_empty() {
        return Some(format!("--envelope {envelope} and no --fingerprint-at"));
    }
    let pointers = chosen
        .pointers
        .iter()
        .map(|pointer| for_shell(pointer.unwrap_or("POINTER")));
    let pointers = Vec::from_iter(pointers).join(" --fingerprint-at ");
    Some(format!("--envelope {envelope} --fingerprint-at {pointers}"))
}
