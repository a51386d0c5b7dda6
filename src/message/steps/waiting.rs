//! Holds back new steps until the handler has reached the steps that the record named at the claim.
//! A handler that takes another path than before thus can't make a second charge (S9).

use std::collections::{BTreeMap, BTreeSet};
use std::task::{Poll, Waker};

use super::StepName;

#[derive(Default)]
pub(super) struct Waiting {
    /// The steps that earlier attempts had begun according to the record at the time of the claim,
    /// and that the handler has not awaited yet. They hold back new calls, and the commit (S10).
    pub(super) unreached: BTreeSet<String>,
    /// The same for the steps of the parked record that this `run` reprocesses. They hold back new
    /// calls, but not the commit.
    pub(super) unreached_parked: BTreeSet<String>,
    /// The first step whose wait can never end, because the handler has skipped a step of an
    /// earlier attempt. Once this is set, all waiting steps fail.
    pub(super) stuck_step: Option<StepName>,
    /// The new steps that wait, by name.
    steps: BTreeMap<String, (StepName, Waker)>,
}

impl Waiting {
    /// Returns the steps that the handler has to reach before it begins a new one.
    pub(super) fn all_unreached(&self) -> impl Iterator<Item = &String> {
        self.unreached.union(&self.unreached_parked)
    }

    /// Notes that the handler has awaited this step, and wakes the waiting steps if no step of an
    /// earlier attempt is missing any more. Returns whether this step was missing.
    pub(super) fn reach(&mut self, step: &str) -> bool {
        let was_named = self.unreached.remove(step);
        let was_parked = self.unreached_parked.remove(step);
        if self.all_unreached().next().is_none() {
            self.wake_all();
        }
        was_named || was_parked
    }

    /// Polls the wait of the new step `step`. Is ready with `true` once the handler has awaited all
    /// steps that earlier attempts have begun, and with `false` if it never will.
    pub(super) fn poll(&mut self, step: &StepName, waker: &Waker) -> Poll<bool> {
        if self.stuck_step.is_some() {
            return Poll::Ready(false);
        }
        if self.all_unreached().next().is_none() {
            return Poll::Ready(true);
        }
        let entry = (step.clone(), waker.clone());
        self.steps.insert(step.text.clone(), entry);
        Poll::Pending
    }

    pub(super) fn has_waiting_step(&self) -> bool {
        !self.steps.is_empty()
    }

    /// Returns the waiting steps that were last polled with this waker.
    pub(super) fn steps_with(&self, waker: &Waker) -> Vec<StepName> {
        let steps = self.steps.values();
        let steps = steps.filter(|(_, kept)| kept.will_wake(waker));
        steps.map(|(step, _)| step.clone()).collect()
    }

    /// Makes all waiting steps fail, because the wait of `step` can never end.
    pub(super) fn give_up(&mut self, step: StepName) {
        self.stuck_step = Some(step);
        self.wake_all();
    }

    /// Makes the steps that are still waiting fail, because their handler has ended. Such steps can
    /// remain in tasks that the handler has spawned.
    pub(super) fn close(&mut self) {
        let first = self.steps.values().next().map(|(step, _)| step.clone());
        self.stuck_step = self.stuck_step.take().or(first);
        self.wake_all();
    }

    fn wake_all(&mut self) {
        for (_, waker) in std::mem::take(&mut self.steps).into_values() {
            waker.wake();
        }
    }
}
