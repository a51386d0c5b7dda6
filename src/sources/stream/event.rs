//! `StreamEvent`, and the checks of its shape that Kinesis, DynamoDB and Kafka share. An event of
//! the wrong shape fails the whole invocation, with an error that says what to change.

use std::fmt;

use serde::Deserialize;

use super::members::Members;
use crate::error::{Error, ErrorKind};
use crate::json::{Raw, RawBuf};

/// The JSON of a stream's batch, before the crate has parsed it.
///
/// [`StreamService`](super::StreamService) receives it from `lambda_runtime`. In a test, create it
/// from JSON:
///
/// ```
/// use lambda_idempotency::stream::StreamEvent;
///
/// let event: StreamEvent = serde_json::from_str(r#"{"Records": []}"#)?;
/// # Ok::<(), serde_json::Error>(())
/// ```
///
/// `Debug` prints only its size.
#[derive(Clone, Deserialize)]
#[serde(transparent)]
pub struct StreamEvent {
    json: RawBuf,
}

impl StreamEvent {
    pub(super) fn json(&self) -> Raw<'_> {
        self.json.as_raw()
    }
}

impl fmt::Debug for StreamEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamEvent")
            .field("bytes", &self.json().get().len())
            .finish()
    }
}

/// The names that identify one kind of stream. They are used to check an event's shape, and in the
/// error if that shape is wrong.
pub(super) struct Names {
    /// The name in errors, with its article: "a Kafka".
    pub(super) event: &'static str,
    /// The values of `eventSource`.
    pub(super) sources: &'static [&'static str],
    /// The member that holds the records.
    pub(super) records: &'static str,
}

impl Names {
    /// Returns the top-level fields of an event. Fails if the event is not a JSON object, or
    /// belongs to a tumbling window.
    pub(super) fn members<'a>(&self, event: Raw<'a>) -> Result<Members<'a>, Error> {
        let Some(members) = Members::parse(event) else {
            return Err(if event.get().starts_with('[') {
                self.reject("it is an array, as EventBridge Pipes sends it")
            } else {
                self.reject("it is not a JSON object")
            });
        };
        // Only the event of a tumbling window has these fields.
        for name in ["window", "isFinalInvokeForWindow"] {
            if !matches!(members.get(name), Ok(None)) {
                return Err(Error::new(
                    ErrorKind::Event,
                    "the event belongs to a tumbling window, whose state this service can't return; set \
                     `TumblingWindowInSeconds` of the event source mapping to 0",
                ));
            }
        }
        Ok(members)
    }

    /// Returns the member of the event that holds the records.
    pub(super) fn records<'a>(&self, event: &Members<'a>) -> Result<Raw<'a>, Error> {
        let name = self.records;
        match event.get(name) {
            Ok(Some(records)) => Ok(records),
            Ok(None) => Err(self.reject(&format!("it has no `{name}`"))),
            Err(_) => Err(self.reject(&format!("it has `{name}` twice"))),
        }
    }

    /// Returns the records of an event in which they form one array, as with Kinesis and DynamoDB.
    pub(super) fn list<'a>(&self, event: Raw<'a>) -> Result<Vec<Raw<'a>>, Error> {
        let records = self.records(&self.members(event)?)?;
        let records = records
            .elements()
            .ok_or_else(|| self.reject(&format!("its `{}` is not an array", self.records)))?;
        if let Some(first) = records.first().and_then(|first| Members::parse(*first)) {
            self.check_source(&first)?;
        }
        Ok(records)
    }

    /// Fails if the `eventSource` of an event or record names another source. The function is then
    /// connected to the wrong kind of source.
    pub(super) fn check_source(&self, named_by: &Members<'_>) -> Result<(), Error> {
        let names = ["eventSource", "EventSource"].into_iter();
        let source = names
            .filter_map(|name| named_by.get(name).ok().flatten())
            .find_map(Raw::string);
        match source {
            Some(source) if !self.sources.contains(&source.as_str()) => {
                Err(self.reject(&format!("its records come from {source:?}")))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn reject(&self, defect: &str) -> Error {
        Error::new(
            ErrorKind::Event,
            format!(
                "not {} event: {defect}. Invoke the function through an event source mapping of that kind, or \
                 with an event of that shape",
                self.event
            ),
        )
    }
}
