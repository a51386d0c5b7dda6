//! Cases that combine a fault with something other than the usual retry, such as an immediate
//! retry, a producer's copy, a redrive or an outage.
//!
//! These cases find state that a failed attempt leaves behind for a short time or under its message
//! id, such as an entry in a cache.

use std::time::Duration;

use super::cases::{CallSite, Case, FollowUp, Injection, Trace, denied, unknown};
use super::feed::Input;
use crate::{Fault, Request};

pub(super) fn of(input: &Input, case: &Case, trace: &Trace) -> Vec<Case> {
    let requests = trace.requests.iter();
    let requests = requests.filter(|observed| observed.records_work() || observed.sent.is_own());
    let own = requests.clone().filter(|observed| observed.sent.is_own());
    let (mut after_an_error, mut after_a_crash) = match input {
        Input::Messages(_) => (vec![FollowUp::RetrySoon], vec![FollowUp::RetrySoon]),
        Input::Invocations(_) => (
            vec![FollowUp::RetryAtOnce],
            vec![FollowUp::RetrySoon, FollowUp::RetryAtOnce],
        ),
        // A stream needs no `RetrySoon`, because its usual retry already comes after one timeout.
        Input::Stream(..) => (vec![FollowUp::RetryAtOnce], vec![FollowUp::RetryAtOnce]),
    };
    if !input.overtaking_copies().is_empty() {
        after_an_error.push(FollowUp::CopyAtOnce);
        after_a_crash.push(if trace.has_claim {
            FollowUp::Copy
        } else {
            FollowUp::CopyAtOnce
        });
    }
    if input.has_movable() {
        after_an_error.push(FollowUp::Redrive);
        after_a_crash.push(FollowUp::Redrive);
    }

    let mut cases = case.at_each(own.clone(), &unknown(), FollowUp::RetryAtOnceAfterOutage);
    for follow_up in after_an_error {
        let error = |delivery: &usize| case.with(*delivery, Injection::OwnError(follow_up));
        cases.extend(case.at_each(requests.clone(), &denied(), follow_up));
        cases.extend(trace.failures.iter().map(error));
    }
    for follow_up in after_a_crash {
        let crash =
            |site: &CallSite| case.with(site.delivery, Injection::AtCall(site.clone(), follow_up));
        cases.extend(trace.sites.iter().map(crash));
        cases.extend(case.at_each(own.clone(), &Fault::CrashAfter, follow_up));
        cases.extend(case.at_each(requests.clone(), &Fault::CrashBefore, follow_up));
    }
    // While a later delivery stalls, the retry of an earlier message can overtake it.
    let later = requests.filter(|observed| observed.delivery > 0 && input.len() > 1);
    cases.extend(case.at_each(later, &Fault::Stall, FollowUp::NextGoesFirst));
    cases.extend(for_memory(case, trace));
    cases.extend(for_fallbacks(case, trace));
    cases
}

/// Returns the cases with an outage that outlasts the handler's own retries and fallbacks. In some
/// of them, the first request is applied in whole or in part.
fn for_fallbacks(case: &Case, trace: &Trace) -> Vec<Case> {
    let mut cases = Vec::new();
    for observed in &trace.requests {
        let mut add = |fault, follow_up| cases.extend(case.at_each([observed], &fault, follow_up));
        if observed.sent.is_own() {
            for at in 0..observed.sent.entries() {
                add(
                    Fault::UnprocessedEntry(at),
                    FollowUp::RetryElsewhereAfterOutage,
                );
                add(Fault::UnprocessedEntry(at), FollowUp::RetryAfterBlackout);
            }
            add(Fault::LostReply, FollowUp::RetryElsewhereAfterOutage);
            add(Fault::Throttled, FollowUp::RetryElsewhereAfterOutage);
        }
        if observed.sent.is_own() || observed.is_of_run {
            for fault in [Fault::Reset, Fault::LostReply, Fault::ServerError] {
                add(fault, FollowUp::RetryAfterBlackout);
            }
        }
    }
    cases
}

/// Returns the cases that mislead a function which keeps its errors in memory. Either a request
/// hangs, so that the handler never sees an error, or the retry goes to a new environment, which
/// has not seen the error.
fn for_memory(case: &Case, trace: &Trace) -> Vec<Case> {
    let awaited = trace.requests.iter().filter(|observed| {
        observed.sent.is_own() || observed.is_of_run || observed.sent.request == Request::Step
    });
    // `CaseLog::prepare` shortens these times to fit the function's timeout.
    let faults = [
        (Fault::Hang(Duration::MAX), FollowUp::Retry),
        (Fault::AppliedThenHang(Duration::MAX), FollowUp::Retry),
        (denied(), FollowUp::RetryElsewhereAfterOutage),
        (unknown(), FollowUp::RetryElsewhereAfterOutage),
        (Fault::Late, FollowUp::RetryElsewhereAfterOutage),
    ];
    faults
        .iter()
        .flat_map(|(fault, follow_up)| case.at_each(awaited.clone(), fault, *follow_up))
        .collect()
}

/// Returns the cases that crash before a write, and retry after a real second. They find a handler
/// whose keys depend on the machine's clock.
pub(super) fn after_a_second(case: &Case, trace: &Trace) -> Vec<Case> {
    let records = trace
        .requests
        .iter()
        .filter(|observed| observed.records_work());
    case.at_each(records, &Fault::CrashBefore, FollowUp::RetryLater)
}
