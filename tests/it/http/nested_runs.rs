//! What the client gets if the error of a `run` has passed through another `run`, or through an
//! error type of the handler.

use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{Attempt, Clock as _, Error, HandlerError, Idempotency};
use serde_json::Value;

use super::{problem, request, request_for};
use crate::support::{Lab, Wrapped};

/// Why the inner `run` fails.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Failure {
    /// Its closure returns a `Reply` of 402.
    Declined,
    /// Its key was completed with another payload.
    Mismatch,
}

/// How the error of the inner `run` reaches the service.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Route {
    /// The handler wraps it.
    Wrapper,
    /// An outer `run` passes it on, and so does the handler.
    OuterRun,
    /// An outer `run` wraps it, and the handler wraps the error of that `run`.
    OuterRunAndWrappers,
}

const ROUTES: [Route; 3] = [Route::Wrapper, Route::OuterRun, Route::OuterRunAndWrappers];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Level {
    Handler,
    OuterRun,
    InnerRun,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    failure: Failure,
    route: Route,
    /// Where a step times out.
    timeout: Option<Level>,
}

impl Case {
    fn new(failure: Failure, route: Route) -> Self {
        Self {
            failure,
            route,
            timeout: None,
        }
    }

    /// Sends one request, and returns the status of its response.
    async fn status(self) -> StatusCode {
        let lab = Lab::claiming_first().await;
        let idempotency = lab.builder().strict_steps().build().unwrap();
        if self.failure == Failure::Mismatch {
            let deadline = lab.clock.now() + std::time::Duration::from_secs(30);
            let earlier = idempotency.run("inner", &20, deadline, async |_| Ok(()));
            earlier.await.unwrap();
        }
        let for_runs = idempotency.clone();
        let service = idempotency.http(move |request: HttpRequest<Value>| {
            let idempotency = for_runs.clone();
            async move { self.handle(&idempotency, request.attempt()).await }
        });
        let service = service.scope(Scope::anonymous());
        service.process(request("k")).await.status()
    }

    async fn handle(
        self,
        idempotency: &Idempotency,
        attempt: &Attempt,
    ) -> Result<(), HandlerError> {
        let run = async {
            match self.route {
                Route::Wrapper => self.inner_run(idempotency, attempt).await,
                Route::OuterRun | Route::OuterRunAndWrappers => {
                    self.outer_run(idempotency, attempt).await
                }
            }
        };
        let result = Box::pin(run).await;
        self.time_out_at(Level::Handler, attempt).await;
        result.map_err(|error| self.pass_on(error))
    }

    async fn outer_run(self, idempotency: &Idempotency, parent: &Attempt) -> Result<(), Error> {
        let work = |attempt: Attempt| async move {
            let result = Box::pin(self.inner_run(idempotency, &attempt)).await;
            self.time_out_at(Level::OuterRun, &attempt).await;
            result.map_err(|error| self.pass_on(error))
        };
        idempotency
            .run("outer", &(), parent.deadline(), work)
            .await?;
        Ok(())
    }

    async fn inner_run(self, idempotency: &Idempotency, parent: &Attempt) -> Result<(), Error> {
        let work = |attempt: Attempt| async move {
            self.time_out_at(Level::InnerRun, &attempt).await;
            Err::<(), HandlerError>(Reply::new(StatusCode::PAYMENT_REQUIRED, "").into())
        };
        idempotency
            .run("inner", &10, parent.deadline(), work)
            .await?;
        Ok(())
    }

    /// Leaves a call in doubt if this case has its timeout at `level`.
    async fn time_out_at(self, level: Level, attempt: &Attempt) {
        if self.timeout == Some(level) {
            let charge = attempt.step("charge", async |_| Err::<(), _>("timeout"));
            let error = charge.await.unwrap_err();
            assert!(
                format!("{error:?}").contains("timeout"),
                "{self:?} made no call: {error:?}"
            );
        }
    }

    fn pass_on(self, error: Error) -> HandlerError {
        match self.route {
            Route::OuterRun => error.into(),
            Route::Wrapper | Route::OuterRunAndWrappers => Wrapped(error).into(),
        }
    }
}

#[tokio::test]
async fn the_mismatch_of_a_run_inside_a_run_is_422() {
    for route in [Route::OuterRun, Route::OuterRunAndWrappers] {
        let case = Case::new(Failure::Mismatch, route);
        assert_eq!(case.status().await, 422, "{case:?}");
    }
}

#[tokio::test]
async fn the_reply_of_a_run_reaches_the_client_through_an_error_of_the_handler() {
    for route in [Route::Wrapper, Route::OuterRunAndWrappers] {
        let case = Case::new(Failure::Declined, route);
        assert_eq!(case.status().await, 402, "{case:?}");
    }
}

#[tokio::test]
async fn the_reply_of_a_run_inside_a_run_reaches_the_client() {
    assert_eq!(
        Case::new(Failure::Declined, Route::OuterRun).status().await,
        402
    );
}

/// Asserts that a timeout at any of these levels makes the client retry, on each route.
async fn assert_client_has_to_retry(failure: Failure, levels: &[Level]) {
    for route in ROUTES {
        for &level in levels {
            if route == Route::Wrapper && level == Level::OuterRun {
                continue;
            }
            let case = Case {
                failure,
                route,
                timeout: Some(level),
            };
            assert_eq!(case.status().await, 503, "{case:?}");
        }
    }
}

#[tokio::test]
async fn the_reply_of_a_run_is_not_sent_while_a_call_is_in_doubt_at_any_level() {
    let levels = [Level::Handler, Level::OuterRun, Level::InnerRun];
    assert_client_has_to_retry(Failure::Declined, &levels).await;
}

/// A `run` with a mismatch does not start its closure, so it makes no call of its own.
#[tokio::test]
async fn the_mismatch_of_a_run_is_not_422_while_a_call_is_in_doubt_around_it() {
    assert_client_has_to_retry(Failure::Mismatch, &[Level::Handler, Level::OuterRun]).await;
}

#[tokio::test]
async fn a_mismatch_or_another_owner_is_422_although_the_handler_marks_it_permanent() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let for_runs = idempotency.clone();
    let service = idempotency.http(move |request: HttpRequest<Value>| {
        let idempotency = for_runs.clone();
        async move {
            let amount = &request.body["amount"];
            let run = idempotency.run("order", amount, request.deadline(), async |_| Ok(()));
            run.await.map(drop).map_err(HandlerError::permanent)
        }
    });
    let service = service.scope(Scope::header("x-client").unwrap());
    assert_eq!(
        service
            .process(request_for("k-1", "ana", 10))
            .await
            .status(),
        204
    );
    for (client, amount, code, detail) in [
        (
            "ana",
            20,
            "payload_mismatch",
            "Do not just send it with a new key",
        ),
        ("bo", 10, "other_owner", "Another client"),
    ] {
        let response = service.process(request_for("k-2", client, amount)).await;
        assert_eq!(problem(&response), (422, code.to_owned()));
        let body = String::from_utf8_lossy(response.body());
        assert!(body.contains(detail), "{body}");
    }
}
