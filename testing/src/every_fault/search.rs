//! Plans the cases of a test, and runs them until one fails.
//!
//! For each mode, `Search` runs the function without a fault, and derives cases from the requests
//! of that run. In the first mode, it also looks for code that runs only on a second receive, after
//! a crash, for a duplicate or in another order. Cases are numbered in the order of planning, so
//! that `FAULT_CASE` can select one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt as _};

use super::cases::{Case, FollowUp, Injection, ObservedRequest, Order, Sequence, Spread, Trace};
use super::feed::Input;
use super::gaps::{Gap, Gaps};
use super::jobs::{Job, Jobs};
use super::report::{Cases, HOLDS_ALONE, ONE_CASE, failed};
use super::rules::{Group, Rules};
use super::terminal;
use super::verdict::Check;
use crate::failure::Failure;
use crate::{Fault, Mode, Request, TestError};

#[derive(Clone, Debug)]
pub(super) struct Options {
    pub(super) modes: Vec<Mode>,
    pub(super) max_cases: usize,
    pub(super) max_time: Duration,
    pub(super) keeps_order: bool,
    /// The largest number of cases that run at the same time.
    pub(super) at_once: usize,
    /// Whether the test has called `one_at_a_time`.
    pub(super) has_outside_state: bool,
    pub(super) accepted: Vec<Gap>,
    pub(super) actions: Vec<Check>,
}

