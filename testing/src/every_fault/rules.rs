//! The table of all cases.
//!
//! `Rules::add` is the table. Each row adds cases that differ from a planning run by one fault or
//! by the order of the messages. The rows form groups, and `search` chooses the groups for each
//! planning run. The rows that find the most mistakes come first, because `max_cases` cuts off the
//! end.

use std::time::Duration;

use super::cases::FollowUp::{
    self, CopyAtOnce, NextGoesFirst, Redelivery, RedeliveryAtOnce, RedeliveryLater, RedeliverySoon,
    Redrive, TakeOver,
};
use super::cases::{
    CallSite, Case, Injection, LATE, ObservedRequest, Order, Sender, Sequence, Spread, Trace,
    denied, unknown,
};
use super::feed::Input;
use crate::Fault::{
    self, AppliedThenHang, Conflict, CrashAfter, CrashBefore, CrashWhileOvertaken, Hang, Late,
    LateAnswer, LostReply, OverCapacity, PartlyProcessed, Reordered, Reset, ServerError, Stall,
    Throttled, Unprocessed, UnprocessedEntry,
};
use crate::Request;
use crate::wire::outage::Reach::{self, Operation, Service, Tables};
use crate::wire::{CallFault, CallPoint, Side};

/// A group of rows in the table.
#[derive(Clone, Copy)]
pub(super) enum Group {
    /// A stall, during which another function or writer acts.
    Interruptions,
    Crashes,
    /// A crash before a write repeats any call to another service that the write would record.
    CrashesBeforeWrites,
    /// Crashes and errors at the calls to fakes that have no cases yet.
    NewCalls,
    Orders,
    /// A crash, after which the message comes again before its usual retry.
    EarlyRepeats,
    Denials,
    /// A denial of one of the handler's own requests, and of its retries.
    LastingDenials,
    /// A crash, and a retry after a real second. This finds keys that depend on the machine's
    /// clock.
    RealSecond,
    /// The other faults of single requests.
    RequestFaults,
    /// A lost response, two functions at once, or a sender that stops waiting.
    DeliveryFaults,
    /// A fault, and then something other than the usual retry. This finds state that a failed
    /// attempt leaves behind for a short time or under its message id, such as an entry in a cache.
    FollowUps,
}

pub(super) struct Rules<'a> {
    pub(super) input: &'a Input,
    pub(super) keeps_order: bool,
    /// The call points for which cases are already planned.
    pub(super) known_points: Vec<CallPoint>,
}

