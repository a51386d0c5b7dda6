//! Ctrl-C, or a request to terminate, during long work.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[cfg(unix)]
use tokio::signal::unix;

use crate::output::tell;

/// Lets the first Ctrl-C end the work between two requests, so that its result is still told. The second ends the
/// process.
pub(crate) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Begins to listen.
    pub(crate) fn listen() -> Self {
        let is_asked = Arc::new(AtomicBool::new(false));
        #[cfg(unix)]
        if let Ok(mut terminate) = unix::signal(unix::SignalKind::terminate()) {
            let flag = Arc::clone(&is_asked);
            tokio::spawn(async move {
                terminate.recv().await;
                flag.store(true, Ordering::Relaxed);
            });
        }
        let flag = Arc::clone(&is_asked);
        tokio::spawn(async move {
            while tokio::signal::ctrl_c().await.is_ok() {
                if flag.swap(true, Ordering::Relaxed) {
                    // As a shell reports a process that SIGINT has ended.
                    std::process::exit(130);
                }
                tell("stopping after this request; press Ctrl-C again to end at once");
            }
        });
        Self(is_asked)
    }

    pub(crate) fn is_asked(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
