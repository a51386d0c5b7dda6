//! Steps: calls to others whose results are kept with the message, so that a later attempt continues with
//! them instead of calling again.
//!
//! The handler's side is here. `engine::attempt` records the results.

mod book;
mod name;
mod refusal;
mod step;
mod strict;
mod summary;
mod surrounding;
mod trail;
mod waiting;

use std::fmt::Display;
use std::panic::Location;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::SystemTime;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, oneshot};

use self::book::{Book, after_the_end};
pub(crate) use self::name::StepName;
pub(crate) use self::refusal::StepRefusal;
pub(crate) use self::step::Step;
use self::surrounding::FailedRuns;
pub(crate) use self::surrounding::{OpenRun, RunFailure};
pub(crate) use self::trail::End as StepEnd;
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
pub(crate) struct StepKeeper {
    keeping: Keeping,
    shows_names: bool,
    /// The reason why a step was refused, if one was. The engine commits nothing of the handler's then, whatever
    /// the handler makes of the error.
    refused: OnceLock<StepRefusal>,
    has_made_step: AtomicBool,
    /// The handler has taken a downstream key for a call outside of steps.
    has_taken_key: AtomicBool,
    /// The steps of the handler around a `run`.
    outer: OnceLock<Arc<Self>>,
    /// The handler around a `run` whose work makes steps on that one.
    lender: OnceLock<Arc<Self>>,
    /// Made by the first `run`: most handlers have none.
    failed_runs: OnceLock<Mutex<FailedRuns>>,
    /// A `run` in the handler has ended with `Ok`, or its work has made a step or taken a downstream key.
    has_effective_run: AtomicBool,
}

/// The place for the results of steps.
pub(crate) enum Keeping {
    /// No record: the call is made each time. So it is in a test of a handler, and for a message without a key.
    NoRecord(Box<Mutex<Book>>),
    /// No step begins, for this reason.
    Off(&'static str),
    /// The record of the attempt.
    Record(Steps),
}

impl Keeping {
    pub(crate) fn no_record(is_strict: bool) -> Self {
        Self::NoRecord(Box::new(Mutex::new(Book::new(is_strict))))
    }

    pub(crate) fn of_test() -> Self {
        let mut book = Book::default();
        book.is_of_test = true;
        Self::NoRecord(Box::new(Mutex::new(book)))
    }

    /// The library was built without [`steps`](crate::IdempotencyBuilder::steps).
    pub(crate) const NOT_ENABLED: Self = Self::Off(
        "steps are off, so its result would not be saved. Call `.strict_steps()` on the builder \
         of `Idempotency`",
    );
}

/// The steps of an attempt with a record.
#[derive(Clone)]
pub(crate) struct Steps {
    book: Arc<Mutex<Book>>,
    /// Closed once no one records results any more.
    finished: mpsc::UnboundedSender<Finished>,
    clock: Arc<dyn Clock>,
    /// The end of the handler's time.
    until: SystemTime,
}

/// A call that has returned, with its result as it is to be stored.
pub(crate) struct Finished {
    pub(crate) result: String,
    pub(crate) waiter: Waiter,
}

/// A step that waits for the result that the record holds.
pub(crate) struct Waiter {
    pub(crate) name: StepName,
    pub(crate) then: Then,
}

impl Waiter {
    /// Returns the step whose call has returned. There is none while a step waits for its client's label.
    pub(crate) fn called(&self) -> Option<&StepName> {
        match &self.then {
            Then::Record(next) => next.waiter.called(),
            Then::Reply(_) => Some(&self.name).filter(|name| !name.text.starts_with(LABEL)),
        }
    }

    /// Returns whether it waits for the entry that names a strict step before its call (S7).
    pub(crate) fn names_a_step(&self) -> bool {
        trail::is_begun_entry(&self.name.text)
    }
}

/// The thing to do once a result is recorded.
pub(crate) enum Then {
    Reply(oneshot::Sender<String>),
    /// Record a result that must not be stored without this label.
    Record(Box<Finished>),
}

impl StepKeeper {
    pub(crate) fn new(keeping: Keeping, shows_names: bool) -> Arc<Self> {
        Arc::new(Self {
            keeping,
            shows_names,
            refused: OnceLock::new(),
            has_made_step: AtomicBool::new(false),
            has_taken_key: AtomicBool::new(false),
            outer: OnceLock::new(),
            lender: OnceLock::new(),
            failed_runs: OnceLock::new(),
            has_effective_run: AtomicBool::new(false),
        })
    }

    pub(crate) fn steps(&self) -> Option<&Steps> {
        match &self.keeping {
            Keeping::Record(steps) => Some(steps),
            Keeping::NoRecord(_) | Keeping::Off(_) => None,
        }
    }

