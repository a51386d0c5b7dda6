//! Steps: calls to others whose results are kept with the message, so that a later attempt continues with
//! them instead of calling again.
//!
//! The handler's side is here. `engine::attempt` records the results.

mod labels;
mod name;
mod nested_run;
mod refusal;
mod states;
mod step;
mod strict;
mod summary;
mod waiting;

use std::fmt::Display;
use std::panic::Location;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::SystemTime;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, oneshot};

pub(crate) use self::labels::StepEnd;
pub(crate) use self::name::StepName;
use self::nested_run::FailedRuns;
pub(crate) use self::nested_run::{OpenRun, RunFailure};
pub(crate) use self::refusal::StepBlocked;
use self::states::{StepStates, after_the_end};
pub(crate) use self::step::Step;
use super::handler_error::HandlerError;
use crate::json;
use crate::protocol::record::StepResults;
use crate::runtime::clock::Clock;

/// The longest result of a step. An item of DynamoDB holds 400 KB, and each request that writes it is billed
/// by the whole item. A new step needs this much room in its record.
const MAX_RESULT_BYTES: usize = 64 * 1024;

/// The start of a stored text that says why a step that is done has no result. No JSON begins like this.
/// Only its first line is shown.
const UNREADABLE: char = '!';

/// The start of the name of a label: a fact about the results, which is stored like one of them.
const LABEL: &str = "%label#";

/// The keeper of an attempt's steps, shared by its handler, the tasks that it spawned, and the engine.
pub(crate) struct StepContext {
    storage: StepStorage,
    shows_names: bool,
    /// The reason why a step was refused, if one was. The engine commits nothing of the handler's then, whatever
    /// the handler makes of the error.
    refused: OnceLock<StepBlocked>,
    has_made_step: AtomicBool,
    /// The handler has taken a downstream key for a call outside of steps.
    has_taken_key: AtomicBool,
    /// The steps of the handler around a `run`.
    parent: OnceLock<Arc<Self>>,
    /// The handler around a `run` whose work makes steps on that one.
    step_owner: OnceLock<Arc<Self>>,
    /// Made by the first `run`: most handlers have none.
    failed_runs: OnceLock<Mutex<FailedRuns>>,
    /// A `run` in the handler has ended with `Ok`, or its work has made a step or taken a downstream key.
    has_effective_run: AtomicBool,
}

/// The place for the results of steps.
pub(crate) enum StepStorage {
    /// No record: the call is made each time. So it is in a test of a handler, and for a message without a key.
    NoRecord(Box<Mutex<StepStates>>),
    /// No step begins, for this reason.
    Off(&'static str),
    /// The record of the attempt.
    Record(RecordedSteps),
}

impl StepStorage {
    pub(crate) fn no_record(is_strict: bool) -> Self {
        Self::NoRecord(Box::new(Mutex::new(StepStates::new(is_strict))))
    }

    pub(crate) fn of_test() -> Self {
        let mut step_states = StepStates::default();
        step_states.is_of_test = true;
        Self::NoRecord(Box::new(Mutex::new(step_states)))
    }

    /// The library was built without [`steps`](crate::IdempotencyBuilder::steps).
    pub(crate) const NOT_ENABLED: Self = Self::Off(
        "steps are off, so its result would not be saved. Call `.strict_steps()` on the builder \
         of `Idempotency`",
    );
}

/// The steps of an attempt with a record.
#[derive(Clone)]
pub(crate) struct RecordedSteps {
    step_states: Arc<Mutex<StepStates>>,
    /// Closed once no one records results any more.
    finished: mpsc::UnboundedSender<StepWrite>,
    clock: Arc<dyn Clock>,
    /// The end of the handler's time.
    until: SystemTime,
}

/// A call that has returned, with its result as it is to be stored.
pub(crate) struct StepWrite {
    pub(crate) result: String,
    pub(crate) pending_step: PendingStep,
}

/// A step that waits for the result that the record holds.
pub(crate) struct PendingStep {
    pub(crate) name: StepName,
    pub(crate) then: AfterWrite,
}

impl PendingStep {
    /// Returns the step whose call has returned. There is none while a step waits for its client's label.
    pub(crate) fn called(&self) -> Option<&StepName> {
        match &self.then {
            AfterWrite::Record(next) => next.pending_step.called(),
            AfterWrite::Reply(_) => Some(&self.name).filter(|name| !name.text.starts_with(LABEL)),
        }
    }

