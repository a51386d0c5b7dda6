//! `show`, `list`, `forget`, `resolve` and `table create`: records, and the tables that hold them.
//!
//! Each subcommand has its own module. This one has what they share: deriving record ids from keys,
//! reading records, and telling records from other items in the table.

mod age;
mod call_again;
mod create;
mod delete;
mod edit;
mod end_note;
mod forget;
mod forget_steps;
mod list;
mod lookup;
mod reprocessing;
mod resolve;
mod scan;
mod show;
mod state;
mod step;
mod waiting;

pub(crate) use self::age::age;
pub(crate) use self::call_again::call_again;
pub(crate) use self::create::{create, time_to_live};
pub(crate) use self::edit::{CHANGED, after_changes, with_new_windows, with_result};
pub(crate) use self::end_note::EndNote;
pub(crate) use self::forget::forget;
pub(crate) use self::forget_steps::forget_steps;
pub(crate) use self::list::list;
pub(crate) use self::reprocessing::store_steps;
pub(crate) use self::resolve::{check_json, resolve};
pub(crate) use self::scan::Scan;
pub(crate) use self::show::show;
pub(crate) use self::state::State;
pub(crate) use self::step::{Step, ago};
pub(crate) use self::waiting::has_expired_run;

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::DynamoDbStore;
use lambda_idempotency::internal::record_id::{check_consumer, whole_key};
use lambda_idempotency::internal::{Moment, Record, RecordView, Status, Store as _, StoreError};

use self::lookup::ReadRecord;
use crate::args::Records;
use crate::clients::{retry_read, store};
use crate::failure::{Failure, cannot, read_failed};
use crate::record_id::RecordId;

/// The attributes of a record that `list` and `forget` use. Tables with other names can't be read.
pub(crate) const ID: &str = "id";
const STATUS: &str = "status";
pub(crate) const EXPIRATION: &str = "expiration";
const LEASE: &str = "in_progress_expiration";
pub(crate) const TOKEN: &str = "claim_token";
pub(crate) const ORIGIN: &str = "claim_origin";
const DATA: &str = "data";
const STEPS: &str = "steps";

/// The start of the id of a note that `redrive` leaves. The id of a record starts with its
/// consumer, which has no `#`.
pub(crate) const NOTE: &str = "#moved";

/// The prefix of an entry in a record's steps that is not a step, but a label: a fact about the
/// steps, such as their HTTP client.
const LABEL: &str = "%label#";
/// The caveat for the steps of a record that is not completed.
const UNLISTED: &str = "a call outside of a step is not listed, and may have taken effect";
/// The part of the runbook that says what to do about the steps of an unfinished record.
pub(crate) const PROCEDURE: &str = "docs/charges.md#finish-a-stuck-order";
/// The part of the runbook for a message whose record is completed or has expired.
const TOO_LATE: &str = "docs/charges.md#if-it-is-too-late";

/// Returns the record ids of keys. With a consumer, the library derives them as in the function.
async fn record_ids(
    client: &aws_sdk_dynamodb::Client,
    records: &Records,
    keys: &[String],
) -> Result<Vec<RecordId>, Failure> {
    let Some(consumer) = &records.consumer else {
        return Ok(keys.iter().map(|id| RecordId::parse(id)).collect());
    };
    check_consumer(consumer).map_err(|error| Failure::new(error.to_string()))?;
    let store = store(client.clone(), &records.table);
    let mut ids = Vec::new();
    for key in keys {
        whole_key(Some(key.clone()), "the key").map_err(|_| format!("{key:?} can't be a key"))?;
        let id = RecordId::for_message(consumer, key);
        // The `redrive_key` of a parked item names a `run`, unless a message has that key, too.
        ids.push(match id.run().filter(RecordId::may_reprocess) {
            Some(run) if matches!(read_any(&store, &id).await?, RecordView::Nothing) => run,
            _ => id,
        });
    }
    Ok(ids)
}

