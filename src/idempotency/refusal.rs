//! Turns the verdict on a refused message into its report.
//!
//! Waiting, parking and skipping make further attempts, so `sources` does them before there is a report.

use super::parked::ParkedMark;
use crate::error::{Error, ErrorKind, Progress};
use crate::protocol::verdict::{Retry, Verdict};
use crate::report::{Outcome, Reason, Report, outcome_of};

/// Changes a report as the verdict demands.
pub(crate) fn follow_verdict(report: &mut Report, retry: Retry) {
    if let Some(error) = report.error.take() {
        match (error.verdict(retry), error.other_payload()) {
            (Verdict::Replay, Some(Progress::Completed { result, .. })) => {
                (report.outcome, report.reason) =
                    (Outcome::Duplicate, Some(Reason::PayloadMismatch));
                report.result.clone_from(result);
            }
            (Verdict::Defer, Some(Progress::Claimed { until })) => {
                let what = "a request with another query or body holds the key; call again later";
                let error = Error::new(ErrorKind::InProgress, what).with_held_until(*until);
                fail(report, error);
            }
            _ => report.error = Some(error),
        }
    }
    // To the engine, a parked key is a completed one. Only the stored result shows the difference.
    if report.outcome == Outcome::Duplicate
        && let Some(error) = ParkedMark::read(report.result.as_ref()).map(|mark| mark.error())
        && error.verdict(retry) != Verdict::Replay
    {
        fail(report, error);
    }
}

fn fail(report: &mut Report, error: Error) {
    (report.outcome, report.reason) = outcome_of(&error);
    (report.result, report.error) = (None, Some(error));
}
