//! Limits the memory that the relay uses for messages that wait to be sent.
//!
//! The scan can read the table faster than a slow queue accepts messages. So a lane may grow only
//! while a multiple of its own size is still free within its queue's limit, and a queue only while
//! twice its size is free within the total limit. A long lane or queue therefore always leaves room
//! for the others (O5). The scan skips a message that does not fit, and reads it again later.

use super::lanes::MessageGroupId;
use super::sender::Sender;
use crate::transaction::row::Outgoing;

const MAX_WAITING_BYTES_PER_QUEUE: usize = 4 * 1024 * 1024;
const MAX_WAITING_BYTES: usize = 24 * 1024 * 1024;

/// A lane (the unsent messages of one message group, or those without a group) counts as short
/// below this many bytes. A queue can have very many short lanes, so the scan tracks the full ones
/// together instead of one by one.
const SHORT_LANE: usize = 16 * 1024;

/// Says where the relay's scan had no room in memory for a message: in which queue, and for which
/// message groups. The scan waits for room there before it reads the skipped messages again.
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
    /// Checks whether the sender has room in memory for this message. Returns `None` if it has, and
    /// otherwise the queue and message groups that are full.
    pub(super) fn at(sender: &Sender<'_>, Outgoing { to, group, .. }: &Outgoing) -> Option<Self> {
        let lane = lane_bytes(sender, to, group);
        (!has_room(sender, to, lane, group.is_some(), |own| own)).then(|| Self {
            url: to.clone(),
            lanes: if lane < SHORT_LANE {
                Lanes::ShortOnes
            } else {
                Lanes::One(group.clone())
            },
        })
    }

    /// Returns whether enough of the messages that wait here have been sent that it is worthwhile
    /// to read more of the table. That is the case once there would be room even for twice as many
    /// bytes.
    pub(super) fn has_drained(&self, sender: &Sender<'_>) -> bool {
        let (lane, is_group) = match &self.lanes {
            Lanes::One(group) => (lane_bytes(sender, &self.url, group), group.is_some()),
            Lanes::ShortOnes => (0, true),
        };
        has_room(sender, &self.url, lane, is_group, |own| {
            2 * own.max(SHORT_LANE)
        })
    }
}

fn lane_bytes(sender: &Sender<'_>, url: &str, group: &MessageGroupId) -> usize {
    sender
        .queues
        .get(url)
        .map_or(0, |queue| queue.backlog.group_bytes(group))
}

/// Returns whether the memory limits allow another message for the queue at `url`. `lane` is the
/// number of bytes that already wait for the same message group, or without a group if `is_group`
/// is false.
///
/// `count` is applied to `lane` and to the queue's size before the room that they have to leave
/// free is computed. A caller can use it to ask for a margin.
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
    // A message group has only one request in flight, so a long lane would not make it faster. It
    // gets at most a sixteenth of the queue's limit, and the lane without a group gets half.
    let free_factor = if is_group { 15 } else { 1 };
    queue + free_factor * count(lane) < MAX_WAITING_BYTES_PER_QUEUE
        && sender.bytes + 2 * count(queue) < MAX_WAITING_BYTES
}
