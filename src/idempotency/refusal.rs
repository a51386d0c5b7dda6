//! Refuses a message whose key a stream has parked.

use super::parked::ParkedMark;
use crate::protocol::verdict::{Retry, Verdict};
use crate::report::{Outcome, Report, outcome_of};

/// Turns the report of a duplicate into a failure if its key is parked, unless the verdict is `Replay`.
pub(crate) fn fail_if_parked(report: &mut Report, retry: Retry) {
    // To the engine, a parked key is a completed one. Only the stored result shows the difference.
    if report.outcome == Outcome::Duplicate
        && let Some(error) = ParkedMark::read(report.result.as_ref()).map(|mark| mark.error())
        && error.verdict(retry) != Verdict::Replay
    {
        (report.outcome, report.reason) = outcome_of(&error);
        report.result = None;
        report.error = Some(error);
    }
}
