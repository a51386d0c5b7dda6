//! Runs the function under test: to make a recording, or to retry from one of its moments.
//!
//! The inputs arrive one after another, and each is retried until it is done or given up. A retry
//! starts without the state of fakes, also for the recorded code, so no fake has to be saved.

use std::collections::{BTreeMap, BTreeSet};
use std::future::{Ready, ready};
use std::time::{Duration, UNIX_EPOCH};

use futures_util::future::LocalBoxFuture;
use lambda_idempotency::{Outcome, Reason};
use lambda_runtime::Context;
use serde_json::Value;

use super::compare::{self, Observed};
use super::file::{Call, FORMAT, Moment, Recording, Redelivery, Source};
use super::inputs;
use super::problem::{Rejection, RejectionCause};
use super::tables::{self, Items};
use crate::clock::millis;
use crate::every_fault::cases::{Case, FollowUp, ObservedRequest, Order};
use crate::every_fault::feed::{Input, Messages};
use crate::every_fault::receives::Receives;
use crate::every_fault::run;
use crate::every_fault::subject::Test;
use crate::failure::Failure;
use crate::sandbox::deliveries::Answer;
use crate::sandbox::invocation_error::InvocationErrorKind;
use crate::sandbox::snapshot::Snapshot;
use crate::{Deliveries, Fault, Mode, Reported, Request, Sandbox, TestError};

type Invocation<'f> = LocalBoxFuture<'f, Answer>;

/// One execution environment of the function.
pub(super) type Function<'f> = Box<dyn Fn(Value, Context) -> Invocation<'f> + 'f>;

pub(super) type SetUp<'f> = Box<dyn Fn(Sandbox, Mode) -> Result<Function<'f>, TestError> + 'f>;

type NoInvariant = fn(Sandbox) -> Ready<Result<(), TestError>>;

type PlayerRun<'f> = run::Run<Function<'f>, Invocation<'f>>;

pub(super) struct Player<'f> {
    test: Test<SetUp<'f>, NoInvariant>,
    source: Source,
    case: Case,
}

impl<'f> Player<'f> {
    pub(super) async fn new(
        sandbox: &Sandbox,
        source: Source,
        set_up: SetUp<'f>,
    ) -> Result<Self, TestError> {
        let snapshot = Snapshot::capture(sandbox).await?;
        snapshot.keep_time();
        let no_input = Input::Messages(Messages::default());
        let no_invariant: NoInvariant = |_| ready(Ok(()));
        Ok(Self {
            test: Test::new(snapshot, no_input, set_up, no_invariant),
            source,
            case: Case::new(sandbox.mode(), Order::AS_GIVEN),
        })
    }

    pub(super) fn source(&self) -> Source {
        self.source
    }

    /// Gives the test's own sandbox its items again, if the runs have used its tables.
    pub(super) async fn put_back(&self) -> Result<(), TestError> {
        Box::pin(self.test.snapshot.put_back()).await
    }

    /// Makes a recording of the function with these inputs.
    pub(super) async fn record(&mut self, inputs: Vec<Value>) -> Result<Recording, TestError> {
        let mut run = self.start().await?;
        let whole = self.deliver_all(&mut run, &inputs).await?;
        let log = &run.log;
        let problem = match whole.failed_inputs.first() {
            Some(number) => Some(format!("input {number} fails without any fault")),
            None => log.why_nothing_ran().map(str::to_owned),
        };
        if let Some(problem) = problem {
            let timeline = whole.timeline;
            return Err(Failure::text(format!(
                "nothing is recorded: {problem}{timeline}"
            )));
        }
        let trace = log.trace(&self.case, true);
        drop(run);

        let mut moments = Vec::new();
        let mut retries = Vec::new();
        let mut previous_items = Items::default();
        let mut previous_calls = Vec::new();
        let crashes = trace.select(is_write).into_iter().map(Some);
        for crash in crashes.chain([None]) {
            let (name, run) = self.run_until(&inputs, crash).await?;
            let sandbox = &run.log.sandbox;
            let items = Items::read(sandbox).await?;
            let calls = calls(&run);
            let is_new = moments.is_empty() || items != previous_items || calls != previous_calls;
            if !is_new && crash.is_some() {
                continue;
            }
            moments.push(Moment {
                name,
                time_ms: millis(sandbox.clock().time()),
                puts: items.puts_since(&previous_items),
                deletes: items.deletes_since(&previous_items, sandbox),
                retry: Redelivery::default(),
            });
            let retried = Box::pin(self.retry(&inputs, &moments)).await?;
            if let Some(moment) = moments.last_mut() {
                moment.retry = compare::standard(&retried, &items.record_ids(), &calls);
            }
            retries.push(retried);
            previous_items = items;
            previous_calls = calls;
        }
        Ok(Recording {
            format: FORMAT,
            source: self.source,
            inputs,
            records: whole.records,
            calls: whole.calls,
            moments,
            varying: Some(compare::varying(&retries)),
        })
    }

