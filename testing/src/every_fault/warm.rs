//! The service of one execution environment. Its state lasts from one invocation to the next, as in
//! a warm Lambda environment.

use std::fmt::Display;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt as _;
use lambda_runtime::Service;
use serde_json::Value;

use super::verdict;
use crate::sandbox::invocation_error::{InvocationError, InvocationErrorKind};

/// A service that its clones share.
#[derive(Clone)]
pub(super) struct Warm<S>(Arc<Mutex<S>>);

impl<S> Warm<S> {
    pub(super) fn new(service: S) -> Self {
        Self(Arc::new(Mutex::new(service)))
    }

    fn service(&self) -> MutexGuard<'_, S> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a closure that gives each invocation of a batch its service. A single invocation
    /// uses this service itself. Concurrent invocations each get a clone, as in the Lambda runtime.
    pub(super) fn instances_for(&self, batch: &Value) -> impl Fn() -> Self + use<S>
    where
        S: Clone,
    {
        let warm = self.clone();
        let is_alone = batch["Records"][1].is_null();
        move || {
            if is_alone {
                warm.clone()
            } else {
                Self::new(warm.service().clone())
            }
        }
    }

    /// Runs one invocation.
    pub(super) async fn call<R>(self, request: R) -> Result<S::Response, InvocationError>
    where
        S: Service<R, Error: Display>,
    {
        let work = async move {
            poll_fn(|context| self.service().poll_ready(context))
                .await
                .map_err(InvocationError::other)?;
            let response = self.service().call(request);
            response.await.map_err(InvocationError::other)
        };
        // The runtime reports a panic as the error of its invocation.
        let end = AssertUnwindSafe(work).catch_unwind().await;
        end.unwrap_or_else(|panic| {
            let message = format!("the function panicked: {}", verdict::panic_message(&*panic));
            Err(InvocationError::new(InvocationErrorKind::Panicked, message))
        })
    }
}
