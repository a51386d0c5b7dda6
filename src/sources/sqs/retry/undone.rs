//! Pairs each failed or unprocessed message of a batch with its original SQS record.

use std::collections::BTreeMap;

use crate::error::ErrorKind;
use crate::message::Delivery;
use crate::protocol::verdict::{Redelivery, Verdict};
use crate::runtime::panic;
use crate::sources::batch::MessageResult;
use crate::sources::sqs::event::SqsBatch;

/// A message that has failed or was not processed, with the data that is needed to delay it or to
/// move it to the dead-letter queue.
pub(super) struct Undone {
    pub(super) position: usize,
    /// The message as SQS delivered it, with its envelope.
    pub(super) delivery: Delivery,
    pub(super) result: MessageResult,
    /// Whether the message was sent to the dead-letter queue.
    pub(super) is_moved: bool,
}

impl Undone {
    /// Returns the messages that are not done, by their position in the batch.
    pub(super) fn all(
        batch: &SqsBatch,
        results: Vec<MessageResult>,
        failures: &BTreeMap<usize, Option<String>>,
    ) -> BTreeMap<usize, Self> {
        let (undone, done): (Vec<_>, Vec<_>) = results
            .into_iter()
            .partition(|result| failures.contains_key(&result.position));
        panic::drop_contained(done, "an error");
        undone
            .into_iter()
            .filter_map(|result| {
                let position = result.position;
                let undone = Self {
                    position,
                    delivery: batch.delivery(position)?,
                    result,
                    is_moved: false,
                };
                Some((position, undone))
            })
            .collect()
    }

    /// Returns whether no attempt can succeed, because the handler or the record says so.
    pub(super) fn is_permanent(&self) -> bool {
        let error = self.result.error.as_ref();
        error.is_some_and(|error| error.kind() == ErrorKind::PermanentHandler)
            || self.can_never_succeed()
    }

    /// Returns whether the record shows that no attempt can succeed. The later messages of a FIFO
    /// group have not waited for such a message.
    pub(super) fn can_never_succeed(&self) -> bool {
        let error = self.result.error.as_ref();
        error.is_some_and(|error| match error.verdict(Redelivery::Queue) {
            Verdict::FailAlone => true,
            Verdict::Block | Verdict::Wait | Verdict::Skip | Verdict::Park | Verdict::Replay => {
                false
            }
        })
    }
}
