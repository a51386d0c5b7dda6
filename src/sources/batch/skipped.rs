//! Saves a record that can never succeed, before its stream or pipe skips it (G7).

use std::future::ready;

use super::adapter::Circumstances;
use crate::engine::{AttemptReport, Protection, Surroundings};
use crate::error::Error;
use crate::protocol::fingerprint::Fingerprints;
use crate::protocol::machine::Mode;
use crate::protocol::owner::Owners;
use crate::protocol::record_id::Namespace;
use crate::protocol::retention::Retention;
use crate::protocol::verdict::Verdict;
use crate::report::{Outcome, Reason, Report};
use crate::transaction::Prepared;

/// A short retention is chosen for the sender's retries, and would leave an operator no time.
const MIN_RETENTION: Retention = Retention::days(60);

const RUNBOOK: &str = "docs/operating.md#a-stream-record-was-skipped";

/// What is saved of a skipped record.
pub(crate) struct SkippedContent {
    pub(crate) json: String,
    /// The SHA-256 of the content. Each delivery of the record must give the same hash.
    pub(crate) hash: String,
}

impl Circumstances<'_> {
    /// Returns the report of a record from a stream or a pipe. If its verdict is `Skip`, saves
    /// `content` first. `position` says where an operator finds the record in its stream.
    pub(crate) async fn report_or_skip(
        self,
        mut ended: AttemptReport,
        position: Option<&str>,
        content: impl FnOnce() -> SkippedContent,
    ) -> Report {
        let is_to_skip = |error: &Error| match error.verdict(self.redelivery) {
            Verdict::Skip => true,
            Verdict::Block
            | Verdict::FailAlone
            | Verdict::Wait
            | Verdict::Park
            | Verdict::Replay => false,
        };
        let cause = match ended.result {
            Err(error) if is_to_skip(&error) => error,
            _ => return self.report(ended),
        };
        let position = position.map_or_default(|position| format!(" at {position:?}"));
        let mut advice =
            "If you need that record, read it from the stream before it expires".to_owned();
        if self.shared.keeps_records() {
            // Boxed, so that the futures of all other records are no larger.
            let (id, saved) = Box::pin(self.save(content())).await;
            ended.totals.requests += saved.totals.requests;
            if let Err(error) = saved.result {
                ended.result = Err(error.with_note(&format!(
                    "while saving the record{position} in order to skip it. If it is too large, turn on \
                     parking for a stream: see {RUNBOOK}. It would be skipped for this reason: {cause}"
                )));
                return self.report(ended);
            }
            advice =
                format!("It is saved: pass {id:?} to `lambda-idempotency show`. More: {RUNBOOK}");
        }
        let reason = if cause.is_payload_mismatch() {
            Reason::PayloadMismatch
        } else {
            Reason::Condition
        };
        let text = format!(
            "the stream continues without the record{position}, because no retry can succeed. {advice}"
        );
        ended.result = Err(Error::new(cause.kind(), text).with_source(cause));
        Report {
            outcome: Outcome::Skipped,
            reason: Some(reason),
            ..self.report(ended)
        }
    }

    /// Commits a completed record whose result is `content`, and returns its id.
    async fn save(self, content: SkippedContent) -> (String, AttemptReport) {
        let key = format!("skipped#{}", content.hash);
        let id = Namespace::Runs.record_id(&self.shared.consumer, &key);
        let protection = Protection {
            // No handler runs, so a claim would protect nothing.
            mode: Mode::ClaimAtCommit,
            id: id.as_str().into(),
            fingerprints: Fingerprints::only(None),
            owners: Owners::default(),
            may_be_done: false,
            retention: self.shared.retention.max(MIN_RETENTION),
        };
        let write_set = Prepared {
            data: Some(content.json),
            ..Prepared::nothing()
        };
        let engine = &self.shared.engine;
        let saving = engine.attempt(
            protection,
            self.deadlines,
            engine.clock.now(),
            Surroundings::default(),
            |_| ready(Ok(write_set)),
        );
        (id, saving.await)
    }
}
