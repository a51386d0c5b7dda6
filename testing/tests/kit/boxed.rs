//! The kit's runner is compiled anew for each pair of closures. Tests that box theirs share one copy of it for each
//! type of service, which makes this program much faster to build.

use std::fmt::Display;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use http::{Request, Response};
use lambda_idempotency::SqsService;
use lambda_idempotency_testing::{Cases, EveryFault, Sandbox, SqsMessage, Stream, TestError};
use lambda_runtime::{LambdaEvent, Service};
use serde::Serialize;
use serde::de::DeserializeOwned;

type Wire<'a, S> = Box<dyn Fn(Sandbox) -> Result<S, TestError> + 'a>;
type Invariant<'a> = Box<dyn Fn(Sandbox) -> LocalBoxFuture<'a, Result<(), TestError>> + 'a>;

fn boxed<'a, S, Held: Future<Output = Result<(), TestError>> + 'a>(
    wire: impl Fn(Sandbox) -> Result<S, TestError> + 'a,
    invariant: impl Fn(Sandbox) -> Held + 'a,
) -> (Wire<'a, S>, Invariant<'a>) {
    (
        Box::new(wire),
        Box::new(move |lab| invariant(lab).boxed_local()),
    )
}

/// Each method calls the method of [`EveryFault`] that has its name without `_boxed`.
pub(crate) trait RunBoxed: Into<EveryFault> {
    async fn run_boxed<B: Send + 'static, Held: Future<Output = Result<(), TestError>>>(
        self,
        wire: impl Fn(Sandbox) -> Result<SqsService<B>, TestError>,
        messages: impl IntoIterator<Item = &SqsMessage>,
        invariant: impl Fn(Sandbox) -> Held,
    ) -> Result<Cases, TestError> {
        let (wire, invariant) = boxed(wire, invariant);
        let messages = Vec::from_iter(messages);
        self.into().run(wire, messages, invariant).await
    }

    async fn run_events_boxed<
        S,
        E: DeserializeOwned,
        Held: Future<Output = Result<(), TestError>>,
    >(
        self,
        wire: impl Fn(Sandbox) -> Result<S, TestError>,
        events: impl IntoIterator<Item = impl Serialize>,
        invariant: impl Fn(Sandbox) -> Held,
    ) -> Result<Cases, TestError>
    where
        S: Service<LambdaEvent<E>, Response: Serialize, Error: Display> + Clone,
    {
        let (wire, invariant) = boxed(wire, invariant);
        let events = events
            .into_iter()
            .map(|event| serde_json::value::to_raw_value(&event));
        let events = events.collect::<Result<Vec<_>, _>>()?;
        self.into().run_events(wire, events, invariant).await
    }

    async fn run_stream_boxed<
        S,
        E: DeserializeOwned,
        Held: Future<Output = Result<(), TestError>>,
    >(
        self,
        wire: impl Fn(Sandbox) -> Result<S, TestError>,
        stream: &Stream,
        invariant: impl Fn(Sandbox) -> Held,
    ) -> Result<Cases, TestError>
    where
        S: Service<LambdaEvent<E>, Response: Serialize, Error: Display> + Clone,
    {
        let (wire, invariant) = boxed(wire, invariant);
        self.into().run_stream(wire, stream, invariant).await
    }

    async fn run_requests_boxed<S, B: Clone, R, Held: Future<Output = Result<(), TestError>>>(
        self,
        wire: impl Fn(Sandbox) -> Result<S, TestError>,
        requests: impl IntoIterator<Item = Request<B>>,
        invariant: impl Fn(Sandbox) -> Held,
    ) -> Result<Cases, TestError>
    where
        S: Service<Request<B>, Response = Response<R>, Error: Display> + Clone,
    {
        let (wire, invariant) = boxed(wire, invariant);
        let requests = Vec::from_iter(requests);
        self.into().run_requests(wire, requests, invariant).await
    }
}

impl RunBoxed for EveryFault {}
