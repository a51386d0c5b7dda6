//! Time limits of Lambda and SQS, scaled down.

use std::time::Duration;

/// The function's timeout, and therefore the end of each lease.
pub(crate) const TIME_OUT: Duration = Duration::from_millis(3_000);

/// The time that a received message is hidden. SQS demands at least the function's timeout.
pub(crate) const VISIBILITY: Duration = Duration::from_millis(4_000);

/// The pause between two runs of the relay.
pub(crate) const SCHEDULE: Duration = Duration::from_millis(300);

/// The age that the relay's scans add to each row. A row is then due when its invocation is over, not after a minute.
pub(crate) const AGING: Duration = Duration::from_mins(1).saturating_sub(TIME_OUT);

/// The time after the deadline at which Lambda ends the function.
pub(crate) const GRACE: Duration = Duration::from_millis(200);

/// A request that is held this long, from any moment of its invocation, arrives when others have
/// its messages.
pub(crate) const PAST_TAKEOVER: Duration = Duration::from_millis(4_500);

/// The longest time that a request is held.
pub(crate) const LATEST: Duration = Duration::from_millis(6_000);

/// An outage ends while commits are tried, while they are settled, or after the invocation.
pub(crate) const SHORTEST_OUTAGE: Duration = Duration::from_millis(1_000);
pub(crate) const LONGEST_OUTAGE: Duration = Duration::from_millis(4_500);

/// A stalled worker continues at the latest this long after its messages came back, taken over or
/// not.
pub(crate) const LONGEST_WAIT_FOR_TAKEOVER: Duration = Duration::from_secs(15);

/// A message that is received more often goes to the dead-letter queue. Faults alone do not take it
/// there.
pub(crate) const MAX_RECEIVES: u32 = 40;

/// A worker that lives but requests nothing for this long hangs, and so does a run without
/// progress.
pub(crate) const HUNG: Duration = Duration::from_secs(90);
