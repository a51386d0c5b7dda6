//! The kit is compiled anew for each pair of closures. Tests that box theirs share one copy.

use futures_util::FutureExt as _;
use lambda_idempotency::SqsService;
use lambda_idempotency_testing::{Cases, EveryFault, Sandbox, SqsMessage, TestError};

pub(crate) trait RunBoxed: Into<EveryFault> {
    /// Calls [`EveryFault::run`].
    async fn run_boxed<B: Send + 'static, Held: Future<Output = Result<(), TestError>>>(
        self,
        wire: impl Fn(Sandbox) -> Result<SqsService<B>, TestError>,
        messages: impl IntoIterator<Item = &SqsMessage>,
        invariant: impl Fn(Sandbox) -> Held,
    ) -> Result<Cases, TestError> {
        let wire: &dyn Fn(_) -> _ = &wire;
        let invariant: &dyn Fn(_) -> _ = &|lab| invariant(lab).boxed_local();
        self.into()
            .run(wire, Vec::from_iter(messages), invariant)
            .await
    }
}

impl RunBoxed for EveryFault {}
