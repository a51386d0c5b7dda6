//! The evidence that the attempts of a batch have about the store, and its permitted conclusions.
//! An attempt counts each request that it sends and gives up on none that can still succeed. A
//! batch gives up on the store only for a cause that its messages share.

use std::collections::HashMap;

use lambda_idempotency::internal::{
    ClaimAnswer, CommitAnswer, CommitRequest, Failure, GroupAnswer, RecordView, ReleaseAnswer,
    StepAnswer,
};
use lambda_idempotency::{Outcome, Reason, Report};
use memory_store::{Answer, Request};

use super::conditions::open_failure;
use super::conduct::Sender;
use super::scene::World;
use crate::world::{MILLI, SECOND};

/// The number of consecutive messages without a usable store that ends a batch.
const STORE_FAILURES: u32 = 3;

/// A pause before the next attempt takes at most a second; the rest is latency.
const PAUSE: u64 = 2_500 * MILLI;

/// The part of an invocation's time that is reserved: to commit, to settle, to respond.
const RESERVE: u64 = 8 * SECOND;

#[derive(Default)]
pub struct Evidence {
    attempts: HashMap<(u64, String), Attempt>,
    batches: HashMap<u64, Batch>,
}

#[derive(Default)]
struct Batch {
    /// In true time, where the invocation knows it.
    deadline: Option<u64>,
    failures: u32,
    /// Consecutive messages that certainly could not use the store.
    failures_in_a_row: u32,
    /// A message was not started because of the store, and none has reached it since.
    has_given_up: bool,
    was_stalled: bool,
    sent: u32,
    counted: u32,
}

#[derive(Default)]
struct Attempt {
    sent: u32,
    is_grouped: bool,
    /// The last request about the record alone has no good answer, or a request never left.
    store_failed: bool,
    /// No claim was answered, so that the answer to the release proves little: no key can be taken.
    cannot_claim: bool,
    store_worked: bool,
    /// The last claim or read failed for a reason that is not the key's.
    last_failed: bool,
    claims: Tries,
    commits: Tries,
}

/// The attempts at one request.
#[derive(Default)]
struct Tries {
    first: Option<u64>,
    /// The last answer, if it was a failure after which the request can succeed.
    passing: Option<u64>,
}

impl Tries {
    fn begin(&mut self, now: u64) {
        self.first.get_or_insert(now);
        self.passing = None;
    }

    /// Returns whether the attempts ended although there was time for another one.
    fn ended_early(&self, max_retry_time: u64, deadline: u64) -> bool {
        let (Some(first), Some(last)) = (self.first, self.passing) else {
            return false;
        };
        last + PAUSE < first + max_retry_time && last + RESERVE < deadline
    }
}

/// Returns whether the same request can succeed later.
fn is_passing(failure: Failure) -> bool {
    matches!(
        failure,
        Failure::Conflict
            | Failure::Throttled
            | Failure::Unknown
            | Failure::NotSent
            | Failure::SignatureExpired
    )
}

/// Returns whether the connection caused the failure, whatever the request was about.
fn is_of_the_connection(failure: Failure) -> bool {
    matches!(failure, Failure::NotSent | Failure::SignatureExpired)
}

pub fn starts(world: &mut World, from: Sender, deadline: Option<u64>) {
    let batch = world.evidence.batches.entry(from.invocation).or_default();
    batch.deadline = deadline;
}

pub fn stalled(world: &mut World, invocation: u64) {
    let batch = world.evidence.batches.entry(invocation).or_default();
    batch.was_stalled = true;
}

/// Records that an attempt continues with this record: it sends a request, or runs its handler.
pub fn goes_on(world: &mut World, from: Sender, record_id: &str) {
    let attempt = (from.invocation, record_id.to_owned());
    let is_new = !world.evidence.attempts.contains_key(&attempt);
    let batch = world.evidence.batches.entry(from.invocation).or_default();
    if is_new && batch.has_given_up {
        world.violate(|| format!("{record_id} is started after its batch gave up on the store"));
    } else if is_new && batch.failures_in_a_row >= STORE_FAILURES {
        let failures = batch.failures_in_a_row;
        world.violate(|| format!("{record_id} is started after {failures} failures in a row"));
    }
    world.evidence.attempts.entry(attempt).or_default();
}

/// Starts the time of an attempt's commit, which includes any wait for another commit on its items.
pub fn handler_ended(world: &mut World, invocation: u64, record_id: String) {
    let now = world.now;
    if let Some(attempt) = world.evidence.attempts.get_mut(&(invocation, record_id)) {
        attempt.commits.first.get_or_insert(now);
    }
}

