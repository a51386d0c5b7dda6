//! Adds outgoing SQS messages to a transaction, and checks that they fit into one item of the
//! outbox's table. `outgoing.rs` checks each message by itself, and `row.rs` builds that item.

use super::dynamodb_limits::{MAX_ITEM_BYTES, MAX_WRITES};
use super::outgoing::{OutgoingMessage, message_error, message_size};
use super::{Transaction, TransactionError};

/// The most messages in one item of the outbox, because a message's position is stored with two
/// digits.
const MAX_MESSAGES: usize = 100;

/// The bytes that each message is assumed to add to its item in the outbox, besides its body and
/// message group. A transaction does not know the URLs of its queues, so this covers the longest
/// SQS URL. It also covers the attribute names, and the item's `id` and `due`.
const OVERHEAD_BYTES: usize = 300;

/// An outgoing message in its transaction, with the name of its queue and its message group.
#[derive(Clone)]
pub(crate) struct Addressed {
    pub(super) queue: String,
    pub(super) group: Option<String>,
    pub(super) message: OutgoingMessage,
}

impl<R> Transaction<R> {
    pub(super) fn with_message(
        mut self,
        queue: String,
        group: Option<String>,
        message: OutgoingMessage,
    ) -> Self {
        let addressed = Addressed {
            queue,
            group,
            message,
        };
        match addressed.check(self.messages.len()) {
            Ok(()) => self.messages.push(addressed),
            Err(error) => {
                self.error.get_or_insert(error);
            }
        }
        self
    }

    /// Checks that the outgoing messages fit into one item of the outbox, and that the transaction
    /// has room for one more write to put that item.
    pub(super) fn check_messages(&self) -> Result<(), TransactionError> {
        let bytes: usize = self.messages.iter().map(Addressed::bytes).sum();
        let fault = match self.messages.len() {
            0 => return Ok(()),
            count if count > MAX_MESSAGES => format!(
                "sends {count} messages, and the outbox takes {MAX_MESSAGES}; put several into one body"
            ),
            _ if bytes > MAX_ITEM_BYTES => format!(
                "sends {bytes} bytes with addresses, and the outbox takes 400 KB; store the data, and send its key"
            ),
            _ if self.writes.len() >= MAX_WRITES => {
                "sends messages, which count as one of its 99 writes; put at most 98 others into it"
                    .to_owned()
            }
            _ => return Ok(()),
        };
        Err(TransactionError::new(format!("the transaction {fault}")))
    }
}

impl Addressed {
    fn bytes(&self) -> usize {
        let content = message_size(&self.message.body, &self.message.attributes);
        bytes_in_row(content, self.group.as_deref())
    }

    /// Fails if SQS would reject the message or its group.
    fn check(&self, position: usize) -> Result<(), TransactionError> {
        self.message.check(position)?;
        let is_group = |group: &String| {
            matches!(group.len(), 1..=128) && group.bytes().all(|byte| byte.is_ascii_graphic())
        };
        if !self.group.iter().all(is_group) {
            let fault = "has a group that SQS refuses; use 1 to 128 visible ASCII characters, such as an id or a hash";
            return Err(message_error(position, fault));
        }
        Ok(())
    }
}

/// Returns an upper bound of the bytes that a message adds to its item in the outbox. `content` is
/// the size of its body and attributes.
pub(super) fn bytes_in_row(content: usize, group: Option<&str>) -> usize {
    OVERHEAD_BYTES + content + group.map_or(0, str::len)
}
