//! The rules of strict steps (docs/design.md, S7 to S10). The wait for steps of earlier attempts is in `waiting.rs`.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use super::waiting::Waiting;
use super::{RunFailure, StepKeeper, StepName, StepRefusal, Steps, trail};
use crate::message::handler_error::HandlerError;

/// The part of an attempt's book that only strict steps have.
#[derive(Default)]
pub(super) struct Strict {
    /// The steps that the record named at the claim, and that the handler has not awaited yet.
    pub(super) unreached: BTreeSet<String>,
    /// The new steps that wait for those.
    pub(super) waiting: Waiting,
    /// The size of the names that are on their way to the record.
    pub(super) unconfirmed_bytes: usize,
    /// The first refusal of a call after a failed step. The handler may take it for that call's answer, so it keeps
    /// the attempt from committing even if the failed step succeeds later.
    stop: Option<StepRefusal>,
}

impl Steps {
    /// Notes the steps that the record names when the attempt takes its key.
    pub(crate) fn note_named_steps(&self) {
        let book = &mut *self.book();
        if let Some(strict) = &mut book.strict {
            strict.unreached = trail::named(&book.stored);
        }
    }

    /// Writes the name of a strict step into the record, unless it is there (S7). The future returns `false` if the
    /// attempt has ended first.
    pub(super) fn record_name(&self, step: &StepName) -> Option<impl Future<Output = bool>> {
        let book = &mut *self.book();
        let strict = book.strict.as_mut()?;
        let (text, value) = trail::begun_entry(&step.text);
        if book.stored.contains_key(&text) {
            return None;
        }
        let bytes = text.len() + value.len();
        strict.unconfirmed_bytes += bytes;
        let entry = StepName { text, ..*step };
        Some(async move {
            let is_recorded = self.send(entry, value).await.is_some();
            if let Some(strict) = &mut self.book().strict {
                strict.unconfirmed_bytes -= bytes;
            }
            is_recorded
        })
    }
}

impl StepKeeper {
    pub(super) fn is_strict(&self) -> bool {
        self.book().is_some_and(|book| book.strict.is_some())
    }

    /// Returns whether this attempt or an earlier one has begun a step.
    pub(super) fn has_begun_step(&self) -> bool {
        self.book().is_some_and(|book| {
            book.first_failed().is_some() || !trail::named(&book.stored).is_empty()
        })
    }

    /// Refuses a strict step that a later attempt might not reach, because the step or `run` around it is replayed.
    pub(super) fn refuse_if_nested(self: &Arc<Self>, step: &StepName) -> Result<(), HandlerError> {
        let why = if !self.is_strict() {
            return Ok(());
        } else if !self.current_runs().is_empty() {
            "it is a step of the handler, but was started inside a `run`. Call `step` on the \
             `Attempt` that `run` passes to its closure"
        } else if self.is_calling() {
            "it was started inside the call of another step. Run the two steps one after the \
             other"
        } else {
            return Ok(());
        };
        Err(self.refuse(StepRefusal::for_now(format!("{step} was not begun: {why}"))))
    }

    /// Returns why the call of this step may not begin (S8). A step that has failed may be made again.
    pub(super) fn stop_of_step(&self, step: &StepName) -> Option<StepRefusal> {
        let is_made_again = self.book()?.has_failed(&step.text);
        match is_made_again {
            true => self.outer.get()?.stop_of(step),
            false => self.stop_of(step),
        }
    }

    /// Returns why a call may not begin, if a strict step of this handler or of one around it has failed (S8).
    pub(super) fn stop_of(&self, call: &dyn Display) -> Option<StepRefusal> {
        self.and_outer().find_map(|keeper| {
            let mut book = keeper.book().filter(|book| book.strict.is_some())?;
            let refusal = StepRefusal::for_now(format!(
                "{call} was not begun, because {} has failed. {RETURN_OK}",
                book.first_failed()?
            ));
            book.strict
                .as_mut()?
                .stop
                .get_or_insert_with(|| refusal.clone());
            Some(refusal)
        })
    }

    /// Returns why the transaction of a handler that has no open step may not be committed (S4, S8).
    pub(crate) fn refusal_of_commit(&self) -> Option<StepRefusal> {
        self.refusal().or_else(|| {
            self.and_outer().find_map(|keeper| {
                let book = keeper.book()?;
                let stop = book.strict.as_ref()?.stop.clone();
                let failed = book
                    .first_failed()
                    .map(|step| format!("{step} has failed. {RETURN_OK}"));
                failed.map(StepRefusal::for_now).or(stop)
            })
        })
    }

    /// Returns whether a strict step has failed in a way that leaves its effect open, as by a timeout. No error of
    /// the handler is final then, because the next attempt has to find out.
    pub(crate) fn has_undecided_call(&self) -> bool {
        self.is_strict()
            && (!self.undecided().is_empty() || self.run_failure() == Some(RunFailure::Undecided))
    }

    /// Returns why a strict handler that has ended can't go on, if that is a step which it has skipped (S9, S10).
    #[cfg(feature = "streams")]
    pub(crate) fn skipped_step(&self, has_succeeded: bool) -> Option<StepRefusal> {
        self.waited_in_vain().or_else(|| {
            let unreached = self.unreached_named_steps();
            (has_succeeded && !unreached.is_empty()).then(|| StepRefusal::skipped(&unreached))
        })
    }

    pub(super) fn unreached_named_steps(&self) -> Vec<StepName> {
        let book = self.book();
        let names = book
            .iter()
            .flat_map(|book| &book.strict)
            .flat_map(|strict| &strict.unreached);
        names.map(|name| self.name(name.clone(), None)).collect()
    }
}

const RETURN_OK: &str = "Pass a step's error on with `?`. If you want to act on a failure, such \
    as a declined card, return it as `Ok` from the step's closure. \
    More: docs/steps.md#a-declined-card-is-a-result-not-an-error";
