//! The stored text of a fingerprint. No other file spells a scheme, or reads that text.
//!
//! Records hold these texts for weeks. A changed scheme would silently end the comparison with them.

use std::fmt;
use std::hash::{Hash, Hasher};

use crate::json::Pointer;
use crate::protocol::hash::sha256_hex;

/// The version of the way in which payloads are hashed. Any change of `json::canonical` or of the parts
/// that are hashed needs a new version. Duplicates would otherwise fail as payload mismatches.
const VERSION: &str = "1";

/// The prefix of a fingerprint that only keeps saved results of steps from being used for another
/// payload.
pub(crate) const STEPS_PREFIX: &str = "steps:";
/// The prefix of the fingerprint of a `run`'s payload.
pub(crate) const RUN_PREFIX: &str = "1:call:";
const DELETION_PREFIX: &str = "steps:deletion:";
const NO_PAYLOAD: &str = "steps:none";

const READ: &str = "read";
const DETAIL_TYPE: &str = "detail-type";
const PIPE: &str = "pipe";
const BODY: &str = "body";
const AT: &str = "at";
const ADDED_MEMBERS: &str = "added";
const SECOND_ID: &str = "event-id";

/// The length of each of the two hashes of a default fingerprint in hexadecimal digits, which makes 128
/// bits.
const DIGITS: usize = 32;

/// The identity of a payload: how the fingerprint is made, a colon, and a SHA-256 over canonical
/// JSON in hexadecimal, such as `1:at:/amount:6b86b273…`.
///
/// The text before the last colon is called the *scheme*. It names the version of the canonical
/// form, the envelope that is taken off, and what is compared (`read` by default, `body`, `at:` with
/// the JSON pointer, or `call` for [`Idempotency::run`](crate::Idempotency::run)). Two fingerprints that are made in
/// different ways say nothing about each other. So a change of what is compared, or a hash that
/// another tool has written into the record, is never a payload mismatch.
///
/// If it were, such a change would send every duplicate of the last weeks to the dead-letter queue.
#[derive(Clone)]
pub struct Fingerprint {
    text: String,
    kind: Kind,
    /// The fingerprint that an earlier version of this crate has stored for the same payload, if that
    /// differs.
    earlier: Option<Box<Self>>,
}

/// How a fingerprint is made. Only hashes of the same scheme can be compared.
#[derive(Clone, Copy)]
#[allow(dead_code, reason = "each source has its own, and each is a feature")]
pub(crate) enum Scheme<'a> {
    /// The default: what the handler's type reads.
    Read(Form),
    /// The whole body, after this wrapper was taken off.
    Body(Option<Wrapper>),
    /// The fields of `fingerprint_at`.
    Fields(Option<Wrapper>, &'a [Pointer]),
    /// The payload of a `run`.
    Run,
    /// The method, route, query and body of an HTTP request.
    Request,
    /// The key and the value of a Kafka record.
    Kafka,
    /// One of the records that Lambda has unpacked from a Kinesis aggregate.
    Part,
    /// The exact value of a key that Powertools rounds.
    ExactKey,
    /// The fields that the user's code has added to an AWS event, and the fingerprint that the user has
    /// chosen, if any. That code may make two events of one. Both have the id of the original, so the
    /// second would otherwise be dropped as a duplicate.
    AddedMembers(Option<&'a Fingerprint>),
    /// Like `AddedMembers`, with the `eventID` of an event that also has a `messageId`.
    SecondId(Option<&'a Fingerprint>),
}

/// The form of a payload that has a default fingerprint.
#[derive(Clone, Copy)]
#[allow(dead_code, reason = "each source has its own, and each is a feature")]
pub(crate) enum Form {
    Body,
    /// A body with the `detail-type` of its EventBridge envelope.
    WithDetailType,
    S3Record,
    /// The producer's message, which a pipe's record holds as text.
    PipeMessage,
    /// The object that a pipe's record holds as its payload.
    PipeObject,
    PipeRecord,
}

/// What was around a body.
#[derive(Clone, Copy)]
#[allow(dead_code, reason = "each source has its own, and each is a feature")]
pub(crate) enum Wrapper {
    Sns,
    EventBridge,
    Detected,
    Http,
}

/// What the rules for comparing need to know of a fingerprint's scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Read,
    ReadWithDetailType,
    /// The default fingerprint of a pipe's record, which leaves out what an enrichment has added.
    ReadInPipe,
    /// It only tells apart two events with the same id.
    SharedId,
    Run,
    /// It only keeps saved results of steps from being used for another payload, as do the next two.
    Steps,
    /// The whole payload of a stream record that deletes an item, and so lacks the values that
    /// `fingerprint_at` names.
    Deletion,
    /// That of a `run` whose payload is `&()`, under the key of a message or of a reprocessed stream
    /// record. Such a `run` may use the results of steps that a message has saved. An attempt that has a
    /// payload may not use the results of such a `run`.
    NoPayload,
    /// Any other, also the bare hash of another tool.
    Other,
}

/// The settings with which a service has made a fingerprint.
#[derive(Debug)]
pub struct Chosen<'a> {
    /// The name of the envelope that was taken off.
    pub envelope: Option<&'a str>,
    /// The pointers of `fingerprint_at`, or none for the whole body. A long pointer is `None`,
    /// because only its hash is stored.
    pub pointers: Vec<Option<&'a str>>,
}

