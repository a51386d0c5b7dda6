//! The rule for a queue's own settings. The rules for its dead-letter queue are in `dead_letters`.

use super::Feed;
use super::verdict::{Problem, Ruling, Verdict};
use crate::model::{Queue, Read, Redrive, all};

/// The number of function timeouts for which a message should stay hidden, as [AWS
/// recommends][queue].
///
/// [queue]: https://docs.aws.amazon.com/lambda/latest/dg/services-sqs-configure.html
const TIMEOUTS_IN_VISIBILITY: u64 = 6;

impl Queue {
    /// Returns the command that changes attributes of the queue.
    pub(super) fn set_attributes(&self, attributes: &str) -> String {
        let name = match &self.owner {
            Some(owner) => format!("{} --queue-owner-aws-account-id {owner}", self.name),
            None => self.name.clone(),
        };
        format!(
            "aws sqs set-queue-attributes --queue-url \"$(aws sqs get-queue-url --queue-name {name} \
             --output text)\" --attributes {attributes}"
        )
    }
}

impl Feed<'_> {
    /// Returns whether the mapping reads a FIFO queue without provisioned mode. Such a mapping takes
    /// at most ten messages, and no batching window.
    pub(super) fn has_fifo_limits(&self) -> Read<bool> {
        let is_on_demand = self
            .mapping
            .pollers
            .clone()
            .map(|pollers| pollers.is_none());
        all([self.queue.is_fifo.clone(), is_on_demand])
    }

    /// Returns the batching window. If one is set although the mapping takes none, that is another
    /// rule's problem.
    pub(super) fn window(&self) -> Read<u64> {
        Ok(match self.mapping.window.clone()? {
            Some(window) if window > 0 && !self.has_fifo_limits()? => window,
            _ => 0,
        })
    }

    pub(super) fn needed_visibility(&self, window: u64) -> Read<u64> {
        Ok(TIMEOUTS_IN_VISIBILITY * self.timeout()? + window)
    }

    /// Returns a problem whose fix is this visibility timeout.
    pub(super) fn hide_longer(&self, mut description: String, needed: u64) -> Problem {
        if let Ok(Some(Redrive {
            receives: Ok(receives),
            ..
        })) = &self.queue.redrive
            && self
                .queue
                .retention
                .as_ref()
                .is_ok_and(|kept| receives.saturating_mul(needed) >= *kept)
        {
            description += &format!(
                "; the queue's retention must then exceed {} s (LI008)",
                receives * needed
            );
        }
        let command = self
            .queue
            .set_attributes(&format!("VisibilityTimeout={needed}"));
        Problem::new(description, format!("VisibilityTimeout: {needed}"), command)
            .in_the("queue")
            .demanding(needed)
    }
}

pub(super) fn visibility(feed: &Feed<'_>) -> Verdict {
    let hidden = feed.queue.visibility.clone()?;
    let timeout = feed.timeout()?;
    // If the batching window is unknown, assume none. A visibility timeout that is too short
    // without a window is too short with any.
    let window = feed.window().unwrap_or(0);
    let needed = feed.needed_visibility(window)?;
    if hidden >= needed {
        return feed.window().map(|_| Ruling::Pass);
    }
    let description = format!(
        "the visibility timeout is {hidden} s where {needed} s are needed, \
         {TIMEOUTS_IN_VISIBILITY} times the function's timeout of {timeout} s and the window of \
         {window} s: messages are redelivered while they run, and each delivery counts toward \
         maxReceiveCount"
    );
    feed.hide_longer(description, needed).into()
}
