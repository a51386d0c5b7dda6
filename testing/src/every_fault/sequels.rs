//! Each way in which a handler can be cut off, with each delivery that can follow instead of the usual retry.
//!
//! These find what a failed attempt leaves for a short time or under its message's id, such as a mark in a cache.

use std::time::Duration;

use super::cases::{Case, Learned, Place, Then, Trouble, denied, unknown};
use super::feed::Input;
use crate::{Fault, Request};

pub(super) fn of(input: &Input, case: &Case, learned: &Learned) -> Vec<Case> {
    let requests = learned.requests.iter();
    let requests = requests.filter(|seen| seen.records_work() || seen.sent.is_own());
    let own = requests.clone().filter(|seen| seen.sent.is_own());
    let (mut after_an_error, mut after_a_crash) = match input {
        Input::Messages(_) => (vec![Then::RetrySoon], vec![Then::RetrySoon]),
        Input::Calls(_) => (
            vec![Then::RetryAtOnce],
            vec![Then::RetrySoon, Then::RetryAtOnce],
        ),
        // Its usual retry comes after one timeout.
        Input::Stream(..) => (vec![Then::RetryAtOnce], vec![Then::RetryAtOnce]),
    };
    if !input.overtaking_copies().is_empty() {
        after_an_error.push(Then::CopyAtOnce);
        after_a_crash.push(if learned.has_claim {
            Then::Copy
        } else {
            Then::CopyAtOnce
        });
    }
    if input.has_movable() {
        after_an_error.push(Then::Redrive);
        after_a_crash.push(Then::Redrive);
    }

    let mut cases = case.at_each(own.clone(), &unknown(), Then::RetryAtOnceAfterOutage);
    for then in after_an_error {
        let error = |delivery: &usize| case.with(*delivery, Trouble::OwnError(then));
        cases.extend(case.at_each(requests.clone(), &denied(), then));
        cases.extend(learned.failures.iter().map(error));
    }
    for then in after_a_crash {
        let crash = |place: &Place| case.with(place.delivery, Trouble::AtCall(place.clone(), then));
        cases.extend(learned.places.iter().map(crash));
        cases.extend(case.at_each(own.clone(), &Fault::CrashAfter, then));
        cases.extend(case.at_each(requests.clone(), &Fault::CrashBefore, then));
    }
    // An earlier message may wait for its retry.
    let later = requests.filter(|seen| seen.delivery > 0 && input.len() > 1);
    cases.extend(case.at_each(later, &Fault::Stall, Then::NextGoesFirst));
    cases.extend(for_memory(case, learned));
    cases.extend(for_fallbacks(case, learned));
    cases
}

/// Returns the outages that outlast a handler's retries and fallbacks. Some leave a part of their effect.
fn for_fallbacks(case: &Case, learned: &Learned) -> Vec<Case> {
    let mut cases = Vec::new();
    for seen in &learned.requests {
        let mut add = |fault, then| cases.extend(case.at_each([seen], &fault, then));
        if seen.sent.is_own() {
            for at in 0..seen.sent.entries() {
                add(Fault::UnprocessedEntry(at), Then::RetryElsewhereAfterOutage);
                add(Fault::UnprocessedEntry(at), Then::RetryAfterBlackout);
            }
            add(Fault::LostReply, Then::RetryElsewhereAfterOutage);
            add(Fault::Throttled, Then::RetryElsewhereAfterOutage);
        }
        if seen.sent.is_own() || seen.is_of_run {
            for fault in [Fault::Reset, Fault::LostReply, Fault::ServerError] {
                add(fault, Then::RetryAfterBlackout);
            }
        }
    }
    cases
}

/// Returns the cases that mislead a function which remembers its errors: it never sees one, or its successor does not.
fn for_memory(case: &Case, learned: &Learned) -> Vec<Case> {
    let awaited = learned
        .requests
        .iter()
        .filter(|seen| seen.sent.is_own() || seen.is_of_run || seen.sent.request == Request::Step);
    // The story of a case cuts these times to those of its invocation.
    let faults = [
        (Fault::Hang(Duration::MAX), Then::Retry),
        (Fault::AppliedThenHang(Duration::MAX), Then::Retry),
        (denied(), Then::RetryElsewhereAfterOutage),
        (unknown(), Then::RetryElsewhereAfterOutage),
        (Fault::Late, Then::RetryElsewhereAfterOutage),
    ];
    faults
        .iter()
        .flat_map(|(fault, then)| case.at_each(awaited.clone(), fault, *then))
        .collect()
}

/// Returns the crashes after which the machine's clock shows another second.
pub(super) fn after_a_second(case: &Case, learned: &Learned) -> Vec<Case> {
    let records = learned.requests.iter().filter(|seen| seen.records_work());
    case.at_each(records, &Fault::CrashBefore, Then::RetryLater)
}