    fn book(&self) -> Option<MutexGuard<'_, Book>> {
        match &self.keeping {
            Keeping::Record(steps) => Some(steps.book()),
            Keeping::NoRecord(book) => Some(locked(book)),
            Keeping::Off(_) => None,
        }
    }

    /// Notes the end of the handler: no step begins any more. Returns the steps that are open (S4).
    pub(crate) fn end(&self) -> Vec<StepName> {
        self.end_waiting();
        let Some(mut book) = self.book() else {
            return Vec::new();
        };
        let mut open = book.end();
        open.extend(self.unreached(&book));
        open
    }

    pub(crate) fn refusal(&self) -> Option<StepRefusal> {
        let refused = self.refused.get().cloned();
        let of_lender = || self.lender.get()?.lasting_refusal_of(&"the commit");
        refused
            .or_else(|| self.refusal_after_run())
            .or_else(of_lender)
    }

    /// Lets other tasks run before a call. Tokio drops the step of an aborted task only on its next turn, and a loop
    /// that retries a step without a wait would never let its batch go on (I6).
    async fn give_way(&self) {
        let is_due =
            |book: MutexGuard<'_, Book>| book.last_failed.is_some() || book.has_running_step();
        if self.refusal().is_some() || self.book().is_some_and(is_due) {
            tokio::task::yield_now().await;
        }
    }

    /// Returns why a call may not begin. After a step without a result, it may take the place of that one's (S4).
    fn refusal_of(&self, call: &dyn Display) -> Option<StepRefusal> {
        let after_run = || Some(self.refusal_after_run()?.of_call(call));
        self.lasting_refusal_of(call).or_else(after_run)
    }

    /// Returns a refusal that no retry of a `run` lifts.
    fn lasting_refusal_of(&self, call: &dyn Display) -> Option<StepRefusal> {
        if let Some(refusal) = self.refused.get() {
            return Some(refusal.of_call(call));
        }
        if let Some(refusal) = self
            .outer
            .get()
            .and_then(|outer| outer.lasting_refusal_of(call))
        {
            return Some(refusal);
        }
        let book = self.book().filter(|book| !book.is_of_test)?;
        let abandoned = book.abandoned()?;
        Some(StepRefusal {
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
        self.book().is_some_and(|book| book.abandoned().is_some())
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
        let book = self.steps().map(Steps::book);
        book.is_some_and(|book| book.is_continued || book.took_over)
    }

    /// Returns whether this attempt or an earlier one with steps may have made a call, also in a `run`.
    #[cfg(feature = "streams")]
    pub(crate) fn may_have_called(&self) -> bool {
        self.has_called() || self.follows_another()
    }

    /// Returns the steps that have a result, of this attempt or of an earlier one.
    pub(crate) fn done(&self) -> Vec<StepName> {
        let Some(book) = self.steps().map(Steps::book) else {
            return self.book().map_or_else(Vec::new, |book| book.delivered());
        };
        let name_of = |text: &String| match book.made(text) {
            Some(name) => name.clone(),
            None => self.name(text.clone(), None),
        };
        names_of_results(&book.stored).map(name_of).collect()
    }

    /// Returns the steps without a result whose calls have failed in this attempt, and may have taken effect.
    pub(crate) fn undecided(&self) -> Vec<StepName> {
        self.book().map_or_else(Vec::new, |book| book.failed(true))
    }

    /// Returns the steps without a result whose calls have failed in this attempt, with an error of any kind.
    pub(crate) fn failed(&self) -> Vec<StepName> {
        self.book().map_or_else(Vec::new, |book| book.failed(false))
    }

    fn name(&self, text: String, place: Option<&'static Location<'static>>) -> StepName {
        StepName {
            text,
            place,
            is_shown: self.shows_names,
        }
    }

    /// Returns the error of a step, and keeps it for the engine. The first one counts.
    fn refuse(&self, refusal: StepRefusal) -> HandlerError {
        self.refused.get_or_init(|| refusal.clone());
        match refusal.is_final {
            true => HandlerError::permanent(refusal),
            false => refusal.into(),
        }
    }
}

impl Steps {
    /// Also returns the calls that finish.
    pub(crate) fn new(
        clock: Arc<dyn Clock>,
        until: SystemTime,
        is_strict: bool,
    ) -> (Self, mpsc::UnboundedReceiver<Finished>) {
        let (finished, receiver) = mpsc::unbounded_channel();
        let steps = Self {
            book: Arc::new(Mutex::new(Book::new(is_strict))),
            finished,
            clock,
            until,
        };
        (steps, receiver)
    }

    fn book(&self) -> MutexGuard<'_, Book> {
        locked(&self.book)
    }

    /// Continues with results that the record holds. Answers may arrive in another order than they were given.
    pub(crate) fn resume(&self, stored: StepResults) {
        let mut book = self.book();
        book.labels
            .retain(|(name, value)| stored.get(name) != Some(value));
        book.together.confirm(&stored);
        book.stored.extend(stored);
    }

    /// Returns whether a late attempt of another owner has labeled these results (S3).
    pub(crate) fn are_of_another(&self, stored: &StepResults) -> bool {
        let differs =
            |(name, own): &(String, String)| stored.get(name).is_some_and(|stored| stored != own);
        self.book().labels.iter().any(differs)
    }

    /// Notes that an earlier attempt has had the key.
    pub(crate) fn follow_another(&self) {
        self.book().is_continued = true;
    }

    /// Notes that the claim has replaced an unfinished record.
    pub(crate) fn take_over(&self) {
        self.book().took_over = true;
    }

    /// Continues with the results of another record, where the attempt's own has none.
    pub(crate) fn inherit(&self, stored: StepResults, has_called_others: bool) {
        let mut book = self.book();
        let mut stored = trail::for_redrive(stored);
        stored.append(&mut book.stored);
        book.is_continued |= has_called_others || !stored.is_empty();
        book.stored = stored;
    }

    /// Makes the results those of this value. Returns `false` if an earlier attempt has stored another (S3).
    ///
    /// The label is recorded right before the first result, so that an attempt without results leaves none. That of
    /// a client comes before the first call, because another client's call would have the same downstream key.
    #[cfg(any(feature = "http", feature = "event"))]
    pub(crate) fn bind(&self, name: &str, value: &str, is_of_client: bool) -> bool {
        let mut book = self.book();
        let (name, value) = ([LABEL, name].concat(), written(&value.to_owned()));
        if let Some(stored) = book.stored.get(&name) {
            return *stored == value;
        }
        book.labels_name_client |= is_of_client;
        book.labels.push((name, value));
        true
    }

    pub(crate) fn have_results(&self) -> bool {
        names_of_results(&self.book().stored).next().is_some()
    }

    /// Returns the names in the record, if an earlier attempt may still add one (S6).
    pub(crate) fn known_if_continued(&self) -> Option<Vec<String>> {
        let book = self.book();
        book.is_continued
            .then(|| book.stored.keys().cloned().collect())
    }

    /// Returns whether the record can hold this many bytes next to the results.
    pub(crate) fn leave_room_for(&self, bytes: usize) -> bool {
        self.book().has_room_for(bytes)
    }

    fn begin(&self, name: &StepName) -> Result<Option<String>, &'static str> {
        let mut book = self.book();
        // A spawned task may go on after its attempt.
        if book.has_ended || self.finished.is_closed() {
            return Err(after_the_end(name));
        }
        // A frozen process may go on after its time.
        if self.clock.now() >= self.until {
            return Err(
                "the handler's time is up; raise the function's timeout, or lower the batch size",
            );
        }
        book.begin(name)
    }

