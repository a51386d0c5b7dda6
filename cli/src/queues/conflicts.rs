//! Finds dead letters with the same key and different payloads. If both were moved, chance would
//! decide which one is applied, and the other could be deleted as a duplicate.

use std::collections::HashMap;
use std::sync::Arc;

use lambda_idempotency::Forecast;
use lambda_idempotency::internal::{Fingerprint, differences};

use super::assessment::Assessment;
use super::forecast::is_key_only;

const MAX_NAMED_POINTERS: usize = 5;

/// Returns whether the record fails to show which payload is applied under the key. That is so if
/// the key is unfinished, or completed without a fingerprint.
pub(super) fn is_open(assessment: &Assessment) -> bool {
    matches!(assessment.forecast, Forecast::Run | Forecast::InProgress(_))
        || is_key_only(assessment)
}

/// What two messages with the same key are compared by.
#[derive(Clone, PartialEq)]
struct Content {
    fingerprint: Fingerprint,
    detail_type: Option<String>,
}

impl Content {
    /// As in the function's default comparison, a `detail-type` counts only if both messages have one.
    fn differs_from(&self, other: &Self) -> bool {
        let types = self.detail_type.as_ref().zip(other.detail_type.as_ref());
        self.fingerprint != other.fingerprint || types.is_some_and(|(ours, theirs)| ours != theirs)
    }
}

/// A message's record id and its content.
pub(super) struct Payload {
    record_id: Arc<str>,
    content: Content,
    /// The body without its envelope.
    body: Arc<str>,
    /// Whether this may be the payload that should be applied, even if steps have already run for
    /// another.
    is_candidate: bool,
    would_fail: bool,
}

impl Payload {
    /// Returns `None` for a message without a key.
    pub(super) fn new(assessment: &Assessment) -> Option<Self> {
        Some(Self {
            record_id: assessment.record_id.clone()?,
            content: Content {
                fingerprint: assessment.fingerprint.clone()?,
                detail_type: assessment.detail_type.clone(),
            },
            body: assessment.delivery.as_ref()?.body().into(),
            is_candidate: is_open(assessment)
                || assessment.is_begun_with_another_payload
                || (assessment.uncompared.is_some() && !assessment.is_done),
            would_fail: matches!(assessment.forecast, Forecast::Fail(_)),
        })
    }

    pub(super) fn failing(self) -> Self {
        Self {
            would_fail: true,
            ..self
        }
    }
}

/// A message that could compete for a key.
struct Noted {
    id: String,
    content: Content,
    body: Arc<str>,
}

/// The payloads of the messages read so far that could compete for a key.
#[derive(Default)]
pub(super) struct Conflicts {
    /// The first messages with different payloads, by record id. Two fingerprints
    /// are enough to name a rival for any message, so no payload is added after the second.
    payloads: HashMap<Arc<str>, Vec<Noted>>,
    /// Whether `--all` was passed. Messages that would not run now are then moved too, and can run
    /// once their key is free.
    moves_all: bool,
}

impl Conflicts {
    pub(super) fn new(moves_all: bool) -> Self {
        Self {
            moves_all,
            ..Self::default()
        }
    }

    pub(super) fn note(&mut self, message_id: &str, payload: Option<&Payload>) {
        let Some(payload) = payload.filter(|payload| self.moves_all || payload.is_candidate) else {
            return;
        };
        let payloads = self
            .payloads
            .entry(Arc::clone(&payload.record_id))
            .or_default();
        let ends = payloads.first().zip(payloads.last());
        let has_two =
            ends.is_some_and(|(first, last)| first.content.fingerprint != last.content.fingerprint);
        if !has_two
            && payloads
                .iter()
                .all(|other| other.content != payload.content)
        {
            payloads.push(Noted {
                id: message_id.to_owned(),
                content: payload.content.clone(),
                body: Arc::clone(&payload.body),
            });
        }
    }

    /// Returns a noted message with the same key and another payload.
    pub(super) fn rival(&self, payload: Option<&Payload>) -> Option<Rival> {
        let payload = payload.filter(|payload| self.moves_all || !payload.would_fail)?;
        let mut noted = self.payloads.get(&payload.record_id)?.iter();
        let rival = noted.find(|other| other.content.differs_from(&payload.content))?;
        let pointers = differences(&payload.body, &rival.body).unwrap_or_default();
        Some(Rival {
            id: rival.id.clone(),
            places: places(&pointers),
        })
    }
}

/// A dead letter with the same key as another, and a different body.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Rival {
    pub(super) id: String,
    /// Says where the bodies differ, as the end of a sentence. It has no values, which may be secret.
    places: String,
}

impl Rival {
    /// Describes the conflict.
    pub(super) fn summary(&self, has_unknown_sources: bool) -> String {
        let caveat = if has_unknown_sources {
            "; if one of them belongs to another function, delete neither"
        } else {
            ""
        };
        let Self { id, places } = self;
        format!("{id} has the same key and a different body{places}{caveat}")
    }
}

/// Names the first pointers. Nothing is named if the bodies differ as a whole, or are not JSON.
fn places(pointers: &[String]) -> String {
    let (named, others) = pointers.split_at(pointers.len().min(MAX_NAMED_POINTERS));
    match (named.join(", "), others.len()) {
        (named, _) if named.is_empty() => named,
        (named, 0) => format!(", at {named}"),
        (named, more) => format!(", at {named} and {more} more"),
    }
}
