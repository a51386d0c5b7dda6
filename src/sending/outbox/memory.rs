//! The memory of the relay's backlogs. A lane or queue that has more leaves more free, so it keeps no other out (O5).

use super::lanes::MessageGroupId;
use super::sender::Sender;
use crate::transaction::messages::Outgoing;

/// The most bytes of one queue, and of all.
const QUEUE_BYTES: usize = 4 * 1024 * 1024;
const ALL_BYTES: usize = 24 * 1024 * 1024;

/// The bytes below which lanes are too many to be told apart.
const SHORT_LANE: usize = 16 * 1024;

/// The messages that a pass has skipped for lack of room.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FullBacklog {
    pub(super) url: String,
    lanes: Lanes,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Lanes {
    One(MessageGroupId),
    ShortOnes,
}

impl FullBacklog {
    /// Returns nothing if the sender has room for this message.
    pub(super) fn at(sender: &Sender<'_>, Outgoing { to, group, .. }: &Outgoing) -> Option<Self> {
        let lane = bytes_of_lane(sender, to, group);
        (!has_room(sender, to, lane, group.is_some(), |own| own)).then(|| Self {
            url: to.clone(),
            lanes: if lane < SHORT_LANE {
                Lanes::ShortOnes
            } else {
                Lanes::One(group.clone())
            },
        })
    }

    /// Returns whether so much has left that reading on is worthwhile.
    pub(super) fn has_drained(&self, sender: &Sender<'_>) -> bool {
        let (lane, is_group) = match &self.lanes {
            Lanes::One(group) => (bytes_of_lane(sender, &self.url, group), group.is_some()),
            Lanes::ShortOnes => (0, true),
        };
        has_room(sender, &self.url, lane, is_group, |own| {
            2 * own.max(SHORT_LANE)
        })
    }
}

fn bytes_of_lane(sender: &Sender<'_>, url: &str, group: &MessageGroupId) -> usize {
    sender
        .queues
        .get(url)
        .map_or(0, |queue| queue.backlog.bytes_of(group))
}

/// Returns whether a lane with so many bytes and its queue leave enough free, if their own bytes `count` so.
fn has_room(
    sender: &Sender<'_>,
    url: &str,
    lane: usize,
    is_group: bool,
    count: fn(usize) -> usize,
) -> bool {
    let queue = sender
        .queues
        .get(url)
        .map_or(0, |queue| queue.backlog.bytes);
    // A group has one request at a time, so it needs little.
    let free_factor = if is_group { 15 } else { 1 };
    queue + free_factor * count(lane) < QUEUE_BYTES && sender.bytes + 2 * count(queue) < ALL_BYTES
}
