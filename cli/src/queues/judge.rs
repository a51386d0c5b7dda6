//! Asks the library what a function would do with dead letters, and doubts its answer where the options may be wrong.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::time::SystemTime;

use aws_sdk_sqs::types::Message;
use clap::ValueEnum as _;
use futures_util::future::try_join_all;
use lambda_idempotency::store::{Fingerprint, Moment, Record, RecordView};
use lambda_idempotency::{
    Delivery, DynamoDbStore, Envelope, Error, Forecast, HandlerError, Idempotency,
    Message as Received, Preview,
};

use super::conflicts::{Conflicts, Payload};
use super::doubt::Doubt;
use super::forecast::{has_unreadable_record, is_about_to_end, is_key_only, overtakes};
use super::notes::{Note, Notes};
use super::seen_work::SeenWork;
use super::traces::state_under;
use super::{event, identity};
use crate::args::{Function, OriginalId, Wrapping};
use crate::clients::{retry_read, store};
use crate::failure::{Failure, of_read};
use crate::keys::{self, KeyPlace};
use crate::records::{State, has_work, id_of_run, read_any};

/// The forecast for a message.
pub(super) struct Verdict {
    pub(super) preview: Preview,
    /// The reason why the function may decide otherwise: its record was written with other settings.
    pub(super) doubt: Option<Doubt>,
    /// It has a key, but `--envelope` or `--fingerprint-at` does not fit, so its record was not read.
    pub(super) has_unread_key: bool,
    pub(super) payload: Option<Payload>,
    /// Its payload under the other key that it has, if its envelope is in doubt.
    other_payload: Option<Payload>,
    pub(super) note: Option<Note>,
    /// The record of a `run` under its key that has done work.
    pub(super) run: Option<Record>,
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

/// The function's own decision about messages, without running it.
pub(super) struct Judge {
    idempotency: Idempotency,
    client: aws_sdk_dynamodb::Client,
    table: String,
    store: DynamoDbStore,
    pub(super) notes: Notes,
    key: lambda_idempotency::Key,
    places: Vec<KeyPlace>,
    /// The message id is the key, or a part of it.
    pub(super) uses_identity: bool,
    envelope: Envelope,
    /// No option has named the envelope.
    assumes_envelope: bool,
    fingerprint_at: Vec<String>,
    original_id: Option<OriginalId>,
    trusts_options: bool,
    pub(super) seen_work: SeenWork,
    /// The record ids and payloads whose key was seen begun by what may be another payload.
    rivaled: RefCell<HashSet<(String, Option<Fingerprint>)>>,
    /// The first doubt about each message, by its id.
    doubts: RefCell<HashMap<String, Doubt>>,
}

impl Judge {
    pub(super) fn new(
        client: aws_sdk_dynamodb::Client,
        function: &Function,
    ) -> Result<Self, Failure> {
        let store = store(client.clone(), &function.table);
        // A record that holds results of steps belongs to a function that continues with them.
        let builder = Idempotency::builder(store.clone())
            .consumer(&function.consumer)
            .steps();
        let idempotency = builder
            .build()
            .map_err(|error| Failure(error.to_string()))?;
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
            doubts: RefCell::default(),
        })
    }

    /// Returns whether a note could not be read or written, so that a later or an earlier redrive goes unseen.
    pub(super) fn lacks_notes(&self) -> bool {
        self.notes.were_denied() || !self.seen_work.is_complete()
    }

    /// Returns whether a move would give this message another key.
    pub(super) fn loses_key(&self, message: &Message) -> bool {
        self.uses_identity && !self.marked(message).is_some_and(|one| identity::fits(&one))
    }

    /// Returns the message with its identity, unless that would change an attribute of its key.
    pub(super) fn marked(&self, message: &Message) -> Option<Message> {
        let former_id = identity::doubtful_id(message);
        let former_id = former_id.filter(|_| self.original_id == Some(OriginalId::Use));
        let marked = identity::marked(message, former_id);
        let is_changed = |place: &KeyPlace| match place {
            KeyPlace::Attribute(name) => {
                identity::attribute(&marked, name) != identity::attribute(message, name)
            }
            _ => false,
        };
        (!self.places.iter().any(is_changed)).then_some(marked)
    }

    /// Returns whether the key depends on a former id, of which only a person knows whose it is.
    fn has_two_keys(&self, message: &Message) -> bool {
        self.uses_identity && self.original_id.is_none() && identity::doubtful_id(message).is_some()
    }

    /// Returns a forecast for each message under its identity, in their order.
    pub(super) async fn judge(
        &self,
        messages: &[Message],
        arn: &str,
    ) -> Result<Vec<Verdict>, Failure> {
        let mut verdicts = Vec::new();
        if messages.is_empty() {
            return Ok(verdicts);
        }
        let mut previews = self
            .preview(messages, arn, self.envelope, &self.fingerprint_at)
            .await?;
        let runs = try_join_all(previews.iter_mut().map(|one| self.look_at_its_run(one))).await?;
        let (runs, doubts): (Vec<_>, Vec<_>) = runs.into_iter().unzip();
        self.seen_work.compare(&mut previews, &runs).await?;
        self.remember_rivals(&mut previews);
        for ((message, preview), (run, of_run)) in messages
            .iter()
            .zip(previews)
            .zip(runs.into_iter().zip(doubts))
        {
            let mut other_payload = None;
            let doubt = match &preview.uncompared {
                _ if self.has_two_keys(message) => Some(Doubt::TwoIds),
                _ if of_run.is_some() => of_run,
                Some(stored) => Some(uncompared(stored)),
                None if is_key_only(&preview)
                    && !preview.repeats_work
                    && !self.fingerprint_at.is_empty() =>
                {
                    Some(Doubt::NoFingerprint)
                }
                // The record of a `run` may have any value of the message as its key.
                None if preview.record.is_none() && !has_unreadable_record(&preview) => self
                    .doubt_key(message, arn, &preview)
                    .await?
                    .map(|(why, payload)| {
                        other_payload = payload;
                        why
                    }),
                None => self.doubt_envelope(message, arn, &preview).await?,
            };
            let doubt = self.remember_doubt(message, &preview, doubt);
            let payload = match preview.record_id {
                Some(_) => Payload::new(&preview),
                None => self.whole_payload(message, arn).await?,
            };
            let has_unread_key = preview.record_id.is_none() && payload.is_some();
            verdicts.push(Verdict {
                // An identity belongs to one body.
                note: Note::new(message, &preview).filter(|_| !self.uses_identity),
                payload,
                other_payload,
                moved_rival: None,
                run,
                preview,
                doubt,
                has_unread_key,
            });
        }
        let rivals = verdicts
            .iter()
            .map(|one| self.notes.rival(one.note.as_ref()));
        let rivals = try_join_all(rivals).await?;
        for (verdict, rival) in verdicts.iter_mut().zip(rivals) {
            verdict.moved_rival = rival;
        }
        Ok(verdicts)
    }

    /// Returns the first doubt about a message that would run. Its cause may be out of sight by now, but not settled.
    fn remember_doubt(
        &self,
        message: &Message,
        preview: &Preview,
        doubt: Option<Doubt>,
    ) -> Option<Doubt> {
        let (mut doubts, id) = (
            self.doubts.borrow_mut(),
            message.message_id().unwrap_or_default(),
        );
        if let Some(doubt) = &doubt {
            doubts.entry(id.to_owned()).or_insert_with(|| doubt.clone());
        }
        match preview.forecast {
            Forecast::Run => doubts.get(id).cloned(),
            _ => doubt,
        }
    }

    /// Counts a key as begun by another payload if an earlier read has shown that.
    fn remember_rivals(&self, previews: &mut [Preview]) {
        let mut rivaled = self.rivaled.borrow_mut();
        for preview in previews {
            let Some(id) = preview.record_id.as_deref() else {
                continue;
            };
            // After its release or its timeout a rival may leave no sign, but its retry is still to come.
            let payload = (id.to_owned(), preview.fingerprint.clone());
            let is_held = matches!(preview.forecast, Forecast::InProgress(_));
            let is_compared = preview.uncompared.is_none()
                && preview
                    .record
                    .as_ref()
                    .is_some_and(|one| one.fingerprint.is_some());
            if preview.is_begun_with_another_payload
                || (is_held && !is_compared && !self.uses_identity)
            {
                rivaled.insert(payload);
            } else if matches!(preview.forecast, Forecast::Run) && !is_compared {
                preview.is_begun_with_another_payload = rivaled.contains(&payload);
            }
        }
    }

    /// Counts the record of a `run` under the message's key as the message's. It outlasts a release, and no later
    /// attempt renews it. Returns it if it has done work, and a doubt if the message has to stay for it.
    async fn look_at_its_run(
        &self,
        preview: &mut Preview,
    ) -> Result<(Option<Record>, Option<Doubt>), Failure> {
        let may_run = !matches!(preview.forecast, Forecast::Duplicate);
        let Some(id) = preview.record_id.as_ref().filter(|_| may_run) else {
            return Ok((None, None));
        };
        let run = match read_any(&self.store, &id_of_run(id)).await? {
            RecordView::Nothing => return Ok((None, None)),
            RecordView::Record(run) => run,
            _ => return Ok((None, Some(Doubt::UnreadableRun))),
        };
        let has_work = has_work(&run);
        preview.has_record = true;
        preview.repeats_work |= has_work && is_about_to_end(&run);
        let is_held = matches!(preview.forecast, Forecast::Run)
            && !self.uses_identity
            && State::of(&run, Moment::at(SystemTime::now())) == State::InProgress;
        Ok((has_work.then_some(run), is_held.then_some(Doubt::HeldRun)))
    }

    /// Returns the payload of a message that has a key, but fits no `--envelope` or `--fingerprint-at`. It may correct
    /// one that does.
    async fn whole_payload(
        &self,
        message: &Message,
        arn: &str,
    ) -> Result<Option<Payload>, Failure> {
        let others = Wrapping::value_variants().iter().map(|&one| one.into());
        for envelope in std::iter::once(self.envelope).chain(others) {
            let mut previews = self
                .preview(std::slice::from_ref(message), arn, envelope, &[])
                .await?;
            if let Some(preview) = previews.first_mut()
                && let Some(payload) = Payload::new(preview)
            {
                // With corrected options, a later redrive needs to know this work.
                let (run, _) = self.look_at_its_run(preview).await?;
                self.seen_work.compare(&mut previews, &[run]).await?;
                return Ok(Some(payload.failing()));
            }
        }
        Ok(None)
    }

    /// Looks for a record under another envelope. A pointer such as `/id` fits both an event and its detail.
    async fn doubt_key(
        &self,
        message: &Message,
        arn: &str,
        own: &Preview,
    ) -> Result<Option<(Doubt, Option<Payload>)>, Failure> {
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
            .preview(std::slice::from_ref(message), arn, other, &[])
            .await?;
        let differs = |one: &Preview| one.record_id.is_some() && one.record_id != own.record_id;
        let mut has_record = others.iter().any(|one| one.has_record);
        for id in others
            .iter()
            .filter(|one| differs(one))
            .flat_map(|one| &one.record_id)
        {
            has_record = has_record || state_under(&self.client, &self.table, id).await?.is_some();
        }
        let advice = if self.assumes_envelope {
            others.iter().any(differs).then_some(Doubt::TwoKeys)
        } else {
            has_record.then_some(Doubt::OtherEnvelope)
        };
        Ok(advice.map(|why| (why, others.first().and_then(Payload::new))))
    }

    /// Looks for an envelope with which a refused payload is that of the steps. Their fingerprint names none.
    async fn doubt_envelope(
        &self,
        message: &Message,
        arn: &str,
        refused: &Preview,
    ) -> Result<Option<Doubt>, Failure> {
        let is_mismatch =
            matches!(&refused.forecast, Forecast::Fail(error) if error.is_payload_mismatch());
        let stored = refused
            .record
            .as_ref()
            .and_then(|record| record.fingerprint.as_ref());
        let is_of_other_steps = (is_mismatch && refused.steps > 0)
            || refused.is_done_with_another_payload
            || (overtakes(refused) && stored.is_some_and(Fingerprint::is_for_steps));
        if !is_of_other_steps {
            return Ok(None);
        }
        let fits = |other: &Preview| {
            matches!(other.forecast, Forecast::Run | Forecast::Duplicate)
                && !other.is_done_with_another_payload
                && !other.is_begun_with_another_payload
                && other.record_id == refused.record_id
                && other.uncompared.is_none()
        };
        for &envelope in Wrapping::value_variants() {
            let others = self
                .preview(
                    std::slice::from_ref(message),
                    arn,
                    envelope.into(),
                    &self.fingerprint_at,
                )
                .await?;
            if others.iter().any(fits)
                && let Some(option) = envelope.to_possible_value()
            {
                return Ok(Some(Doubt::EnvelopeOfSteps(option.get_name().to_owned())));
            }
        }
        Ok(None)
    }

    async fn preview(
        &self,
        messages: &[Message],
        arn: &str,
        envelope: Envelope,
        pointers: &[String],
    ) -> Result<Vec<Preview>, Failure> {
        let mut service = self
            .idempotency
            .sqs_with(
                |_: &Delivery| Ok::<(), HandlerError>(()),
                async |_: Received<()>| Ok(()),
            )
            .key(self.key.clone())
            .envelope(envelope)
            .fingerprint_body();
        let failure = |error: Error| Failure(error.to_string());
        for pointer in pointers {
            service = service.fingerprint_at(pointer).map_err(failure)?;
        }
        // Each read is repeated by itself: under throttling, ten in a row rarely all succeed.
        let previews = messages.iter().map(async |message| {
            let marked = [self.marked(message).unwrap_or_else(|| message.clone())];
            retry_read(async || {
                service
                    .preview(event::batch(&marked, arn)?)
                    .await
                    .map_err(of_read)
            })
            .await
        });
        Ok(try_join_all(previews)
            .await?
            .into_iter()
            .flatten()
            .collect())
    }
}