/// Reads the `Idempotency::run` records that belong to a message's record: the `run` with the same
/// key, and the reprocessing of a parked stream record with that key.
async fn read_runs(
    store: &impl ReadRecord,
    id: &RecordId,
    record: Option<&Record>,
) -> Result<Vec<(RecordId, Record)>, Failure> {
    let may_be_redriven = record.is_none_or(|record| record.status == Status::Completed);
    let redrive = if may_be_redriven {
        id.reprocessing()
    } else {
        None
    };
    let mut found = Vec::new();
    for id in id.run().into_iter().chain(redrive) {
        found.extend(store.read_record(&id).await?.map(|record| (id, record)));
    }
    Ok(found)
}

/// Reads what [`read_runs`] reads, and the records of the `run`s that have begun a step inside the
/// handler or inside its reprocessing, whatever their keys.
async fn read_all_runs(
    store: &impl ReadRecord,
    id: &RecordId,
    record: Option<&Record>,
) -> Result<Vec<(RecordId, Record)>, Failure> {
    let mut runs = read_runs(store, id, record).await?;
    let around = record.into_iter().chain(runs.iter().map(|(_, run)| run));
    for noted in BTreeSet::from_iter(around.flat_map(noted_runs)) {
        if noted != *id && runs.iter().all(|(other, _)| *other != noted) {
            runs.extend(store.read_record(&noted).await?.map(|run| (noted, run)));
        }
    }
    Ok(runs)
}

/// Returns the ids of the `run`s that have begun a step inside the handler of this record.
pub(crate) fn noted_runs(record: &Record) -> Vec<RecordId> {
    let ids = record.noted_runs();
    let mut ids = Vec::from_iter(ids.iter().map(|id| RecordId::parse(id)));
    ids.sort();
    ids
}

/// Returns whether a record is parked, or is kept as long as a parked one.
fn may_be_parked(id: &RecordId, record: &Record, records: &Records, now: Moment) -> bool {
    let is_unmarked = record.status == Status::Completed && record.data.is_none() && !id.is_run();
    record.is_parked()
        || (is_unmarked
            && age(id, record, records, now).is_some_and(|age| age.has_parking_retention))
}

/// Returns a hint if the argument looks like the wrong kind of name, such as a key where a record
/// id is expected. A missing record then says nothing about the message that the user means.
fn name_hint(key: &str, records: &Records) -> Option<&'static str> {
    let typed = RecordId::parse(key);
    let consumer = records.consumer.as_deref();
    let is_whole_id = typed
        .consumer()
        .is_some_and(|first| consumer.is_none_or(|name| name == first));
    // The user may also have copied only the part of an id that follows its consumer.
    let id = if is_whole_id {
        typed
    } else {
        RecordId::parse(&format!("#{key}"))
    };
    Some(match consumer {
        _ if id.hides_key() => {
            "logs show the hash of a key, but the table has the key itself: pass that, with --consumer"
        }
        None if !is_whole_id => "this looks like a key, not a record id: pass --consumer",
        Some(_) if is_whole_id || !id.is_message() => {
            "this looks like a record id, not a key: pass the whole id, without --consumer"
        }
        _ => return None,
    })
}

/// Reads what the table has under an id, and repeats the request unless that can't help.
async fn read_with_retries(store: &DynamoDbStore, id: &RecordId) -> Result<RecordView, StoreError> {
    retry_read(async || store.read(id.as_str()).await).await
}

/// Reads a record.
async fn read(store: &DynamoDbStore, id: &RecordId) -> Result<Option<Record>, Failure> {
    match read_with_retries(store, id).await {
        Ok(view) => into_record(id, view),
        Err(error) => Err(Failure::new(format!(
            "can't read the record {id}: {}",
            read_failed(error)
        ))),
    }
}

/// Fails if the table has an item under this id that can't be read as a record.
fn into_record(id: &RecordId, view: RecordView) -> Result<Option<Record>, Failure> {
    match view {
        RecordView::Nothing => Ok(None),
        RecordView::Record(record) => Ok(Some(record)),
        RecordView::Unreadable(problem) => Err(Failure::new(format!(
            "the item {id} is not a record of this crate: {problem}"
        ))),
        _ => Err(Failure::new(format!(
            "the record {id} is of a newer version"
        ))),
    }
}

