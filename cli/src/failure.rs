//! The error of a subcommand, which is one sentence for the user, and helpers that make it from
//! errors of the SDK.

use std::error::Error;
use std::fmt;

use aws_sdk_lambda::error::{ProvideErrorMetadata, SdkError};
use lambda_idempotency::internal::{SetupFault, StoreError};

/// Why a subcommand, or one of its requests, has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// Says what is wrong, where, and what to do.
    pub(crate) sentence: String,
    /// What is wrong with the user's credentials, if AWS has rejected a request because of them.
    credentials: Option<Credentials>,
}

impl Failure {
    pub(crate) fn new(sentence: String) -> Self {
        Self {
            sentence,
            credentials: None,
        }
    }

    /// Returns whether [`cannot`] has reported a missing permission.
    pub(crate) fn is_denial(&self) -> bool {
        self.credentials == Some(Credentials::LackPermission)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence)
    }
}

impl From<String> for Failure {
    fn from(sentence: String) -> Self {
        Self::new(sentence)
    }
}

/// What AWS finds wrong with the user's credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Credentials {
    Expired,
    Invalid,
    LackPermission,
}

impl Credentials {
    /// Returns what an error code says about the credentials, if anything.
    fn from_code(code: &str) -> Option<Self> {
        match code {
            "ExpiredToken" | "ExpiredTokenException" | "RequestExpired" => Some(Self::Expired),
            "UnrecognizedClientException" | "InvalidClientTokenId" => Some(Self::Invalid),
            "AccessDenied" | "AccessDeniedException" | "UnauthorizedOperation" => {
                Some(Self::LackPermission)
            }
            _ => None,
        }
    }

    /// Returns the advice that is appended to the reason that AWS gives.
    fn advice(self) -> &'static str {
        match self {
            Self::Expired => "; the credentials have expired, so sign in again",
            Self::Invalid => "; the credentials are not valid",
            Self::LackPermission => "; your own credentials lack this permission",
        }
    }
}

/// Converts the crate's error about a read. Its own advice is for a Lambda function, so a mistake in the
/// setup gets advice for the user of this command.
pub(crate) fn read_failed(error: impl Error + 'static) -> Failure {
    let error: &(dyn Error + 'static) = &error;
    let mut causes = std::iter::successors(Some(error), |&cause| cause.source());
    let store_error = causes.find_map(|cause| cause.downcast_ref::<StoreError>());
    Failure::new(
        match store_error.and_then(|error| Some((error, error.fault()?))) {
            Some((_, SetupFault::WrongKey)) => {
                "the table does not have the string `id` as its only key: check --table".to_owned()
            }
            Some((store_error, _)) => store_error.describe("your own", "GetItem"),
            None => error.to_string(),
        },
    )
}

/// Returns a function for `map_err` that says what could not be done, and the reason that AWS
/// gives.
pub(crate) fn cannot<E>(what: impl fmt::Display) -> impl FnOnce(SdkError<E>) -> Failure
where
    E: ProvideErrorMetadata + Error + 'static,
{
    move |error| {
        let code = error.as_service_error().and_then(E::code);
        let credentials = code.and_then(Credentials::from_code);
        let advice = credentials.map_or("", Credentials::advice);
        Failure {
            sentence: format!("can't {what}: {}{advice}", reason(&error)),
            credentials,
        }
    }
}

fn reason<E>(error: &SdkError<E>) -> String
where
    E: ProvideErrorMetadata + Error + 'static,
{
    let answer = error.as_service_error();
    let Some((answer, code)) = answer.and_then(|answer| Some((answer, answer.code()?))) else {
        return reason_without_code(error);
    };
    match answer.message() {
        Some(message) => format!("{code}: {}", message.trim_end_matches('.')),
        None => code.to_owned(),
    }
}

fn reason_without_code<E: Error + 'static>(error: &SdkError<E>) -> String {
    match error.raw_response().map(|response| response.status()) {
        // The advice is in the last cause: which credentials were looked for, or which host.
        None => innermost(error),
        Some(status) if status.is_success() => format!(
            "the answer has the HTTP status {status}, but can't be read: {}",
            innermost(error)
        ),
        // A proxy or a load balancer answers with HTML or with nothing, and the SDK's text would
        // only say that this is not JSON.
        Some(status) => format!("the answer has the HTTP status {status}, and no error code"),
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
