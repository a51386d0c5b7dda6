//! Decides whether a dead letter is moved, is done, or is held for a person to look at.
//!
//! [`decide`] makes no requests. `redrive` acts on its result, and `replay-check` prints the result
//! for a redrive without overrides, so the two commands agree. The callers handle what depends on
//! the queue as a whole: where a message came from, and whether it waits in a FIFO message group.

use aws_sdk_sqs::types::Message;
use lambda_idempotency::Forecast;
use lambda_idempotency::internal::Record;

use super::assessment::Assessment;
use super::conflicts::{Rival, is_open};
use super::forecast::{
    ends_soon, has_unreadable_record, outlives_steps, overtakes, why_it_would_not_run,
};
use super::holds::Reason;
use super::judge::{Judge, Verdict};
use super::risks::Risks;
use super::suspicion::Suspicion;
use crate::args::Redrive;
use crate::explain::Topic;

/// What the command knows about one of the function's own dead letters.
#[derive(Default)]
pub(super) struct Facts {
    pub(super) rival: Option<Rival>,
    /// The id of a rival that an earlier redrive has moved, unless the record shows which of
    /// the two bodies was applied.
    moved_rival: Option<String>,
    /// Why the forecast may be wrong, if it may.
    suspicion: Option<Suspicion>,
    /// Whether `--accept` can clear the suspicion. It can if the message would continue earlier
    /// work, and the only problem is that the record's fingerprint was made with other settings.
    is_suspicion_acceptable: bool,
    /// Why the handler would not run for the message, or `None` if it would run.
    obstacle: Option<(Topic, &'static str)>,
    is_done: bool,
    /// Whether work was done for the key, and its record has expired.
    repeats_work: bool,
    /// Whether the record with the message's steps may expire before the message is delivered.
    outlives_steps: bool,
    /// Whether the message would take its key from a different body that waits for its retry.
    overtakes: bool,
    /// Whether a move would change the message's key, and so separate it from its record.
    loses_record: bool,
    /// Whether a call to `Idempotency::run` has done work under the same key.
    has_run_record: bool,
    /// Whether the message could be lost or repeated if `--all` moved it although it would not run.
    is_unsafe_with_all: bool,
    /// The risks of a move that a person may have to accept, as the end of a sentence.
    risk: Option<String>,
    /// Whether the dead-letter queue is a FIFO queue.
    is_fifo: bool,
}

impl Facts {
    /// Collects all facts except `rival`, which the caller sets once it has read the other
    /// messages.
    pub(super) fn new(verdict: &Verdict, risks: &Risks, judge: &Judge, is_fifo: bool) -> Self {
        let assessment = &verdict.assessment;
        let would_run = matches!(assessment.forecast, Forecast::Run);
        // A record without steps lets any body run, so it may belong to a corrected message that is
        // waiting. That can't happen if the key is the message id.
        let is_begun = |record: &Record| !record.unsettled_steps().is_empty();
        let has_begun_step =
            !assessment.repeats_work && assessment.record.as_ref().is_some_and(is_begun);
        let continues =
            would_run && (assessment.steps > 0 || has_begun_step || judge.uses_identity);
        let uncompared = assessment.uncompared.as_ref();
        let is_about_settings =
            verdict.suspicion == uncompared.map(|stored| judge.uncompared(stored));
        Self {
            rival: None,
            moved_rival: if is_open(assessment) {
                verdict.moved_rival.clone()
            } else {
                None
            },
            suspicion: verdict.suspicion.clone(),
            is_suspicion_acceptable: continues && is_about_settings,
            obstacle: (!would_run).then(|| why_it_would_not_run(assessment)),
            is_done: assessment.is_done,
            repeats_work: assessment.repeats_work,
            outlives_steps: outlives_steps(assessment),
            overtakes: overtakes(assessment),
            loses_record: risks.loses_record,
            has_run_record: verdict.run.is_some(),
            is_unsafe_with_all: verdict.has_unread_key
                || may_be_lost(assessment, judge.uses_identity)
                || has_unreadable_record(assessment)
                || ends_soon(assessment),
            risk: if risks.are_harmless() {
                None
            } else {
                risks.text()
            },
            is_fifo,
        }
    }

    /// Returns the suspicion about the forecast, unless `--accept` clears it.
    fn suspicion(&self, overrides: &Overrides<'_>) -> Option<&Suspicion> {
        let is_cleared = self.is_suspicion_acceptable && overrides.accepts_by_id;
        if is_cleared {
            None
        } else {
            self.suspicion.as_ref()
        }
    }

