//! The error that a handler returns.

use std::error::Error as StdError;
use std::fmt;
#[cfg(feature = "sqs-visibility")]
use std::time::Duration;

use crate::error::Chain;

/// The error of a handler that could not do its work. The message fails and comes back.
///
/// `?` turns every error into one, and text too. `Display` writes the whole chain of causes.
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
// `std::error::Error` is not implemented: it would collide with the conversion from all errors.
pub struct HandlerError {
    cause: Box<dyn StdError + Send + Sync>,
    permanent: bool,
    #[cfg(feature = "sqs-visibility")]
    retry_after: Option<Duration>,
}

impl HandlerError {
    /// Creates an error that another attempt can't fix.
    ///
    /// The message still fails, and reaches the dead-letter queue by the queue's own count. Only the report and
    /// the log level differ. With `SqsService::retries`, of the feature `sqs-visibility`, it goes there at
    /// once.
    ///
    /// It is logged as `ERROR` instead of `WARN`.
    pub fn permanent(cause: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self {
            permanent: true,
            ..Self::from(cause)
        }
    }

    /// Creates an error after which the message comes back when `delay` has passed, and not before: for a
    /// service that is closed, or that says how long to wait.
    ///
    /// It needs [`SqsService::retries`](crate::SqsService::retries). Without them, and from another source than
    /// SQS, the message comes back like any other. SQS allows 12 hours from the receive; a longer delay is cut
    /// to that. Each delivery counts as a receive. In a FIFO queue, the rest of the message's group waits, too.
    /// Other messages with its key still run.
    ///
    /// From the decoder of a stream, it keeps the record from being parked.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use lambda_idempotency::HandlerError;
    /// fn check(is_open: bool) -> Result<(), HandlerError> {
    ///     match is_open {
    ///         true => Ok(()),
    ///         false => Err(HandlerError::retry_after(Duration::from_secs(3600), "the bank is closed")),
    ///     }
    /// }
    /// # assert!(check(false).is_err());
    /// ```
    #[cfg(feature = "sqs-visibility")]
    pub fn retry_after(delay: Duration, cause: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self {
            retry_after: Some(delay),
            ..Self::from(cause)
        }
    }

    /// Returns whether it was created by [`permanent`](Self::permanent).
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
        Self {
            cause: cause.into(),
            permanent: false,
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
