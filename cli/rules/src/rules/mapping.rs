//! The rules for the mapping between a queue and a function.

use super::Feed;
use super::function::reserve_nothing;
use super::limits::CONCURRENCY;
use super::verdict::{Problem, Ruling, Verdict, WAIT, problem, together};
use crate::model::{Function, Mapping, Read, Source};

/// The number of messages that the library runs at once by default.
const MESSAGES_AT_ONCE: u64 = 10;
/// The shortest time that a message is assumed to take. It makes two requests to DynamoDB in
/// addition to its handler's work.
const MIN_MESSAGE_MILLIS: u64 = 100;
/// The number of invocations that a provisioned poller can start at once.
const INVOCATIONS_PER_POLLER: u64 = 10;
const MIN_POLLERS: u64 = 2;

impl Feed<'_> {
    pub(super) fn timeout(&self) -> Read<u64> {
        self.function.effective_timeout()
    }

    pub(super) fn batch_size(&self) -> Read<u64> {
        self.mapping.batch_size.clone()
    }

    /// Returns the command that changes the mapping.
    fn update(&self, change: &str) -> String {
        update(self.mapping, change)
    }
}

/// Returns the command that changes a mapping.
pub(super) fn update(mapping: &Mapping, change: &str) -> String {
    let id = &mapping.name;
    format!("aws lambda update-event-source-mapping --uuid {id} {change}")
}

/// Gives each problem with a command for this mapping its own topic. If two aliases of a function
/// read the same source, the report then shows the command for each mapping.
pub(super) fn apart(mapping: &Mapping, mut verdict: Verdict) -> Verdict {
    if let Ok(Ruling::Problems(problems)) = &mut verdict {
        for problem in problems {
            if problem.command.starts_with(&update(mapping, "")) {
                problem.topic += &mapping.name;
            }
        }
    }
    verdict
}

pub(super) fn failure_list(feed: &Feed<'_>) -> Verdict {
    if feed.mapping.reports_failures.clone()? {
        return Ok(Ruling::Pass);
    }
    problem(
        "FunctionResponseTypes lacks ReportBatchItemFailures: Lambda deletes every message that failed"
            .to_owned(),
        "FunctionResponseTypes: [ReportBatchItemFailures]",
        feed.update("--function-response-types ReportBatchItemFailures"),
    )
}

pub(super) fn named_queue(feed: &Feed<'_>) -> Verdict {
    // Naming the queue of a mapping that lacks the setting would lose messages, so only the fix of
    // LI001 is printed.
    if feed.mapping.reports_failures == Ok(false) {
        return Ok(Ruling::Inapplicable);
    }
    let Some(value) = feed.mapping.missing_name.clone()? else {
        return Ok(Ruling::Pass);
    };
    feed.mapping.reports_failures.clone()?;
    let variable = Mapping::NAMED_QUEUES;
    // There is no command, because `update-function-configuration` replaces all variables.
    problem(
        format!("{variable} lacks the queue's ARN: the function refuses every batch"),
        format!("{variable}: {value} # several ARNs are separated by commas"),
        "",
    )
}

pub(super) fn time_for_a_batch(feed: &Feed<'_>) -> Verdict {
    let size = feed.batch_size()?.max(1);
    let timeout = feed.timeout()?.max(1);
    let millis = timeout * 1000 * MESSAGES_AT_ONCE / size;
    if millis >= MIN_MESSAGE_MILLIS {
        return Ok(Ruling::Pass);
    }
    let fitting = timeout * 1000 * MESSAGES_AT_ONCE / MIN_MESSAGE_MILLIS;
    Problem::new(
        format!(
            "each of {size} messages has {millis} ms in a function that ends after {timeout} s: \
             the rest is redelivered unprocessed, and that counts toward maxReceiveCount"
        ),
        format!("BatchSize: {fitting}"),
        feed.update(&format!("--batch-size {fitting}")),
    )
    .demanding(u64::MAX - fitting)
    .into()
}

