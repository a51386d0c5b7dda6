//! The ids and system attributes that SQS adds to a message.
//!
//! Every message has several of these strings. To save allocations, they are appended to one
//! `String`, and each field holds a range of it. That saves 2 % of the instructions of a message
//! whose requests are combined, the AWS SDK included.

use std::ops::Range;

/// The system attributes that SQS documents. Each has a fixed index in `Metadata::known`, so that
/// its name need not be stored with every message.
pub(crate) const KNOWN_ATTRIBUTES: [&str; 9] = [
    RECEIVE_COUNT,
    "ApproximateFirstReceiveTimestamp",
    "SenderId",
    "SentTimestamp",
    "AWSTraceHeader",
    "MessageGroupId",
    "MessageDeduplicationId",
    "SequenceNumber",
    "DeadLetterQueueSourceArn",
];
const RECEIVE_COUNT: &str = "ApproximateReceiveCount";

/// The initial capacity of `Metadata::text`. It is enough for a message from a standard queue,
/// whose receipt handle has a few hundred bytes.
const USUAL_BYTES: usize = 640;

/// The range of a value in `Metadata::text`, or `None` if the message has no such value.
type Place = Option<Range<usize>>;

/// The id, the receipt handle, the queue and the system attributes of a message.
#[derive(Clone, Default)]
pub(crate) struct Metadata {
    text: String,
    message_id: Place,
    receipt_handle: Place,
    source_arn: Place,
    known: [Place; KNOWN_ATTRIBUTES.len()],
    /// The system attributes that are not in `KNOWN_ATTRIBUTES`, with their names. If a name occurs
    /// more than once, its last entry counts.
    others: Vec<(String, Place)>,
    /// `ApproximateReceiveCount`, parsed once because every attempt reads it.
    pub(super) receive_count: Option<u32>,
}

impl Metadata {
    pub(crate) fn set_message_id(&mut self, id: Option<&str>) {
        self.message_id = self.add(id);
    }

    pub(crate) fn set_receipt_handle(&mut self, handle: Option<&str>) {
        self.receipt_handle = self.add(handle);
    }

    pub(crate) fn set_source_arn(&mut self, arn: Option<&str>) {
        self.source_arn = self.add(arn);
    }

    /// Sets a system attribute; `None` removes it.
    #[inline]
    pub(crate) fn set_attribute(&mut self, name: &str, value: Option<&str>) {
        if name == RECEIVE_COUNT {
            self.receive_count = value.and_then(|count| count.parse().ok());
        }
        let place = self.add(value);
        match position(name).and_then(|at| self.known.get_mut(at)) {
            Some(known) => *known = place,
            None => self.others.push((name.to_owned(), place)),
        }
    }

    pub(super) fn message_id(&self) -> Option<&str> {
        self.at(&self.message_id)
    }

    pub(super) fn receipt_handle(&self) -> Option<&str> {
        self.at(&self.receipt_handle)
    }

    pub(super) fn source_arn(&self) -> Option<&str> {
        self.at(&self.source_arn)
    }

    #[inline]
    pub(super) fn attribute(&self, name: &str) -> Option<&str> {
        self.at(match position(name) {
            Some(at) => self.known.get(at)?,
            None => &self.others.iter().rfind(|(other, _)| other == name)?.1,
        })
    }

    /// Returns the system attributes with their values.
    #[cfg(feature = "jmespath")]
    pub(crate) fn attributes(&self) -> impl Iterator<Item = (&str, &str)> {
        let others = self
            .others
            .iter()
            .map(|(name, place)| (name.as_str(), place));
        let last: std::collections::BTreeMap<_, _> = KNOWN_ATTRIBUTES
            .into_iter()
            .zip(&self.known)
            .chain(others)
            .collect();
        last.into_iter()
            .filter_map(|(name, place)| Some((name, self.at(place)?)))
    }

    #[inline(always)]
    fn add(&mut self, text: Option<&str>) -> Place {
        let (text, start) = (text?, self.text.len());
        if start == 0 {
            self.text = String::with_capacity(USUAL_BYTES);
        }
        self.text.push_str(text);
        Some(start..self.text.len())
    }

    fn at(&self, place: &Place) -> Option<&str> {
        self.text.get(place.clone()?)
    }
}

#[inline]
fn position(name: &str) -> Option<usize> {
    KNOWN_ATTRIBUTES.iter().position(|known| *known == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_value_of_a_system_attribute_counts_even_if_it_is_absent() {
        for (a, b) in [("a", "b"), ("SenderId", "MessageGroupId")] {
            let mut metadata = Metadata::default();
            metadata.set_attribute(a, Some("1"));
            metadata.set_attribute(b, Some("2"));
            metadata.set_attribute(a, Some(""));
            metadata.set_attribute(b, None);
            assert_eq!(
                (metadata.attribute(a), metadata.attribute(b)),
                (Some(""), None)
            );
            #[cfg(feature = "jmespath")]
            assert_eq!(Vec::from_iter(metadata.attributes()), [(a, "")]);
        }
    }
}
