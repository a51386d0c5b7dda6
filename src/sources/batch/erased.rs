//! Hides the handler's type behind a trait object, so that the code that runs handlers is compiled
//! once for each type of message instead of once for each handler.

use futures_util::future::BoxFuture;

use crate::engine::WorkError;
use crate::message::{Handler, Message};
use crate::transaction::item_id::KeyAttributes;
use crate::transaction::{IntoTransaction as _, Prepared};

/// Calls a [`Handler`], and validates the transaction that it returns.
///
/// The handler is called only when the returned future is polled. So the engine also catches the
/// panic of a handler that panics before it has returned its own future.
pub(crate) trait ErasedHandler<B, S>: Send + Sync {
    fn call<'a>(
        &'a self,
        message: Message<B, S>,
        keys: &'a KeyAttributes,
    ) -> BoxFuture<'a, Result<Prepared, WorkError>>;
}

impl<B, S, H> ErasedHandler<B, S> for H
where
    B: Send + 'static,
    S: Send + 'static,
    H: Handler<B, S>,
{
    fn call<'a>(
        &'a self,
        message: Message<B, S>,
        keys: &'a KeyAttributes,
    ) -> BoxFuture<'a, Result<Prepared, WorkError>> {
        Box::pin(async move {
            let output = self.handle(message).await?;
            Ok(output.into_transaction().prepare(keys)?)
        })
    }
}
