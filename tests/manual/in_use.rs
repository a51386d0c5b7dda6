//! Tries a recipe as users meet it: on the items that their old code has stored, with late
//! messages and copies, and beside the old code.

use lambda_idempotency::SqsService;
use lambda_idempotency::http::HttpService;
use lambda_idempotency_testing::sqs::{self, SqsMessage};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::Value;

use crate::support::MINUTE;

/// How the new code replaces the old code.
#[derive(Clone, Copy, PartialEq)]
pub enum Rollout {
    /// As in any deployment, the old code may get one more message after the new code has started.
    Overlapping,
    /// The recipe stops the function, and waits for its running invocations.
    Stopped,
}

/// A service that can get the messages of a case.
pub trait Receiver {
    /// Delivers the message once, and returns whether its sender would deliver it again.
    async fn fails(&self, sandbox: &Sandbox, message: &SqsMessage) -> bool;
}

impl<B: Send + 'static> Receiver for SqsService<B> {
    async fn fails(&self, sandbox: &Sandbox, message: &SqsMessage) -> bool {
        let deliveries = sandbox.deliver(self, [message]).await;
        !deliveries.coming_back().is_empty()
    }
}

/// A webhook gets the message's body, from a sender that retries until it gets a 2xx status.
impl<B: Send + 'static> Receiver for HttpService<B> {
    async fn fails(&self, sandbox: &Sandbox, message: &SqsMessage) -> bool {
        let request = http::Request::post("/events").body(message.body().to_owned());
        let response = sandbox.invoke(self.process(request.unwrap())).await;
        response.is_none_or(|response| !response.status().is_success())
    }
}

/// Who gets which message. The numbers are positions in the list of bodies.
#[derive(Debug)]
pub struct Case {
    /// What the old code gets before the deployment, in order.
    before: Vec<usize>,
    /// What arrives after the deployment, in this order.
    after: Vec<usize>,
    /// The message of `after` that still reaches the old code.
    straggler: Option<usize>,
}

/// Returns the cases that end with a wrong result.
///
/// The old code gets each subset of the messages. After `deploy`, the new code gets the others in
/// every order, then each message that has failed, and then a copy of each message. `is_right` also
/// gets the number of messages that still fail, which SQS would move to the dead-letter queue.
///
/// Each case has its own sandbox, whose tables have the key `id`. `old` can seed them. Three bodies
/// give up to 49 cases, and four give up to 261.
pub async fn in_use<Old: Receiver, New: Receiver>(
    tables: &[&str],
    bodies: &[Value],
    old: impl AsyncFn(&Sandbox) -> Result<Old, TestError>,
    deploy: impl AsyncFn(&Sandbox) -> Result<New, TestError>,
    rollout: Rollout,
    is_right: impl AsyncFn(&Sandbox, usize) -> Result<bool, TestError>,
) -> Result<Vec<Case>, TestError> {
    let messages: Vec<SqsMessage> = bodies.iter().map(sqs::json).collect();
    let mut wrong = Vec::new();
    for case in cases(bodies.len(), rollout) {
        let mut builder = Sandbox::builder();
        for table in tables {
            builder = builder.table(*table, ["id"]);
        }
        let sandbox = builder.start().await?;

        let old = old(&sandbox).await?;
        let mut failed = Vec::new();
        for &at in &case.before {
            failed.extend(deliver(&sandbox, &old, &messages[at]).await);
        }
        let new = deploy(&sandbox).await?;
        for &at in &case.after {
            failed.extend(if case.straggler == Some(at) {
                deliver(&sandbox, &old, &messages[at]).await
            } else {
                deliver(&sandbox, &new, &messages[at]).await
            });
        }
        let dead_letters = retry(&sandbox, &new, failed).await;
        for message in &messages {
            // The copy of a message that still fails is not counted again.
            new.fails(&sandbox, &message.sent_again()).await;
        }
        if !is_right(&sandbox, dead_letters).await? {
            wrong.push(case);
        }
    }
    Ok(wrong)
}

/// Returns the message if it has failed.
async fn deliver<'m>(
    sandbox: &Sandbox,
    service: &impl Receiver,
    message: &'m SqsMessage,
) -> Option<&'m SqsMessage> {
    service.fails(sandbox, message).await.then_some(message)
}

/// Redelivers messages as often as the templates' queues do, and counts those that still fail.
async fn retry(sandbox: &Sandbox, service: &impl Receiver, mut failed: Vec<&SqsMessage>) -> usize {
    for _ in 0..4 {
        sandbox.advance(3 * MINUTE);
        for message in std::mem::take(&mut failed) {
            failed.extend(deliver(sandbox, service, message).await);
        }
    }
    failed.len()
}

fn cases(messages: usize, rollout: Rollout) -> Vec<Case> {
    let mut cases = Vec::new();
    for subset in 0..1_usize << messages {
        let (before, others): (Vec<_>, Vec<_>) =
            (0..messages).partition(|at| subset >> at & 1 == 1);
        for after in permutations(&others) {
            let mut stragglers = vec![None];
            if rollout == Rollout::Overlapping {
                stragglers.extend(after.iter().copied().map(Some));
            }
            cases.extend(stragglers.into_iter().map(|straggler| Case {
                before: before.clone(),
                after: after.clone(),
                straggler,
            }));
        }
    }
    cases
}

pub fn permutations<T: Clone>(items: &[T]) -> Vec<Vec<T>> {
    if items.is_empty() {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for at in 0..items.len() {
        let mut others = items.to_vec();
        let first = others.remove(at);
        for rest in permutations(&others) {
            all.push([vec![first.clone()], rest].concat());
        }
    }
    all
}
