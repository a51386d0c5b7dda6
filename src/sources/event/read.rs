//! Splits the payload of an invocation into events.
//!
//! A payload is a single event, an object with `Records`, or a pipe's array. This module also makes
//! the checks that need the whole batch, such as whether different records share an id.

use std::collections::{HashMap, HashSet};

use serde::Deserialize;

use super::sender::{PipeSource, Sender};
use super::source::Header;
use super::{Event, EventJson};
use crate::error::{Error, ErrorKind};
use crate::json::{self, Raw};
use crate::message::Delivery;
use crate::protocol::hash::sha256;
use crate::sources::aws_events::{EVENT_BRIDGE_FIELDS, is_table_change};
use crate::store::TOKEN_ATTRIBUTE;
use crate::transaction::write::table_name;

/// How the function is invoked, as the user has said by calling `.pipe()` or not. This decides the
/// shape of the payload and of the response. Each event in the payload has its own [`Sender`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Invoker {
    /// A service or a program calls Lambda's `Invoke` with one event, or with a few in `Records`.
    Direct,
    /// EventBridge Pipes sends an array.
    Pipe,
}

/// The sources that Lambda polls. Their batches need the SQS or stream service, so this service
/// rejects them.
const POLLED: [&str; 3] = ["aws:sqs", "aws:kinesis", "aws:dynamodb"];

/// The fields that AWS puts into an SNS record. Any other field was added by someone else.
const SNS_RECORD_FIELDS: [&str; 4] = ["EventSource", "EventSubscriptionArn", "EventVersion", "Sns"];

impl Event {
    /// Parses a payload that contains one event. Use it to test a handler without a service.
    ///
    /// ```
    /// use lambda_idempotency::{Event, Message};
    ///
    /// let payload = r#"{"id": "e-1", "detail-type": "Paid", "source": "shop", "detail": {"amount": 7}}"#;
    /// let event = Event::from_json(payload)?;
    /// assert_eq!(event.body(), r#"{"amount": 7}"#);
    /// let message = Message::from_source(7, event);
    /// assert_eq!(message.origin().id, Some("e-1"));
    /// # Ok::<(), lambda_idempotency::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Event`](crate::ErrorKind::Event) or
    /// [`ErrorKind::Decode`](crate::ErrorKind::Decode) if the payload has several events, or if the
    /// service could not read it either.
    pub fn from_json(payload: &str) -> Result<Self, Error> {
        let payload: EventJson = serde_json::from_str(payload).map_err(|error| {
            let fault = json::describe(&error);
            Error::new(ErrorKind::Event, format!("the event is not JSON: {fault}"))
        })?;
        let mut events = events(&payload, Invoker::Direct)?;
        match (events.pop(), events.len()) {
            (Some(event), 0) => event,
            (_, others) => Err(Error::new(
                ErrorKind::Event,
                format!(
                    "the payload has {} events; give each a payload of its own",
                    others + 1
                ),
            )),
        }
    }
}

/// Splits an invocation's payload into events. Fails if the payload does not have the shape that
/// `invoker` sends. An event that cannot be read becomes an `Err` in the list, so that the others
/// still run.
pub(super) fn events(
    payload: &EventJson,
    invoker: Invoker,
) -> Result<Vec<Result<Event, Error>>, Error> {
    let json = payload.as_str();
    match (invoker, payload.raw().elements()) {
        (Invoker::Pipe, Some(records)) => {
            let mut events: Vec<Event> = records.into_iter().map(Event::piped).collect();
            mark_shared_ids(&mut events);
            Ok(events.into_iter().map(Ok).collect())
        }
        (Invoker::Pipe, None) => Err(rejection(
            "not an event of EventBridge Pipes, which is always an array; make the function the target of a \
             pipe, or remove `.pipe()` from the service",
        )),
        (Invoker::Direct, Some(_)) => Err(rejection(
            "the event is an array, as EventBridge Pipes and EventBridge's Custom Event Bus send it. \
             Call `.pipe()` on the service only for a pipe; for the bus, set the subscriber's \
             `MaxBatchSize` to 1, or put an SQS queue in between. Put an array of your own into an \
             object. More: docs/events.md#the-custom-event-bus",
        )),
        (Invoker::Direct, None) => match records(json)? {
            Some(records) => {
                let added = members_besides(payload.raw(), &["Records"]);
                let read = |record| {
                    let mut event = Event::record(record)?;
                    let own = (event.sender == Sender::Sns)
                        .then(|| members_besides(record, &SNS_RECORD_FIELDS));
                    let hashes = added.iter().cloned().chain(own.flatten());
                    event.added_members = hashes.reduce(|all, hash| all + &hash);
                    Ok(event)
                };
                Ok(records.into_iter().map(read).collect())
            }
            None => {
                let mut event = Event::alone(json);
                if event.sender == Sender::EventBridge {
                    event.added_members = members_besides(payload.raw(), &EVENT_BRIDGE_FIELDS);
                }
                Ok(vec![Ok(event)])
            }
        },
    }
}

