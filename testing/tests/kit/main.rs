//! The kit on handlers that are right, and on handlers that are wrong.

// A test may panic, and so may the code that supports it.
#![allow(clippy::indexing_slicing, clippy::unwrap_used)]
#![allow(missing_docs, reason = "the tests' names say it")]

mod batches;
mod boxed;
mod calls;
mod crashes;
mod early_retries;
mod every_fault;
mod gaps;
mod giving_up;
mod guards;
mod history;
mod leases;
mod locks;
mod meanwhile;
mod messages;
mod mistakes;
mod neighbors;
mod orders;
mod outages;
mod outcomes;
mod poison;
mod provider;
mod races;
mod reads;
mod recordings;
mod rejections;
mod retries;
mod sandbox;
#[cfg(feature = "outbox")]
mod sending;
mod setups;
mod shop;
mod steps;
mod stream;
mod time;
mod verdicts;
mod waiting;
