//! Turns the verdict on a refused message into its report.
//!
//! Waiting and parking make further attempts, so `sources` does both before there is a report.

use super::parked::ParkedMark;
use crate::error::{Error, ErrorKind, Progress};
use crate::protocol::verdict::{Retry, Verdict};
use crate::report::{Outcome, Reason, Report, outcome_of};

/// Changes a report as the verdict demands. `position` says where an operator finds a stream record.
pub(crate) fn follow_verdict(report: &mut Report, retry: Retry, position: Option<&str>) {
    if let Some(error) = report.error.take() {
        match (error.verdict(retry), error.other_payload()) {
            (Verdict::Skip, _) => skip(report, error, position),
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

/// Acknowledges a stream record. Its report keeps the error, which the log shows at `ERROR`.
fn skip(report: &mut Report, error: Error, position: Option<&str>) {
    let position = position.map_or_else(String::new, |position| format!(" at {position:?}"));
    let what = format!(
        "the stream goes on without the record{position}, because no retry can succeed. If you need \
         that record, read it from the stream before it expires"
    );
    let reason = if error.is_payload_mismatch() {
        Reason::PayloadMismatch
    } else {
        Reason::Condition
    };
    report.error = Some(Error::new(error.kind(), what).with_source(error));
    (report.outcome, report.reason) = (Outcome::Skipped, Some(reason));
}