/// Returns a hash of the fields of a JSON object whose names are not in `known`, or `None` if there
/// are no such fields. The hash tells apart AWS events to which someone has added different fields.
fn members_besides(object: Raw<'_>, known: &[&str]) -> Option<String> {
    let mut members = object.to_map(|value| value)?;
    members.retain(|name, _| !known.contains(&name.as_str()));
    if members.is_empty() {
        return None;
    }
    let added = serde_json::to_string(&members).ok()?;
    Some(sha256(json::canonical(&added).unwrap_or(added)))
}

/// Fails if the batch contains a change to one of this consumer's idempotency records. Processing
/// that change would write another record, and so cause an endless loop.
///
/// The table's stream as such is allowed, because a pipe can filter those changes out.
pub(super) fn reject_own_records(
    events: &[Result<Event, Error>],
    consumer: &str,
    table: Option<&str>,
) -> Result<(), Error> {
    let is_from_table =
        |event: &Event| Some(table_name(event.delivery.source_arn()?) == table_name(table?));
    let is_own = |event: &Event| {
        let [change] = serde_json::from_str::<Raw<'_>>(event.json())
            .ok()?
            .pick(["dynamodb"])?;
        let [keys, new, old] = change?.pick(["Keys", "NewImage", "OldImage"])?;
        let may_be_record = match new.or(old) {
            Some(image) => matches!(image.pick([TOKEN_ATTRIBUTE])?, [Some(_)]),
            None => is_from_table(event)?,
        };
        if !may_be_record {
            return None;
        }
        let mut texts = keys?
            .members()?
            .filter_map(|(_, key)| key.pick(["S"])?.into_iter().next()??.text());
        texts
            .find(|id| {
                id.strip_prefix(consumer)
                    .is_some_and(|key| key.starts_with('#'))
            })
            .map(drop)
    };
    let mut changes = events
        .iter()
        .flatten()
        .filter(|event| event.sender == Sender::Pipe(PipeSource::Stream));
    match changes.find_map(is_own) {
        None => Ok(()),
        Some(()) => Err(Error::new(
            ErrorKind::Configuration,
            "the pipe sends changes of this function's own idempotency records, which would cause \
             an endless loop, so nothing was run. Give the pipe a filter that leaves them out",
        )),
    }
}

/// Fails if a pipe reads a stream whose first record holds a change of a DynamoDB table. Call it
/// only if no key was chosen.
pub(super) fn reject_table_changes(events: &[Result<Event, Error>]) -> Result<(), Error> {
    if let Some(Ok(first)) = events.first()
        && first.sender == Sender::Pipe(PipeSource::Stream)
        && data_bytes(first).is_some_and(|data| is_table_change(&data))
    {
        return Err(Error::new(
            ErrorKind::Configuration,
            "the pipe's stream holds the changes of a DynamoDB table, so nothing was run: DynamoDB \
             can write a change twice, and with the default key, it would take effect twice. Name \
             each change with `key_by`, and leave its `eventID` out with `fingerprint_except`. If \
             the function is already deployed, first follow the row for such a pipe in \
             docs/upgrading.md. More: docs/events.md#eventbridge-pipes",
        ));
    }
    Ok(())
}

