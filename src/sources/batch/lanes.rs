//! Runs a batch in which some messages must keep their order.
//!
//! A *lane* is a sequence of messages that run one after another, such as a FIFO message group or
//! the stream records with one partition key. Different lanes run concurrently. After a failure
//! that a retry can repair, the remaining messages of that lane are reported as unprocessed.

use std::collections::{HashMap, HashSet};
use std::sync::Mutex;

use super::slots::Slots;
use crate::report::Reason;
use crate::runtime::clock::Clock;
use crate::runtime::mutex::locked;

/// The lane that a record belongs to. A lane is a sequence of messages that must run one after
/// another, such as a FIFO message group.
#[derive(Clone)]
pub(crate) enum Lane {
    /// The record runs after the earlier records of the lane with this name.
    Named(String),
    /// The record does not have to wait for any other.
    Alone,
    /// The record's lane cannot be read. It may be any lane, so no later record may start before
    /// this one is done.
    Unknown,
}

/// Whether the next message of a lane, such as a FIFO message group, may start.
#[derive(Clone)]
pub(crate) enum LaneState {
    /// The message may start. It counts toward this limit on the messages that run at once.
    Open(Slots),
    /// The message must not start, for example because an earlier message of its lane has failed.
    Stopped(Reason),
}

/// What the end of a message means for the later messages of its lane.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LaneEffect {
    GoesOn,
    /// The message has to be delivered again, and the later messages have to wait for it.
    Stops,
}

/// A part of a batch that has to finish before the next part starts. It ends with the batch, or
/// with a record whose lane (such as its FIFO message group) can't be read.
struct Segment<R> {
    /// The records of each known lane. The lanes are in the order of their first records.
    lanes: Vec<Vec<R>>,
    /// The position in `lanes` of each lane that has a name.
    positions: HashMap<String, usize>,
    unknown: Option<R>,
}

/// Runs a whole batch at once, as [`Lanes::run`] describes.
#[cfg(feature = "sqs")]
pub(crate) async fn run_lanes<R, Fut>(
    records: Vec<R>,
    find_lane: impl Fn(&mut R) -> Lane,
    concurrency: usize,
    clock: &dyn Clock,
    process: impl Fn(R, LaneState) -> Fut,
) where
    Fut: Future<Output = LaneEffect>,
{
    let mut lanes = Lanes::new(concurrency);
    lanes.run(records, find_lane, clock, process).await;
}

/// The lanes of one batch, which may arrive in several portions.
pub(crate) struct Lanes {
    slots: Slots,
    /// The state in which a lane begins, unless it has stopped in an earlier portion.
    state: LaneState,
    /// The names of the lanes that have stopped.
    stopped: HashSet<String>,
    /// Whether any lane has stopped, with or without a name.
    has_stopped: bool,
}

impl Lanes {
    /// Up to `concurrency` lanes run at once.
    pub(crate) fn new(concurrency: usize) -> Self {
        let slots = Slots::new(concurrency);
        Self {
            state: LaneState::Open(slots.clone()),
            slots,
            stopped: HashSet::new(),
            has_stopped: false,
        }
    }

    /// Calls `process` for the next records of the batch. `find_lane` puts each record into a lane, a
    /// sequence that runs in order, such as a FIFO message group.
    ///
    /// After a message has stopped its lane (I6), `process` still gets the remaining records, with
    /// `LaneState::Stopped`, so that it can report them. A record with an unknown lane may belong to
    /// any lane, so later records start only if no record up to that one has stopped its lane.
    pub(crate) async fn run<R, Fut>(
        &mut self,
        records: Vec<R>,
        find_lane: impl Fn(&mut R) -> Lane,
        clock: &dyn Clock,
        process: impl Fn(R, LaneState) -> Fut,
    ) where
        Fut: Future<Output = LaneEffect>,
    {
        let mut records = records.into_iter();
        while records.len() > 0 {
            let segment = next_segment(&mut records, &find_lane);
            self.run_together(segment.lanes, segment.positions, clock, &process)
                .await;
            if let Some(record) = segment.unknown {
                self.run_together(vec![vec![record]], HashMap::new(), clock, &process)
                    .await;
                if self.has_stopped {
                    self.state = LaneState::Stopped(Reason::Group);
                }
            }
        }
    }

    /// Runs lanes concurrently, and notes which of them have stopped.
    async fn run_together<R, Fut>(
        &mut self,
        lanes: Vec<Vec<R>>,
        positions: HashMap<String, usize>,
        clock: &dyn Clock,
        process: &impl Fn(R, LaneState) -> Fut,
    ) where
        Fut: Future<Output = LaneEffect>,
    {
        let mut stopped = HashSet::new();
        stopped.extend(
            (positions.iter()).filter_map(|(name, at)| self.stopped.get(name).and(Some(*at))),
        );
        let stopped = Mutex::new(stopped);
        let first_state = &self.state;
        let run_lane = |(at, lane): (usize, Vec<R>)| {
            let stopped = &stopped;
            Box::pin(async move {
                let mut state = first_state.clone();
                if locked(stopped).contains(&at) {
                    state = LaneState::Stopped(Reason::Group);
                }
                for record in lane {
                    if process(record, state.clone()).await == LaneEffect::Stops {
                        state = LaneState::Stopped(Reason::Group);
                        locked(stopped).insert(at);
                    }
                }
            })
        };
        let lanes = lanes.into_iter().enumerate();
        self.slots.for_each(lanes, clock, run_lane).await;
        let stopped = locked(&stopped);
        self.has_stopped |= !stopped.is_empty();
        let names = positions.into_iter().filter(|(_, at)| stopped.contains(at));
        self.stopped.extend(names.map(|(name, _)| name));
    }
}

/// Takes records up to and including the first one whose lane is unknown, and groups the others by
/// lane, so that the lanes can run concurrently.
fn next_segment<R>(
    records: &mut impl Iterator<Item = R>,
    find_lane: impl Fn(&mut R) -> Lane,
) -> Segment<R> {
    let mut lanes: Vec<Vec<R>> = Vec::new();
    let mut positions: HashMap<String, usize> = HashMap::new();
    for mut record in records {
        let name = match find_lane(&mut record) {
            Lane::Named(name) => name,
            Lane::Alone => {
                lanes.push(vec![record]);
                continue;
            }
            Lane::Unknown => {
                let unknown = Some(record);
                return Segment {
                    lanes,
                    positions,
                    unknown,
                };
            }
        };
        let at = *positions.entry(name).or_insert_with(|| {
            lanes.push(Vec::new());
            lanes.len() - 1
        });
        if let Some(lane) = lanes.get_mut(at) {
            lane.push(record);
        }
    }
    Segment {
        lanes,
        positions,
        unknown: None,
    }
}
