//! The tests under every fault for sources other than SQS: events, streams and HTTP requests.
//!
//! Each method wraps the user's service in a closure that takes JSON and returns an `Answer`, and
//! then runs the same search as for SQS. Events and requests wait in a `Queue`, which retries them.

use std::fmt::Display;
use std::time::Duration;

use futures_util::future::join_all;
use http::{Request, Response};
use lambda_idempotency::SqsService;
use lambda_runtime::{Context, LambdaEvent, Service};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::cases::Sender;
use super::feed::{Input, Messages};
use super::gaps::Gap;
use super::report::DOES_NOT_FIT;
use super::subject::Test;
use super::warm::Warm;
use super::{Cases, EveryFault, copies, records};
use crate::sandbox::deliveries::Answer;
use crate::sandbox::invocation_error::{InvocationError, InvocationErrorKind};
use crate::sandbox::snapshot::Snapshot;
use crate::{Mode, Sandbox, SqsMessage, Stream, TestError, sqs};

/// The time that Lambda waits before the last attempt of an asynchronous event.
const LAST_EVENT_PAUSE: Duration = Duration::from_mins(2);

impl Sandbox {
    /// Works like [`under_every_fault`](Self::under_every_fault), but for a function that gets one
    /// event per invocation. That can be `idempotency.event(handler)`, or a
    /// `lambda_runtime::service_fn` that calls `Idempotency::run`.
    ///
    /// The test kit redelivers an event until its invocation succeeds. After a crash or an error,
    /// it also tries an immediate retry. Events also arrive in reverse order, at the same time, and
    /// a second time with the new ids that AWS assigns when a producer resends them. The retry of
    /// one event can arrive after the next event. An event from an HTTP gateway is retried like a
    /// [request](Self::requests_under_every_fault), with new ids.
    ///
    /// If the function returns a partial batch response (`batchItemFailures`) to a pipe or an event
    /// source mapping, only the listed messages are redelivered. For a stream, all records from the
    /// first listed one are redelivered, but for Kafka only the listed records. SNS, S3,
    /// EventBridge and Amazon MQ ignore the list.
    ///
    /// ```
    /// # use lambda_idempotency_testing::{Sandbox, TestError};
    /// # use lambda_runtime::{LambdaEvent, service_fn};
    /// # use serde_json::{Value, json};
    /// # async fn handle(_: Sandbox, _: LambdaEvent<Value>) -> Result<(), TestError> { Ok(()) }
    /// # async fn invariant(_: Sandbox) -> Result<(), TestError> { Ok(()) }
    /// # async fn example(sandbox: Sandbox) -> Result<(), TestError> {
    /// let function = |sandbox: Sandbox| {
    ///     Ok(service_fn(move |event| handle(sandbox.clone(), event)))
    /// };
    /// let events = [json!({ "order_id": "o-1" })];
    /// sandbox.events_under_every_fault(function, events, invariant).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns a report of the first case in which the invariant is broken, or in which work is
    /// still not done after the faults have ended. A [`Gap`] that the test does not accept is an
    /// error, too.
    ///
    /// # Edge cases
    ///
    /// - In some cases the caller stops waiting, resends the event, and trusts the response to that
    ///   retry. The test kit does not try this for events from SNS, S3, SES and EventBridge.
    /// - The test kit can simulate a producer's retry only if your test event has the full form in
    ///   which Lambda delivers it from SQS, SNS, EventBridge, Kinesis, Kafka, ActiveMQ or an HTTP
    ///   gateway. For any other event, it neither tries that case nor reports a gap. It never
    ///   uploads an S3 object twice.
    /// - If you pass an event that contains a batch of SQS messages or stream records, the test kit
    ///   does not redrive those entries, move them into other batches, or decode their data.
    /// - Lambda delivers an asynchronous event only three times, always with the same request id.
    ///   In the test kit, each delivery has a new request id.
    /// - When the test kit simulates a producer's retry, stream records and HTTP requests keep
    ///   their timestamps. HTTP requests also keep their headers, even trace ids. So the test does
    ///   not notice if your key depends on one of these values.
    pub async fn events_under_every_fault<S, E, Fut>(
        &self,
        function: impl Fn(Sandbox) -> Result<S, TestError>,
        events: impl IntoIterator<Item = impl Serialize>,
        invariant: impl Fn(Sandbox) -> Fut,
    ) -> Result<Cases, TestError>
    where
        S: Service<LambdaEvent<E>, Response: Serialize, Error: Display> + Clone,
        E: DeserializeOwned,
        Fut: Future<Output = Result<(), TestError>>,
    {
        self.every_fault()
            .run_events(function, events, invariant)
            .await
    }

