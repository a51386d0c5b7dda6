//! Recognizes AWS's events in a payload, and finds the producer's part in those of S3 and EventBridge.
//!
//! A producer that publishes a payment twice gets two events from AWS, with different ids and times.
//! Those must not make the second copy fail. The values that are left out are slices of the message.

use std::mem::take;

use crate::json::{self, Raw};
use crate::key::envelope;

/// The fields that AWS puts into an EventBridge event. Any other field was added by someone else.
pub(super) const EVENT_BRIDGE_FIELDS: [&str; 10] = [
    "account",
    "detail",
    "detail-type",
    "id",
    "region",
    "replay-name",
    "resources",
    "source",
    "time",
    "version",
];

/// What counts of an entry of S3's `Records`, even if the handler's type skips it. A handler usually
/// reads only the object's name, although the object's content is its real payload.
const S3_RECORD_FIELDS: [&str; 5] = [
    "eventName",
    "s3/bucket/name",
    "s3/object/eTag",
    "s3/object/key",
    "s3/object/size",
];

/// The same for the `detail` that S3 sends through EventBridge, where `detail-type` is the name.
const S3_DETAIL_FIELDS: [&str; 4] = ["bucket/name", "object/etag", "object/key", "object/size"];

/// The fields of an EventBridge event that differ if it was put twice, or is replayed.
const PER_COPY_FIELDS: [&str; 3] = ["id", "replay-name", "time"];

/// An event of S3, of EventBridge, or of S3 through EventBridge.
pub(super) struct AwsEvent<'a> {
    message: Raw<'a>,
    /// The `detail-type`, if the event is of EventBridge.
    detail_type: Option<Raw<'a>>,
    /// The JSON objects that describe a change in S3, and the paths of what counts in each.
    s3_changes: Option<(Vec<Raw<'a>>, &'static [&'static str])>,
}

impl<'a> AwsEvent<'a> {
    /// Returns `None` for any other message.
    pub(super) fn recognize(message: Raw<'a>) -> Option<Self> {
        let is_event = envelope::event_bridge_id(message.get()).is_some();
        let event_field = |name| if is_event { message.member(name) } else { None };
        let s3_changes = changes_in_s3(event_field("detail").unwrap_or(message));
        (is_event || s3_changes.is_some()).then(|| Self {
            message,
            detail_type: event_field("detail-type"),
            s3_changes,
        })
    }

    /// Like [`recognize`](Self::recognize), but does not parse a body that lacks the words of every such event.
    pub(super) fn in_body(body: &'a str) -> Option<Self> {
        let words = ["detail-type", "aws:s3", "request-id"];
        let may_be_event = words.into_iter().any(|word| body.contains(word));
        may_be_event.then(|| Self::recognize(json::from_str(body).ok()?))?
    }

    /// Adds all of AWS's fields to `skipped`, except for those that say what has happened. Those count
    /// even if the handler's type has skipped them.
    pub(super) fn leave_out_envelope(&self, skipped: &mut Vec<&'a str>) {
        if let Some((changes, paths)) = &self.s3_changes {
            *skipped = Vec::from_iter(changes.iter().flat_map(|change| all_but(*change, paths)));
        }
        if let Some(kind) = self.detail_type {
            count_even_if_skipped(kind, skipped);
            skipped.extend(self.message.values(|name| {
                EVENT_BRIDGE_FIELDS.contains(&name) && !matches!(name, "detail" | "detail-type")
            }));
        }
    }

    /// Like [`leave_out_envelope`](Self::leave_out_envelope), but adds only the fields of one copy. A
    /// handler that gets the whole event may decide by `account` or `versionId`.
    pub(super) fn leave_out_copy(&self, skipped: &mut Vec<&'a str>) {
        let mut counted = Vec::from_iter(self.detail_type.map(Raw::get));
        if let Some((changes, paths)) = &self.s3_changes {
            for change in changes {
                let at = |path: &&str| path.split('/').try_fold(*change, Raw::member);
                counted.extend(paths.iter().filter_map(at).map(Raw::get));
            }
        }
        counted.sort_unstable_by_key(|value| value.as_ptr());
        // The outermost value always counts as a whole, even if the type is `IgnoredAny`.
        let is_inner = |value: &&str| value.as_ptr() > self.message.get().as_ptr();
        let values = take(skipped).into_iter().filter(is_inner);
        for value in values.filter_map(|value| json::from_str(value).ok()) {
            skip_all_but(value, &counted, skipped);
        }
        if self.detail_type.is_some() {
            skipped.extend(self.message.values(|name| PER_COPY_FIELDS.contains(&name)));
        }
    }
}

pub(super) fn count_even_if_skipped(value: Raw<'_>, skipped: &mut Vec<&str>) {
    skipped.retain(|other| other.as_ptr() != value.get().as_ptr());
}

/// Adds `value` to `skipped`. If it contains some of the `counted` values, which are sorted by their
/// positions, adds only what is around those.
// Recursive; the paths of the counted values limit the depth.
fn skip_all_but<'a>(value: Raw<'a>, counted: &[&str], skipped: &mut Vec<&'a str>) {
    let place = value.get().as_bytes().as_ptr_range();
    let next = counted.get(counted.partition_point(|other| other.as_ptr() < place.start));
    match next.map(|other| other.as_ptr()) {
        Some(start) if start == place.start => {}
        Some(start) if start < place.end => {
            let members = value.members().into_iter().flatten();
            let elements = value.each_element().into_iter().flatten();
            for part in members.map(|(_, member)| member).chain(elements) {
                skip_all_but(part, counted, skipped);
            }
        }
        _ => skipped.push(value.get()),
    }
}

