//! The one item of the outbox's table that is no row. It tells senders and the command whether a
//! relay runs (O7).
//!
//! Every version of the relay ignores the item, because it has neither the id of a row nor any
//! messages.

use std::time::{Duration, SystemTime};

use crate::runtime::clock::epoch_millis;
use crate::transaction::item::Item;

/// How long senders continue without a first sweep. A new stack needs that time to start its
/// schedule, and an upgrade to replace a relay that notes nothing.
const GRACE: Duration = Duration::from_mins(15);

/// A relay counts as stopped once its last sweep is older than this.
const STOPPED_AFTER: Duration = Duration::from_hours(24);

/// What the item says about the relay at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SweepNote {
    /// The last sweep began this long ago, which is at most a day.
    Swept(Duration),
    /// The last sweep began this long ago, which is more than a day.
    Stopped(Duration),
    /// No relay has ever run, and senders continue for this much longer.
    Awaited(Duration),
    /// No relay has ever run, and transactions that send fail.
    Missing,
}

impl SweepNote {
    /// The `id` of the item.
    pub const ID: &str = "#relay";
    /// The attribute with the time of the last sweep, in milliseconds since the epoch.
    pub const SWEPT_AT: &str = "swept_at";
    /// The attribute with the time of the first check by a sender, in milliseconds since the epoch.
    pub const FIRST_CHECKED_AT: &str = "first_checked_at";

    /// Reads the item. Returns `None` if it has no valid time, as after an edit by hand.
    pub fn from_item(item: &Item, now: SystemTime) -> Option<Self> {
        let read_age = |name: &str| {
            let time: u64 = item.get(name)?.as_n().ok()?.parse().ok()?;
            let millis = epoch_millis(now).saturating_sub(time);
            Some(Duration::from_millis(millis))
        };
        Some(if item.contains_key(Self::SWEPT_AT) {
            match read_age(Self::SWEPT_AT)? {
                age if age > STOPPED_AFTER => Self::Stopped(age),
                age => Self::Swept(age),
            }
        } else {
            match read_age(Self::FIRST_CHECKED_AT)? {
                age if age < GRACE => Self::Awaited(GRACE - age),
                _ => Self::Missing,
            }
        })
    }
}
