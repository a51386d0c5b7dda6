//! Tells apart the `run`s that are inside each other.

use std::sync::atomic::{AtomicU64, Ordering};

/// Identifies one `Idempotency` and its clones within the process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct InstanceId(u64);

impl InstanceId {
    pub(crate) fn unique() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// Two `run`s with equal ids certainly have the same record. A table's name could not prove that,
/// because another Region or account can have a table of the same name.
#[derive(PartialEq, Eq)]
pub(crate) struct RunId {
    pub(crate) instance: InstanceId,
    pub(crate) record_id: String,
}
