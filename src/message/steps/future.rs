//! [`Step`], the future that `step` returns.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use super::window::Window;

/// A call to another service whose result the crate saves. [`Message::step`](crate::Message::step)
/// returns it. Await it to get the result.
#[must_use = "a step makes its call only if you await it"]
pub struct Step<F> {
    future: Pin<Box<F>>,
    window: Window,
}

impl<F> Step<F> {
    pub(super) fn new(future: F, window: Window) -> Self {
        Self {
            future: Box::pin(future),
            window,
        }
    }

    /// Sets how long after its first call the step may repeat that call, if it has no result yet.
    /// The default is 23 hours.
    ///
    /// Most providers forget an idempotency key after 24 hours. If a charge times out on Friday and
    /// its message is redriven on Monday, a second call would be a second charge. After the window,
    /// the step therefore fails without making its call, until an operator resolves it with the
    /// CLI's `resolve` command, or you deploy a longer window.
    ///
    /// Pass a little less than the time for which your provider remembers a key. Pass
    /// [`Duration::MAX`] if a repeated call is harmless, such as a lookup.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use lambda_idempotency::{HandlerError, Message};
    /// # async fn look_up_price(article: &str) -> std::io::Result<u64> { Ok(1) }
    /// # async fn handle(message: Message<String>) -> Result<(), HandlerError> {
    /// let price = message
    ///     .step("price", |_| look_up_price(&message.body))
    ///     .repeat_within(Duration::MAX)
    ///     .await?;
    /// # Ok(()) }
    /// ```
    pub fn repeat_within(self, window: Duration) -> Self {
        self.window.set(window);
        self
    }
}

impl<F: Future> Future for Step<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        self.future.as_mut().poll(context)
    }
}

impl<F> fmt::Debug for Step<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Step")
            .field("repeat_within", &self.window.get())
            .finish_non_exhaustive()
    }
}