    /// Returns the id of the conflicting message of an earlier redrive, unless `--instead-of`
    /// replaces that message.
    fn moved_rival(&self, overrides: &Overrides<'_>) -> Option<&String> {
        // If a record holds work of the moved message, the function would skip that work for the
        // replacement. Only a person can tell whose work the record of a `run` call holds.
        let may_replace =
            self.obstacle.is_none() && (!self.has_run_record || overrides.accepts_by_id);
        let rival = self.moved_rival.as_ref();
        rival.filter(|id| !may_replace || !overrides.instead_of.contains(id))
    }
}

/// The options of `redrive` that override a guard, as they apply to one message.
#[derive(Default)]
pub(super) struct Overrides<'a> {
    all: bool,
    repeat_expired: bool,
    repeat_steps: bool,
    instead_of: &'a [String],
    /// Whether `--accept` was passed, for whichever message.
    has_accept: bool,
    /// Whether `--accept` names this message by its id.
    accepts_by_id: bool,
    /// Whether `--accept all` was passed.
    accepts_all: bool,
}

impl<'a> Overrides<'a> {
    pub(super) fn new(arguments: &'a Redrive, message: &Message) -> Self {
        let accepts = |id: &str| arguments.accept.iter().any(|accepted| accepted == id);
        Self {
            all: arguments.all,
            repeat_expired: arguments.repeat_expired,
            repeat_steps: arguments.repeat_steps,
            instead_of: &arguments.instead_of,
            has_accept: !arguments.accept.is_empty(),
            accepts_by_id: accepts(message.message_id().unwrap_or_default()),
            accepts_all: accepts("all"),
        }
    }
}

/// What a redrive does with a message.
#[derive(Debug, PartialEq)]
pub(super) enum Action {
    Move,
    /// The message stays, because its key is completed.
    Done,
    /// The message stays until a person has dealt with the reason.
    Hold(Reason),
}

/// Decides what a redrive does with a message. If several reasons hold it, the first one counts.
pub(super) fn decide(facts: &Facts, overrides: &Overrides<'_>) -> Action {
    if let Some(rival) = &facts.rival {
        return Action::Hold(Reason::Conflict(rival.clone()));
    }
    if let Some(rival) = facts.moved_rival(overrides) {
        return Action::Hold(Reason::EarlierRedrive(rival.clone()));
    }
    if facts.repeats_work && !overrides.repeat_expired {
        return Action::Hold(Reason::Expired);
    }
    if let Some(suspicion) = facts.suspicion(overrides) {
        return Action::Hold(Reason::Unchecked(suspicion.clone()));
    }
    if facts.overtakes {
        return Action::Hold(Reason::KeyInUse);
    }
    let is_moved_by_all = overrides.all && !facts.is_unsafe_with_all && !facts.loses_record;
    if !is_moved_by_all && let Some((topic, why)) = facts.obstacle {
        return if facts.is_done {
            Action::Done
        } else {
            Action::Hold(Reason::WouldNotRun(topic, why))
        };
    }
    if facts.outlives_steps && !overrides.repeat_expired {
        return Action::Hold(Reason::Expired);
    }
    if facts.loses_record && !overrides.repeat_steps {
        return Action::Hold(Reason::NoRoom);
    }
    // A dry run sees only the front of each FIFO message group. An option such as
    // `--repeat-expired` alone would therefore cover messages that no one has looked at.
    let needs_accept = facts.is_fifo || overrides.has_accept;
    let is_accepted = overrides.accepts_by_id || overrides.accepts_all;
    match &facts.risk {
        Some(risk) if needs_accept && !is_accepted => {
            Action::Hold(Reason::NeedsAccept(risk.clone()))
        }
        _ => Action::Move,
    }
}

/// Returns whether the later messages of a FIFO message group have to wait for this message.
///
/// They need not wait for a message that is moved or certainly done. That includes a done message
/// that is held only because its record has expired.
pub(super) fn blocks_group(action: &Action, facts: &Facts, overrides: &Overrides<'_>) -> bool {
    match action {
        Action::Move | Action::Done => false,
        Action::Hold(Reason::Conflict(_) | Reason::EarlierRedrive(_) | Reason::NeedsAccept(_)) => {
            true
        }
        Action::Hold(_) => !facts.is_done || facts.suspicion(overrides).is_some(),
    }
}

