//! Translates errors of the AWS SDK into answers of the store.
//!
//! A failed request becomes a [`Failure`], which says whether the request may have been applied and
//! whether sending it again can help. A canceled transaction has one reason for each of its writes,
//! and [`canceled`] turns these reasons into one answer. [`redact`] keeps the values of items out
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
use crate::error::SuspectCondition;
use crate::error::{Chain, without_request};
use crate::protocol::answer::{CommitAnswer, Failure, RecordView, StoreError};
use crate::protocol::request::CommitRequest;
use crate::runtime::threads::BLOCKED;
use crate::transaction::failed_condition::is_overtaken;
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
    error: SdkError<E, HttpResponse>,
) -> StoreError
where
    E: ProvideErrorMetadata + StdError + Send + Sync + 'static,
{
    let RequestContext {
        request,
        may_be_record_key,
        connecting,
    } = context;
    let failure = failure(&error);
    let Some(code) = error.code() else {
        let outcome = match failure {
            Failure::Rejected | Failure::NotSent => "it was not sent",
            _ => "no answer shows its outcome",
        };
        let cause = Chain(&error).to_string();
        let is_blocked = connecting.is_some_and(|connecting| connecting.is_blocked_after(&cause));
        let cause = match error {
            // The SDK's own text repeats a response that it can't parse, which may hold an item.
            SdkError::ServiceError(service) => format!(
                "the response has the status {}, and neither a readable result nor an error code",
                service.raw().status().as_u16()
            ),
            SdkError::ResponseError(_) => redact::before_quotation(&cause),
            _ if is_blocked => format!("{}; {}", without_request(&error), BLOCKED),
            SdkError::TimeoutError(_) if connecting.is_some() => format!(
                "{}; `attempt_timeout` includes loading credentials",
                without_request(&error)
            ),
            _ => without_request(&error),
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
    store_error(&context, error)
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

/// Returns the answer for a canceled transaction, or `None` if its reasons do not explain it.
/// DynamoDB gives one reason for each write. If the request completes a record, the first reason is
/// about that record.
pub(super) fn canceled(
    reasons: &[CancellationReason],
    request: &CommitRequest,
    layout: &Layout,
) -> Option<CommitAnswer> {
    let has_record = request.completion.is_some();
    let writes = &request.writes;
    let codes: Vec<&str> = reasons
        .iter()
        .map(|reason| reason.code().unwrap_or("None"))
        .collect();
    let writes_from = usize::from(has_record);
    let failed_condition = |at: usize| codes.get(at) == Some(&"ConditionalCheckFailed");

    if let (true, Some(reason)) = (has_record && failed_condition(0), reasons.first()) {
        let view = match reason.item() {
            Some(item) if !item.is_empty() => layout.names.read(item),
            _ => RecordView::Nothing,
        };
        return Some(CommitAnswer::RecordRefused(view));
    }
    let failed: Vec<usize> = (writes_from..codes.len())
        .filter(|at| failed_condition(*at))
        .map(|at| at - writes_from)
        .collect();
    let stored_at = |at: usize| reasons.get(at + writes_from)?.item();
    let suspect_at = |&at: &usize| Some((at, writes.get(at)?.suspect_condition(stored_at(at))?));
    let mut suspects: Vec<_> = failed.iter().filter_map(suspect_at).collect();
    let mut overtaken = failed.clone();
    overtaken.retain(|&at| {
        writes
            .get(at)
            .is_some_and(|write| is_overtaken(write, stored_at(at)))
    });
    let busy = |code: &str| match code {
        "None" | "ConditionalCheckFailed" => Some(None),
        "TransactionConflict" => Some(Some(Failure::Conflict)),
        "ThrottlingError" | "ProvisionedThroughputExceeded" => Some(Some(Failure::Throttled)),
        _ => None,
    };
    // Returns whether a conflict or throttling has kept DynamoDB from evaluating such a write.
    let is_any_busy = |is_wanted: &dyn Fn(&Write) -> bool| {
        let mut write_codes = writes.iter().zip(codes.iter().skip(writes_from));
        write_codes.any(|(write, code)| is_wanted(write) && busy(code).flatten().is_some())
    };
    // Returns whether the item of such a guard has the message's version or a newer one.
    let is_reached = |is_wanted: fn(&Write) -> bool| {
        let is_suspect = |at| {
            suspects
                .iter()
                .any(|&(of, suspect)| of == at && suspect != SuspectCondition::Tie)
        };
        (failed.iter()).any(|&at| writes.get(at).is_some_and(is_wanted) && !is_suspect(at))
    };
    if is_reached(Write::guards_whole_message) {
        let suspects = Vec::new();
        return Some(CommitAnswer::ConditionFailed {
            failed,
            suspects,
            overtaken,
        });
    }
    if is_reached(Write::is_version_guard) && !is_any_busy(&Write::is_version_guard) {
        // A newer message may have changed the items of the other writes, so it is no error if those
        // writes are invalid now, or if their conditions can't be compared with the items.
        suspects.retain(|(at, _)| writes.get(*at).is_some_and(Write::is_version_guard));
        return Some(CommitAnswer::ConditionFailed {
            failed,
            suspects,
            overtaken,
        });
    }
    let invalid = codes
        .iter()
        .position(|code| matches!(*code, "ValidationError" | "ItemCollectionSizeLimitExceeded"));
    if let Some(at) = invalid {
        return Some(impossible(at, reasons.get(at)?, request, layout));
    }
    // If a conflict or throttling has kept DynamoDB from evaluating a version guard, that guard
    // may hold or fail. If it was a marked condition, the race may be lost (R2). The other failed
    // conditions then decide nothing yet, and the commit is reported as a conflict or as throttled.
    let has_lost = (failed.iter()).any(|at| writes.get(*at).is_some_and(Write::reruns));
    let would_decide = |write: &Write| write.is_version_guard() || (write.reruns() && !has_lost);
    if !failed.is_empty() && !is_any_busy(&would_decide) {
        return Some(CommitAnswer::ConditionFailed {
            failed,
            suspects,
            overtaken,
        });
    }
    let busy: Vec<_> = codes.iter().map(|code| busy(code)).collect::<Option<_>>()?;
    let first = |failure| {
        let at = busy.iter().position(|found| *found == Some(failure))?;
        Some((failure, at))
    };
    let (failure, at) = first(Failure::Conflict).or_else(|| first(Failure::Throttled))?;
    let error = contended(failure, at.checked_sub(writes_from), writes, layout);
    Some(CommitAnswer::Failed(error))
}

/// Returns the answer for a transaction whose action at this position can never succeed.
fn impossible(
    at: usize,
    reason: &CancellationReason,
    request: &CommitRequest,
    layout: &Layout,
) -> CommitAnswer {
    let code = reason.code().unwrap_or_default();
    let write = at.checked_sub(usize::from(request.completion.is_some()));
    let description = redact::describe(code, reason.message(), write.is_none());
    let error = match write {
        Some(_) => StoreError::new(Failure::Rejected, description),
        None => {
            let text = format!("the record in the table {:?}: {description}", layout.table);
            StoreError::new(Failure::Rejected, text).about_record()
        }
    };
    let error = error.with_fault(redact::setup_fault(code, reason.message()));
    CommitAnswer::Impossible { write, error }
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
/// did not cause the cancellation gets no answer. Returns `None` if the reasons do not explain the
/// cancellation.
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
        let is_to_blame = own
            .iter()
            .any(|reason| reason.code().is_some_and(|code| code != "None"));
        answers.push(if is_to_blame {
            Some(canceled(own, commit, layout)?)
        } else {
            None
        });
    }
    let has_answer = answers.iter().any(Option::is_some);
    (rest.is_empty() && has_answer).then_some(answers)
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
