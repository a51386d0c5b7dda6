//! The process around the protocol: its clock, panics of user code, and Tokio's budget and threads.

pub(crate) mod clock;
pub(crate) mod fairness;
pub(crate) mod panic;
pub(crate) mod threads;
