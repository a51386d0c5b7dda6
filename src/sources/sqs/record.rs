//! One SQS record, read field by field: a fault in one field does not hide the others (I6).

use crate::error::{Error, ErrorKind};
use crate::json::{self, Members, Raw};
use crate::message::metadata::Metadata;
use crate::message::{Attribute, Delivery};

/// One record, as far as it could be read.
pub(crate) struct SqsRecord {
    /// Its position in the batch, from 0.
    pub(super) position: usize,
    /// Everything that could be read. The id, the group and the queue count even if the rest can't be
    /// read: they decide how the record is reported and what it holds up.
    pub(crate) delivery: Delivery,
    /// The reason why the message can't run.
    pub(super) problem: Option<Box<Error>>,
    /// The name of another source, if the record names one.
    pub(crate) foreign_source: Option<String>,
}

/// The fields of a record, each read only when it is needed.
#[derive(Default)]
struct Fields<'a> {
    message_id: Option<Raw<'a>>,
    receipt_handle: Option<Raw<'a>>,
    /// Its text, or the value that has none.
    body: Option<Result<String, Raw<'a>>>,
    /// Whether the system attributes could be read, if there are any.
    are_attributes_read: Option<bool>,
    message_attributes: Option<Raw<'a>>,
    event_source: Option<Raw<'a>>,
    event_source_arn: Option<Raw<'a>>,
    /// A field appears twice, so that its value is ambiguous.
    has_one_twice: bool,
    /// The message id appears twice.
    has_id_twice: bool,
}

impl<'a> Fields<'a> {
    /// Finds the fields, and reads the system attributes on the way. Returns `None` if the record is no object.
    fn find(&mut self, record: Raw<'a>, metadata: &mut Metadata) -> Option<()> {
        let mut members = record.members()?;
        while let Some(name) = members.name() {
            let field = match name.as_deref().unwrap_or_default() {
                "messageId" => {
                    self.has_id_twice |= self.message_id.is_some();
                    &mut self.message_id
                }
                "receiptHandle" => &mut self.receipt_handle,
                "body" => {
                    self.has_one_twice |= self.body.is_some();
                    self.body = match members.string()? {
                        Err(other) => other.unless_null().map(Err),
                        text => Some(text),
                    };
                    continue;
                }
                "attributes" => {
                    self.has_one_twice |= self.are_attributes_read.is_some();
                    self.are_attributes_read = members
                        .object(|all| read_system_attributes(all, metadata))
                        .or_else(|| members.value()?.unless_null().map(|_| false));
                    continue;
                }
                "messageAttributes" => &mut self.message_attributes,
                "eventSource" | "EventSource" => &mut self.event_source,
                "eventSourceARN" => &mut self.event_source_arn,
                _ => {
                    members.value()?;
                    continue;
                }
            };
            self.has_one_twice |= field.is_some();
            *field = members.value()?.unless_null();
        }
        Some(())
    }
}

impl SqsRecord {
    pub(crate) fn read(position: usize, raw: Raw<'_>) -> Self {
        let mut problem = None;
        let mut wrong = |what: &str| {
            problem.get_or_insert_with(|| Box::new(Error::new(ErrorKind::Decode, what)));
        };
        let (mut fields, mut delivery) = (Fields::default(), Delivery::default());
        let metadata = &mut delivery.fields.metadata;
        if fields.find(raw, metadata).is_none() {
            wrong("the record is not a JSON object");
        }
        if fields.has_one_twice {
            wrong("the record has a field twice, so its value is ambiguous");
        }
        metadata.set_receipt_handle(fields.receipt_handle.and_then(Raw::text).as_deref());
        metadata.set_source_arn(fields.event_source_arn.and_then(Raw::text).as_deref());
        // One of two ids may be another message's. If it were reported, Lambda would delete this one undone (I5).
        let message_id = fields.message_id.filter(|_| !fields.has_id_twice);
        delivery.fields.message_id = message_id.and_then(Raw::id);
        if fields.are_attributes_read == Some(false) {
            wrong("`attributes` is not an object");
        }
        if let Some(attributes) = fields.message_attributes {
            match attributes.to_map(message_attribute) {
                Some(attributes) => delivery.fields.message_attributes = attributes,
                None => wrong("`messageAttributes` is not an object"),
            }
        }
        match fields.body {
            Some(Ok(body)) => delivery.fields.body = body,
            Some(Err(body)) if body.get().starts_with('"') => {
                wrong("`body` is not valid Unicode: it has half of a surrogate pair");
            }
            Some(_) => wrong("`body` is not a string"),
            None => wrong("`body` is missing"),
        }
        delivery.fields.carried_identity = delivery.read_identity();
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
    /// [`ErrorKind::Decode`](crate::ErrorKind::Decode), where the record would fail in a batch.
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

/// Reads the members with text, or with numbers as text, which some emulators and replays write.
/// Members of other kinds count as absent. Returns `false` at a name that is not valid Unicode.
fn read_system_attributes(members: &mut Members<'_>, metadata: &mut Metadata) -> bool {
    for (name, value) in members {
        let Some(name) = name else { return false };
        metadata.set_attribute(&name, value.text().as_deref().or(value.number()));
    }
    true
}

/// Reads an attribute. One whose value can't be read is kept as such: it matters only to those who
/// ask for it.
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
