//! The rules for mappings that read a stream.

use super::limits::RECORD_AGE;
use super::mapping::update;
use super::verdict::{Problem, Ruling, Verdict, WAIT, problem, together};
use crate::model::{Function, Mapping, Read, Source, Stream, Unread, any};

const DESTINATION: &str = "DestinationConfig: { OnFailure: { Type: SQS, Destination: !GetAtt GivenUpBatches.Arn } } \
     # only a SAM event takes Type; a role of your own needs sqs:SendMessage";
const DESTINATION_OPTION: &str = r#"--destination-config '{"OnFailure": {"Destination": "ARN"}}'"#;

/// The retries that a crash can cost: one waits for the claims of the crashed invocation, and the
/// next runs the records.
const RETRIES_FOR_A_CRASH: u64 = 2;
/// The retries that a fix suggests for a mapping without a limit. With any timeout, they end within
/// a stream's shortest retention.
const SUGGESTED_RETRIES: u64 = 10;

fn is_kafka(mapping: &Mapping) -> bool {
    matches!(mapping.source, Source::Kafka(_))
}

/// Returns whether Lambda gives up a batch at some time. If a mapping of Kafka has a destination and
/// no limit, Lambda stops after ten retries.
fn is_limited(mapping: &Mapping) -> Read<bool> {
    let limits = [&mapping.stream.retries, &mapping.stream.maximum_age];
    let limits = limits.map(|limit| Ok(limit.clone()?.is_some()));
    let implied = is_kafka(mapping).then(|| mapping.stream.has_destination.clone());
    any(limits.into_iter().chain(implied))
}

/// Returns the seconds for which the stream keeps its data.
fn retention(mapping: &Mapping) -> Read<u64> {
    match &mapping.source {
        Source::Stream(Stream { retention: Some(seconds), .. }) => seconds.clone(),
        _ => Err(Unread("its limits allow a day or more, and `doctor` does not read the stream's retention; run `check`".to_owned())),
    }
}

/// Returns the seconds that a batch takes if each attempt times out.
fn total_retry_seconds(retries: u64, timeout: u64) -> u64 {
    (retries + 1) * timeout
}

/// Returns a maximum record age that leaves half of the stream's retention for fetching the records
/// that Lambda has given up.
fn fitting_age(kept: u64) -> u64 {
    (kept / 2).min(*RECORD_AGE.end())
}

/// Returns a problem whose fix is this age.
fn needs_age(description: String, mapping: &Mapping, age: u64) -> Problem {
    Problem::new(
        description,
        format!("MaximumRecordAgeInSeconds: {age}"),
        update(mapping, &format!("--maximum-record-age-in-seconds {age}")),
    )
    .about("age")
}

/// Returns a problem whose fix is this number of retries.
fn needs_retries(description: String, mapping: &Mapping, retries: u64) -> Problem {
    Problem::new(
        description,
        format!("MaximumRetryAttempts: {retries}"),
        update(mapping, &format!("--maximum-retry-attempts {retries}")),
    )
}

/// Checks that a limit is reached while the stream still has the records.
fn gives_up_in_time(mapping: &Mapping, function: &Function) -> Verdict {
    let retrying = mapping.stream.retries.clone().and_then(|retries| {
        retries
            .map(|retries| Ok(total_retry_seconds(retries, function.effective_timeout()?)))
            .transpose()
    });
    let is_in_time = |limit: Read<Option<u64>>| {
        Ok(match limit? {
            // No stream keeps its data for less than the default.
            Some(seconds) => seconds < Stream::DEFAULT_RETENTION || seconds < retention(mapping)?,
            None => false,
        })
    };
    if any([mapping.stream.maximum_age.clone(), retrying].map(is_in_time))? {
        return Ok(Ruling::Pass);
    }
    let kept = retention(mapping)?;
    let description = format!(
        "the stream keeps records for {kept} s, and the limits let Lambda repeat a batch at least as long: the shard waits until they are lost"
    );
    needs_age(description, mapping, fitting_age(kept))
        .demanding(u64::MAX - kept)
        .into()
}

pub(super) fn gives_up(mapping: &Mapping, function: &Function) -> Verdict {
    if is_limited(mapping)? {
        return gives_up_in_time(mapping, function);
    }
    let description =
        "Lambda repeats a failing batch until its records expire, and the shard waits";
    let mut problem = needs_retries(description.to_owned(), mapping, SUGGESTED_RETRIES);
    // A limit alone would lose the records that it gives up.
    if mapping.stream.has_destination != Ok(true) {
        problem.template += &format!("; {DESTINATION}");
        problem.command += &format!(" {DESTINATION_OPTION}");
    }
    problem.into()
}

/// Checks that Lambda still delivers a record after it has waited for the claim of a crashed
/// invocation.
pub(super) fn outlasts_a_crash(mapping: &Mapping, function: &Function) -> Verdict {
    if !function.keeps_records || !is_limited(mapping)? {
        return Ok(Ruling::Inapplicable);
    }
    together([
        retries_for_a_crash(mapping),
        age_for_a_crash(mapping, function),
    ])
}

