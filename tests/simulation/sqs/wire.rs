//! The path from a worker to the store, and its faults.
//!
//! A request is independent once it is sent: it lands whether or not its sender still waits.

use std::sync::Arc;

use lambda_idempotency::Write;
use lambda_idempotency::internal::{
    ClaimAnswer, CommitAnswer, Failure, GroupAnswer, RecordView, StoreError,
};
use memory_store::{Answer, Exchange, Request};

use super::conditions;
use super::conduct::{self, Sender};
use super::evidence;
use super::faults::{self, Outcome, plan};
use super::history;
use super::oracle;
use super::provider;
use super::rival;
use super::scene::{Event, Shared, World};
use crate::slot::Slot;
use crate::world::lock;

/// The store of one invocation.
pub struct SimStore {
    pub shared: Shared,
    pub from: Sender,
}

impl Exchange for SimStore {
    async fn exchange(&self, request: Request) -> Answer {
        let slot = Slot::default();
        let request = Arc::new(request);
        send(&mut lock(&self.shared), self.from, &request, &slot);
        let answer = slot.answer().await;
        let mut world = lock(&self.shared);
        conduct::answered(&mut world, self.from, &request, &answer);
        evidence::answered(&mut world, self.from, &request, &answer);
        drop(world);
        answer
    }
}

fn send(world: &mut World, from: Sender, request: &Arc<Request>, slot: &Slot) {
    world.counts.add("requests", history::kind(request));
    let plan = plan(world, request);
    history::sent(world, from, request, &plan);
    conduct::sent(world, from, request);
    evidence::sent(world, from, request);
    let last = plan.landings.len().checked_sub(1);
    for (number, delay) in plan.landings.into_iter().enumerate() {
        let answers = match plan.outcome {
            Outcome::OfFirst => number == 0,
            Outcome::OfLast => Some(number) == last,
            Outcome::Failed { .. } | Outcome::Throttled { .. } | Outcome::Silence => false,
        };
        let landing = Landing {
            request: Arc::clone(request),
            from,
            answer_to: answers.then(|| slot.clone()),
            hides_record: plan.hides_record,
            is_copy: number > 0,
            for_some: plan.for_some,
            busy: plan.busy,
        };
        world.in_time(delay, Event::Land(landing));
    }
    let (answer, after) = match plan.outcome {
        Outcome::Failed { failure, after } => (request.failed(failure, "injected"), after),
        Outcome::Throttled { after } => {
            let hot = |write: &Write| faults::is_hot(world, write).then_some(Failure::Throttled);
            (request.canceled_by(&hot).unwrap(), after)
        }
        Outcome::OfFirst | Outcome::OfLast | Outcome::Silence => return,
    };
    world.reply_in(after, slot.clone(), answer);
}

/// A request in transit.
pub struct Landing {
    request: Arc<Request>,
    from: Sender,
    answer_to: Option<Slot>,
    hides_record: bool,
    is_copy: bool,
    /// The failure that some members of a group of claims or reads meet.
    for_some: Option<Failure>,
    busy: Option<(usize, Failure)>,
}

impl Landing {
    /// Returns a request that no one waits for.
    pub fn unasked(request: Request, from: Sender) -> Self {
        Self {
            request: Arc::new(request),
            from,
            answer_to: None,
            hides_record: false,
            is_copy: false,
            for_some: None,
            busy: None,
        }
    }

    /// Lets the request reach the store.
    pub fn happens(self, world: &mut World) {
        let request = &*self.request;
        let before: Vec<_> = request
            .record_ids()
            .into_iter()
            .map(|id| (id.to_owned(), world.memory.record(id).cloned()))
            .collect();
        let now = world.since_start();
        let busy = |write: &Write| {
            let (at, failure) = self.busy?;
            std::ptr::eq(write, request.writes()[at]).then_some(failure)
        };
        let answer = match self.for_some {
            Some(failure) => apply_in_part(world, request, failure),
            None => world.memory.apply_if_not_busy(request, now, &busy),
        };
        history::landed(world, self.from, request, &answer, self.is_copy);
        oracle::after_landing(world, request, &before);
        conduct::landed(world, self.from, request, &answer);
        provider::landed(world, self.from, request, &before);
        conditions::landed(world, request, &answer);
        count_group(world, request, &answer);
        count_sums(world, request, &answer, self.answer_to.is_some());
        rival::may_come(world, request, &answer);
        if let Some(slot) = self.answer_to {
            let answer = if self.hides_record {
                answer.hidden()
            } else {
                answer
            };
            let delay = faults::latency(world);
            world.reply_in(delay, slot, answer);
        }
    }
}

/// Applies a group of claims or reads but for some members, as DynamoDB may.
fn apply_in_part(world: &mut World, request: &Request, failure: Failure) -> Answer {
    let now = world.since_start();
    match request {
        Request::ClaimGroup(claims) => {
            let answers = claims.iter().map(|claim| {
                if world.rng.percent(50) {
                    return ClaimAnswer::Failed(StoreError::new(failure, "injected"));
                }
                let alone = Request::ClaimGroup(vec![claim.clone()]);
                match world.memory.apply(&alone, now) {
                    Answer::ClaimGroup(Ok(mut answers)) => answers.remove(0),
                    other => panic!("a claim was answered by {other:?}"),
                }
            });
            Answer::ClaimGroup(Ok(answers.collect()))
        }
        _ => match world.memory.apply(request, now) {
            Answer::ReadGroup(Ok(views)) => {
                let views = views.into_iter();
                let views = views.map(|view| match world.rng.percent(50) {
                    true => view,
                    false => RecordView::Nothing,
                });
                Answer::ReadGroup(Ok(views.collect()))
            }
            answer => answer,
        },
    }
}

/// Counts the results of transactions that hold several messages.
fn count_group(world: &mut World, request: &Request, answer: &Answer) {
    let (Request::Group(group), Answer::Group(answer)) = (request, answer) else {
        return;
    };
    let came = match answer {
        GroupAnswer::Committed => "committed",
        GroupAnswer::Canceled(_) => "canceled",
        _ => "undecided",
    };
    world.counts.add("groups", came);
    let messages = group.commits.len() as u64;
    world
        .counts
        .add_many("groups", "messages in them", messages);
}

/// Counts the results of transactions that hold the sums of several messages.
fn count_sums(world: &mut World, request: &Request, answer: &Answer, is_answered: bool) {
    let has_sums = request.commits().iter().any(|one| one.completion.is_none());
    let is_duplicate = |answer: &_| matches!(answer, Some(CommitAnswer::RecordRefused(_)));
    let came = match answer {
        _ if !has_sums => return,
        Answer::Group(GroupAnswer::Committed) if is_answered => "committed",
        Answer::Group(GroupAnswer::Committed) => "committed without a reply",
        Answer::Group(GroupAnswer::Canceled(all)) if all.iter().any(is_duplicate) => {
            "canceled by a duplicate"
        }
        _ => return,
    };
    world.counts.add("sums", came);
}
