//! Tells which dead letters belong to the function, since several queues can share a dead-letter
//! queue.
//!
//! A message that SQS has moved names its source queue in a system attribute. A message that names
//! no source counts as the function's only if there is no sign of another source, or if
//! `--include-unknown-source` is passed.

use std::cell::Cell;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::error::ProvideErrorMetadata as _;
use aws_sdk_sqs::types::{Message, MessageSystemAttributeName, QueueAttributeName};
use serde_json::Value;

use super::address::{Address, find_url, is_same};
use super::identity::{has_service_attributes, is_from_sqs_retries};
use super::queue::Queue;
use crate::args::QueueOptions;
use crate::failure::{Failure, cannot, is_missing};
use crate::output::tell;

/// The reason why a message of unknown origin is held.
pub(super) const UNKNOWN_SOURCE: &str =
    "it may come from another queue or service; --include-unknown-source includes it";

/// The caveat if SQS did not tell whether the source queue is itself a dead-letter queue.
pub(super) const MAY_BE_CHAINED: &str =
    "if the source is a dead-letter queue itself, its messages may be for other functions";

/// JSON fields in the bodies that SNS, Lambda destinations and pipes send. A body has to have all
/// fields of one row to match.
const SERVICE_MEMBERS: [&[&str]; 5] = [
    &["TopicArn", "UnsubscribeURL"],
    &["requestContext", "requestPayload"],
    &["KinesisBatchInfo"],
    &["DDBStreamBatchInfo"],
    &["KafkaBatchInfo"],
];

/// The queue that a dead letter has come from.
#[derive(PartialEq)]
pub(super) enum Origin<'m> {
    Own,
    Other(&'m str),
    Unknown,
}

/// The function's queue, and what is known about other sources of its dead-letter queue.
pub(super) struct Source {
    /// The name, URL or ARN of the function's queue.
    pub(super) queue: Option<String>,
    /// Whether no other queue sends its failed messages to the dead-letter queue.
    is_only_source: bool,
    /// Whether no option names the queue, and it was chosen as the only source that SQS lists.
    is_guessed: bool,
    /// Whether a dead letter has named another queue as its source.
    has_met_another: Cell<bool>,
    /// Whether the source is a dead-letter queue itself. Its messages then no longer name their
    /// first queue.
    is_second_hand: bool,
    /// Whether the command could not find out if the source is a dead-letter queue itself.
    pub(super) may_be_chained: bool,
    includes_unknown: bool,
}

impl Source {
    /// Finds the function's queue. That is the queue in `--from`, or else the `--to` queue if it
    /// may be a source. Without either option, it is the only source that SQS lists.
    pub(super) async fn find(
        client: &Client,
        dead: &Queue<'_>,
        options: &QueueOptions,
        target: Option<&String>,
    ) -> Result<Self, Failure> {
        let all = list(client, dead).await;
        let queue = match (&options.from, all.as_deref()) {
            (Some(from), _) => Some(from),
            (None, Ok([only])) if target.is_none_or(|to| is_same(only, to)) => Some(only),
            (None, Err(why)) if target.is_none() => {
                return Err(Failure::new(format!(
                    "{why}; name the function's queue with --from"
                )));
            }
            (None, Ok([]) | Err(_)) => target,
            (None, Ok(all))
                if target.is_some_and(|to| all.iter().any(|source| is_same(source, to))) =>
            {
                target
            }
            (None, Ok(all)) => {
                let names: Vec<&str> = all
                    .iter()
                    .map(|source| Address::parse(source).name)
                    .collect();
                return Err(Failure::new(format!(
                    "{} takes the failed messages of {}: name the function's queue with --from",
                    dead.name(),
                    names.join(", ")
                )));
            }
        };
        if let (Some(own), Ok(all @ [first, ..])) = (queue, all.as_deref())
            && !all.iter().any(|source| is_same(source, own))
        {
            tell(&format!(
                "warning: {own} does not send its failed messages to {}, but {first} does: check --from, or messages may reach another function",
                dead.name()
            ));
        }
        let is_only_source = match &all {
            // `--from` suggests that several queues share the dead-letter queue, or once did. An
            // earlier redrive may already have moved the messages that would show it.
            Ok(_) if options.from.is_some() => false,
            Ok(all) if all.is_empty() => {
                if !options.include_unknown_source {
                    tell(&format!(
                        "warning: no queue sends its failed messages to {}, and those that name no source count as the function's. If it was shared, pass --from",
                        dead.name()
                    ));
                }
                true
            }
            Ok(all) => all
                .iter()
                .all(|source| queue.is_some_and(|own| is_same(source, own))),
            Err(Failure { sentence: why, .. }) => {
                tell(why);
                false
            }
        };
        let has_sources = match queue {
            Some(own) => {
                let listed = all.iter().flatten().find(|source| is_same(source, own));
                has_sources(client, listed.unwrap_or(own), dead).await
            }
            None => Ok(false),
        };
        let is_unconfirmed = has_sources.is_err();
        let is_second_hand = has_sources.unwrap_or_else(|why| {
            tell(&format!("warning: {why}; {MAY_BE_CHAINED}"));
            // The source may be a dead-letter queue. Moving messages back to it is right in either
            // case, so only a move to a different queue may be wrong.
            queue
                .zip(target)
                .is_some_and(|(own, target)| !is_same(own, target))
        });
        Ok(Self {
            is_second_hand,
            may_be_chained: is_unconfirmed && !options.include_unknown_source,
            queue: queue.cloned(),
            is_only_source: is_only_source && !is_second_hand,
            is_guessed: options.from.is_none() && target.is_none(),
            has_met_another: Cell::new(false),
            includes_unknown: options.include_unknown_source,
        })
    }

