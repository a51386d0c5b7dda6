//! Hides the handler's type behind a trait object, so that the code that runs handlers is compiled
//! once for each type of body instead of once for each handler.

use futures_util::future::BoxFuture;

use super::reply::{IntoReply, Reply};
use super::source::{HttpRequest, RequestParts};
use crate::message::{Handler, HandlerError};
use crate::transaction::{IntoTransaction, Transaction};

/// Calls a [`Handler`], and converts its results into replies. The handler is called only when the
/// returned future is polled, so that the engine catches its panics.
pub(super) trait ErasedHandler<T>: Send + Sync {
    fn handle(
        &self,
        request: HttpRequest<T>,
    ) -> BoxFuture<'_, Result<Transaction<Reply>, HandlerError>>;
}

impl<T, H> ErasedHandler<T> for H
where
    T: Send + 'static,
    H: Handler<T, RequestParts>,
    <H::Output as IntoTransaction>::Result: IntoReply,
{
    fn handle(
        &self,
        request: HttpRequest<T>,
    ) -> BoxFuture<'_, Result<Transaction<Reply>, HandlerError>> {
        Box::pin(async move {
            let output = Handler::handle(self, request).await?;
            Ok(output
                .into_transaction()
                .map_results(&mut IntoReply::into_reply))
        })
    }
}
