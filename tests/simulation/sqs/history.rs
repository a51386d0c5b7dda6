//! The text of the steps in a history.

use lambda_idempotency::internal::{
    ClaimAnswer, ClaimRequest, CommitAnswer, CommitRequest, CompletionCondition, GroupAnswer,
    Lease, Record, RecordView, ReleaseAnswer, StepAnswer, StoreError,
};
use memory_store::{Answer, Request};

use super::conduct::Sender;
use super::faults::Plan;
use super::scene::World;
use crate::clock::START;

/// Returns the name under which the request is counted.
pub fn kind(request: &Request) -> &'static str {
    match request {
        Request::Claim(_) => "claims",
        Request::ClaimGroup(_) => "groups of claims",
        Request::Commit(_) => "commits",
        Request::Group(_) => "groups of commits",
        Request::Step(_) => "results of steps",
        Request::Release(_) => "releases",
        Request::Read(_) => "reads",
        Request::ReadGroup(_) => "reads of several",
    }
}

pub fn sent(world: &mut World, from: Sender, request: &Request, plan: &Plan) {
    if !world.is_recorded() {
        return;
    }
    let what = told(world, request);
    let fault = match plan.fault {
        Some(fault) => format!("  !! {fault}"),
        None => String::new(),
    };
    world.note(&worker(from.worker), || format!("sends {what}{fault}"));
}

pub fn landed(world: &mut World, from: Sender, request: &Request, answer: &Answer, is_copy: bool) {
    if !world.is_recorded() {
        return;
    }
    let what = told(world, request);
    let answer = answered(world, answer);
    let copy = if is_copy { " (a copy)" } else { "" };
    world.note("store", || {
        format!("{what} of {}{copy}: {answer}", worker(from.worker))
    });
}

pub fn worker(number: usize) -> String {
    if number == usize::MAX {
        return "a rival".to_owned();
    }
    format!("worker {number}")
}

/// Describes a request, with stable names for its tokens.
fn told(world: &mut World, request: &Request) -> String {
    match request {
        Request::Claim(claim) => claiming(world, claim),
        Request::ClaimGroup(claims) => {
            let claims = claims.iter().map(|claim| claiming(world, claim));
            format!("insert [{}]", claims.collect::<Vec<_>>().join("; "))
        }
        Request::Commit(commit) => committing(world, commit),
        Request::Group(group) => {
            let token = world.name(&group.client_token);
            let commits = group.commits.iter();
            let commits: Vec<String> = commits.map(|commit| committing(world, commit)).collect();
            format!("group {token} of [{}]", commits.join("; "))
        }
        Request::Release(release) => {
            let token = world.name(release.token.as_str());
            format!("release {} {token}", release.record_id)
        }
        Request::Step(step) => {
            let origin = world.name(step.origin.as_str());
            format!(
                "record {} of {} in the life of {origin}",
                step.result, step.record_id
            )
        }
        Request::Read(record_id) => format!("read {record_id}"),
        Request::ReadGroup(record_ids) => format!("read {}", record_ids.join(", ")),
    }
}

fn claiming(world: &mut World, claim: &ClaimRequest) -> String {
    let token = world.name(claim.token.as_str());
    let lease = lease(Some(claim.lease));
    format!("claim {} {token}{lease}", claim.record_id)
}

fn committing(world: &mut World, commit: &CommitRequest) -> String {
    let number = commit
        .client_token
        .rsplit_once('-')
        .map_or("", |(_, number)| number);
    let writes = commit.writes.len();
    match &commit.completion {
        Some(completion) => {
            let token = world.name(completion.token.as_str());
            let condition = match completion.condition {
                CompletionCondition::Held => "held",
                _ => "free",
            };
            let data = completion.data.as_deref().unwrap_or("no result");
            let id = &completion.record_id;
            format!("commit {id} {token}-{number} if {condition}, {writes} writes, {data}")
        }
        None => format!("commit without a record, {writes} writes"),
    }
}

