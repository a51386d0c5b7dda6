//! The request to stop a worker: where it comes from, and how a task learns of it.

use std::io;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::select;
use tokio::sync::watch;

use crate::runtime::clock::Clock;

/// Tells a task of the worker whether it has to stop.
#[derive(Clone)]
pub(super) struct Stop(pub(super) watch::Receiver<bool>);

impl Stop {
    pub(super) fn is_requested(&self) -> bool {
        *self.0.borrow()
    }

    /// Sleeps for this long, or until the task has to stop.
    pub(super) async fn sleep(&mut self, clock: &dyn Clock, time: Duration) {
        // A test's clock may end the sleep at once. The other tasks have to get their turn even
        // then.
        tokio::task::yield_now().await;
        select(
            pin!(self.0.wait_for(|has_to_stop| *has_to_stop)),
            clock.sleep(time),
        )
        .await;
    }
}

/// Returns a future that completes at SIGTERM or Ctrl-C. It notices a signal from now on, even
/// before it is polled.
#[cfg(unix)]
pub(super) fn termination() -> io::Result<impl Future<Output = ()>> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        select(pin!(terminate.recv()), pin!(interrupt.recv())).await;
    })
}

/// Returns a future that completes at Ctrl-C.
#[cfg(not(unix))]
pub(super) fn termination() -> io::Result<impl Future<Output = ()>> {
    let mut interrupt = tokio::signal::windows::ctrl_c()?;
    Ok(async move {
        interrupt.recv().await;
    })
}
