//! The functions that differ between Kinesis, DynamoDB and Kafka, and readers of the fields that
//! they share.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_sdk_dynamodb::types::AttributeValue;

use super::members::{Members, unreadable};
use super::record::{Fault, StreamRecord};
use crate::error::Error;
use crate::json::{self, Raw};
use crate::protocol::fingerprint::Fingerprint;
use crate::transaction::item::Item;

/// The functions that read the records of one kind of stream.
pub(super) struct Reader<S> {
    /// Parses an event into its records. A malformed record does not affect the others (I6). The
    /// second argument is Kafka's `original_servers`.
    pub(super) read: fn(Raw<'_>, Option<&str>) -> Result<Batch<S>, Error>,
    /// Returns the parts of an aggregate, or else the record itself. Each is made only when it is
    /// taken, because a batch can have 100,000 of them.
    pub(super) split: fn(StreamRecord<S>) -> Records<S>,
    /// Returns a copy of a record that shares its payload.
    pub(super) share: fn(&S) -> S,
    /// Returns where a record is in its stream, for an operator.
    pub(super) position: fn(&S) -> Option<&str>,
    /// Returns the payload of a record, to park it.
    pub(super) payload: fn(&S) -> AttributeValue,
    /// The top-level fields that every payload has, such as `NewImage`. Empty if the producer
    /// chooses the fields.
    pub(super) payload_members: &'static [&'static str],
    /// Returns the key and the headers of a record, to park them next to its payload.
    pub(super) keys: fn(&S) -> Item,
    /// Returns whether the record deletes something, and so has no new values.
    pub(super) is_deletion: fn(&S) -> bool,
    /// Returns whether other stream records may have the same default key. With enhanced fan-out,
    /// Lambda can unpack an aggregate (many producer records in one Kinesis record) itself, and all
    /// parts then have one sequence number.
    pub(super) may_share_identity: fn(&S) -> bool,
    /// Returns a fingerprint of the record's content, if a later record may get the same default
    /// key, as when Kafka reuses offsets. The fingerprint keeps that later record from being
    /// dropped as a duplicate.
    pub(super) content: fn(&S) -> Option<Fingerprint>,
    /// Returns the DynamoDB table that the record comes from.
    pub(super) table: fn(&S) -> Option<&str>,
}

pub(super) struct Batch<S> {
    pub(super) records: Vec<StreamRecord<S>>,
    pub(super) key_risk: Option<KeyRisk>,
}

/// What to do because a stream record may be delivered again with a different default key, and would
/// then take effect twice. It concerns only a service that uses those keys.
pub(super) enum KeyRisk {
    Warning(&'static str),
    Rejection(String),
}

pub(super) type Records<S> = Box<dyn Iterator<Item = StreamRecord<S>> + Send>;

/// Returns a record that is no aggregate.
pub(super) fn only<S: Send + 'static>(record: StreamRecord<S>) -> Records<S> {
    Box::new(std::iter::once(record))
}

impl<S> Clone for Reader<S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S> Copy for Reader<S> {}

/// The [maximum number of digits][api] in a sequence number.
///
/// [api]: https://docs.aws.amazon.com/kinesis/latest/APIReference/API_PutRecord.html
const MAX_DIGITS: usize = 129;

/// Reads a sequence number. It stays text, because it has more digits than any number type.
pub(super) fn sequence_number(
    members: &Members<'_>,
    name: &str,
    fault: &mut Fault,
) -> Option<String> {
    let number = fault.keep(members.text(name))?;
    let is_number = number.len() <= MAX_DIGITS && number.bytes().all(|byte| byte.is_ascii_digit());
    if number.is_empty() || !is_number {
        let defect = format!("`{name}` is not a number of at most {MAX_DIGITS} digits");
        fault.keep::<()>(Err(unreadable(defect)));
        return None;
    }
    Some(number)
}

/// Decodes a Base64 field. If the value is not Base64, records an error in `fault` and returns the
/// value as it was written, so that it can be parked.
pub(super) fn base64(members: &Members<'_>, name: &str, fault: &mut Fault) -> Option<Vec<u8>> {
    let Some(text) = fault.keep(members.text(name)) else {
        return Some(members.get(name).ok()??.get().into());
    };
    json::decode_base64(&text).or_else(|| {
        fault.keep::<()>(Err(unreadable(format!("`{name}` is not valid Base64"))));
        Some(text.into_bytes())
    })
}

/// Reads a time in seconds, with or without a fraction; `None` if it is out of range.
pub(super) fn time(seconds: &str) -> Option<SystemTime> {
    let since = Duration::try_from_secs_f64(seconds.parse().ok()?).ok()?;
    UNIX_EPOCH.checked_add(since)
}
