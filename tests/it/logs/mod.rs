//! Log lines and metrics.

mod debug;
mod levels;
mod long_errors;
#[cfg(feature = "emf")]
mod metrics;
