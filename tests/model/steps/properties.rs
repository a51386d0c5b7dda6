//! The invariants of steps, and those of the record that steps could break.

use stateright::Property;

use super::Steps;
use super::state::State;

pub(super) const NEVER_AGAIN: &str =
    "S1: no attempt calls a step that was finished when it took the key";
pub(super) const KEPT: &str =
    "S1: the result of a finished call is kept while the life of its record lasts";
pub(super) const ONE_RESULT: &str = "S2: every attempt continues with the stored result";
pub(super) const SAME_LIFE: &str = "S13: no result crosses lives of a key or payloads";
pub(super) const NO_OPEN_STEP: &str =
    "S4: nothing is committed after a step whose result has not reached the handler";
pub(super) const ONLY_RESULTS_REFUSE: &str =
    "S13: without fingerprints, only steps refuse another payload";
pub(super) const ONE_PROVIDER: &str = "S8, S9: of two providers, only one is called";
pub(super) const BOOKED: &str =
    "S8, S10: a commit has the result of each step that was ever called";
pub(super) const BOUND: &str = "S7: no call has the key of a call that another payload has made";
pub(super) const HONEST: &str = "I8: a failure that is certain stays one";
pub(super) const OWNED: &str =
    "I10: no attempt gets the result of another owner, or continues its steps";
const ONE_COMMIT: &str = "I1: at most one transaction of a key is committed while its record lives";
pub(super) const FENCED: &str =
    "I4: only the holder changes a record, or a claim that its condition allows";

pub(super) fn all() -> Vec<Property<Steps>> {
    vec![
        Property::always(NEVER_AGAIN, |_, state: &State| !state.broken.called_again),
        Property::always(KEPT, |_, state: &State| !state.broken.lost_result),
        Property::always(ONE_RESULT, |_, state: &State| !state.broken.another_result),
        Property::always(SAME_LIFE, |_, state: &State| !state.broken.another_life),
        Property::always(NO_OPEN_STEP, |_, state: &State| !state.broken.open_step),
        Property::always(ONLY_RESULTS_REFUSE, |_, state: &State| {
            !state.broken.refused_duplicate
        }),
        Property::always(ONE_PROVIDER, |_, state: &State| {
            !state.broken.second_provider
        }),
        Property::always(BOOKED, |_, state: &State| !state.broken.unbooked_call),
        Property::always(BOUND, |_, state: &State| {
            !state.broken.call_of_another_payload
        }),
        Property::always(HONEST, |_, state: &State| !state.broken.honesty),
        Property::always(OWNED, |_, state: &State| !state.broken.another_owner),
        Property::always(ONE_COMMIT, |_, state: &State| !state.broken.committed_twice),
        Property::always(FENCED, |_, state: &State| !state.broken.fencing),
    ]
}
