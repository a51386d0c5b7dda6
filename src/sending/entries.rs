//! The limits of a batch request to SQS, and how to read its answer.
//!
//! A batch request has up to ten entries, and each entry can fail on its own. The crate uses the
//! number of an entry as its id, which is how it matches the answer to the messages that it sent.

use std::collections::{BTreeMap, HashMap};
use std::error::Error as StdError;

use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_sqs::operation::send_message_batch::SendMessageBatchOutput;
use aws_sdk_sqs::primitives::Blob;
use aws_sdk_sqs::types::{
    BatchResultErrorEntry, MessageAttributeValue, MessageSystemAttributeNameForSends,
    MessageSystemAttributeValue,
};

use crate::error::without_request;

pub(crate) const MAX_ENTRIES: usize = 10;

/// The most bytes in a request that has more than one message. SQS allows 1 MiB today, but the
/// crate stays within the earlier limit of 256 KiB.
pub(crate) const MAX_BYTES: usize = 256 * 1024;

/// The most requests to one queue that are in flight at the same time.
pub(crate) const CONCURRENCY: usize = 10;

/// The reason that is reported for a request that was not sent because its deadline had passed.
pub(crate) const NO_TIME: &str = "no time was left";

/// The reason why each failed entry has failed, by the number of the entry.
pub(crate) type Failures = BTreeMap<usize, String>;

/// The entries that SQS lists as accepted or as failed in its answer to a batch request.
pub(crate) struct Entries {
    /// The ids of the entries that SQS has accepted.
    pub(crate) taken: Vec<String>,
    pub(crate) failed: Vec<BatchResultErrorEntry>,
}

impl From<SendMessageBatchOutput> for Entries {
    fn from(answer: SendMessageBatchOutput) -> Self {
        Self {
            taken: answer
                .successful
                .into_iter()
                .map(|entry| entry.id)
                .collect(),
            failed: answer.failed,
        }
    }
}

impl Entries {
    /// Splits the failed entries in two: first those that SQS blames on the sender, then those that
    /// may succeed if they are sent again. `sent` has the numbers of all entries of the request.
    pub(crate) fn failures(self, sent: &[usize]) -> (Failures, Failures) {
        let (fatal, temporary): (Vec<_>, _) = self
            .failed
            .into_iter()
            .partition(BatchResultErrorEntry::sender_fault);
        let fatal = by_number(fatal);
        let mut temporary = by_number(temporary);
        // The answer may list an entry neither as accepted nor as failed. Such an entry counts as
        // failed, because its message would be lost if SQS has not accepted it.
        for entry in sent {
            if !fatal.contains_key(entry) && !self.taken.contains(&entry.to_string()) {
                let reason = || "the answer does not name it".to_owned();
                temporary.entry(*entry).or_insert_with(reason);
            }
        }
        (fatal, temporary)
    }
}

fn by_number(failed: Vec<BatchResultErrorEntry>) -> Failures {
    let failed = failed.into_iter().filter_map(|entry| {
        Some((
            entry.id().parse().ok()?,
            without_values(entry.code(), entry.message()),
        ))
    });
    failed.collect()
}

/// Describes an error of the AWS SDK for a log line, without the request's data or credentials.
pub(crate) fn reason<E>(error: &SdkError<E>) -> String
where
    E: ProvideErrorMetadata + StdError + Send + Sync + 'static,
{
    match (error.code(), error.raw_response()) {
        (Some(code), _) => without_values(code, error.message()),
        (None, Some(answer)) => format!(
            "HTTP status {}: {}",
            answer.status(),
            without_request(error)
        ),
        (None, None) => without_request(error),
    }
}

/// Formats the code and text of an AWS error without the secrets that the text may quote. An error
/// about a parameter quotes the rejected value, and an error about the signature quotes the signed
/// request with its session token.
fn without_values(code: &str, message: Option<&str>) -> String {
    let message = message.unwrap_or("no message");
    match message.rsplit_once(" for parameter ") {
        _ if code.contains("Signature") => format!("{code}: check the credentials and the clock"),
        Some((_, rest)) => format!("{code}: the value for parameter {rest}"),
        None => format!("{code}: {message}"),
    }
}

pub(crate) fn text_attribute(data_type: &str, value: &str) -> Option<MessageAttributeValue> {
    MessageAttributeValue::builder()
        .data_type(data_type)
        .string_value(value)
        .build()
        .ok()
}

pub(crate) fn binary_attribute(data_type: &str, value: &[u8]) -> Option<MessageAttributeValue> {
    MessageAttributeValue::builder()
        .data_type(data_type)
        .binary_value(Blob::new(value))
        .build()
        .ok()
}

/// Returns the system attributes of a message that has this X-Ray header.
pub(crate) fn trace_header(
    header: &str,
) -> Option<HashMap<MessageSystemAttributeNameForSends, MessageSystemAttributeValue>> {
    let header = MessageSystemAttributeValue::builder()
        .data_type("String")
        .string_value(header);
    let name = MessageSystemAttributeNameForSends::AwsTraceHeader;
    Some(HashMap::from([(name, header.build().ok()?)]))
}
