//! Records of a DynamoDB stream: changes of items.

mod fingerprint;
mod parked;

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use aws_sdk_dynamodb::types::AttributeValue;
use serde::de::DeserializeOwned;

use super::change::{Change, exact_image, image, no_image};
use super::decoder::Decoder;
use super::event::Names;
use super::members::Members;
use super::reader::{Batch, Reader, only, sequence_number, time};
use super::record::{Fault, StreamRecord};
use super::response::{ItemIdentifier, StreamPosition};
use super::service::StreamService;
use crate::error::{Error, ErrorKind};
use crate::idempotency::Idempotency;
use crate::json::{self, Raw};
use crate::message::source::sealed::Sealed;
use crate::message::{Handler, Message, Origin, Source, SourceKind};
use crate::sources::batch::Lane;

const NAMES: Names = Names {
    event: "a DynamoDB stream",
    sources: &["aws:dynamodb"],
    records: "Records",
};

const READER: Reader<DynamoDbRecord> = Reader {
    read: |event, _| read(event),
    split: only,
    share: DynamoDbRecord::clone,
    payload: |record| AttributeValue::S(record.payload()),
    payload_members: &["NewImage", "OldImage"],
    keys: DynamoDbRecord::parked_attributes,
    may_share_identity: |_| false,
    content: |_| None,
    position: DynamoDbRecord::sequence_number,
    is_deletion: |record| record.new.is_none(),
    table: DynamoDbRecord::table,
};

/// The `principalId` of a deletion that DynamoDB's TTL has made.
const EXPIRY: &str = "dynamodb.amazonaws.com";

impl Idempotency {
    /// Turns a handler of changes to a DynamoDB table into a service for `lambda_runtime::run`.
    ///
    /// Each change takes effect once, and changes to the same item run in order. The default key is
    /// the stream record's `eventID`. The stream needs the view type `NEW_AND_OLD_IMAGES`. For
    /// details, see `docs/streams.md`.
    ///
    /// The crate decodes items in the form in which `aws_sdk_dynamodb` and `serde_dynamo` write
    /// them. `docs/types.md` shows how to declare a field that preserves a decimal, a long number,
    /// a set or binary data. If your type cannot hold an attribute, the stream record fails with an
    /// error that names the attribute. To copy a whole item, take it from
    /// [`DynamoDbRecord::new_image`].
    ///
    /// This handler sums the orders that exist in the table. An order that
    /// [expires](DynamoDbRecord::is_expiry) arrives as `Change::Remove`, so it is subtracted from
    /// the total:
    ///
    /// ```no_run
    /// use lambda_idempotency::stream::{Change, Changed};
    /// use lambda_idempotency::{HandlerError, Idempotency, Transaction, Update};
    ///
    /// #[derive(serde::Deserialize)]
    /// struct Order { customer: String, amount: i64 }
    ///
    /// async fn total(message: Changed<Order>) -> Result<Transaction, HandlerError> {
    ///     let (customer, difference) = match message.body {
    ///         Change::Insert(new) => (new.customer, new.amount),
    ///         Change::Modify { old, new } if old.customer != new.customer => {
    ///             return Err(HandlerError::permanent("the order has moved to another customer"));
    ///         }
    ///         Change::Modify { old, new } => (new.customer, new.amount - old.amount),
    ///         Change::Remove(old) => (old.customer, -old.amount),
    ///     };
    ///     let total = Update::of("customers")
    ///         .key("id", customer)
    ///         .set("total = if_not_exists(total, :zero) + :difference")
    ///         .value(":zero", 0)
    ///         .value(":difference", difference);
    ///     Ok(Transaction::new().write(total))
    /// }
    /// # async fn start(idempotency: Idempotency) -> Result<(), lambda_runtime::Error> {
    /// lambda_runtime::run(idempotency.dynamodb_stream(total)).await
    /// # }
    /// ```
    ///
    /// # Edge cases
    ///
    /// - Prefer a plain struct. If an attribute has the wrong type, serde silently tries the next
    ///   variant of an `untagged` enum, and turns a flattened `Option` into `None`.
    /// - A handler that only reads can also take binary data as a `Vec<u8>`, and a number as a
    ///   `String`. Do not write those fields back, because they are stored as a list and a string.
    pub fn dynamodb_stream<T, H>(&self, handler: H) -> StreamService<Change<T>, DynamoDbRecord>
    where
        T: DeserializeOwned + Send + 'static,
        H: Handler<Change<T>, DynamoDbRecord>, // with a client: move |m| f(client.clone(), m)
    {
        let decoder = Decoder {
            body: Arc::new(|record: &DynamoDbRecord| record.decode_change(image)),
            with_fingerprint: Some(DynamoDbRecord::change_with_fingerprint),
        };
        StreamService::new(self, READER, decoder, handler)
    }
}

