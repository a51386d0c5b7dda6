//! The event source of a case.
//!
//! `Input` holds the test's messages, and all cases share it. For each case, it starts a `Feed`: a
//! queue or a stream that hands out events in the case's order and takes the function's answers,
//! until each message is done or given up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};

use super::cases::{FollowUp, Injection, Order, Sender, Sequence, Spread};
use super::receives::Receives;
use super::records;
use crate::sandbox::deliveries::Answer;
use crate::stream::Pauses;
use crate::{Queue, Sandbox, SqsMessage, Stream, StreamBatch, sqs};

/// The input of a test.
pub(super) enum Input {
    Messages(Messages),
    /// Events or HTTP requests. The kit wraps each in a queued message to retry it. Each message of
    /// a batch becomes a separate invocation, and those invocations run at the same time.
    Invocations(Messages),
    /// A stream, and the same one after its producer has sent everything twice.
    Stream(Box<Stream>, Option<Box<Stream>>),
}

#[derive(Default)]
pub(super) struct Messages {
    pub(super) all: Vec<SqsMessage>,
    /// The copies that the producer sends again, each with the id of its original.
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

    /// Returns the producer's copies that can arrive before the retry of their original. In a FIFO
    /// group or a shard, a copy always stays behind its original.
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

    /// Replaces the producer's copies, and returns the previous ones. A stream only loses its
    /// copies, and returns an empty list.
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

    /// Rebuilds the copy of each event from its original. A copy stays as it is if `make_copy`
    /// returns `None`.
    pub(super) fn renew_copies(&mut self, make_copy: fn(&str) -> Option<String>) {
        let Self::Invocations(invocations) = self else {
            return;
        };
        for (id, copy) in &mut invocations.copies {
            let first = invocations
                .all
                .iter()
                .find(|invocation| invocation.id() == id);
            if let Some(body) = first.and_then(|first| make_copy(first.body())) {
                *copy = copy.clone().field("body", body);
            }
        }
    }

    /// Returns whether these are SQS messages of which one can overtake another.
    pub(super) fn has_reversible_messages(&self) -> bool {
        matches!(self, Self::Messages(messages) if messages.reversed() != messages.all)
    }

    /// Returns whether separate environments can work on this input at the same time.
    pub(super) fn can_run_apart(&self) -> bool {
        match self {
            Self::Messages(messages) | Self::Invocations(messages) => {
                let all = messages.all.iter();
                lanes(all.map(|message| (message.fifo_group(), ()))).len() > 1
            }
            Self::Stream(stream, _) => stream.busy_shards() > 1,
        }
    }

