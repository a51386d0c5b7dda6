//! The times that SQS gives a message.

use std::collections::HashMap;
use std::time::SystemTime;

use serde_json::Value;

use crate::clock::millis;
use crate::sqs::{FIRST_RECEIVED, SENT, SqsMessage};

/// The times of a sandbox's messages, in milliseconds since the epoch.
#[derive(Default)]
pub(crate) struct Timestamps {
    /// When each message was sent and first received, by its id.
    known: HashMap<String, (u64, Option<u64>)>,
    last: u64,
}

impl Timestamps {
    /// Gives these messages their `SentTimestamp`, in ascending order. A message that already has
    /// one keeps it.
    pub(crate) fn send<'m>(
        &mut self,
        messages: impl IntoIterator<Item = &'m SqsMessage>,
        now: SystemTime,
    ) {
        let now = millis(now);
        for message in messages {
            if let Some(age) = message.age
                && !self.known.contains_key(message.id())
            {
                self.last = (self.last + 1).clamp(now.saturating_sub(age), now);
                self.known
                    .insert(message.id().to_owned(), (self.last, None));
            }
        }
    }

    /// Returns the JSON of a message for an event, with this receive count and its timestamps.
    pub(crate) fn record(&mut self, message: &SqsMessage, receive: u32, now: SystemTime) -> Value {
        self.send([message], now);
        let mut record = message.record(receive);
        if let Some((sent, received)) = message.age.and(self.known.get_mut(message.id())) {
            let received = received.get_or_insert(millis(now));
            record["attributes"][SENT] = sent.to_string().into();
            record["attributes"][FIRST_RECEIVED] = received.to_string().into();
        }
        record
    }
}
