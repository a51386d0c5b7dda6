//! Errors that read well in the output of `cargo test`.

use std::error::Error;
use std::fmt;

use aws_sdk_dynamodb::error::{ProvideErrorMetadata, SdkError};

/// The error type for tests. The `?` operator converts any error or string into it.
pub type TestError = Box<dyn Error + Send + Sync>;

/// An error whose `Debug` output is its plain text. A test that fails with `?` prints `Debug`,
/// which for other errors shows their fields and escapes their line breaks.
pub(crate) struct Failure(String);

impl Failure {
    pub(crate) fn text(text: impl Into<String>) -> TestError {
        Box::new(Self(text.into()))
    }

    /// Returns an error with `text`, followed by `error` and its causes.
    pub(crate) fn because(text: impl fmt::Display, error: &(dyn Error + 'static)) -> TestError {
        let mut whole = text.to_string();
        let mut next = Some(error);
        while let Some(error) = next {
            let cause = error.to_string();
            // Some errors repeat their causes.
            if !whole.contains(&cause) {
                whole = format!("{whole}: {cause}");
            }
            next = error.source();
        }
        Self::text(whole)
    }

    /// Returns the text of an error, and those of its causes.
    pub(crate) fn with_causes(error: &TestError) -> String {
        Self::because(error, &**error).to_string()
    }

    /// Returns an error with `text`, followed by the code and the message of DynamoDB's error.
    pub(crate) fn rejected<E>(text: impl fmt::Display, error: &SdkError<E>) -> TestError
    where
        E: ProvideErrorMetadata + Error + 'static,
    {
        match (error.code(), error.message()) {
            (Some(code), Some(message)) => Self::text(format!("{text}: {code}: {message}")),
            _ => Self::because(text, error),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Error for Failure {}
