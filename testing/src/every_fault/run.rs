//! A running case: its sandbox, and the deliveries that meet its faults.

use std::collections::BTreeSet;
use std::pin::Pin;

use futures_util::future::{JoinAll, join_all};
use lambda_idempotency::{Claim, Outcome};

use super::cases::{Case, Learned, Place, Seen, Trouble};
use super::gaps::REFUSED;
use super::report::{DOES_NOT_FIT, NOT_ROUTED, OTHER_SANDBOX, OWN_CLAIM};
use super::timeout::supervise;
use crate::sandbox::deliveries::Answer;
use crate::wire::{Halted, Which};
use crate::{Deliveries, Request, Sandbox};

/// The invocations of one delivery.
type Invocations<Work> = Pin<Box<JoinAll<Pin<Box<Work>>>>>;

/// Returns whether cases that pass print their history.
pub(super) fn shows_history() -> bool {
    std::env::var("FAULT_HISTORY").is_ok_and(|value| !matches!(value.trim(), "" | "0"))
}

/// A running case.
pub(super) struct Run<F, Work: Future> {
    pub(super) lab: Sandbox,
    pub(super) history: Vec<Deliveries>,
    places: Vec<Place>,
    faults_met: usize,
    pub(super) has_outlasted_an_overload: bool,
    // These are kept until the case is judged, so that no destructor runs after a crash.
    pub(super) functions: Vec<F>,
    stopped: Vec<(Invocations<Work>, Halted)>,
}

impl<F, Work: Future> Drop for Run<F, Work> {
    /// Frees the case's store, even if a fake holds the sandbox.
    fn drop(&mut self) {
        self.lab.drop_fakes();
    }
}

impl<F, Work: Future<Output = Answer>> Run<F, Work> {
    pub(super) fn new(lab: Sandbox) -> Self {
        lab.wire().take_turns();
        if shows_history() {
            lab.wire().keep_history();
        }
        Self {
            lab,
            history: Vec::new(),
            places: Vec::new(),
            faults_met: 0,
            has_outlasted_an_overload: false,
            functions: Vec::new(),
            stopped: Vec::new(),
        }
    }

    /// Runs the invocations of one delivery. `events` has the ids of the messages in each event.
    pub(super) async fn deliver(
        &mut self,
        invocations: Vec<Pin<Box<Work>>>,
        events: &[Vec<String>],
        trouble: Option<&Trouble>,
    ) -> Result<Vec<Answer>, String> {
        let lab = self.lab.clone();
        let wire = lab.wire();
        let mut work = Box::pin(join_all(invocations));
        wire.take_sent();
        let mut planned = None;
        if let Some(Trouble::At {
            number,
            fault,
            then,
            ..
        }) = trouble
        {
            wire.next(
                *planned.insert(Which::Number(wire.count() + number)),
                fault.clone(),
            );
            let lasts = then.follows_an_outage();
            wire.outage_after(
                lasts.then(|| (wire.count() + number, fault.clone())),
                lab.function_timeout(),
            );
        }
        let crash_at = match trouble {
            Some(Trouble::AtCall(place)) => Some(place.number),
            _ => None,
        };
        wire.watch_calls(crash_at);
        let answers = match supervise(&lab, work.as_mut()).await? {
            Ok(_) if trouble == Some(&Trouble::TwoAtOnce) => {
                let lost = "two functions ran, and their responses are lost";
                vec![Answer::Error(lost.to_owned()); events.len()]
            }
            Ok(answers) if trouble != Some(&Trouble::NoResponse) => answers,
            _ => {
                self.stopped.push((work, wire.halt()));
                vec![Answer::None; events.len()]
            }
        };
        let (names, delivery) = (wire.take_places(), self.history.len());
        wire.settled().await;
        self.has_outlasted_an_overload |= wire.has_outlasted_an_overload();
        wire.outage_after(None, lab.function_timeout());
        let is_unmet =
            planned.is_some_and(|which| wire.withdraw(which)) || crash_at >= Some(names.len());
        for (number, name) in names.into_iter().enumerate() {
            self.places.push(Place {
                delivery,
                number,
                name,
            });
        }
        let end = match (events, &answers[..]) {
            ([ids], [answer]) => Deliveries::new(&lab, ids.clone(), answer.clone()),
            _ => Deliveries::new(&lab, Vec::new(), Answer::summary(&answers)),
        };
        if let Some(missing) = end.missing_tables().next() {
            return Err(missing);
        }
        let has_missed = matches!(trouble, Some(Trouble::At { number, request, .. })
            if end.sent().get(*number).is_some_and(|sent| sent.request != *request));
        self.faults_met += usize::from(trouble.is_some() && !is_unmet && !has_missed);
        self.history.push(end);
        Ok(answers)
    }

