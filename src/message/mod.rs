//! What a handler is, and what it receives.
//!
//! A [`Handler`] gets a [`Message`], which holds the decoded body, the [`Source`] that delivered
//! it, and the current [`Attempt`]. The attempt provides the deadline, downstream keys and steps.

mod attempt;
pub(crate) mod delivery;
mod handler;
mod handler_error;
mod identity;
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
pub use self::steps::Step;
use crate::protocol::record::FencingToken;
use crate::protocol::record_id::Namespace;

/// The time until the deadline of a message that a unit test creates.
const TIME_IN_TESTS: Duration = Duration::from_secs(30);
/// The consumer name that `Message::with_key` uses.
const TEST_CONSUMER: &str = "test";

/// The message that your handler receives: the decoded body, and information about where it came
/// from.
///
/// ```
/// use lambda_idempotency::{HandlerError, Message, Transaction};
///
/// #[derive(serde::Deserialize, serde::Serialize)]
/// struct Order {
///     id: String,
/// }
///
/// async fn save(message: Message<Order>) -> Result<Transaction, HandlerError> {
///     Ok(Transaction::new().put("orders", &message.body))
/// }
/// ```
///
/// `B` is the type of the body, and `S` is the type of the source. `S` defaults to [`Delivery`], so
/// the handler of an SQS queue takes a plain `Message<Order>`.
///
/// `Debug` does not print the body, which may hold personal data.
#[non_exhaustive]
pub struct Message<B, S = Delivery> {
    /// The decoded body.
    pub body: B,
    source: S,
    attempt: Attempt,
}

impl<B> Message<B> {
    /// Creates a message with this body, so that a unit test can call a handler directly.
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
    ///
    /// The message has an empty delivery, a random idempotency key, and a deadline 30 seconds from
    /// now. To choose these yourself, use [`from_source`](Self::from_source),
    /// [`with_key`](Self::with_key) and [`with_deadline`](Self::with_deadline). Outside of tests,
    /// use [`for_attempt`](Self::for_attempt).
    pub fn new(body: B) -> Self {
        Self::from_source(body, Delivery::default())
    }

    /// Returns what SQS delivered along with the body, such as the message id, the attributes and
    /// the queue.
    ///
    /// Only SQS messages have this method. [`origin`](Self::origin) works for every source.
    pub fn delivery(&self) -> &Delivery {
        &self.source
    }
}

impl<B, S: Source> Message<B, S> {
    /// Creates a message with this body and source, for a unit test of a handler that reads the
    /// source.
    ///
    /// ```
    /// # use lambda_idempotency::{Delivery, Message};
    /// let record = r#"{"messageId": "m-1", "body": "", "attributes": {"MessageGroupId": "g"}}"#;
    /// let message = Message::from_source(7, Delivery::from_json(record)?);
    /// assert_eq!(message.delivery().group_id(), Some("g"));
    /// assert_eq!(message.origin().id, Some("m-1"));
    /// # Ok::<(), lambda_idempotency::Error>(())
    /// ```
    ///
    /// The message has no idempotency record, so its steps save no results and make their calls
    /// every time. Outside of tests, use [`for_attempt`](Self::for_attempt).
    pub fn from_source(body: B, source: S) -> Self {
        // A consumer name is never empty, so no real record has an id that starts with `#`.
        let record_id = format!("#{}", FencingToken::random().as_str());
        let attempt = Attempt::new(record_id.into(), SystemTime::now() + TIME_IN_TESTS);
        Self::for_attempt(body, source, attempt)
    }

