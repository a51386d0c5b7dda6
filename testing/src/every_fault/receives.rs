//! The number of deliveries after which a source gives a message up.

use std::collections::BTreeSet;

/// The limits of one run.
pub(super) struct Receives {
    /// Those of each message.
    pub(super) of_all: u32,
    /// The further ones that make up for the faults of a case.
    pub(super) spare: u32,
    /// The names of the messages that are not done without faults. Spare deliveries could change their end.
    pub(super) always_failing: BTreeSet<String>,
}

impl Receives {
    /// Those of a run without faults.
    pub(super) const USUAL: Self = Self::of_each(5);

    pub(super) const fn of_each(receives: u32) -> Self {
        Self {
            of_all: receives,
            spare: 0,
            always_failing: BTreeSet::new(),
        }
    }

    /// Returns the spare deliveries of a message by its id, or of a record by its sequence number.
    pub(super) fn spare_of(&self, name: &str) -> u32 {
        u32::from(!self.always_failing.contains(name)) * self.spare
    }
}
