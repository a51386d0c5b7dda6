//! Helpers for running inside a process: the clock, the kind of host, mutexes, panics of user code, and
//! Tokio's cooperative budget and blocking threads.

pub(crate) mod clock;
pub(crate) mod fairness;
pub(crate) mod host;
pub(crate) mod mutex;
pub(crate) mod panic;
pub(crate) mod threads;
