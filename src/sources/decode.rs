//! Decodes bodies, and words the errors of decoders.
//!
//! The errors of `serde_json` quote the value that does not fit, which may be a secret. The
//! functions here replace that text by a description without the value.

use std::error::Error as StdError;
use std::iter::successors;

use serde::de::DeserializeOwned;

use crate::error::{Chain, Error, ErrorKind};
use crate::json;
use crate::message::HandlerError;

const NOT_THE_JSON: &str = "the body is not the JSON that the handler takes";

/// A decoded body, and the values in its text that the type has skipped. The default fingerprint
/// leaves those out. A user's decoder reports none.
#[cfg(feature = "lambda")]
pub(crate) type Decoded<'a, B> = (B, Vec<&'a str>);

#[cfg(any(feature = "http", feature = "kafka", feature = "kinesis"))]
pub(crate) fn decode_json<B: DeserializeOwned>(body: &[u8]) -> Result<B, Error> {
    let text = json_text(body)?;
    json::from_str(text).map_err(|error| misfit::<B>(text, &error))
}

/// Decodes a body of JSON, and notes the values that `B` has skipped.
#[cfg(any(feature = "kafka", feature = "kinesis"))]
pub(crate) fn decode_json_with_skipped<B: DeserializeOwned>(
    body: &[u8],
) -> Result<Decoded<'_, B>, Error> {
    let text = json_text(body)?;
    json::from_str_with_skipped(text).map_err(|error| misfit::<B>(text, &error))
}

/// Returns a body that has to be JSON as text.
#[cfg(any(feature = "http", feature = "kafka", feature = "kinesis"))]
fn json_text(body: &[u8]) -> Result<&str, Error> {
    std::str::from_utf8(body)
        .map_err(|_| Error::new(ErrorKind::Decode, "the body is not JSON: it is not UTF-8"))
}

/// Converts the error of a user's decoder into an error of the kind `Decode`.
pub(crate) fn decode_error(error: HandlerError) -> Error {
    #[cfg(feature = "sqs-visibility")]
    if let delay @ Some(_) = error.delay() {
        return without_values(error.into_cause()).with_retry_after(delay);
    }
    without_values(error.into_cause())
}

fn without_values(cause: Box<dyn StdError + Send + Sync>) -> Error {
    match cause.downcast_ref::<serde_json::Error>() {
        // The error's own text would repeat the wrong value.
        Some(error) => json_error(error),
        None => {
            Error::new(ErrorKind::Decode, "the body can't be decoded").with_source(described(cause))
        }
    }
}

/// If `cause` wraps an error of `serde_json`, replaces that error's text by a description without
/// values. A custom `Deserialize` may have quoted the body in it.
fn described(cause: Box<dyn StdError + Send + Sync>) -> Box<dyn StdError + Send + Sync> {
    let outermost: &(dyn StdError + 'static) = &*cause;
    let mut sources = successors(Some(outermost), |&error| wrapped_in(error));
    let wrapped = sources.find_map(|error| error.downcast_ref::<serde_json::Error>());
    let Some(wrapped) = wrapped.filter(|error| error.is_data()) else {
        return cause;
    };
    let text = Chain(&*cause).to_string();
    text.replace(&wrapped.to_string(), &json::describe(wrapped))
        .into()
}

fn wrapped_in<'e>(error: &'e (dyn StdError + 'static)) -> Option<&'e (dyn StdError + 'static)> {
    match error.downcast_ref::<std::io::Error>() {
        // `io::Error::source` would skip the wrapped error itself.
        Some(error) => Some(error.get_ref()?),
        None => error.source(),
    }
}

fn json_error(error: &serde_json::Error) -> Error {
    let text = format!("{NOT_THE_JSON}: {}", json::describe(error));
    Error::new(ErrorKind::Decode, text)
}

/// Returns the error for a body that could not be decoded as `B`. Its text names the JSON field
/// that does not fit, but not its value, which may be a secret.
pub(crate) fn misfit<B: DeserializeOwned>(body: &str, error: &serde_json::Error) -> Error {
    let fault = json::describe_misfit::<B>(body, error);
    Error::new(ErrorKind::Decode, format!("{NOT_THE_JSON}: {fault}"))
}

#[cfg(test)]
mod tests {
    use serde::de::Error as _;

    use super::*;

    #[test]
    fn an_io_error_does_not_hide_the_value_that_serde_quotes() {
        let quoting = serde_json::Error::custom("DE8937 is no IBAN");
        let error = decode_error(std::io::Error::from(quoting).into());
        assert!(!error.to_string().contains("DE8937"), "{error}");
    }
}