    /// Records the labels if they name a client (S3). Returns `false` if the attempt has ended first.
    async fn record_client(&self, step: &StepName) -> bool {
        let last = {
            let book = self.book();
            book.labels
                .last()
                .filter(|_| book.labels_name_client)
                .cloned()
        };
        match last {
            Some((text, value)) => self.send(StepName { text, ..*step }, value).await.is_some(),
            None => true,
        }
    }

    /// Records the result of a call. Returns the one that the record holds.
    async fn record(&self, name: &StepName, result: String) -> Result<String, HandlerError> {
        let result = self.book().fitting(name, result);
        self.send(name.clone(), result).await.ok_or_else(|| {
            let what = format!("the attempt ended before {name} did, so its call may be repeated");
            // Only a spawned task gets here, and no one may read its error.
            tracing::warn!("{what}; await each step in the handler");
            what.into()
        })
    }

    async fn send(&self, name: StepName, result: String) -> Option<String> {
        self.hand_over(name, result)?.await.ok()
    }

    /// Hands a text to the engine, which records it after the other labels, even if no one waits for that.
    fn hand_over(&self, name: StepName, result: String) -> Option<oneshot::Receiver<String>> {
        let (reply, stored) = oneshot::channel();
        let finished = |text, result, then| Finished {
            result,
            waiter: Waiter {
                name: StepName { text, ..name },
                then,
            },
        };
        let mut first = finished(name.text.clone(), result, Then::Reply(reply));
        let labels = self.book().labels.clone();
        for (label, value) in labels.into_iter().filter(|(label, _)| *label != name.text) {
            first = finished(label, value, Then::Record(Box::new(first)));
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
        let (steps, _finished) = Steps::new(Arc::new(SystemClock), SystemTime::UNIX_EPOCH, false);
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