    /// Delivers the inputs to a sandbox that has only today's seeds.
    pub(super) async fn observe(&mut self, inputs: &[Value]) -> Result<Observed, TestError> {
        let mut run = self.start().await?;
        self.deliver_all(&mut run, inputs).await
    }

    /// Loads the last of these moments, lets its leases end, and delivers all inputs.
    pub(super) async fn retry(
        &mut self,
        inputs: &[Value],
        moments: &[Moment],
    ) -> Result<Observed, TestError> {
        let mut run = self.start().await?;
        let sandbox = run.log.sandbox.clone();
        Box::pin(tables::load(&sandbox, moments)).await?;
        if let Some(moment) = moments.last() {
            sandbox
                .clock()
                .set(UNIX_EPOCH + Duration::from_millis(moment.time_ms));
        }
        sandbox.advance(sandbox.longest_lease().await + Duration::from_secs(1));
        self.deliver_all(&mut run, inputs).await
    }

    async fn start(&self) -> Result<PlayerRun<'f>, TestError> {
        let run = self.test.start(&self.case).await.map_err(Failure::text)?;
        run.log.sandbox.show_step_names();
        Ok(run)
    }

    async fn deliver_all(
        &mut self,
        run: &mut PlayerRun<'f>,
        inputs: &[Value],
    ) -> Result<Observed, TestError> {
        let items = Items::read(&run.log.sandbox).await?;
        let ids_with_steps = items.record_ids_with_steps();
        let before = items.into_values();
        let mut failed_inputs = BTreeSet::new();
        let mut rejections = BTreeMap::new();
        for (number, input) in (1..).zip(inputs) {
            let first_delivery = run.log.history.len();
            let is_done = self.deliver(run, input, None).await?;
            if !is_done {
                failed_inputs.insert(number);
            }
            let deliveries = &run.log.history[first_delivery..];
            if let Some(description) = describe_rejection(number, is_done, deliveries) {
                let reports = deliveries.last().map_or_default(Deliveries::reports);
                let cause = rejection_cause(reports, &ids_with_steps);
                rejections.insert(number, Rejection { description, cause });
            }
        }
        let after = Items::read(&run.log.sandbox).await?.into_values();
        let reports = || run.log.history.iter().flat_map(Deliveries::reports);
        let has_run_unprotected = reports().any(|report| report.outcome == Outcome::Unprotected);
        Ok(Observed {
            records: reports()
                .filter_map(|report| report.record_id.clone())
                .collect(),
            steps: run.log.timeline.steps().collect(),
            calls: calls(run),
            failed_inputs,
            rejections,
            writes: has_run_unprotected || after != before,
            final_values: after,
            timeline: run.log.timeline.to_string(),
        })
    }

    /// Runs the function until it crashes before a write, or else to its end. Also returns a name for
    /// that moment.
    async fn run_until(
        &mut self,
        inputs: &[Value],
        crash: Option<&ObservedRequest>,
    ) -> Result<(String, PlayerRun<'f>), TestError> {
        let mut run = self.start().await?;
        for (number, input) in (1..).zip(inputs) {
            self.deliver(&mut run, input, crash).await?;
            if let Some(crash) = crash
                && run.log.history.len() > crash.delivery
            {
                let write = match crash.sent.request {
                    Request::Step if crash.sent.is_label() => "the start of a step".to_owned(),
                    Request::Step => "the result of a step".to_owned(),
                    Request::Other => "an item".to_owned(),
                    request if crash.belongs_to_run => format!("the {request} of a `run` call"),
                    request => format!("its {request}"),
                };
                return Ok((
                    format!("input {number} crashes before it writes {write}"),
                    run,
                ));
            }
        }
        Ok(("all inputs are done".to_owned(), run))
    }

    /// Delivers one input until it is done, is given up, or meets the crash. Returns whether it is done.
    async fn deliver(
        &mut self,
        run: &mut PlayerRun<'f>,
        input: &Value,
        crash: Option<&ObservedRequest>,
    ) -> Result<bool, TestError> {
        self.test.input = inputs::to_source(self.source, input);
        let sandbox = run.log.sandbox.clone();
        let mut feed = self
            .test
            .input
            .feed(&sandbox, self.case.order, &Receives::USUAL);
        while let Some(events) = feed.next(&sandbox) {
            let injection = crash
                .filter(|crash| crash.delivery == run.log.history.len())
                .map(|crash| crash.injection(Fault::CrashBefore, None, FollowUp::Redelivery));
            let delivery = self
                .test
                .deliver(run, &self.case, events, injection.as_ref());
            let answers = Box::pin(delivery).await.map_err(Failure::text)?;
            if injection.is_some() {
                return Ok(false);
            }
            feed.finish(&sandbox, &answers, None);
        }
        Ok(feed.is_done())
    }
}

