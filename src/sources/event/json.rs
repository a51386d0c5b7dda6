//! `EventJson`, the unparsed JSON of an event or of the function's response.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorKind};
use crate::json::{Raw, RawBuf};

/// The JSON text of an event, or of the function's response.
///
/// [`EventService`](super::EventService) receives the event in this form from `lambda_runtime`, and
/// returns its response in this form. In a test, create it from a string:
///
/// ```
/// use lambda_idempotency::EventJson;
///
/// let event: EventJson = serde_json::from_str(r#"{"order_id": "o-1"}"#)?;
/// assert_eq!(event.as_str(), r#"{"order_id": "o-1"}"#);
/// # Ok::<(), serde_json::Error>(())
/// ```
///
/// `Debug` prints only the number of bytes.
#[derive(Clone, Deserialize, Serialize)]
#[serde(transparent)]
pub struct EventJson(RawBuf);

impl EventJson {
    /// Returns the JSON text.
    pub fn as_str(&self) -> &str {
        self.raw().get()
    }

    pub(super) fn raw(&self) -> Raw<'_> {
        self.0.as_raw()
    }

    /// Serializes a response. A failure is returned as an error, because the response `null` would
    /// tell a pipe that all records are done.
    pub(super) fn write(value: &impl Serialize) -> Result<Self, Error> {
        RawBuf::from_value(value).map(Self).map_err(|error| {
            Error::new(ErrorKind::Event, "the response can't be written as JSON").with_source(error)
        })
    }

    /// Returns the handler's result as the response, or `null` if there is no result.
    pub(super) fn result(json: Option<String>) -> Self {
        let result = json.and_then(|json| serde_json::from_str(&json).ok());
        Self(result.unwrap_or_else(RawBuf::null))
    }
}

impl fmt::Debug for EventJson {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventJson")
            .field("bytes", &self.as_str().len())
            .finish()
    }
}
