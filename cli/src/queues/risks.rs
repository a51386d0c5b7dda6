//! The harm that moving a message can do. `--accept` accepts all risks of a message at once, so the
//! output has to name each of them.

use aws_sdk_sqs::types::Message;
use lambda_idempotency::Forecast;

use super::assessment::Assessment;
use super::forecast::{is_key_only, outlives_steps};
use super::identity;
use super::judge::Judge;

/// Every message has this risk if its handler calls `run` with the message's key, for example to
/// reserve stock. So the printed report only counts the messages that have no other risk.
pub(super) const REUSES_RUN: &str =
    "has a `run` with results under its key, and may reuse them even if it is a correction";

pub(super) struct Risks {
    /// Whether a move changes the message's key while a record exists under the old key, or may
    /// exist because the key could not be read.
    pub(super) loses_record: bool,
    pub(super) repeats: bool,
    has_no_key: bool,
    would_run: bool,
    is_key_only: bool,
    reuses_run: bool,
    has_no_room: bool,
    /// Whether the key is the message id. A corrected message has a new id, so it never shares such
    /// a key.
    has_own_key: bool,
}

impl Risks {
    pub(super) fn new(
        message: &Message,
        assessment: &Assessment,
        has_run: bool,
        judge: &Judge,
    ) -> Self {
        let has_no_key = assessment.record_id.is_none();
        let loses_record = (assessment.has_record || has_no_key) && judge.loses_key(message);
        Self {
            loses_record,
            repeats: assessment.repeats_work || outlives_steps(assessment) || loses_record,
            has_no_key,
            would_run: matches!(assessment.forecast, Forecast::Run),
            is_key_only: is_key_only(assessment),
            reuses_run: has_run && !judge.uses_identity,
            has_no_room: judge.marked(message).filter(identity::fits).is_none(),
            has_own_key: judge.uses_identity,
        }
    }

    /// Returns whether the move is safe despite these risks. That is so if the message is certainly
    /// done, and the function would only delete it.
    pub(super) fn are_harmless(&self) -> bool {
        self.is_key_only && self.has_own_key && !self.repeats
    }

    /// Lists the risks, the worst first, as the end of a sentence about the message. Returns `None`
    /// if there are none.
    pub(super) fn text(&self) -> Option<String> {
        let all = [
            (self.repeats, "can repeat its work"),
            (self.has_no_key, "has no readable key, so it may run twice"),
            (
                self.is_key_only && !self.would_run,
                "is done by `key only`, so it is deleted even if it is a correction",
            ),
            (self.reuses_run, REUSES_RUN),
            (
                self.has_no_room,
                "has no room for its identity, so only its new message id names it after a move",
            ),
        ];
        let texts = all.into_iter().filter_map(|(is, text)| is.then_some(text));
        Some(texts.collect::<Vec<_>>().join("; it also ")).filter(|text| !text.is_empty())
    }
}
