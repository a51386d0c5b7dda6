//! The error of a subcommand, which is one sentence for the user, and helpers that make it from
//! errors of the SDK.

use std::error::Error;
use std::fmt;

use aws_sdk_lambda::error::{ProvideErrorMetadata, SdkError};
use lambda_idempotency::__FixedText as FixedText;

const DENIED: &str = "; your own credentials lack this permission";

/// A sentence that says what is wrong, where, and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure(pub(crate) String);

impl Failure {
    /// Returns whether [`cannot`] has reported a missing permission.
    pub(crate) fn is_denial(&self) -> bool {
        self.0.ends_with(DENIED)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<String> for Failure {
    fn from(sentence: String) -> Self {
        Self(sentence)
    }
}

/// Converts the crate's error about a read. Its advice is written for a Lambda function, so it is
/// reworded for the user of this command.
pub(crate) fn of_read(error: impl fmt::Display) -> Failure {
    let text = error
        .to_string()
        .replace(FixedText::TheFunctions.as_str(), "your own");
    if text.contains(FixedText::WrongTableKey.as_str()) {
        return Failure(
            "the table does not have the string `id` as its only key: check --table".to_owned(),
        );
    }
    Failure(text.replace(FixedText::AllActions.as_str(), "GetItem"))
}

/// Returns a function for `map_err` that says what could not be done, and the reason that AWS
/// gives.
pub(crate) fn cannot<E, R>(what: impl fmt::Display) -> impl FnOnce(SdkError<E, R>) -> Failure
where
    E: ProvideErrorMetadata + Error + 'static,
    R: fmt::Debug + 'static,
{
    move |error| Failure(format!("can't {what}: {}", reason(&error)))
}

fn reason<E, R>(error: &SdkError<E, R>) -> String
where
    E: ProvideErrorMetadata + Error + 'static,
    R: fmt::Debug + 'static,
{
    let answer = error.as_service_error();
    let Some((answer, code)) = answer.and_then(|answer| Some((answer, answer.code()?))) else {
        // The advice is in the last cause: which credentials were looked for, which host, or which
        // part of an answer can't be read.
        return innermost(error);
    };
    let advice = match code {
        "ExpiredToken" | "ExpiredTokenException" | "RequestExpired" => {
            "; the credentials have expired, so sign in again"
        }
        "AccessDenied" | "AccessDeniedException" | "UnauthorizedOperation" => DENIED,
        "UnrecognizedClientException" | "InvalidClientTokenId" => "; the credentials are not valid",
        _ => "",
    };
    match answer.message() {
        Some(message) => format!("{code}: {}{advice}", message.trim_end_matches('.')),
        None => format!("{code}{advice}"),
    }
}

fn innermost(error: &(dyn Error + 'static)) -> String {
    let mut last = error;
    while let Some(source) = last.source() {
        last = source;
    }
    last.to_string()
}

/// Returns whether AWS answered that the thing does not exist.
pub(crate) fn is_missing<E: ProvideErrorMetadata, R>(error: &SdkError<E, R>) -> bool {
    let code = error
        .as_service_error()
        .and_then(ProvideErrorMetadata::code);
    // SQS uses the same code for a queue that the caller may not see. Its message then mentions
    // access.
    let may_be_hidden = error
        .message()
        .is_some_and(|text| text.contains("have access"));
    !may_be_hidden
        && code.is_some_and(|code| {
            ["NotFound", "NonExistentQueue", "QueueDoesNotExist"]
                .iter()
                .any(|part| code.contains(part))
        })
}