impl<B> StreamService<B, DynamoDbRecord> {
    /// Makes one attribute of the table's primary key the ordering key. By default, only changes to
    /// the same item run in order. If you pass the name of the partition key, changes to all items
    /// that share its value run in batch order, such as the events of one job.
    ///
    /// ```
    /// # use lambda_idempotency::stream::{DynamoDbRecord, StreamService};
    /// # fn wrap(service: StreamService<(), DynamoDbRecord>) {
    /// let service = service.order_by("job");
    /// # }
    /// ```
    ///
    /// DynamoDB does not guarantee that order, and the event source mapping's
    /// `ParallelizationFactor` must stay at 1: see `docs/streams.md#choose-the-order`.
    ///
    /// If `attribute` is not part of the primary key, each invocation fails with
    /// [`ErrorKind::Configuration`] before anything runs.
    #[must_use]
    pub fn order_by(mut self, attribute: impl Into<String>) -> Self {
        let attribute = attribute.into();
        self.find_lane = Some(Arc::new(move |record| record.lane_by(&attribute)));
        self
    }
}

/// The message that a handler of a DynamoDB stream takes. Its body is a [`Change`].
pub type Changed<T> = Message<Change<T>, DynamoDbRecord>;

/// One record of a DynamoDB stream, with its position in the stream and the time of the change.
///
/// `Debug` prints no part of the item.
#[derive(Clone, Default)]
pub struct DynamoDbRecord {
    event_id: Option<String>,
    event_name: Option<String>,
    stream_arn: Option<String>,
    sequence_number: Option<String>,
    changed_at: Option<SystemTime>,
    /// The item's primary key as canonical JSON, so that all changes of one item have the same text
    /// and run in order.
    keys: Option<String>,
    old: Option<Arc<str>>,
    new: Option<Arc<str>>,
    is_expiry: bool,
}

impl DynamoDbRecord {
    /// Returns the unique id that DynamoDB assigned to this stream record.
    pub fn event_id(&self) -> Option<&str> {
        self.event_id.as_deref()
    }

    /// Returns the name of the table.
    pub fn table(&self) -> Option<&str> {
        let (_, table) = self.stream_arn.as_deref()?.split_once(":table/")?;
        table.split('/').next().filter(|table| !table.is_empty())
    }

    /// Returns the sequence number of the record in its shard.
    pub fn sequence_number(&self) -> Option<&str> {
        self.sequence_number.as_deref()
    }

    /// Returns the approximate time of the change.
    pub fn changed_at(&self) -> Option<SystemTime> {
        self.changed_at
    }

    /// Returns whether DynamoDB deleted the item because its time to live (TTL) had expired.
    ///
    /// In a global table, this is [true only in the Region][ttl] where the item expired. The other
    /// Regions see an ordinary deletion. See `docs/streams.md#if-items-expire`.
    ///
    /// [ttl]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/time-to-live-ttl-streams.html
    pub fn is_expiry(&self) -> bool {
        self.is_expiry
    }

    /// Returns the item after the change, exactly as DynamoDB has stored it, or `None` if the item
    /// was removed.
    ///
    /// Use it to copy an item with all its types and digits. Your handler can then take a
    /// `Changed<serde::de::IgnoredAny>`, as in `docs/by-version.md#copy-a-table-from-its-stream`.
    /// If the event has an image that is not a valid item, the stream record fails before your
    /// handler runs.
    pub fn new_image(&self) -> Option<HashMap<String, AttributeValue>> {
        exact_image(self.new.as_deref()?)
    }

    /// Returns the item before the change, or `None` if the item is new. It is as exact as
    /// [`new_image`](Self::new_image).
    pub fn old_image(&self) -> Option<HashMap<String, AttributeValue>> {
        exact_image(self.old.as_deref()?)
    }

    /// Builds the change from what `decode` makes of each image and its name.
    fn decode_change<T>(
        &self,
        mut decode: impl FnMut(Option<&str>, &str) -> Result<T, Error>,
    ) -> Result<Change<T>, Error> {
        let old = self.old.as_deref();
        let new = self.new.as_deref();
        match self.event_name.as_deref() {
            Some("INSERT") => Ok(Change::Insert(decode(new, "NewImage")?)),
            Some("MODIFY") => Ok(Change::Modify {
                old: decode(old, "OldImage")?,
                new: decode(new, "NewImage")?,
            }),
            Some("REMOVE") => Ok(Change::Remove(decode(old, "OldImage")?)),
            _ => Err(Error::new(
                ErrorKind::Decode,
                "`eventName` is not `INSERT`, `MODIFY` or `REMOVE`",
            )),
        }
    }