    /// Returns whether it waits for the entry that names a strict step before its call (S7).
    pub(crate) fn names_a_step(&self) -> bool {
        labels::is_begun_entry(&self.name.text)
    }
}

/// The thing to do once a result is recorded.
pub(crate) enum AfterWrite {
    Reply(oneshot::Sender<String>),
    /// Record a result that must not be stored without this label.
    Record(Box<StepWrite>),
}

impl StepContext {
    pub(crate) fn new(storage: StepStorage, shows_names: bool) -> Arc<Self> {
        Arc::new(Self {
            storage,
            shows_names,
            refused: OnceLock::new(),
            has_made_step: AtomicBool::new(false),
            has_taken_key: AtomicBool::new(false),
            parent: OnceLock::new(),
            step_owner: OnceLock::new(),
            failed_runs: OnceLock::new(),
            has_effective_run: AtomicBool::new(false),
        })
    }

    pub(crate) fn steps(&self) -> Option<&RecordedSteps> {
        match &self.storage {
            StepStorage::Record(steps) => Some(steps),
            StepStorage::NoRecord(_) | StepStorage::Off(_) => None,
        }
    }

    fn step_states(&self) -> Option<MutexGuard<'_, StepStates>> {
        match &self.storage {
            StepStorage::Record(steps) => Some(steps.step_states()),
            StepStorage::NoRecord(step_states) => Some(locked(step_states)),
            StepStorage::Off(_) => None,
        }
    }

    /// Notes the end of the handler: no step begins any more. Returns the steps that are open (S4).
    pub(crate) fn end(&self) -> Vec<StepName> {
        self.end_waiting();
        let Some(mut step_states) = self.step_states() else {
            return Vec::new();
        };
        let mut open = step_states.end();
        open.extend(self.required_but_skipped(&step_states));
        open
    }

    pub(crate) fn refusal(&self) -> Option<StepBlocked> {
        let refused = self.refused.get().cloned();
        let of_step_owner = || self.step_owner.get()?.lasting_refusal_of(&"the commit");
        refused
            .or_else(|| self.refusal_after_run())
            .or_else(of_step_owner)
    }