/// Returns the `data` of a pipe's record, which is in Base64 unless a transformer has parsed it.
fn data_bytes(event: &Event) -> Option<Vec<u8>> {
    let record = json::from_str::<Raw<'_>>(event.json()).ok()?;
    let data = record.member("data")?;
    match data.text() {
        Some(encoded) => json::decode_base64(&encoded),
        None => Some(data.get().into()),
    }
}

/// Flags the events of a pipe's batch that an enrichment has made of one message, and that still have
/// its id. With that id as the key, all but one of them would be dropped as duplicates.
fn mark_shared_ids(events: &mut [Event]) {
    for parts in sharing(events, Delivery::message_id) {
        let differ = differ(
            parts
                .iter()
                .map(|part| (part.content(), &part.delivery.fields.message_attributes)),
        );
        // Two lines of an order may be equal. If SQS itself delivers a message twice, each delivery
        // has its own receipt handle, and a stream never has one `eventID` twice.
        let mut handles = HashSet::new();
        let are_parts = differ
            || parts.iter().any(|part| match part.sender {
                Sender::Pipe(PipeSource::Queue) => !handles.insert(part.delivery.receipt_handle()),
                _ => part.named_source == Some(PipeSource::Stream) && !part.has_ambiguous_id,
            });
        parts
            .into_iter()
            .for_each(|part| part.shares_id = are_parts);
    }
    // An enrichment may give each part of a message a new id. The parts then still share the
    // original message id in the attribute that a redrive or the outbox has added.
    for parts in sharing(events, |delivery| {
        delivery.fields.carried_identity.as_deref()
    }) {
        // Parts of one message share its receipt handle. Records with different handles may be
        // copies of one message, even if an enrichment has changed them.
        let handles = parts.iter().map(|part| part.delivery.receipt_handle());
        let are_parts = handles.clone().all(|handle| handle.is_some()) && !differ(handles);
        let are_different = differ(parts.iter().map(|part| part.payload()));
        for part in parts {
            part.shares_id |= are_parts;
            part.has_ambiguous_id |= are_different;
        }
    }
}

/// Returns each set of two or more events that have the same source ARN and the same `id`.
fn sharing(
    events: &mut [Event],
    id: fn(&Delivery) -> Option<&str>,
) -> impl Iterator<Item = Vec<&mut Event>> {
    let mut by_id: HashMap<_, Vec<&mut Event>> = HashMap::new();
    for event in events {
        if let Some(id) = id(&event.delivery).map(str::to_owned) {
            let source = event.delivery.source_arn().map(str::to_owned);
            by_id.entry((source, id)).or_default().push(event);
        }
    }
    by_id.into_values().filter(|parts| parts.len() > 1)
}

fn differ(mut values: impl Iterator<Item = impl PartialEq>) -> bool {
    let first = values.next();
    values.any(|value| Some(value) != first)
}

/// Returns the entries of the payload's `Records`, or `None` if no entry names its `eventSource`,
/// so that the list is the user's own data. Fails for a batch from SQS, Kinesis or DynamoDB, which
/// needs another service of this crate.
fn records(payload: &str) -> Result<Option<Vec<Raw<'_>>>, Error> {
    #[derive(Deserialize)]
    struct Payload<'a> {
        #[serde(borrow, rename = "Records")]
        records: Option<Raw<'a>>,
    }
    if !payload.trim_start().starts_with('{') {
        return Ok(None);
    }
    let payload: Payload<'_> = json::from_str(payload).map_err(|error| {
        let fault = json::describe(&error);
        rejection(format!(
            "the event can't be read: {fault}; fix what sends it"
        ))
    })?;
    let Some(records) = payload.records.and_then(Raw::elements) else {
        return Ok(None);
    };
    let sources = records
        .iter()
        .filter_map(|record| Header::read(*record)?.source);
    let mut sources = sources.peekable();
    if sources.peek().is_none() {
        return Ok(None);
    }
    match sources.find(|source| POLLED.contains(&source.as_str())) {
        Some(source) => Err(rejection(format!(
            "the event is a batch from {source:?}, and this service takes events that come one at a time; \
             wrap the handler with the method for that source, such as `Idempotency::sqs`"
        ))),
        None => Ok(Some(records)),
    }
}

fn rejection(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::Event, text)
}
