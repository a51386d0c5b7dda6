//! Adds outgoing SQS messages to a transaction, and checks that they fit into one item of the
//! outbox's table. `outgoing.rs` checks each message by itself, and `row.rs` builds that item.

use serde::de::DeserializeOwned;

use super::outgoing::{IntoOutgoingMessage, OutgoingMessage, bytes_of, message_error};
use super::{Transaction, TransactionError, limits};
use crate::json;

/// The most messages in one item of the outbox, because a message's position is stored with two
/// digits.
const MOST_MESSAGES: usize = 100;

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
    /// Sends `body` as JSON to a [queue of the outbox](crate::Outbox::queue), if and only if this
    /// transaction is committed. An [alternative](Self::or_else) sends only its own messages. The
    /// manual has more in `docs/outbox.md`.
    ///
    /// ```
    /// let order = serde_json::json!({ "id": "o-1" });
    /// let transaction = lambda_idempotency::Transaction::new()
    ///     .put("orders", &order)
    ///     .send("shipping", &order);
    /// assert_eq!(transaction.sent::<serde_json::Value>("shipping")?, [order]);
    /// # Ok::<(), lambda_idempotency::TransactionError>(())
    /// ```
    ///
    /// For attributes, a delay, or a body that is not JSON, pass an [`OutgoingMessage`] as `body`.
    ///
    /// The messages can arrive in any order, even in a FIFO queue. If their order matters, use
    /// [`send_in_group`](Self::send_in_group).
    ///
    /// # Edge cases
    ///
    /// - A string is sent as a JSON string, with quotation marks. To send the text itself, use
    ///   [`OutgoingMessage::text`].
    /// - A transaction can send up to 100 messages. Each can have 255 KB, and all together 400 KB.
    ///   For that total, add 300 bytes per message for the queue's URL.
    /// - All messages together count as one of the transaction's 99 writes.
    ///
    /// ## If a function sends to its own queue
    ///
    /// Suppose that your handler works through a long list, and sends itself a message for each
    /// next page. Lambda takes such a chain for an
    /// [accidental loop](https://docs.aws.amazon.com/lambda/latest/dg/invocation-recursion.html),
    /// and stops it after about 16 invocations. Lambda then no longer invokes your function for
    /// that message, so your log shows nothing. The message ends in the dead-letter queue, and
    /// Lambda counts it in the metric `RecursiveInvocationsDropped`. The same happens if several
    /// functions send to each other in a circle.
    ///
    /// If you want the loop, set `RecursiveLoop: Allow` in the function's properties, and make sure
    /// that your handler ends the chain. Otherwise, add an alarm on that metric.
    pub fn send(self, queue: impl Into<String>, body: impl IntoOutgoingMessage) -> Self {
        self.with_message(queue.into(), None, body.into_outgoing_message())
    }

    /// Sends a message like [`send`](Self::send), in an SQS message group. The messages that one
    /// transaction sends to one group leave in the order in which you added them, and a FIFO queue
    /// keeps that order.
    ///
    /// ```
    /// let transaction = lambda_idempotency::Transaction::new()
    ///     .send_in_group("events", "o-1", "paid")
    ///     .send_in_group("events", "o-1", "shipped");
    /// ```
    ///
    /// The group's name must have 1 to 128 visible ASCII characters.
    pub fn send_in_group(
        self,
        queue: impl Into<String>,
        group: impl Into<String>,
        body: impl IntoOutgoingMessage,
    ) -> Self {
        self.with_message(
            queue.into(),
            Some(group.into()),
            body.into_outgoing_message(),
        )
    }

    /// Returns the bodies that this transaction sends to a queue. Use it to test a handler without
    /// SQS.
    ///
    /// # Errors
    ///
    /// If the transaction is not [valid](Self::validate), or a body is not the JSON of a `T`.
    pub fn sent<T: DeserializeOwned>(&self, queue: &str) -> Result<Vec<T>, TransactionError> {
        self.validate()?;
        let messages = self.messages.iter().filter(|one| one.queue == queue);
        let bodies = messages.map(|one| serde_json::from_str(&one.message.body));
        bodies.collect::<Result<_, _>>().map_err(|error| {
            let error = json::describe(&error);
            TransactionError::new(format!(
                "a message for the queue {queue:?} is of another type: {error}"
            ))
        })
    }

    fn with_message(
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
            count if count > MOST_MESSAGES => format!(
                "sends {count} messages, and the outbox takes {MOST_MESSAGES}; put several into one body"
            ),
            _ if bytes > limits::MAX_ITEM_BYTES => format!(
                "sends {bytes} bytes with addresses, and the outbox takes 400 KB; store the data, and send its key"
            ),
            _ if self.writes.len() >= limits::MAX_WRITES => {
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
        let content = bytes_of(&self.message.body, &self.message.attributes);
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
