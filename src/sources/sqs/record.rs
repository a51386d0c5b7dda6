//! One SQS record, read field by field: a fault in one field does not hide the others (I6).

use crate::error::{Error, ErrorKind};
use crate::json::{self, Raw};
use crate::message::delivery::DeliveryFields;
use crate::message::{Attribute, Delivery};

/// One element of the SQS event's `Records`, as far as it could be parsed.
pub(crate) struct SqsRecord {
    /// Its position in the batch, from 0.
    pub(super) position: usize,
    /// The fields that could be read. The message id, the message group and the queue are kept even
    /// if the record is malformed, because they decide how it is reported and which messages wait
    /// for it.
    pub(crate) delivery: Delivery,
    /// Why the record is malformed, if it is. The message then fails with this error, and the
    /// handler does not run.
    pub(super) problem: Option<Box<Error>>,
    /// The record's `eventSource`, if that is not `aws:sqs`. It shows that the function may be
    /// connected to the wrong kind of source.
    pub(crate) foreign_source: Option<String>,
}

/// The fields of a record, each read only when it is needed.
#[derive(Default)]
struct Fields<'a> {
    message_id: Option<Raw<'a>>,
    receipt_handle: Option<Raw<'a>>,
    body: Option<Raw<'a>>,
    /// Whether the system attributes could be read, if there are any.
    are_attributes_read: Option<bool>,
    /// Whether the message attributes could be read, if there are any.
    are_message_attributes_read: Option<bool>,
    event_source: Option<Raw<'a>>,
    event_source_arn: Option<Raw<'a>>,
    /// Whether a field appears twice, so that its value is ambiguous.
    has_field_twice: bool,
    has_message_id_twice: bool,
}

impl<'a> Fields<'a> {
    /// Finds the record's fields, and copies its attributes into `delivery`. Returns `None` if the
    /// record is not a JSON object.
    fn find(&mut self, record: Raw<'a>, delivery: &mut DeliveryFields) -> Option<()> {
        for (name, value) in record.members()? {
            let field = match name.as_deref().unwrap_or_default() {
                "messageId" => {
                    self.has_message_id_twice |= self.message_id.is_some();
                    &mut self.message_id
                }
                "receiptHandle" => &mut self.receipt_handle,
                "body" => &mut self.body,
                "attributes" => {
                    self.has_field_twice |= self.are_attributes_read.is_some();
                    self.are_attributes_read = read_object(value, |name, value| {
                        // Some emulators and replays write numbers. Members of other kinds
                        // count as absent.
                        let attributes = &mut delivery.system_attributes;
                        match value.string().or_else(|| value.number().map(String::from)) {
                            Some(text) => attributes.insert(name.to_owned(), text),
                            None => attributes.remove(name),
                        };
                    });
                    continue;
                }
                "messageAttributes" => {
                    self.has_field_twice |= self.are_message_attributes_read.is_some();
                    self.are_message_attributes_read = read_object(value, |name, value| {
                        let attributes = &mut delivery.message_attributes;
                        attributes.insert(name.to_owned(), message_attribute(value));
                    });
                    continue;
                }
                "eventSource" | "EventSource" => &mut self.event_source,
                "eventSourceARN" => &mut self.event_source_arn,
                _ => continue,
            };
            self.has_field_twice |= field.is_some();
            *field = value.unless_null();
        }
        Some(())
    }
}

