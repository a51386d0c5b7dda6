//! Each way in which a handler can be cut off, with each delivery that can follow instead of the usual retry.
//!
//! These find what a failed attempt leaves for a short time or under its message's id, such as a mark in a cache.

use super::cases::{Case, Learned, Place, Then, Trouble, denied, unknown};
use super::feed::Input;
use crate::Fault;

pub(super) fn of(input: &Input, plain: &Case, learned: &Learned, has_claim: bool) -> Vec<Case> {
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
        after_a_crash.push(if has_claim {
            Then::Copy
        } else {
            Then::CopyAtOnce
        });
    }
    if input.has_movable() {
        after_an_error.push(Then::Redrive);
        after_a_crash.push(Then::Redrive);
    }

    let mut cases = plain.at_each(own.clone(), &unknown(), Then::RetryAtOnceAfterOutage);
    for then in after_an_error {
        let error = |delivery: &usize| plain.with(*delivery, Trouble::OwnError(then));
        cases.extend(plain.at_each(requests.clone(), &denied(), then));
        cases.extend(learned.failures.iter().map(error));
    }
    for then in after_a_crash {
        let crash =
            |place: &Place| plain.with(place.delivery, Trouble::AtCall(place.clone(), then));
        cases.extend(learned.places.iter().map(crash));
        cases.extend(plain.at_each(own.clone(), &Fault::CrashAfter, then));
        // The search has put those among its first cases.
        if then != Then::Copy {
            cases.extend(plain.at_each(requests.clone(), &Fault::CrashBefore, then));
        }
    }
    cases
}
