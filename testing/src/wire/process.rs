//! The process at the near end of a wire: it runs, stands still, or has crashed.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, MutexGuard, PoisonError};

use tokio::sync::{Mutex, watch};
use tokio::task;

use super::call_points::CallPoints;
use crate::delivery_tag::DeliveryTag;

/// The end of a process's work, or its interruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stop {
    /// The process is gone: don't poll its work again.
    Crashed,
    /// The process stands still, and goes on after [`Wire::resume`](super::Wire::resume).
    Stalled,
}

/// What a wire knows about its processes.
#[derive(Default)]
pub(super) struct Supervision {
    /// The stops that no run has seen yet.
    pub(super) stops: Vec<(DeliveryTag, Stop)>,
    /// The last stop was not in the task of a delivery.
    pub(super) has_stopped_task: bool,
    /// The tasks outside of deliveries that have stopped, or in which the library has sent a request.
    pub(super) spawned: HashSet<task::Id>,
    /// The number of running calls of `Wire::run`.
    pub(super) runs: usize,
    /// The process that has replaced the first one.
    pub(super) successor: Option<Process>,
    /// The spawned attempts of halted processes, each with its own.
    pub(super) left_behind: HashMap<task::Id, Process>,
    /// Present if requests are answered one by one.
    pub(super) request_lock: Option<Arc<Mutex<()>>>,
    pub(super) locks_taken: usize,
    /// The library tells when an invocation ends.
    pub(super) sees_ends: bool,
    /// An invocation has crashed, and no one could stop it.
    pub(super) is_down: bool,
    /// Present while calls to fakes are watched.
    pub(super) call_points: Option<CallPoints>,
    /// The tasks of a case that have called a fake, or have sent a request outside of an invocation.
    pub(super) callers: HashSet<Option<task::Id>>,
    /// The tasks of a case in which the library has sent a request.
    pub(super) attempts: HashSet<Option<task::Id>>,
}

impl Supervision {
    pub(super) fn note_task(&mut self) {
        if self.runs > 0 && DeliveryTag::current().is_untagged() {
            self.spawned.extend(task::try_id());
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct Process {
    state: watch::Sender<ProcessState>,
    /// The tasks of crashed invocations. Their service may go on to others.
    ended: Arc<std::sync::Mutex<HashSet<task::Id>>>,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum ProcessState {
    #[default]
    Running,
    /// Its spawned tasks stand still. This one is the test's task, which may have kept a client.
    HaltedBy(Option<task::Id>),
    Gone,
}

impl Process {
    pub(super) fn halt(self) -> Halted {
        self.state
            .send_replace(ProcessState::HaltedBy(task::try_id()));
        Halted(self)
    }

    /// Lets the requests and timers of these tasks stand still forever, except for the present one.
    pub(super) fn end_tasks(&self, tasks: impl Iterator<Item = task::Id>) {
        self.ended()
            .extend(tasks.filter(|task| Some(*task) != task::try_id()));
    }

    fn ended(&self) -> MutexGuard<'_, HashSet<task::Id>> {
        self.ended.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until it no longer exists.
    pub(super) async fn gone(&self) {
        let _ = self
            .state
            .subscribe()
            .wait_for(|state| *state == ProcessState::Gone)
            .await;
    }

    /// Waits while it is halted, and returns whether it still exists.
    pub(super) async fn goes_on(&self) -> bool {
        if task::try_id().is_some_and(|task| self.ended().contains(&task)) {
            std::future::pending::<()>().await;
        }
        let is_free = |state: &ProcessState| !matches!(state, ProcessState::HaltedBy(test) if *test != task::try_id());
        let state = *self.state.borrow();
        if !is_free(&state) {
            let _ = self.state.subscribe().wait_for(is_free).await;
        }
        *self.state.borrow() != ProcessState::Gone
    }
}

/// A process whose requests and timers stand still. Dropping it lets its tasks fail, so that they free their store.
pub(crate) struct Halted(Process);

impl Halted {
    pub(crate) fn go_on(&self) {
        self.0.state.send_replace(ProcessState::Running);
    }
}

impl Drop for Halted {
    fn drop(&mut self) {
        self.0.state.send_replace(ProcessState::Gone);
    }
}
