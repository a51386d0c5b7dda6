//! Takes one HTTP request from its body to its response.
//!
//! The adapter finds the key, and `run_once` makes the attempt. The handler's reply is stored in
//! the same commit as its writes. The client then gets that reply, the stored reply if the request
//! is a duplicate, or an error from `problem.rs`.

use std::convert::Infallible;
use std::error::Error as StdError;
use std::iter::successors;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::FutureExt as _;
use http::header::{ACCESS_CONTROL_REQUEST_METHOD, HeaderName, HeaderValue};
use http::{Method, Request, Response, StatusCode};
use http_body::Body;
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use tracing::Instrument as _;

use super::adapter::{KeyLocation, KeyOrigin, ReadyRequest, RejectedRequest};
use super::binding::{BoundPart, RequestBinding};
use super::reply::Reply;
use super::service::HttpService;
use super::source::{HttpRequest, RequestParts};
use super::{context, problem, rejection};
use crate::engine::{self, Deadlines, WorkError};
use crate::error::{Error, ErrorKind, ForeignSteps, RecordError};
use crate::idempotency::{Enclosing, KeyOrUnprotected};
use crate::message::steps::{Lineage, StepContext, StepStorage};
use crate::message::{Attempt, HandlerError, Message, SourceKind};
use crate::report::{Outcome, Report};
use crate::transaction::{Prepared, Transaction, TransactionError};

/// Marks a reply that was stored by an earlier request.
const REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");

const NO_EFFECT_IN_PREFLIGHT: &str = "the request is a CORS preflight, so its handler may not \
    write or run steps: the browser sends the real request next, and the work would be done twice. \
    Answer `OPTIONS` in your router or gateway";

/// What only the operator is told if a request lacks the key's header.
const KEY_MAY_BE_ELSEWHERE: &str = "if the sender puts its id into the body or into another header, \
    as a webhook does, take the key from there with `key_at` or `key_header`. If other requests \
    have had the header, first wait until they can't be retried \
    (docs/changing.md#change-the-key-or-the-consumer). More: docs/http.md#receive-a-webhook";

/// The replies of the handler's transaction and of each alternative, in order. The error is the
/// part in which the request differs from an earlier one, if that kept the handler from running.
type Replies = Result<Vec<Reply>, BoundPart>;

type BoxError = Box<dyn StdError + Send + Sync>;

impl<T> HttpService<T> {
    /// Returns the deadline of the invocation, or the fallback deadline outside Lambda.
    fn deadlines(&self, parts: &http::request::Parts) -> Deadlines {
        let shared = self.idempotency.shared();
        match context::deadline(parts) {
            Some(deadline) => shared.deadlines(deadline),
            None => shared.fallback_times(),
        }
    }

    /// Logs and answers a request whose key already has the reply or the steps of a different
    /// request.
    fn binding_mismatch(&self, part: BoundPart) -> Reply {
        tracing::warn!("{}", part.advice());
        problem::binding_mismatch(part, &self.documentation)
    }

    /// Logs a request that is rejected before its key is claimed, and returns the error reply.
    fn reject(&self, RejectedRequest { status, mut error }: RejectedRequest) -> Reply {
        let reply = match error.kind() {
            kind @ (ErrorKind::Panic | ErrorKind::Configuration) => problem::not_started(kind),
            _ => problem::unreadable(status, &error, &self.documentation),
        };
        // A request without a client has the same kind of error, but the status 401.
        if (status, error.kind()) == (StatusCode::BAD_REQUEST, ErrorKind::MissingKey)
            && matches!(self.adapter.key, KeyLocation::Header(_))
        {
            error = error.with_note(KEY_MAY_BE_ELSEWHERE);
        }
        self.idempotency
            .report_early_failure(Some(SourceKind::Http), error);
        reply
    }
}

