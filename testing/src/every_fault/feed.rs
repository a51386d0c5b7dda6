//! The source of one case: hands out batches until everything is done or given up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};

use super::cases::{FollowUp, Injection, Order, Sender};
use super::receives::Receives;
use super::records;
use crate::sandbox::deliveries::Answer;
use crate::stream::Pauses;
use crate::{Queue, Sandbox, SqsMessage, Stream, StreamBatch, sqs};

/// The input of a test.
pub(super) enum Input {
    Messages(Messages),
    /// Events or requests. They wait in a queue, too, and those of a batch are invocations at the same time.
    Invocations(Messages),
    /// A stream, and the same one after its producer has sent everything twice.
    Stream(Box<Stream>, Option<Box<Stream>>),
}

#[derive(Default)]
pub(super) struct Messages {
    pub(super) all: Vec<SqsMessage>,
    /// A producer's second sendings, by the id of the first.
    pub(super) copies: Vec<(String, SqsMessage)>,
    /// The ids of the FIFO messages that keep their key in a redrive.
    pub(super) movable: Vec<String>,
    pub(super) sender: Sender,
}

impl Input {
    pub(super) fn is_sqs(&self) -> bool {
        matches!(self, Self::Messages(_))
    }

    pub(super) fn sender(&self) -> Sender {
        match self {
            Self::Messages(messages) | Self::Invocations(messages) => messages.sender,
            Self::Stream(..) => Sender::Waiting,
        }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::Messages(messages) | Self::Invocations(messages) => messages.all.len(),
            Self::Stream(stream, _) => stream.waiting(),
        }
    }

    pub(super) fn copies(&self) -> usize {
        match self {
            Self::Messages(messages) | Self::Invocations(messages) => messages.copies.len(),
            Self::Stream(_, twice) => twice.as_ref().map_or(0, |_| self.len()),
        }
    }

    /// Returns the second sendings that can arrive before a retry. A FIFO group or a shard keeps them behind it.
    pub(super) fn overtaking_copies(&self) -> Vec<&(String, SqsMessage)> {
        match self {
            Self::Messages(messages) => {
                let copies = messages.copies.iter();
                copies
                    .filter(|(_, copy)| copy.fifo_group().is_none())
                    .collect()
            }
            Self::Invocations(invocations) => invocations.copies.iter().collect(),
            Self::Stream(..) => Vec::new(),
        }
    }

    /// Returns whether this is the id of an SQS message that the producer has sent again.
    pub(super) fn is_copy(&self, id: &str) -> bool {
        matches!(self, Self::Messages(messages) if messages.first_id(id) != id)
    }

    /// Returns whether a message of a FIFO queue keeps its key in a redrive.
    pub(super) fn has_movable(&self) -> bool {
        matches!(self, Self::Messages(messages) if !messages.movable.is_empty())
    }

    /// Replaces the second sendings, and returns those of messages. A stream keeps none.
    pub(super) fn replace_copies(
        &mut self,
        copies: Vec<(String, SqsMessage)>,
    ) -> Vec<(String, SqsMessage)> {
        match self {
            Self::Messages(messages) | Self::Invocations(messages) => {
                std::mem::replace(&mut messages.copies, copies)
            }
            Self::Stream(_, twice) => {
                *twice = None;
                Vec::new()
            }
        }
    }

    /// Creates the second sending of each event anew, if `copy_of` returns one.
    pub(super) fn renew_copies(&mut self, copy_of: fn(&str) -> Option<String>) {
        let Self::Invocations(invocations) = self else {
            return;
        };
        for (id, copy) in &mut invocations.copies {
            let first = invocations
                .all
                .iter()
                .find(|invocation| invocation.id() == id);
            if let Some(body) = first.and_then(|first| copy_of(first.body())) {
                *copy = copy.clone().field("body", body);
            }
        }
    }

    /// Returns the other ways in which the source may deliver this input.
    pub(super) fn other_orders(&self, keeps_order: bool) -> Vec<Order> {
        let mut orders = match self {
            _ if self.len() < 2 => vec![],
            Self::Invocations(_) if keeps_order => vec![],
            Self::Invocations(_) => vec![Order::Together, Order::ReversedAlone],
            Self::Messages(messages) if !keeps_order && messages.reversed() != messages.all => {
                vec![Order::Alone, Order::Reversed, Order::ReversedAlone]
            }
            Self::Messages(_) | Self::Stream(..) => vec![Order::Alone],
        };
        let can_run_apart = match self {
            Self::Messages(messages) | Self::Invocations(messages) => {
                lanes(
                    messages
                        .all
                        .iter()
                        .map(|message| (message.fifo_group(), ())),
                )
                .len()
                    > 1
            }
            Self::Stream(stream, _) => stream.busy_shards() > 1,
        };
        orders.extend(can_run_apart.then_some(Order::Apart));
        if self.copies() > 0 {
            orders.push(Order::Twice);
            orders.extend((!matches!(self, Self::Invocations(_))).then_some(Order::TwiceAlone));
        }
        // The third message is the first that returns to an environment.
        orders.extend((self.len() > 2).then_some(Order::InTurns));
        orders.extend((can_run_apart && !keeps_order).then_some(Order::ReversedApart));
        let may_overlap = !keeps_order || self.is_sqs() || self.len() == 1;
        orders.extend(
            (may_overlap && !self.overtaking_copies().is_empty()).then_some(Order::TwiceApart),
        );
        // Other sources have brought their messages to one environment in a batch.
        orders.extend(
            (matches!(self, Self::Invocations(_)) && self.len() > 1).then_some(Order::Warm),
        );
        orders
    }

    /// Starts the source.
    pub(super) fn feed(&self, sandbox: &Sandbox, order: Order, receives: &Receives) -> Feed<'_> {
        let is_twice = matches!(order, Order::Twice | Order::TwiceAlone | Order::TwiceApart);
        let is_apart = order.is_apart();
        let is_alone = matches!(
            order,
            Order::Alone | Order::Warm | Order::InTurns | Order::ReversedAlone | Order::TwiceAlone
        );
        let messages = match self {
            Self::Messages(messages) | Self::Invocations(messages) => messages,
            Self::Stream(once, twice) => {
                let stream = twice
                    .as_ref()
                    .filter(|_| is_twice)
                    .unwrap_or(once)
                    .copy_in(sandbox, |name| receives.of_all + receives.spare_of(name));
                let stream = if is_alone {
                    stream.batch_size(1)
                } else {
                    stream
                };
                return Feed::Stream {
                    stream: Box::new(stream),
                    batches: Vec::new(),
                    last: BTreeMap::new(),
                    pauses: None,
                    may_be_held: false,
                    order,
                };
            }
        };
        // They were sent in the given order, however they arrive.
        sandbox
            .timestamps()
            .send(&messages.all, sandbox.clock().time());
        let mut queue = Queue::new().max_receive_count(receives.of_all);
        if is_apart {
            queue = queue.batch_size(usize::MAX);
        } else if is_alone || (!self.is_sqs() && order != Order::Together) {
            queue = queue.batch_size(1);
        }
        match order {
            Order::Reversed | Order::ReversedAlone | Order::ReversedApart => {
                queue.send(&messages.reversed())
            }
            _ => queue.send(&messages.all),
        }
        if is_twice {
            queue.send(messages.copies.iter().map(|(_, copy)| copy));
        }
        queue.add_receives(|id| receives.spare_of(messages.first_id(id)));
        if order == Order::ReceivedBefore {
            queue.spend_a_receive();
        }
        Feed::Queue {
            queue,
            batch: Vec::new(),
            ids: Vec::new(),
            is_apart,
            messages,
            overtaking: self.overtaking_copies(),
        }
    }

    /// Returns the input without the messages or records of these names, and without second sendings.
    pub(super) fn without(&self, names: &BTreeSet<String>) -> Self {
        let rest = |messages: &Messages| {
            let mut all = messages.all.clone();
            all.retain(|one| !names.contains(one.id()));
            Messages {
                all,
                ..Messages::default()
            }
        };
        match self {
            Self::Messages(messages) => Self::Messages(rest(messages)),
            Self::Invocations(invocations) => Self::Invocations(rest(invocations)),
            Self::Stream(once, _) => Self::Stream(Box::new(once.without(names)), None),
        }
    }

    /// Returns the ids of the SQS messages in an event.
    pub(super) fn ids(&self, event: &Value) -> Vec<String> {
        let records = event["Records"].as_array().filter(|_| self.is_sqs());
        records
            .map(|records| sqs::ids_of(records))
            .unwrap_or_default()
    }
}