pub fn sent(world: &mut World, from: Sender, request: &Request) {
    let now = world.now;
    let batch = world.evidence.batches.entry(from.invocation).or_default();
    batch.sent += 1;
    for record_id in request.record_ids() {
        goes_on(world, from, record_id);
        let attempt = (from.invocation, record_id.to_owned());
        let Some(attempt) = world.evidence.attempts.get_mut(&attempt) else {
            continue;
        };
        attempt.sent += 1;
        match request {
            Request::Claim(_) | Request::ClaimGroup(_) => {
                attempt.is_grouped |= matches!(request, Request::ClaimGroup(_));
                attempt.claims.begin(now);
                attempt.cannot_claim = true;
            }
            Request::ReadGroup(_) => attempt.is_grouped = true,
            Request::Commit(_) => attempt.commits.begin(now),
            Request::Group(_) => {
                attempt.is_grouped = true;
                attempt.commits.begin(now);
            }
            Request::Step(_) | Request::Release(_) | Request::Read(_) => {}
        }
        // Until there is a good answer.
        attempt.store_failed |= is_of_the_record_alone(request);
    }
}

fn is_of_the_record_alone(request: &Request) -> bool {
    match request {
        Request::Commit(commit) => commit.writes.is_empty(),
        Request::Group(_) => false,
        _ => true,
    }
}

/// The meaning of an answer to one attempt's request.
enum Said {
    Answered,
    Failed(Failure),
    Nothing,
}

/// Records an answer that has reached the library.
pub fn answered(world: &mut World, from: Sender, request: &Request, answer: &Answer) {
    let said: Vec<(String, Said)> = match (request, answer) {
        (Request::Claim(claim), Answer::Claim(answer)) => {
            let said = match answer {
                ClaimAnswer::Failed(error) => Said::Failed(error.failure()),
                _ => Said::Answered,
            };
            vec![(claim.record_id.clone(), said)]
        }
        (Request::ClaimGroup(claims), Answer::ClaimGroup(answer)) => {
            let said = claims.iter().enumerate().map(|(at, claim)| {
                let said = match answer {
                    Ok(answers) => of_grouped_claim(answers.get(at)),
                    Err(error) => of_group(error.failure()),
                };
                (claim.record_id.clone(), said)
            });
            said.collect()
        }
        (Request::ReadGroup(record_ids), Answer::ReadGroup(answer)) => {
            let said = record_ids.iter().enumerate().map(|(at, record_id)| {
                let said = match answer {
                    Ok(views) if !matches!(views.get(at), None | Some(RecordView::Nothing)) => {
                        Said::Answered
                    }
                    _ => Said::Nothing,
                };
                (record_id.clone(), said)
            });
            said.collect()
        }
        (Request::Commit(commit), Answer::Commit(answer)) => of_commit(commit, Some(answer)),
        (Request::Group(group), Answer::Group(answer)) => {
            let commits = group.commits.iter().enumerate();
            let said = commits.map(|(at, commit)| match answer {
                GroupAnswer::Canceled(answers) => {
                    of_commit(commit, answers.get(at).and_then(Option::as_ref))
                }
                GroupAnswer::Committed => of_commit(commit, Some(&CommitAnswer::Committed)),
                GroupAnswer::Failed(error) => failed(commit, error.failure()),
                _ => of_commit(commit, None),
            });
            said.flatten().collect()
        }
        (Request::Release(release), Answer::Release(answer)) => {
            let said = match answer {
                ReleaseAnswer::Failed(error) => Said::Failed(error.failure()),
                _ => Said::Answered,
            };
            vec![(release.record_id.clone(), said)]
        }
        (Request::Step(step), Answer::Step(answer)) => {
            let said = match answer {
                StepAnswer::Failed(error) => Said::Failed(error.failure()),
                _ => Said::Answered,
            };
            vec![(step.record_id.clone(), said)]
        }
        (Request::Read(record_id), Answer::Read(answer)) => {
            let said = match answer {
                Err(error) => Said::Failed(error.failure()),
                Ok(_) => Said::Answered,
            };
            vec![(record_id.clone(), said)]
        }
        _ => Vec::new(),
    };
    let now = world.now;
    for (record_id, said) in said {
        let attempt = (from.invocation, record_id);
        let Some(attempt) = world.evidence.attempts.get_mut(&attempt) else {
            continue;
        };
        match said {
            Said::Answered => {
                attempt.store_worked = true;
                attempt.last_failed = false;
                attempt.cannot_claim &= !matches!(
                    request,
                    Request::Claim(_) | Request::ClaimGroup(_) | Request::ReadGroup(_)
                );
                attempt.store_failed = attempt.cannot_claim;
            }
            Said::Failed(failure) => {
                if matches!(
                    request,
                    Request::Claim(_) | Request::ClaimGroup(_) | Request::Read(_)
                ) {
                    attempt.last_failed =
                        !matches!(failure, Failure::Conflict | Failure::Throttled);
                }
                attempt.store_failed |= is_of_the_connection(failure);
                let passing = is_passing(failure).then_some(now);
                match request {
                    Request::Claim(_) | Request::ClaimGroup(_) => attempt.claims.passing = passing,
                    Request::Commit(_) | Request::Group(_) => attempt.commits.passing = passing,
                    _ => {}
                }
            }
            Said::Nothing => {}
        }
    }
}