impl Rules<'_> {
    /// Returns the cases that these groups derive from a run of `base`, group by group.
    pub(super) fn cases(&mut self, base: &Case, trace: &Trace, groups: &[Group]) -> Vec<Case> {
        let cases = Vec::new();
        let mut plan = Plan { base, cases };
        for group in groups {
            self.add(&mut plan, trace, *group);
        }
        plan.cases
    }

    /// Adds the cases of one group. The columns of `Plan::at` are the requests, the faults, the
    /// reach of the outage, and the follow-up.
    #[rustfmt::skip]
    fn add(&mut self, plan: &mut Plan<'_>, trace: &Trace, group: Group) {
        let input = self.input;
        let is_sqs = input.is_sqs();
        let is_stream = matches!(input, Input::Stream(..));
        let has_copies = !input.overtaking_copies().is_empty();
        let all = trace.select(|_| true);
        let own = trace.select(|request| request.sent.is_own());
        let writes = trace.select(ObservedRequest::records_work);
        match group {
            Group::Interruptions => plan.at(&all, [Stall], None, FollowUp::Resume),
            Group::Crashes => plan.at(&all, [CrashBefore], None, Redelivery),
            Group::CrashesBeforeWrites => plan.at(&writes, [CrashBefore], None, Redelivery),
            Group::NewCalls => plan.at_new_calls(&trace.sites, &mut self.known_points),
            Group::Orders => {
                let mode = plan.base.mode;
                let orders = self.other_orders().into_iter();
                plan.cases.extend(orders.map(|order| Case::new(mode, order)));
            }
            Group::EarlyRepeats => {
                if has_copies {
                    plan.at(&all, [CrashBefore], None, FollowUp::Copy);
                }
                // An SQS handler does not run while the key of its message is held. It sees a held
                // key only if it calls `Idempotency::run` itself.
                let claims = trace.select(|request| {
                    request.is(Request::Claim) && (!is_sqs || request.belongs_to_run)
                });
                plan.at(&claims, [CrashAfter], None, RedeliveryAtOnce);
            }
            Group::Denials => plan.at(&all, [denied()], None, Redelivery),
            Group::LastingDenials => plan.at(&own, [denied()], Some(Operation), Redelivery),
            Group::RealSecond => {
                plan.at(&writes, [CrashBefore], None, RedeliveryLater);
                // Only a function for a source other than SQS can call another service after its
                // last request. So it also crashes before its response.
                if plan.base.is_plain() && !is_sqs {
                    plan.in_deliveries(&trace.completions, &Injection::NoResponse(RedeliveryLater));
                }
            }
            Group::RequestFaults => {
                let retried =
                    trace.select(|request| request.sent.may_retry || request.sent.is_own());
                let run_commits =
                    trace.select(|request| request.is(Request::Commit) && request.belongs_to_run);
                plan.at(&all, [PartlyProcessed, Unprocessed, CrashAfter], None, Redelivery);
                plan.at(&all, [LostReply, Late, Reset, LateAnswer(LATE)], None, Redelivery);
                plan.at(&all, [Throttled, Conflict, ServerError], None, Redelivery);
                plan.at(&all, [Stall], None, TakeOver);
                plan.at(&all, [unknown()], Some(Operation), Redelivery);
                plan.at(&retried, [Reset, LostReply, ServerError, Late], Some(Operation), Redelivery);
                plan.at(&own, [Throttled, Unprocessed], Some(Operation), Redelivery);
                plan.at(&own, [Conflict, OverCapacity], Some(Operation), Redelivery);
                plan.at(&own, [CrashWhileOvertaken, Reordered], None, Redelivery);
                for request in own {
                    let sent = &request.sent;
                    plan.at(&[request], (0..sent.entries()).map(UnprocessedEntry), None, Redelivery);
                    plan.at(&[request], Fault::cancellations(sent), None, Redelivery);
                    plan.at(&[request], Fault::cancellations(sent), Some(Operation), Redelivery);
                }
                plan.at(&run_commits, [Reset], Some(Operation), Redelivery);
                plan.at(&run_commits, [Reset], Some(Operation), RedeliveryAtOnce);
            }
            Group::DeliveryFaults => for delivery in 0..trace.deliveries {
                let waits = !matches!(input.sender(), Sender::Asynchronous);
                let has_server = matches!(input.sender(), Sender::ClientOfAServer);
                let commits = all
                    .iter()
                    .any(|request| request.delivery == delivery && request.is(Request::Commit));
                let impatient =
                    |in_one_process, is_denied| Injection::Impatient { in_one_process, is_denied };
                for injection in applicable([
                    (Injection::NoResponse(Redelivery), true),
                    (Injection::TwoAtOnce, true),
                    (impatient(false, false), waits),
                    (impatient(true, false), has_server),
                    (impatient(false, true), waits && commits),
                    (impatient(true, true), has_server && commits),
                ]) {
                    plan.in_deliveries(&[delivery], &injection);
                }
            },
            Group::FollowUps => {
                let is_work =
                    |request: &ObservedRequest| request.records_work() || request.sent.is_own();
                let work = trace.select(is_work);
                plan.at(&own, [unknown()], Some(Operation), RedeliveryAtOnce);
                for follow_up in applicable([
                    (RedeliverySoon, is_sqs),
                    (RedeliveryAtOnce, !is_sqs),
                    (CopyAtOnce, has_copies),
                    (Redrive, input.has_movable()),
                ]) {
                    plan.at(&work, [denied()], None, follow_up);
                    plan.in_deliveries(&trace.failures, &Injection::OwnError(follow_up));
                }
                for follow_up in applicable([
                    // A stream's usual retry already comes after one timeout.
                    (RedeliverySoon, !is_stream),
                    (RedeliveryAtOnce, !is_sqs),
                    (FollowUp::Copy, has_copies && trace.has_claim),
                    (CopyAtOnce, has_copies && !trace.has_claim),
                    (Redrive, input.has_movable()),
                ]) {
                    plan.at_calls(&trace.sites, |site| Injection::AtCall(site, follow_up));
                    plan.at(&own, [CrashAfter], None, follow_up);
                    plan.at(&work, [CrashBefore], None, follow_up);
                }

                // While a later delivery stalls, the retry of an earlier message can overtake it.
                let later = trace
                    .select(|request| is_work(request) && request.delivery > 0 && input.len() > 1);
                plan.at(&later, [Stall], None, NextGoesFirst);

                // These rows mislead a function that keeps its errors in memory. Either a request
                // hangs, so that the handler never sees an error, or the retry goes to a new
                // environment. `CaseLog::prepare` shortens the hangs to fit the function's timeout.
                let awaited = trace.select(|request| {
                    request.sent.is_own() || request.belongs_to_run || request.is(Request::Step)
                });
                plan.at(&awaited, [Hang(Duration::MAX)], None, Redelivery);
                plan.at(&awaited, [AppliedThenHang(Duration::MAX)], None, Redelivery);
                plan.at(&awaited, [denied(), unknown(), Late], Some(Tables), Redelivery);

                // These outages outlast the handler's own retries and fallbacks. In some of them,
                // the first request is applied in whole or in part.
                let own_or_in_run =
                    trace.select(|request| request.sent.is_own() || request.belongs_to_run);
                for request in own_or_in_run {
                    if request.sent.is_own() {
                        for entry in 0..request.sent.entries() {
                            plan.at(&[request], [UnprocessedEntry(entry)], Some(Tables), Redelivery);
                            plan.at(&[request], [UnprocessedEntry(entry)], Some(Service), Redelivery);
                        }
                        plan.at(&[request], [LostReply, Throttled], Some(Tables), Redelivery);
                    }
                    plan.at(&[request], [Reset, LostReply, ServerError], Some(Service), Redelivery);
                }
            }
        }
    }

    /// Returns the other ways in which the source may deliver the input.
    #[rustfmt::skip]
    pub(super) fn other_orders(&self) -> Vec<Order> {
        use Sequence::{AsGiven, Reversed, Twice};
        let input = self.input;
        let may_reorder = !self.keeps_order;
        let are_invocations = matches!(input, Input::Invocations(_));
        let are_several = input.len() > 1;
        let may_swap_invocations = may_reorder && are_invocations && are_several;
        let may_swap_messages = may_reorder && input.has_reversible_messages();
        let may_overlap = may_reorder || input.is_sqs() || input.len() == 1;
        let order = |sequence, spread| Order { sequence, spread };
        applicable([
            (order(AsGiven, Spread::Together), may_swap_invocations),
            (order(AsGiven, Spread::Alone), are_several && !are_invocations),
            (order(Reversed, Spread::Usual), may_swap_messages),
            (order(Reversed, Spread::Alone), may_swap_messages || may_swap_invocations),
            (order(AsGiven, Spread::Apart), input.can_run_apart()),
            (order(Twice, Spread::Usual), input.copies() > 0),
            (order(Twice, Spread::Alone), input.copies() > 0 && !are_invocations),
            // Of two alternating environments, only a third message finds one warm.
            (order(AsGiven, Spread::Warm(2)), input.len() > 2),
            (order(Reversed, Spread::Apart), may_reorder && input.can_run_apart()),
            (order(Twice, Spread::Apart), may_overlap && !input.overtaking_copies().is_empty()),
            // A batch of a queue or a stream already brings several messages to one environment.
            (order(AsGiven, Spread::Warm(1)), are_several && are_invocations),
        ])
    }
}

