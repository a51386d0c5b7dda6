//! The error that a handler returns.

use std::error::Error as StdError;
use std::fmt;
#[cfg(feature = "sqs-visibility")]
use std::time::Duration;

use crate::error::{Chain, Error, ErrorKind};

/// The error that your handler returns. The message then fails and is redelivered.
///
/// The `?` operator converts any error or string into a `HandlerError`. `Display` writes the whole
/// chain of causes. The manual has more in `docs/errors.md`.
///
/// ```
/// # use lambda_idempotency::HandlerError;
/// fn amount(text: &str) -> Result<u64, HandlerError> {
///     let amount = text.parse()?;
///     if amount == 0 {
///         return Err("the amount is zero".into());
///     }
///     Ok(amount)
/// }
/// assert_eq!(amount("0").unwrap_err().to_string(), "the amount is zero");
/// ```
///
/// If the closure of a [`run`](crate::Idempotency::run) call returns a [permanent](Self::permanent)
/// error, the call's error stays permanent when you propagate it with `?`. The same is true of your
/// own error that has the call's error as its [`source`](StdError::source).
///
/// # Edge cases
///
/// Three wrappers hide the error of a `run` call, so the message is retried as after a temporary
/// error:
///
/// - An `anyhow::Error` without a context. Add `.context("…")` before the `?`.
/// - A variant with `#[error(transparent)]`. Give it a message, as in
///   `#[error("reserving failed")]`, and keep its `#[from]`.
/// - A string, such as `error.to_string()`.
// `std::error::Error` is not implemented: it would collide with the conversion from all errors.
pub struct HandlerError {
    cause: Box<dyn StdError + Send + Sync>,
    permanent: bool,
    #[cfg(feature = "sqs-visibility")]
    retry_after: Option<Duration>,
}

impl HandlerError {
    /// Creates an error that a retry can't fix, as for a poison message. The crate logs it at
    /// `ERROR` instead of `WARN`.
    ///
    /// By default, SQS still redelivers the message until it reaches `maxReceiveCount`. With
    /// `SqsService::retries` (feature `sqs-visibility`), the crate sends the message to the
    /// dead-letter queue (DLQ) immediately.
    ///
    /// ```
    /// # use lambda_idempotency::HandlerError;
    /// let error = HandlerError::permanent("the amount is zero");
    /// assert!(error.is_permanent());
    /// ```
    pub fn permanent(cause: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self {
            permanent: true,
            ..Self::from(cause)
        }
    }

    /// Creates an error that makes SQS redeliver the message after `delay`. Use it if a service is
    /// unavailable or tells you how long to wait.
    ///
    /// The delay needs [`SqsService::retries`](crate::SqsService::retries). Without that setting,
    /// or from a source other than SQS, the message is retried as after any other error. Each
    /// delivery still counts toward `maxReceiveCount`. SQS hides a message for at most 12 hours
    /// after it was received, so a longer delay is shortened.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use lambda_idempotency::HandlerError;
    /// fn check(is_open: bool) -> Result<(), HandlerError> {
    ///     if is_open {
    ///         return Ok(());
    ///     }
    ///     Err(HandlerError::retry_after(Duration::from_secs(3600), "the bank is closed"))
    /// }
    /// # assert!(check(false).is_err());
    /// ```
    ///
    /// # Edge cases
    ///
    /// - The delay applies to this message only. Another message with the same key can run in the
    ///   meantime.
    /// - If the decoder of a stream returns this error, the stream record is retried instead of
    ///   parked.
    #[cfg(feature = "sqs-visibility")]
    pub fn retry_after(delay: Duration, cause: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self {
            permanent: false,
            retry_after: Some(delay),
            ..Self::from(cause)
        }
    }

    /// Returns whether the error was created by [`permanent`](Self::permanent), or from the
    /// permanent error of a `run` call.
    pub fn is_permanent(&self) -> bool {
        self.permanent
    }

    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn delay(&self) -> Option<Duration> {
        self.retry_after
    }

    pub(crate) fn into_cause(self) -> Box<dyn StdError + Send + Sync> {
        self.cause
    }
}

impl<E: Into<Box<dyn StdError + Send + Sync>>> From<E> for HandlerError {
    fn from(cause: E) -> Self {
        let cause = cause.into();
        let run_error = Error::find_in(cause.as_ref());
        Self {
            permanent: run_error.is_some_and(|error| error.kind() == ErrorKind::PermanentHandler),
            cause,
            #[cfg(feature = "sqs-visibility")]
            retry_after: None,
        }
    }
}

impl fmt::Display for HandlerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Chain(self.cause.as_ref()))
    }
}

impl fmt::Debug for HandlerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