    /// Returns the lane of the changes that have this value in a key attribute.
    fn lane_by(&self, attribute: &str) -> Result<Lane, Error> {
        let keys = self.keys.as_deref().map(serde_json::from_str);
        let Some(Ok::<BTreeMap<String, Raw<'_>>, _>(keys)) = keys else {
            return Ok(Lane::Unknown);
        };
        let Some(value) = keys.get(attribute) else {
            let names = Vec::from_iter(keys.keys());
            let text = format!(
                "`order_by({attribute:?})` names no attribute of the table's primary key, so \
                 nothing was run. Pass one of {names:?}"
            );
            return Err(Error::new(ErrorKind::Configuration, text));
        };
        Ok(Lane::Named(value.get().to_owned()))
    }

    /// Fails if the change lacks an image because the stream has the wrong view type. This is
    /// checked first, so that no other error parks the record: without the image, a parked
    /// modification would look like an insertion or a removal.
    fn check_images(&self) -> Result<(), Error> {
        match (self.event_name.as_deref(), &self.old, &self.new) {
            (Some("MODIFY" | "REMOVE"), None, _) => Err(no_image("OldImage")),
            (Some("MODIFY" | "INSERT"), _, None) => Err(no_image("NewImage")),
            _ => Ok(()),
        }
    }
}

impl Sealed for DynamoDbRecord {}

impl Source for DynamoDbRecord {
    fn origin(&self) -> Origin<'_> {
        Origin {
            kind: SourceKind::DynamoDbStream,
            id: self.event_id(),
            delivery_count: None,
            sent_at: self.changed_at,
        }
    }
}

impl fmt::Debug for DynamoDbRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DynamoDbRecord")
            .field("event_id", &self.event_id)
            .field("event_name", &self.event_name)
            .field("stream_arn", &self.stream_arn)
            .field("sequence_number", &self.sequence_number)
            .finish_non_exhaustive()
    }
}

fn read(event: Raw<'_>) -> Result<Batch<DynamoDbRecord>, Error> {
    Ok(Batch {
        records: NAMES.list(event)?.into_iter().map(read_record).collect(),
        key_risk: None,
    })
}

/// Parses one stream record. Its `eventID` is its default key, and the item's primary key decides
/// which records run in order. An error is kept in the result, so that it fails only this record.
fn read_record(raw: Raw<'_>) -> StreamRecord<DynamoDbRecord> {
    let mut fault = Fault::default();
    let record = read_fields(raw, &mut fault);
    let lane = fault.require(
        record.keys.clone(),
        "the record has no `Keys`, so its place in the order is unknown",
    );
    let event_id = record.event_id.clone().filter(|id| !id.trim().is_empty());
    let identity = fault.require(
        event_id,
        "the record has no `eventID`, which is its identity",
    );
    fault.keep(record.check_images());
    let item = record.sequence_number.clone();
    StreamRecord {
        parts: None,
        problem: fault.into_error(),
        identity,
        lane: lane.map_or(Lane::Unknown, Lane::Named),
        place: StreamPosition {
            partition: 0,
            item: item.map(ItemIdentifier::SequenceNumber),
        },
        source: record,
    }
}

/// Reads as many fields of a stream record as possible, and keeps the first error in `fault`.
fn read_fields(raw: Raw<'_>, fault: &mut Fault) -> DynamoDbRecord {
    let Some(record) = fault.require(Members::parse(raw), "the record is not a JSON object") else {
        return DynamoDbRecord::default();
    };
    let change = fault.keep(record.object("dynamodb"));
    let change = fault.require(change, "the record has no `dynamodb`");
    let by = record.object("userIdentity").ok().flatten();
    // `GetRecords` uses the second spelling, and an operator may replay a batch from its output.
    let mut names = ["principalId", "PrincipalId"].into_iter();
    let by = by.and_then(|by| names.find_map(|name| by.text(name).ok()?));
    let mut read = DynamoDbRecord {
        event_id: fault.keep(record.text("eventID")),
        event_name: fault.keep(record.text("eventName")),
        stream_arn: fault.keep(record.text("eventSourceARN")),
        is_expiry: by.is_some_and(|by| by == EXPIRY),
        ..DynamoDbRecord::default()
    };
    let Some(change) = change else {
        return read;
    };
    read.sequence_number = sequence_number(&change, "SequenceNumber", fault);
    // Only informative: a time that can't be read fails nothing.
    let changed_at = change.number("ApproximateCreationDateTime");
    read.changed_at = changed_at.ok().flatten().and_then(time);
    let keys = fault.keep(change.get("Keys"));
    read.keys = keys.and_then(|keys| json::canonical(keys.get()).ok());
    [read.old, read.new] =
        ["OldImage", "NewImage"].map(|name| Some(fault.keep(change.get(name))?.get().into()));
    read
}
