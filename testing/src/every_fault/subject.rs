//! Runs the function under test through one case, and judges the result.
//!
//! `Test` takes its jobs from the search. For each, it restores a sandbox from the snapshot,
//! delivers until the source is empty, and checks the invariant. Many cases then deliver the
//! finished messages once more as late duplicates, and check again.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{Either, join, select};
use lambda_runtime::Context;
use serde_json::Value;

use super::cases::{Case, FollowUp, Injection, Order, Sequence, Spread, Trace};
use super::differences::Tables;
use super::feed::{Feed, Input};
use super::gaps::{Gap, Gaps};
use super::jobs::{Job, Jobs};
use super::receives::Receives;
use super::report::{
    CLOCK_AHEAD, Cases, DISCARDED, LATE_DUPLICATE, LEFT_STATE, OLD_CLOCK, OUTER_CALLS, TOO_OLD,
    shows_history,
};
use super::run::Run;
use super::search::{Options, Search};
use super::verdict::{self, Check};
use super::{copies, meanwhile};
use crate::failure::Failure;
use crate::sandbox::deliveries::Answer;
use crate::sandbox::snapshot::Snapshot;
use crate::stream::Pauses;
use crate::{Calls, Mode, Sandbox, TestError};

const OVER_A_SECOND: Duration = Duration::from_millis(1010);

/// All that the cases of a test have in common.
pub(super) struct Test<W, I> {
    pub(super) snapshot: Snapshot,
    pub(super) input: Input,
    /// Creates an execution environment of the function.
    pub(super) set_up: W,
    pub(super) invariant: I,
    pub(super) checks: Vec<Check>,
    /// What other functions or writers do in each case.
    pub(super) actions: Vec<Check>,
    /// Whether the cases share state outside their sandboxes. They then run one at a time, and the
    /// invariant is called only once for each sandbox, because it may reset that state.
    pub(super) shares_state: AtomicBool,
    /// Whether an earlier run may have left state outside its sandbox, because the invariant failed
    /// or was not called, and so did not reset that state.
    pub(super) may_have_left_state: AtomicBool,
    pub(super) gaps: Gaps,
    /// The shortest time in which the real source can use up its retries, and the gap to note if a
    /// lease lasts longer than that.
    pub(super) retry_window: Option<(Duration, Gap)>,
    /// The ids or sequence numbers of the messages that fail even without faults.
    pub(super) always_failing: Mutex<BTreeSet<String>>,
    /// The user's tables at the end of the first run, which has no fault.
    pub(super) without_a_fault: OnceLock<Tables>,
    /// The ids of the messages that get no producer's copy, because the preview said that their
    /// handler would not run.
    pub(super) not_running: Vec<String>,
}

impl<W, I> Test<W, I> {
    pub(super) fn new(snapshot: Snapshot, input: Input, set_up: W, invariant: I) -> Self {
        Self {
            snapshot,
            input,
            set_up,
            invariant,
            checks: Vec::new(),
            actions: Vec::new(),
            shares_state: false.into(),
            may_have_left_state: false.into(),
            gaps: Gaps::default(),
            retry_window: None,
            always_failing: Mutex::default(),
            without_a_fault: OnceLock::new(),
            not_running: Vec::new(),
        }
    }
}

