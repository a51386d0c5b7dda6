//! A handler: the code that turns a message into writes.

use super::Message;
use super::delivery::Delivery;
use super::handler_error::HandlerError;
use crate::transaction::IntoTransaction;

/// Your code that takes one message and returns the writes to commit for it.
///
/// Every `async fn(Message<Body>) -> Result<Transaction, HandlerError>` is a handler. If there is
/// nothing to write, the function can return `()` instead of a [`Transaction`](crate::Transaction).
/// To give a handler clients or settings, implement this trait for a struct:
///
/// ```
/// use lambda_idempotency::{Handler, HandlerError, Message, Transaction};
/// # #[derive(serde::Serialize)] struct Payment { id: String }
/// struct Payments { table: String }
///
/// impl Handler<Payment> for Payments {
///     type Output = Transaction;
///
///     async fn handle(&self, message: Message<Payment>) -> Result<Transaction, HandlerError> {
///         Ok(Transaction::new().put(&self.table, &message.body))
///     }
/// }
/// ```
///
/// A closure works, too. It must clone its clients for each message, because the future that it
/// returns can't borrow from the closure:
///
/// ```
/// # use lambda_idempotency::{HandlerError, Idempotency, Message};
/// # use aws_sdk_dynamodb::Client;
/// async fn check(client: Client, message: Message<String>) -> Result<(), HandlerError> {
///     client.describe_limits().send().await?;
///     Ok(())
/// }
/// # fn wrap(idempotency: Idempotency, client: Client) {
/// let service = idempotency.sqs(move |message| check(client.clone(), message));
/// # }
/// ```
///
/// A handler may run more than once for the same message, for example after a crash or a timeout.
/// Only the writes that it returns are committed once. Protect a call to another service with
/// [`Message::step`]. The manual has more in `docs/handlers.md`.
///
/// # If your handler does not compile
///
/// - **"expected `Result<_, HandlerError>`, found `Result<_, Box<dyn Error …>>`" (E0271).** The
///   handler has a different error type, such as `lambda_runtime::Error`. Change that type to
///   [`HandlerError`]. Your other functions can keep theirs, because `?` converts it.
/// - **"closure may outlive the current function" (E0373).** The closure borrows state from `main`,
///   but a handler must own its state. With only the `move` that the compiler suggests, you get
///   "lifetime may not live long enough". So also clone the state for each message, or put it in a
///   struct, as above.
/// - **"async closure does not implement `Fn` because it captures state from its environment".**
///   The future of `async move |message| …` borrows your client from the closure. Write
///   `move |message| check(client.clone(), message)` instead, as above. That also helps if the
///   compiler says "this closure only implements `FnOnce`" (E0525).
/// - **"is not a message handler".** The function does not take one [`Message`], or the struct does
///   not implement this trait.
/// - **An error about `Deserialize`.** The body does not implement that trait, or it borrows from
///   the message. Use owned types such as `String`.
/// - **"future cannot be sent between threads safely".** The handler holds an `Rc` or the guard of
///   a `std::sync::Mutex` across an `.await`.
///
/// # One handler for several sources
///
/// `S` is the [source](crate::Source) of the message, by default an SQS [`Delivery`]. To use one
/// handler with any source, make it generic over `S`:
///
/// ```
/// use lambda_idempotency::{HandlerError, Idempotency, Message, Source};
///
/// async fn greet<S: Source>(message: Message<String, S>) -> Result<(), HandlerError> {
///     println!("{} from {}", message.body, message.origin().kind);
///     Ok(())
/// }
/// # fn wrap(idempotency: Idempotency) {
/// let service = idempotency.sqs(greet);
/// # }
/// ```
// The compiler ignores this attribute if a closure is no `Fn`, but prints the line with the bound
// `H: Handler<…>`. So each wrapper has the hint for closures as a comment on that line.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a message handler",
    label = "neither an `async fn(Message<_>) -> Result<_, HandlerError>` nor a type that implements `Handler<_>`",
    note = "for a struct that holds clients: `impl Handler<Body> for {Self}`"
)]
pub trait Handler<B, S = Delivery>: Send + Sync + 'static {
    /// `()` or a [`Transaction`](crate::Transaction).
    type Output: IntoTransaction;

    /// Handles one message. The crate drops the future if it has not finished by
    /// [`Message::deadline`].
    fn handle(
        &self,
        message: Message<B, S>,
    ) -> impl Future<Output = Result<Self::Output, HandlerError>> + Send;
}

impl<B, S, F, Fut, T> Handler<B, S> for F
where
    F: Fn(Message<B, S>) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<T, HandlerError>> + Send,
    T: IntoTransaction,
{
    type Output = T;

    fn handle(
        &self,
        message: Message<B, S>,
    ) -> impl Future<Output = Result<T, HandlerError>> + Send {
        self(message)
    }
}
