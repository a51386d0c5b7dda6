//! Tells a `run` inside a reprocessed handler whether its record may have expired (P5).
//!
//! Suppose that a handler commits a `run`, and its stream record is then parked. The parked key is
//! kept for ten years, but the record of that `run` only for the normal retention. If the item is
//! reprocessed after that time, the `run` looks like new work, and would take effect again.

use crate::protocol::retention::Retention;

/// The default retention of earlier versions of the crate. A parked record does not say which
/// version has written it, so the shorter default has to be assumed.
const FORMER_DEFAULT: Retention = Retention::days(28);

/// The time by which a `run` may precede the parking, because the stream record was retried.
const MARGIN: Retention = Retention::days(1);

/// How long ago the stream record that a `run` reprocesses was parked.
#[derive(Clone, Copy)]
pub(crate) struct ParkedAge {
    /// The age, which is unknown for a record without a parked mark.
    pub(crate) seconds: Option<u64>,
    /// The retention that the user has set on the builder of the reprocessing `run`.
    pub(crate) retention: Option<Retention>,
}

impl ParkedAge {
    /// Returns whether a `run` with this retention may have had a record that has since expired.
    /// With the longest retention, the user says that no such `run` is left in the handler.
    pub(super) fn may_have_outlasted(&self, run_retention: Retention) -> bool {
        let builder_retention = self.retention.unwrap_or(FORMER_DEFAULT);
        let kept = builder_retention.min(run_retention).as_secs();
        let limit = kept.saturating_sub(MARGIN.as_secs());
        builder_retention.max(run_retention) < Retention::LONGEST
            && self.seconds.is_none_or(|age| age > limit)
    }
}