/// Says which options compare a payload with this fingerprint.
pub(super) fn uncompared(stored: &Fingerprint) -> Doubt {
    Doubt::Uncompared(options(stored))
}

fn options(stored: &Fingerprint) -> Option<String> {
    let (scheme, _) = stored.as_str().strip_prefix("1:")?.rsplit_once(':')?;
    let wrapped = scheme
        .split_once(':')
        .filter(|(first, _)| Wrapping::from_str(first, false).is_ok());
    let (envelope, compared) = wrapped.unwrap_or(("none", scheme));
    if compared == "body" {
        return Some(format!("--envelope {envelope} and no --fingerprint-at"));
    }
    let pointers = compared
        .strip_prefix("at:")?
        .split(":at:")
        .map(|pointer| match pointer {
            // A long pointer is stored as its hash.
            _ if pointer.starts_with('#') => "POINTER".to_owned(),
            _ if pointer.starts_with('/')
                && pointer
                    .chars()
                    .all(|one| one.is_alphanumeric() || "/_-.".contains(one)) =>
            {
                pointer.to_owned()
            }
            _ => format!("'{}'", pointer.replace('\'', r"'\''")),
        });
    let pointers = pointers.collect::<Vec<_>>().join(" --fingerprint-at ");
    Some(format!("--envelope {envelope} --fingerprint-at {pointers}"))
}
