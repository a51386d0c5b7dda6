//! Decides which errors of SQS end a worker, and words them.

use std::error::Error as StdError;
use std::time::Duration;

use aws_sdk_sqs::Error as SqsError;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};

use crate::error::{Error, ErrorKind};
use crate::sources::sqs::requests::reason;

/// Why a request to the queue has failed.
pub(super) enum QueueError {
    /// The queue does not exist, or the process may not use it.
    Fatal(Error),
    Temporary {
        reason: String,
        /// Whether SQS has rejected this very request. Otherwise the same request may succeed
        /// later.
        is_rejection: bool,
    },
}

impl QueueError {
    /// Classifies an error of the SDK. `action` is what IAM calls the request.
    pub(super) fn classify<E>(error: SdkError<E>, (url, action): (&str, &str)) -> Self
    where
        E: ProvideErrorMetadata + StdError + Send + Sync + 'static,
        SqsError: From<SdkError<E>>,
    {
        let reason = reason(&error);
        let is_client_error =
            (error.raw_response()).is_some_and(|answer| answer.status().is_client_error());
        let error = SqsError::from(error);
        // The SDK has no types for the errors that all of AWS shares. It also recognizes a missing
        // queue only by a header that emulators may leave out.
        let advice = match (&error, error.code()) {
            (SqsError::QueueDoesNotExist(_), _) | (_, Some("QueueDoesNotExist")) => {
                "Create the queue, or check its URL".to_owned()
            }
            (SqsError::KmsAccessDenied(_), _) | (_, Some("KmsAccessDenied")) => {
                "Allow kms:Decrypt on the queue's key".to_owned()
            }
            (_, Some("AccessDenied" | "AccessDeniedException")) => {
                format!("Allow {action} on the queue")
            }
            (SqsError::RequestThrottled(_) | SqsError::KmsThrottled(_), _)
            | (_, Some("ThrottlingException")) => return Self::temporary(reason, false),
            _ => return Self::temporary(reason, is_client_error),
        };
        let reason = reason.trim_end_matches('.');
        let text = format!("the worker can't use the queue {url:?}: {reason}. {advice}");
        Self::Fatal(Error::new(ErrorKind::Configuration, text))
    }

    pub(super) fn no_answer() -> Self {
        Self::temporary("no answer came in time".to_owned(), false)
    }

    fn temporary(reason: String, is_rejection: bool) -> Self {
        Self::Temporary {
            reason,
            is_rejection,
        }
    }
}

/// Returns the error for a first request that has failed for any other reason than a fatal one.
pub(super) fn not_reached(url: &str, reason: &str) -> Error {
    let text = format!(
        "the worker can't reach the queue {url:?}: {reason}. Check the URL, and the endpoint and \
         credentials of the SQS client"
    );
    Error::new(ErrorKind::Configuration, text)
}

/// Returns the error for polls that have all failed for this long, the last one for this `reason`.
pub(super) fn no_good_poll(url: &str, time: Duration, reason: &str) -> Error {
    let seconds = time.as_secs();
    let reason = reason.trim_end_matches('.');
    let text = format!(
        "every poll of the queue {url:?} has failed for {seconds} seconds: {reason}. Check the \
         credentials of the process, its network, and the queue's KMS key"
    );
    Error::new(ErrorKind::Configuration, text)
}
