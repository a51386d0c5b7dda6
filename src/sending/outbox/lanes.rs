//! The letters that wait for one queue: a lane for each group, and one for those without. The lanes take turns.

use std::collections::{BTreeMap, VecDeque};

use super::pending::PendingMessage;
use crate::sending::entries::{Failures, MOST_BYTES, MOST_ENTRIES};

pub(super) type Group = Option<String>;

#[derive(Default)]
pub(super) struct Backlog {
    lanes: BTreeMap<Group, Lane>,
    /// The lanes that can send. A group is not among them while a request has letters of it (O4).
    turns: VecDeque<Group>,
    /// The bytes of all lanes.
    pub(super) bytes: usize,
}

#[derive(Default)]
struct Lane {
    letters: VecDeque<PendingMessage>,
    bytes: usize,
}

impl Backlog {
    pub(super) fn push(&mut self, letter: PendingMessage) {
        let lane = self.lanes.entry(letter.message.group.clone());
        let lane = lane.or_insert_with_key(|group| {
            self.turns.push_back(group.clone());
            Lane::default()
        });
        self.bytes += letter.bytes();
        lane.bytes += letter.bytes();
        lane.letters.push_back(letter);
    }

    pub(super) fn can_send(&self) -> bool {
        !self.turns.is_empty()
    }

    pub(super) fn bytes_of(&self, group: &Group) -> usize {
        self.lanes.get(group).map_or(0, |lane| lane.bytes)
    }

    /// Takes the letters of the next request.
    pub(super) fn next_request(&mut self) -> Vec<PendingMessage> {
        let (mut letters, mut bytes) = (Vec::new(), 0);
        while let Some(group) = self.turns.pop_front() {
            let mut last_row = None;
            while let Some(letter) = self.pop_if(&group, |next| {
                let fits = letters.len() < MOST_ENTRIES && bytes + next.bytes() <= MOST_BYTES;
                // O4. A request keeps its order, but can fail in part.
                let has_to_wait = group.is_some() && last_row.as_ref() == Some(&next.row);
                letters.is_empty() || (fits && !has_to_wait)
            }) {
                bytes += letter.bytes();
                last_row = Some(letter.row.clone());
                letters.push(letter);
            }
            if last_row.is_none() {
                self.turns.push_front(group);
                break;
            }
            if group.is_none() {
                self.line_up(group, None);
            }
        }
        letters
    }

    /// Lets the groups of a request go on. Returns the letters that stay, because they follow a failed one of their
    /// row and group (O4).
    pub(super) fn resume(
        &mut self,
        letters: &[PendingMessage],
        failed: &Failures,
    ) -> Vec<PendingMessage> {
        let mut staying = Vec::new();
        for (number, letter) in letters.iter().enumerate() {
            let group = &letter.message.group;
            // Only the last letter of a group can have more of its row behind it.
            let is_last = letters
                .get(number + 1)
                .is_none_or(|next| next.message.group != *group);
            if group.is_some() && is_last {
                let stays =
                    |next: &PendingMessage| failed.contains_key(&number) && next.row == letter.row;
                staying.extend(std::iter::from_fn(|| self.pop_if(group, stays)));
                let has_ended_a_row = letters
                    .iter()
                    .any(|other| other.message.group == *group && other.row != letter.row);
                self.line_up(group.clone(), (!has_ended_a_row).then_some(&letter.row));
            }
        }
        staying
    }

    pub(super) fn take_all(&mut self) -> impl Iterator<Item = PendingMessage> + use<> {
        std::mem::take(self)
            .lanes
            .into_values()
            .flat_map(|lane| lane.letters)
    }

    /// Gives a lane its next turn. It first finishes a row that it has begun, so that few rows are half sent.
    fn line_up(&mut self, group: Group, begun: Option<&str>) {
        match self.lanes.get(&group).and_then(|lane| lane.letters.front()) {
            Some(next) if begun == Some(&next.row) => self.turns.push_front(group),
            Some(_) => self.turns.push_back(group),
            None => drop(self.lanes.remove(&group)),
        }
    }

    fn pop_if(
        &mut self,
        group: &Group,
        wanted: impl Fn(&PendingMessage) -> bool,
    ) -> Option<PendingMessage> {
        let lane = self.lanes.get_mut(group)?;
        let letter = lane.letters.pop_front_if(|next| wanted(next))?;
        lane.bytes -= letter.bytes();
        self.bytes -= letter.bytes();
        Some(letter)
    }
}
