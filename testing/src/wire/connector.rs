//! The HTTP connector of a `Wire`. It records each request, looks up its fault, and then sends,
//! delays, drops or answers the request as that fault demands.

use std::time::Duration;

use aws_sdk_dynamodb::config::{HttpClient, RuntimeComponents};
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_runtime_api::http::StatusCode;
use aws_smithy_types::body::SdkBody;
use aws_smithy_types::byte_stream::ByteStream;
use lambda_idempotency::Clock as _;
use serde_json::Value;

use super::answers::{reversed, split, with_unprocessed};
use super::{Counted, Event, Fault, Sent, Wire, fault};
use crate::ManualClock;

impl Wire {
    /// Carries out a request with its fault, and returns what the SDK gets as the result.
    async fn carry(
        &self,
        inner: SharedHttpConnector,
        sent: &Sent,
        fault: Option<Fault>,
        request: HttpRequest,
    ) -> Result<HttpResponse, ConnectorError> {
        let send = async |request| self.send(&inner, sent, request).await;
        let Some(fault) = fault else {
            return send(request).await;
        };
        match fault {
            Fault::Reset => Err(broken(std::io::ErrorKind::ConnectionReset)),
            Fault::Refused => Err(broken(std::io::ErrorKind::ConnectionRefused)),
            Fault::LostReply => {
                send(request).await?;
                Err(broken(std::io::ErrorKind::ConnectionReset))
            }
            Fault::Late => {
                self.state().late.push((request, inner));
                Err(broken(std::io::ErrorKind::ConnectionReset))
            }
            Fault::Answer(status, body) => response(status, &body),
            Fault::AnswerInstead(status, body) => {
                send(request).await?;
                response(status, &body)
            }
            Fault::LateAnswer(time) => {
                let answer = send(request).await?;
                self.clock.advance(time);
                Ok(answer)
            }
            Fault::Silence(time) => no_answer(&self.clock, time).await,
            Fault::AppliedThenSilence(time) => {
                send(request).await?;
                no_answer(&self.clock, time).await
            }
            Fault::Hang(time) => {
                hang(&self.clock, time).await;
                Err(ConnectorError::other("no answer came".into(), None))
            }
            Fault::AppliedThenHang(time) => {
                let answer = send(request).await?;
                hang(&self.clock, time).await;
                Ok(answer)
            }
            Fault::SlowToArrive(time) => {
                self.clock.sleep(time).await;
                send(request).await
            }
            Fault::SlowToAnswer(time) => {
                let answer = send(request).await?;
                self.clock.sleep(time).await;
                Ok(answer)
            }
            Fault::CrashBefore | Fault::CrashWhileOvertaken => {
                self.crash().await;
                crashed()
            }
            Fault::CrashAfter => {
                send(request).await?;
                self.crash().await;
                crashed()
            }
            Fault::Stall => {
                self.stall().await;
                send(request).await
            }
            Fault::Reordered => edited(send(request).await?, reversed),
            Fault::Unprocessed => unprocessed(sent),
            Fault::PartlyProcessed | Fault::UnprocessedEntry(_) => {
                self.send_part(&inner, sent, &fault, request).await
            }
            // These faults never get here, because `answer_to` has replaced them with
            // `Fault::Answer`.
            Fault::Throttled
            | Fault::Conflict
            | Fault::ServerError
            | Fault::OverCapacity
            | Fault::CanceledAt(..) => send(request).await,
        }
    }

    async fn send(
        &self,
        inner: &SharedHttpConnector,
        sent: &Sent,
        request: HttpRequest,
    ) -> Result<HttpResponse, ConnectorError> {
        // Count the request before its task is spawned, because `settled` may check the count
        // before that task starts.
        let asked = Counted::new(&self.shared, |state| &mut state.answers_to_come);
        let begun = self.conflicts.begin(sent, &self.state().keys);
        let under_way = match begun {
            Ok(under_way) => under_way,
            Err(rejection) => return response(400, &rejection),
        };
        let answer = inner.call(request);
        let answer = async move {
            let _until_answered = (asked, under_way);
            whole(answer.await?).await
        };
        if !self.is_supervised() && sent.fault != Some(Fault::Stall) {
            return answer.await;
        }
        // Spawn the request, so that it reaches DynamoDB even if the process crashes or stalls and
        // no longer polls this future.
        let answer = tokio::spawn(answer).await;
        answer.map_err(|error| ConnectorError::other(error.into(), None))?
    }

