//! The rules for the idempotency table.

use lambda_idempotency::Retention;

use super::Feed;
use super::verdict::{Problem, Ruling, Verdict, WAIT, problem};
use crate::model::{Function, Mapping, Read, Source, Stream, Table, TableType, Unread};
use crate::settings::Settings;

/// The attributes of the library's records, unless they have other names.
const KEY: &str = "id";
const TTL: &str = "expiration";
const SECONDS_PER_DAY: u64 = 24 * 60 * 60;
/// The largest number without a unit that is taken as days.
const LIKELY_DAYS: u64 = 365;
/// The write units of a message whose handler writes one item.
const UNITS_PER_MESSAGE: u64 = 5;

/// Returns the longest time, in seconds, during which a message of this queue can be delivered
/// again.
fn redelivery_period(feed: &Feed<'_>) -> Read<u64> {
    let in_queue = feed.queue.retention.clone()?;
    let after = match feed.dead_letters()? {
        None => 0,
        // The time starts again with a move to a FIFO dead-letter queue, and with every redrive.
        Some(dead_letters) if feed.queue.is_fifo.clone()? => {
            dead_letters.retention.clone()? + in_queue
        }
        Some(dead_letters) => dead_letters.retention.clone()?,
    };
    Ok(in_queue + after)
}

/// Checks that a record does not expire before the last possible delivery of its message.
pub(super) fn retention(mapping: &Mapping, function: &Function) -> Verdict {
    if !function.keeps_records {
        return Ok(Ruling::Inapplicable);
    }
    let unit = function.retention_unit();
    let kept = function
        .retention
        .clone()
        .map(|value| value.map_or(Retention::default().as_secs(), |value| value * unit));
    let needed = match &mapping.source {
        Source::Queue(queue) => redelivery_period(&Feed {
            function,
            mapping,
            queue,
        })?,
        // A new mapping can read the whole stream again, whatever limits this mapping has.
        Source::Stream(Stream {
            retention: Some(Ok(seconds)),
            ..
        }) => *seconds,
        Source::Stream(Stream { retention, .. }) => {
            // No stream keeps its data for less than the default.
            let least = mapping
                .stream
                .maximum_age
                .clone()?
                .unwrap_or(0)
                .max(Stream::DEFAULT_RETENTION);
            match retention {
                _ if least > kept.clone()? => least,
                Some(unread) => unread.clone()?,
                None => return Ok(Ruling::Inapplicable),
            }
        }
        Source::Kafka(_) | Source::Other(_) => return Ok(Ruling::Inapplicable),
    };
    let kept = kept?;
    if kept >= needed {
        let variable = &function.retention_variable;
        if function.retention == Ok(None) && *variable != Settings::default().retention_variable {
            return Err(Unread(format!(
                "it lacks the variable {variable} that --retention-variable names"
            )));
        }
        if lacks_unit(function) && kept > LIKELY_DAYS * unit {
            return Err(Unread(format!(
                "{variable} is {}, which may not be days; end its name in _DAYS, _HOURS, _MINUTES or _SECONDS",
                kept / unit
            )));
        }
        if kept > Retention::LONGEST.as_secs() {
            return Err(Unread(format!(
                "{variable} gives {}, which is more than the crate takes; check its unit",
                period(kept)
            )));
        }
        return Ok(Ruling::Pass);
    }
    let variable = &function.retention_variable;
    let value = needed.div_ceil(unit);
    Problem::new(
        format!(
            "the retention of records is {}, and messages can arrive again for {}: the last ones \
             run again",
            period(kept),
            period(needed)
        ),
        format!(
            "{variable}: \"{value}\" # only if no key recurs on purpose, because a longer retention drops its \
             later messages (explain LI013). Your code must pass this variable to `retention`"
        ),
        "",
    )
    .demanding(needed)
    .into()
}

/// Returns a note on the retention that the check assumes, if the function's variable is missing or
/// its name has no unit.
pub(super) fn assumption(function: &Function) -> Option<String> {
    if !function.keeps_records {
        return None;
    }
    let name = &function.name;
    let variable = &function.retention_variable;
    let Some(value) = function.retention.clone().ok()? else {
        let kept = period(Retention::default().as_secs());
        return Some(format!(
            "{name} has no variable {variable}, so a retention of {kept} is assumed"
        ));
    };
    lacks_unit(function).then(|| format!("{variable} of {name} is taken as {value} days"))
}

fn lacks_unit(function: &Function) -> bool {
    function.retention_unit() == SECONDS_PER_DAY
        && !function
            .retention_variable
            .to_ascii_uppercase()
            .ends_with("DAYS")
}

fn period(seconds: u64) -> String {
    match (seconds / SECONDS_PER_DAY, seconds % SECONDS_PER_DAY) {
        (1, 0) => "1 day".to_owned(),
        (days @ 2.., 0) => format!("{days} days"),
        _ => format!("{seconds} s"),
    }
}

/// Returns the part of the template to which a fix belongs. It differs for a `SimpleTable`, which
/// lacks most settings.
fn place(table: &Table) -> &'static str {
    match table.kind {
        TableType::Simple => "table, rewritten as an AWS::DynamoDB::Table",
        TableType::Plain | TableType::Global => "table",
    }
}

