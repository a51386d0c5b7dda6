//! Lanes: messages that have an order among themselves run one after another, the others concurrently.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use super::slots::Slots;
use crate::report::{Outcome, Reason};
use crate::runtime::clock::Clock;

/// The place of a record in the order of its batch.
#[derive(Clone)]
pub(crate) enum Lane {
    /// It comes after the records before it in the lane of this name.
    Of(String),
    /// It has no order with any other record.
    Alone,
    /// It may belong to any lane, so nothing behind it may start before it is done.
    Unknown,
}

/// The state of a message's lane when its turn comes.
#[derive(Clone)]
pub(crate) enum LaneState {
    /// The message may run, in one of these slots. One without a lane always may.
    Open(Slots),
    /// The message does not start, as after an earlier one of its lane that is not done.
    Stopped(Reason),
}

/// The records of a batch up to and including the next one whose lane is not known.
struct Segment<R> {
    /// In the order of their first records.
    lanes: Vec<Vec<R>>,
    unknown: Option<R>,
}

/// Calls `process` for every record, in the order of its lane. Up to `concurrency` lanes run at once.
///
/// A lane stops at its first message that is not acknowledged (I6). A record whose lane is not known may belong
/// to any, so nothing behind it starts unless everything up to it is done.
pub(crate) async fn run_lanes<R, Fut>(
    records: Vec<R>,
    lane_of: impl Fn(&mut R) -> Lane,
    concurrency: usize,
    clock: &dyn Clock,
    process: impl Fn(R, LaneState) -> Fut,
) where
    Fut: Future<Output = Outcome>,
{
    let is_stopped = AtomicBool::new(false);
    let slots = Slots::new(concurrency);
    let mut state = LaneState::Open(slots.clone());
    let mut records = records.into_iter();
    while records.len() > 0 {
        let Segment { lanes, unknown } = next_segment(&mut records, &lane_of);
        for lanes in [lanes, Vec::from_iter(unknown.map(|record| vec![record]))] {
            slots
                .run(lanes, clock, |lane| {
                    Box::pin(async {
                        let mut state = state.clone();
                        for record in lane {
                            if !process(record, state.clone()).await.is_acknowledged() {
                                state = LaneState::Stopped(Reason::Group);
                                is_stopped.store(true, Ordering::Relaxed);
                            }
                        }
                    })
                })
                .await;
        }
        if is_stopped.load(Ordering::Relaxed) {
            state = LaneState::Stopped(Reason::Group);
        }
    }
}

fn next_segment<R>(
    records: &mut impl Iterator<Item = R>,
    lane_of: impl Fn(&mut R) -> Lane,
) -> Segment<R> {
    let mut lanes: Vec<Vec<R>> = Vec::new();
    let mut position: HashMap<String, usize> = HashMap::new();
    for mut record in records {
        let name = match lane_of(&mut record) {
            Lane::Of(name) => name,
            Lane::Alone => {
                lanes.push(vec![record]);
                continue;
            }
            Lane::Unknown => {
                let unknown = Some(record);
                return Segment { lanes, unknown };
            }
        };
        let at = *position.entry(name).or_insert_with(|| {
            lanes.push(Vec::new());
            lanes.len() - 1
        });
        if let Some(lane) = lanes.get_mut(at) {
            lane.push(record);
        }
    }
    Segment {
        lanes,
        unknown: None,
    }
}
