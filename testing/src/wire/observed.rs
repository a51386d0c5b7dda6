//! Keeps what a wire has seen of the function apart from what another party does on that wire.

use std::collections::HashSet;
use std::mem::take;

use tokio::task;

use super::call_points::CallPoints;
use super::{Sent, Wire};
use crate::delivery_tag::DeliveryTag;

/// What a wire has noted, and from which a test plans its cases and finds its gaps.
pub(crate) struct Observed {
    sent: Vec<(DeliveryTag, Sent)>,
    call_points: Option<CallPoints>,
    callers: HashSet<Option<task::Id>>,
    spawned: HashSet<task::Id>,
    sees_ends: bool,
}

impl Wire {
    /// Removes what the wire has noted so far, until [`put_back`](Self::put_back).
    pub(crate) fn set_aside(&self) -> Observed {
        let state = &mut *self.state();
        let supervision = &mut state.supervision;
        Observed {
            sent: take(&mut state.sent),
            call_points: supervision.call_points.take(),
            callers: take(&mut supervision.callers),
            spawned: take(&mut supervision.spawned),
            sees_ends: supervision.sees_ends,
        }
    }

    /// Restores what was set aside, and drops what the wire has noted since.
    pub(crate) fn put_back(&self, observed: Observed) {
        let state = &mut *self.state();
        let supervision = &mut state.supervision;
        state.sent = observed.sent;
        supervision.call_points = observed.call_points;
        supervision.callers = observed.callers;
        supervision.spawned = observed.spawned;
        supervision.sees_ends = observed.sees_ends;
    }
}
