//! The points just before and just after each call to a fake, at which a case can inject a fault.

use std::fmt;

use super::{Event, Stop, Wire};

/// Whether a call has taken effect yet.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Side {
    Before,
    After,
}

/// The point just before or just after a call to a fake.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CallPoint {
    pub(crate) side: Side,
    /// The name of the call, such as `charge`.
    pub(crate) call: String,
    /// Whether the fake can return an error here. `Provider` can, and `Calls` can't.
    pub(crate) can_fail: bool,
}

impl CallPoint {
    pub(crate) fn infallible(side: Side, call: &str) -> Self {
        Self {
            side,
            call: call.to_owned(),
            can_fail: false,
        }
    }

    pub(crate) fn fallible(side: Side, call: &str) -> Self {
        Self {
            can_fail: true,
            ..Self::infallible(side, call)
        }
    }
}

impl fmt::Display for CallPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.side {
            Side::Before => write!(f, "before a call of {:?}", self.call),
            Side::After => write!(f, "after a call of {:?}", self.call),
        }
    }
}

/// What goes wrong at a call point.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum CallFault {
    Crash,
    /// The call returns an error.
    Error,
    /// The call returns an error, and so does each later call of its name in this delivery.
    Outage,
}

/// The call points of one delivery.
pub(super) struct CallPoints {
    reached: Vec<CallPoint>,
    /// The planned fault, and the position of its call point in the delivery, counted from 0.
    planned: Option<(CallFault, usize)>,
}

impl CallPoints {
    fn has_crashed(&self) -> bool {
        matches!(self.planned, Some((CallFault::Crash, at)) if at < self.reached.len())
    }

    fn fails_the_last(&self) -> bool {
        match self.planned {
            Some((CallFault::Error, at)) => at + 1 == self.reached.len(),
            Some((CallFault::Outage, at)) => self.reached.get(at) == self.reached.last(),
            Some((CallFault::Crash, _)) | None => false,
        }
    }
}

impl Wire {
    /// Notes the call points from now on, and plans a fault at the point with this number.
    pub(crate) fn watch_calls(&self, planned: Option<(CallFault, usize)>) {
        self.state().supervision.call_points = Some(CallPoints {
            reached: Vec::new(),
            planned,
        });
    }

    /// Stops recording call points, and returns those that the function has reached.
    pub(crate) fn take_call_points(&self) -> Vec<CallPoint> {
        let points = self.state().supervision.call_points.take();
        points.map_or_default(|points| points.reached)
    }

    /// Records that the function has reached this point, and crashes it if the case plans a crash
    /// here. Returns whether the call may go ahead.
    ///
    /// A call to a fake may never await, so the crash has to unwind the stack to keep the following
    /// code from running. A destructor that makes a call during that unwinding gets `false`.
    pub(crate) fn passes(&self, point: CallPoint) -> bool {
        let mut state = self.state();
        state.supervision.callers.insert(tokio::task::try_id());
        let Some(points) = &mut state.supervision.call_points else {
            return true;
        };
        let had_crashed = points.has_crashed();
        if !had_crashed {
            points.reached.push(point.clone());
        }
        if !points.has_crashed() {
            return true;
        }
        drop(state);
        if !had_crashed {
            self.note_event(|| Event::Crash(point));
            self.stop(Stop::Crashed);
        }
        if !std::thread::panicking() {
            std::panic::resume_unwind(Box::new("the function has crashed"));
        }
        false
    }

    /// Returns whether a call has to return an error at the point that it has just passed.
    pub(crate) fn fails_call(&self) -> bool {
        let points = &self.state().supervision.call_points;
        points.as_ref().is_some_and(CallPoints::fails_the_last)
    }

    pub(crate) fn has_crashed_at_a_call(&self) -> bool {
        let points = &self.state().supervision.call_points;
        points.as_ref().is_some_and(CallPoints::has_crashed)
    }
}
