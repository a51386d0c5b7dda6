//! The words that explain a run. `examples/demo/tests/demo/page.rs` checks each against the facts.

use super::event::{Event, Record, Request, Role, requests};

const WAIT: &str = "in progress";
const PAID: &str = "no, but paid";
const SAME_KEY: &str = "same key";
const REPEAT: &str = "repeat ignored";
const REFUSED: &str = "refused";

pub(super) fn verdict(balance: u64) -> &'static str {
    match balance {
        0 => "not paid",
        40 => "paid once",
        _ => "paid twice",
    }
}

/// Returns the words at the tip of an arrow.
pub(super) fn result(request: &Request, before: &[Event]) -> &'static str {
    let last = requests(before).last();
    match (request.role, request.accepted, request.record) {
        (Role::Check, _, Record::Done) => "yes: skip",
        (Role::Check, _, Record::None) => "no",
        (Role::Check, true, Record::Claimed) => "no: now mine",
        (Role::Check, true, Record::Kept) => PAID,
        (Role::Check, false, _) if last.is_some_and(|last| last.who == request.who) => {
            "mine: go on"
        }
        (Role::Check, false, _) => WAIT,
        (_, false, _) => REFUSED,
        (Role::Charge, ..) if last.is_some_and(|last| last.balance == request.balance) => SAME_KEY,
        (Role::Both, ..) if last.is_some_and(|last| last.balance == request.balance) => REPEAT,
        (Role::Charge, ..) => "",
        (Role::Name, ..) => "named",
        (Role::Keep, ..) => "kept",
        (Role::Release, ..) => "released",
        (Role::Mark | Role::Both, ..) => "done",
    }
}

/// Returns the takeaway from the three runs of one fault. The last run is that of the library.
pub(super) fn lesson(runs: [&[Event]; 3]) -> &'static str {
    let has = |result| requests(runs[2]).any(|request| request.result == result);
    match runs.map(|run| {
        requests(run)
            .last()
            .map_or((0, 0), |last| (last.balance, last.calls))
    }) {
        [(40, _), (40, _), (40, _)] => {
            "All three pay once here. The red bars mark the faults that end wrong."
        }
        _ if has(WAIT) => {
            "A check alone lets both deliveries in. The crate also claims the message, so only one gets in."
        }
        _ if requests(runs[2]).any(|request| request.role == Role::Name && !request.accepted) => {
            "A key alone also ends at $40. An overtaken function can't name its step, so it makes no second call."
        }
        [.., (_, 1)] => {
            "A key alone also ends at $40. A step sends a key and keeps the result, which saves the second call."
        }
        [.., (_, 2)] => {
            "A key alone also ends at $40. A step saves no call if the fault comes before its result is kept."
        }
        _ if has(REFUSED) => {
            "A check can be out of date. The transaction checks again as it writes."
        }
        _ if has(REPEAT) => "A repeated write counts twice. The repeated transaction counts once.",
        _ => "Two writes go wrong in either order. A transaction applies both or neither.",
    }
}

/// Returns the reason for the balance at the end.
pub(super) fn why(events: &[Event]) -> &'static str {
    let has = |result| requests(events).any(|request| request.result == result);
    let charges: Vec<_> = requests(events)
        .filter(|request| request.accepted && matches!(request.role, Role::Charge | Role::Both))
        .collect();
    let is_alone = requests(events).all(|request| request.who == 1);
    let is_late = |request: &Request| request.who == 2 && request.balance == 0;
    match charges[..] {
        [] => "It is marked done but not paid, so the next delivery skips it.",
        _ if has(SAME_KEY) => "The provider gets a second call, knows the key, and charges once.",
        [.., last] if last.balance > 40 && is_alone => {
            "The SDK gets no reply and sends the payment again. Both count."
        }
        [first, _, ..] if first.who == 2 => {
            "Both deliveries check before either marks it done, so both pay."
        }
        [_, _, ..] if !is_alone => {
            "It is paid but not marked done, so the next delivery pays again."
        }
        _ if is_alone && requests(events).all(|request| request.answered) => {
            "It sends no such request, so nothing breaks."
        }
        _ if is_alone => "The request is sent again, and the copy changes nothing.",
        _ if has(PAID) => "The next delivery finds the kept result and makes no second call.",
        _ if has(REFUSED) => {
            "The next delivery takes over. The late write of the first is refused."
        }
        _ if has(WAIT) => "The second delivery finds the claim and leaves the work to the first.",
        [only] if only.who == 2 => {
            "Nothing is paid or marked done, so the next delivery does both."
        }
        _ if requests(events).any(is_late) => {
            "The next delivery skips it. The first one pays late."
        }
        [only] if only.role == Role::Both => {
            "One write pays and marks it done, so the next delivery skips it."
        }
        _ => "It is paid and marked done, so the next delivery skips it.",
    }
}
