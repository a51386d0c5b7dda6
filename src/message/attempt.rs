//! [`Attempt`], through which a handler or the closure of `run` gets its deadline, its downstream
//! keys and its steps. The steps themselves are implemented in `steps/`.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::handler_error::HandlerError;
use super::steps::{Lineage, OpenStep, Step, StepContext, StepStorage};
use crate::protocol::record_id::downstream_key;

/// One attempt to process a message or a call to [`Idempotency::run`](crate::Idempotency::run). It
/// gives your code its steps, its downstream keys and its deadline.
///
/// A handler gets it from [`Message::attempt`](crate::Message::attempt), and the closure of `run`
/// gets it as its argument. Cloning it is cheap.
///
/// ```
/// # use lambda_idempotency::{Attempt, HandlerError};
/// # async fn charge(amount: u64, key: String) -> std::io::Result<String> { Ok(key) }
/// async fn pay(attempt: &Attempt, amount: u64) -> Result<String, HandlerError> {
///     attempt.step("charge", |key| charge(amount, key)).await
/// }
/// ```
#[derive(Clone)]
pub struct Attempt {
    /// The id of the idempotency record. Downstream keys are hashes of this id and a call's name.
    pub(crate) record_id: Arc<str>,
    pub(crate) deadline: SystemTime,
    pub(crate) step_context: Arc<StepContext>,
}

impl Attempt {
    /// Creates an attempt without a record, for a test of a handler.
    pub(crate) fn new(record_id: Arc<str>, deadline: SystemTime) -> Self {
        Self {
            record_id,
            deadline,
            step_context: StepContext::new(StepStorage::for_test(), false, Lineage::default()),
        }
    }

    /// Returns the time by which your handler or closure must finish. At that time the crate
    /// cancels it by dropping its future, and uses the remaining time to commit or to release the
    /// claim.
    pub fn deadline(&self) -> SystemTime {
        self.deadline
    }

    /// Returns an idempotency key for a call to another service, such as the `Idempotency-Key`
    /// header of a payment provider. `call` is a name that you choose for that call.
    ///
    /// The key has 64 hexadecimal digits. It is the same in every attempt at this message, and
    /// different for each name. **Do not rename a call** while its messages can still be delivered,
    /// because the provider would see a new key and repeat the effect.
    ///
    /// ```
    /// # let message = lambda_idempotency::Message::new(());
    /// let attempt = message.attempt();
    /// assert_eq!(attempt.downstream_key("charge"), attempt.downstream_key("charge"));
    /// assert_ne!(attempt.downstream_key("charge"), attempt.downstream_key("refund"));
    /// ```
    ///
    /// Charge a card in a [step](Self::step), which gives you this key and also saves the response.
    /// Without a step, every attempt repeats the call, even after the provider has forgotten the
    /// key, and no record shows that the call was made. Keep the default
    /// [`Claim::First`](crate::Claim::First), so that only one handler at a time runs for a
    /// message.
    ///
    /// The key is a hash of the consumer's name, the message's key and `call`. Read
    /// `docs/steps.md#the-downstream-key` if two stacks share one account at the provider, or if
    /// the provider accepts only shorter keys. Read
    /// `docs/steps.md#write-the-client-of-your-provider` if a message's key can recur.
    ///
    /// No upgrade of the crate changes this key.
    ///
    /// The key does not depend on the body. If an attempt makes its call outside a step and fails,
    /// and the producer then sends a corrected body with the same key, the provider sees the same
    /// downstream key again. It either rejects the corrected request or returns the result of the
    /// first request.
    ///
    /// # Start a durable function once
    ///
    /// If a queue triggers a Lambda durable function directly, [each delivery starts a new
    /// execution](https://docs.aws.amazon.com/lambda/latest/dg/durable-execution-idempotency.html).
    /// To start only one, have an ordinary handler read the queue and call `invoke` of the crate
    /// `aws-sdk-lambda`, with the invocation type `Event`. Pass a downstream key as the
    /// `durable_execution_name`, and the message's body as the payload. Take the message's key from
    /// its body, or a redrive by SQS changes the name. The handler needs the permission
    /// `lambda:InvokeFunction`.
    ///
    /// The key is a valid name for an execution, which can have up to 64 letters, digits, `-` and
    /// `_`. Lambda starts nothing if it gets the same name and payload again, and rejects the same
    /// name with a different payload. It remembers a name only as long as it keeps the execution,
    /// so increase `RetentionPeriodInDays` (14 by default, 90 at most) to the retention of your
    /// records.
    pub fn downstream_key(&self, call: &str) -> String {
        let key = downstream_key(&self.record_id, call);
        self.step_context.note_key(&key);
        key
    }