fn retries_for_a_crash(mapping: &Mapping) -> Verdict {
    match mapping.stream.retries.clone()? {
        Some(retries) if retries < RETRIES_FOR_A_CRASH => {
            let description = format!(
                "a crash can cost {RETRIES_FOR_A_CRASH} retries, and the mapping allows {retries}: Lambda may give up \
                 healthy records"
            );
            needs_retries(description, mapping, RETRIES_FOR_A_CRASH).into()
        }
        _ => Ok(Ruling::Pass),
    }
}

fn age_for_a_crash(mapping: &Mapping, function: &Function) -> Verdict {
    let Some(age) = mapping.stream.maximum_age.clone()? else {
        return Ok(Ruling::Pass);
    };
    let timeout = function.effective_timeout()?;
    if age >= 2 * timeout {
        return Ok(Ruling::Pass);
    }
    let description = format!(
        "after a crash, records wait for their claims for up to the timeout of {timeout} s, and Lambda \
         gives them up at an age of {age} s, perhaps before they can run again"
    );
    let needed = (2 * timeout).max(*RECORD_AGE.start());
    needs_age(description, mapping, needed)
        .demanding(needed)
        .into()
}

pub(super) fn feedback_loop(mapping: &Mapping, _: &Function) -> Verdict {
    let Source::Stream(Stream {
        reads_own_table: Some(reads_own_table),
        ..
    }) = &mapping.source
    else {
        return Ok(Ruling::Inapplicable);
    };
    if !reads_own_table.clone()? {
        return Ok(Ruling::Pass);
    }
    problem(
        "the function reads the changes of its own idempotency table: each record that it writes comes back as another change".to_owned(),
        format!(
            "remove {} # only if the function needs no change of that table. Otherwise keep the records in a table of their own. {WAIT}",
            mapping.name
        ),
        "",
    )
}

pub(super) fn destination(mapping: &Mapping, _: &Function) -> Verdict {
    let is_queue = if is_kafka(mapping) {
        mapping.stream.is_shared.clone()
    } else {
        Ok(false)
    };
    if !any([is_limited(mapping), is_queue.clone()])? {
        return Ok(Ruling::Inapplicable);
    }
    if mapping.stream.has_destination.clone()? {
        return Ok(Ruling::Pass);
    }
    let description = if is_queue == Ok(true) {
        "in queue mode, the broker drops a failing record after five deliveries by default, and no one is told: it is lost"
    } else {
        "Lambda gives up a failing batch, and no one is told: its records are lost"
    };
    problem(
        description.to_owned(),
        DESTINATION,
        update(mapping, DESTINATION_OPTION),
    )
}

pub(super) fn bisects(mapping: &Mapping, _: &Function) -> Verdict {
    if mapping.batch_size == Ok(1) {
        return Ok(Ruling::Inapplicable);
    }
    if is_kafka(mapping) && !is_limited(mapping)? {
        return Ok(Ruling::Inapplicable);
    }
    if mapping.stream.bisects.clone()? {
        return Ok(Ruling::Pass);
    }
    let mut fix = "BisectBatchOnFunctionError: true".to_owned();
    if is_kafka(mapping) && matches!(mapping.pollers, Ok(None)) {
        fix += " # Kafka has this setting only with a ProvisionedPollerConfig";
    }
    problem(
        "a failing batch is not halved: all its records are given up with the one that fails"
            .to_owned(),
        fix,
        update(mapping, "--bisect-batch-on-function-error"),
    )
}

pub(super) fn tumbling_window(mapping: &Mapping, _: &Function) -> Verdict {
    if !mapping.stream.has_tumbling_window.clone()? {
        return Ok(Ruling::Pass);
    }
    problem(
        "the crate refuses the events of a tumbling window".to_owned(),
        "remove TumblingWindowInSeconds",
        update(mapping, "--tumbling-window-in-seconds 0"),
    )
}

pub(super) fn shared(mapping: &Mapping, _: &Function) -> Verdict {
    if !mapping.stream.is_shared.clone()? {
        return Ok(Ruling::Pass);
    }
    problem(
        "the consumers share the partitions: records of one key can run at the same time and out of \
         order"
            .to_owned(),
        "remove ConsumptionMode # only before the first deployment. Or ignore this if each item was stored with a version guard: see docs/changing.md#add-a-guard-to-existing-items",
        "",
    )
}

pub(super) fn view(mapping: &Mapping, _: &Function) -> Verdict {
    let Source::Stream(Stream {
        view: Some(view), ..
    }) = &mapping.source
    else {
        return Ok(Ruling::Inapplicable);
    };
    let view = view.clone()?;
    if view == "NEW_AND_OLD_IMAGES" {
        return Ok(Ruling::Pass);
    }
    problem(
        format!(
            "the view type is {view}: each change that lacks an image fails until Lambda gives it up"
        ),
        "StreamViewType: NEW_AND_OLD_IMAGES # this replaces the stream, and a new stream lacks all \
         earlier changes: first read docs/streams.md#change-the-view-type",
        "",
    )
}