fn is_write(request: &ObservedRequest) -> bool {
    request.records_work() || request.is(Request::Claim) || request.is(Request::Release)
}

fn calls(run: &PlayerRun<'_>) -> Vec<Call> {
    let to_call = |[name, key, answer]: [&str; 3]| Call {
        name: name.to_owned(),
        key: key.to_owned(),
        answer: answer.to_owned(),
    };
    run.log.timeline.calls().map(to_call).collect()
}

/// Says how the function has rejected an input, if it has: failed, parked, skipped or answered with
/// 4xx.
fn describe_rejection(number: usize, is_done: bool, deliveries: &[Deliveries]) -> Option<String> {
    let last = deliveries.last()?;
    let mut reports = last.reports().iter();
    let verb = if !is_done {
        "fails"
    } else if reports
        .clone()
        .any(|report| report.reason == Some(Reason::Parked))
    {
        "parks"
    } else if reports.any(|report| report.outcome == Outcome::Skipped) {
        "skips"
    } else if last.answer.has_error(InvocationErrorKind::Rejected) {
        "refuses"
    } else {
        return None;
    };
    let mut text = format!("it {verb} input {number}, which the recorded code accepts");
    // The report of a message follows those of the `run` calls inside it, and has their errors.
    if let Some(error) = last
        .reports()
        .iter()
        .rev()
        .find_map(|report| report.error.as_ref())
    {
        text += &format!("\n  error: {error}");
    }
    match &last.answer {
        Answer::Other { response, .. } if verb != "parks" && verb != "skips" => {
            text += &format!("\n  response: {}", response[0]);
        }
        Answer::Error(error) => text += &format!("\n  response: {error}"),
        Answer::Other { .. } | Answer::Response(_) | Answer::None => {}
    }
    Some(text)
}

/// `ids_with_steps` has the records in which the recorded code has begun a step.
fn rejection_cause(reports: &[Reported], ids_with_steps: &BTreeSet<String>) -> RejectionCause {
    for report in reports {
        let id = report.record_id.as_ref();
        let has_steps = id.is_some_and(|id| ids_with_steps.contains(id));
        match report.reason {
            Some(Reason::Decode) => return RejectionCause::Undecodable,
            Some(Reason::Step) => return RejectionCause::StepOrRun,
            // If the crate blocks a step, the handler returns that error as its own.
            Some(Reason::Handler) if has_steps => return RejectionCause::StepOrRun,
            _ if report.belongs_to_run && report.error.is_some() => {
                return RejectionCause::StepOrRun;
            }
            _ => {}
        }
    }
    RejectionCause::Unknown
}
