//! The message that a handler gets.

mod attempt;
pub(crate) mod delivery;
mod handler;
mod handler_error;
mod identity;
pub(crate) mod metadata;
pub(crate) mod source;
pub(crate) mod steps;

use std::fmt;
use std::time::{Duration, SystemTime};

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::attempt::Attempt;
pub use self::delivery::{Attribute, Delivery};
pub use self::handler::Handler;
pub use self::handler_error::HandlerError;
pub use self::source::{Origin, Source, SourceKind};
use crate::protocol::record::FencingToken;
use crate::protocol::record_id::Namespace;

/// The time that a message of a test has, and the consumer of its key.
const TIME_IN_TESTS: Duration = Duration::from_secs(30);
const TEST_CONSUMER: &str = "test";

/// A message for a handler: the decoded body, and the source that it came from.
///
/// The source `S` is an SQS [`Delivery`] unless you say otherwise, so that `Message<Order>` is what an
/// SQS handler takes.
///
/// `Debug` does not print the body.
#[non_exhaustive]
pub struct Message<B, S = Delivery> {
    /// The decoded body.
    pub body: B,
    source: S,
    attempt: Attempt,
}

impl<B> Message<B> {
    /// Creates a message with an empty delivery, for a test of a handler.
    ///
    /// Its deadline is 30 s from now, see [`with_deadline`](Self::with_deadline). Each message has a
    /// key of its own, see [`with_key`](Self::with_key). To give it a delivery use
    /// [`from_source`](Self::from_source). Outside of tests, use [`for_attempt`](Self::for_attempt).
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Message, Transaction};
    /// async fn greet(message: Message<String>) -> Result<Transaction, HandlerError> {
    ///     Ok(Transaction::new().put("greetings", serde_json::json!({ "id": message.body })))
    /// }
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), HandlerError> {
    /// let transaction = greet(Message::new("hello".to_owned())).await?;
    /// transaction.validate()?;
    /// assert_eq!(transaction.writes().len(), 1);
    /// # Ok(()) }
    /// ```
    pub fn new(body: B) -> Self {
        Self::from_source(body, Delivery::default())
    }

    /// Returns the delivery that the message came in: its id, its attributes, its queue.
    ///
    /// Only messages of SQS have one. [`origin`](Self::origin) works for every source.
    pub fn delivery(&self) -> &Delivery {
        &self.source
    }
}

impl<B, S: Source> Message<B, S> {
    /// Creates a message from this source, for a test of a handler that looks at it.
    ///
    /// It has no record, so each step calls again. Outside of tests, use [`for_attempt`](Self::for_attempt).
    ///
    /// ```
    /// # use lambda_idempotency::{Delivery, Message};
    /// let record = r#"{"messageId": "m-1", "body": "", "attributes": {"MessageGroupId": "g"}}"#;
    /// let message = Message::from_source(7, Delivery::from_json(record)?);
    /// assert_eq!(message.delivery().group_id(), Some("g"));
    /// assert_eq!(message.origin().id, Some("m-1"));
    /// # Ok::<(), lambda_idempotency::Error>(())
    /// ```
    pub fn from_source(body: B, source: S) -> Self {
        // No consumer has an empty name, so no key is this one.
        let record_id = format!("#{}", FencingToken::random().as_str());
        let attempt = Attempt::new(record_id.into(), SystemTime::now() + TIME_IN_TESTS);
        Self::for_attempt(body, source, attempt)
    }

    /// Gives the message this idempotency key, for a test of a handler that calls others.
    ///
    /// Messages with the same key have the same [downstream keys](Self::downstream_key), in every
    /// run of the test. They are those of a consumer named `test`. A deployed function, whose
    /// consumer has another name, gets others for the same key.
    ///
    /// ```
    /// # use lambda_idempotency::Message;
    /// let first = Message::new(7).with_key("p-1").downstream_key("charge");
    /// assert_eq!(first, Message::new(7).with_key("p-1").downstream_key("charge"));
    /// assert_ne!(first, Message::new(7).with_key("p-2").downstream_key("charge"));
    /// assert_ne!(first, Message::new(7).downstream_key("charge"));
    /// ```
    #[must_use]
    pub fn with_key(mut self, key: &str) -> Self {
        self.attempt.record_id = Namespace::Messages.record_id(TEST_CONSUMER, key).into();
        self
    }

    /// Gives the message this deadline, for a test of a handler that looks at its time.
    #[must_use]
    pub fn with_deadline(mut self, deadline: SystemTime) -> Self {
        self.attempt.deadline = deadline;
        self
    }

    /// Creates a message with the steps, downstream keys and deadline of this attempt, so that
    /// [`run`](crate::Idempotency::run) can call a handler, as for a parked record.
    ///
    /// A default source, such as `KinesisRecord::default()`, is empty. If the handler reads its source, move its
    /// work into a function that takes those values and the [`Attempt`].
    pub fn for_attempt(body: B, source: S, attempt: Attempt) -> Self {
        Self {
            body,
            source,
            attempt,
        }
    }

    /// Returns what every source tells of a message, such as its id.
    pub fn origin(&self) -> Origin<'_> {
        self.source.origin()
    }

    /// Returns the source: what [`delivery`](Message::delivery) returns for a message of SQS.
    pub fn source(&self) -> &S {
        &self.source
    }

    /// Returns the attempt that the handler works for. A task that it spawns can have a clone of it.
    pub fn attempt(&self) -> &Attempt {
        &self.attempt
    }

    /// Returns the time by which the handler has to be done; it is dropped then.
    pub fn deadline(&self) -> SystemTime {
        self.attempt.deadline()
    }

    /// Returns an idempotency key for a call that the handler makes to someone else, as
    /// [`Attempt::downstream_key`].
    pub fn downstream_key(&self, call: &str) -> String {
        self.attempt.downstream_key(call)
    }

    /// Makes a call to someone else, and keeps its result with the message, as [`Attempt::step`].
    #[track_caller]
    pub fn step<N, T, E, F, Fut>(
        &self,
        name: N,
        call: F,
    ) -> impl Future<Output = Result<T, HandlerError>> + Send + use<B, S, N, T, E, F, Fut>
    where
        N: Into<String>,
        T: Serialize + DeserializeOwned + Send,
        E: Into<HandlerError>,
        F: FnOnce(String) -> Fut + Send,
        Fut: Future<Output = Result<T, E>> + Send,
    {
        self.attempt.step(name, call)
    }
}

impl<B, S: fmt::Debug> fmt::Debug for Message<B, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Message")
            .field("source", &self.source)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::source::{SourceKind, sealed::Sealed};

    struct Elsewhere;

    impl Sealed for Elsewhere {}
    impl Source for Elsewhere {
        fn origin(&self) -> Origin<'_> {
            Origin {
                kind: SourceKind::Sqs,
                id: Some("e-1"),
                delivery_count: None,
                sent_at: None,
            }
        }
    }

    #[test]
    fn a_message_of_another_source_has_an_origin_and_the_same_downstream_keys() {
        let message = Message::from_source((), Elsewhere).with_key("p-1");
        assert_eq!(message.origin().id, Some("e-1"));
        let delivered = Message::new(()).with_key("p-1");
        assert_eq!(
            message.downstream_key("ship"),
            delivered.downstream_key("ship")
        );
    }
}