    /// Sets the message's idempotency key, for a unit test of a handler that calls other services.
    /// Messages with the same key have the same [downstream keys](Self::downstream_key), in every
    /// run of the test.
    ///
    /// ```
    /// # use lambda_idempotency::Message;
    /// let first = Message::new(7).with_key("p-1").downstream_key("charge");
    /// assert_eq!(first, Message::new(7).with_key("p-1").downstream_key("charge"));
    /// assert_ne!(first, Message::new(7).with_key("p-2").downstream_key("charge"));
    /// assert_ne!(first, Message::new(7).downstream_key("charge"));
    /// ```
    ///
    /// A downstream key also depends on the consumer's name, which is `test` here. So your deployed
    /// function computes different downstream keys for the same idempotency key.
    #[must_use]
    pub fn with_key(mut self, key: &str) -> Self {
        self.attempt.record_id = Namespace::Messages.record_id(TEST_CONSUMER, key).into();
        self
    }

    /// Sets the message's [deadline](Self::deadline), for a unit test of a handler that checks how
    /// much time it has left.
    #[must_use]
    pub fn with_deadline(mut self, deadline: SystemTime) -> Self {
        self.attempt.deadline = deadline;
        self
    }

    /// Creates a message that uses the steps, downstream keys and deadline of this attempt. With
    /// it, you can call an existing handler from the closure of
    /// [`Idempotency::run`](crate::Idempotency::run), for example to reprocess a parked stream
    /// record.
    ///
    /// ```
    /// # use lambda_idempotency::{Attempt, Delivery, HandlerError, Message, Transaction};
    /// async fn handle(message: Message<u64>) -> Result<Transaction, HandlerError> {
    ///     Ok(Transaction::new().put("readings", serde_json::json!({ "id": message.body })))
    /// }
    ///
    /// async fn reprocess(body: u64, attempt: Attempt) -> Result<Transaction, HandlerError> {
    ///     handle(Message::for_attempt(body, Delivery::default(), attempt)).await
    /// }
    /// ```
    ///
    /// # Edge cases
    ///
    /// A default source, such as `KinesisRecord::default()`, is empty. If your handler reads values
    /// from its source, move its logic into a function that takes those values and the [`Attempt`],
    /// and call that function from both places. For a DynamoDB stream, restore the source with
    /// `DynamoDbRecord::from_parked`.
    pub fn for_attempt(body: B, source: S, attempt: Attempt) -> Self {
        Self {
            body,
            source,
            attempt,
        }
    }

    /// Returns the message metadata that all sources have in common, such as its id.
    pub fn origin(&self) -> Origin<'_> {
        self.source.origin()
    }

    /// Returns what the source delivered along with the body. For an SQS message, this is the same
    /// as [`delivery`](Message::delivery).
    pub fn source(&self) -> &S {
        &self.source
    }

    /// Returns the current attempt. Clone it if a task that you spawn needs steps, downstream keys
    /// or the deadline.
    pub fn attempt(&self) -> &Attempt {
        &self.attempt
    }

    /// Returns the time by which the handler must finish. At that time the crate cancels the
    /// handler by dropping its future.
    pub fn deadline(&self) -> SystemTime {
        self.attempt.deadline()
    }

    /// Returns an idempotency key for a call to another service. The key is the same in every
    /// attempt at this message. See [`Attempt::downstream_key`].
    pub fn downstream_key(&self, call: &str) -> String {
        self.attempt.downstream_key(call)
    }

    /// Calls another service and saves the result, so that a later attempt at this message does not
    /// repeat the call.
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Message, Transaction};
    /// # async fn charge(amount: u64, key: String) -> std::io::Result<String> { Ok(key) }
    /// async fn pay(message: Message<u64>) -> Result<Transaction, HandlerError> {
    ///     let charge_id = message.step("charge", |key| charge(message.body, key)).await?;
    ///     Ok(Transaction::new().put("charges", serde_json::json!({ "id": charge_id })))
    /// }
    /// ```
    ///
    /// [`Attempt::step`] has the rules, errors and edge cases. The manual has more in
    /// `docs/steps.md`.
    #[track_caller]
    pub fn step<N, T, E, F, Fut>(
        &self,
        name: N,
        call: F,
    ) -> Step<impl Future<Output = Result<T, HandlerError>> + Send + use<B, S, N, T, E, F, Fut>>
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