impl SqsRecord {
    /// Parses the record at this position of the batch. This never fails: the first defect is kept
    /// in `problem`, so that only this message fails later.
    pub(crate) fn read(position: usize, raw: Raw<'_>) -> Self {
        let mut problem = None;
        let mut wrong = |defect: &str| {
            problem.get_or_insert_with(|| Box::new(Error::new(ErrorKind::Decode, defect)));
        };
        let mut fields = Fields::default();
        let mut delivery = Delivery::default();
        if fields.find(raw, delivery.fields_mut()).is_none() {
            wrong("the record is not a JSON object");
        }
        if fields.has_field_twice {
            wrong("the record has a field twice, so its value is ambiguous");
        }
        delivery.fields_mut().receipt_handle = fields.receipt_handle.and_then(Raw::string);
        delivery.fields_mut().source_arn = fields.event_source_arn.and_then(Raw::string);
        // If `messageId` appears twice, neither value is used. The response might otherwise name
        // another message, and Lambda would delete this one unprocessed (I5).
        let message_id = if fields.has_message_id_twice {
            None
        } else {
            fields.message_id
        };
        delivery.fields_mut().message_id = message_id.and_then(Raw::id);
        if fields.are_attributes_read == Some(false) {
            wrong("`attributes` is not an object");
        }
        if fields.are_message_attributes_read == Some(false) {
            wrong("`messageAttributes` is not an object");
        }
        match fields.body.map(|body| body.string().ok_or(body)) {
            Some(Ok(body)) => delivery.fields_mut().body = body,
            Some(Err(body)) if body.get().starts_with('"') => {
                wrong("`body` is not valid Unicode: it has half of a surrogate pair");
            }
            Some(_) => wrong("`body` is not a string"),
            None => wrong("`body` is missing"),
        }
        delivery.fields_mut().carried_identity = delivery.read_identity();
        let source = fields.event_source.and_then(Raw::text);
        let foreign_source = source.filter(|name| name != "aws:sqs").map(String::from);
        Self {
            position,
            delivery,
            problem,
            foreign_source,
        }
    }
}

impl Delivery {
    /// Reads one SQS record from JSON, for a test.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Decode`](crate::ErrorKind::Decode) if the record would fail in a batch.
    ///
    /// ```
    /// use lambda_idempotency::Delivery;
    ///
    /// let delivery = Delivery::from_json(r#"{"messageId": "m-1", "body": "hello"}"#)?;
    /// assert_eq!(delivery.body(), "hello");
    /// # Ok::<(), lambda_idempotency::Error>(())
    /// ```
    pub fn from_json(record: &str) -> Result<Self, Error> {
        let raw: Raw<'_> = serde_json::from_str(record).map_err(|error| {
            let fault = json::describe(&error);
            Error::new(
                ErrorKind::Decode,
                format!("the record is not JSON: {fault}"),
            )
        })?;
        let record = SqsRecord::read(0, raw);
        match record.problem {
            Some(problem) => Err(*problem),
            None => Ok(record.delivery),
        }
    }
}

/// Calls `read` for each member of a value that should be an object. Returns `None` for `null`, and
/// `Some(false)` if the value is not an object or has a name that is not valid Unicode.
fn read_object(object: Raw<'_>, mut read: impl FnMut(&str, Raw<'_>)) -> Option<bool> {
    let Some(members) = object.unless_null()?.members() else {
        return Some(false);
    };
    for (name, value) in members {
        let Some(name) = name else {
            return Some(false);
        };
        read(&name, value);
    }
    Some(true)
}

/// Reads a message attribute. If its value is malformed, the attribute is marked as unreadable, so
/// that only code that asks for it is affected.
fn message_attribute(value: Raw<'_>) -> Attribute {
    // An event has camel case names. Some emulators send the names of the SQS API, or both.
    let names = [
        "dataType",
        "DataType",
        "stringValue",
        "StringValue",
        "binaryValue",
        "BinaryValue",
    ];
    let [kind, api_kind, text, api_text, binary, api_binary] =
        value.pick(names).unwrap_or_default();
    let data_type = kind.or(api_kind).and_then(Raw::text).unwrap_or_default();
    match (
        text.or(api_text).and_then(Raw::text),
        binary.or(api_binary).and_then(Raw::text),
    ) {
        (Some(text), None) => Attribute::text(data_type, text),
        (None, Some(base64)) => Attribute::binary(data_type, &base64),
        // Some emulators fill in both. The type decides.
        (Some(_), Some(base64)) if data_type.starts_with("Binary") => {
            Attribute::binary(data_type, &base64)
        }
        (Some(text), Some(_)) => Attribute::text(data_type, text),
        (None, None) => Attribute::unreadable(data_type),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_value_of_a_system_attribute_counts_even_if_it_is_absent() {
        let record = r#"{"body": "", "attributes": {"a": "1", "b": "2", "a": "", "b": null}}"#;
        let delivery = Delivery::from_json(record).unwrap();
        assert_eq!(delivery.system_attribute("a"), Some(""));
        assert_eq!(delivery.system_attribute("b"), None);
    }
}