    /// Lets other tasks run before a call. Tokio drops the step of an aborted task only on its next turn, and a loop
    /// that retries a step without a wait would never let its batch go on (I6).
    async fn yield_if_needed(&self) {
        let is_due = |step_states: MutexGuard<'_, StepStates>| {
            step_states.last_failed.is_some() || step_states.has_running_step()
        };
        if self.refusal().is_some() || self.step_states().is_some_and(is_due) {
            tokio::task::yield_now().await;
        }
    }

    /// Returns why a call may not begin. After a step without a result, it may take the place of that one's (S4).
    fn refusal_of(&self, call: &dyn Display) -> Option<StepBlocked> {
        let after_run = || Some(self.refusal_after_run()?.of_call(call));
        self.lasting_refusal_of(call).or_else(after_run)
    }

    /// Returns a refusal that no retry of a `run` lifts.
    fn lasting_refusal_of(&self, call: &dyn Display) -> Option<StepBlocked> {
        if let Some(refusal) = self.refused.get() {
            return Some(refusal.of_call(call));
        }
        if let Some(refusal) = self
            .parent
            .get()
            .and_then(|parent| parent.lasting_refusal_of(call))
        {
            return Some(refusal);
        }
        let step_states = self
            .step_states()
            .filter(|step_states| !step_states.is_of_test)?;
        let abandoned = step_states.abandoned()?;
        Some(StepBlocked {
            why: format!(
                "{call} was not begun, because {abandoned} was dropped halfway and may have taken \
                 effect. Use `join!` instead of `try_join!` or `select!`, and put timeouts inside \
                 steps. More: docs/steps.md#put-timeouts-inside-the-step"
            ),
            is_final: false,
        })
    }

    /// Returns `false` if a step was not begun, or a strict one is undecided. The handler may take that for the answer
    /// of its call (S5).
    pub(crate) fn allows_final_error(&self) -> bool {
        !self.has_undecided_call() && self.refusal().is_none_or(|refusal| refusal.is_final)
    }

    /// Returns whether the handler has dropped a step whose call may have taken effect.
    pub(crate) fn has_abandoned_step(&self) -> bool {
        self.step_states()
            .is_some_and(|step_states| step_states.abandoned().is_some())
    }

    pub(crate) fn note_key(&self) {
        self.has_taken_key.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_taken_key(&self) -> bool {
        self.has_taken_key.load(Ordering::Relaxed)
    }

    pub(crate) fn calls_others(&self) -> bool {
        self.has_made_step.load(Ordering::Relaxed) || self.has_taken_key()
    }

    /// Returns whether the handler has made a step or another call, also in a `run`, or the record holds a result.
    pub(crate) fn has_called(&self) -> bool {
        self.calls_others() || self.has_run_with_effect() || !self.done().is_empty()
    }

    /// Returns whether an earlier attempt with steps has had the key, and may have made calls.
    pub(crate) fn follows_another(&self) -> bool {
        let step_states = self.steps().map(RecordedSteps::step_states);
        step_states.is_some_and(|step_states| step_states.is_continued || step_states.took_over)
    }

    /// Returns whether this attempt or an earlier one with steps may have made a call, also in a `run`.
    #[cfg(feature = "streams")]
    pub(crate) fn may_have_called(&self) -> bool {
        self.has_called() || self.follows_another()
    }

    /// Returns the steps that have a result, of this attempt or of an earlier one.
    pub(crate) fn done(&self) -> Vec<StepName> {
        let Some(step_states) = self.steps().map(RecordedSteps::step_states) else {
            return self
                .step_states()
                .map_or_else(Vec::new, |step_states| step_states.delivered());
        };
        let name_of = |text: &String| match step_states.made(text) {
            Some(name) => name.clone(),
            None => self.name(text.clone(), None),
        };
        names_of_results(&step_states.stored).map(name_of).collect()
    }

    /// Returns the steps without a result whose calls have failed in this attempt, and may have taken effect.
    pub(crate) fn failed_retryably(&self) -> Vec<StepName> {
        self.step_states()
            .map_or_else(Vec::new, |step_states| step_states.failed(true))
    }

    /// Returns the steps without a result whose calls have failed in this attempt, with an error of any kind.
    pub(crate) fn failed(&self) -> Vec<StepName> {
        self.step_states()
            .map_or_else(Vec::new, |step_states| step_states.failed(false))
    }

    fn name(&self, text: String, location: Option<&'static Location<'static>>) -> StepName {
        StepName {
            text,
            location,
            is_shown: self.shows_names,
        }
    }

    /// Returns the error of a step, and keeps it for the engine. The first one counts.
    fn refuse(&self, refusal: StepBlocked) -> HandlerError {
        self.refused.get_or_init(|| refusal.clone());
        if refusal.is_final {
            HandlerError::permanent(refusal)
        } else {
            refusal.into()
        }
    }
}

impl RecordedSteps {
    /// Also returns the calls that finish.
    pub(crate) fn new(
        clock: Arc<dyn Clock>,
        until: SystemTime,
        is_strict: bool,
    ) -> (Self, mpsc::UnboundedReceiver<StepWrite>) {
        let (finished, receiver) = mpsc::unbounded_channel();
        let steps = Self {
            step_states: Arc::new(Mutex::new(StepStates::new(is_strict))),
            finished,
            clock,
            until,
        };
        (steps, receiver)
    }

