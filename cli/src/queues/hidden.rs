//! The messages that a reading keeps hidden, and the time for which it hides the next ones.

use std::collections::BTreeMap;
use std::time::SystemTime;

use aws_sdk_sqs::types::Message;

use crate::output::tell;

/// The longest visibility timeout of SQS, in seconds.
const LONGEST: i32 = 43_200;
/// The number of early returns that show a time to be too short. A standard queue repeats a few by itself.
const MOST_RETURNS: usize = 10;
/// The factor by which the time then grows. Returns crowd unread messages out, and this keeps their share small.
const GROWTH: i32 = 4;

/// The received messages that stay in their queue, unless they are moved.
pub(super) struct Hidden {
    /// The time for which the next receive hides its messages.
    pub(super) seconds: i32,
    /// The latest receipt of each, with the time of that receive; by their ids.
    receipts: BTreeMap<String, (String, i32)>,
    /// The number of messages that have come back from the current time.
    returns: usize,
    /// The time of the request for the last messages, and the seconds for which they are hidden. An `Instant` would not count
    /// the time in which this machine sleeps.
    last: (SystemTime, i32),
}

impl Hidden {
    pub(super) fn new(seconds: i32) -> Self {
        Self {
            seconds,
            receipts: BTreeMap::new(),
            returns: 0,
            last: (SystemTime::now(), seconds),
        }
    }

    /// Adds the messages of one receive. Returns whether the time has grown, because the reading has outlasted it.
    pub(super) fn add(&mut self, messages: &[Message], asked_at: SystemTime) -> bool {
        self.last = (asked_at, self.seconds);
        for message in messages {
            if let Some((id, receipt)) = message.message_id().zip(message.receipt_handle()) {
                let earlier = self
                    .receipts
                    .insert(id.to_owned(), (receipt.to_owned(), self.seconds));
                self.returns += usize::from(earlier.is_some_and(|(_, time)| time == self.seconds));
            }
        }
        let grows = self.returns >= MOST_RETURNS && self.seconds < LONGEST;
        if grows {
            (self.seconds, self.returns) = (LONGEST.min(self.seconds * GROWTH), 0);
            tell(&format!(
                "messages come back before the queue is read, so they are now hidden for {} seconds",
                self.seconds
            ));
        }
        grows
    }

    /// Returns whether the receipts of the last messages have ended, or are about to.
    pub(super) fn are_last_due(&self) -> bool {
        let (asked_at, seconds) = self.last;
        asked_at.elapsed().unwrap_or_default().as_secs_f64() > 0.9 * f64::from(seconds)
    }

    pub(super) fn remove(&mut self, message: &Message) {
        self.receipts
            .remove(message.message_id().unwrap_or_default());
    }

    pub(super) fn receipt_of(&self, message: &Message) -> Option<String> {
        let (receipt, _) = self.receipts.get(message.message_id()?)?;
        Some(receipt.clone())
    }

    pub(super) fn len(&self) -> usize {
        self.receipts.len()
    }

    pub(super) fn receipts(&self) -> impl Iterator<Item = String> {
        self.receipts.values().map(|(receipt, _)| receipt.clone())
    }

    /// Returns all receipts, and forgets their messages.
    pub(super) fn take(&mut self) -> Vec<String> {
        let all = std::mem::take(&mut self.receipts).into_values();
        all.map(|(receipt, _)| receipt).collect()
    }
}
