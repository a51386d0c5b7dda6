//! The letters that wait for one queue: a lane for each group, and one for those without. The lanes take turns.

use std::collections::{BTreeMap, VecDeque};

use super::pending::PendingMessage;
use crate::sending::entries::{Failures, MOST_BYTES, MOST_ENTRIES};

pub(super) type MessageGroupId = Option<String>;

#[derive(Default)]
pub(super) struct Backlog {
    lanes: BTreeMap<MessageGroupId, Lane>,
    /// The lanes that can send. A group is not among them while a request has letters of it (O4).
    ready: VecDeque<MessageGroupId>,
    /// The bytes of all lanes.
    pub(super) bytes: usize,
}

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

    pub(super) fn bytes_of(&self, group: &MessageGroupId) -> usize {
        self.lanes.get(group).map_or(0, |lane| lane.bytes)
    }

    /// Takes the letters of the next request.
    pub(super) fn next_request(&mut self) -> Vec<PendingMessage> {
        let (mut messages, mut bytes) = (Vec::new(), 0);
        while let Some(group) = self.ready.pop_front() {
            let mut last_row = None;
            while let Some(message) = self.pop_if(&group, |next| {
                let fits = messages.len() < MOST_ENTRIES && bytes + next.bytes() <= MOST_BYTES;
                // O4. A request keeps its order, but can fail in part.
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

    /// Lets the groups of a request go on. Returns the letters that stay, because they follow a failed one of their
    /// row and group (O4).
    pub(super) fn resume(
        &mut self,
        messages: &[PendingMessage],
        failed: &Failures,
    ) -> Vec<PendingMessage> {
        let mut blocked = Vec::new();
        for (number, message) in messages.iter().enumerate() {
            let group = &message.outgoing.group;
            // Only the last letter of a group can have more of its row behind it.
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

    /// Gives a lane its next turn. It first finishes a row that it has begun, so that few rows are half sent.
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