// These bounds are not bundled in a trait, because its associated types would keep the future of a
// test from being `Send`.
impl<W, F, Work, I, Held> Test<W, I>
where
    W: Fn(Sandbox, Mode) -> Result<F, TestError>,
    F: Fn(Value, Context) -> Work,
    Work: Future<Output = Answer>,
    I: Fn(Sandbox) -> Held,
    Held: Future<Output = Result<(), TestError>>,
{
    /// Tries all cases. `not_sent_again` is the number of producer's copies that the caller has
    /// already left out.
    pub(super) async fn search(
        mut self,
        options: Options,
        mut not_sent_again: usize,
    ) -> Result<Cases, TestError> {
        let copies = self.input.copies();
        // Only an SQS service can preview its keys. Any other function has to run to show which
        // copies get a new key.
        if let Some(mode) = options.modes.first()
            && copies > 0
            && !self.input.is_sqs()
        {
            let checks = std::mem::take(&mut self.checks);
            // A key must not depend on the time or the trace id of a request, so both differ in
            // this check. An invariant may depend on them, so the cases use copies that differ only
            // in their request ids.
            self.input
                .renew_copies(copies::renew_request_at_another_time);
            Box::pin(self.drop_copies_with_new_keys(*mode)).await;
            self.input.renew_copies(copies::renew_request);
            self.checks = checks;
            not_sent_again += copies - self.input.copies();
        }
        self.actions.clone_from(&options.actions);
        let (jobs, started) = Jobs::channel();
        let search = Search::new(jobs, &self.input, &self.shares_state, &self.gaps, options)?;
        let work = started.for_each_concurrent(None, |(job, reply)| {
            let end = Box::pin(self.work(job));
            async { drop(reply.send(end.await)) }
        });
        let end = match select(Box::pin(search.run(not_sent_again)), work).await {
            Either::Left((end, _)) => end,
            Either::Right(((), search)) => search.await,
        };
        let restored = Box::pin(self.snapshot.put_back()).await;
        end.and_then(|cases| restored.map(|()| cases))
    }

    async fn work(&self, job: Job) -> Result<Trace, String> {
        match job {
            Job::Try { case, must_be_done } => self.run(&case, must_be_done).await,
            Job::LookForSharedState(plain) => {
                Box::pin(self.look_for_shared_state(&plain)).await?;
                Ok(Trace::default())
            }
        }
    }

    /// Runs a case, notes its gaps, and explains a failure. With `must_be_done`, the case also
    /// fails if the source gives up on a message.
    async fn run(&self, case: &Case, must_be_done: bool) -> Result<Trace, String> {
        let outer = self.snapshot.original();
        let calls = outer.fake::<Calls>().total();
        let requests = outer.wire().count();
        let mut run = self.start(case).await?;
        let mut end = Box::pin(self.judge(&mut run, case, must_be_done)).await;
        if self.snapshot.decide_time(&run.log.sandbox) {
            run = self.start(case).await?;
            end = Box::pin(self.judge(&mut run, case, must_be_done)).await;
        }
        let has_missed = end.as_ref().is_ok_and(|trace| !trace.met_its_faults);
        if has_missed && let Some(cold) = case.as_planned() {
            run = self.start(&cold).await?;
            end = Box::pin(self.judge(&mut run, &cold, must_be_done)).await;
        }
        let gaps = &self.gaps;
        gaps.note_answers(case, &run.log.history);
        gaps.note(
            Gap::NotSentAgain,
            self.not_running.iter().any(|id| run.log.has_completed(id)),
        );
        gaps.note(
            Gap::InThePast,
            self.snapshot.is_in_the_past() && run.log.sandbox.clock().was_set(),
        );
        gaps.note(Gap::OuterClient, outer.wire().count() > requests);
        gaps.note(Gap::OuterFakes, outer.has_own_fakes());
        gaps.note(Gap::OuterFaults, outer.wire().has_faults());
        #[cfg(feature = "sqs-visibility")]
        gaps.note(
            Gap::UnknownToSqs,
            run.log.sandbox.sqs_api().has_met_unknown_operation(),
        );
        gaps.note(Gap::OwnBuilder, run.log.has_own_builder());
        gaps.note(
            Gap::SpawnedCalls,
            case.injections.is_empty() && run.log.sandbox.wire().has_spawned_callers(),
        );
        gaps.note(Gap::LongNumbers, run.log.sandbox.may_have_rounded());
        if outer.fake::<Calls>().total() > calls {
            return Err(OUTER_CALLS.to_owned());
        }
        end = end.map_err(|problem| problem + &gaps.wiring_hints());
        if let Ok(trace) = &mut end
            && shows_history()
        {
            trace.history = Some(run.log.describe().await);
        }
        if end.is_ok() && case.is_plain() && self.without_a_fault.get().is_none() {
            let tables = Tables::read(&run.log.sandbox).await;
            self.without_a_fault.get_or_init(|| tables);
        }
        run.log.explain(end, self.without_a_fault.get()).await
    }

    /// Finds out whether cases share state outside their sandboxes, and sets `shares_state` if so.
    /// It finishes one run, starts two others, and checks whether the invariant of the first run
    /// still holds.
    async fn look_for_shared_state(&self, plain: &Case) -> Result<(), String> {
        let mut first = self.start(plain).await?;
        self.drain(&mut first, plain, &Receives::USUAL).await?;
        let held = self.check_invariant(&first.log.sandbox).await;
        first.log.explain(held, self.without_a_fault.get()).await?;
        let mut second = self.start(plain).await?;
        let mut third = self.start(plain).await?;
        // The user's `function` may reset the shared state, so check after building it, too.
        drop((self.set_up)(second.log.sandbox.clone(), plain.mode));
        if self.still_holds(&first.log.sandbox).await {
            let usual = Receives::USUAL;
            let second = self.drain(&mut second, plain, &usual);
            let (second, third) = join(second, self.drain(&mut third, plain, &usual)).await;
            second.and(third)?;
            self.still_holds(&first.log.sandbox).await;
        }
        Ok(())
    }

    /// Checks the invariant again for a sandbox in which nothing has run since it held. If it fails
    /// now, the cause lies outside the sandbox, so this sets `shares_state`.
    async fn still_holds(&self, sandbox: &Sandbox) -> bool {
        let holds = !self.shares_state.load(Relaxed) && self.check_invariant(sandbox).await.is_ok();
        self.shares_state.store(!holds, Relaxed);
        holds
    }

    /// Returns the ids of the records that a case uses.
    async fn record_ids(&self, case: &Case) -> Result<BTreeSet<String>, String> {
        let mut run = self.start(case).await?;
        Box::pin(self.drain(&mut run, case, &Receives::USUAL)).await?;
        if self.snapshot.keep_time_if_used(&run.log.sandbox) {
            run = self.start(case).await?;
            Box::pin(self.drain(&mut run, case, &Receives::USUAL)).await?;
        }
        self.may_have_left_state.store(true, Relaxed);
        if self.shares_state.load(Relaxed) {
            // Call the invariant only because it may reset the shared state. If it fails, the cases
            // report that.
            drop(self.check_invariant(&run.log.sandbox).await);
        }
        Ok(run.log.record_ids())
    }

    /// Removes the producer's copies that get a new key. The function takes those for new messages,
    /// so they would take effect twice.
    async fn drop_copies_with_new_keys(&mut self, mode: Mode) {
        // If this run fails, the first case fails in the same way and reports why.
        let Ok(once) = self.record_ids(&Case::new(mode, Order::AS_GIVEN)).await else {
            return;
        };
        let has_more = |ids: BTreeSet<String>| {
            // A failing message has a record id only in some batches, so a new key does not always
            // raise the count. A partial overlap therefore counts, too. No overlap at all means
            // that the ids are random in each run.
            ids.len() > once.len() || (!ids.is_subset(&once) && !ids.is_disjoint(&once))
        };
        let twice = Case::new(mode, Order::new(Sequence::Twice));
        if !self.record_ids(&twice).await.is_ok_and(has_more) {
            return;
        }
        let mut kept = Vec::new();
        for copy in self.input.replace_copies(Vec::new()) {
            self.input.replace_copies(vec![copy.clone()]);
            if !self.record_ids(&twice).await.is_ok_and(has_more) {
                kept.push(copy);
            }
        }
        self.input.replace_copies(kept);
    }

    pub(super) async fn start(&self, case: &Case) -> Result<Run<F, Work>, String> {
        let sandbox = Box::pin(self.snapshot.restore(case.mode)).await;
        let sandbox = sandbox.map_err(|error| {
            Failure::because("the sandbox of this case can't start", &*error).to_string()
        })?;
        Ok(Run::new(sandbox, self.actions.clone()))
    }

    async fn judge(
        &self,
        run: &mut Run<F, Work>,
        case: &Case,
        must_be_done: bool,
    ) -> Result<Trace, String> {
        let is_in_the_past = self.snapshot.is_in_the_past();
        let receives = self.receives(case, &run.log.sandbox);
        let mut feed = self.drain(run, case, &receives).await?;
        if case.is_plain() {
            self.always_failing().extend(feed.undone());
            (self.gaps).note(
                Gap::BlockedShard,
                feed.is_blocked() && self.input.copies() > 0,
            );
        }
        let trace = run.log.trace(case, feed.is_done());
        // One event can hold several records with different keys. But they share one invocation, so
        // they cannot race in separate environments.
        let is_one_event =
            matches!(self.input, Input::Invocations(_)) && trace.completions.len() == 1;
        let has_one_key = case.is_plain() && (is_one_event || run.log.record_ids().len() == 1);
        let can_race = !has_one_key && self.input.can_run_apart();
        self.gaps.note_requests(&trace.requests, can_race);
        self.gaps.note(
            Gap::UnseenCalls,
            case.is_plain() && run.log.has_unseen_calls(),
        );
        if run.log.history.is_empty() && matches!(feed, Feed::Stream { .. }) {
            return Err(TOO_OLD.to_owned());
        }
        if let Some(cause) = run.log.why_nothing_ran()
            && case.is_plain()
        {
            return Err(cause.to_owned());
        }
        if must_be_done && !trace.are_done {
            return Err(if feed.has_discarded() {
                DISCARDED.to_owned()
            } else if !run.log.sandbox.wire().sees_ends() {
                format!("messages were not done: {}", Gap::OwnBuilder.text())
            } else {
                let hint = if run.log.had_no_time() {
                    CLOCK_AHEAD
                } else {
                    ""
                };
                let times = receives.base + receives.spare;
                format!(
                    "messages were not done: they failed permanently, or in all {times} deliveries{hint}"
                )
            });
        }
        // Check the invariant before the late duplicates, because another delivery would hide that
        // a message was lost.
        if let Err(mut problem) = self.check_invariant(&run.log.sandbox).await {
            if feed.has_discarded() {
                problem = format!("{problem}\n{DISCARDED}");
            } else if !trace.are_done {
                let count = feed.undone().len();
                problem = format!("{problem}\nThe source has given up on {count} of its messages.");
            }
            let may_be_late = is_in_the_past && case.is_plain() && !trace.are_done;
            return Err(problem + if may_be_late { OLD_CLOCK } else { "" });
        }
        let may_leave_traces = case.order == Order::AS_GIVEN && !case.is_transient();
        if !case.injections.is_empty() && !may_leave_traces {
            return Ok(trace);
        }
        if case.is_plain() {
            self.still_holds(&run.log.sandbox).await;
        }
        if self.shares_state.load(Relaxed) {
            *run = self.start(case).await?;
            feed = self.drain(run, case, &receives).await?;
        }
        // A source may deliver a message once more, even when it is done.
        let done = self.input.without(&feed.undone());
        if done.len() > 0 {
            // A duplicate may arrive in a different batch, so the plain case delivers each message
            // alone.
            let mut order = Order::AS_GIVEN;
            if case.is_plain() {
                order.spread = Spread::Alone;
            }
            let mut feed = done.feed(&run.log.sandbox, order, &Receives::new(1));
            let pause = run.log.sandbox.visibility_timeout();
            run.log.sandbox.advance(match &feed {
                Feed::Stream { stream, .. } => pause.min(stream.time_left()),
                Feed::Queue { .. } => pause,
            });
            while let Some(events) = feed.next(&run.log.sandbox) {
                let answers = self.deliver(run, case, events, None).await?;
                feed.finish(&run.log.sandbox, &answers, None);
            }
        }
        let held = self.check_invariant(&run.log.sandbox).await;
        held.map_err(|problem| problem + LATE_DUPLICATE)?;
        Ok(trace)
    }

    fn always_failing(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.always_failing
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns how often each message may be delivered in this case. Each fault adds one delivery.
    fn receives(&self, case: &Case, sandbox: &Sandbox) -> Receives {
        let mut receives = Receives {
            spare: case.injections.len() as u32,
            always_failing: self.always_failing().clone(),
            ..Receives::USUAL
        };
        // A producer's copy finds its key held for as long as its original fails, and so needs one
        // more delivery.
        let Order { sequence, spread } = case.order;
        receives.spare += u32::from(sequence == Sequence::Twice && spread == Spread::Apart);
        match self.input {
            _ if !case.retries_early() => {}
            // These retries fail while the lease holds. The kit's limit must not end them early, so
            // only the stream's own limits apply.
            Input::Stream(..) => receives.base += Pauses::within(sandbox.visibility_timeout()),
            _ => receives.spare += 1,
        }
        receives
    }

    /// Delivers until the source is empty, and returns the source.
    async fn drain(
        &self,
        run: &mut Run<F, Work>,
        case: &Case,
        receives: &Receives,
    ) -> Result<Feed<'_>, String> {
        let sandbox = run.log.sandbox.clone();
        let mut feed = self.input.feed(&sandbox, case.order, receives);
        // While an invocation is stalled, this holds the messages that have to be delivered again
        // before it continues. If the list is empty, it continues after the next delivery.
        let mut stalled: Option<Vec<String>> = None;
        while let Some(events) = feed.next(&sandbox) {
            let injection = case.injection_in(run.log.history.len());
            let answers = self.deliver(run, case, events, injection).await?;
            if injection.is_some() {
                run.log.act().await?;
            }
            let follow_up = FollowUp::after(injection);
            let delivered = feed.last_delivered();
            let is_at_once = follow_up == FollowUp::RedeliveryAtOnce;
            if is_at_once && let Some((retry_window, gap)) = self.retry_window {
                let lease = Box::pin(sandbox.longest_lease()).await;
                self.gaps
                    .note(gap, lease.as_secs() > retry_window.as_secs());
            }
            // With `min_lease`, a lease can outlast its invocation. The kit assumes that the source
            // is configured to wait that long, and adds the extra time.
            if follow_up.follows_a_stall()
                || follow_up == FollowUp::Copy
                || run.log.has_met_a_lease()
            {
                let lease = Box::pin(sandbox.longest_lease()).await;
                let beyond = lease.saturating_sub(sandbox.function_timeout());
                // A message that found its key held may become visible before the lease ends, and
                // would fail again. So wait for the whole lease.
                let waits_it_out = run.log.has_met_a_lease() && !beyond.is_zero();
                sandbox.advance(if waits_it_out {
                    lease + OVER_A_SECOND
                } else {
                    beyond
                });
            }
            feed.finish(&sandbox, &answers, injection);
            if follow_up == FollowUp::RedeliveryLater {
                tokio::time::sleep(OVER_A_SECOND).await;
            }
            let has_come = |awaited: &mut Vec<String>| {
                awaited.retain(|id| !delivered.contains(id));
                awaited.is_empty()
            };
            if stalled.take_if(has_come).is_some() {
                self.resume(run).await?;
            }
            if follow_up.follows_a_stall() && answers.contains(&Answer::None) {
                stalled = Some(if follow_up == FollowUp::TakeOver {
                    delivered
                } else {
                    Vec::new()
                });
            }
        }
        if stalled.is_some() {
            self.resume(run).await?;
        }
        if !sandbox.wire().deliver_late().await.is_empty() {
            self.check_between(&sandbox, run.log.history.len()).await?;
        }
        run.log.act().await?;
        meanwhile::check_consumers(&run.log.timeline)?;
        Ok(feed)
    }

    /// Invokes the function with each event at the same time, and returns the answers that reach
    /// the source.
    pub(super) async fn deliver(
        &self,
        run: &mut Run<F, Work>,
        case: &Case,
        events: Vec<Value>,
        injection: Option<&Injection>,
    ) -> Result<Vec<Answer>, String> {
        let mut invocations = Vec::new();
        for event in &events {
            invocations.push(self.invoke(run, case, event)?);
        }
        match (injection, events.first()) {
            (
                Some(Injection::Impatient {
                    in_one_process: true,
                    ..
                }),
                Some(event),
            ) => {
                let invoke = |function: &F| Box::pin(function(event.clone(), run.next_context()));
                invocations.extend(run.functions.last().map(invoke));
            }
            (Some(Injection::TwoAtOnce | Injection::Impatient { .. }), Some(event)) => {
                invocations.push(self.invoke(run, case, event)?);
            }
            _ => {}
        }
        let ids: Vec<_> = events.iter().map(|event| self.input.ids(event)).collect();
        let answers = run.deliver(invocations, &ids, injection).await?;
        if ids.iter().flatten().any(|id| self.input.is_copy(id)) {
            run.log.timeline.note_copy();
        }
        self.check_between(&run.log.sandbox, run.log.history.len())
            .await?;
        Ok(answers)
    }

    fn invoke(
        &self,
        run: &mut Run<F, Work>,
        case: &Case,
        event: &Value,
    ) -> Result<Pin<Box<Work>>, String> {
        let may_be_warm = run.log.history.len() >= case.cold_starts;
        let warm = if may_be_warm {
            case.warm_environments()
        } else {
            None
        };
        let function = match warm.and_then(|all| run.functions.len().checked_sub(all)) {
            Some(longest_idle) => run.functions.remove(longest_idle),
            None => (self.set_up)(run.log.sandbox.clone(), case.mode)
                .map_err(|error| Failure::with_causes(&error))?,
        };
        let work = Box::pin(function(event.clone(), run.next_context()));
        run.functions.push(function);
        Ok(work)
    }

    async fn resume(&self, run: &mut Run<F, Work>) -> Result<(), String> {
        run.resume().await?;
        self.check_between(&run.log.sandbox, run.log.history.len())
            .await
    }

    async fn check_between(&self, sandbox: &Sandbox, delivery: usize) -> Result<(), String> {
        for check in &self.checks {
            let held = verdict::run_check(async { check.0(sandbox.clone()).await }).await;
            held.map_err(|problem| {
                format!("the check after delivery {delivery} fails: {problem}")
            })?;
        }
        Ok(())
    }

    async fn check_invariant(&self, sandbox: &Sandbox) -> Result<(), String> {
        #[cfg(feature = "outbox")]
        let relayed = Box::pin(sandbox.relay_what_is_left()).await;
        #[cfg(not(feature = "outbox"))]
        let relayed = Ok::<_, TestError>(());
        let accesses = sandbox.accesses();
        let held = verdict::run_check(async { (self.invariant)(sandbox.clone()).await }).await;
        let is_blind = sandbox.accesses() == accesses;
        self.gaps.note(Gap::BlindInvariant, is_blind);
        self.gaps.note(Gap::RelayFailed, relayed.is_err());
        // A test may make a queue fail on purpose, so an error of the relay is reported only if the
        // invariant fails, too.
        let held = held.map_err(|problem| match relayed {
            Ok(()) => problem,
            Err(error) => format!("{problem}\nthe relay has failed: {error}"),
        });
        let leaves_state = held.is_err() && self.shares_state.load(Relaxed);
        let has_found_state = self.may_have_left_state.swap(leaves_state, Relaxed);
        let hint = if has_found_state && (is_blind || leaves_state) {
            LEFT_STATE
        } else {
            ""
        };
        held.map_err(|problem| format!("the invariant is broken: {problem}{hint}"))
    }
}
