//! The rules for mappings that read a stream.

use super::limits::RECORD_AGE;
use super::mapping::update;
use super::verdict::{Problem, Ruling, Verdict, problem, together};
use crate::model::{Function, Mapping, Read, Source, Stream, Unread, any};

const DESTINATION: &str = "DestinationConfig: { OnFailure: { Type: SQS, Destination: !GetAtt GivenUpBatches.Arn } } \
     # only a SAM event takes Type; a role of your own needs sqs:SendMessage";
const DESTINATION_OPTION: &str = r#"--destination-config '{"OnFailure": {"Destination": "ARN"}}'"#;

/// Returns whether Lambda gives up a batch at some time.
fn is_limited(mapping: &Mapping) -> Read<bool> {
    let limits = [&mapping.stream.retries, &mapping.stream.maximum_age];
    any(limits.map(|limit| Ok(limit.clone()?.is_some())))
}

/// Returns the seconds for which the stream keeps its data.
fn retention(mapping: &Mapping) -> Read<u64> {
    match &mapping.source {
        Source::Stream(Stream { retention: Some(seconds), .. }) => seconds.clone(),
        _ => Err(Unread("its limits allow a day or more, and `doctor` does not read the stream's retention; run `check`".to_owned())),
    }
}

/// Returns the seconds that a batch takes if each attempt times out.
fn time_of(retries: u64, timeout: u64) -> u64 {
    (retries + 1) * timeout
}

/// Returns a maximum record age that leaves half of the stream's retention for fetching the records
/// that Lambda has given up.
fn fitting_age(kept: u64) -> u64 {
    (kept / 2).min(*RECORD_AGE.end())
}

/// Returns a problem whose fix is this age.
fn needs_age(what: String, mapping: &Mapping, age: u64) -> Problem {
    Problem::new(
        what,
        format!("MaximumRecordAgeInSeconds: {age}"),
        update(mapping, &format!("--maximum-record-age-in-seconds {age}")),
    )
    .about("age")
}

/// Returns a problem whose fix is one retry for each second of the function's timeout. If those
/// retries could outlast the stream's retention, the fix also sets a maximum record age.
fn needs_retries(what: String, mapping: &Mapping, timeout: u64) -> Problem {
    let mut problem = Problem::new(
        what,
        format!("MaximumRetryAttempts: {timeout}"),
        update(mapping, &format!("--maximum-retry-attempts {timeout}")),
    );
    let kept = retention(mapping).unwrap_or(Stream::DEFAULT_RETENTION);
    if matches!(mapping.source, Source::Stream(_))
        && time_of(timeout, timeout) >= kept
        && !matches!(mapping.stream.maximum_age, Ok(Some(age)) if age < kept)
    {
        let age = fitting_age(kept);
        problem.template += &format!("; MaximumRecordAgeInSeconds: {age}");
        problem.command += &format!(" --maximum-record-age-in-seconds {age}");
    }
    problem.demanding(timeout)
}

/// Checks that a limit is reached while the stream still has the records.
fn gives_up_in_time(mapping: &Mapping, function: &Function) -> Verdict {
    let retrying = mapping.stream.retries.clone().and_then(|retries| {
        retries
            .map(|retries| Ok(time_of(retries, function.effective_timeout()?)))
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
    let what = format!(
        "the stream keeps records for {kept} s, and the limits let Lambda repeat a batch at least as long: the shard waits until they are lost"
    );
    needs_age(what, mapping, fitting_age(kept))
        .demanding(u64::MAX - kept)
        .into()
}

pub(super) fn gives_up(mapping: &Mapping, function: &Function) -> Verdict {
    if is_limited(mapping)? {
        return gives_up_in_time(mapping, function);
    }
    let what = "Lambda repeats a failing batch until its records expire, and the shard waits";
    // The fix also satisfies `outlasts_a_lease`.
    let timeout = function.effective_timeout().unwrap_or_default().max(10);
    let mut problem = needs_retries(what.to_owned(), mapping, timeout);
    // A limit alone would lose the records that it gives up.
    if mapping.stream.has_destination != Ok(true) {
        problem.template += &format!("; {DESTINATION}");
        problem.command += &format!(" {DESTINATION_OPTION}");
    }
    problem.into()
}

/// Checks that Lambda still retries a batch when the leases of a crashed invocation end. It assumes
/// that each retry takes a second.
pub(super) fn outlasts_a_lease(mapping: &Mapping, function: &Function) -> Verdict {
    if !function.keeps_records || !is_limited(mapping)? {
        return Ok(Ruling::Inapplicable);
    }
    let timeout = function.effective_timeout()?;
    let what = |limit: String| {
        format!(
            "with `Claim::First`, a crashed invocation holds its records for up to the timeout of {timeout} s, \
             and Lambda gives them up {limit}, perhaps before they can run again"
        )
    };
    let retries = mapping
        .stream
        .retries
        .clone()
        .and_then(|retries| match retries {
            Some(retries) if retries < timeout => {
                needs_retries(what(format!("after {retries} retries")), mapping, timeout).into()
            }
            _ => Ok(Ruling::Pass),
        });
    let needed = (2 * timeout).max(*RECORD_AGE.start());
    let age = mapping
        .stream
        .maximum_age
        .clone()
        .and_then(|age| match age {
            Some(age) if age < 2 * timeout => {
                needs_age(what(format!("at an age of {age} s")), mapping, needed)
                    .demanding(needed)
                    .into()
            }
            _ => Ok(Ruling::Pass),
        });
    together([retries, age])
}

pub(super) fn of_records(mapping: &Mapping, _: &Function) -> Verdict {
    let Source::Stream(Stream {
        is_of_records: Some(is_of_records),
        ..
    }) = &mapping.source
    else {
        return Ok(Ruling::Inapplicable);
    };
    if !is_of_records.clone()? {
        return Ok(Ruling::Pass);
    }
    problem(
        "the function reads the changes of its own idempotency table: each record that it writes comes back as another change".to_owned(),
        format!("remove {} # or keep the records in a table of their own", mapping.name),
        "",
    )
}

pub(super) fn destination(mapping: &Mapping, _: &Function) -> Verdict {
    if !is_limited(mapping)? {
        return Ok(Ruling::Inapplicable);
    }
    if mapping.stream.has_destination.clone()? {
        return Ok(Ruling::Pass);
    }
    problem(
        "Lambda gives up a failing batch, and no one is told: its records are lost".to_owned(),
        DESTINATION,
        update(mapping, DESTINATION_OPTION),
    )
}

pub(super) fn bisects(mapping: &Mapping, _: &Function) -> Verdict {
    if mapping.batch_size == Ok(1) {
        return Ok(Ruling::Inapplicable);
    }
    if matches!(mapping.source, Source::Kafka(_)) && !is_limited(mapping)? {
        return Ok(Ruling::Inapplicable);
    }
    if mapping.stream.bisects.clone()? {
        return Ok(Ruling::Pass);
    }
    problem(
        "a failing batch is not halved: all its records are given up with the one that fails"
            .to_owned(),
        "BisectBatchOnFunctionError: true",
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
        "remove ConsumptionMode # or use put_if_newer, and ignore this",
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
