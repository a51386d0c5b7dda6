//! The simulated process that sends requests over a wire. It is running, halted or gone.
//!
//! The kit cannot kill a task that the function has spawned. Instead, each request and each timer
//! checks the state of its `Process`, and waits while that process is halted.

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
    /// The process is paused, and continues after [`Wire::resume`](super::Wire::resume).
    Stalled,
}

/// What a wire knows about its processes.
#[derive(Default)]
pub(super) struct Supervision {
    /// The crashes and stalls that no call of `Wire::run` has picked up yet.
    pub(super) stops: Vec<(DeliveryTag, Stop)>,
    /// Whether the last crash or stall happened in a spawned task, and not in the task of a
    /// delivery.
    pub(super) has_stopped_task: bool,
    /// The spawned tasks that have crashed or stalled, or in which the library has sent a request.
    pub(super) spawned: HashSet<task::Id>,
    /// The number of running calls of `Wire::run`.
    pub(super) runs: usize,
    /// The current process, once the first one has been halted.
    pub(super) successor: Option<Process>,
    /// The spawned tasks of halted processes, each with the process that it belongs to.
    pub(super) left_behind: HashMap<task::Id, Process>,
    /// The lock that makes requests run one at a time, or `None` if they may overlap.
    pub(super) request_lock: Option<Arc<Mutex<()>>>,
    pub(super) locks_taken: usize,
    /// Whether the function has the observer from `Wire::ends`, which tells the wire when an
    /// invocation ends.
    pub(super) sees_ends: bool,
    /// Whether an invocation has crashed that the kit could not stop. Its requests are rejected
    /// until it ends.
    pub(super) is_down: bool,
    /// Present while calls to fakes are watched.
    pub(super) call_points: Option<CallPoints>,
    /// The tasks of a case that have called a fake, or have sent a request outside of an
    /// invocation.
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
    /// The spawned tasks of crashed invocations. They stay blocked, while the same service may
    /// handle further invocations.
    ended: Arc<std::sync::Mutex<HashSet<task::Id>>>,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum ProcessState {
    #[default]
    Running,
    /// The process's spawned tasks are blocked. The id is that of the test's task, which is not
    /// blocked, because it may still use a client of this process.
    HaltedBy(Option<task::Id>),
    Gone,
}

impl Process {
    pub(super) fn halt(self) -> Halted {
        self.state
            .send_replace(ProcessState::HaltedBy(task::try_id()));
        Halted(self)
    }

    /// Blocks the requests and timers of these tasks forever. The calling task is left out.
    pub(super) fn end_tasks(&self, tasks: impl Iterator<Item = task::Id>) {
        self.ended()
            .extend(tasks.filter(|task| Some(*task) != task::try_id()));
    }

    fn ended(&self) -> MutexGuard<'_, HashSet<task::Id>> {
        self.ended.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the process is gone.
    pub(super) async fn gone(&self) {
        let _ = self
            .state
            .subscribe()
            .wait_for(|state| *state == ProcessState::Gone)
            .await;
    }

    /// Waits while the process is halted, and returns whether it still exists. In a task of a
    /// crashed invocation, it never returns.
    pub(super) async fn may_continue(&self) -> bool {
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

/// A process whose requests and timers are blocked. When this guard is dropped, the requests fail,
/// so that the tasks end and release the case's DynamoDB.
pub(crate) struct Halted(Process);

impl Halted {
    pub(crate) fn resume(&self) {
        self.0.state.send_replace(ProcessState::Running);
    }
}

impl Drop for Halted {
    fn drop(&mut self) {
        self.0.state.send_replace(ProcessState::Gone);
    }
}
