//! Tracks the received messages that the command keeps hidden, and chooses the visibility timeout.
//!
//! If reading a long queue takes longer than the timeout, messages reappear before the end is
//! reached. The timeout of later receives is then raised.

use std::collections::BTreeMap;
use std::time::SystemTime;

use aws_sdk_sqs::types::Message;

use crate::failure::Failure;
use crate::output::tell;

/// The limit of SQS.
const MAX_VISIBILITY_SECONDS: i32 = 43_200;
/// The number of messages that must reappear before the timeout counts as too short. A standard
/// queue delivers a few messages twice in any case.
const MAX_RETURNS: usize = 10;
/// The factor by which the timeout then grows. Returning messages take the place of unread ones in
/// each receive, and a large factor keeps their share small.
const GROWTH: i32 = 4;

/// The time for which one receive hides its messages.
#[derive(Clone, Copy)]
struct Timeout {
    /// When the receive was sent. An `Instant` would not count the time during which this machine
    /// sleeps.
    began: SystemTime,
    seconds: i32,
}

impl Timeout {
    /// Returns whether 90 percent of the time have passed.
    fn is_expiring(self, now: SystemTime) -> bool {
        let passed = now.duration_since(self.began).unwrap_or_default();
        passed.as_secs_f64() > 0.9 * f64::from(self.seconds)
    }
}

/// The received messages that stay in their queue, unless they are moved.
pub(super) struct Hidden {
    /// The visibility timeout of the next receive.
    pub(super) seconds: i32,
    /// The latest receipt handle of each message and the visibility timeout of that receive, by
    /// message id.
    receipts: BTreeMap<String, (String, Timeout)>,
    /// The number of messages that have reappeared although they were hidden with the current
    /// timeout.
    returns: usize,
    /// The visibility timeout of the last receive.
    last: Timeout,
}

impl Hidden {
    pub(super) fn new(seconds: i32) -> Self {
        Self {
            seconds,
            receipts: BTreeMap::new(),
            returns: 0,
            last: Timeout {
                began: SystemTime::now(),
                seconds,
            },
        }
    }

    /// Adds the messages of one receive. Returns whether the visibility timeout was raised because
    /// too many messages have reappeared.
    pub(super) fn add(&mut self, messages: &[Message], asked_at: SystemTime) -> bool {
        self.last = Timeout {
            began: asked_at,
            seconds: self.seconds,
        };
        for message in messages {
            if let Some((id, receipt)) = message.message_id().zip(message.receipt_handle()) {
                let earlier = self
                    .receipts
                    .insert(id.to_owned(), (receipt.to_owned(), self.last));
                self.returns += usize::from(
                    earlier.is_some_and(|(_, timeout)| timeout.seconds == self.seconds),
                );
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
        self.last.is_expiring(SystemTime::now())
    }

    /// Fails if one of these messages was given back, or if its own visibility timeout is over or
    /// nearly over. SQS accepts an outdated receipt handle, but may not delete its message.
    pub(super) fn check_deletable(
        &self,
        messages: &[Message],
        now: SystemTime,
    ) -> Result<(), Failure> {
        for message in messages {
            let id = message.message_id().unwrap_or_default();
            let receipt = self.receipts.get(id);
            if receipt.is_none_or(|(_, timeout)| timeout.is_expiring(now)) {
                return Err(Failure::new(format!(
                    "the time for which {id} was hidden is over or nearly over, so SQS might not \
                     delete it. Run the command again for the messages that are not reported as deleted"
                )));
            }
        }
        Ok(())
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

#[cfg(test)]
mod tests {
    use std::slice;
    use std::time::{Duration, SystemTime, UNIX_EPOCH};

    use aws_sdk_sqs::types::Message;

    use super::Hidden;

    fn message(id: &str) -> Message {
        Message::builder().message_id(id).receipt_handle(id).build()
    }

    fn at(seconds: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(seconds)
    }

    #[test]
    fn a_message_is_not_deleted_once_its_own_receipt_has_nearly_expired() {
        let early = message("early");
        let late = message("late");
        let mut hidden = Hidden::new(300);
        hidden.add(slice::from_ref(&early), at(0));
        hidden.add(slice::from_ref(&late), at(200));
        let both = [late.clone(), early.clone()];

        assert_eq!(hidden.check_deletable(&both, at(269)), Ok(()));
        let rejection = hidden.check_deletable(&both, at(271)).unwrap_err();
        assert!(
            rejection.sentence.contains("early was hidden"),
            "{rejection}"
        );
        assert_eq!(hidden.check_deletable(&[late], at(271)), Ok(()));

        hidden.add(&[early], at(310));
        assert_eq!(hidden.check_deletable(&both, at(311)), Ok(()));
    }

    #[test]
    fn a_message_that_was_given_back_is_not_deleted() {
        let messages = [message("a")];
        let mut hidden = Hidden::new(300);
        hidden.add(&messages, at(0));
        hidden.take();
        assert!(hidden.check_deletable(&messages, at(1)).is_err());
    }
}