    /// Works like [`under_every_fault`](Self::under_every_fault), but for a function that reads a
    /// stream.
    ///
    /// Each case has a copy of the [`Stream`], with its records and its settings. The records also
    /// arrive in separate batches, and a second time with new sequence numbers. Shards also run at
    /// the same time, so give the stream many shards, and use different ordering keys for records
    /// that may overlap. When a batch is retried while a lease still holds, the pauses are those of
    /// [`Stream::drain`]. For an example, see `docs/testing.md`.
    ///
    /// # Errors
    ///
    /// Returns a report of the first case in which the invariant is broken, or in which work is
    /// still not done after the faults have ended. A [`Gap`] that the test does not accept is an
    /// error, too.
    pub async fn stream_under_every_fault<S, E, Fut>(
        &self,
        function: impl Fn(Sandbox) -> Result<S, TestError>,
        stream: &Stream,
        invariant: impl Fn(Sandbox) -> Fut,
    ) -> Result<Cases, TestError>
    where
        S: Service<LambdaEvent<E>, Response: Serialize, Error: Display> + Clone,
        E: DeserializeOwned,
        Fut: Future<Output = Result<(), TestError>>,
    {
        self.every_fault()
            .run_stream(function, stream, invariant)
            .await
    }

    /// Works like [`under_every_fault`](Self::under_every_fault), but for an HTTP service or a
    /// router.
    ///
    /// The test kit acts as the client. It retries a request if it gets no response, a status of
    /// 5xx, 408 or 429, or a 409 with `Retry-After`. Any other response counts as done. Requests
    /// also arrive in reverse order and at the same time.
    ///
    /// # Errors
    ///
    /// Returns a report of the first case in which the invariant is broken, or in which work is
    /// still not done after the faults have ended. A [`Gap`] that the test does not accept is an
    /// error, too.
    ///
    /// # Edge cases
    ///
    /// In some cases the client stops waiting and resends the request. It then sees only the
    /// response to its retry, which runs in the same process or in another one. The first request
    /// keeps running, although some real servers would cancel it. With
    /// [`in_order`](EveryFault::in_order), no two requests run in one process at the same time.
    ///
    /// No case cancels a request because its client has disconnected.
    pub async fn requests_under_every_fault<S, B, R, Fut>(
        &self,
        function: impl Fn(Sandbox) -> Result<S, TestError>,
        requests: impl IntoIterator<Item = Request<B>>,
        invariant: impl Fn(Sandbox) -> Fut,
    ) -> Result<Cases, TestError>
    where
        S: Service<Request<B>, Response = Response<R>, Error: Display> + Clone,
        B: Clone,
        Fut: Future<Output = Result<(), TestError>>,
    {
        self.every_fault()
            .run_requests(function, requests, invariant)
            .await
    }
}

