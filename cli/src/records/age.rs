//! Computes the age of a record. A record stores only its expiration, which is the time of its
//! claim or commit plus the retention. So the age is right only if the command knows that
//! retention.

use std::time::Duration;

use lambda_idempotency::Retention;
use lambda_idempotency::internal::{Moment, Record, Status};

use crate::args::Records;
use crate::record_id::RecordId;

/// The library's retention for parked keys and their redrives (P1).
const PARKING_RETENTION: Retention = Retention::LONGEST;
/// The time by which the function's clock may differ from this machine's.
pub(super) const SKEW_SECONDS: u64 = 60;
/// The longest timeout of a function, which is that on Managed Instances.
const MAX_LEASE_SECONDS: u64 = 90 * 60;

/// The time since a record was claimed or completed.
pub(crate) struct Age {
    /// When that was, in seconds since the epoch.
    pub(crate) written: u64,
    pub(super) time: Duration,
    /// The retention that was assumed to compute the age.
    pub(super) retention: Duration,
    pub(super) has_parking_retention: bool,
}

impl Age {
    /// Returns `None` if the retention is unknown, or too short to explain this expiration.
    ///
    /// `names_claim` says whether the record has a claim token or an origin. A record with neither
    /// was written by Powertools, whose default retention is different.
    pub(super) fn estimate(
        id: &RecordId,
        expiration: Option<u64>,
        names_claim: bool,
        is_completed: bool,
        records: &Records,
        now: Moment,
    ) -> Option<Self> {
        let given = records.retention();
        let retention = if names_claim || id.is_run() || id.is_request() {
            given.unwrap_or_default()
        } else {
            given?
        };
        let now = now.seconds;
        // A parked record is recognized here by its distant expiration. The parked mark would not
        // do: the record of its redrive has none, and a parked record of an earlier version has
        // the function's retention.
        let left = expiration?.saturating_sub(now + SKEW_SECONDS);
        let has_parking_retention = left > retention.as_secs().max(PARKING_RETENTION.as_secs() / 2);
        let retention = if has_parking_retention {
            PARKING_RETENTION
        } else {
            retention
        };
        let written = expiration?.checked_sub(retention.as_secs())?;
        // With steps, the retention of an unfinished record begins at the end of its lease.
        let ahead = if is_completed { 0 } else { MAX_LEASE_SECONDS };
        (written <= now + SKEW_SECONDS + ahead).then(|| Self {
            written,
            time: Duration::from_secs(now.saturating_sub(written)),
            retention: Duration::from_secs(retention.as_secs()),
            has_parking_retention,
        })
    }
}

/// Returns the age of a record that was read as a whole.
pub(crate) fn age(id: &RecordId, record: &Record, records: &Records, now: Moment) -> Option<Age> {
    let names_claim = record.token.is_some() || record.origin.is_some();
    let is_completed = record.status == Status::Completed;
    Age::estimate(
        id,
        record.expiration,
        names_claim,
        is_completed,
        records,
        now,
    )
}
