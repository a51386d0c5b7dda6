//! What a service compares if a key comes again, and the default fingerprint.
//!
//! By default, the crate compares what the handler's type reads, so that a correction is noticed and
//! an unread timestamp does no harm. A deployment can change that type, and the redelivery of a
//! completed message must not fail then. So the fingerprint has two hashes, one of the body's bytes
//! and one of what was read, and it is enough that either matches.

use super::text::Form;
use super::{ChosenPart, Fingerprint};
use crate::error::{Compared, Error, ErrorKind};
use crate::json::{self, Pointer};
use crate::protocol::hash::sha256_hex;
use crate::protocol::retention::Retention;

/// What a service compares if a message has the key of an earlier one.
#[derive(Clone)]
pub(crate) enum Comparison {
    /// What the handler's type reads, without the fields from `fingerprint_except`.
    Read {
        except: Vec<Pointer>,
    },
    /// What the user has chosen with `fingerprint_body` or `fingerprint_at`.
    Chosen(ChosenPart),
    Off,
}

impl Default for Comparison {
    fn default() -> Self {
        Self::Read { except: Vec::new() }
    }
}

impl Comparison {
    /// Returns what a source really compares of a message. `retention` is that of its record, or `None`
    /// if no record is kept.
    ///
    /// The default comparison needs a key from the producer, because an id of AWS never comes with two
    /// bodies. It also needs a record that outlasts the retries of a mismatch. Otherwise a harmless repeat
    /// could fail until its record has expired, and then take effect again. A stream does not retry a
    /// mismatch with a completed key, so any retention is long enough there.
    pub(crate) fn in_effect(
        &self,
        retention: Option<Retention>,
        is_from_stream: bool,
        has_producer_key: bool,
    ) -> &Self {
        let outlasts_retries =
            retention.is_some_and(|retention| is_from_stream || retention >= Retention::QUEUE_MAX);
        match self {
            Self::Read { .. } if !(has_producer_key && outlasts_retries) => &Self::Off,
            _ => self,
        }
    }

    /// Returns whether this is the default comparison, with or without exceptions.
    #[cfg(feature = "sqs")]
    pub(crate) fn is_default(&self) -> bool {
        matches!(self, Self::Read { .. })
    }

    /// Returns whether `fingerprint_except` is in effect.
    #[cfg(feature = "sqs")]
    pub(crate) fn has_exceptions(&self) -> bool {
        matches!(self, Self::Read { except } if !except.is_empty())
    }

    /// Adds a field from `fingerprint_at`. That replaces any other kind of comparison.
    pub(crate) fn add_field(&mut self, pointer: &str) -> Result<(), Error> {
        let mut chosen = match self {
            Self::Chosen(part) => Some(part.clone()),
            Self::Read { .. } | Self::Off => None,
        };
        ChosenPart::add(&mut chosen, pointer)?;
        *self = chosen.map_or(Self::Off, Self::Chosen);
        Ok(())
    }

    /// Adds a field from `fingerprint_except`. That replaces any other kind of comparison.
    pub(crate) fn exclude_field(&mut self, pointer: &str) -> Result<(), Error> {
        let invalid = |message| Error::new(ErrorKind::Configuration, message);
        if pointer.is_empty() {
            return Err(invalid(
                "`fingerprint_except(\"\")` names the whole body. Name a field, as in \
                 \"/sent_at\", or call `without_fingerprint()` to compare nothing"
                    .to_owned(),
            ));
        }
        let pointer = Pointer::parse(pointer).map_err(invalid)?;
        match self {
            Self::Read { except } => except.push(pointer),
            Self::Chosen(_) | Self::Off => {
                let except = vec![pointer];
                *self = Self::Read { except };
            }
        }
        Ok(())
    }
}

/// The parts of a message that its default fingerprint covers.
#[derive(Clone)]
pub(crate) struct ReadPayload<'a> {
    /// The body without its envelope.
    pub(crate) body: &'a str,
    /// The values in `body` that the handler's type has skipped.
    pub(crate) skipped: Vec<&'a str>,
    /// The `detail-type` of an EventBridge envelope that was taken off.
    pub(crate) detail_type: Option<&'a str>,
    /// The hash of a Powertools key's exact value, if Powertools rounds that value.
    pub(crate) exact_key: Option<&'a Fingerprint>,
}

impl<'a> ReadPayload<'a> {
    pub(crate) fn new(body: &'a str, skipped: Vec<&'a str>) -> Self {
        Self {
            body,
            skipped,
            detail_type: None,
            exact_key: None,
        }
    }