impl<T: Send + 'static> HttpService<T> {
    /// Handles one request. Use it in tests, and in servers that are not built on `tower`.
    ///
    /// ```
    /// # use lambda_idempotency::http::HttpService;
    /// # async fn test(service: HttpService<serde_json::Value>) -> Result<(), http::Error> {
    /// let request = http::Request::post("/orders")
    ///     .header("idempotency-key", "k-1")
    ///     .body(r#"{"order_id": "o-1"}"#)?;
    /// assert_eq!(service.process(request).await.status(), 201);
    /// # Ok(()) }
    /// ```
    ///
    /// If you drop the future, the key stays claimed until the deadline. The `tower` service does
    /// not have this problem, because it finishes a request even if the client disconnects.
    pub async fn process(&self, request: Request<impl Into<Bytes>>) -> Response<Bytes> {
        let mut reply = self.run_request(request.map(Into::into)).await;
        reply.make_headers_text();
        reply.join_repeated_headers();
        reply.declare_binary();
        reply.into()
    }

    /// Takes a request whose body has been read through its attempt, and returns the reply for the
    /// client. A request that is too large, or cannot be decoded, gets no attempt.
    async fn run_request(&self, request: Request<Bytes>) -> Reply {
        if request.body().len() > self.max_body_bytes {
            return self.too_large();
        }
        let shared = self.idempotency.shared();
        // The decoder and the functions for scope, key and route are user code, which may panic.
        let read = catch_unwind(AssertUnwindSafe(|| self.adapter.prepare(request, shared)));
        let read = read.unwrap_or_else(|panic| {
            let whose = "code around the handler (decoder, scope, key, route)";
            Err(RejectedRequest {
                status: StatusCode::INTERNAL_SERVER_ERROR,
                error: engine::panicked(whose, panic),
            })
        });
        let ReadyRequest {
            body,
            parts,
            subject,
            binding,
        } = match read {
            Ok(ready) => ready,
            Err(rejected) => return self.reject(rejected),
        };
        let deadlines = self.deadlines(&parts);
        let body = match body {
            Ok(body) => body,
            Err(error) => {
                let completed = self.idempotency.find_completed_request(subject, deadlines);
                // Boxed, so that the futures of all other requests are no larger.
                return match Box::pin(completed).await {
                    Some((report, span)) => {
                        span.in_scope(|| self.reply_from_report(report, None, &binding))
                    }
                    None => self.reject(error.into()),
                };
            }
        };
        let mut enclosing = Enclosing::current();
        if let Some(x_ray) = context::x_ray(&parts) {
            enclosing.x_ray = Some(x_ray.into());
        }
        let lineage = Lineage::for_request(binding.client.as_deref());
        let has_key = matches!(subject, KeyOrUnprotected::Key { .. });
        let replies = OnceLock::new();
        let handler = |mut attempt: Attempt| {
            if is_preflight(&parts) {
                attempt.step_context = StepContext::new(
                    StepStorage::Off(NO_EFFECT_IN_PREFLIGHT),
                    false,
                    Lineage::default(),
                );
            }
            let message = Message::for_attempt(body, RequestParts::from(parts), attempt);
            self.call_handler(message, &binding, &replies, has_key)
                .boxed()
        };
        let source = Some(SourceKind::Http);
        let run = self.idempotency.run_once(
            source,
            subject,
            enclosing,
            lineage,
            deadlines,
            Box::new(handler),
        );
        let (ended, span) = run.await;
        span.in_scope(|| self.reply_from_report(ended.report, replies.into_inner(), &binding))
    }

    /// Runs the handler, and returns what to commit. Only some headers of a reply are stored, so
    /// `replies` receives the complete reply of the transaction and of each alternative.
    async fn call_handler(
        &self,
        request: HttpRequest<T>,
        binding: &RequestBinding,
        replies: &OnceLock<Replies>,
        has_key: bool,
    ) -> Result<Prepared, WorkError> {
        let steps = request.attempt().step_context.steps();
        if let Some(part) = steps.and_then(|steps| binding.bind(steps)) {
            let _ = replies.set(Err(part));
            let error = RecordError::ForeignSteps(ForeignSteps::Request);
            return Err(WorkError::NotRun(error.into()));
        }
        let is_preflight = is_preflight(request.parts());
        let transaction = self.handler.handle(request).await?;
        if is_preflight && !transaction.has_no_effect() {
            return Err(TransactionError::new(NO_EFFECT_IN_PREFLIGHT.to_owned()).into());
        }
        check(&transaction)?;
        let mut full = Vec::new();
        let transaction = transaction.map_results(&mut |reply| {
            let mut stored = reply.with_only_headers(&self.kept_headers);
            binding.mark(&mut stored);
            full.push(reply);
            stored
        });
        let keys = &self.idempotency.shared().engine.key_attributes;
        let prepared = if has_key {
            transaction.prepare(keys)?
        } else {
            // The reply is not stored, so only its status goes through the check of sizes.
            transaction
                .map_results(&mut |reply| reply.status().as_u16())
                .prepare(keys)?
        };
        // This can't fail: the handler runs once per attempt.
        let _ = replies.set(Ok(full));
        Ok(prepared)
    }

    /// Chooses the client's reply after the attempt has ended. That is an error reply if the
    /// attempt failed, the handler's reply for the transaction that was committed, or the stored
    /// reply for a duplicate. `replies` is `None` if this attempt has prepared no commit and found
    /// no mismatch.
    fn reply_from_report(
        &self,
        report: Report,
        replies: Option<Replies>,
        binding: &RequestBinding,
    ) -> Reply {
        let replies = match replies.transpose() {
            Ok(replies) => replies,
            Err(part) => return self.binding_mismatch(part),
        };
        if let Some(error) = &report.error {
            let now = self.idempotency.shared().engine.clock.now();
            let key = match report.record_id {
                Some(_) => self.adapter.key.origin(),
                None => KeyOrigin::NoKey,
            };
            let reply = problem::failed(error, key, now, &self.documentation);
            rejection::log_if_call_is_left(error, reply.status());
            return reply;
        }
        if report.outcome != Outcome::Duplicate {
            let committed = report.alternative.unwrap_or_default();
            let reply = usize::try_from(committed)
                .ok()
                .and_then(|committed| replies?.into_iter().nth(committed));
            if let Some(reply) = reply {
                return reply;
            }
        }
        let stored = report.result.as_deref().and_then(Reply::read);
        let Some(stored) = stored else {
            tracing::error!(
                "the request was completed earlier, but its record holds no readable reply, so the \
                 client got 500"
            );
            return problem::without_reply();
        };
        if let Some(part) = binding.difference_in(&stored) {
            return self.binding_mismatch(part);
        }
        let mut reply = stored.with_only_headers(&self.kept_headers);
        reply.set_header(REPLAYED, HeaderValue::from_static("true"));
        reply
    }

    /// Reads the body up to the size limit, and processes the request in its own task, so that the
    /// attempt finishes even if the client disconnects.
    async fn read_and_spawn<B>(self, request: Request<B>) -> Response<Full<Bytes>>
    where
        B: Body,
        B::Error: Into<BoxError>,
    {
        let (parts, body) = request.into_parts();
        let response = match Limited::new(body, self.max_body_bytes).collect().await {
            Ok(body) => {
                let request = Request::from_parts(parts, body.to_bytes());
                // A server drops this future if the client disconnects. The task still runs to its
                // end.
                let attempt = async move { self.process(request).await };
                tokio::spawn(attempt.in_current_span())
                    .await
                    .unwrap_or_else(|_| problem::stopped().into())
            }
            Err(error) if error.is::<LengthLimitError>() => self.too_large().into(),
            Err(_) => {
                let error = Error::new(ErrorKind::Decode, "the body can't be read to its end");
                self.reject(error.into()).into()
            }
        };
        response.map(Full::new)
    }

    fn too_large(&self) -> Reply {
        let text = format!("the body is larger than {} bytes", self.max_body_bytes);
        self.reject(RejectedRequest {
            status: StatusCode::PAYLOAD_TOO_LARGE,
            error: Error::new(ErrorKind::Decode, text),
        })
    }
}