impl Messages {
    /// Returns the id of the first sending of this message.
    fn first_id<'a>(&'a self, id: &'a str) -> &'a str {
        let copy = self.copies.iter().find(|(_, copy)| copy.id() == id);
        copy.map_or(id, |(first, _)| first)
    }

    /// Returns the last one first. Those of a FIFO group keep their order.
    fn reversed(&self) -> Vec<SqsMessage> {
        let lanes = lanes(
            self.all
                .iter()
                .map(|message| (message.fifo_group(), message.clone())),
        );
        lanes.into_iter().rev().flatten().collect()
    }
}

/// Splits messages into the lists that may overtake each other: a FIFO group, or a message without one.
fn lanes<G: PartialEq, T>(messages: impl Iterator<Item = (Option<G>, T)>) -> Vec<Vec<T>> {
    let mut lanes: Vec<(Option<G>, Vec<T>)> = Vec::new();
    for (group, message) in messages {
        match lanes
            .iter_mut()
            .find(|(other, _)| group.is_some() && *other == group)
        {
            Some((_, lane)) => lane.push(message),
            None => lanes.push((group, vec![message])),
        }
    }
    lanes.into_iter().map(|(_, lane)| lane).collect()
}

/// A source, with the batches that it has handed out last.
pub(super) enum Feed<'a> {
    Queue {
        queue: Queue,
        batch: Vec<usize>,
        /// The ids of the messages in each event.
        ids: Vec<Vec<String>>,
        is_apart: bool,
        messages: &'a Messages,
        overtaking: Vec<&'a (String, SqsMessage)>,
    },
    Stream {
        stream: Box<Stream>,
        batches: Vec<StreamBatch>,
        /// The last event of each shard, and the number of its deliveries.
        last: BTreeMap<usize, (Value, u32)>,
        /// `None` while a retry waits for the end of an invocation that may hold a key.
        pauses: Option<Pauses>,
        /// A fault, or a failure in a row, came since the last pause.
        may_be_held: bool,
        order: Order,
    },
}

