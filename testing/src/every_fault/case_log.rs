//! The log of a running case.
//!
//! `CaseLog` sets up the fault on the wire before each delivery, and records the requests and
//! outcomes after it. In the end, it gives the `Trace` for planning further cases, or the
//! explanation for a failure report.

use std::collections::BTreeSet;
use std::time::Duration;

use lambda_idempotency::{Claim, Outcome, Reason};

use super::cases::{CallSite, Case, Injection, ObservedRequest, Trace, denied};
use super::differences::Tables;
use super::meanwhile::Meanwhile;
use super::report::{
    BY_VERSION, DOES_NOT_FIT, NOT_ROUTED, OTHER_SANDBOX, OWN_CLAIM, SHARED_TABLES, shows_history,
};
use super::timeline::Timeline;
use super::verdict::Check;
use crate::sandbox::deliveries::Answer;
use crate::sandbox::invocation_error::InvocationErrorKind;
use crate::wire::outage::{Plan, RUN};
use crate::wire::{CallFault, Which};
use crate::{Deliveries, Fault, Request, Sandbox};

/// Returns the fault that is planned at a call to a fake, and the position of its call point in the
/// delivery.
fn call_fault(injection: Option<&Injection>) -> Option<(CallFault, usize)> {
    match injection {
        Some(Injection::AtCall(site, _)) => Some((CallFault::Crash, site.number)),
        Some(Injection::CallFails(site, fault)) => Some((*fault, site.number)),
        _ => None,
    }
}

/// Shortens a hang to just under the function's timeout. The hang then ends after the handler's
/// deadline, but leaves time for a release and a response.
fn within(timeout: Duration, fault: &Fault) -> Fault {
    let most = timeout - Duration::from_millis(150).min(timeout / 10);
    match *fault {
        Fault::Hang(time) => Fault::Hang(time.min(most)),
        Fault::AppliedThenHang(time) => Fault::AppliedThenHang(time.min(most)),
        _ => fault.clone(),
    }
}

fn has_failure(end: &Deliveries) -> bool {
    matches!(&end.answer, Answer::Other { failures, .. } if !failures.is_empty())
        || has_outcome(end, Outcome::Failed)
}

fn has_outcome(end: &Deliveries, outcome: Outcome) -> bool {
    end.reports().iter().any(|report| report.outcome == outcome)
}

pub(super) struct CaseLog {
    pub(super) sandbox: Sandbox,
    pub(super) history: Vec<Deliveries>,
    pub(super) timeline: Timeline,
    meanwhile: Meanwhile,
    sites: Vec<CallSite>,
    /// The request of the running delivery for which a fault is planned.
    planned: Option<Which>,
    faults_met: usize,
    has_outlasted_an_overload: bool,
}

impl CaseLog {
    pub(super) fn new(sandbox: Sandbox, actions: Vec<Check>) -> Self {
        sandbox.wire().serialize_requests();
        sandbox.wire().keep_journal();
        if shows_history() {
            sandbox.wire().keep_history();
        }
        Self {
            sandbox,
            history: Vec::new(),
            timeline: Timeline::default(),
            meanwhile: Meanwhile::new(actions),
            sites: Vec::new(),
            planned: None,
            faults_met: 0,
            has_outlasted_an_overload: false,
        }
    }

    /// Sets up the fault of the next delivery.
    pub(super) fn prepare(&mut self, injection: Option<&Injection>) {
        let sandbox = &self.sandbox;
        let wire = self.sandbox.wire();
        // A check or the invariant may have called another service.
        wire.take_sent();
        sandbox.reports().take();
        if let Some(Injection::At {
            number,
            fault,
            outage,
            ..
        }) = injection
        {
            wire.next(
                *self.planned.insert(Which::Number(wire.count() + number)),
                within(sandbox.function_timeout(), fault),
            );
            wire.plan_outage(outage.map(|reach| Plan {
                first: wire.count() + number,
                fault: fault.clone(),
                reach,
                timeout: sandbox.function_timeout(),
            }));
        }
        if let Some(Injection::Impatient {
            is_denied: true, ..
        }) = injection
        {
            wire.next(*self.planned.insert(Request::Commit.into()), denied());
        }
        wire.watch_calls(call_fault(injection));
        self.timeline.afterwards(wire.take_events());
    }

