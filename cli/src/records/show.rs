//! `show`: the records of some keys, or the unfinished records of a consumer.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::SystemTime;

use lambda_idempotency::internal::{Moment, Record, Status, hashed_step_name};
use serde_json::{Value, json};

use super::age::{Age, age};
use super::lookup::{Lookup, ReadRecord as _};
use super::scan::Scan;
use super::step::Step;
use super::{
    EndNote, State, UNLISTED, is_unreadable, may_be_parked, name_hint, noted_runs, read_all_runs,
    record_ids, short, step_results, until,
};
use crate::args::{Records, Show};
use crate::clients::Clients;
use crate::explain::Topic;
use crate::failure::Failure;
use crate::output::{Exit, print, print_json, tell};
use crate::record_id::RecordId;
use crate::visible::Lines;

/// The table's content for an id.
enum Found {
    Record(Box<Record>),
    Gone(EndNote),
    /// There is no record. Holds a hint if the argument looks like the wrong kind of name.
    Nothing(Option<&'static str>),
}

impl From<Record> for Found {
    fn from(record: Record) -> Self {
        Self::Record(Box::new(record))
    }
}

/// Prints records. A key without a record gives exit code 1, so that a script can ask whether a key
/// is known.
pub(crate) async fn show(arguments: Show) -> Result<Exit, Failure> {
    let table = &arguments.records.table;
    let client = Clients::connect_for([table]).await?.dynamodb;
    let scan = match &arguments.records.consumer {
        Some(consumer) if arguments.unfinished => Some(Scan::read(&client, table, consumer).await?),
        _ => None,
    };
    let ids = match &scan {
        Some(scan) => unfinished_ids(scan),
        None => record_ids(&client, &arguments.records, &arguments.keys).await?,
    };
    // Several messages can share a `run`, whose record is printed only once.
    let mut shown = BTreeSet::from_iter(ids.iter().cloned());
    let lookup = Lookup::new(&client, table, scan.as_ref());
    let now = Moment::at(SystemTime::now());
    let mut exit = Exit::Clean;
    let mut records: Vec<(RecordId, Found)> = Vec::new();
    let mut failures = Vec::new();
    for (position, id) in ids.iter().enumerate() {
        let record = match lookup.read_record(id).await {
            Ok(record) => record,
            Err(Failure { sentence: why, .. }) => {
                failures.push(why);
                continue;
            }
        };
        if let Some(record) = &record
            && lookup.is_foreign(id, record).await?
        {
            tell(&format!(
                "warning: {id} looks like one of your own items, not like an idempotency record: check --table"
            ));
        }
        let key = arguments.keys.get(position);
        let hint = key.and_then(|key| name_hint(key, &arguments.records));
        let runs = read_all_runs(&lookup, id, record.as_ref()).await;
        let runs = runs
            .map_err(|why| failures.push(why.sentence))
            .unwrap_or_default();
        let mut found = vec![(id.clone(), record.map_or(Found::Nothing(hint), Found::from))];
        found.extend(runs.into_iter().map(|(id, record)| (id, record.into())));
        if let Err(Failure { sentence: why, .. }) = add_notes(&lookup, id, &mut found).await {
            tell(&format!("not checked: work whose record is gone: {why}"));
            exit = exit.or_worse(Exit::Unchecked);
            if let Some((_, first @ Found::Nothing(None))) = found.first_mut() {
                *first = Found::Nothing(Some(
                    "a redrive may have seen one, but its notes can't be read",
                ));
            }
        }
        exit = exit.or_worse(match found.iter().find(|(other, _)| other == id) {
            Some((_, Found::Record(_))) => Exit::Clean,
            Some((_, Found::Nothing(Some(_)))) => Exit::Unchecked,
            _ => Exit::Wrong,
        });
        found.retain(|(other, _)| other == id || !shown.contains(other));
        shown.extend(found.iter().map(|(other, _)| other.clone()));
        records.extend(found);
    }
    if arguments.json && (failures.is_empty() || !records.is_empty()) {
        let all = records
            .iter()
            .map(|(id, found)| json(id, found, now, &arguments.records));
        print_json(&all.collect::<Vec<_>>())?;
    } else {
        let all = records
            .iter()
            .map(|(id, found)| text(id, found, now, &arguments.records));
        print(&all.collect::<String>())?;
    }
    if let Some(scan) = &scan
        && !arguments.json
    {
        print(&skipped_section(scan))?;
    }
    if failures.is_empty() {
        Ok(exit)
    } else {
        Err(Failure::new(failures.join("; ")))
    }
}

fn unfinished_ids(scan: &Scan) -> Vec<RecordId> {
    let unfinished = scan
        .records()
        .filter(|(id, record)| scan.is_unfinished(id, record));
    let ids = Vec::from_iter(unfinished.map(|(id, _)| id.clone()));
    tell(&format!(
        "{} of {} records are unfinished",
        ids.len(),
        scan.records().len()
    ));
    ids
}

/// Lists the ids of the skipped stream records, if there are any. They are not unfinished, but each
/// may be the only copy of its data, and expires.
fn skipped_section(scan: &Scan) -> String {
    let ids = Vec::from_iter(
        scan.records()
            .map(|(id, _)| id)
            .filter(|id| id.is_skipped()),
    );
    let mut text = Lines::default();
    if !ids.is_empty() {
        let _ = writeln!(
            text,
            "{} stream records were skipped, and are saved until they expire. More: docs/operating.md#a-stream-record-was-skipped",
            ids.len()
        );
    }
    for id in ids {
        let _ = writeln!(text, "  {id}");
    }
    text.0
}

/// Adds the work that a redrive has noted for this id and for the `run` call with the same key,
/// unless their records still show that work.
async fn add_notes(
    lookup: &Lookup<'_>,
    id: &RecordId,
    all: &mut Vec<(RecordId, Found)>,
) -> Result<(), Failure> {
    for id in [id.clone()].into_iter().chain(id.run()) {
        let record = all.iter().find_map(|(other, found)| match found {
            Found::Record(record) if *other == id => Some(&**record),
            _ => None,
        });
        let note = lookup.end_note(&id).await?;
        if let Some(note) = note.filter(|note| note.knows_more_than(record)) {
            all.retain(|(other, found)| *other != id || matches!(found, Found::Record(_)));
            all.push((id, Found::Gone(note)));
        }
    }
    Ok(())
}

/// Says what it means that there is no record.
fn absence(records: &Records) -> &'static str {
    match records.consumer {
        Some(_) => "if the function has this table and consumer, a message with this key would run",
        None => {
            "if this is a whole record id of the function's table, its message would run; a key needs --consumer"
        }
    }
}