impl Feed<'_> {
    /// Returns the next events, one for each environment.
    pub(super) fn next(&mut self, sandbox: &Sandbox) -> Option<Vec<Value>> {
        match self {
            Self::Queue {
                queue,
                batch,
                ids,
                is_apart,
                ..
            } => {
                let (positions, records) = queue.receive(sandbox)?;
                *batch = positions;
                let lanes = if *is_apart {
                    lanes(batch.iter().map(|at| queue.group_at(*at)).zip(records))
                } else {
                    vec![records]
                };
                *ids = lanes.iter().map(|lane| sqs::ids_of(lane)).collect();
                Some(
                    lanes
                        .iter()
                        .map(|lane| json!({ "Records": lane }))
                        .collect(),
                )
            }
            Self::Stream {
                stream,
                batches,
                last,
                pauses,
                may_be_held,
                order,
            } => {
                batches.clear();
                while order.is_apart() || batches.is_empty() {
                    let Some(next) = stream.next_batch() else {
                        if !batches.is_empty() || !stream.unpause_shards() {
                            break;
                        }
                        match pauses {
                            Some(pauses) => sandbox.advance(pauses.next()),
                            None if std::mem::take(may_be_held) => outlast_an_invocation(sandbox),
                            None => sandbox.advance(Pauses::new().next()),
                        }
                        continue;
                    };
                    let (event, count) = last.entry(next.shard()).or_default();
                    *count = if *event == *next.event() {
                        *count + 1
                    } else {
                        1
                    };
                    event.clone_from(next.event());
                    *may_be_held |= *count > 1;
                    // A batch that is never finished blocks its shard, and the others go on.
                    batches.extend((*count <= next.most_deliveries).then_some(next));
                }
                if *order == Order::ReversedApart {
                    batches.reverse();
                }
                let events = batches.iter().map(|batch| batch.event().clone());
                (!batches.is_empty()).then(|| events.collect())
            }
        }
    }

    /// Names the messages or the records of the last events.
    pub(super) fn last_delivered(&self) -> Vec<String> {
        match self {
            Self::Queue { ids, .. } => ids.concat(),
            Self::Stream { batches, .. } => {
                batches.iter().flat_map(StreamBatch::positions).collect()
            }
        }
    }

    /// Takes the answers to the last events, and the trouble that these have met.
    pub(super) fn finish(
        &mut self,
        sandbox: &Sandbox,
        answers: &[Answer],
        injection: Option<&Injection>,
    ) {
        let follow_up = FollowUp::after(injection);
        match self {
            Self::Queue {
                queue,
                batch,
                ids,
                messages,
                overtaking,
                ..
            } => {
                for (ids, answer) in ids.iter_mut().zip(answers) {
                    if let Answer::Other(Value::Array(responses), _) = answer {
                        for (id, response) in ids.iter().zip(responses) {
                            queue.change_body(id, |event| records::coming_back(event, response));
                        }
                    }
                    ids.retain(|id| answer.brings_back(id));
                }
                queue.finish(sandbox, batch, &Answer::Response(ids.concat()));
                match follow_up {
                    FollowUp::Retry
                    | FollowUp::RetryAfterOutage
                    | FollowUp::RetryElsewhereAfterOutage
                    | FollowUp::RetryAfterBlackout
                    | FollowUp::RetryLater => {}
                    FollowUp::TakeOver | FollowUp::NextGoesFirst => {
                        sandbox.advance(sandbox.visibility_timeout())
                    }
                    FollowUp::RetryAtOnce | FollowUp::RetryAtOnceAfterOutage => queue.show(),
                    FollowUp::RetrySoon => {
                        outlast_an_invocation(sandbox);
                        queue.show();
                    }
                    FollowUp::Copy => {
                        outlast_an_invocation(sandbox);
                        queue.let_overtake(overtaking);
                    }
                    FollowUp::CopyAtOnce => queue.let_overtake(overtaking),
                    FollowUp::Redrive => {
                        sandbox.advance(sandbox.visibility_timeout());
                        queue.redrive(|id| messages.movable.iter().any(|one| one == id));
                    }
                }
            }
            Self::Stream {
                stream,
                batches,
                pauses,
                may_be_held,
                ..
            } => {
                *may_be_held |= injection.is_some();
                if follow_up.is_at_once() {
                    *pauses = Some(Pauses::new());
                }
                for (batch, answer) in batches.iter().zip(answers) {
                    let response = match answer {
                        Answer::Other(response, _) => Some(response),
                        _ => None,
                    };
                    if stream.finish_or_pause(batch, response) && pauses.is_some() {
                        *pauses = Some(Pauses::new());
                    }
                }
                if follow_up.follows_a_stall() && stream.unpause_shards() {
                    outlast_an_invocation(sandbox);
                }
            }
        }
    }

    /// Returns whether records wait behind a batch that is neither done nor discarded.
    pub(super) fn is_blocked(&self) -> bool {
        matches!(self, Self::Stream { stream, .. } if !stream.is_empty())
    }

    pub(super) fn has_discarded(&self) -> bool {
        matches!(self, Self::Stream { stream, .. } if !stream.discarded().is_empty())
    }

    /// Returns the ids of the messages, or the sequence numbers of the records, that were given up.
    pub(super) fn undone(&self) -> BTreeSet<String> {
        let (queue, messages) = match self {
            Self::Queue {
                queue, messages, ..
            } => (queue, messages),
            Self::Stream { stream, .. } => return stream.undone(),
        };
        let originals = |dead: &SqsMessage| {
            // A dead letter that the function has sent has a new id, and perhaps no identity.
            let id = [dead.id(), dead.identity()].map(|id| messages.first_id(id));
            let id = (id.into_iter()).find(|id| messages.all.iter().any(|one| one.id() == *id));
            let same = messages.all.iter().filter(|one| match id {
                Some(id) => one.id() == id,
                None => one.body() == dead.body(),
            });
            Vec::from_iter(same.map(|one| one.id().to_owned()))
        };
        queue.dead_letters().iter().flat_map(originals).collect()
    }

    /// Returns whether nothing was given up.
    pub(super) fn is_done(&self) -> bool {
        match self {
            Self::Queue { queue, .. } => queue.dead_letters().is_empty(),
            Self::Stream { stream, .. } => stream.is_empty() && stream.discarded().is_empty(),
        }
    }
}

fn outlast_an_invocation(sandbox: &Sandbox) {
    sandbox.advance(sandbox.function_timeout() + Duration::from_secs(1));
}