    /// Computes the default fingerprint.
    ///
    /// The exceptions are no part of its scheme. Otherwise a new exception would turn off the
    /// comparison with every older record, and a redriven correction would be dropped.
    pub(crate) fn fingerprint(self, except: &[Pointer]) -> Fingerprint {
        let body = json::without_bom(self.body);
        let mut left_out = self.skipped;
        for pointer in except {
            if let Ok(Some(value)) = json::find(body, pointer) {
                left_out.push(value.get());
            }
        }
        let detail_type = self.detail_type.unwrap_or_default();
        let exact_key = self.exact_key.map_or("", Fingerprint::as_str);
        let hash = |kind, text| sha256_hex(&[kind, detail_type, exact_key, text]);
        let bytes_hash = hash("bytes", body);
        let read_hash = match json::canonical_without(body, left_out) {
            Ok(read) => hash("json", &read),
            Err(_) => hash("text", body),
        };
        // A producer may send one copy through EventBridge and another straight to the queue. Only
        // the first has a `detail-type`, so the two get different schemes and are not compared.
        let form = match self.detail_type {
            Some(_) => Form::WithDetailType,
            None => Form::Body,
        };
        Fingerprint::from_hashes(form, [&bytes_hash, &read_hash])
    }
}

impl Fingerprint {
    /// Returns which comparison has found a mismatch for an attempt with the fingerprint `own`.
    pub(crate) fn comparison(own: Option<&Self>) -> Compared {
        match own.and_then(Self::default_hashes) {
            Some(_) => Compared::ByDefault,
            None => Compared::ByChoice,
        }
    }

    /// Returns a stand-in for this default fingerprint, if the handler's type is unknown. It matches
    /// `stored` only if the hashes of the bytes are equal. Returns `None` unless both are default
    /// fingerprints.
    #[cfg(feature = "sqs")]
    pub(crate) fn by_bytes(&self, stored: &Self) -> Option<Self> {
        let [stored_bytes, _] = stored.default_hashes()?;
        let [bytes, _] = self.default_hashes()?;
        Some(if bytes == stored_bytes && self.has_same_scheme(stored) {
            stored.clone()
        } else {
            // What the type reads is unknown, so the hash of the bytes also takes the second place.
            self.with_hashes([bytes, bytes])
        })
    }

    /// Returns the hashes of a default fingerprint, followed by the hash of what was read in its
    /// earlier form, if it has one. A stored fingerprint matches if it has any of them.
    pub(crate) fn matching_hashes(&self) -> impl Iterator<Item = &str> {
        let earlier = self.earlier().and_then(Self::default_hashes);
        let own = self.default_hashes().into_iter().flatten();
        own.chain(earlier.map(|[_, read]| read))
    }

    /// Returns whether both are default fingerprints, and one of them has a hash that matches the other.
    pub(crate) fn shares_a_hash_with(&self, other: &Self) -> bool {
        let has_hash_from = |stored: &Self, own: &Self| {
            let hashes = stored.default_hashes();
            hashes.is_some_and(|hashes| own.matching_hashes().any(|hash| hashes.contains(&hash)))
        };
        has_hash_from(self, other) || has_hash_from(other, self)
    }
}

/// Variants of a default fingerprint. Each method leaves any other fingerprint as it is.
#[cfg(feature = "event")]
impl Fingerprint {
    /// Gives the fingerprint a scheme of its own, for a payload that has another form than a body.
    pub(crate) fn in_form(self, form: Form) -> Self {
        match self.default_hashes() {
            Some(hashes) => Self::from_hashes(form, hashes),
            None => self,
        }
    }

    /// Makes both hashes also cover `additions`.
    pub(crate) fn with_additions(self, additions: &str) -> Self {
        self.map_hashes(|hashes| hashes.map(|hash| sha256_hex(&[hash, additions])))
    }

    /// Replaces the hash of the bytes, so that the fingerprint matches each delivery with this id.
    pub(crate) fn matching_id(self, id: &str) -> Self {
        self.map_hashes(|[_, read]| [sha256_hex(&["id", id]), read.to_owned()])
    }

    fn map_hashes(self, change: impl FnOnce([&str; 2]) -> [String; 2]) -> Self {
        match self.default_hashes().map(change) {
            Some([bytes, read]) => self.with_hashes([&bytes, &read]),
            None => self,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_fingerprint_never_changes() {
        let body = r#"{"id": "p-1", "amount": 40.0, "sent_at": 7}"#;
        let payload = ReadPayload {
            body,
            skipped: body.matches('7').collect(),
            detail_type: Some("Paid"),
            exact_key: None,
        };
        // A change needs another scheme, because stored fingerprints would become mismatches.
        assert_eq!(
            payload.fingerprint(&[]).as_str(),
            "1:read:detail-type:190f40dd9dd1917cda361581d491c97e76e66d2ee71e110dd0366854e88f500f"
        );
    }
}