/// Returns whether the function may delete the message as a duplicate, though its work is not done.
fn may_be_lost(assessment: &Assessment, uses_identity: bool) -> bool {
    // If the key is the message id, the running attempt works on a copy of this very message.
    if uses_identity && matches!(assessment.forecast, Forecast::InProgress(_)) {
        return false;
    }
    // A stored fingerprint is not enough to protect a different body. The function compares it only
    // as long as it makes its own fingerprints with the same settings.
    let may_differ = assessment.record.is_some() && !assessment.has_same_fingerprint;
    assessment.is_parked || (may_differ && !assessment.is_done)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the facts of a message that would run, changed by each of these words.
    fn facts(words: &str) -> Facts {
        let mut facts = Facts::default();
        for word in words.split_whitespace() {
            match word {
                "rival" => facts.rival = Some(Rival::default()),
                "moved-rival" => facts.moved_rival = Some("moved".to_owned()),
                "doubt" => facts.suspicion = Some(Suspicion::Uncompared(None)),
                "acceptable" => facts.is_suspicion_acceptable = true,
                "duplicate" | "running" => facts.obstacle = Some((Topic::InProgress, "")),
                "done" => facts.is_done = true,
                "expired" => facts.repeats_work = true,
                "steps-expire" => facts.outlives_steps = true,
                "overtakes" => facts.overtakes = true,
                "loses-record" => facts.loses_record = true,
                "run-record" => facts.has_run_record = true,
                "unsafe" => facts.is_unsafe_with_all = true,
                "risky" => facts.risk = Some("is risky".to_owned()),
                "fifo" => facts.is_fifo = true,
                _ => panic!("{word}"),
            }
        }
        facts
    }

    #[test]
    fn each_guard_holds_a_message_until_its_override_is_passed() {
        // The facts, the options, the action or the reason, and whether the FIFO group waits.
        #[rustfmt::skip]
        let table = [
            ("", "", "move", false),
            ("fifo", "", "move", false),
            ("done duplicate", "", "done", false),
            ("done duplicate", "all", "move", false),
            ("done duplicate unsafe", "all", "done", false),
            ("done duplicate loses-record", "all repeat-steps", "done", false),
            ("done duplicate doubt", "all", "fingerprint", true),
            ("done duplicate rival", "all", "conflict", true),
            ("running", "", "in-progress", true),
            ("running", "all", "move", false),
            ("running unsafe", "all", "in-progress", true),
            ("rival moved-rival expired", "all accept", "conflict", true),
            ("moved-rival expired", "", "earlier-redrive", true),
            ("moved-rival", "instead-of", "move", false),
            ("moved-rival running", "instead-of", "earlier-redrive", true),
            ("moved-rival run-record", "instead-of accept-all", "earlier-redrive", true),
            ("moved-rival run-record", "instead-of accept", "move", false),
            ("expired", "all", "expired", true),
            ("expired done", "", "expired", false),
            ("expired done doubt", "", "expired", true),
            ("expired risky", "repeat-expired", "move", false),
            ("steps-expire", "", "expired", true),
            ("steps-expire", "repeat-expired", "move", false),
            ("doubt", "accept", "fingerprint", true),
            ("doubt acceptable", "accept-all", "fingerprint", true),
            ("doubt acceptable", "accept", "move", false),
            ("overtakes", "all accept", "key-in-use", true),
            ("loses-record", "all", "no-room", true),
            ("loses-record", "repeat-steps", "move", false),
            ("risky", "", "move", false),
            ("risky", "accept-other", "needs-accept", true),
            ("risky fifo", "", "needs-accept", true),
            ("risky fifo done duplicate", "all", "needs-accept", true),
            ("risky fifo", "accept", "move", false),
            ("risky fifo", "accept-all", "move", false),
        ];
        let moved = ["moved".to_owned()];
        for (words, options, expected, blocks) in table {
            let has = |option: &str| options.split(' ').any(|given| given == option);
            let overrides = Overrides {
                all: has("all"),
                repeat_expired: has("repeat-expired"),
                repeat_steps: has("repeat-steps"),
                instead_of: if has("instead-of") { &moved } else { &[] },
                has_accept: options.contains("accept"),
                accepts_by_id: has("accept"),
                accepts_all: has("accept-all"),
            };
            let facts = facts(words);
            let action = decide(&facts, &overrides);
            let name = match &action {
                Action::Move => "move",
                Action::Done => "done",
                Action::Hold(reason) => reason.topic().name(),
            };
            let found = (name, blocks_group(&action, &facts, &overrides));
            assert_eq!(found, (expected, blocks), "{words} with {options}");
        }
    }
}
