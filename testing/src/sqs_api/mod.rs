//! A fake of the SQS API, with the operations that the library calls.
//!
//! It is an HTTP client that answers inside the process. It keeps the messages that each queue has
//! accepted. It also collects visibility changes and dead letters, which a `Queue` applies after
//! the invocation.

#[cfg(feature = "worker")]
mod polling;
mod rejections;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::config::{
    BehaviorVersion, Credentials, HttpClient, Region, RuntimeComponents, SharedHttpClient,
};
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
use lambda_idempotency::Delivery;
use serde_json::{Value, json};

#[cfg(feature = "worker")]
pub(crate) use self::polling::RedrivePolicy;
use crate::ManualClock;
use crate::delivery_tag::DeliveryTag;
use crate::sqs::{self, QUEUE, SqsMessage};
use crate::wire::{self, Request, Wire};

/// The time for which a FIFO queue drops the copies of a message.
const DEDUPLICATION: Duration = Duration::from_mins(5);

const MAX_VISIBILITY_TIMEOUT: Duration = Duration::from_hours(12);

/// The real time that a long poll takes if it finds no message, so that an idle worker does not
/// spin.
const EMPTY_POLL: Duration = Duration::from_millis(5);

/// An SQS that answers inside the process. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct SqsApi {
    clock: ManualClock,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    visibility: Vec<(DeliveryTag, (String, Duration))>,
    dead_letters: Vec<(DeliveryTag, SqsMessage)>,
    by_url: HashMap<String, Accepted>,
    has_met_unknown_operation: bool,
}

/// The messages that a queue has accepted.
#[derive(Debug, Default)]
struct Accepted {
    messages: Vec<SqsMessage>,
    /// For each deduplication id, the time until which copies are dropped, and the first message
    /// with that id.
    known: HashMap<String, (SystemTime, SqsMessage)>,
    #[cfg(feature = "worker")]
    waiting: polling::Waiting,
}

impl Accepted {
    /// Adds a message to the queue. If its deduplication id is still known, it drops the message
    /// instead, and returns the earlier message with that id.
    fn add(
        &mut self,
        message: &SqsMessage,
        deduplication_id: Option<&str>,
        now: SystemTime,
    ) -> Option<SqsMessage> {
        if let Some(id) = deduplication_id {
            if let Some((_, first)) = self.known.get(id).filter(|(until, _)| now < *until) {
                return Some(first.clone());
            }
            self.known
                .insert(id.to_owned(), (now + DEDUPLICATION, message.clone()));
        }
        self.messages.push(message.clone());
        #[cfg(feature = "worker")]
        self.waiting.push(message, now);
        None
    }
}

/// The changes that a function has asked for.
#[derive(Debug)]
pub(crate) struct RequestedChanges {
    /// The time until a message is visible again, by its [receipt](SqsMessage::receipt).
    pub(crate) visibility: HashMap<String, Duration>,
    pub(crate) dead_letters: Vec<SqsMessage>,
}

impl SqsApi {
    pub(crate) fn new(clock: ManualClock) -> Self {
        Self {
            clock,
            state: Arc::default(),
        }
    }

    #[cfg(feature = "outbox")]
    pub(crate) fn accepted(&self, url: &str) -> Vec<SqsMessage> {
        let state = self.state();
        let queue = state.by_url.get(url);
        queue.map_or_default(|queue| queue.messages.clone())
    }

    /// Creates a client whose requests go over this wire.
    pub(crate) fn client(&self, wire: &Wire) -> Client {
        let config = aws_sdk_sqs::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .http_client(wire.over(SharedHttpClient::new(self.clone())))
            // Turn off the SDK's retries, so that they hide no fault.
            .retry_config(RetryConfig::disabled())
            // Use `http:`, because the wire cannot process part of a batch over `https:`. Nothing
            // connects to this address.
            .endpoint_url("http://127.0.0.1")
            .region(Region::from_static("eu-west-1"))
            .credentials_provider(Credentials::new("test", "test", None, None, "test"));
        Client::from_conf(config.build())
    }

    /// Takes the changes that were requested since the last call, except those of other deliveries
    /// that are still running.
    pub(crate) fn take(&self) -> RequestedChanges {
        let mut state = self.state();
        RequestedChanges {
            visibility: DeliveryTag::take(&mut state.visibility)
                .into_iter()
                .collect(),
            dead_letters: DeliveryTag::take(&mut state.dead_letters),
        }
    }

