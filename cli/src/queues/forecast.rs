//! Helpers that say what an [`Assessment`] means for a move, and the texts that `replay-check` and
//! `redrive` share.

use std::time::{Duration, SystemTime};

use lambda_idempotency::Forecast;
use lambda_idempotency::internal::{Moment, Record, Status};

use super::assessment::Assessment;
use crate::explain::Topic;
use crate::output::tell;
use crate::records::has_work;

/// The reason why a message is held if a move would change its key.
pub(super) const LOSES_STEPS: &str =
    "it has no room for its original message id, so its steps would run again";

/// The reason why a message is held if the last attempt for its key had a different body.
pub(super) const OVERTAKES: &str = "a message with a different body may be using its key";

/// The reason why a message is held if its record does not last until its delivery.
pub(super) const EXPIRED: &str =
    "its record has expired or soon will, so a redrive can repeat its work";

/// The reason why a message of a FIFO queue is held behind another message.
pub(super) const WAITING: &str = "an earlier message of its message group is not done";

/// The caveat for a message that gets another key by its move.
pub(super) const LOSES_KEY: &str = "without room for the original message id, each copy of a message gets a new key and can repeat the work";

/// The caveat for a completed record without a fingerprint, which can't show which body was
/// applied.
pub(super) const KEY_ONLY: &str = "key only: the record has no fingerprint";

/// The time that a moved message is assumed to wait for its delivery, at most.
const MAX_WAIT: Duration = Duration::from_hours(1);

/// Returns whether the key is done, and its record does not say with which payload.
pub(super) fn is_key_only(assessment: &Assessment) -> bool {
    let record = assessment.record.as_ref();
    assessment.is_done && record.is_some_and(|record| record.fingerprint.is_none())
}

/// Returns whether the message would take its key from another payload, whose retry may be waiting.
pub(super) fn overtakes(assessment: &Assessment) -> bool {
    matches!(assessment.forecast, Forecast::Run) && assessment.is_begun_with_another_payload
}

/// Returns whether the message's record can't be read. The function may still claim the key, and
/// then repeats the work.
pub(super) fn has_unreadable_record(assessment: &Assessment) -> bool {
    assessment.has_record
        && assessment.record.is_none()
        && matches!(assessment.forecast, Forecast::Fail(_))
}

/// Returns whether the record may expire before the moved message is delivered.
pub(super) fn ends_soon(assessment: &Assessment) -> bool {
    assessment.record.as_ref().is_some_and(is_about_to_end)
}

pub(super) fn is_about_to_end(record: &Record) -> bool {
    record
        .expiration
        .is_some_and(|end| end < Moment::at(SystemTime::now() + MAX_WAIT).seconds)
}

/// Returns whether the message would run, perhaps after its record has expired with its steps. A step
/// without a result counts, too, because it would then call as if for the first time.
pub(super) fn outlives_steps(assessment: &Assessment) -> bool {
    let has_steps = |record: &Record| record.status != Status::Completed && has_work(record);
    matches!(assessment.forecast, Forecast::Run)
        && assessment.record.as_ref().is_some_and(has_steps)
        && ends_soon(assessment)
}

/// Explains why the handler would not run for a message that is not known to be done.
pub(super) fn why_it_would_not_run(assessment: &Assessment) -> (Topic, &'static str) {
    match &assessment.forecast {
        _ if assessment.is_parked => (Topic::Parked, "its key belongs to a parked stream record"),
        _ if assessment.is_done_with_another_payload => (
            Topic::BodyDiffers,
            "its key was completed with a different body",
        ),
        Forecast::InProgress(_) => (Topic::InProgress, "a running attempt holds its key"),
        Forecast::Fail(error) if error.is_payload_mismatch() => {
            (Topic::BodyDiffers, "its key was used with a different body")
        }
        _ if has_unreadable_record(assessment) => (Topic::Unreadable, "its record can't be read"),
        _ if assessment.record_id.is_none() => (
            Topic::NoKey,
            "it lacks what --key, --envelope or --fingerprint-at names",
        ),
        _ => (Topic::Unreadable, "the function would fail at its record"),
    }
}

/// Tells the user to check the options if some messages lack what the options name.
pub(super) fn tell_unreadable(count: usize) {
    if count > 0 {
        tell(&format!(
            "{count} messages lack the key, envelope or value that the options name: check --key, --envelope and --fingerprint-at"
        ));
    }
}