/// Returns the place of a setting that a global table has for each Region.
fn regional_place(table: &Table) -> &'static str {
    match table.kind {
        TableType::Global => "table's replicas",
        TableType::Plain | TableType::Simple => place(table),
    }
}

pub(super) fn key(table: &Table) -> Verdict {
    let key = table.key.clone()?;
    if let [(name, kind)] = &key[..]
        && (name.as_str(), kind.as_str()) == (KEY, "S")
    {
        return Ok(Ruling::Pass);
    }
    if let [(first, _), (second, _)] = &key[..]
        && key.iter().all(|(_, kind)| kind == "S")
    {
        return Err(Unread(format!(
            "the key is {first} and {second}: every call fails unless your code sets this composite key"
        )));
    }
    let parts: Vec<String> = key
        .iter()
        .map(|(name, kind)| format!("{name} ({kind})"))
        .collect();
    Problem::new(
        format!(
            "the key is {}, and must be the string {KEY} (S) alone, unless your function sets \
             AttributeNames. First check that the function's variable, or --table, names the \
             idempotency table. The fix replaces the table and loses all its items: messages whose \
             records it holds can run again. {WAIT}",
            parts.join(" and ")
        ),
        format!(
            "KeySchema: [{{ AttributeName: {KEY}, KeyType: HASH }}]; AttributeDefinitions: \
             [{{ AttributeName: {KEY}, AttributeType: S }}]"
        ),
        "lambda-idempotency table create NAME",
    )
    .in_the(place(table))
    .into()
}

pub(super) fn time_to_live(table: &Table) -> Verdict {
    let (description, caveat) = match table.ttl.clone()? {
        Some(attribute) if attribute == TTL => return Ok(Ruling::Pass),
        Some(attribute) => (
            format!(
                "the time to live is on the attribute {attribute}, but the crate writes the end of a record into {TTL}, \
                 so records stay forever. If your own items expire by {attribute}, leave the table as it is, and give \
                 the store `AttributeNames::expiration({attribute:?})`, on a deployed function only after the wait \
                 in docs/changing.md#change-the-key-or-the-consumer (this check can't see that setting). Otherwise \
                 turn the time to live off, wait an hour as DynamoDB demands, and apply the fix"
            ),
            format!(" # your own items then no longer expire by {attribute}"),
        ),
        None => (
            format!(
                "the time to live is off, and the crate writes the end of a record into {TTL}: records stay forever. \
                 The fix also deletes your own items with a number in {TTL}"
            ),
            String::new(),
        ),
    };
    Problem::new(
        description,
        format!("TimeToLiveSpecification: {{ AttributeName: {TTL}, Enabled: true }}{caveat}"),
        format!(
            "aws dynamodb update-time-to-live --table-name {} --time-to-live-specification \
             Enabled=true,AttributeName={TTL}",
            table.name
        ),
    )
    .in_the(place(table))
    .into()
}

pub(super) fn recovery(table: &Table) -> Verdict {
    if table.has_recovery.clone()? {
        return Ok(Ruling::Pass);
    }
    Problem::new(
        "point-in-time recovery is off: after a mistake, records can't go back to the same moment as \
         your items"
            .to_owned(),
        "PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true }",
        format!(
            "aws dynamodb update-continuous-backups --table-name {} --point-in-time-recovery-specification \
             PointInTimeRecoveryEnabled=true",
            table.name
        ),).in_the(regional_place(table)).into()
}

pub(super) fn protection(table: &Table) -> Verdict {
    if table.is_protected.clone()? {
        return Ok(Ruling::Pass);
    }
    Problem::new(
        "deletion protection is off: without its records, every message in flight runs again"
            .to_owned(),
        "DeletionProtectionEnabled: true",
        format!(
            "aws dynamodb update-table --table-name {} --deletion-protection-enabled",
            table.name
        ),
    )
    .in_the(regional_place(table))
    .into()
}

pub(super) fn global(table: &Table) -> Verdict {
    if !table.is_strongly_global.clone()? {
        return Ok(Ruling::Pass);
    }
    problem(
        "a global table with strong consistency refuses transactions, and deletes no expired records"
            .to_owned(),
        "MultiRegionConsistency: EVENTUAL # and let one Region write. A deployed table can't change this \
         mode, so use a new table for the records: see docs/changing.md#change-the-key-or-the-consumer",
        "",
    )
}

pub(super) fn capacity(table: &Table) -> Verdict {
    let Some(units) = table.write_units.clone()? else {
        return Ok(Ruling::Pass);
    };
    let largest = table.largest_batch.clone()?;
    let needed = UNITS_PER_MESSAGE * largest;
    if units >= needed {
        return Ok(Ruling::Pass);
    }
    Problem::new(
        format!(
            "{units} write units per second are provisioned, and one batch of {largest} takes \
             about {needed}: commits are throttled, and messages are redelivered"
        ),
        format!(
            "BillingMode: PAY_PER_REQUEST; remove {}",
            table.kind.capacity()
        ),
        format!(
            "aws dynamodb update-table --table-name {} --billing-mode PAY_PER_REQUEST",
            table.name
        ),
    )
    .in_the(place(table))
    .into()
}
