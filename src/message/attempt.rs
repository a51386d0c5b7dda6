//! The attempt that a handler works for.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::handler_error::HandlerError;
use super::steps::{Keeping, Step, StepKeeper};
use crate::protocol::record_id::downstream_key;

/// One attempt at a key, as the work sees it. Cloning is cheap.
#[derive(Clone)]
pub struct Attempt {
    /// The record that the downstream keys are made of.
    pub(crate) record_id: Arc<str>,
    pub(crate) deadline: SystemTime,
    pub(crate) keeper: Arc<StepKeeper>,
}

impl Attempt {
    /// Creates an attempt without a record, for a test of a handler.
    pub(crate) fn new(record_id: Arc<str>, deadline: SystemTime) -> Self {
        Self {
            record_id,
            deadline,
            keeper: StepKeeper::new(Keeping::of_test(), false),
        }
    }

    /// Returns the time by which the work has to be done; it is dropped then. The rest of the caller's
    /// time is kept for the commit.
    pub fn deadline(&self) -> SystemTime {
        self.deadline
    }

    /// Returns an idempotency key for a call that the work makes to someone else, such as the
    /// `Idempotency-Key` of a payment provider: 64 hexadecimal digits, the same on every attempt for
    /// this key, and another for each name of a call. **Do not rename a call** while its messages can come back.
    ///
    /// It names the *key*, not the payload. After a payload was corrected under the same key, a
    /// provider that compares payloads refuses the second.
    pub fn downstream_key(&self, call: &str) -> String {
        self.keeper.note_key();
        downstream_key(&self.record_id, call)
    }

    /// Makes a call to someone else, and keeps its result with the message. A later attempt for the same key
    /// gets the result, and does not call again.
    ///
    /// `call` gets the [downstream key](Self::downstream_key) of this name. A call whose result was not recorded is
    /// repeated with the same key, for example after a crash or an error: a provider that honors it merges the
    /// two.
    ///
    /// Each step of a message needs a name of its own, of 1 to 255 bytes. Steps are found by name, so they may run in
    /// `join!` and in loops, and **a renamed step calls again,** with another key. A result is stored as JSON
    /// of at most 64 KB; for a larger one, return a reference. Its type has to read what it writes.
    /// A step costs two writes: its name before the call, and its result after it.
    ///
    /// Await each step to its end, and put timeouts, retries, locks and permits inside `call`. Nothing is committed if
    /// the handler returns before the result of a step has reached it.
    /// A step that a task creates after that is never made.
    ///
    /// Needs [`strict_steps`](crate::IdempotencyBuilder::strict_steps). In a test of a handler there is no record, so
    /// the call is made each time, and neither its name nor its result is checked. Test steps against a store, too.
    ///
    /// The results of a message take at most 384 KB, and no step starts above 320 KB. Every attempt continues with
    /// the stored form, so even the first lacks fields that `serde` skips. `Some` of a value that is written as
    /// `null` comes back as `None`. Avoid `untagged` enums and NaN. Under `tag` or `flatten`, also avoid 128-bit
    /// numbers, maps with number keys and, with `arbitrary_precision`, floats.
    ///
    /// # Errors
    ///
    /// The error of the call, after which you may make the same step again. Or the step was refused, or its result could
    /// not be kept or read. Pass either on with `?`, because nothing will be committed without the result.
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Message, Transaction};
    /// # #[derive(serde::Deserialize, serde::Serialize)] struct Order { id: String, amount: u64 }
    /// # #[derive(Clone)] struct Provider;
    /// # impl Provider { async fn charge(&self, amount: u64, key: &str) -> std::io::Result<String> { Ok(key.into()) } }
    /// # async fn handle(message: Message<Order>, provider: Provider) -> Result<Transaction<String>, HandlerError> {
    /// let charge = message
    ///     .step("charge", async |key: String| provider.charge(message.body.amount, &key).await)
    ///     .await?;
    /// Ok(Transaction::new().put("orders", &message.body).returning(charge))
    /// # }
    /// ```
    #[track_caller]
    pub fn step<N, T, E, F, Fut>(
        &self,
        name: N,
        call: F,
    ) -> impl Future<Output = Result<T, HandlerError>> + Send + use<N, T, E, F, Fut>
    where
        N: Into<String>,
        T: Serialize + DeserializeOwned + Send,
        E: Into<HandlerError>,
        F: FnOnce(String) -> Fut + Send,
        Fut: Future<Output = Result<T, E>> + Send,
    {
        let name = name.into();
        let key = downstream_key(&self.record_id, &name);
        Step::new(Arc::clone(&self.keeper), name).make(key, call)
    }
}

impl fmt::Debug for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attempt")
            .field("deadline", &self.deadline)
            .finish_non_exhaustive()
    }
}