    fn step_states(&self) -> MutexGuard<'_, StepStates> {
        locked(&self.step_states)
    }

    /// Continues with results that the record holds. Answers may arrive in another order than they were given.
    pub(crate) fn resume(&self, stored: StepResults) {
        let mut step_states = self.step_states();
        step_states
            .labels
            .retain(|(name, value)| stored.get(name) != Some(value));
        step_states.concurrent.confirm(&stored);
        step_states.stored.extend(stored);
    }

    /// Returns whether a late attempt of another owner has labeled these results (S3).
    pub(crate) fn are_of_another(&self, stored: &StepResults) -> bool {
        let differs =
            |(name, own): &(String, String)| stored.get(name).is_some_and(|stored| stored != own);
        self.step_states().labels.iter().any(differs)
    }

    /// Notes that an earlier attempt has had the key.
    pub(crate) fn follow_another(&self) {
        self.step_states().is_continued = true;
    }

    /// Notes that the claim has replaced an unfinished record.
    pub(crate) fn take_over(&self) {
        self.step_states().took_over = true;
    }

    /// Continues with the results of another record, where the attempt's own has none.
    pub(crate) fn inherit(&self, stored: StepResults, has_called_others: bool) {
        let mut step_states = self.step_states();
        let mut stored = labels::for_redrive(stored);
        stored.append(&mut step_states.stored);
        step_states.is_continued |= has_called_others || !stored.is_empty();
        step_states.stored = stored;
    }

    /// Makes the results those of this value. Returns `false` if an earlier attempt has stored another (S3).
    ///
    /// The label is recorded right before the first result, so that an attempt without results leaves none. That of
    /// a client comes before the first call, because another client's call would have the same downstream key.
    #[cfg(any(feature = "http", feature = "event"))]
    pub(crate) fn bind(&self, name: &str, value: &str, is_of_client: bool) -> bool {
        let mut step_states = self.step_states();
        let (name, value) = ([LABEL, name].concat(), written(&value.to_owned()));
        if let Some(stored) = step_states.stored.get(&name) {
            return *stored == value;
        }
        step_states.labels_name_client |= is_of_client;
        step_states.labels.push((name, value));
        true
    }

    pub(crate) fn have_results(&self) -> bool {
        names_of_results(&self.step_states().stored)
            .next()
            .is_some()
    }

    /// Returns the names in the record, if an earlier attempt may still add one (S6).
    pub(crate) fn known_if_continued(&self) -> Option<Vec<String>> {
        let step_states = self.step_states();
        step_states
            .is_continued
            .then(|| step_states.stored.keys().cloned().collect())
    }

    /// Returns whether the record can hold this many bytes next to the results.
    pub(crate) fn leave_room_for(&self, bytes: usize) -> bool {
        self.step_states().has_room_for(bytes)
    }

    fn begin(&self, name: &StepName) -> Result<Option<String>, &'static str> {
        let mut step_states = self.step_states();
        // A spawned task may go on after its attempt.
        if step_states.has_ended || self.finished.is_closed() {
            return Err(after_the_end(name));
        }
        // A frozen process may go on after its time.
        if self.clock.now() >= self.until {
            return Err(
                "the handler's time is up; raise the function's timeout, or lower the batch size",
            );
        }
        step_states.begin(name)
    }

    /// Records the labels if they name a client (S3). Returns `false` if the attempt has ended first.
    async fn record_client(&self, step: &StepName) -> bool {
        let last = {
            let step_states = self.step_states();
            step_states
                .labels
                .last()
                .filter(|_| step_states.labels_name_client)
                .cloned()
        };
        match last {
            Some((text, value)) => self.send(StepName { text, ..*step }, value).await.is_some(),
            None => true,
        }
    }

    /// Records the result of a call. Returns the one that the record holds.
    async fn record(&self, name: &StepName, result: String) -> Result<String, HandlerError> {
        let result = self.step_states().fitting(name, result);
        self.send(name.clone(), result).await.ok_or_else(|| {
            let what = format!("the attempt ended before {name} did, so its call may be repeated");
            // Only a spawned task gets here, and no one may read its error.
            tracing::warn!("{what}; await each step in the handler");
            what.into()
        })
    }

    async fn send(&self, name: StepName, result: String) -> Option<String> {
        self.submit(name, result)?.await.ok()
    }

    /// Hands a text to the engine, which records it after the other labels, even if no one waits for that.
    fn submit(&self, name: StepName, result: String) -> Option<oneshot::Receiver<String>> {
        let (reply, stored) = oneshot::channel();
        let finished = |text, result, then| StepWrite {
            result,
            pending_step: PendingStep {
                name: StepName { text, ..name },
                then,
            },
        };
        let mut first = finished(name.text.clone(), result, AfterWrite::Reply(reply));
        let labels = self.step_states().labels.clone();
        for (label, value) in labels.into_iter().filter(|(label, _)| *label != name.text) {
            first = finished(label, value, AfterWrite::Record(Box::new(first)));
        }
        self.finished.send(first).ok()?;
        Some(stored)
    }
}

