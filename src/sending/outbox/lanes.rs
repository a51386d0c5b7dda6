//! The messages that wait to be sent to one queue, and the order in which they leave.
//!
//! Each message group has a *lane*, a first-in, first-out list of its messages. One more lane holds
//! the messages without a group. Requests are filled from the lanes in round-robin order. To keep
//! its order, a message group has only one request in flight, and that request has at most one of
//! the group's messages from each row (O4).

use std::collections::{BTreeMap, VecDeque};

use super::pending::PendingMessage;
use crate::sending::entries::{Failures, MAX_BYTES, MAX_ENTRIES};

/// The SQS message group of a message, or `None` if the message has no group.
pub(super) type MessageGroupId = Option<String>;

/// The messages for one queue that are not yet in a request.
#[derive(Default)]
pub(super) struct Backlog {
    lanes: BTreeMap<MessageGroupId, Lane>,
    /// The message groups whose messages may be sent, in the order in which they are served. A
    /// group is not listed while a request with its messages is in flight (O4).
    ready: VecDeque<MessageGroupId>,
    /// The total size of the waiting messages.
    pub(super) bytes: usize,
}

/// The waiting messages of one message group, or those without a group, in the order of sending.
#[derive(Default)]
struct Lane {
    messages: VecDeque<PendingMessage>,
    bytes: usize,
}

impl Backlog {
    pub(super) fn push(&mut self, message: PendingMessage) {
        let lane = self.lanes.entry(message.outgoing.group.clone());
        let lane = lane.or_insert_with_key(|group| {
            self.ready.push_back(group.clone());
            Lane::default()
        });
        self.bytes += message.bytes();
        lane.bytes += message.bytes();
        lane.messages.push_back(message);
    }

    pub(super) fn can_send(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(super) fn group_bytes(&self, group: &MessageGroupId) -> usize {
        self.lanes.get(group).map_or(0, |lane| lane.bytes)
    }

    /// Removes and returns as many messages as fit into one request to SQS. It takes them from the
    /// message groups that have no request in flight, and from the messages without a group.
    pub(super) fn next_request(&mut self) -> Vec<PendingMessage> {
        let mut messages = Vec::new();
        let mut bytes = 0;
        while let Some(group) = self.ready.pop_front() {
            let mut last_row = None;
            while let Some(message) = self.pop_if(&group, |next| {
                let fits = messages.len() < MAX_ENTRIES && bytes + next.bytes() <= MAX_BYTES;
                // O4. Suppose that a request had two messages of the same row and group. SQS could
                // reject the first and accept the second, which would reverse their order.
                let has_to_wait = group.is_some() && last_row.as_ref() == Some(&next.row);
                messages.is_empty() || (fits && !has_to_wait)
            }) {
                bytes += message.bytes();
                last_row = Some(message.row.clone());
                messages.push(message);
            }
            if last_row.is_none() {
                self.ready.push_front(group);
                break;
            }
            if group.is_none() {
                self.requeue(group, None);
            }
        }
        messages
    }

    /// Unblocks the message groups of a finished request, which had these `messages`.
    ///
    /// If a message has failed, the later messages of the same row and group must not overtake it
    /// (O4). They are removed from their lane and returned, and stay in the table for the relay.
    pub(super) fn resume(
        &mut self,
        messages: &[PendingMessage],
        failed: &Failures,
    ) -> Vec<PendingMessage> {
        let mut blocked = Vec::new();
        for (number, message) in messages.iter().enumerate() {
            let group = &message.outgoing.group;
            // A lane keeps the messages of a row together. So only a group's last message in the
            // request can have more messages of its row waiting in the lane.
            let is_last = messages
                .get(number + 1)
                .is_none_or(|next| next.outgoing.group != *group);
            if group.is_some() && is_last {
                let is_blocked =
                    |next: &PendingMessage| failed.contains_key(&number) && next.row == message.row;
                blocked.extend(std::iter::from_fn(|| self.pop_if(group, is_blocked)));
                let has_ended_a_row = messages
                    .iter()
                    .any(|other| other.outgoing.group == *group && other.row != message.row);
                self.requeue(group.clone(), (!has_ended_a_row).then_some(&message.row));
            }
        }
        blocked
    }

    pub(super) fn take_all(&mut self) -> impl Iterator<Item = PendingMessage> + use<> {
        std::mem::take(self)
            .lanes
            .into_values()
            .flat_map(|lane| lane.messages)
    }

    /// Puts a message group back at the end of `ready`, or forgets the group if it has no messages
    /// left.
    ///
    /// If the group's next message belongs to the partly sent row `begun` (one transaction's item
    /// in the table), the group goes to the front instead. That keeps the number of partly sent
    /// rows low.
    fn requeue(&mut self, group: MessageGroupId, begun: Option<&str>) {
        match self
            .lanes
            .get(&group)
            .and_then(|lane| lane.messages.front())
        {
            Some(next) if begun == Some(&next.row) => self.ready.push_front(group),
            Some(_) => self.ready.push_back(group),
            None => drop(self.lanes.remove(&group)),
        }
    }

    fn pop_if(
        &mut self,
        group: &MessageGroupId,
        wanted: impl Fn(&PendingMessage) -> bool,
    ) -> Option<PendingMessage> {
        let lane = self.lanes.get_mut(group)?;
        let message = lane.messages.pop_front_if(|next| wanted(next))?;
        lane.bytes -= message.bytes();
        self.bytes -= message.bytes();
        Some(message)
    }
}