    /// Starts a queue or a stream that delivers this input in this order.
    pub(super) fn feed(&self, sandbox: &Sandbox, order: Order, receives: &Receives) -> Feed<'_> {
        let Order { sequence, spread } = order;
        let is_twice = sequence == Sequence::Twice;
        let is_apart = spread == Spread::Apart;
        let is_alone = matches!(spread, Spread::Alone | Spread::Warm(_));
        let messages = match self {
            Self::Messages(messages) | Self::Invocations(messages) => messages,
            Self::Stream(once, twice) => {
                let stream = match twice {
                    Some(twice) if is_twice => twice,
                    _ => once,
                };
                let stream =
                    stream.copy_in(sandbox, |name| receives.base + receives.spare_for(name));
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
        // The timestamps show the order in which the test gave the messages, even if the messages
        // arrive in another order.
        sandbox
            .timestamps()
            .send(&messages.all, sandbox.clock().time());
        let mut queue = Queue::new().max_receive_count(receives.base);
        if is_apart {
            queue = queue.batch_size(usize::MAX);
        } else if is_alone || (!self.is_sqs() && spread != Spread::Together) {
            queue = queue.batch_size(1);
        }
        if sequence == Sequence::Reversed {
            queue.send(&messages.reversed());
        } else {
            queue.send(&messages.all);
        }
        if is_twice {
            queue.send(messages.copies.iter().map(|(_, copy)| copy));
        }
        queue.add_receives(|id| receives.spare_for(messages.first_id(id)));
        if sequence == Sequence::ReceivedBefore {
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

    /// Returns the input without the producer's copies, and without the messages or stream records
    /// that have these ids or sequence numbers.
    pub(super) fn without(&self, names: &BTreeSet<String>) -> Self {
        let rest = |messages: &Messages| {
            let mut all = messages.all.clone();
            all.retain(|message| !names.contains(message.id()));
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
        match event["Records"].as_array() {
            Some(records) if self.is_sqs() => sqs::message_ids(records),
            _ => Vec::new(),
        }
    }
}

impl Messages {
    /// Returns the id of the original if `id` belongs to a producer's copy, and otherwise `id`
    /// itself.
    fn first_id<'a>(&'a self, id: &'a str) -> &'a str {
        let copy = self.copies.iter().find(|(_, copy)| copy.id() == id);
        copy.map_or(id, |(first, _)| first)
    }

    /// Returns the messages in reverse order, except that those of one FIFO group keep their order.
    fn reversed(&self) -> Vec<SqsMessage> {
        let lanes = lanes(
            self.all
                .iter()
                .map(|message| (message.fifo_group(), message.clone())),
        );
        lanes.into_iter().rev().flatten().collect()
    }
}

/// Splits messages into lanes, which may overtake each other. Each FIFO group is a lane, and so is
/// each message without a group.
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
        /// The last event of each shard, and how many times in a row that event was delivered.
        last: BTreeMap<usize, (Value, u32)>,
        /// The growing pauses between retries, in a case that retries at once. With `None`, a retry
        /// instead waits out the timeout of an invocation that may still hold a key.
        pauses: Option<Pauses>,
        /// Whether an earlier invocation may still hold a key, because there was a fault or a
        /// repeated batch since the last wait.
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
                *ids = lanes.iter().map(|lane| sqs::message_ids(lane)).collect();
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
                while order.spread == Spread::Apart || batches.is_empty() {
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
                    // A batch that has reached its limit of deliveries is never finished. It blocks
                    // its shard, while the other shards continue.
                    batches.extend((*count <= next.max_deliveries).then_some(next));
                }
                if order.sequence == Sequence::Reversed {
                    batches.reverse();
                }
                let events = batches.iter().map(|batch| batch.event().clone());
                (!batches.is_empty()).then(|| events.collect())
            }
        }
    }

    /// Returns the message ids in the last events. For a stream, it returns the shard and position
    /// of each record.
    pub(super) fn last_delivered(&self) -> Vec<String> {
        match self {
            Self::Queue { ids, .. } => ids.concat(),
            Self::Stream { batches, .. } => {
                batches.iter().flat_map(StreamBatch::positions).collect()
            }
        }
    }

    /// Applies the function's answers to the last events, and prepares the next delivery as the
    /// injection's `FollowUp` asks.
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
                    if let Answer::Other {
                        response: Value::Array(responses),
                        ..
                    } = answer
                    {
                        for (id, response) in ids.iter().zip(responses) {
                            queue.change_body(id, |event| {
                                records::redelivered_event(event, response)
                            });
                        }
                    }
                    ids.retain(|id| answer.redelivers(id));
                }
                queue.finish(sandbox, batch, &Answer::Response(ids.concat()));
                match follow_up {
                    FollowUp::Redelivery | FollowUp::RedeliveryLater | FollowUp::Resume => {}
                    FollowUp::TakeOver | FollowUp::NextGoesFirst => {
                        sandbox.advance(sandbox.visibility_timeout())
                    }
                    FollowUp::RedeliveryAtOnce => queue.show(),
                    FollowUp::RedeliverySoon => {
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
                        queue.redrive(|id| messages.movable.iter().any(|movable| movable == id));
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
                if follow_up == FollowUp::RedeliveryAtOnce {
                    *pauses = Some(Pauses::new());
                }
                for (batch, answer) in batches.iter().zip(answers) {
                    let response = match answer {
                        Answer::Other { response, .. } => Some(response),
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
            // If the function itself sent the dead letter, it has a new id and may lack the
            // original message id. It is then matched by its body.
            let id = [dead.id(), dead.identity()].map(|id| messages.first_id(id));
            let id =
                (id.into_iter()).find(|id| messages.all.iter().any(|message| message.id() == *id));
            let same = messages.all.iter().filter(|message| match id {
                Some(id) => message.id() == id,
                None => message.body() == dead.body(),
            });
            Vec::from_iter(same.map(|message| message.id().to_owned()))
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
