//! The queue, standard or FIFO: its messages, and their deliveries.

use lambda_idempotency::SqsBatch;
use lambda_idempotency_testing::sqs;
use serde::Serialize;

use crate::rng::Rng;

/// The faults of a standard queue, in percent of its receives: a message that appears twice in a
/// batch, and a deleted message that is delivered.
const TWICE: u64 = 3;
const DELETED: u64 = 1;

pub struct Message<B> {
    pub id: String,
    pub body: B,
    pub group: String,
    pub arrives: u64,
    state: State,
    receives: u32,
    visible_from: u64,
}

impl<B> Message<B> {
    /// Creates a message that the producer will send at the time `arrives`.
    pub fn new(id: String, body: B, group: String, arrives: u64) -> Self {
        Self {
            id,
            body,
            group,
            arrives,
            state: State::NotSent,
            receives: 0,
            visible_from: 0,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    NotSent,
    Waiting,
    Deleted,
    /// Moved to the dead-letter queue.
    Dead,
}

/// A message as it was delivered to an invocation.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// Its place in the queue.
    pub message: usize,
    pub id: String,
    /// The number of this delivery, from 1.
    pub receive: u32,
}

pub struct Queue<B> {
    is_fifo: bool,
    /// In the order in which they are sent.
    pub messages: Vec<Message<B>>,
}

impl<B: Serialize> Queue<B> {
    pub fn new(is_fifo: bool, messages: Vec<Message<B>>) -> Self {
        Self { is_fifo, messages }
    }

    pub fn send(&mut self, message: usize) {
        self.messages[message].state = State::Waiting;
    }

    /// Delivers at most `most` visible messages, and hides them until `visible_from`.
    pub fn receive(
        &mut self,
        now: u64,
        most: usize,
        visible_from: u64,
        rng: &mut Rng,
        has_faults: bool,
    ) -> Vec<Delivery> {
        let mut chosen = if self.is_fifo {
            self.first_of_groups(now, rng)
        } else {
            let mut visible = self.visible(now, rng, has_faults);
            shuffle(&mut visible, rng);
            visible
        };
        chosen.truncate(most);
        if !self.is_fifo && has_faults && chosen.len() < most && rng.percent(TWICE) {
            chosen.extend(chosen.first().copied());
        }
        chosen
            .into_iter()
            .map(|at| {
                let message = &mut self.messages[at];
                message.receives += 1;
                message.visible_from = visible_from;
                Delivery {
                    message: at,
                    id: message.id.clone(),
                    receive: message.receives,
                }
            })
            .collect()
    }

    fn visible(&self, now: u64, rng: &mut Rng, has_faults: bool) -> Vec<usize> {
        let indexes = 0..self.messages.len();
        indexes
            .filter(|at| {
                let message = &self.messages[*at];
                match message.state {
                    State::Waiting => message.visible_from <= now,
                    State::Deleted => has_faults && rng.percent(DELETED),
                    State::NotSent | State::Dead => false,
                }
            })
            .collect()
    }

    /// Returns messages in order within each group, and none of a group that has one in flight. The
    /// groups are mixed.
    fn first_of_groups(&self, now: u64, rng: &mut Rng) -> Vec<usize> {
        let waiting = |at: &usize| self.messages[*at].state == State::Waiting;
        let is_out = |at: &usize| self.messages[*at].visible_from > now;
        let all: Vec<usize> = (0..self.messages.len()).filter(waiting).collect();
        let blocked: Vec<&str> = all
            .iter()
            .filter(|at| is_out(at))
            .map(|at| self.messages[*at].group.as_str())
            .collect();
        let mut groups: Vec<Vec<usize>> = Vec::new();
        for at in all {
            let group = &self.messages[at].group;
            if blocked.contains(&group.as_str()) {
                continue;
            }
            match groups
                .iter_mut()
                .find(|members| self.messages[members[0]].group == *group)
            {
                Some(members) => members.push(at),
                None => groups.push(vec![at]),
            }
        }
        for group in &mut groups {
            group.reverse();
        }
        let mut mixed = Vec::new();
        while !groups.is_empty() {
            let chosen = rng.index(groups.len());
            mixed.extend(groups[chosen].pop());
            groups.retain(|group| !group.is_empty());
        }
        mixed
    }

    /// Deletes a message, as the event source mapping does. A FIFO queue accepts that only while
    /// the receipt is valid.
    pub fn delete(&mut self, delivery: &Delivery, now: u64) {
        let is_fifo = self.is_fifo;
        let message = &mut self.messages[delivery.message];
        let holds = message.receives == delivery.receive && message.visible_from > now;
        if message.state == State::Waiting && (holds || !is_fifo) {
            message.state = State::Deleted;
        }
    }

    /// Returns a message before its visibility timeout, as the event source mapping does.
    pub fn give_back(&mut self, delivery: &Delivery, now: u64) {
        let message = &mut self.messages[delivery.message];
        if message.receives == delivery.receive {
            message.visible_from = message.visible_from.min(now);
        }
    }

    pub fn bury(&mut self, message: usize) {
        self.messages[message].state = State::Dead;
    }

    pub fn is_dead(&self, message: usize) -> bool {
        self.messages[message].state == State::Dead
    }

    /// Returns whether every message is deleted or dead.
    pub fn is_done(&self) -> bool {
        let mut states = self.messages.iter().map(|message| message.state);
        states.all(|state| matches!(state, State::Deleted | State::Dead))
    }

    pub fn not_done(&self) -> Vec<&str> {
        let waiting =
            |message: &&Message<B>| matches!(message.state, State::Waiting | State::NotSent);
        let messages = self.messages.iter().filter(waiting);
        messages.map(|message| message.id.as_str()).collect()
    }

    /// Returns the batch as Lambda receives it.
    pub fn batch(&self, deliveries: &[Delivery]) -> SqsBatch {
        let records = deliveries.iter().map(|delivery| {
            let message = &self.messages[delivery.message];
            let sent = sqs::json(&message.body).with_id(&message.id);
            let sent = match self.is_fifo {
                true => sent.fifo(&message.group),
                false => sent,
            };
            sent.record(delivery.receive)
        });
        sqs::batch(records)
    }
}

pub fn shuffle<T>(items: &mut [T], rng: &mut Rng) {
    for at in (1..items.len()).rev() {
        items.swap(at, rng.index(at + 1));
    }
}
