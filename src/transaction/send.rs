//! The methods by which a handler sends SQS messages with its transaction.

use serde::de::DeserializeOwned;

use super::outgoing::IntoOutgoingMessage;
use super::{Transaction, TransactionError};
use crate::json;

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
    /// For attributes, a delay, or a body that is not JSON, pass an
    /// [`OutgoingMessage`](crate::OutgoingMessage) as `body`. A plain string is sent as a JSON
    /// string, with quotation marks.
    ///
    /// The messages can arrive in any order, even in a FIFO queue.
    /// [`send_in_group`](Self::send_in_group) keeps the order only within one transaction.
    ///
    /// A transaction can send up to 100 messages, which together count as one of its 99 writes.
    /// Each can be up to 255 KB, and all together 400 KB. For the total, add 300 bytes per message
    /// for the queue's URL, and the length of its message group.
    ///
    /// # If a function sends to its own queue
    ///
    /// If your handler works through a long list and sends itself a message for each next page,
    /// Lambda treats the chain as an [accidental
    /// loop](https://docs.aws.amazon.com/lambda/latest/dg/invocation-recursion.html), and stops it
    /// after about 16 invocations. Lambda then no longer invokes your function for that message, so
    /// your log shows nothing. The message ends up in the dead-letter queue (DLQ), and Lambda
    /// counts it in the metric `RecursiveInvocationsDropped`. The same happens if several functions
    /// send to each other in a cycle.
    ///
    /// If you want the loop, set `RecursiveLoop: Allow` in the function's properties, and make sure
    /// that your handler ends the chain. Otherwise, add an alarm on that metric.
    ///
    /// Each message of the chain needs its own key, or it does not run: see
    /// `docs/jobs.md#work-in-rounds`.
    pub fn send(self, queue: impl Into<String>, body: impl IntoOutgoingMessage) -> Self {
        self.with_message(queue.into(), None, body.into_outgoing_message())
    }

    /// Sends a message like [`send`](Self::send), in an SQS message group. The messages that one
    /// transaction sends to one group are sent in the order in which you added them, and a FIFO
    /// queue keeps that order. The messages of a later transaction can overtake them: see
    /// `docs/fifo.md#forward-to-a-fifo-queue`.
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
        let messages = self
            .messages
            .iter()
            .filter(|addressed| addressed.queue == queue);
        let bodies = messages.map(|addressed| serde_json::from_str(&addressed.message.body));
        bodies.collect::<Result<_, _>>().map_err(|error| {
            let error = json::describe(&error);
            TransactionError::new(format!(
                "a message for the queue {queue:?} is of another type: {error}"
            ))
        })
    }
}
