//! Tokio's blocking threads, on which the HTTP client resolves names and handlers make blocking calls.
//!
//! A call in `spawn_blocking` keeps its thread when its handler is dropped. Once all threads are held, each new
//! connection and each such handler times out. So after a timeout an empty task is queued, which shows whether a
//! thread comes free.
//!
//! On Lambda, the process ends if that task gets no thread during 30 failures of a connection or handler, or 4
//! deadlines of a handler or `run`. They count only if they are as far apart as the longest took, and those of a
//! handler at least 0.5 s.

use std::io::{self, Write as _};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::task::JoinHandle;

pub(crate) const BLOCKED: &str = "every blocking thread of Tokio is held, so no blocking call \
     starts and no host name resolves. Set a timeout in the client that you call in \
     `spawn_blocking`, because nothing else can cancel such a call. If the calls do end, start \
     fewer of them at once";

/// The rounds after which the threads count as blocked. One may be a freeze of the execution environment.
const ROUNDS_TO_REPORT: u32 = 2;

/// A watch on the blocking threads. It costs nothing until something times out.
#[derive(Clone, Default)]
pub(crate) struct Threads {
    probe: Arc<Mutex<Option<Probe>>>,
}

struct Probe {
    task: JoinHandle<()>,
    /// The timeouts that the task has waited through. Those that overlap count once.
    rounds: u32,
    counted_at: Instant,
    /// The longest of them. The ever shorter ones at the end of an invocation are no rounds of their own.
    round: Duration,
}

impl Threads {
    /// Notes that a wait of this length has timed out, and returns whether blocked threads explain it.
    ///
    /// If they stay blocked on Lambda, it ends the process, which would otherwise spend the receives of every
    /// later message. To the protocol that is a crash. Elsewhere nothing may start the process again.
    pub(crate) fn are_blocked_after(&self, timeout: Duration, rounds_to_exit: u32) -> bool {
        let rounds = self.count(timeout);
        if rounds >= rounds_to_exit && std::env::var_os("AWS_LAMBDA_RUNTIME_API").is_some() {
            // A subscriber of `tracing` may be missing, or write too late.
            let _ = writeln!(
                io::stderr(),
                "ERROR the process ends, and Lambda starts a new one: {BLOCKED}"
            );
            std::process::exit(1);
        }
        rounds >= ROUNDS_TO_REPORT
    }

    fn count(&self, timeout: Duration) -> u32 {
        let mut probe = self.probe.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(waiting) = probe.as_mut().filter(|probe| !probe.task.is_finished()) {
            waiting.round = waiting.round.max(timeout);
            if waiting.counted_at.elapsed() >= waiting.round {
                waiting.rounds = waiting.rounds.saturating_add(1);
                waiting.counted_at = Instant::now();
            }
            return waiting.rounds;
        }
        *probe = Handle::try_current().ok().map(|runtime| Probe {
            task: runtime.spawn_blocking(|| ()),
            rounds: 0,
            counted_at: Instant::now(),
            round: timeout,
        });
        0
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
            assert_eq!(threads.count(Duration::from_secs(seconds)), 0);
        }
    }
}
