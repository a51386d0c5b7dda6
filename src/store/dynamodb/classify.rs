//! Translates errors of the AWS SDK into answers of the store.
//!
//! A failed request becomes a [`Failure`], which says whether the request may have been applied and
//! whether sending it again can help. A canceled transaction has one reason for each of its writes,
//! and [`canceled`] turns each into a result. [`redact`] keeps the values of items out
//! of the texts.

use std::error::Error as StdError;
use std::io;
use std::sync::Arc;

use aws_credential_types::provider::error::CredentialsError;
use aws_sdk_dynamodb::config::http::HttpResponse;
use aws_sdk_dynamodb::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_dynamodb::operation::RequestId as _;
use aws_sdk_dynamodb::operation::get_item::GetItemError;
use aws_sdk_dynamodb::types::{BatchStatementError, CancellationReason};
use aws_smithy_runtime_api::client::dns::ResolveDnsError;

use super::connecting::{CONNECT_TIMEOUT, Connecting};
use super::expressions::Layout;
use super::{redact, throttling};
use crate::error::{Chain, without_request};
use crate::protocol::answer::{
    Cancellation, CommitAnswer, Failure, RecordView, StoreError, WriteResult,
};
use crate::protocol::request::CommitRequest;
use crate::runtime::threads::BLOCKED;
use crate::transaction::write::{Write, describe_write};

/// What an error has to know about the request that has failed.
pub(super) struct RequestContext<'a> {
    /// The request and its tables in words, such as `the claim in the table "records"`.
    pub(super) request: String,
    /// Whether an error about a key can mean the key of the idempotency table. It can't in a commit
    /// that follows a claim, because the claim has succeeded with the same key.
    pub(super) may_be_record_key: bool,
    /// Tells whether a timeout while connecting may have been caused by blocked threads. It is
    /// `None` for a request of the user's own client, which does not have the store's timeouts.
    pub(super) connecting: Option<&'a Connecting>,
}

/// Returns the error for a failed request, with its kind of [`Failure`] and a message that is safe
/// to log, because it shows no values of items.
pub(super) fn store_error<E>(
    context: &RequestContext<'_>,
    error: &SdkError<E, HttpResponse>,
) -> StoreError
where
    E: ProvideErrorMetadata + StdError + Send + Sync + 'static,
{
    let RequestContext {
        request,
        may_be_record_key,
        connecting,
    } = context;
    let failure = failure(error);
    let Some(code) = error.code() else {
        let outcome = match failure {
            Failure::Rejected | Failure::NotSent => "it was not sent",
            _ => "no answer shows its outcome",
        };
        let cause = Chain(error).to_string();
        let is_blocked = connecting.is_some_and(|connecting| connecting.is_blocked_after(&cause));
        let cause = match error {
            // The SDK's own text repeats a response that it can't parse, which may hold an item.
            SdkError::ServiceError(service) => format!(
                "the response has the status {}, and neither a readable result nor an error code",
                service.raw().status().as_u16()
            ),
            SdkError::ResponseError(_) => redact::before_quotation(&cause),
            _ if is_blocked => format!("{}; {}", without_request(error), BLOCKED),
            SdkError::TimeoutError(_) if connecting.is_some() => format!(
                "{}; `attempt_timeout` includes loading credentials",
                without_request(error)
            ),
            _ => without_request(error),
        };
        return StoreError::new(failure, format!("{request} failed: {outcome}")).with_source(cause);
    };
    // The SDK's error is not kept as the source, because its text has the whole message.
    let description = redact::describe(code, error.message(), *may_be_record_key);
    let reasons = error
        .as_service_error()
        .map_or_default(|error| throttling::describe(error));
    StoreError::new(failure, format!("{request} failed: {description}{reasons}"))
        .with_fault(redact::setup_fault(code, error.message()))
        .with_request_id(error.request_id())
}

/// Returns the error for a failed read of one of the user's items.
pub(crate) fn read_error(error: SdkError<GetItemError, HttpResponse>) -> StoreError {
    let context = RequestContext {
        request: "the request".to_owned(),
        may_be_record_key: false,
        connecting: None,
    };
    store_error(&context, &error)
}

/// Returns the error for one failed statement of a `BatchExecuteStatement` request.
pub(super) fn statement_error(
    context: &RequestContext<'_>,
    error: &BatchStatementError,
) -> StoreError {
    let code = error.code().map_or("no code", |code| code.as_str());
    let failure = match code {
        "TransactionConflict" => Failure::Conflict,
        "ProvisionedThroughputExceeded" | "RequestLimitExceeded" | "ThrottlingError" => {
            Failure::Throttled
        }
        "AccessDenied"
        | "ConditionalCheckFailed"
        | "ItemCollectionSizeLimitExceeded"
        | "ResourceNotFound"
        | "ValidationError" => Failure::Rejected,
        _ => Failure::Unknown,
    };
    let description = redact::describe(code, error.message(), context.may_be_record_key);
    StoreError::new(
        failure,
        format!("{} failed: {description}", context.request),
    )
    .with_fault(redact::setup_fault(code, error.message()))
}

