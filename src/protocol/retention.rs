//! The retention of records, and its default.

use std::time::Duration;

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// How long the crate keeps a record, and therefore how long it remembers that a message was
/// completed.
///
/// ```
/// use lambda_idempotency::Retention;
/// use std::time::Duration;
///
/// assert_eq!(Retention::default(), Retention::days(60));
/// assert_eq!(Retention::from(Duration::from_hours(1)), Retention::hours(1));
/// ```
///
/// **Keep records for longer than any message can take to arrive again.** If a message arrives
/// after its record has expired, your handler runs again. The default is 60 days for every source.
///
/// `docs/retention.md` has the times for standard and FIFO queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[doc(alias = "expires_after_seconds")]
pub struct Retention {
    seconds: u64,
}

impl Retention {
    /// The longest retention, 3,650 days. The crate uses it for the idempotency records of parked
    /// stream records, because those can wait for a long time before you reprocess them.
    /// `docs/parking.md` says when you must reprocess them sooner.
    pub const LONGEST: Self = Self::days(3650);

    /// The longest time for which SQS keeps a message in one queue.
    pub(crate) const QUEUE_MAX: Self = Self::days(14);

    /// Keeps records for this many days of 24 hours.
    pub const fn days(days: u32) -> Self {
        Self {
            seconds: days as u64 * SECONDS_PER_DAY,
        }
    }

    /// Keeps records for this many hours.
    pub const fn hours(hours: u32) -> Self {
        Self {
            seconds: hours as u64 * 60 * 60,
        }
    }

    /// Returns the retention in seconds.
    pub const fn as_secs(self) -> u64 {
        self.seconds
    }

    /// Returns the TTL attribute's value for a record that is written at `now`. Both are seconds
    /// since the epoch.
    pub(crate) fn expiration(self, now: u64) -> u64 {
        now.saturating_add(self.seconds)
    }
}

impl Default for Retention {
    /// Returns 60 days. That covers a copy that waits for 14 days each in an outbox, in a FIFO
    /// queue, in its dead-letter queue (DLQ), and in the queue again after a redrive.
    fn default() -> Self {
        Self::days(60)
    }
}

impl From<Duration> for Retention {
    /// Rounds up to whole seconds.
    fn from(duration: Duration) -> Self {
        let part = u64::from(duration.subsec_nanos() > 0);
        Self {
            seconds: duration.as_secs().saturating_add(part),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_a_second_counts_as_a_whole_one() {
        assert_eq!(Retention::from(Duration::from_millis(1_001)).as_secs(), 2);
    }
}
