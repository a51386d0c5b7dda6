//! The facts of a run. `who` numbers its deliveries, from 1.

use serde::Serialize;

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(super) enum Event {
    /// A delivery, this many minutes after the one before it.
    Deliver {
        who: usize,
        minutes: u64,
    },
    Request(Request),
    Respond {
        who: usize,
        done: bool,
    },
    AckLost,
    Crash,
    Stall,
    Resume,
}

/// A request that has arrived, and the state after it.
#[derive(Serialize)]
pub(super) struct Request {
    pub(super) who: usize,
    pub(super) role: Role,
    pub(super) accepted: bool,
    /// The function got the answer.
    pub(super) answered: bool,
    pub(super) record: Record,
    /// The money that the customer has paid, in dollars.
    pub(super) balance: u64,
    /// The number of calls that the provider has seen.
    pub(super) calls: u64,
    /// The words at the tip of its arrow.
    pub(super) result: &'static str,
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Role {
    Check,
    /// The name of a step, written before its call.
    Name,
    Charge,
    Keep,
    Mark,
    Release,
    /// A charge and a mark in one transaction.
    Both,
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Record {
    None,
    Claimed,
    /// In progress, with the result of the step.
    Kept,
    Done,
}

pub(super) fn requests(events: &[Event]) -> impl Iterator<Item = &Request> {
    events.iter().filter_map(|event| match event {
        Event::Request(request) => Some(request),
        _ => None,
    })
}