    /// Records a delivery that has ended, and removes its fault from the wire. Fails if the
    /// function used a table that the sandbox lacks.
    pub(super) async fn record(
        &mut self,
        events: &[Vec<String>],
        answers: &[Answer],
        injection: Option<&Injection>,
    ) -> Result<(), String> {
        let sandbox = &self.sandbox;
        let wire = self.sandbox.wire();
        let points = wire.take_call_points();
        let delivery = self.history.len();
        wire.settled().await;
        self.has_outlasted_an_overload |= wire.has_outlasted_an_overload();
        wire.plan_outage(None);
        let is_unmet = self
            .planned
            .take()
            .is_some_and(|which| wire.withdraw(which))
            || call_fault(injection).is_some_and(|(_, site)| site >= points.len());
        for (number, point) in points.into_iter().enumerate() {
            self.sites.push(CallSite {
                delivery,
                number,
                point,
            });
        }
        let end = match (events, answers) {
            ([ids], [answer]) => Deliveries::new(sandbox, ids.clone(), answer.clone()),
            _ => Deliveries::new(sandbox, Vec::new(), Answer::summary(answers)),
        };
        self.timeline
            .delivery(wire.take_events(), &end.answer, injection);
        if let Some(missing) = end.missing_tables().next() {
            return Err(missing);
        }
        let has_missed = matches!(injection, Some(Injection::At { number, target, .. })
            if end.sent().get(*number).is_some_and(|sent| sent.target() != *target));
        self.faults_met += usize::from(injection.is_some() && !is_unmet && !has_missed);
        self.history.push(end);
        Ok(())
    }

    /// Runs the actions of other functions or writers, unless they have run already.
    pub(super) async fn act(&mut self) -> Result<(), String> {
        Box::pin(self.meanwhile.run(&self.sandbox, &mut self.timeline)).await
    }

    /// If `end` is an error, appends the timeline, the final state of the tables, and the hints
    /// that apply.
    pub(super) async fn explain<T>(
        &mut self,
        end: Result<T, String>,
        without_a_fault: Option<&Tables>,
    ) -> Result<T, String> {
        let Err(mut text) = end else { return end };
        self.timeline.afterwards(self.sandbox.wire().take_events());
        text += &self.timeline.to_string();
        text += &Tables::read(&self.sandbox).await.describe(without_a_fault);
        if shows_history() {
            text += "\n\nThe crate's requests and records:";
            text += self.describe().await.trim_end();
        }
        let mut sent = self.history.iter().flat_map(Deliveries::sent);
        let is_by_version = sent.any(|sent| sent.is_by_version);
        let has_own_claim = self.sandbox.mode().claim() == Claim::First
            && !is_by_version
            && self.has_sent(Request::Commit)
            && !self.has_sent(Request::Claim);
        let hints = [
            (has_own_claim, OWN_CLAIM),
            (is_by_version, BY_VERSION),
            #[cfg(feature = "outbox")]
            (
                self.sandbox.outbox_table().is_none() && self.has_sent(Request::Outbox),
                super::report::OWN_OUTBOX,
            ),
            (!self.sandbox.dynamodb().is_embedded(), SHARED_TABLES),
        ];
        let hints = hints
            .into_iter()
            .filter_map(|(applies, hint)| applies.then_some(hint));
        Err(text + &hints.collect::<String>())
    }

    /// Returns the requests of each delivery, and the records in the end.
    pub(super) async fn describe(&mut self) -> String {
        if let Some(last) = self.history.last_mut() {
            last.read_records(&self.sandbox).await;
        }
        let mut text = "\n".to_owned();
        for (number, end) in (1..).zip(&self.history) {
            text += &format!("delivery {number}:\n{end:?}");
        }
        for exchange in self.sandbox.wire().history() {
            text += &format!("{exchange}\n");
        }
        text
    }

