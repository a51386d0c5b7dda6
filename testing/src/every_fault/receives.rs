//! The number of deliveries after which a source gives a message up.

use std::collections::BTreeSet;

/// How often each message may be delivered in one run.
pub(super) struct Receives {
    /// The number of deliveries that every message gets.
    pub(super) base: u32,
    /// The number of extra deliveries, which make up for the faults of a case.
    pub(super) spare: u32,
    /// The ids or sequence numbers of the messages that fail even without faults. They get no extra
    /// deliveries, because those could change their outcome.
    pub(super) always_failing: BTreeSet<String>,
}

impl Receives {
    /// The limits of a run without faults.
    pub(super) const USUAL: Self = Self::new(5);

    pub(super) const fn new(receives: u32) -> Self {
        Self {
            base: receives,
            spare: 0,
            always_failing: BTreeSet::new(),
        }
    }

    /// Returns the number of extra deliveries for this message id or sequence number.
    pub(super) fn spare_for(&self, name: &str) -> u32 {
        u32::from(!self.always_failing.contains(name)) * self.spare
    }
}
