//! Notices when all of Tokio's blocking threads are stuck, and ends the process on Lambda.
//!
//! A call in `spawn_blocking` keeps its thread even after its handler is dropped. Once such calls
//! hold all threads, no host name resolves, and every handler that needs a thread times out. Lambda
//! does not replace the process, because the crate stops each handler before the function's
//! timeout.
//!
//! So after a timeout, `Threads` queues an empty blocking task, the probe. While the probe gets no
//! thread, further timeouts are counted in rounds. Timeouts that overlap count as one round. After
//! two rounds, errors name the cause. [`TimedOut`] says after how many the process ends.

use std::collections::HashMap;
use std::io::{self, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use crate::runtime::mutex::locked;

pub(crate) const BLOCKED: &str = "every blocking thread of Tokio is held, so no blocking call \
     starts and no host name resolves. Set a timeout in the client that you call in \
     `spawn_blocking`, because nothing else can cancel such a call. If the calls do end, start \
     fewer of them at once";

/// Errors name the blocked threads as their cause after this many rounds, that is, timeouts that do
/// not overlap. One round proves nothing, because Lambda may have frozen the process in between.
const ROUNDS_TO_REPORT: u32 = 2;

/// At most one handler error within this time counts as a sign of blocked threads. Otherwise, a
/// burst of handlers that fail at once could end the process.
const MIN_HANDLER_ROUND: Duration = Duration::from_millis(500);

/// Whether the process may be ended. There is one flag for all, because there is one process.
static MAY_EXIT: AtomicBool = AtomicBool::new(true);

/// Keeps every `Threads` from ending the process.
pub(crate) fn never_exit() {
    MAY_EXIT.store(false, Ordering::Relaxed);
}

/// A kind of timeout that blocked threads can cause. Each kind is counted separately, and has its
/// own limit at which the process ends.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum TimedOut {
    /// The crate has dropped a handler at its deadline.
    Deadline,
    /// A handler has failed. Any of its errors may stand for a timeout that it has set itself.
    InHandler,
    /// The store got no connection in time.
    Connecting,
}

impl TimedOut {
    fn rounds_to_exit(self) -> u32 {
        match self {
            // The number is low, because each of these costs a whole batch one delivery.
            Self::Deadline => 4,
            Self::InHandler | Self::Connecting => 30,
        }
    }
}

/// Detects that all of Tokio's blocking threads are stuck. It costs nothing until something times
/// out, or a handler fails or panics. Any error of a handler may stand for a timeout of its own.
#[derive(Clone, Default)]
pub(crate) struct Threads {
    probe: Arc<Mutex<Option<Probe>>>,
}

/// An empty blocking task that tests whether a thread is free, and the timeouts that have occurred
/// while the task was waiting for a thread.
struct Probe {
    task: JoinHandle<()>,
    rounds: HashMap<TimedOut, Rounds>,
}

/// Counts the timeouts of one kind. Timeouts that overlap, as in one batch, count as one round.
struct Rounds {
    count: u32,
    counted_at: Instant,
    /// The longest timeout so far, which is the least time between two rounds. Timeouts get ever
    /// shorter near the end of an invocation, and those must not count as rounds of their own.
    length: Duration,
}

impl Threads {
    /// Notes a timeout after a wait of this length, and returns whether blocked threads explain it.
    ///
    /// If the threads stay blocked, this ends the process, because every later message would fail
    /// too. The protocol treats that like any crash. Outside Lambda the process keeps running,
    /// because there may be nothing that restarts it.
    pub(crate) fn are_blocked_after(&self, kind: TimedOut, waited: Duration) -> bool {
        let waited = match kind {
            TimedOut::InHandler => waited.max(MIN_HANDLER_ROUND),
            TimedOut::Deadline | TimedOut::Connecting => waited,
        };
        let rounds = self.count(kind, waited);
        if rounds >= kind.rounds_to_exit()
            && MAY_EXIT.load(Ordering::Relaxed)
            && std::env::var_os("AWS_LAMBDA_RUNTIME_API").is_some()
        {
            // A subscriber of `tracing` may be missing, or write too late.
            let _ = writeln!(
                io::stderr(),
                "ERROR the process ends, and Lambda starts a new one: {BLOCKED}"
            );
            std::process::exit(1);
        }
        rounds >= ROUNDS_TO_REPORT
    }

    /// Notes a timeout, and returns how many rounds (timeouts that do not overlap) of this kind
    /// have passed while the test task got no thread. Queues a new test task if none is waiting.
    fn count(&self, kind: TimedOut, waited: Duration) -> u32 {
        let mut probe = locked(&self.probe);
        if probe.as_ref().is_none_or(|probe| probe.task.is_finished()) {
            *probe = Handle::try_current().ok().map(|runtime| Probe {
                task: runtime.spawn_blocking(|| ()),
                rounds: HashMap::new(),
            });
        }
        let Some(probe) = probe.as_mut() else {
            return 0;
        };
        let rounds = probe.rounds.entry(kind).and_modify(|rounds| {
            rounds.length = rounds.length.max(waited);
            if rounds.counted_at.elapsed() >= rounds.length {
                rounds.count = rounds.count.saturating_add(1);
                rounds.counted_at = Instant::now();
            }
        });
        let first = Rounds {
            count: 0,
            counted_at: Instant::now(),
            length: waited,
        };
        rounds.or_insert(first).count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_timeouts_after_a_long_one_are_no_rounds() {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.max_blocking_threads(1).build().unwrap();
        let _entered = runtime.enter();
        let (_answer, call) = std::sync::mpsc::channel::<()>();
        drop(runtime.spawn_blocking(move || call.recv()));
        let threads = Threads::default();
        for seconds in [3_600, 0, 0, 0] {
            assert_eq!(
                threads.count(TimedOut::Deadline, Duration::from_secs(seconds)),
                0
            );
        }
    }
}
