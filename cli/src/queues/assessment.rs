//! What the command has concluded about a message.

use std::sync::Arc;

use lambda_idempotency::internal::{Fingerprint, Record};
use lambda_idempotency::{Delivery, Forecast, Preview};

/// Begins as the library's [`Preview`], which knows only one read of the message's own record. The
/// judge then adds what other records, earlier reads and the notes of redrives show.
///
/// It replaces the preview, so that no guard can read a value that lacks these additions. A field
/// without a comment means the same as in `Preview`, and never changes.
pub(super) struct Assessment {
    pub(super) record_id: Option<Arc<str>>,
    pub(super) delivery: Option<Delivery>,
    pub(super) fingerprint: Option<Fingerprint>,
    pub(super) forecast: Forecast,
    pub(super) record: Option<Record>,
    pub(super) uncompared: Option<Fingerprint>,
    pub(super) steps: usize,
    pub(super) has_same_fingerprint: bool,
    pub(super) is_parked: bool,
    pub(super) is_done: bool,
    pub(super) is_done_with_another_payload: bool,
    /// Whether the table has a record of the message, or of a `run` with its key, even an expired
    /// one. A `run` is not looked up for a duplicate.
    pub(super) has_record: bool,
    /// Whether a delivery can repeat work: the message's record has expired, that of one of its
    /// `run`s has or soon will, or work was seen that the records no longer show.
    pub(super) repeats_work: bool,
    /// Whether another payload has begun under the key. An earlier read counts, too, if the record
    /// can no longer tell.
    pub(super) is_begun_with_another_payload: bool,
    /// The `detail-type` of the message's EventBridge envelope, if it counts in a conflict.
    pub(super) detail_type: Option<String>,
}

impl Assessment {
    /// `pointers` are those of `--fingerprint-at` with which the preview was made.
    pub(super) fn new(preview: Preview, pointers: &[String]) -> Self {
        Self {
            record_id: preview.record_id,
            delivery: preview.delivery,
            fingerprint: preview.fingerprint,
            forecast: preview.forecast,
            record: preview.record,
            uncompared: preview.uncompared,
            steps: preview.steps,
            has_same_fingerprint: preview.has_same_fingerprint,
            is_parked: preview.is_parked,
            is_done: preview.is_done,
            is_done_with_another_payload: preview.is_done_with_another_payload,
            has_record: preview.has_record,
            repeats_work: preview.repeats_work,
            is_begun_with_another_payload: preview.is_begun_with_another_payload,
            // With pointers, only the named fields count, so another `detail-type` makes no conflict.
            detail_type: if pointers.is_empty() {
                preview.detail_type
            } else {
                None
            },
        }
    }
}
