//! The interface between a source and the `Processor`.
//!
//! A source implements `Adapter` to turn one of its records into a `ReadyMessage` and to call the
//! handler. `RecordMetadata` supplies what a report needs even if the record cannot be decoded.

use std::borrow::Cow;
use std::future::ready;
use std::time::{Duration, SystemTime};

use crate::engine::{AttemptReport, Deadlines, Protection, Success, WorkError};
use crate::error::Error;
use crate::idempotency::{Shared, fail_if_parked};
use crate::message::{Attempt, Source, SourceKind};
use crate::protocol::fingerprint::Fingerprint;
use crate::protocol::record_id::RecordKey;
use crate::protocol::verdict::Redelivery;
use crate::report::{Reason, Report};
use crate::trace::TraceContext;
use crate::transaction::Prepared;
use crate::transaction::item_id::KeyAttributes;

/// Turns the records of one source into messages with keys, and calls the handler for them.
pub(crate) trait Adapter: Send + Sync {
    type Record: RecordMetadata + Send;
    type Body: Send;
    type Source: Source;
    /// What a message keeps while its handler runs, for another attempt and for `conclude`.
    type Kept: Send + Sync;

    /// Returns how the record's sender redelivers it, which decides what follows an obstacle.
    fn redelivery(&self, record: &Self::Record) -> Redelivery;

    /// Decodes a record and finds its key and fingerprint, without a request to DynamoDB.
    fn prepare(&self, record: Self::Record) -> ReadyOrSkipped<Self::Body, Self::Source>;

    /// Returns the payload that is hashed so that saved step results are reused only for the same
    /// payload (invariant S13). Returns `None` if the payload may change between the deliveries of
    /// one message.
    fn payload<'a>(&self, source: &'a Self::Source) -> Option<Cow<'a, str>>;

    /// Returns whether the key may contain the producer's data. Such a key is not logged by
    /// default.
    fn key_may_be_user_data(&self, source: &Self::Source) -> bool;

    /// Returns the id that all deliveries of a message share.
    fn stable_id(source: &Self::Source) -> Option<&str> {
        source.origin().id
    }

    /// Returns the trace context that the message's sender has attached to it.
    fn sender_trace(&self, _: &Self::Record) -> TraceContext {
        TraceContext::default()
    }

    /// Returns what the message keeps. Every message does that, so it must not copy the payload.
    fn keep(&self, body: &Self::Body, source: &Self::Source) -> Self::Kept;

    /// Returns the message for another attempt. The body is decoded again, because the last attempt
    /// has consumed it.
    fn restore(&self, kept: &Self::Kept, again: Again)
    -> Result<(Self::Body, Self::Source), Error>;

    /// Calls the handler, and returns what to commit.
    fn call_handler<'a>(
        &'a self,
        message: (Self::Body, Self::Source, Attempt),
        keys: &'a KeyAttributes,
    ) -> impl Future<Output = Result<Prepared, WorkError>> + Send;

    /// Returns whether the time of this successful attempt shows how long other messages will take.
    fn is_typical(_: &Success) -> bool {
        true
    }

    /// Returns the report of a message whose attempts have ended. Streams and events override this,
    /// because they may still have to park or skip the message.
    fn conclude(
        &self,
        ended: AttemptReport,
        _: &Self::Kept,
        circumstances: Circumstances<'_>,
    ) -> impl Future<Output = Report> + Send {
        ready(circumstances.report(ended))
    }
}

/// Why a message gets another attempt within its invocation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Again {
    AfterLostRace,
    #[cfg(any(feature = "event", feature = "streams"))]
    AfterWait,
}

/// What a source needs to report on a message, or to make an attempt of its own for it.
#[derive(Clone, Copy)]
pub(crate) struct Circumstances<'a> {
    pub(crate) shared: &'a Shared,
    /// What has protected the message's own attempt.
    pub(crate) protection: &'a Protection,
    pub(super) why_unprotected: Option<Reason>,
    pub(crate) redelivery: Redelivery,
    #[cfg_attr(not(any(feature = "event", feature = "streams")), allow(dead_code))]
    pub(crate) deadlines: Deadlines,
    /// When the message has started.
    pub(super) started: SystemTime,
}

impl Circumstances<'_> {
    pub(crate) fn report(self, ended: AttemptReport) -> Report {
        let mut report =
            (self.shared).report(ended, self.protection, self.why_unprotected, self.started);
        fail_if_parked(&mut report, self.redelivery);
        report
    }
}

/// A record's metadata for logs and reports, which needs no decoding.
pub(crate) trait RecordMetadata {
    fn report_fields(&self) -> ReportFields;
    fn sent_at(&self) -> Option<SystemTime>;
    fn trace_header(&self) -> Option<&str>;

    /// Returns the name of the SQS queue that has delivered the message.
    fn queue_name(&self) -> Option<&str> {
        None
    }

    /// Returns whether the message is known to be completed from the prefetch, which reads the
    /// idempotency records of a batch before its messages start.
    fn is_known_duplicate(&self) -> bool {
        false
    }
}

/// The fields of a message's `Report` that are known before the message is decoded.
#[derive(Clone)]
pub(crate) struct ReportFields {
    pub(crate) source: SourceKind,
    /// The message's position in the batch, from 0.
    pub(crate) position: usize,
    pub(crate) message_id: Option<String>,
    pub(crate) receive_count: Option<u32>,
    /// The number of DynamoDB requests that were sent for the message before it started.
    pub(crate) requests: u32,
    /// The time since the producer sent the message. It is computed only if there is an observer.
    pub(crate) age: Option<Duration>,
}

/// The result of preparing a record. `Ok(None)` means that a `skip_if` rule has selected it.
pub(crate) type ReadyOrSkipped<B, S> = Result<Option<ReadyMessage<B, S>>, Error>;

/// A message that is ready to be claimed.
pub(crate) struct ReadyMessage<B, S> {
    pub(crate) body: B,
    pub(crate) source: S,
    /// Absent for a message that runs without protection.
    pub(crate) key: Option<RecordKey>,
    pub(crate) fingerprint: Option<Fingerprint>,
    /// Whether the message may already be completed, for example because it is a redelivery. This
    /// is only a hint for the engine.
    pub(crate) may_be_done: bool,
    /// The result to report for a duplicate, if the message was found to be completed before it
    /// started (see `prefetch.rs`). No attempt is then made. It is boxed because it is rarely
    /// present.
    pub(crate) known_duplicate: Option<Box<Success>>,
}