impl Scheme<'_> {
    /// Makes the fingerprint that is the hash of these parts.
    pub(crate) fn fingerprint(self, parts: &[&str]) -> Fingerprint {
        self.with_hash(&sha256_hex(parts))
    }

    fn with_hash(self, hash: &str) -> Fingerprint {
        let mut text = String::with_capacity(3 * DIGITS);
        text += VERSION;
        let mut push = |part: &str| text.extend([":", part]);
        match self {
            Self::Read(form) => [READ]
                .iter()
                .chain(form.parts())
                .for_each(|part| push(part)),
            Self::Body(wrapper) => wrapper
                .map(Wrapper::name)
                .into_iter()
                .chain([BODY])
                .for_each(&mut push),
            Self::Fields(wrapper, pointers) => {
                if let Some(wrapper) = wrapper {
                    push(wrapper.name());
                }
                for pointer in pointers {
                    push(AT);
                    push(&pointer.short());
                }
            }
            Self::Run => push("call"),
            Self::Request => push("http"),
            Self::Kafka => push("kafka"),
            Self::Part => push("part"),
            Self::ExactKey => push("key"),
            // The user's settings stay part of these schemes, so that changing them causes no mismatch
            // with stored records.
            Self::AddedMembers(chosen) => {
                push(ADDED_MEMBERS);
                push(chosen.map_or_default(Fingerprint::scheme_prefix));
            }
            Self::SecondId(chosen) => {
                push(SECOND_ID);
                push(chosen.map_or_default(Fingerprint::scheme_prefix));
            }
        }
        push(hash);
        Fingerprint::with_kind(self.kind(), text)
    }

    fn kind(self) -> Kind {
        match self {
            Self::Read(Form::Body | Form::S3Record) => Kind::Read,
            Self::Read(Form::WithDetailType) => Kind::ReadWithDetailType,
            Self::Read(Form::PipeMessage | Form::PipeObject | Form::PipeRecord) => Kind::ReadInPipe,
            Self::Run => Kind::Run,
            Self::AddedMembers(None) | Self::SecondId(None) => Kind::SharedId,
            Self::AddedMembers(Some(_))
            | Self::SecondId(Some(_))
            | Self::Body(_)
            | Self::Fields(..)
            | Self::Request
            | Self::Kafka
            | Self::Part
            | Self::ExactKey => Kind::Other,
        }
    }
}

impl Form {
    fn parts(self) -> &'static [&'static str] {
        match self {
            Self::Body => &[],
            Self::WithDetailType => &[DETAIL_TYPE],
            Self::S3Record => &["s3"],
            Self::PipeMessage => &[PIPE, "message"],
            Self::PipeObject => &[PIPE, "object"],
            Self::PipeRecord => &[PIPE, "record"],
        }
    }
}

impl Wrapper {
    fn name(self) -> &'static str {
        match self {
            Self::Sns => "sns",
            Self::EventBridge => "event-bridge",
            Self::Detected => "detect",
            Self::Http => "http",
        }
    }
}

impl Kind {
    fn parse(stored: &str) -> Self {
        if stored == NO_PAYLOAD {
            return Self::NoPayload;
        }
        for (prefix, kind) in [
            (DELETION_PREFIX, Self::Deletion),
            (STEPS_PREFIX, Self::Steps),
            (RUN_PREFIX, Self::Run),
        ] {
            if stored.starts_with(prefix) {
                return kind;
            }
        }
        let mut parts = scheme_text(stored).split(':').skip(1);
        match [parts.next(), parts.next(), parts.next()] {
            [Some(READ), Some(DETAIL_TYPE), None] => Self::ReadWithDetailType,
            [Some(READ), Some(PIPE), _] => Self::ReadInPipe,
            [Some(READ), ..] => Self::Read,
            [Some(ADDED_MEMBERS | SECOND_ID), Some(""), None] => Self::SharedId,
            _ => Self::Other,
        }
    }
}

/// Returns the text before the last colon. It is empty for a bare hash, such as other tools store.
fn scheme_text(fingerprint: &str) -> &str {
    fingerprint
        .rsplit_once(':')
        .map_or("", |(scheme, _)| scheme)
}

impl Fingerprint {
    /// Wraps the fingerprint that a record holds.
    pub fn new(stored: impl Into<String>) -> Self {
        let text = stored.into();
        Self::with_kind(Kind::parse(&text), text)
    }

    fn with_kind(kind: Kind, text: String) -> Self {
        Self {
            text,
            kind,
            earlier: None,
        }
    }

    /// Makes a default fingerprint from the hash of the body's bytes, and that of what was read.
    pub(super) fn from_hashes(form: Form, [bytes, read]: [&str; 2]) -> Self {
        Scheme::Read(form).with_hash(&format!("{bytes:.DIGITS$}{read:.DIGITS$}"))
    }