impl EveryFault {
    /// Runs the cases with these options, as [`Sandbox::events_under_every_fault`] does.
    ///
    /// # Errors
    ///
    /// Returns a report of the first case in which the invariant is broken, or in which work is
    /// still not done after the faults have ended. A [`Gap`] that the test does not accept is an
    /// error, too.
    pub async fn run_events<S, E, Fut>(
        mut self,
        function: impl Fn(Sandbox) -> Result<S, TestError>,
        events: impl IntoIterator<Item = impl Serialize>,
        invariant: impl Fn(Sandbox) -> Fut,
    ) -> Result<Cases, TestError>
    where
        S: Service<LambdaEvent<E>, Response: Serialize, Error: Display> + Clone,
        E: DeserializeOwned,
        Fut: Future<Output = Result<(), TestError>>,
    {
        let events: Vec<_> = events
            .into_iter()
            .map(|event| serde_json::value::to_raw_value(&event))
            .collect::<Result<_, _>>()?;
        let mut invocations = self.invocations(&events);
        for invocation in &invocations.all {
            if let Some(again) = copies::resend_event(invocation.body()) {
                let copy = invocation.sent_again().field("body", again);
                invocations.copies.push((invocation.id().to_owned(), copy));
            }
        }
        let mut bodies = invocations.all.iter().map(SqsMessage::body);
        let is_request = |event| copies::request_context(event).is_some();
        let has_mapping = |event| records::is_polled(event) || records::is_from_amazon_mq(event);
        let may_be_asynchronous = bodies
            .clone()
            .any(|event| !has_mapping(event) && !is_request(event));
        if bodies.clone().all(records::is_asynchronous) {
            invocations.sender = Sender::Asynchronous;
        } else if bodies.all(is_request) {
            invocations.sender = self.client();
        }
        let set_up = |sandbox: Sandbox, _: Mode| {
            let service = Warm::new(function(sandbox.clone())?);
            Ok(move |batch, context| invoke_each(&sandbox, &service, batch, context))
        };
        let mut test = self
            .test(Input::Invocations(invocations), set_up, invariant)
            .await?;
        // The first retry waits for the claim until its own timeout.
        let window = self.sandbox.function_timeout() + LAST_EVENT_PAUSE;
        test.retry_window = may_be_asynchronous.then_some((window, Gap::LongLease));
        test.search(self.options, 0).await
    }

    /// Runs the cases with these options, as [`Sandbox::stream_under_every_fault`] does.
    ///
    /// # Errors
    ///
    /// Returns a report of the first case in which the invariant is broken, or in which work is
    /// still not done after the faults have ended. A [`Gap`] that the test does not accept is an
    /// error, too.
    pub async fn run_stream<S, E, Fut>(
        mut self,
        function: impl Fn(Sandbox) -> Result<S, TestError>,
        stream: &Stream,
        invariant: impl Fn(Sandbox) -> Fut,
    ) -> Result<Cases, TestError>
    where
        S: Service<LambdaEvent<E>, Response: Serialize, Error: Display> + Clone,
        E: DeserializeOwned,
        Fut: Future<Output = Result<(), TestError>>,
    {
        let once = Box::new(stream.clone());
        let mut twice = once.clone();
        let twice = twice.put_again(copies::renew_envelope).then_some(twice);
        let set_up = |sandbox: Sandbox, _: Mode| {
            let service = Warm::new(function(sandbox)?);
            Ok(move |event: Value, context: Context| {
                let response = invoke(service.clone(), event.to_string(), context);
                async {
                    response
                        .await
                        .map_or_else(Answer::Error, |response| Answer::Other {
                            response,
                            failures: Vec::new(),
                            errors: Vec::new(),
                        })
                }
            })
        };
        let mut test = self
            .test(Input::Stream(once, twice), set_up, invariant)
            .await?;
        test.retry_window = stream
            .shortest_retries(self.sandbox.function_timeout())
            .map(|time| (time, Gap::FewRetries));
        test.gaps
            .note(Gap::OneShard, stream.has_keys_in_one_shard());
        test.search(self.options, 0).await
    }

