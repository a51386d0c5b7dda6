//! The parts that each source adds to a batch.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::engine::{Success, WorkError};
use crate::error::Error;
use crate::message::{Attempt, Source, SourceKind};
use crate::protocol::record::Fingerprint;
use crate::protocol::record_id::RecordKey;
use crate::report::Report;
use crate::transaction::Prepared;
use crate::transaction::item_id::KeyAttributes;

/// A kind of record: how it becomes a message, and how the handler is called for it.
pub(crate) trait Adapter: Send + Sync {
    type Record: RecordMetadata + Send;
    type Body: Send;
    type Source: Source;

    /// Whether this source can park messages. For any other, a parked record is an error and not a duplicate.
    const MAY_HAVE_PARKED: bool = false;

    /// Prepares a message as far as no store is needed.
    fn prepare(&self, record: Self::Record) -> ReadyOrSkipped<Self::Body, Self::Source>;

    /// Returns the payload that the results of steps belong to (invariant S3). Returns nothing if it may
    /// change between the deliveries of one message.
    fn payload<'a>(&self, source: &'a Self::Source) -> Option<Cow<'a, str>>;

    /// Returns whether keys are made of what the producer put into the message.
    fn key_may_be_user_data(&self, source: &Self::Source) -> bool;

    /// Returns the id that all deliveries of a message share.
    fn stable_id(source: &Self::Source) -> Option<&str> {
        source.origin().id
    }

    /// Calls the handler, and returns what to commit.
    fn work<'a>(
        &'a self,
        message: (Self::Body, Self::Source, Attempt),
        keys: &'a KeyAttributes,
    ) -> impl Future<Output = Result<Prepared, WorkError>> + Send;
}

/// A record's metadata for logs and reports, which needs no decoding.
pub(crate) trait RecordMetadata {
    fn report_fields(&self) -> ReportFields;
    fn sent_at(&self) -> Option<SystemTime>;
    fn trace_header(&self) -> Option<&str>;

    /// Returns whether a read before the batch has found the message done.
    fn is_done(&self) -> bool {
        false
    }
}

/// The fields of a report that come from the record.
#[derive(Clone)]
pub(crate) struct ReportFields {
    pub(crate) source: SourceKind,
    /// Its position in the batch, from 0.
    pub(crate) position: usize,
    pub(crate) message_id: Option<String>,
    pub(crate) receive_count: Option<u32>,
    /// The requests that were sent for it before it started.
    pub(crate) requests: u32,
    /// The time since it was sent. Known only where someone observes.
    pub(crate) age: Option<Duration>,
}

/// The message of a record; `None` means to skip it.
pub(crate) type ReadyOrSkipped<B, S> = Result<Option<ReadyMessage<B, S>>, Error>;

/// A message that is ready to be claimed.
pub(crate) struct ReadyMessage<B, S> {
    pub(crate) body: B,
    pub(crate) source: S,
    /// Absent for a message that runs without protection.
    pub(crate) key: Option<RecordKey>,
    pub(crate) fingerprint: Option<Fingerprint>,
    /// It was received before, so that it may have been done. Only a hint.
    pub(crate) may_be_done: bool,
    /// The end of a message that a read ahead has found done, in a stream or a pipe. Boxed, because few are.
    pub(crate) done: Option<Box<Success>>,
    /// Only streams park messages.
    pub(crate) parking: Option<Arc<dyn Parking>>,
}

/// The place for a message that can never be done.
pub(crate) trait Parking: Send + Sync {
    /// Returns the message's identity and the work that parks it under that, if another payload holds its key.
    fn on_key_conflict(&self, end: &Result<Success, Error>) -> Option<(RecordKey, Prepared)>;

    /// Adds to the report of a committed message that its work was to park it.
    fn update_report(&self, report: &mut Report);
}