/// Returns the values of the rows whose condition holds.
fn applicable<T, const N: usize>(rows: [(T, bool); N]) -> Vec<T> {
    let rows = rows.into_iter().filter(|(_, applies)| *applies);
    rows.map(|(value, _)| value).collect()
}

/// A growing list of cases, each of which adds one injection to `base`.
struct Plan<'a> {
    base: &'a Case,
    cases: Vec<Case>,
}

impl Plan<'_> {
    /// Adds a case for each fault and each request that the fault applies to.
    fn at(
        &mut self,
        requests: &[&ObservedRequest],
        faults: impl IntoIterator<Item = Fault>,
        outage: Option<Reach>,
        follow_up: FollowUp,
    ) {
        for fault in faults {
            for request in requests.iter().filter(|request| request.can_meet(&fault)) {
                let injection = request.injection(fault.clone(), outage, follow_up);
                self.cases.push(self.base.with(request.delivery, injection));
            }
        }
    }

    fn in_deliveries(&mut self, deliveries: &[usize], injection: &Injection) {
        for at in deliveries {
            self.cases.push(self.base.with(*at, injection.clone()));
        }
    }

    fn at_calls<'s>(
        &mut self,
        sites: impl IntoIterator<Item = &'s CallSite>,
        injection: impl Fn(CallSite) -> Injection,
    ) {
        for site in sites {
            self.in_deliveries(&[site.delivery], &injection(site.clone()));
        }
    }

    /// Adds the cases that crash or fail at each call site whose point is not in `known` yet. Then
    /// adds the points of all these sites to `known`.
    fn at_new_calls(&mut self, sites: &[CallSite], known: &mut Vec<CallPoint>) {
        let base = self.base;
        let new = sites.iter().filter(|site| {
            !known.contains(&site.point) && base.injection_in(site.delivery).is_none()
        });
        self.at_calls(new.clone(), |site| Injection::AtCall(site, Redelivery));
        // A timeout after the effect comes first, because its report shows the worse harm.
        for side in [Side::After, Side::Before] {
            let can_fail = |site: &&CallSite| site.point.can_fail && site.point.side == side;
            for fault in [CallFault::Error, CallFault::Outage] {
                let sites = new.clone().filter(can_fail);
                self.at_calls(sites, |site| Injection::CallFails(site, fault));
            }
        }
        known.extend(sites.iter().map(|site| site.point.clone()));
    }
}