    /// Returns a default fingerprint of the same scheme with other hashes.
    #[cfg(feature = "sqs")]
    pub(super) fn with_hashes(&self, [bytes, read]: [&str; 2]) -> Self {
        let scheme = self.scheme_prefix();
        Self::with_kind(
            self.kind,
            format!("{scheme}{bytes:.DIGITS$}{read:.DIGITS$}"),
        )
    }

    pub(crate) fn no_payload() -> Self {
        Self::with_kind(Kind::NoPayload, NO_PAYLOAD.to_owned())
    }

    /// Turns this into a fingerprint that only keeps saved results of steps from being used for
    /// another payload (S13). It is not compared once the record is completed.
    pub(crate) fn for_steps(self) -> Self {
        Self::with_kind(Kind::Steps, [STEPS_PREFIX, &self.text].concat())
    }

    /// Does the same for the payload of a stream record that deletes an item.
    #[cfg(feature = "streams")]
    pub(crate) fn for_deletion(self) -> Self {
        Self::with_kind(Kind::Deletion, [DELETION_PREFIX, &self.text].concat())
    }

    /// If this is a fingerprint for steps, returns the same hash in a form that is always compared.
    pub(super) fn always_compared(&self) -> Option<Self> {
        self.text.strip_prefix(STEPS_PREFIX).map(Self::new)
    }

    /// Makes this fingerprint also match `earlier`, which an older version of this crate has stored
    /// for the same payload. An upgrade then causes no payload mismatch.
    pub(crate) fn or_earlier(self, earlier: Self) -> Self {
        Self {
            earlier: Some(Box::new(earlier)),
            ..self
        }
    }

    pub(crate) fn earlier(&self) -> Option<&Self> {
        self.earlier.as_deref()
    }

    /// Returns the fingerprint as stored.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    pub(super) fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns the text up to and including the last colon, which says how the fingerprint was
    /// made. Only fingerprints with this prefix can be compared with this one.
    pub(crate) fn scheme_prefix(&self) -> &str {
        let end = self.text.rfind(':').map_or(0, |colon| colon + 1);
        self.text.get(..end).unwrap_or_default()
    }

    pub(crate) fn has_same_scheme(&self, other: &Self) -> bool {
        scheme_text(&self.text) == scheme_text(&other.text)
    }

    /// Returns the two hashes of a default fingerprint: that of the body's bytes, and that of what
    /// the handler's type has read. Returns `None` for any other fingerprint.
    pub fn default_hashes(&self) -> Option<[&str; 2]> {
        if !matches!(
            self.kind,
            Kind::Read | Kind::ReadWithDetailType | Kind::ReadInPipe
        ) {
            return None;
        }
        let (_, hashes) = self.text.rsplit_once(':')?;
        let (bytes, read) = hashes.split_at_checked(DIGITS)?;
        (read.len() == DIGITS).then_some([bytes, read])
    }

    /// Returns the settings of a fingerprint of `fingerprint_body` or `fingerprint_at`, and `None`
    /// for any other.
    #[must_use]
    pub fn as_chosen(&self) -> Option<Chosen<'_>> {
        let scheme = scheme_text(&self.text)
            .strip_prefix(VERSION)?
            .strip_prefix(':')?;
        let (envelope, compared) = match scheme.split_once(':') {
            Some((first, rest)) if first != AT => (Some(first), rest),
            _ => (None, scheme),
        };
        let pointers = match compared {
            BODY => Vec::new(),
            _ => compared
                .strip_prefix("at:")?
                .split(":at:")
                .map(Pointer::text_unless_digest)
                .collect(),
        };
        Some(Chosen { envelope, pointers })
    }
}

impl PartialEq for Fingerprint {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Fingerprint {}

impl Hash for Fingerprint {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_fingerprint_has_the_kind_with_which_it_was_made() {
        use Form::{PipeMessage, PipeObject, PipeRecord, S3Record, WithDetailType};
        let body = Scheme::Body(Some(Wrapper::Sns)).fingerprint(&[]);
        let pointers = [Pointer::parse("/read").unwrap()];
        let forms = [
            Form::Body,
            WithDetailType,
            S3Record,
            PipeMessage,
            PipeObject,
            PipeRecord,
        ];
        let others = [
            Scheme::Body(None),
            Scheme::Fields(None, &pointers),
            Scheme::Run,
            Scheme::Request,
            Scheme::Kafka,
            Scheme::Part,
            Scheme::ExactKey,
            Scheme::AddedMembers(None),
            Scheme::AddedMembers(Some(&body)),
            Scheme::SecondId(None),
            Scheme::SecondId(Some(&body)),
        ];
        let schemes = forms.map(Scheme::Read).into_iter().chain(others);
        let mut all = Vec::from_iter(schemes.map(|scheme| scheme.fingerprint(&[])));
        #[cfg(feature = "streams")]
        all.push(body.clone().for_deletion());
        all.extend([body.for_steps(), Fingerprint::no_payload()]);
        for made in all {
            assert_eq!(Fingerprint::new(made.as_str()).kind, made.kind, "{made:?}");
        }
    }
}