fn json(id: &RecordId, found: &Found, now: Moment, records: &Records) -> Value {
    let without =
        |state, reason: &str| json!({"record_id": id.as_str(), "state": state, "reason": reason});
    let record = match found {
        Found::Record(record) => record,
        Found::Gone(note) => return without("gone", &note.text()),
        Found::Nothing(Some(why)) => return without("unknown", why),
        Found::Nothing(None) => return without("absent", absence(records)),
    };
    let details = Step::all(record).map(|step| {
        json!({
            "name": step.name,
            "name_in_errors": hashed_step_name(&step.name),
            "began": step.began,
            "allowed_again": step.allowed_again,
            "downstream_key": step.downstream_key(id),
            "result": step.saved.filter(|saved| !is_unreadable(saved)),
        })
    });
    let result = if record.is_parked() {
        None
    } else {
        record.data.as_ref()
    };
    json!({
        "record_id": id.as_str(),
        "state": State::from_record(record, now).as_str(),
        "may_be_parked": may_be_parked(id, record, records, now),
        "age_seconds": age(id, record, records, now).map(|age| age.time.as_secs()),
        "expiration": record.expiration,
        "lease_until_ms": record.lease.map(|lease| lease.as_millis()),
        "result": result,
        "steps": step_results(record).map(|(name, _)| name).collect::<Vec<_>>(),
        "unsettled_steps": record.unsettled_steps(),
        "runs": Vec::from_iter(noted_runs(record).iter().map(RecordId::to_string)),
        "step_details": details.collect::<Vec<_>>(),
    })
}

fn text(id: &RecordId, found: &Found, now: Moment, records: &Records) -> String {
    let mut text = Lines::default();
    let record = match found {
        Found::Record(record) => record,
        Found::Gone(note) => {
            let _ = writeln!(text, "{id}: {}", note.text());
            return text.0;
        }
        Found::Nothing(hint) => {
            let table = &records.table;
            let meaning = hint.unwrap_or(absence(records));
            let line = format!("{id}: no record in {table}; {meaning}");
            let _ = writeln!(text, "{}", Topic::NoRecord.after(&line));
            return text.0;
        }
    };
    let _ = writeln!(text, "{id}: {}", State::from_record(record, now));
    let mut row = |name: &str, value: &str| {
        let _ = writeln!(text, "  {name:<10} {value}");
    };
    if let Some(expiration) = record.expiration {
        let written = age(id, record, records, now).map(
            |Age {
                 time, retention, ..
             }| {
                format!(
                    "{} ago, if its retention is {}",
                    short(time),
                    short(retention)
                )
            },
        );
        row(
            "written",
            written
                .as_deref()
                .unwrap_or("unknown: pass the function's --retention"),
        );
        row("ends in", &until(expiration));
        if expiration < now.seconds {
            let subject = if id.is_run() {
                "a `run` call"
            } else {
                "a message"
            };
            row(
                "note",
                &format!("the record no longer counts: {subject} with this key would run again"),
            );
        }
    }
    if let Some(lease) = record.lease {
        row("lease", &until(lease.as_millis() / 1000));
    }
    for step in Step::all(record) {
        row("step", &step.to_string());
        for (caption, value) in step.details(id, now) {
            row("", &format!("{caption:<15} {value}"));
        }
    }
    for run in noted_runs(record) {
        row("run", run.as_str());
    }
    if record.status != Status::Completed {
        row("note", UNLISTED);
    }
    if record.is_parked() {
        row(
            "note",
            "it was put into the parking table instead of being done; its redrive has another record",
        );
    } else if may_be_parked(id, record, records, now) {
        row(
            "note",
            "it is kept as long as a parked record, so it may not be done: look for its id in the parking table",
        );
    } else if let Some(data) = &record.data {
        row("result", data);
    }
    text.0
}