    async fn send_part(
        &self,
        inner: &SharedHttpConnector,
        sent: &Sent,
        fault: &Fault,
        mut request: HttpRequest,
    ) -> Result<HttpResponse, ConnectorError> {
        if !request.uri().starts_with("http:") {
            return unprocessed(sent);
        }
        let Some((part, rest)) = split(sent, fault) else {
            return unprocessed(sent);
        };
        let part = part.to_string();
        request
            .headers_mut()
            .insert("content-length", part.len().to_string());
        *request.body_mut() = SdkBody::from(part);
        let answer = self.send(inner, sent, request).await?;
        edited(answer, |body| with_unprocessed(sent, body, rest))
    }
}

impl HttpClient for Wire {
    fn http_connector(
        &self,
        settings: &HttpConnectorSettings,
        components: &RuntimeComponents,
    ) -> SharedHttpConnector {
        SharedHttpConnector::new(Connector {
            inner: self.inner.http_connector(settings, components),
            wire: self.clone(),
        })
    }
}

#[derive(Debug)]
struct Connector {
    inner: SharedHttpConnector,
    wire: Wire,
}

impl HttpConnector for Connector {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let inner = self.inner.clone();
        let wire = self.wire.clone();
        HttpConnectorFuture::new(async move {
            if !wire.may_send().await {
                return crashed();
            }
            let (sent, fault) = wire.note(&request);
            let recorder = wire.recorder(&sent, &inner);
            let _in_flight = Counted::new(&wire.shared, |state| &mut state.in_flight);
            {
                let mut state = wire.state();
                state.most_in_flight = state.most_in_flight.max(state.in_flight);
            }
            if matches!(
                fault,
                Some(Fault::CrashWhileOvertaken | Fault::Hang(_) | Fault::AppliedThenHang(_))
            ) {
                wire.let_others_pass().await;
            }
            let _lock = wire.lock_requests().await;
            if !wire.may_send().await {
                return crashed();
            }
            wire.note_event(|| Event::Request(sent.clone()));
            let store = recorder.clone().map_or(inner, SharedHttpConnector::new);
            let crashes = matches!(
                fault,
                Some(Fault::CrashBefore | Fault::CrashAfter | Fault::CrashWhileOvertaken)
            );
            let answer = wire.carry(store, &sent, fault, request).await?;
            if !crashes && let Some(recorder) = recorder {
                recorder.answered(&answer);
            }
            Ok(answer)
        })
    }
}

/// Applies `edit` to the body of a successful answer. An error is returned unchanged.
fn edited(
    answer: HttpResponse,
    edit: impl FnOnce(Value) -> Value,
) -> Result<HttpResponse, ConnectorError> {
    match serde_json::from_slice(answer.body().bytes().unwrap_or_default()) {
        Ok(body) if answer.status().is_success() => response(200, &edit(body)),
        _ => Ok(answer),
    }
}

/// Returns the answer for a request of a crashed process: an error that the SDK does not retry.
fn crashed() -> Result<HttpResponse, ConnectorError> {
    response(400, &fault::error("FunctionCrashed"))
}

fn unprocessed(sent: &Sent) -> Result<HttpResponse, ConnectorError> {
    let all = sent.body["RequestItems"].clone();
    response(200, &with_unprocessed(sent, Value::Null, all))
}

async fn hang(clock: &ManualClock, time: Duration) {
    clock.advance(time);
    // Yield, so that a deadline which has now passed can cancel this request.
    tokio::task::yield_now().await;
}

async fn no_answer(clock: &ManualClock, time: Duration) -> Result<HttpResponse, ConnectorError> {
    clock.advance(time);
    std::future::pending().await
}

/// Returns the answer once its body has arrived.
pub(crate) async fn whole(answer: HttpResponse) -> Result<HttpResponse, ConnectorError> {
    let mut answer = answer;
    let body = ByteStream::new(answer.take_body()).collect().await;
    let body = body.map_err(|error| ConnectorError::io(error.into()))?;
    *answer.body_mut() = SdkBody::from(body.into_bytes());
    Ok(answer)
}

fn broken(kind: std::io::ErrorKind) -> ConnectorError {
    ConnectorError::io(Box::new(std::io::Error::from(kind)))
}

pub(crate) fn response(status: u16, body: &Value) -> Result<HttpResponse, ConnectorError> {
    let body = SdkBody::from(body.to_string());
    let status = StatusCode::try_from(status);
    let status = status.map_err(|error| ConnectorError::user(error.into()))?;
    let mut response = HttpResponse::new(status, body);
    response
        .headers_mut()
        .insert("content-type", "application/x-amz-json-1.0");
    Ok(response)
}
