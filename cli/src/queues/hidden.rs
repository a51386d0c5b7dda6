//! Tracks the received messages that the command keeps hidden, and chooses the visibility timeout.
//!
//! If reading a long queue takes longer than the timeout, messages come back before the end is
//! reached. The timeout of later receives is then raised.

use std::collections::BTreeMap;
use std::time::SystemTime;

use aws_sdk_sqs::types::Message;

use crate::output::tell;

/// The limit of SQS.
const MAX_VISIBILITY_SECONDS: i32 = 43_200;
/// The number of messages that must come back before the timeout counts as too short. A standard
/// queue delivers a few messages twice in any case.
const MAX_RETURNS: usize = 10;
/// The factor by which the timeout then grows. Returning messages take the place of unread ones in
/// each receive, and a large factor keeps their share small.
const GROWTH: i32 = 4;

/// The received messages that stay in their queue, unless they are moved.
pub(super) struct Hidden {
    /// The visibility timeout of the next receive.
    pub(super) seconds: i32,
    /// The latest receipt handle of each message and the visibility timeout of that receive, by
    /// message id.
    receipts: BTreeMap<String, (String, i32)>,
    /// The number of messages that have come back although they were hidden with the current
    /// timeout.
    returns: usize,
    /// When the last receive was sent, and its visibility timeout. An `Instant` would not count the
    /// time during which this machine sleeps.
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

    /// Adds the messages of one receive. Returns whether the visibility timeout was raised because
    /// too many messages have come back.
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
        let grows = self.returns >= MAX_RETURNS && self.seconds < MAX_VISIBILITY_SECONDS;
        if grows {
            self.seconds = MAX_VISIBILITY_SECONDS.min(self.seconds * GROWTH);
            self.returns = 0;
            tell(&format!(
                "messages are redelivered before the queue is read, so they are now hidden for {} \
                 seconds",
                self.seconds
            ));
        }
        grows
    }

    /// Returns whether 90 percent of the last batch's visibility timeout have passed.
    pub(super) fn is_last_batch_expiring(&self) -> bool {
        let (asked_at, seconds) = self.last;
        asked_at.elapsed().unwrap_or_default().as_secs_f64() > 0.9 * f64::from(seconds)
    }

    pub(super) fn remove(&mut self, message: &Message) {
        self.receipts
            .remove(message.message_id().unwrap_or_default());
    }

    pub(super) fn latest_receipt(&self, message: &Message) -> Option<String> {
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
