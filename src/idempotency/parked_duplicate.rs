//! Fails a message whose key a stream has parked. Parking sets a failed stream record aside and
//! completes its key, although the work is not done.

use super::parked::ParkedMark;
use crate::error::{Error, RecordError};
use crate::protocol::verdict::{Redelivery, Verdict};
use crate::report::{Outcome, Report, classify_error};

/// Turns the report of a duplicate into a failure if its key is parked, unless the verdict is `Replay`.
pub(crate) fn fail_if_parked(report: &mut Report, redelivery: Redelivery) {
    // To the engine, a parked key is a completed one. Only the stored result shows the difference.
    if report.outcome != Outcome::Duplicate {
        return;
    }
    let Some(ParkedMark {
        has_called_others, ..
    }) = ParkedMark::read(report.result.as_ref())
    else {
        return;
    };
    let error = Error::from(RecordError::Parked { has_called_others });
    match error.verdict(redelivery) {
        Verdict::Replay => {}
        Verdict::Block | Verdict::FailAlone | Verdict::Wait | Verdict::Skip | Verdict::Park => {
            (report.outcome, report.reason) = classify_error(&error);
            report.result = None;
            report.error = Some(error);
        }
    }
}