    /// Returns the likely cause if no delivery has sent a request or reported an outcome.
    pub(super) fn why_nothing_ran(&self) -> Option<&'static str> {
        let has_error = |kind| self.history.iter().any(|end| end.answer.has_error(kind));
        let is_empty = |end: &Deliveries| end.sent().is_empty() && end.reports().is_empty();
        if !self.history.iter().all(is_empty) {
            None
        } else if has_error(InvocationErrorKind::Undecodable) {
            Some(DOES_NOT_FIT)
        } else if has_error(InvocationErrorKind::Rejected) {
            Some(NOT_ROUTED)
        } else {
            Some(OTHER_SANDBOX)
        }
    }

    /// Returns whether the function built its `Idempotency` without `Sandbox::idempotency`.
    pub(super) fn has_own_builder(&self) -> bool {
        !self.sandbox.wire().sees_ends() && self.has_sent(Request::Commit)
    }

    /// Returns whether a step has run although the handler used no fake and no queue of the
    /// sandbox. The step has then probably called something outside the sandbox. Requests to tables
    /// do not count, because they may come from outside the step.
    pub(super) fn has_unseen_calls(&self) -> bool {
        self.has_sent(Request::Step)
            && !self
                .history
                .iter()
                .flat_map(Deliveries::sent)
                .any(|sent| sent.is_own() && sent.body["QueueUrl"].is_string())
            && self.sites.is_empty()
            && !self.meanwhile.has_function_used_fakes(&self.sandbox)
    }

    /// Returns the ids of the messages' idempotency records. If the messages have none, it returns
    /// those of the calls of `Idempotency::run`.
    pub(super) fn record_ids(&self) -> BTreeSet<String> {
        let reports = self.history.iter().flat_map(Deliveries::reports);
        let ids = reports.filter_map(|report| report.record_id.clone());
        let (run_ids, message_record_ids): (BTreeSet<_>, _) =
            ids.partition(|id| self.belongs_to_run(id));
        // Suppose that a handler calls `run` with a key that changes when the producer sends the
        // message again. The cases have to find that mistake, so the new id must not make the kit
        // drop the copy.
        if message_record_ids.is_empty() {
            run_ids
        } else {
            message_record_ids
        }
    }

    /// Returns whether this record belongs to a call of `Idempotency::run`. An id in the format of
    /// Powertools has no marker for that, so the reports are checked, too.
    fn belongs_to_run(&self, id: &str) -> bool {
        let mut reports = self.history.iter().flat_map(Deliveries::reports);
        id.contains(RUN)
            || reports
                .any(|report| report.belongs_to_run && report.record_id.as_deref() == Some(id))
    }

    pub(super) fn has_completed(&self, message_id: &str) -> bool {
        let mut reports = self.history.iter().flat_map(Deliveries::reports);
        reports.any(|report| {
            report.outcome == Outcome::Completed && report.message_id.as_deref() == Some(message_id)
        })
    }

    /// Returns whether a message of the last delivery reached its deadline before it sent any
    /// request.
    pub(super) fn had_no_time(&self) -> bool {
        let mut reports = self
            .history
            .last()
            .into_iter()
            .flat_map(Deliveries::reports);
        reports.any(|report| report.reason == Some(Reason::Deadline) && report.requests == 0)
    }

    /// Returns whether the last delivery found a key that another attempt still held.
    pub(super) fn has_met_a_lease(&self) -> bool {
        let last = self.history.last();
        last.is_some_and(|end| has_outcome(end, Outcome::InProgress))
    }

    fn has_sent(&self, request: Request) -> bool {
        self.history
            .iter()
            .any(|end| end.requests().contains(&request))
    }

    fn deliveries_with(&self, has: fn(&Deliveries) -> bool) -> Vec<usize> {
        (0..self.history.len())
            .filter(|at| has(&self.history[*at]))
            .collect()
    }

    pub(super) fn trace(&self, case: &Case, are_done: bool) -> Trace {
        let requests = self.history.iter().enumerate().flat_map(|(delivery, end)| {
            let sent = end.sent().iter().cloned().enumerate();
            sent.map(move |(number, sent)| ObservedRequest {
                delivery,
                number,
                belongs_to_run: sent.first_id()["S"]
                    .as_str()
                    .is_some_and(|id| self.belongs_to_run(id)),
                sent,
            })
        });
        Trace {
            requests: requests.collect(),
            sites: self.sites.clone(),
            deliveries: self.history.len(),
            failures: self.deliveries_with(has_failure),
            completions: self.deliveries_with(|end| has_outcome(end, Outcome::Completed)),
            has_claim: self.has_sent(Request::Claim),
            are_done,
            met_its_faults: self.faults_met == case.injections.len(),
            has_outlasted_an_overload: self.has_outlasted_an_overload,
            history: None,
        }
    }
}