/// Returns the changes that a notification of S3 describes, and the paths of what counts in each.
fn changes_in_s3(message: Raw<'_>) -> Option<(Vec<Raw<'_>>, &'static [&'static str])> {
    let members = message.pick(["bucket", "object", "request-id", "requester"]);
    if members.is_some_and(|members| members.iter().all(Option::is_some)) {
        return Some((vec![message], &S3_DETAIL_FIELDS));
    }
    let records = message.member("Records").and_then(Raw::elements);
    let records = records.unwrap_or_else(|| vec![message]);
    let are_s3_records = !records.is_empty() && records.iter().copied().all(is_s3_record);
    are_s3_records.then_some((records, &S3_RECORD_FIELDS))
}

pub(super) fn is_s3_record(record: Raw<'_>) -> bool {
    let source = record.pick(["eventSource", "EventSource"]);
    matches!(source, Some([Some(source), None] | [None, Some(source)])
        if source.text().is_some_and(|source| source == "aws:s3"))
}

/// Returns whether the data of a Kinesis record is a change of a DynamoDB table. DynamoDB can write
/// such a change twice, so the record's own id is no key for it.
#[cfg(any(feature = "event", feature = "kinesis"))]
pub(super) fn is_table_change(data: &[u8]) -> bool {
    let change = serde_json::from_slice::<Raw<'_>>(data).ok();
    let members = change.and_then(|change| change.pick(["eventSource", "tableName"]));
    matches!(members, Some([Some(source), Some(_)])
        if source.text().is_some_and(|source| source == "aws:dynamodb"))
}

/// Returns the values of an object that none of these paths leads to or through.
// Recursive; the paths limit the depth.
fn all_but<'a>(object: Raw<'a>, paths: &[&str]) -> Vec<&'a str> {
    let mut left_out = Vec::new();
    for (name, value) in object.members().into_iter().flatten() {
        let name = name.as_deref().unwrap_or_default();
        let below = paths
            .iter()
            .filter_map(|path| path.strip_prefix(name)?.strip_prefix('/'));
        let below: Vec<&str> = below.collect();
        if !below.is_empty() {
            left_out.extend(all_but(value, &below));
        } else if !paths.contains(&name) {
            left_out.push(value.get());
        }
    }
    left_out
}