/// Returns the names of the entries that are no labels.
pub(crate) fn names_of_results(stored: &StepResults) -> impl Iterator<Item = &String> {
    stored.keys().filter(|name| !name.starts_with(LABEL))
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads a stored result. The error says why it has none.
fn read<T: DeserializeOwned>(stored: &str) -> Result<T, String> {
    if let Some(text) = stored.strip_prefix(UNREADABLE) {
        let (why, json) = text.split_once('\n').unwrap_or((text, ""));
        // Stored format 2 took `Some` of a null for a result that changes when it is read.
        if json::is_null_option::<T>(json) {
            return read(json);
        }
        return Err(format!(
            "{why}. Correcting the step helps only new messages. To let this message continue, \
             write the result's JSON into the record's `steps`, as a string, and shorten it if it \
             does not fit"
        ));
    }
    json::from_str(stored).map_err(|error| {
        format!(
            "its stored result is of another type ({}). Change the step's result type so that it \
             can read its own JSON, including the JSON that earlier versions of your function \
             have saved",
            json::describe(&error)
        )
    })
}

/// Returns the text to store for the result of a call.
fn written<T: Serialize + DeserializeOwned>(value: &T) -> String {
    match serde_json::to_string(value) {
        // Only the attempt that has the value can tell that its stored form means another.
        Ok(json) if json.len() <= MAX_RESULT_BYTES => match json::from_str::<T>(&json) {
            Ok(read) if !json::reads_back(value, &json, &read) => format!(
                "{UNREADABLE}its result {}. The record has the JSON below this text\n{json}",
                json::CHANGES_WHEN_READ
            ),
            _ => json,
        },
        Ok(json) => format!(
            "{UNREADABLE}its result of {} bytes is larger than 64 KB; return a reference to it",
            json.len()
        ),
        Err(error) => format!(
            "{UNREADABLE}its result can't be written as JSON: {}",
            json::describe(&error)
        ),
    }
}

#[cfg(all(test, feature = "http"))]
mod tests {
    use super::*;
    use crate::runtime::clock::SystemClock;

    #[test]
    fn a_label_that_agrees_does_not_hide_one_that_differs() {
        let (steps, _finished) =
            RecordedSteps::new(Arc::new(SystemClock), SystemTime::UNIX_EPOCH, false);
        steps.bind("query", "n=1", false);
        steps.bind("session", "bob", true);
        let labels = [("query", "n=1"), ("session", "alice")];
        let stored = StepResults::from(
            labels.map(|(name, value)| ([LABEL, name].concat(), written(&value.to_owned()))),
        );
        steps.resume(stored.clone());
        assert!(steps.are_of_another(&stored));
    }
}
