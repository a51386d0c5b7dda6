//! A handler: the code that turns a message into writes.

use super::Message;
use super::delivery::Delivery;
use super::handler_error::HandlerError;
use crate::transaction::IntoTransaction;

/// Turns a message into the writes that should be committed for it.
///
/// Every `async fn(Message<Body>) -> Result<(), HandlerError>` is one, and every closure of that
/// shape; instead of `()` it can return a [`Transaction`](crate::Transaction). A struct that holds
/// clients implements the trait:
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
/// A closure that holds clients clones them for each message, because the future outlives the call:
///
/// ```
/// # use lambda_idempotency::{HandlerError, Idempotency, Message};
/// # fn wrap(idempotency: Idempotency, client: aws_sdk_dynamodb::Client) {
/// let service = idempotency.sqs(move |message: Message<String>| {
///     let client = client.clone();
///     async move {
///         client.describe_limits().send().await?;
///         Ok(())
///     }
/// });
/// # }
/// ```
///
/// The compiler's error "is not a message handler" has three common causes:
///
/// - The function returns another error type than `HandlerError`.
/// - The body does not implement `Deserialize`, or borrows from the message. Use owned types such as `String`.
/// - The future is not `Send`: it holds an `Rc`, or a guard of `std::sync::Mutex`, across an `.await`.
///
/// The handler may run more than once for a message: after a crash, a timeout, a lost lease. Its
/// *writes* are committed once. Effects elsewhere need [`Message::downstream_key`].
///
/// `S` is the [source](crate::Source) of the message: an SQS [`Delivery`] unless you say otherwise. A
/// handler for every source is generic over it:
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
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a message handler",
    label = "neither an `async fn(Message<_>) -> Result<_, HandlerError>` nor a type that implements `Handler<_>`",
    note = "for a struct that holds clients: `impl Handler<Body> for {Self}`"
)]
pub trait Handler<B, S = Delivery>: Send + Sync + 'static {
    /// `()` or a [`Transaction`](crate::Transaction).
    type Output: IntoTransaction;

    /// Handles one message. The future is dropped when the time is up.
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