    /// Runs the cases with these options, as [`Sandbox::requests_under_every_fault`] does.
    ///
    /// # Errors
    ///
    /// Returns a report of the first case in which the invariant is broken, or in which work is
    /// still not done after the faults have ended. A [`Gap`] that the test does not accept is an
    /// error, too.
    pub async fn run_requests<S, B, R, Fut>(
        mut self,
        function: impl Fn(Sandbox) -> Result<S, TestError>,
        requests: impl IntoIterator<Item = Request<B>>,
        invariant: impl Fn(Sandbox) -> Fut,
    ) -> Result<Cases, TestError>
    where
        S: Service<Request<B>, Response = Response<R>, Error: Display> + Clone,
        B: Clone,
        Fut: Future<Output = Result<(), TestError>>,
    {
        let requests = &requests.into_iter().collect::<Vec<_>>();
        let mut invocations = self.invocations(0..requests.len());
        invocations.sender = self.client();
        let set_up = |sandbox: Sandbox, _: Mode| {
            let service = Warm::new(function(sandbox)?);
            Ok(move |batch: Value, context: Context| {
                let instance = service.instances_for(&batch);
                invoke_per_message(batch, context, move |position, context| {
                    let request = requests[position.parse::<usize>().unwrap_or_default()].clone();
                    send_request(instance(), request, context)
                })
            })
        };
        let test = self
            .test(Input::Invocations(invocations), set_up, invariant)
            .await?;
        test.search(self.options, 0).await
    }

    fn client(&self) -> Sender {
        if self.options.keeps_order {
            Sender::Waiting
        } else {
            Sender::ClientOfAServer
        }
    }

    /// Queues one invocation for each of these bodies.
    fn invocations(&self, bodies: impl IntoIterator<Item = impl Serialize>) -> Messages {
        let all = bodies.into_iter().map(|body| {
            if self.options.keeps_order {
                sqs::json(&body).fifo("all")
            } else {
                sqs::json(&body)
            }
        });
        Messages {
            all: all.collect(),
            ..Messages::default()
        }
    }

    async fn test<W, I>(
        &mut self,
        input: Input,
        set_up: W,
        invariant: I,
    ) -> Result<Test<W, I>, TestError> {
        // Only an SQS service can combine commits. For other sources, modes with the same claim are
        // the same, so keep the first of them.
        let mut claims = Vec::new();
        self.options.modes.retain(|mode| {
            let is_new = !claims.contains(&mode.claim());
            claims.push(mode.claim());
            is_new
        });
        let snapshot = Snapshot::capture(&self.sandbox).await?;
        Ok(Test {
            checks: self.checks.clone(),
            shares_state: self.options.has_outside_state.into(),
            ..Test::new(snapshot, input, set_up, invariant)
        })
    }
}

/// Invokes an SQS service with the records of an event.
pub(super) async fn invoke_with_batch<B: Send + 'static>(
    service: SqsService<B>,
    event: Value,
    context: Context,
) -> Answer {
    let batch = sqs::batch(event["Records"].as_array().into_iter().flatten());
    Answer::from_service(&service, batch, &context).await
}

/// Invokes a function once for each event that waits in a batch of the queue.
pub(super) fn invoke_each<S, E>(
    sandbox: &Sandbox,
    service: &Warm<S>,
    mut batch: Value,
    context: Context,
) -> impl Future<Output = Answer> + use<S, E>
where
    S: Service<LambdaEvent<E>, Response: Serialize, Error: Display> + Clone,
    E: DeserializeOwned,
{
    let instance = service.instances_for(&batch);
    renew_retried_requests(sandbox, &mut batch);
    invoke_per_message(batch, context, move |event, context| {
        invoke(instance(), event, context)
    })
}

/// Sends an HTTP request, and judges the status as [`final_status`] does.
pub(super) async fn send_request<S, B, R>(
    service: Warm<S>,
    mut request: Request<B>,
    context: Context,
) -> Result<Value, InvocationError>
where
    S: Service<Request<B>, Response = Response<R>, Error: Display>,
{
    // `lambda_http` passes the Lambda context as an extension of the request.
    request.extensions_mut().insert(context);
    #[cfg(feature = "api-gateway")]
    copies::renew_request_id(request.extensions_mut());
    let response = service.call(request).await?;
    let status = response.status();
    let has_retry_after = response.headers().contains_key("retry-after");
    final_status(status.as_u16().into(), has_retry_after, status.to_string())
}

