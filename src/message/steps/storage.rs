//! Where an attempt saves the results of its steps.

use std::sync::Mutex;

use super::RecordedSteps;
use super::states::StepStates;

pub(crate) enum StepStorage {
    /// Results are not saved, so each step makes its call every time. This applies in a unit test
    /// of a handler, and to a message without a key.
    NoRecord(Box<Mutex<StepStates>>),
    /// Steps are not available. Each step is blocked, with this reason.
    Off(&'static str),
    /// Results are saved in the idempotency record.
    Record(RecordedSteps),
}

impl StepStorage {
    /// The storage if steps were not turned on in the [builder](crate::IdempotencyBuilder).
    pub(crate) const NOT_ENABLED: Self = Self::Off(
        "steps are off, so its result would not be saved. Call `.strict_steps()` on the builder \
         of `Idempotency`. If the function is already deployed, first read \
         docs/changing.md#change-steps",
    );

    /// The storage with [`Claim::ByVersion`](crate::Claim::ByVersion).
    pub(crate) const BY_VERSION: Self = Self::Off(
        "`Claim::ByVersion` keeps no record, so its result would not be saved. Use \
         `.strict_steps()` and an idempotency table instead of that mode",
    );

    pub(crate) fn no_record() -> Self {
        Self::NoRecord(Box::default())
    }

    pub(crate) fn for_test() -> Self {
        let mut step_states = StepStates::default();
        step_states.is_in_test = true;
        Self::NoRecord(Box::new(Mutex::new(step_states)))
    }
}