/// Reads an item, and does not fail if it is not a record of this crate.
pub(crate) async fn read_any(store: &DynamoDbStore, id: &RecordId) -> Result<RecordView, Failure> {
    let found = read_with_retries(store, id).await;
    found.map_err(|error| Failure::new(format!("can't read a record: {}", read_failed(error))))
}

/// Returns whether an item can be a record. An item of the user's own can have an id, a status and
/// an expiration, too.
fn is_record(id: &RecordId, status: &str, has_token: bool) -> bool {
    matches!(status, "INPROGRESS" | "COMPLETED") && (has_token || id.consumer().is_some())
}

/// Returns whether an item has no attribute of a claim, but has attributes that no record has. The
/// id can't tell, because an id such as `ORDER#1` looks like a record id.
fn is_user_item(item: &HashMap<String, AttributeValue>) -> bool {
    let own = [ID, STATUS, EXPIRATION, DATA, STEPS, "validation"];
    // Global tables of 2017 add `aws:rep:` attributes.
    ![TOKEN, ORIGIN, LEASE]
        .iter()
        .any(|name| item.contains_key(*name))
        && item
            .keys()
            .any(|name| !own.contains(&name.as_str()) && !name.starts_with("aws:"))
}

/// Returns whether an item that was read as a record seems to be something else.
async fn is_foreign(
    client: &aws_sdk_dynamodb::Client,
    table: &str,
    id: &RecordId,
    record: &Record,
) -> Result<bool, Failure> {
    if let Some(is_foreign) = looks_foreign(id, record) {
        return Ok(is_foreign);
    }
    // The store leaves out the attributes that it does not know.
    let request = client.get_item().table_name(table).consistent_read(true);
    let found = request.key(ID, AttributeValue::S(id.to_string())).send();
    let found = found.await.map_err(cannot(format!("read the item {id}")))?;
    Ok(found.item().is_some_and(is_user_item))
}

/// Does the same as [`is_foreign`], or returns `None` if only the item's other attributes can tell.
fn looks_foreign(id: &RecordId, record: &Record) -> Option<bool> {
    if record.token.is_some() {
        return Some(false);
    }
    if record.expiration.is_none() || !is_record(id, record.status.as_str(), false) {
        return Some(true);
    }
    record.lease.is_some().then_some(false)
}

/// Returns whether the result of a step could not be stored or read.
pub(crate) fn is_unreadable(result: &str) -> bool {
    result.starts_with('!')
}

/// Returns the names and results of the steps that a record holds.
pub(crate) fn step_results(record: &Record) -> impl Iterator<Item = (&String, &String)> {
    record
        .steps
        .iter()
        .filter(|(name, _)| !name.starts_with(LABEL))
}

/// Returns whether a record is completed, or has a step that has or may have taken effect.
pub(crate) fn has_work(record: &Record) -> bool {
    record.status == Status::Completed || !steps(record).is_empty()
}

/// Names the steps of a record that have or may have taken effect, each with a remark if it has no
/// result to reuse. The steps of a noted `run` are named by its id.
pub(crate) fn steps(record: &Record) -> Vec<String> {
    let own = Step::all(record).filter(|step| !step.has_failed_permanently);
    let runs = noted_runs(record).into_iter();
    own.map(|step| step.to_string())
        .chain(runs.map(|id| format!("those of {id}")))
        .collect()
}

/// Returns the time until a moment in seconds since the epoch, such as `27 d 3 h`.
fn until(seconds: u64) -> String {
    let end = UNIX_EPOCH.checked_add(Duration::from_secs(seconds));
    let left = end.and_then(|end| end.duration_since(SystemTime::now()).ok());
    left.map_or_else(|| "ended".to_owned(), short)
}

/// Writes a time in its two largest units.
fn short(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..60 => format!("{seconds} s"),
        seconds @ 60..3_600 => format!("{} min", seconds / 60),
        seconds @ 3_600..86_400 => format!("{} h {} min", seconds / 3_600, seconds % 3_600 / 60),
        seconds => format!("{} d {} h", seconds / 86_400, seconds % 86_400 / 3_600),
    }
}