    /// Remembers whether any of these messages comes from another queue. Only messages can show a
    /// former source, because SQS lists only the present ones.
    pub(super) fn note(&self, messages: &[Message]) {
        if messages
            .iter()
            .any(|message| matches!(self.origin(message), Origin::Other(_)))
        {
            self.has_met_another.set(true);
        }
    }

    /// Returns an error text if the function's queue was guessed, and a message from another queue
    /// has appeared since. The options could then describe the function of either queue.
    pub(super) fn why_ambiguous(&self) -> Option<String> {
        if !self.is_guessed || !self.has_met_another.get() {
            return None;
        }
        let guess = self.queue.as_ref()?;
        Some(format!(
            "the dead-lettered messages come from other queues than {}, too: name the function's with --from",
            Address::parse(guess).name
        ))
    }

    fn is_alone(&self) -> bool {
        self.is_only_source && !self.has_met_another.get()
    }

    /// Returns whether messages that name no source are presumed to be the function's. The
    /// presumption ends when a message from another queue appears.
    pub(super) fn presumes(&self) -> bool {
        self.is_alone() && !self.includes_unknown
    }

    pub(super) fn is_presumed(&self, message: &Message) -> bool {
        self.presumes() && source_arn(message).is_none()
    }

    pub(super) fn origin<'m>(&self, message: &'m Message) -> Origin<'m> {
        match source_arn(message) {
            Some(arn) if self.queue.as_ref().is_some_and(|own| is_same(own, arn)) => {
                if self.is_second_hand && !self.includes_unknown {
                    Origin::Unknown
                } else {
                    Origin::Own
                }
            }
            Some(arn) => Origin::Other(Address::parse(arn).name),
            None if self.includes_unknown || (self.is_alone() && !is_from_a_service(message)) => {
                Origin::Own
            }
            None => Origin::Unknown,
        }
    }
}

fn source_arn(message: &Message) -> Option<&String> {
    message
        .attributes()?
        .get(&MessageSystemAttributeName::DeadLetterQueueSourceArn)
}

/// Returns whether another AWS service seems to have sent the message to the dead-letter queue. SQS
/// does not list such services as sources.
fn is_from_a_service(message: &Message) -> bool {
    let text = message.body().unwrap_or_default();
    let body = serde_json::from_str::<Value>(text);
    let has = |name: &&str| match &body {
        Ok(body) => body.get(name).is_some(),
        // Services forward JSON that this parser rejects, such as half of a surrogate pair.
        Err(_) => text.contains(name),
    };
    let has_members = |names: &[&str]| names.iter().all(has);
    !is_from_sqs_retries(message)
        && (has_service_attributes(message) || SERVICE_MEMBERS.into_iter().any(has_members))
}

/// Returns whether `queue`, a source of `dead`, is itself the dead-letter queue of other queues.
/// Returns `false` if `queue` no longer exists.
async fn has_sources(client: &Client, queue: &str, dead: &Queue<'_>) -> Result<bool, Failure> {
    let Some(url) = find_url(client, queue, Address::parse(&dead.arn).account).await? else {
        return Ok(false);
    };
    match client
        .list_dead_letter_source_queues()
        .queue_url(url)
        .send()
        .await
    {
        Ok(found) => Ok(found
            .queue_urls
            .iter()
            .any(|source| !is_same(source, queue))),
        Err(error) if is_missing(&error) || is_unknown_operation(error.code()) => Ok(false),
        Err(error) => Err(cannot(format!("find the queues before {queue}"))(error)),
    }
}

/// Returns whether an emulator lacks the operation.
fn is_unknown_operation(code: Option<&str>) -> bool {
    code.is_some_and(|code| code.contains("InvalidAction"))
}

async fn list(client: &Client, dead: &Queue<'_>) -> Result<Vec<String>, Failure> {
    let action = format!("find the queues before {}", dead.name());
    let request = client.list_dead_letter_source_queues().queue_url(&dead.url);
    match request.send().await {
        Ok(found) => return Ok(found.queue_urls),
        // An emulator may lack this operation. The redrive policies of all queues give the same
        // answer.
        Err(error) if is_unknown_operation(error.code()) => {}
        Err(error) => return Err(cannot(action)(error)),
    }
    let all = client.list_queues().send().await.map_err(cannot(&action))?;
    let mut sources = Vec::new();
    for url in all.queue_urls() {
        let name = QueueAttributeName::RedrivePolicy;
        let request = client.get_queue_attributes().queue_url(url);
        let policy = match request.attribute_names(name.clone()).send().await {
            Ok(found) => found.attributes.unwrap_or_default().remove(&name),
            Err(error) if is_missing(&error) => None,
            Err(error) => return Err(cannot(action)(error)),
        };
        let policy: Value = serde_json::from_str(&policy.unwrap_or_default()).unwrap_or_default();
        if policy
            .get("deadLetterTargetArn")
            .is_some_and(|arn| *arn == dead.arn)
        {
            sources.push(url.clone());
        }
    }
    Ok(sources)
}