    /// Calls another service and saves the result in the idempotency record. A later attempt with
    /// the same key gets the saved result and does not repeat the call.
    ///
    /// ```
    /// # use lambda_idempotency::{Attempt, HandlerError};
    /// # async fn charge(amount: u64, key: String) -> std::io::Result<String> { Ok(key) }
    /// # async fn pay(attempt: &Attempt, amount: u64) -> Result<(), HandlerError> {
    /// let charge_id = attempt.step("charge", |key| charge(amount, key)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// `call` receives the [downstream key](Self::downstream_key) for `name`. Send that key to the
    /// provider, unless your deployed function already sends one that stays the same
    /// (`docs/steps.md#the-downstream-key`). If the call fails or is canceled, or the function
    /// crashes before the result is saved, the next attempt repeats the call with the same key. It
    /// does so only for 23 hours after the first call, because the provider may then have forgotten
    /// the key: see [`Step::repeat_within`].
    ///
    /// - Turn steps on with [`strict_steps`](crate::IdempotencyBuilder::strict_steps). A step then
    ///   costs two writes: one for its name before the call, and one for its result.
    /// - Give each step of a message its own name, of 1 to 255 bytes. Results are looked up by
    ///   name, so steps may run in loops and in `join!`. Do not rename a step while its messages
    ///   can still be delivered, because the new name has no saved result and a different
    ///   downstream key.
    /// - Run the same steps in the same order in every attempt.
    /// - A step keeps its first result, and all other code runs again in each attempt. That matters
    ///   for reads, random ids and the time: see `docs/steps.md#what-is-saved-and-what-runs-again`.
    /// - Await each step to completion, and put timeouts, retries, locks and permits inside `call`.
    /// - Return a final result, such as a declined card, inside `Ok`. It can be up to 64 KB of
    ///   JSON. Even the first attempt continues with the value that is read back from that JSON. So
    ///   a field that serde skips gets its default, and `Some` of a value that is written as `null`
    ///   is read back as `None`.
    ///
    /// The manual has more in `docs/steps.md`.
    ///
    /// # Errors
    ///
    /// Returns the error of `call`, or an error that says why the step could not start or why its
    /// result could not be saved or read. Propagate the error with `?`. The message then fails and
    /// is redelivered. The client of an HTTP function gets 503 after a temporary error of `call`,
    /// and 500 after most other errors.
    ///
    /// After `call` has failed, the crate starts no other step or `run` call in this attempt and
    /// commits nothing, unless you run the same step again and it succeeds. If `call` returns
    /// [`HandlerError::permanent`], your handler can fail the message permanently with that error,
    /// but it cannot commit either.
    ///
    /// # Edge cases
    ///
    /// - The crate does not wait for tasks that you spawn, and a step that such a task creates
    ///   after the handler has returned never runs. So await each task that runs steps. A step
    ///   under `block_on` hangs.
    /// - The crate cannot detect that your code discards a result that it has already received.
    ///   That happens, for example, if you put a timeout around a step and the code that follows
    ///   it. Nor can it detect that you ignore the error of a [`run`](crate::Idempotency::run) call
    ///   in a spawned task.
    /// - A step starts even if the deadline is only a moment away. Before a slow call, check
    ///   [`deadline`](Self::deadline) inside the closure.
    /// - A message that runs without a key has no record, so its steps make their calls on every
    ///   delivery.
    /// - The crate rejects a result of an `untagged` enum that deserializes as a different variant,
    ///   but it can't detect such an enum inside your type.
    /// - A `run` call without steps still commits while the handler has not reached an earlier
    ///   attempt's step.
    ///
    /// # In a unit test
    ///
    /// A message from [`Message::new`](crate::Message::new) has no record. Its steps make their
    /// calls every time, their names may repeat, and their results are not checked. After a step
    /// has failed, a step with a new name is rejected until the first has succeeded. No other rule
    /// applies there, so also test your handler in a sandbox.
    #[track_caller]
    pub fn step<N, T, E, F, Fut>(
        &self,
        name: N,
        call: F,
    ) -> Step<impl Future<Output = Result<T, HandlerError>> + Send + use<N, T, E, F, Fut>>
    where
        N: Into<String>,
        T: Serialize + DeserializeOwned + Send,
        E: Into<HandlerError>,
        F: FnOnce(String) -> Fut + Send,
        Fut: Future<Output = Result<T, E>> + Send,
    {
        let name = name.into();
        let key = downstream_key(&self.record_id, &name);
        OpenStep::new(Arc::clone(&self.step_context), name).calling(key, call)
    }
}

impl fmt::Debug for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attempt")
            .field("deadline", &self.deadline)
            .finish_non_exhaustive()
    }
}
