//! The required conduct of an attempt beyond its records: it does not block itself, and does not
//! end before it knows the result of its work.

use std::collections::{HashMap, HashSet};

use lambda_idempotency::Report;
use lambda_idempotency::internal::{
    ClaimAnswer, ClaimRequest, CommitAnswer, CommitRequest, CompletionCondition, Failure,
    FencingToken, GroupAnswer, GroupRequest, RecordView, Status, StepAnswer,
};
use memory_store::{Answer, Request, has_an_item_twice};

use super::conditions;
use super::scene::World;
use crate::world::{HOUR, MILLI};

/// The sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sender {
    pub worker: usize,
    pub invocation: u64,
}

#[derive(Default)]
pub struct Conduct {
    /// The last request of each invocation about each record.
    last: HashMap<(u64, String), Last>,
    /// The claims and commits that each invocation sent for each record, and how many of them
    /// certainly reached nothing.
    tries: HashMap<(u64, String), (u32, u32)>,
    /// The invocations that made the tokens.
    made: HashMap<FencingToken, u64>,
    /// The records whose first message of this invocation has ended, or has lost a race.
    ended: HashSet<(u64, String)>,
    /// The client tokens of commits that were refused, as their senders know.
    refused: HashSet<String>,
    stalled: HashSet<u64>,
    /// The invocations' deadlines as they were announced: milliseconds since the epoch, by their
    /// clocks.
    deadlines: HashMap<u64, u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Last {
    /// A claim or a commit that no answer has settled.
    Open(&'static str),
    /// A refusal, or a request that settles the attempt.
    Closed,
}

/// Records that an invocation starts, with its announced deadline.
pub fn starts(world: &mut World, from: Sender, deadline: u64) {
    world.conduct.deadlines.insert(from.invocation, deadline);
}

/// Checks that a claim holds until the invocation ends, and for the configured minimum.
fn holds_long_enough(world: &mut World, from: Sender, claim: &ClaimRequest) {
    let deadline = world.conduct.deadlines[&from.invocation];
    // A deadline further ahead is ignored.
    let is_believed = deadline <= claim.now.millis + 24 * HOUR / MILLI;
    let lasting = claim.now.millis + world.setup.min_lease / MILLI;
    let lease = claim.lease.as_millis();
    if lease < lasting || (is_believed && lease < deadline) {
        let record_id = &claim.record_id;
        world.violate(|| format!("{record_id} is claimed for too short a time"));
    }
}

pub fn sent(world: &mut World, from: Sender, request: &Request) {
    for claim in request.claims() {
        holds_long_enough(world, from, claim);
    }
    if let Request::Group(group) = request {
        is_well_packed(world, group);
    }
    for commit in request.commits() {
        was_not_refused(world, commit);
    }
    let conduct = &mut world.conduct;
    let last = match request {
        Request::Claim(_) | Request::ClaimGroup(_) => {
            for claim in request.claims() {
                conduct.made.insert(claim.token.clone(), from.invocation);
            }
            Last::Open("claim")
        }
        // Whose record it shows is told by a claim or by the end.
        Request::ReadGroup(_) => return,
        Request::Commit(_) | Request::Group(_) => {
            let commits = request.commits().into_iter();
            for completion in commits.flat_map(|commit| &commit.completion) {
                if let CompletionCondition::Free { .. } = completion.condition {
                    let token = completion.token.clone();
                    conduct.made.insert(token, from.invocation);
                }
            }
            Last::Open("commit")
        }
        // The claim stays open.
        Request::Step(_) => return,
        Request::Release(_) | Request::Read(_) => Last::Closed,
    };
    for record_id in request.record_ids() {
        let record = (from.invocation, record_id.to_owned());
        if last != Last::Closed {
            conduct.tries.entry(record.clone()).or_default().0 += 1;
        }
        conduct.last.insert(record, last);
    }
}

/// Returns whether the request certainly reached nothing: it did not leave, or its signature was
/// refused.
fn reached_nothing(answer: &Answer) -> bool {
    let error = match answer {
        Answer::ClaimGroup(Err(error))
        | Answer::Claim(ClaimAnswer::Failed(error))
        | Answer::Commit(CommitAnswer::Failed(error))
        | Answer::Group(GroupAnswer::Failed(error)) => error,
        _ => return false,
    };
    matches!(
        error.failure(),
        Failure::NotSent | Failure::SignatureExpired
    )
}

/// Records an answer that has reached the library.
pub fn answered(world: &mut World, from: Sender, request: &Request, answer: &Answer) {
    if reached_nothing(answer) {
        for record_id in request.record_ids() {
            let record = (from.invocation, record_id.to_owned());
            world.conduct.tries.entry(record).or_default().1 += 1;
        }
    }
    if let (Request::Claim(claim), Answer::Claim(ClaimAnswer::Refused(_))) = (request, answer) {
        is_closed(world, from, &claim.record_id);
    }
    if let (Request::Step(step), Answer::Step(answer)) = (request, answer) {
        let has_lost_its_claim = match answer {
            StepAnswer::Refused(_) => true,
            StepAnswer::Recorded(record) => record.token.as_ref() != Some(&step.token),
            _ => false,
        };
        if has_lost_its_claim {
            is_closed(world, from, &step.record_id);
        }
    }
    if let (Request::ClaimGroup(claims), Answer::ClaimGroup(Ok(answers))) = (request, answer) {
        for (claim, answer) in claims.iter().zip(answers) {
            if matches!(answer, ClaimAnswer::Refused(_)) {
                is_closed(world, from, &claim.record_id);
            }
        }
    }
    for (commit, answer) in conditions::answers(request, answer) {
        let is_by_record = matches!(answer, CommitAnswer::RecordRefused(_));
        if is_by_record && let Some(completion) = &commit.completion {
            is_closed(world, from, &completion.record_id);
        }
        let has_failed = matches!(answer, CommitAnswer::Canceled(why) if conditions::open_failure(why).is_none());
        let carts = world.tables.carts();
        if has_failed && commit.writes.iter().any(|write| write.table() == carts) {
            let ids = commit.completion.iter().map(|one| one.record_id.clone());
            (world.conduct.ended).extend(ids.map(|id| (from.invocation, id)));
        }
        if is_by_record || has_failed {
            let token = commit.client_token.clone();
            world.conduct.refused.insert(token);
        }
    }
}

fn is_closed(world: &mut World, from: Sender, record_id: &str) {
    let record = (from.invocation, record_id.to_owned());
    world.conduct.last.insert(record, Last::Closed);
}

/// Checks that a refused commit is not sent again, neither alone nor in a group.
fn was_not_refused(world: &mut World, commit: &CommitRequest) {
    if world.conduct.refused.contains(&commit.client_token) {
        world.violate(|| "a commit is sent again after it was refused".to_owned());
    }
}

/// Checks that a group holds several messages, no item twice, and only commits whose items are
/// known.
fn is_well_packed(world: &mut World, group: &GroupRequest) {
    let commits: Vec<_> = group.commits.iter().map(AsRef::as_ref).collect();
    if commits.len() < 2 {
        world.violate(|| "a group holds one message".to_owned());
    }
    if has_an_item_twice(&commits) {
        world.violate(|| "a group has an item twice".to_owned());
    }
    let mut known = world.tables.known_keys(world.setup.all_keys_known);
    // The put of a snapshot names its key.
    known.push(world.tables.carts());
    let mut writes = commits.iter().flat_map(|commit| &commit.writes);
    let is_unknown = writes.any(|write| {
        let is_put = write.action().put.is_some();
        is_put && known.iter().all(|table| table != write.table())
    });
    if is_unknown {
        world.violate(|| "a group has a put on a table whose key is not known".to_owned());
    }
}

/// Checks that no claim is refused by another claim of the same invocation, because messages of one
/// key take turns there.
pub fn landed(world: &mut World, from: Sender, request: &Request, answer: &Answer) {
    let (Request::Claim(claim), Answer::Claim(ClaimAnswer::Refused(RecordView::Record(record)))) =
        (request, answer)
    else {
        // A refused group shows no record.
        return;
    };
    let Some(token) = record.token.as_ref() else {
        return;
    };
    let is_rival = record.status == Status::InProgress && *token != claim.token;
    let is_own = world.conduct.made.get(token) == Some(&from.invocation);
    let ended = (from.invocation, claim.record_id.clone());
    // A copy of an earlier attempt's claim may have arrived late.
    if is_rival && is_own && !world.conduct.ended.contains(&ended) {
        let record_id = &claim.record_id;
        world.violate(|| format!("{record_id}: an invocation stands in its own way"));
    }
}

pub fn stalled(world: &mut World, invocation: u64) {
    world.conduct.stalled.insert(invocation);
}

/// Returns whether the work that is committed under this token is this invocation's own.
pub fn is_own(world: &World, from: Sender, token: Option<&FencingToken>) -> bool {
    token.and_then(|token| world.conduct.made.get(token)) == Some(&from.invocation)
}

/// Checks that a message that is not acknowledged leaves nothing behind: its key is released, or a
/// release was at least sent. After a loss of time that can be impossible.
pub fn reported(world: &mut World, from: Sender, report: &Report) {
    let Some(record_id) = report.record_id.as_deref() else {
        return;
    };
    let record = (from.invocation, record_id.to_owned());
    let last = world.conduct.last.remove(&record);
    let (tries, in_vain) = world.conduct.tries.remove(&record).unwrap_or_default();
    world.conduct.ended.insert(record);
    let was_stalled = world.conduct.stalled.contains(&from.invocation);
    if let Some(Last::Open(request)) = last
        && !report.outcome.is_acknowledged()
        && tries > in_vain
        && !was_stalled
    {
        let outcome = report.outcome;
        world.violate(|| format!("{record_id} is {outcome}, and its {request} was not settled"));
    }
}