    /// Lets the function that has stalled go on. No one listens to its answer.
    pub(super) async fn resume(&mut self) -> Result<(), String> {
        if let (Some((work, process)), Some(last)) =
            (self.stopped.last_mut(), self.history.last_mut())
        {
            self.lab.wire().resume();
            process.go_on();
            let _ = supervise(&self.lab, work.as_mut()).await?;
            self.lab.wire().settled().await;
            last.overtaken = self.lab.reports().take();
        }
        Ok(())
    }

    /// Adds the deliveries to a problem.
    pub(super) async fn explain<T>(&mut self, end: Result<T, String>) -> Result<T, String> {
        let Err(problem) = end else { return end };
        let has_own_claim = self.lab.mode().claim() == Claim::First
            && self.has_sent(Request::Commit)
            && !self.has_sent(Request::Claim);
        Err(problem + if has_own_claim { OWN_CLAIM } else { "" } + &self.describe().await)
    }

    pub(super) async fn describe(&mut self) -> String {
        if let Some(last) = self.history.last_mut() {
            last.read_records(&self.lab).await;
        }
        let mut text = "\n".to_owned();
        for (number, end) in (1..).zip(&self.history) {
            text += &format!("delivery {number}:\n{end:?}");
        }
        for exchange in self.lab.wire().history() {
            text += &format!("{exchange}\n");
        }
        text
    }

    /// Returns the cause if no delivery has reached the sandbox.
    pub(super) fn why_nothing_ran(&self) -> Option<&'static str> {
        let mentions = |mark| self.history.iter().any(|end| end.answer.mentions(mark));
        let is_empty = |end: &Deliveries| end.sent().is_empty() && end.reports().is_empty();
        if !self.history.iter().all(is_empty) {
            None
        } else if mentions(DOES_NOT_FIT) {
            Some(DOES_NOT_FIT)
        } else if mentions(REFUSED) {
            Some(NOT_ROUTED)
        } else {
            Some(OTHER_SANDBOX)
        }
    }

    /// Returns whether the library has run without `Sandbox::idempotency`.
    pub(super) fn has_own_builder(&self) -> bool {
        !self.lab.wire().sees_ends() && self.has_sent(Request::Commit)
    }

    /// Returns whether a step has run without a fake or a queue of the sandbox. A request to a table need not be the step's.
    pub(super) fn has_unseen_calls(&self) -> bool {
        self.has_sent(Request::Step)
            && !self
                .history
                .iter()
                .flat_map(Deliveries::sent)
                .any(|sent| sent.is_own() && sent.body["QueueUrl"].is_string())
            && self.places.is_empty()
            && !self.lab.has_own_fakes()
    }

    /// Returns the ids of the messages' records.
    pub(super) fn record_ids(&self) -> BTreeSet<String> {
        let reports = self.history.iter().flat_map(Deliveries::reports);
        let ids = reports.filter_map(|report| report.record_id.clone());
        let (of_runs, of_messages): (BTreeSet<_>, _) = ids.partition(|id| self.is_of_run(id));
        // A `run` in a handler that has a new key for a second sending is a mistake, which the cases have to find.
        if of_messages.is_empty() {
            of_runs
        } else {
            of_messages
        }
    }

    /// Returns whether this record is that of a call of `run`. With a key of Powertools, only its report tells.
    fn is_of_run(&self, id: &str) -> bool {
        let mut reports = self.history.iter().flat_map(Deliveries::reports);
        id.contains("#%run#")
            || reports.any(|report| report.is_of_run && report.record_id.as_deref() == Some(id))
    }

    pub(super) fn has_completed(&self, message_id: &str) -> bool {
        let mut reports = self.history.iter().flat_map(Deliveries::reports);
        reports.any(|report| {
            report.outcome == Outcome::Completed && report.message_id.as_deref() == Some(message_id)
        })
    }

    fn has_sent(&self, request: Request) -> bool {
        self.history
            .iter()
            .any(|end| end.requests().contains(&request))
    }

    pub(super) fn learned(&self, case: &Case, are_done: bool) -> Learned {
        let requests = self.history.iter().enumerate().flat_map(|(delivery, end)| {
            let sent = end.sent().iter().cloned().enumerate();
            sent.map(move |(number, sent)| Seen {
                delivery,
                number,
                is_of_run: sent.first_id()["S"]
                    .as_str()
                    .is_some_and(|id| self.is_of_run(id)),
                sent,
            })
        });
        Learned {
            requests: requests.collect(),
            places: self.places.clone(),
            deliveries: self.history.len(),
            are_done,
            met_its_faults: self.faults_met == case.troubles.len(),
            history: None,
        }
    }
}
