//! Converts the inputs of a test to the JSON of a recording, and back.

use std::collections::BTreeSet;

use http::Request;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::file::Source;
use crate::every_fault::feed::{Input, Messages};
use crate::failure::Failure;
use crate::{Sandbox, SqsMessage, TestError, sqs};

/// The fields of an SQS record whose values the kit counts up across all tests of a process.
const COUNTED_FIELDS: [&str; 3] = [
    "/messageId",
    "/attributes/SequenceNumber",
    "/attributes/MessageDeduplicationId",
];

/// Returns the SQS records of these messages, with ids that do not depend on other tests.
pub(super) fn from_messages<'m>(
    sandbox: &Sandbox,
    messages: impl IntoIterator<Item = &'m SqsMessage>,
) -> Vec<Value> {
    let now = sandbox.clock().time();
    let to_record = |message| sandbox.timestamps().record(message, 1, now);
    let mut records = Vec::from_iter(messages.into_iter().map(to_record));
    let mut ids = BTreeSet::new();
    for record in &records {
        let values = COUNTED_FIELDS
            .iter()
            .filter_map(|field| record.pointer(field)?.as_str());
        ids.extend(values.map(str::to_owned));
    }
    for record in &mut records {
        for field in COUNTED_FIELDS {
            // The rank keeps equal ids equal, and sequence numbers in their order.
            if let Some(Value::String(id)) = record.pointer_mut(field)
                && let Some(rank) = ids.iter().position(|other| other == id)
                && let Some(constant) = sqs::constant_id(id, rank + 1)
            {
                *id = constant;
            }
        }
        if let Some(fields) = record.as_object_mut() {
            fields.retain(|name, _| name != "md5OfBody" && name != "receiptHandle");
        }
    }
    records
}

/// Returns a source that delivers one recorded input.
pub(super) fn to_source(source: Source, input: &Value) -> Input {
    let alone = |message| Messages {
        all: vec![message],
        ..Messages::default()
    };
    match source {
        Source::Sqs => {
            let mut message = sqs::text("");
            for (name, value) in input.as_object().into_iter().flatten() {
                message = message.field(name, value.clone());
            }
            Input::Messages(alone(message))
        }
        Source::Events | Source::Stream | Source::Requests => {
            Input::Invocations(alone(sqs::json(input)))
        }
    }
}

#[derive(Deserialize, Serialize)]
pub(super) struct RecordedRequest {
    position: usize,
    method: String,
    uri: String,
    headers: Vec<(String, String)>,
    body: String,
}

pub(super) fn from_requests(
    requests: &[Request<impl AsRef<[u8]>>],
) -> Result<Vec<Value>, TestError> {
    let mut inputs = Vec::new();
    for (position, request) in requests.iter().enumerate() {
        let text = |bytes: &[u8]| {
            String::from_utf8(bytes.into()).map_err(|_| {
                Failure::text(format!(
                    "request {} has a header or a body that is not UTF-8, so it can't be recorded. \
                     Use a request with text in this test",
                    position + 1
                ))
            })
        };
        let mut headers = Vec::new();
        for (name, value) in request.headers() {
            headers.push((name.to_string(), text(value.as_bytes())?));
        }
        inputs.push(serde_json::to_value(RecordedRequest {
            position,
            method: request.method().to_string(),
            uri: request.uri().to_string(),
            headers,
            body: text(request.body().as_ref())?,
        })?);
    }
    Ok(inputs)
}

impl RecordedRequest {
    /// Returns this request, with the URI and the extensions of today's request in its position.
    pub(super) fn into_request<B: From<String>>(
        self,
        todays_requests: &[Request<B>],
    ) -> Result<Request<B>, String> {
        let mut builder = Request::builder().method(&*self.method).uri(self.uri);
        for (name, value) in self.headers {
            builder = builder.header(name, value);
        }
        let request = builder.body(self.body.into());
        let mut request = request.map_err(|error| error.to_string())?;
        if let Some(today) = todays_requests.get(self.position) {
            *request.uri_mut() = today.uri().clone();
            *request.extensions_mut() = today.extensions().clone();
        }
        Ok(request)
    }
}