/// Gives new request ids to each gateway event that is delivered again. A gateway never retries, so
/// such a retry is a new request from the client.
fn renew_retried_requests(sandbox: &Sandbox, batch: &mut Value) {
    for record in batch["Records"].as_array_mut().into_iter().flatten() {
        if sandbox.count_receive(record["messageId"].as_str().unwrap_or_default()) > 1
            && let Some(renewed) = record["body"].as_str().and_then(copies::renew_request)
        {
            record["body"] = renewed.into();
        }
    }
}

/// Runs one invocation for each message of a batch, all at the same time. The answer lists the
/// messages whose invocations have failed, so that the queue delivers them again.
pub(super) async fn invoke_per_message<Fut>(
    batch: Value,
    context: Context,
    invoke: impl Fn(String, Context) -> Fut,
) -> Answer
where
    Fut: Future<Output = Result<Value, InvocationError>>,
{
    let records = batch["Records"].as_array().cloned().unwrap_or_default();
    let ids = sqs::message_ids(&records);
    let bodies: Vec<_> = records
        .iter()
        .map(|record| record["body"].as_str().unwrap_or_default())
        .collect();
    let invocations = join_all(bodies.iter().zip(&records).map(|(body, record)| {
        let mut own = context.clone();
        own.request_id = sqs::next_id();
        let again = records::received_again(body, record);
        invoke(again.unwrap_or_else(|| (*body).to_owned()), own)
    }));
    let mut responses = Vec::new();
    let mut failures = Vec::new();
    let mut errors = Vec::new();
    for ((id, end), body) in ids.into_iter().zip(invocations.await).zip(&bodies) {
        let end = end.and_then(|response| through_gateway(body, response));
        if let Err(error) = &end {
            errors.push(error.kind);
        }
        match end {
            Ok(response) => {
                if !records::failures(&response).is_empty() && records::is_polled(body) {
                    failures.push(id);
                }
                responses.push(response);
            }
            Err(error) if error.kind == InvocationErrorKind::Rejected => {
                responses.push(error.to_string().into());
            }
            Err(error) => {
                failures.push(id);
                responses.push(format!("not done: {error}").into());
            }
        }
    }
    Answer::Other {
        response: responses.into(),
        failures,
        errors,
    }
}

/// Judges the response to a gateway's event by its HTTP status, as a client does. The response to
/// any other event is returned unchanged.
fn through_gateway(event: &str, response: Value) -> Result<Value, InvocationError> {
    match response["statusCode"].as_u64() {
        Some(status) if copies::request_context(event).is_some() => {
            let has_retry_after = copies::header(&response, "retry-after").is_some();
            final_status(status, has_retry_after, format!("{status}: {response}"))
        }
        _ => Ok(response),
    }
}

/// Invokes a function with JSON, as the Lambda runtime does.
async fn invoke<S, E>(
    service: Warm<S>,
    event: String,
    context: Context,
) -> Result<Value, InvocationError>
where
    S: Service<LambdaEvent<E>, Response: Serialize, Error: Display>,
    E: DeserializeOwned,
{
    let payload = decode_event(&event)?;
    let response = service.call(LambdaEvent::new(payload, context)).await?;
    // Serialize to text first, because `serde_json::to_value` rejects a large `u128`.
    let response = serde_json::to_string(&response).and_then(|text| serde_json::from_str(&text));
    response.map_err(InvocationError::other)
}

pub(super) fn decode_event<E: DeserializeOwned>(event: &str) -> Result<E, InvocationError> {
    serde_json::from_str(event).map_err(|error| {
        let message = format!("{DOES_NOT_FIT}: {error}");
        InvocationError::new(InvocationErrorKind::Undecodable, message)
    })
}

/// Returns the text of an HTTP response, as an error if the status is 400 or higher. A client sends
/// its request again after such an error, unless it is `Rejected`.
fn final_status(
    status: u64,
    has_retry_after: bool,
    text: String,
) -> Result<Value, InvocationError> {
    match (status, has_retry_after) {
        (408 | 429 | 500.., _) | (409, true) => Err(InvocationError::other(text)),
        (400.., _) => Err(InvocationError::new(
            InvocationErrorKind::Rejected,
            format!("refused with status {text}"),
        )),
        _ => Ok(text.into()),
    }
}