fn answered(world: &mut World, answer: &Answer) -> String {
    match answer {
        Answer::ClaimGroup(Ok(answers)) => {
            let answers = answers.iter().map(|answer| of_claim(world, answer));
            format!("[{}]", answers.collect::<Vec<_>>().join("; "))
        }
        Answer::ReadGroup(Ok(views)) => {
            let views = views.iter().map(|view| shown(world, view));
            views.collect::<Vec<_>>().join("; ")
        }
        Answer::Claim(answer) => of_claim(world, answer),
        Answer::Step(StepAnswer::Recorded(record)) => {
            format!("recorded: {}, {}", steps(record), recorded(world, record))
        }
        Answer::Commit(answer) => of_commit(world, answer),
        Answer::Group(GroupAnswer::Committed) => "all committed".to_owned(),
        Answer::Group(GroupAnswer::Canceled(answers)) => {
            let answers = answers.iter().map(|answer| match answer {
                Some(answer) => of_commit(world, answer),
                None => "not to blame".to_owned(),
            });
            format!("canceled: [{}]", answers.collect::<Vec<_>>().join("; "))
        }
        Answer::Group(GroupAnswer::Undecided(error)) => format!("undecided: {error}"),
        Answer::Release(ReleaseAnswer::Released) => "released".to_owned(),
        Answer::Step(StepAnswer::Refused(seen)) | Answer::Release(ReleaseAnswer::Refused(seen)) => {
            format!("refused by {}", shown(world, seen))
        }
        Answer::ClaimGroup(Err(error))
        | Answer::ReadGroup(Err(error))
        | Answer::Group(GroupAnswer::Failed(error))
        | Answer::Step(StepAnswer::Failed(error))
        | Answer::Release(ReleaseAnswer::Failed(error))
        | Answer::Read(Err(error)) => failed(error),
        Answer::Read(Ok(seen)) => shown(world, seen),
        other => format!("{other:?}"),
    }
}

fn of_claim(world: &mut World, answer: &ClaimAnswer) -> String {
    match answer {
        ClaimAnswer::Claimed => "claimed".to_owned(),
        ClaimAnswer::TookOver => "claimed from another".to_owned(),
        ClaimAnswer::Continued(record) => format!("continued, with {}", steps(record)),
        ClaimAnswer::Refused(seen) => format!("refused by {}", shown(world, seen)),
        ClaimAnswer::Failed(error) => failed(error),
        other => format!("{other:?}"),
    }
}

fn of_commit(world: &mut World, answer: &CommitAnswer) -> String {
    match answer {
        CommitAnswer::Committed => "committed".to_owned(),
        CommitAnswer::RecordRefused(seen) => format!("refused by {}", shown(world, seen)),
        CommitAnswer::Canceled(cancellation) => format!("canceled: {:?}", cancellation.writes),
        CommitAnswer::Impossible { error, .. }
        | CommitAnswer::TokenReused(error)
        | CommitAnswer::Failed(error) => failed(error),
        other => format!("{other:?}"),
    }
}

fn failed(error: &StoreError) -> String {
    format!("{:?}: {error}", error.failure())
}

fn shown(world: &mut World, seen: &RecordView) -> String {
    match seen {
        RecordView::Record(record) => recorded(world, record),
        RecordView::Unreadable(problem) => problem.clone(),
        _ => "no record".to_owned(),
    }
}

/// Shows the entries of the steps without the names of labels, which are long hashes.
fn steps(record: &Record) -> String {
    let entries = record
        .steps
        .iter()
        .map(|(name, value)| match name.starts_with("%label#") {
            true => format!("label {value}"),
            false => format!("{name}: {value}"),
        });
    let mut entries: Vec<_> = entries.collect();
    entries.sort();
    format!("[{}]", entries.join(", "))
}

fn recorded(world: &mut World, record: &Record) -> String {
    let token = match &record.token {
        Some(token) => world.name(token.as_str()),
        None => "no token".to_owned(),
    };
    let status = record.status.as_str();
    format!("{status} {token}{}", lease(record.lease))
}

fn lease(lease: Option<Lease>) -> String {
    match lease {
        Some(lease) => {
            let start = i64::try_from(START * 1_000).unwrap();
            let millis = i64::try_from(lease.as_millis()).unwrap() - start;
            let sign = if millis < 0 { "-" } else { "" };
            let millis = millis.unsigned_abs();
            format!(" until {sign}{}.{:03}", millis / 1_000, millis % 1_000)
        }
        None => String::new(),
    }
}