/// Returns what the answer to one claim of a group says. A refusal shows nothing, and the claim that is sent
/// alone after a rejection decides.
fn of_grouped_claim(answer: Option<&ClaimAnswer>) -> Said {
    match answer {
        Some(ClaimAnswer::Claimed) => Said::Answered,
        Some(ClaimAnswer::Failed(error)) => of_group(error.failure()),
        _ => Said::Nothing,
    }
}

fn of_group(failure: Failure) -> Said {
    match failure {
        Failure::Rejected => Said::Nothing,
        failure => Said::Failed(failure),
    }
}

fn of_commit(commit: &CommitRequest, answer: Option<&CommitAnswer>) -> Vec<(String, Said)> {
    let said = match answer {
        Some(CommitAnswer::Committed | CommitAnswer::RecordRefused(_)) => Said::Answered,
        Some(CommitAnswer::Canceled(why)) => open_failure(why).map_or(Said::Answered, Said::Failed),
        Some(CommitAnswer::Failed(error)) => Said::Failed(error.failure()),
        _ => Said::Nothing,
    };
    named(commit, said)
}

fn failed(commit: &CommitRequest, failure: Failure) -> Vec<(String, Said)> {
    named(commit, Said::Failed(failure))
}

fn named(commit: &CommitRequest, said: Said) -> Vec<(String, Said)> {
    let record_id = commit.completion.as_ref().map(|c| c.record_id.clone());
    record_id.into_iter().zip([said]).collect()
}

/// Checks, after the response, that each request is counted on one of its messages.
pub fn responded(world: &mut World, from: Sender) {
    let batch = world.evidence.batches.remove(&from.invocation);
    let Batch { sent, counted, .. } = batch.unwrap_or_default();
    if sent != counted {
        world.violate(|| format!("a batch sent {sent} requests and counts {counted}"));
    }
}

/// Records the library's report about a message.
pub fn reported(world: &mut World, from: Sender, report: &Report) {
    let is_given_up =
        report.outcome == Outcome::Unprocessed && report.reason == Some(Reason::Store);
    let max_retry_time = world.setup.max_retry_time;
    let batch = world.evidence.batches.entry(from.invocation).or_default();
    if is_given_up && batch.failures < STORE_FAILURES {
        let failures = batch.failures;
        world.violate(|| format!("a batch gave up on the store after {failures} messages"));
        return;
    }
    batch.has_given_up |= is_given_up;
    batch.counted += report.requests;
    let (was_stalled, deadline) = (batch.was_stalled, batch.deadline);
    let Some(record_id) = report.record_id.as_deref() else {
        if report.requests > 0 {
            world.violate(|| "a message without a key and without writes sent something".into());
        }
        return;
    };
    let attempt = (from.invocation, record_id.to_owned());
    let Some(attempt) = world.evidence.attempts.remove(&attempt) else {
        return;
    };
    let batch = world.evidence.batches.entry(from.invocation).or_default();
    batch.failures += u32::from(attempt.store_failed);
    if attempt.store_worked {
        batch.has_given_up = false;
        batch.failures_in_a_row = 0;
    } else if attempt.last_failed && report.outcome == Outcome::Failed {
        batch.failures_in_a_row += 1;
    }
    if !attempt.is_grouped && attempt.sent != report.requests {
        let (sent, counted) = (attempt.sent, report.requests);
        world.violate(|| format!("{record_id} sent {sent} requests and counts {counted}"));
    }
    let ended_early = |tries: &Tries| {
        deadline.is_some_and(|deadline| tries.ended_early(max_retry_time, deadline))
    };
    let gave_up_early = ended_early(&attempt.claims) || ended_early(&attempt.commits);
    if gave_up_early && !was_stalled && report.outcome == Outcome::Failed {
        world.violate(|| format!("{record_id} failed though its request could still succeed"));
    }
}
