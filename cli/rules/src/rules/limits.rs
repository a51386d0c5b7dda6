//! The rule for values that AWS rejects, often after half of a stack is deployed.
//!
//! The limits are those of [a mapping][mapping], [a queue][queue] and [Managed
//! Instances][instances].
//!
//! [mapping]: https://docs.aws.amazon.com/lambda/latest/api/API_CreateEventSourceMapping.html
//! [queue]: https://docs.aws.amazon.com/AWSSimpleQueueService/latest/APIReference/API_SetQueueAttributes.html
//! [instances]: https://docs.aws.amazon.com/lambda/latest/dg/lambda-managed-instances.html

use std::ops::RangeInclusive;

use super::Feed;
use super::verdict::{Problem, Ruling, Shortfall, Verdict, together};
use crate::model::{Function, Mapping, Queue, Read, Source};

pub(super) const CONCURRENCY: RangeInclusive<u64> = 2..=1_000;
pub(super) const RECORD_AGE: RangeInclusive<u64> = 60..=604_800;
const MAX_BATCH_SIZE: u64 = 10_000;
const MAX_WINDOW: u64 = 300;
const MAX_BATCH_SIZE_WITHOUT_WINDOW: u64 = 10;

pub(super) fn accepted_values(mapping: &Mapping, function: &Function) -> Verdict {
    let timeout = function
        .has_capacity_provider
        .clone()
        .and_then(|has_instances| {
            let longest = if has_instances { 90 * 60 } else { 30 * 60 };
            within("function", "Timeout", &function.timeout, 1..=longest)
        });
    let mut verdicts = vec![timeout];
    match &mapping.source {
        Source::Queue(queue) => verdicts.extend(queue_limits(&Feed {
            function,
            mapping,
            queue,
        })),
        _ => verdicts.extend([
            batching(mapping, MAX_BATCH_SIZE, MAX_WINDOW),
            within(
                "event",
                "MaximumRetryAttempts",
                &mapping.stream.retries,
                0..=10_000,
            ),
            within(
                "event",
                "MaximumRecordAgeInSeconds",
                &mapping.stream.maximum_age,
                RECORD_AGE,
            ),
            pollers(mapping, 1, 2_000),
        ]),
    }
    together(verdicts)
}

fn batching(mapping: &Mapping, largest: u64, longest: u64) -> Verdict {
    let size = mapping.batch_size.clone().map(Some);
    let window = &mapping.window;
    together([
        within("event", "BatchSize", &size, 1..=largest),
        within(
            "event",
            "MaximumBatchingWindowInSeconds",
            window,
            0..=longest,
        ),
    ])
}

fn queue_batching(feed: &Feed<'_>) -> Verdict {
    let usual = batching(feed.mapping, MAX_BATCH_SIZE, MAX_WINDOW);
    let for_fifo = batching(feed.mapping, MAX_BATCH_SIZE_WITHOUT_WINDOW, 0);
    let Ok(Ruling::Problems(mut problems)) = for_fifo else {
        return usual;
    };
    match feed.has_fifo_limits() {
        Ok(false) => usual,
        Ok(true) => {
            for problem in &mut problems {
                problem.description += &format!(
                    "; provisioned mode (ProvisionedPollerConfig) lifts the limits of a FIFO queue \
                     to {MAX_BATCH_SIZE} messages and {MAX_WINDOW} s"
                );
            }
            Ok(Ruling::Problems(problems))
        }
        // Only a value that neither mode takes is certainly wrong.
        Err(why) => together([usual, Err(why)]),
    }
}

fn queue_limits(feed: &Feed<'_>) -> [Verdict; 9] {
    let retention = |place, queue: &Queue| {
        within(
            place,
            "MessageRetentionPeriod",
            &queue.retention.clone().map(Some),
            60..=Queue::MAX_RETENTION,
        )
    };
    let dead_letters = feed.dead_letters().ok().flatten();
    [
        queue_batching(feed),
        within(
            "queue",
            "VisibilityTimeout",
            &feed.queue.visibility.clone().map(Some),
            0..=12 * 60 * 60,
        ),
        retention("queue", feed.queue),
        dead_letters.map_or(Ok(Ruling::Pass), |queue| {
            retention("dead-letter queue", queue)
        }),
        within(
            "event",
            "MaximumConcurrency",
            &feed.mapping.maximum_concurrency,
            CONCURRENCY,
        ),
        pollers(feed.mapping, 2, 10_000),
        hidden_while_it_runs(feed),
        large_batch_window(feed),
        one_way_to_scale(feed.mapping),
    ]
}

fn within(
    place: &'static str,
    name: &'static str,
    value: &Read<Option<u64>>,
    range: RangeInclusive<u64>,
) -> Verdict {
    let Some(value) = value.clone()?.filter(|value| !range.contains(value)) else {
        return Ok(Ruling::Pass);
    };
    let (least, most) = range.into_inner();
    let (taken, fix) = match most {
        0 => ("none".to_owned(), format!("remove {name}")),
        _ => (
            format!("{least} to {most}"),
            format!("{name}: {}", value.clamp(least, most)),
        ),
    };
    let description = format!("{name} is {value}, and AWS takes {taken} for this {place}");
    let problem = Problem {
        shortfall: (value < least).then_some(Shortfall {
            property: name,
            value,
            least,
        }),
        ..Problem::new(description, fix, "")
    };
    problem
        .in_the(place)
        .about(format!("{place} {name}"))
        .into()
}

fn pollers(mapping: &Mapping, least: u64, most: u64) -> Verdict {
    let Some(pollers) = mapping.pollers.clone()? else {
        return Ok(Ruling::Pass);
    };
    together([
        within(
            "event",
            "MinimumPollers",
            &Ok(pollers.minimum),
            least..=pollers.maximum.clamp(least, 200),
        ),
        within(
            "event",
            "MaximumPollers",
            &Ok(Some(pollers.maximum)),
            least..=most,
        ),
    ])
}

fn hidden_while_it_runs(feed: &Feed<'_>) -> Verdict {
    let timeout = feed.timeout()?;
    let hidden = feed.queue.visibility.clone()?;
    if hidden >= timeout {
        return Ok(Ruling::Pass);
    }
    let description = format!(
        "the visibility timeout of {hidden} s is shorter than the function's timeout of {timeout} s: Lambda refuses the mapping"
    );
    feed.hide_longer(
        description,
        feed.needed_visibility(feed.window().unwrap_or(0))?,
    )
    .into()
}

fn large_batch_window(feed: &Feed<'_>) -> Verdict {
    let size = feed.batch_size()?;
    if size <= MAX_BATCH_SIZE_WITHOUT_WINDOW
        || feed.has_fifo_limits() == Ok(true)
        || feed.mapping.window.clone()? > Some(0)
    {
        return Ok(Ruling::Pass);
    }
    let description = format!("batches of {size}: more than 10 need a window of 1 s");
    Problem::new(description, "MaximumBatchingWindowInSeconds: 1", "")
        .about("window")
        .into()
}

fn one_way_to_scale(mapping: &Mapping) -> Verdict {
    if mapping.pollers.clone()?.is_none() || mapping.maximum_concurrency.clone()?.is_none() {
        return Ok(Ruling::Pass);
    }
    let description = "ProvisionedPollerConfig and MaximumConcurrency exclude each other";
    Problem::new(description.to_owned(), "remove ScalingConfig", "")
        .about("scaling")
        .into()
}