    pub(crate) fn has_met_unknown_operation(&self) -> bool {
        self.state().has_met_unknown_operation
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn answer(&self, operation: &str, body: &Value) -> (u16, Value) {
        match operation {
            "ChangeMessageVisibilityBatch" => self.change_visibility(body),
            "ChangeMessageVisibility" => as_batch(body, |batch| self.change_visibility(batch)),
            "SendMessageBatch" => self.send(body),
            "SendMessage" => as_batch(body, |batch| self.send(batch)),
            #[cfg(feature = "worker")]
            "ReceiveMessage" => self.receive(body),
            #[cfg(feature = "worker")]
            "DeleteMessageBatch" if self.is_polled(body) => self.delete(body),
            "GetQueueAttributes" => self.attributes(body),
            _ => {
                self.state().has_met_unknown_operation = true;
                let message = format!("the SQS of a sandbox does not know {operation}");
                error("AWS.SimpleQueueService.UnsupportedOperation", &message)
            }
        }
    }

    fn attributes(&self, body: &Value) -> (u16, Value) {
        let kind = if is_fifo(body) { ".fifo" } else { "" };
        let dead_letter_arn = format!("{QUEUE}-dead{kind}");
        let receives = 5;
        #[cfg(feature = "worker")]
        let (dead_letter_arn, receives) = match self.redrive_policy(body) {
            Some(policy) => (queue_arn(&policy.dead_letter_url), policy.max_receive_count),
            None => (dead_letter_arn, receives),
        };
        let policy = json!({ "deadLetterTargetArn": dead_letter_arn, "maxReceiveCount": receives });
        let attributes = json!({
            "RedrivePolicy": policy.to_string(),
            "QueueArn": queue_arn(body["QueueUrl"].as_str().unwrap_or_default()),
            "VisibilityTimeout": "30",
        });
        (200, json!({ "Attributes": attributes }))
    }

    fn change_visibility(&self, body: &Value) -> (u16, Value) {
        let entries = body["Entries"].as_array().map_or(&[][..], Vec::as_slice);
        if let Some((code, message)) = rejections::check_request(entries, false) {
            return error(code, message);
        }
        let mut done = Vec::new();
        let mut failed = Vec::new();
        for entry in entries {
            let handle = entry["ReceiptHandle"].as_str().unwrap_or_default();
            let timeout = entry["VisibilityTimeout"].as_u64().map(Duration::from_secs);
            let timeout = timeout.filter(|timeout| *timeout <= MAX_VISIBILITY_TIMEOUT);
            #[cfg(feature = "worker")]
            let timeout = timeout.filter(|timeout| self.hide(handle, *timeout));
            match timeout {
                Some(timeout) => {
                    let change = (
                        DeliveryTag::current(),
                        (sqs::receipt_in(handle).to_owned(), timeout),
                    );
                    self.state().visibility.push(change);
                    done.push(json!({ "Id": entry["Id"] }));
                }
                None => {
                    let why = "VisibilityTimeout must end within 43200 seconds of the receive";
                    failed.push(rejected(&entry["Id"], "InvalidParameterValue", why));
                }
            }
        }
        (200, json!({ "Successful": done, "Failed": failed }))
    }

    fn send(&self, body: &Value) -> (u16, Value) {
        let entries = body["Entries"].as_array().map_or(&[][..], Vec::as_slice);
        if let Some((code, message)) = rejections::check_request(entries, is_fifo(body)) {
            return error(code, message);
        }
        let url = body["QueueUrl"].as_str().unwrap_or_default();
        let are_dead = Request::to_sqs("SendMessageBatch", body) == Request::Queue;
        let check = |entry: &Value| {
            // Do not validate a dead letter that the library has moved. Its contents come from the
            // test, which may use values that SQS would never deliver.
            let is_moved =
                are_dead && entry["MessageAttributes"][Delivery::IDENTITY_ATTRIBUTE].is_object();
            if is_moved {
                return None;
            }
            rejections::check_entry(entry, is_fifo(body))
        };
        // A FIFO queue rejects the whole request for one invalid entry.
        if is_fifo(body)
            && let Some((_, message)) = entries.iter().find_map(check)
        {
            return error(rejections::INVALID, message);
        }
        let mut taken = Vec::new();
        let mut failed = Vec::new();
        let mut state = self.state();
        for entry in entries {
            let id = &entry["Id"];
            if let Some((code, message)) = check(entry) {
                failed.push(rejected(id, code, message));
                continue;
            }
            let message = sent_as(entry);
            let first = state.by_url.entry(url.to_owned()).or_default().add(
                &message.clone().field("eventSourceARN", queue_arn(url)),
                entry["MessageDeduplicationId"].as_str(),
                self.clock.time(),
            );
            let kept = first.as_ref().unwrap_or(&message);
            taken.push(json!({
                "Id": id,
                "MessageId": kept.id(),
                "SequenceNumber": kept.sequence_number(),
                "MD5OfMessageBody": sqs::md5(message.body()),
            }));
            if first.is_none() && are_dead {
                state.dead_letters.push((DeliveryTag::current(), message));
            }
        }
        (200, json!({ "Successful": taken, "Failed": failed }))
    }
}

/// Answers a request for one message as a batch of one.
fn as_batch(body: &Value, answer: impl FnOnce(&Value) -> (u16, Value)) -> (u16, Value) {
    let mut entry = body.clone();
    entry["Id"] = "0".into();
    let (status, answer) = answer(&json!({ "QueueUrl": body["QueueUrl"], "Entries": [entry] }));
    let failed = &answer["Failed"][0];
    match failed["Code"].as_str().zip(failed["Message"].as_str()) {
        Some((code, message)) => error(code, message),
        None => (
            status,
            answer.pointer("/Successful/0").unwrap_or(&answer).clone(),
        ),
    }
}

fn rejected(id: &Value, code: &str, message: &str) -> Value {
    json!({ "Id": id, "SenderFault": true, "Code": code, "Message": message })
}

/// Returns the ARN of the queue with this URL's name, in the account of the sandbox.
fn queue_arn(url: &str) -> String {
    let (account, _) = QUEUE.rsplit_once(':').unwrap_or_default();
    format!("{account}:{}", url.rsplit('/').next().unwrap_or(url))
}

fn is_fifo(request: &Value) -> bool {
    request["QueueUrl"]
        .as_str()
        .is_some_and(|url| url.ends_with(".fifo"))
}

fn error(code: &str, message: &str) -> (u16, Value) {
    let code = format!("com.amazonaws.sqs#{code}");
    (400, json!({ "__type": code, "message": message }))
}

/// Returns the message that an entry of `SendMessageBatch` becomes.
fn sent_as(entry: &Value) -> SqsMessage {
    let message = sqs::text(entry["MessageBody"].as_str().unwrap_or_default());
    let attributes = entry["MessageAttributes"].as_object().into_iter().flatten();
    let attributes = attributes.map(|(name, value)| {
        // A Lambda event spells these members differently from the SQS API.
        let members = [
            ("DataType", "dataType"),
            ("StringValue", "stringValue"),
            ("BinaryValue", "binaryValue"),
        ];
        let members = members.into_iter().filter_map(|(api, event)| {
            let value = value.get(api)?.clone();
            Some((event.to_owned(), value))
        });
        (name.clone(), members.collect::<Value>())
    });
    let mut message = message.field("messageAttributes", attributes.collect::<Value>());
    message.delay = entry["DelaySeconds"].as_u64().map(Duration::from_secs);
    if let Some(header) = entry["MessageSystemAttributes"]["AWSTraceHeader"]["StringValue"].as_str()
    {
        message = message.system_attribute("AWSTraceHeader", header);
    }
    match entry["MessageGroupId"].as_str() {
        Some(tenant) if entry["MessageDeduplicationId"].is_null() => {
            message.system_attribute("MessageGroupId", tenant)
        }
        Some(group) => {
            let deduplication_id = entry["MessageDeduplicationId"].clone();
            message
                .fifo(group)
                .system_attribute("MessageDeduplicationId", deduplication_id)
        }
        None => message,
    }
}

impl HttpClient for SqsApi {
    fn http_connector(
        &self,
        _: &HttpConnectorSettings,
        _: &RuntimeComponents,
    ) -> SharedHttpConnector {
        SharedHttpConnector::new(self.clone())
    }
}

impl HttpConnector for SqsApi {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        // `AmazonSQS.SendMessageBatch`
        let target = request.headers().get("x-amz-target").unwrap_or_default();
        let operation = target.rsplit('.').next().unwrap_or_default();
        let body = request.body().bytes().unwrap_or_default();
        let body = serde_json::from_slice(body).unwrap_or_default();
        let (status, answer) = self.answer(operation, &body);
        let is_empty_poll = answer["Messages"].as_array().is_some_and(Vec::is_empty);
        HttpConnectorFuture::new(async move {
            if is_empty_poll {
                tokio::time::sleep(EMPTY_POLL).await;
            }
            wire::response(status, &answer)
        })
    }
}
