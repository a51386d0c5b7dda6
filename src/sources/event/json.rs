//! `EventJson`, the unparsed JSON of an event or of the function's response.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use crate::error::{Error, ErrorKind};
use crate::json::Raw;

/// The JSON text of an event, or of the function's response.
///
/// [`EventService`](super::EventService) gets the event in this form from `lambda_runtime`, and
/// returns its response in this form. In a test, create it from text:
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
pub struct EventJson(Box<RawValue>);

impl EventJson {
    /// Returns the text.
    pub fn as_str(&self) -> &str {
        self.0.get()
    }

    pub(super) fn raw(&self) -> Raw<'_> {
        Raw::from(&*self.0)
    }

    /// Serializes a response. A failure is returned as an error, because the response `null` would
    /// tell a pipe that all records are done.
    pub(super) fn write(value: &impl Serialize) -> Result<Self, Error> {
        to_raw_value(value).map(Self).map_err(|error| {
            Error::new(ErrorKind::Event, "the response can't be written as JSON").with_source(error)
        })
    }

    /// Returns the handler's result as the response, or `null` if there is no result.
    pub(super) fn result(json: Option<String>) -> Self {
        let result = json.and_then(|json| RawValue::from_string(json).ok());
        Self(result.unwrap_or_else(|| RawValue::NULL.to_owned()))
    }
}

impl fmt::Debug for EventJson {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventJson")
            .field("bytes", &self.as_str().len())
            .finish()
    }
}