pub(super) struct Search<'a> {
    jobs: Jobs,
    input: &'a Input,
    shares_state: &'a AtomicBool,
    options: Options,
    started: Instant,
    only: Option<usize>,
    /// The number of cases that were planned so far, including those that were skipped.
    planned: usize,
    tried: usize,
    not_judged: usize,
    has_unmet_faults: bool,
    /// Whether all messages were done in every planning run so far. If so, each case has to finish
    /// its messages, too.
    are_done: bool,
    knows_if_state_is_shared: bool,
    rules: Rules<'a>,
    gaps: &'a Gaps,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        jobs: Jobs,
        input: &'a Input,
        shares_state: &'a AtomicBool,
        gaps: &'a Gaps,
        options: Options,
    ) -> Result<Self, TestError> {
        if input.len() == 0 || options.modes.is_empty() {
            return Err(Failure::text(
                "no fault can be tried: give the test at least one message and one mode",
            ));
        }
        Ok(Self {
            jobs,
            input,
            shares_state,
            rules: Rules {
                input,
                keeps_order: options.keeps_order,
                known_points: Vec::new(),
            },
            options,
            started: Instant::now(),
            only: one_case()?,
            planned: 0,
            tried: 0,
            not_judged: 0,
            has_unmet_faults: false,
            are_done: true,
            knows_if_state_is_shared: false,
            gaps,
        })
    }

    /// Tries all cases, and prints the result.
    pub(super) async fn run(mut self, not_sent_again: usize) -> Result<Cases, TestError> {
        Box::pin(self.in_each_mode()).await?;
        let Self {
            planned,
            tried,
            only,
            ..
        } = self;
        if let Some(only) = only.filter(|only| !(1..=planned).contains(only)) {
            return Err(Failure::text(format!(
                "{ONE_CASE}={only} is not the number of a case: this test has 1 to {planned}. If the test tries \
                 several functions, the number applies to each of them, so comment out those that come before the \
                 one that failed"
            )));
        }
        let left_out = if only.is_some() { 0 } else { planned - tried };
        self.gaps.note(Gap::NotSentAgain, not_sent_again > 0);
        self.gaps
            .note(Gap::SharedState, self.shares_state.load(Relaxed));
        let mut gaps = self.gaps.bits();
        if self.options.has_outside_state {
            // Each of these gaps only says that the test keeps its state outside the sandbox.
            gaps &= !(Gap::SharedState.bit() | Gap::BlindInvariant.bit() | Gap::UnseenCalls.bit());
        }
        let cases = Cases {
            tried: tried - self.not_judged,
            left_out,
            not_sent_again,
            gaps,
            is_one_case: only.is_some(),
            has_unmet_faults: self.has_unmet_faults,
        };
        cases.check_gaps(&self.options.accepted)?;
        terminal::end(&cases.line(&format!(" ({:.1} s)", self.started.elapsed().as_secs_f64())));
        Ok(cases)
    }

    async fn in_each_mode(&mut self) -> Result<(), TestError> {
        let mut known = Vec::new();
        for mode in self.options.modes.clone() {
            let plain = Case::new(mode, Order::AS_GIVEN);
            let Some(trace) = self.run_for_planning(&plain, false).await? else {
                break;
            };
            // Skip a mode that sends the same requests as an earlier mode, because its cases would
            // be the same.
            let kinds = kinds(&trace.requests);
            if known.contains(&kinds) {
                continue;
            }
            self.gaps.note(Gap::NoRequest, kinds.is_empty());
            let cases = self.plan_cases(&plain, &trace, known.is_empty());
            self.try_all(cases).await?;
            // These searches explore the paths of the handler. The handler is the same in each
            // mode, so the first mode is enough.
            if known.is_empty() {
                self.on_second_receive(mode, &kinds).await?;
                self.after_a_crash(&plain, &trace).await?;
                let kinds = self.for_a_duplicate(&plain, &trace).await?;
                self.in_other_orders(mode, kinds).await?;
            }
            known.push(kinds);
        }
        Ok(())
    }

    fn plan_cases(&mut self, plain: &Case, trace: &Trace, is_first_mode: bool) -> Vec<Case> {
        use Group::{
            Crashes, DeliveryFaults, Denials, EarlyRepeats, NewCalls, Orders, RequestFaults,
        };
        let mut groups = vec![Crashes, NewCalls, Orders, EarlyRepeats, Denials];
        if is_first_mode && !self.options.actions.is_empty() {
            groups.insert(0, Group::Interruptions);
        }
        // These cases wait for a real second. They come early, so that the other cases run during
        // that wait.
        groups.extend(is_first_mode.then_some(Group::RealSecond));
        groups.extend([RequestFaults, DeliveryFaults]);
        let mut cases = self.rules.cases(plain, trace, &groups);
        // The handler is the same in each mode, so the first mode is usually enough. But in a mode
        // without a claim, an early retry reaches the handler instead of finding its key held.
        if is_first_mode || !trace.has_claim {
            let mut more = self.rules.cases(plain, trace, &[Group::FollowUps]);
            more.retain(|case| !cases.contains(case));
            cases.extend(more);
        }
        cases
    }

    /// Tries the work that a handler does only for a message that was received before.
    async fn on_second_receive(&mut self, mode: Mode, known: &[String]) -> Result<(), TestError> {
        if !self.input.is_sqs() {
            return Ok(());
        }
        let second = Case::new(mode, Order::new(Sequence::ReceivedBefore));
        let Some(mut trace) = self.run_for_planning(&second, self.are_done).await? else {
            return Ok(());
        };
        trace
            .requests
            .retain(|observed| observed.sent.request != Request::Read);
        // Even if the requests are the same as on a first receive, the handler may make other calls
        // to fakes. A crash before each write repeats those calls.
        let mut groups = if kinds(&trace.requests) == known {
            vec![Group::CrashesBeforeWrites]
        } else {
            vec![
                Group::Crashes,
                Group::Denials,
                Group::RequestFaults,
                Group::FollowUps,
            ]
        };
        groups.extend([Group::LastingDenials, Group::NewCalls]);
        let cases = self.rules.cases(&second, &trace, &groups);
        self.try_all(cases).await
    }

    /// Tries the work that a handler does only when it finds what a crashed attempt has left
    /// behind.
    async fn after_a_crash(&mut self, plain: &Case, trace: &Trace) -> Result<(), TestError> {
        let mut known = kinds(&trace.requests);
        let mut cases = Vec::new();
        for commit in trace.select(|observed| observed.is(Request::Commit)) {
            let injection = commit.injection(Fault::CrashBefore, None, FollowUp::Redelivery);
            let crash = plain.with(commit.delivery, injection);
            let Some(mut found) = self.run_for_planning(&crash, self.are_done).await? else {
                break;
            };
            // Skip the library's usual requests for other messages. Each of those messages gets its
            // own crash in this loop.
            found.requests.retain(|observed| {
                observed.delivery > commit.delivery
                    && (observed.sent.is_own()
                        || observed.sent.first_id() == commit.sent.first_id()
                        || is_new(observed, &known))
            });
            cases.extend(self.on_another_path(&crash, found, &mut known));
        }
        self.try_all(cases).await
    }

    /// Tries the work that a function does only for a duplicate. Returns all kinds of requests for
    /// which cases are planned by now.
    async fn for_a_duplicate(
        &mut self,
        plain: &Case,
        trace: &Trace,
    ) -> Result<Vec<String>, TestError> {
        let mut known = kinds(&trace.requests);
        let last = trace.deliveries.saturating_sub(1);
        let earlier = trace.completions.iter().copied().filter(|at| *at < last);
        for delivery in earlier.chain([last]) {
            let again = plain.with(delivery, Injection::NoResponse(FollowUp::Redelivery));
            let Some(mut found) = self.run_for_planning(&again, self.are_done).await? else {
                break;
            };
            found
                .requests
                .retain(|observed| observed.delivery > delivery && is_new(observed, &known));
            let cases = self.on_another_path(&again, found, &mut known);
            self.try_all(cases).await?;
        }
        Ok(known)
    }

    /// Tries the work that a handler does only when its messages come in another order.
    async fn in_other_orders(
        &mut self,
        mode: Mode,
        mut known: Vec<String>,
    ) -> Result<(), TestError> {
        let mut orders = self.rules.other_orders();
        orders.retain(|order| match (order.sequence, order.spread) {
            // If `max_cases` has already cut off cases, the producer's copies may be among them. A
            // planning run must not send those copies anyway.
            (Sequence::Twice, Spread::Usual) => self.planned <= self.options.max_cases,
            (Sequence::Twice, _) | (Sequence::Reversed, Spread::Apart) | (_, Spread::Warm(_)) => {
                false
            }
            _ => true,
        });
        let mut cases = Vec::new();
        for order in orders {
            let case = Case::new(mode, order);
            let Some(mut trace) = self.run_for_planning(&case, self.are_done).await? else {
                break;
            };
            if order.sequence == Sequence::Twice {
                // Crashes with the producer's copies are already planned, so only requests of a new
                // kind get cases.
                trace.requests.retain(|observed| is_new(observed, &known));
            }
            cases.extend(self.on_another_path(&case, trace, &mut known));
        }
        self.try_all(cases).await
    }

    /// Returns the cases for a run in which the handler may have taken another path. Requests and
    /// calls of a new kind get every fault. A write of a known kind gets only a crash before it,
    /// which repeats any call that the write would record.
    fn on_another_path(
        &mut self,
        case: &Case,
        mut trace: Trace,
        known: &mut Vec<String>,
    ) -> Vec<Case> {
        use Group::{Crashes, Denials, FollowUps, NewCalls, RealSecond, RequestFaults};
        let old = trace
            .requests
            .extract_if(.., |request| !is_new(request, known));
        let old = Trace {
            requests: old.collect(),
            ..Trace::default()
        };
        known.extend(kinds(&trace.requests));
        trace.sites.retain(|site| {
            !self.rules.known_points.contains(&site.point)
                && case.injection_in(site.delivery).is_none()
        });
        trace.failures.clear();
        let mut cases = self.rules.cases(case, &old, &[Group::CrashesBeforeWrites]);
        let groups = [
            Crashes,
            Denials,
            RequestFaults,
            NewCalls,
            RealSecond,
            FollowUps,
        ];
        cases.extend(self.rules.cases(case, &trace, &groups));
        cases
    }

    /// Runs a case to get the trace from which further cases are planned. This run gets a case
    /// number only if it fails. Returns `None` if the case that `FAULT_CASE` selects has already
    /// run.
    async fn run_for_planning(
        &mut self,
        case: &Case,
        must_be_done: bool,
    ) -> Result<Option<Trace>, TestError> {
        if self.only.is_some() && self.tried > 0 {
            return Ok(None);
        }
        let trace = self
            .jobs
            .start(Job::Try {
                case: case.clone(),
                must_be_done,
            })
            .await;
        let trace = trace.map_err(|problem| self.failed(self.planned + 1, case, &problem))?;
        // A test may include a poison message on purpose, so this is a gap, which the test can
        // accept.
        self.gaps.note(Gap::NotDone, !trace.are_done);
        self.are_done &= trace.are_done;
        Ok(Some(trace))
    }

    async fn try_all(&mut self, cases: Vec<Case>) -> Result<(), TestError> {
        let mut cases: Vec<_> = (self.planned + 1..).zip(cases).collect();
        self.planned += cases.len();
        match self.only {
            Some(only) => cases.retain(|(number, _)| *number == only),
            None => cases.truncate(self.options.max_cases - self.tried),
        }

        let mut rest = cases.into_iter();
        let mut runs = FuturesUnordered::new();
        let mut running = BTreeSet::new();
        let mut failures = BTreeMap::new();
        let mut outlasting = BTreeMap::new();
        loop {
            // Start with few cases at a time, because most mistakes show in the first cases.
            let at_once = if self.shares_state.load(Relaxed) {
                1
            } else {
                (self.tried / 2).clamp(1, self.options.at_once)
            };
            let has_time = self.only.is_some() || self.started.elapsed() <= self.options.max_time;
            let may_start = has_time && failures.is_empty() && runs.len() < at_once;
            if let Some((number, case)) = may_start.then(|| rest.next()).flatten() {
                if at_once > 1 && !std::mem::replace(&mut self.knows_if_state_is_shared, true) {
                    let plain = Case::new(case.mode, Order::AS_GIVEN);
                    let looked = self
                        .jobs
                        .start(Job::LookForSharedState(plain.clone()))
                        .await;
                    looked.map_err(|problem| self.failed(number, &plain, &problem))?;
                }
                terminal::progress(&format!("case {number}"));
                running.insert(number);
                let end = self.start(&case);
                runs.push(async move { (number, end.await, case) });
                continue;
            }
            let Some((number, end, case)) = runs.next().await else {
                return self.repeat_alone(outlasting).await;
            };
            running.remove(&number);
            if let Some(history) = end.as_ref().ok().and_then(|end| end.history.as_ref()) {
                terminal::end(&format!("case {number} {case}{history}"));
            }
            match end {
                Ok(trace) => {
                    self.has_unmet_faults |= !trace.met_its_faults;
                    if trace.has_outlasted_an_overload {
                        outlasting.insert(number, case);
                    }
                }
                // The kit crashes the function at a call by unwinding, which poisons any locked
                // mutex. A real crash does not, so this failure is not the user's.
                Err(problem)
                    if case.crash_at_a_call().is_some()
                        && (problem.contains("PoisonError")
                            || problem.contains("poisoned lock")) =>
                {
                    self.gaps.note(Gap::Poisoned, true);
                    self.not_judged += 1;
                }
                Err(problem) => {
                    failures.insert(number, (case, problem, at_once > 1));
                }
            }
            self.tried += 1;
            // Report the failing case with the lowest number. So wait until no case with a lower
            // number is still running.
            let first = failures.first_key_value();
            if let Some((number, (case, problem, ran_concurrently))) =
                first.filter(|(number, _)| running.range(..**number).next().is_none())
            {
                let mut problem = problem.trim_end().to_owned();
                if *ran_concurrently {
                    while runs.next().await.is_some() {}
                    if self.start(case).await.is_ok() {
                        problem += HOLDS_ALONE;
                    }
                }
                return Err(self.failed(*number, case, &problem));
            }
        }
    }

    /// Repeats, one at a time, the cases that have outlasted an overload. An overload ends by the
    /// real time, of which the other cases may have used most. So only a case that also outlasts it
    /// alone shows that the function pauses for too long.
    async fn repeat_alone(&self, cases: BTreeMap<usize, Case>) -> Result<(), TestError> {
        for (number, case) in cases {
            if self.gaps.has(Gap::LongPauses) {
                break;
            }
            let end = self.start(&case).await;
            let trace = end.map_err(|problem| self.failed(number, &case, &problem))?;
            self.gaps
                .note(Gap::LongPauses, trace.has_outlasted_an_overload);
        }
        Ok(())
    }

    fn start(&self, case: &Case) -> impl Future<Output = Result<Trace, String>> + use<> {
        self.jobs.start(Job::Try {
            case: case.clone(),
            must_be_done: self.are_done,
        })
    }

    fn failed(&self, number: usize, case: &Case, problem: &str) -> TestError {
        let are_invocations = matches!(self.input, Input::Invocations(_)) && self.input.len() > 1;
        failed(
            number,
            case,
            problem,
            are_invocations && !self.options.keeps_order,
        )
    }
}

fn is_new(observed: &ObservedRequest, known: &[String]) -> bool {
    let is_handlers_choice = match observed.sent.request {
        Request::Step | Request::Outbox => true,
        Request::Commit if observed.belongs_to_run => true,
        _ => observed.sent.is_own(),
    };
    is_handlers_choice && !known.contains(&observed.kind())
}

fn kinds(requests: &[ObservedRequest]) -> Vec<String> {
    requests.iter().map(ObservedRequest::kind).collect()
}

/// Returns the number of the only case to try, if there is one.
fn one_case() -> Result<Option<usize>, TestError> {
    let number = std::env::var(ONE_CASE).unwrap_or_default();
    if number.is_empty() {
        return Ok(None);
    }
    let parsed = number.trim().parse();
    let parsed = parsed
        .map_err(|_| Failure::text(format!("{ONE_CASE}={number:?} is not the number of a case")))?;
    Ok(Some(parsed))
}