fn is_preflight(parts: &http::request::Parts) -> bool {
    parts.method == Method::OPTIONS && parts.headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD)
}

/// Checks that the transaction and its alternatives can be committed: none may have a 5xx reply or
/// a version guard. A 5xx reply without any effect is treated as the handler's error.
fn check(transaction: &Transaction<Reply>) -> Result<(), WorkError> {
    let reply = transaction.result();
    if reply.status().is_server_error() && transaction.has_no_effect() {
        return Err(HandlerError::from(reply.clone()).into());
    }
    for transaction in successors(Some(transaction), |next| next.alternative()) {
        let status = transaction.result().status();
        if status.is_server_error() {
            let error = format!(
                "the reply {status} is not final, so it can't be committed with writes or in an \
                 `or_else`. Return it as an error instead. \
                 More: docs/http.md#decide-whether-a-reply-is-final"
            );
            return Err(TransactionError::new(error).into());
        }
        if let Some(guard) = transaction
            .writes()
            .iter()
            .find(|write| write.is_version_guard())
        {
            let error = format!(
                "the write to the table {:?} is a version guard, which an HTTP handler can't use, \
                 even with `if_stale`. Commit it in a `run` call with the key \
                 `request.downstream_key(\"save\")`, together with each write that depends on it, and \
                 then return the reply. More: docs/http.md#use-a-version-guard",
                guard.table()
            );
            return Err(TransactionError::new(error).into());
        }
    }
    Ok(())
}

impl<T, B> tower_service::Service<Request<B>> for HttpService<T>
where
    T: Send + 'static,
    B: Body + Send + 'static,
    B::Data: Send,
    B::Error: Into<BoxError>,
{
    type Response = Response<Full<Bytes>>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let service = self.clone();
        Box::pin(async move { Ok(service.read_and_spawn(request).await) })
    }
}
