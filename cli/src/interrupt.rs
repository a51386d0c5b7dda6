//! Ctrl-C, or a request to terminate, during long work.

use std::sync::atomic::{AtomicBool, Ordering};

#[cfg(unix)]
use tokio::signal::unix;

use crate::output::tell;

static IS_ASKED: AtomicBool = AtomicBool::new(false);

/// Lets the first signal end the work between two requests, so that its result is still told. The second ends the
/// process.
pub(crate) fn listen() {
    #[cfg(unix)]
    if let Ok(mut terminate) = unix::signal(unix::SignalKind::terminate()) {
        tokio::spawn(async move {
            while terminate.recv().await.is_some() {
                ask(15);
            }
        });
    }
    tokio::spawn(async {
        while tokio::signal::ctrl_c().await.is_ok() {
            ask(2);
        }
    });
}

fn ask(signal: i32) {
    if IS_ASKED.swap(true, Ordering::Relaxed) {
        // As a shell reports a process that the signal has ended.
        std::process::exit(128 + signal);
    }
    tell("stopping after this request; press Ctrl-C again to end at once");
}

pub(crate) fn is_asked() -> bool {
    IS_ASKED.load(Ordering::Relaxed)
}