pub(super) fn enabled(mapping: &Mapping, _: &Function) -> Verdict {
    if mapping.is_enabled.clone()? {
        return Ok(Ruling::Pass);
    }
    if matches!(mapping.source, Source::Queue(_))
        && (mapping.rival != Ok(None) || mapping.rival_by_table != Ok(None))
    {
        return problem(
            "the mapping is disabled, and its queue has another reader: enabling it may lose or double messages (LI035)".to_owned(),
            format!("remove {} # or disable the other reader first. {WAIT}", mapping.name),
            "",
        );
    }
    problem(
        "the mapping is disabled: no message is read. Enable it only if no other reader \
         replaces it: with other records or filters, messages are done twice or lost"
            .to_owned(),
        "Enabled: true",
        update(mapping, "--enabled"),
    )
}

pub(super) fn shared_queue(feed: &Feed<'_>) -> Verdict {
    if feed.mapping.is_enabled == Ok(false) {
        return Ok(Ruling::Pass);
    }
    let filter =
        "filter: Lambda deletes each message that does not match the mapping that receives it";
    let table = "idempotency table: a message that reaches both is done twice";
    together([
        rival(
            feed,
            feed.mapping.rival.clone(),
            filter,
            "and give each reader a queue of its own",
        ),
        rival(
            feed,
            feed.mapping.rival_by_table.clone(),
            table,
            "or give both the same table, consumer and key",
        ),
    ])
}

fn rival(feed: &Feed<'_>, name: Read<Option<String>>, difference: &str, advice: &str) -> Verdict {
    let Some(rival) = name? else {
        return Ok(Ruling::Pass);
    };
    feed.mapping.is_enabled.clone()?;
    problem(
        format!("{rival} reads the same queue with another {difference}"),
        format!(
            "remove {} # from one reader only, {advice}. {WAIT}",
            feed.mapping.name
        ),
        "",
    )
}

/// The end of a problem whose fix removes the reserved concurrency. A handler that reads an item and
/// writes it back may be right only because it never runs twice at once.
const UNLESS_A_LOCK: &str = ". Remove the reservation only if two invocations may run at once, because a \
    reservation of 1 can be the function's only lock";

pub(super) fn reserved_concurrency(feed: &Feed<'_>) -> Verdict {
    let Some(reserved) = feed.function.reserved_concurrency.clone()? else {
        return Ok(Ruling::Pass);
    };
    // A function that never runs is another rule's problem.
    if reserved == 0 || feed.mapping.pollers.clone()?.is_some() {
        return Ok(Ruling::Inapplicable);
    }
    let at_most = feed.mapping.maximum_concurrency.clone()?;
    if at_most.is_some_and(|most| most <= reserved) {
        return Ok(Ruling::Pass);
    }
    let description = format!(
        "the function's reserved concurrency is {reserved}, and the mapping may ask for more: each message that is \
         refused then has used up a receive"
    );
    if reserved < *CONCURRENCY.start() {
        return reserve_nothing(description + UNLESS_A_LOCK, feed.function);
    }
    let most = reserved.min(*CONCURRENCY.end());
    Problem::new(
        description,
        format!("ScalingConfig: {{ MaximumConcurrency: {most} }}"),
        feed.update(&format!("--scaling-config MaximumConcurrency={most}")),
    )
    .demanding(u64::MAX - most)
    .into()
}

pub(super) fn pollers(feed: &Feed<'_>) -> Verdict {
    let Some(pollers) = feed.mapping.pollers.clone()? else {
        return Ok(Ruling::Inapplicable);
    };
    let invocations = pollers.maximum * INVOCATIONS_PER_POLLER;
    let reserved = feed.function.reserved_concurrency.clone()?;
    if reserved == Some(0) {
        return Ok(Ruling::Inapplicable);
    }
    let Some(reserved) = reserved.filter(|reserved| *reserved < invocations) else {
        return Ok(Ruling::Pass);
    };
    let description = format!(
        "{} pollers start up to {invocations} invocations, and the function's reserved concurrency is {reserved}: \
         each message that is refused then has used up a receive",
        pollers.maximum
    );
    let most = reserved / INVOCATIONS_PER_POLLER;
    if most < MIN_POLLERS {
        return reserve_nothing(description + UNLESS_A_LOCK, feed.function);
    }
    let least = pollers.minimum.unwrap_or(MIN_POLLERS).min(most);
    Problem::new(
        description,
        format!("ProvisionedPollerConfig: {{ MinimumPollers: {least}, MaximumPollers: {most} }}"),
        feed.update(&format!(
            "--provisioned-poller-config MinimumPollers={least},MaximumPollers={most}"
        )),
    )
    .demanding(u64::MAX - most)
    .into()
}