/// Classifies an error of the SDK by whether the request may have been applied, and whether a retry
/// can help.
fn failure<E>(error: &SdkError<E, HttpResponse>) -> Failure
where
    E: ProvideErrorMetadata + StdError + 'static,
{
    match error {
        SdkError::ConstructionFailure(_) => Failure::Rejected,
        SdkError::DispatchFailure(dispatch) => match unsent(error) {
            Some(failure) => failure,
            None if dispatch.is_user() && !has_lost_its_runtime(error) => Failure::Rejected,
            None => Failure::Unknown,
        },
        SdkError::ServiceError(service) => {
            coded(service.err().code(), service.raw().status().as_u16())
        }
        // Timeouts, responses that can't be parsed, and errors that the SDK may add later.
        _ => Failure::Unknown,
    }
}

/// Returns whether the Tokio runtime that opened the connection has shut down. hyper reports that
/// as a mistake of the caller, although the request may already have been sent.
fn has_lost_its_runtime(error: &(dyn StdError + 'static)) -> bool {
    std::iter::successors(Some(error), |&error| error.source())
        .any(|error| error.to_string().contains("dispatch task"))
}

#[cfg(feature = "outbox")]
pub(crate) fn is_throttling(code: Option<&str>) -> bool {
    coded(code, 400) == Failure::Throttled
}

/// Classifies an error response by its code and HTTP status.
fn coded(code: Option<&str>, status: u16) -> Failure {
    match (code, status) {
        (_, 500..) => Failure::Unknown,
        (Some("TransactionConflictException" | "ReplicatedWriteConflictException"), _) => {
            Failure::Conflict
        }
        (
            Some(
                "ThrottlingException"
                | "Throttling"
                | "ProvisionedThroughputExceededException"
                | "RequestLimitExceeded",
            ),
            _,
        )
        | (None, 429) => Failure::Throttled,
        // The request is too large. Items can take five times their size as JSON, so this can
        // happen to a combined commit. Its messages then commit one by one.
        (_, 413) => Failure::Rejected,
        (
            Some("TransactionInProgressException" | "RequestTimeout" | "RequestTimeoutException"),
            _,
        )
        | (_, 408) => Failure::Unknown,
        (
            Some(
                "InvalidSignatureException"
                | "RequestExpired"
                | "RequestTimeTooSkewed"
                | "ExpiredTokenException"
                | "ExpiredToken",
            ),
            _,
        ) => Failure::SignatureExpired,
        // A canceled transaction wrote nothing, but its reasons are missing or unexpected.
        (None | Some("TransactionCanceledException"), _) => Failure::Unclassified,
        (Some(_), _) => Failure::Rejected,
    }
}

/// Classifies a request that certainly did not leave the process. Returns `None` if it may have
/// left.
fn unsent(error: &(dyn StdError + 'static)) -> Option<Failure> {
    let mut next = Some(error);
    while let Some(error) = next {
        match error.downcast_ref::<CredentialsError>() {
            // Waiting does not fix a configuration.
            Some(CredentialsError::InvalidConfiguration(_)) => return Some(Failure::Rejected),
            Some(_) => return Some(Failure::NotSent),
            None => {}
        }
        let is_connection_refused = error
            .downcast_ref::<io::Error>()
            .is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused);
        if is_connection_refused || error.is::<ResolveDnsError>() || is_connect_error(error) {
            return Some(Failure::NotSent);
        }
        next = error.source();
    }
    None
}

/// Returns whether the SDK's default HTTP client failed to connect, for example in the DNS lookup
/// or the TLS handshake. This crate depends on no HTTP library, so it can recognize these errors
/// only by their text. After an unknown text, the request may have been sent.
fn is_connect_error(error: &dyn StdError) -> bool {
    let text = error.to_string();
    matches!(text.as_str(), "client error (Connect)" | "dns error")
        || text.starts_with(CONNECT_TIMEOUT)
}

/// Returns whether DynamoDB reports that this very request can never succeed.
pub(super) fn is_impossible<E: ProvideErrorMetadata>(error: &SdkError<E, HttpResponse>) -> bool {
    match error.code() {
        // A disabled KMS key has this code, too, but that is a failure of the table.
        Some("ValidationException") => !error.message().is_some_and(|text| text.starts_with("KMS")),
        Some("ItemCollectionSizeLimitExceededException" | "SerializationException") => true,
        // The answer to a request that is too large has no code.
        _ => error
            .raw_response()
            .is_some_and(|response| response.status().as_u16() == 413),
    }
}

/// Returns the answer for a canceled transaction. DynamoDB gives one reason for each write. If the
/// request completes a record, the first reason is about that record. `unknown` returns the error
/// for a reason that this crate does not know. If it returns none, there is no answer.
pub(super) fn canceled(
    reasons: &[CancellationReason],
    request: &CommitRequest,
    layout: &Layout,
    unknown: impl Fn() -> Option<StoreError>,
) -> Option<CommitAnswer> {
    let result = |write: Option<usize>, reason: &CancellationReason| {
        let busy = |failure| contended(failure, write, &request.writes, layout);
        let error = match reason.code() {
            None | Some("None") => return Some(WriteResult::Passed),
            Some("ConditionalCheckFailed") => return Some(WriteResult::False(reason.item.clone())),
            Some("TransactionConflict") => busy(Failure::Conflict),
            Some("ThrottlingError" | "ProvisionedThroughputExceeded") => busy(Failure::Throttled),
            Some("ValidationError" | "ItemCollectionSizeLimitExceeded") => {
                invalid(reason, write.is_none(), layout)
            }
            Some(_) => unknown()?,
        };
        Some(WriteResult::Failed(error))
    };
    let mut reasons = reasons.iter();
    let record = match request.completion {
        Some(_) => result(None, reasons.next()?)?,
        None => WriteResult::Passed,
    };
    let record = match record {
        WriteResult::Passed => None,
        WriteResult::Failed(error) => Some(error),
        WriteResult::False(stored) => {
            let stored = stored.filter(|item| !item.is_empty());
            let view = stored.map_or(RecordView::Nothing, |item| layout.names.read(&item));
            return Some(CommitAnswer::RecordRefused(view));
        }
    };
    let results = reasons
        .enumerate()
        .map(|(at, reason)| result(Some(at), reason));
    let writes = results.collect::<Option<_>>()?;
    Some(CommitAnswer::Canceled(Cancellation { record, writes }))
}

/// Returns whether one of these reasons has caused the cancellation.
pub(super) fn has_cause(reasons: &[CancellationReason]) -> bool {
    (reasons.iter()).any(|reason| reason.code().is_some_and(|code| code != "None"))
}

/// Returns the error for a write that can never succeed.
fn invalid(reason: &CancellationReason, is_record: bool, layout: &Layout) -> StoreError {
    let code = reason.code().unwrap_or_default();
    let description = redact::describe(code, reason.message(), is_record);
    let error = if is_record {
        let text = format!("the record in the table {:?}: {description}", layout.table);
        StoreError::new(Failure::Rejected, text).about_record()
    } else {
        StoreError::new(Failure::Rejected, description)
    };
    error.with_fault(redact::setup_fault(code, reason.message()))
}

/// Returns the error for a conflict or throttling. `write` is the position of the affected write,
/// or `None` for the idempotency record.
fn contended(
    failure: Failure,
    write: Option<usize>,
    writes: &[Write],
    layout: &Layout,
) -> StoreError {
    let item = match write {
        Some(at) => format!("the item of {}", describe_write(at, writes)),
        None => format!("the record in the table {:?}", layout.table),
    };
    let cause = match failure {
        Failure::Conflict => format!(
            "another transaction holds {item}; if many messages write this item, run fewer invocations \
             at once or spread the writes over several items"
        ),
        _ => format!(
            "DynamoDB throttles {item}; increase the capacity of its table and indexes, or spread \
             the writes over more partition keys"
        ),
    };
    StoreError::new(failure, format!("the transaction was canceled: {cause}"))
}

/// Splits the reasons of a canceled transaction among the commits that it combines. A commit that
/// did not cause the cancellation gets no answer. Returns `None` if no commit has caused it, or if
/// a reason is unknown.
pub(super) fn canceled_group(
    reasons: &[CancellationReason],
    commits: &[Arc<CommitRequest>],
    layout: &Layout,
) -> Option<Vec<Option<CommitAnswer>>> {
    let mut rest = reasons;
    let mut answers = Vec::with_capacity(commits.len());
    for commit in commits {
        let actions = usize::from(commit.completion.is_some()) + commit.writes.len();
        let (own, others) = rest.split_at_checked(actions)?;
        rest = others;
        answers.push(if has_cause(own) {
            Some(canceled(own, commit, layout, || None)?)
        } else {
            None
        });
    }
    (rest.is_empty() && has_cause(reasons)).then_some(answers)
}

#[cfg(test)]
mod tests {
    use aws_sdk_dynamodb::error::ConnectorError;
    use aws_sdk_dynamodb::operation::transact_write_items::TransactWriteItemsError;

    use super::*;

    #[test]
    fn a_request_whose_runtime_has_ended_may_be_applied() {
        for (text, expected) in [
            ("runtime dropped the dispatch task", Failure::Unknown),
            ("invalid URL", Failure::Rejected),
        ] {
            let error = SdkError::dispatch_failure(ConnectorError::user(text.into()));
            assert_eq!(failure::<TransactWriteItemsError>(&error), expected);
        }
    }
}
