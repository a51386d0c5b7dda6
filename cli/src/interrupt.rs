//! Handles Ctrl-C, a closed terminal and SIGTERM during long work. A signal only sets a flag, which
//! the work checks between requests.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

#[cfg(unix)]
use tokio::signal::unix;

use crate::failure::Failure;
use crate::output::{self, tell};

static IS_ASKED: AtomicBool = AtomicBool::new(false);

/// Starts to listen for signals. The first signal stops the work between two requests, so that its
/// result is still printed. The second ends the process.
pub(crate) fn listen() {
    #[cfg(unix)]
    if let Ok(mut terminate) = unix::signal(unix::SignalKind::terminate()) {
        tokio::spawn(async move {
            while terminate.recv().await.is_some() {
                ask(15);
            }
        });
    }
    #[cfg(unix)]
    if ends_at_hangup()
        && let Ok(mut hangup) = unix::signal(unix::SignalKind::hangup())
    {
        // Closing a terminal can send SIGHUP several times, so it never counts as a second signal.
        tokio::spawn(async move {
            hangup.recv().await;
            IS_ASKED.store(true, Ordering::Relaxed);
        });
    }
    tokio::spawn(async {
        while tokio::signal::ctrl_c().await.is_ok() {
            ask(2);
        }
    });
}

/// Returns whether SIGHUP is known to end the process. Under `nohup` it is ignored, which the
/// command can find out only on Linux.
#[cfg(unix)]
fn ends_at_hangup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    // The lowest bit is that of SIGHUP.
    ignored
        .is_some_and(|mask| u128::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & 1 == 0))
}

fn ask(signal: i32) {
    if IS_ASKED.swap(true, Ordering::Relaxed) {
        // Shells use this exit code for a process that a signal has ended.
        std::process::exit(128 + signal);
    }
    tell("stopping after this request; press Ctrl-C again to end at once");
}

pub(crate) fn is_asked() -> bool {
    IS_ASKED.load(Ordering::Relaxed)
}

/// Asks as [`output::confirm`] does, but also takes a signal for a no. After [`listen`], a signal no
/// longer ends the wait for an answer.
pub(crate) async fn confirm(question: String, otherwise: &'static str) -> Result<(), Failure> {
    // Tokio would wait for a blocking task of its own before the process ends.
    let asking = std::thread::spawn(move || output::confirm(&question, otherwise));
    while !asking.is_finished() {
        if is_asked() {
            return Err(Failure::new(otherwise.to_owned()));
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    asking
        .join()
        .unwrap_or_else(|_| Err(Failure::new(otherwise.to_owned())))
}
