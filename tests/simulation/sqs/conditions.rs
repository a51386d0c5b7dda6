//! The results of the writes in a canceled commit.

use lambda_idempotency::internal::{
    Cancellation, CommitAnswer, CommitRequest, Failure, GroupAnswer, WriteResult,
};
use memory_store::{Answer, Request};

use super::scene::World;
use super::{profiles, quota};

/// Returns each commit that has an answer of its own, with that answer.
pub fn answers<'a>(
    request: &'a Request,
    answer: &'a Answer,
) -> Vec<(&'a CommitRequest, &'a CommitAnswer)> {
    let answers = match answer {
        Answer::Commit(answer) => vec![Some(answer)],
        Answer::Group(GroupAnswer::Canceled(all)) => all.iter().map(Option::as_ref).collect(),
        _ => Vec::new(),
    };
    let pairs = request.commits().into_iter().zip(answers);
    let answered = pairs.filter_map(|(commit, answer)| Some((commit, answer?)));
    answered.collect()
}

fn is_false(result: &WriteResult) -> bool {
    matches!(result, WriteResult::False(_))
}

fn busy(cancellation: &Cancellation) -> Option<Failure> {
    cancellation.writes.iter().find_map(|result| match result {
        WriteResult::Failed(error) => Some(error.failure()),
        _ => None,
    })
}

/// Returns the failure for which a canceled commit may be sent again. No order has two conditions
/// in one transaction, so a false condition always decides.
pub fn open_failure(cancellation: &Cancellation) -> Option<Failure> {
    match cancellation.writes.iter().any(is_false) {
        true => None,
        false => busy(cancellation),
    }
}

/// Notes the false conditions of a request that has landed.
pub fn landed(world: &mut World, request: &Request, answer: &Answer) {
    let has_sums = (request.commits().iter()).any(|commit| commit.completion.is_none());
    for (commit, answer) in answers(request, answer) {
        let CommitAnswer::Canceled(cancellation) = answer else {
            continue;
        };
        let Some(at) = cancellation.writes.iter().position(is_false) else {
            continue;
        };
        if busy(cancellation).is_some() {
            world.counts.add("conditions", "false beside a busy write");
        }
        if has_sums {
            world.counts.add("conditions", "false beside a sum");
        }
        profiles::guard_may_have_failed(world, commit);
        quota::condition_failed(world, &commit.writes[at]);
    }
}
