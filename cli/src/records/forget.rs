//! `forget`: deletes records, so that their messages can run again.
//!
//! It shows each record and asks for confirmation. Each deletion is conditional, and fails if a
//! delivery has changed the record since it was shown.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::Client;
use futures_util::future::try_join_all;
use lambda_idempotency::DynamoDbStore;
use lambda_idempotency::store::{Moment, Record, Status};

use super::age::SKEW_SECONDS;
use super::delete::delete;
use super::{
    CALL, EXPIRATION, EndNote, REDRIVE, State, TOKEN, UNLISTED, calls, doubt, has_work, id_of_run,
    is_foreign, may_be_parked, read, read_runs, record_ids, steps,
};
use crate::args::{Forget, Records};
use crate::clients::{Clients, store};
use crate::explain::Topic;
use crate::failure::Failure;
use crate::output::{Exit, confirm, print_line, tell};

const UNDO_FIRST: &str = "without its record, a message runs again when it comes back: first undo its writes, or they are applied a second time";
const PAST_A_NOTE: &str =
    "A dead letter with this key needs `redrive --repeat-expired --accept MESSAGE_ID`";
const ITEM_FIRST: &str = "  if the parking table has its item, run or delete that item first, or the work can take effect twice";

/// A record that was shown for deletion.
struct Shown<'a> {
    id: String,
    /// The key or record id as the user has typed it.
    key: &'a str,
    record: Record,
    /// The records of `Idempotency::run` calls that belong to this record, each with its id.
    runs: Vec<(String, Record)>,
}

/// Shows the records, asks for confirmation, and deletes them.
pub(crate) async fn forget(arguments: Forget) -> Result<Exit, Failure> {
    let client = Clients::connect_for([&arguments.records.table])
        .await?
        .dynamodb;
    let ids = record_ids(&client, &arguments.records, &arguments.keys).await?;
    let mut named = HashSet::new();
    let table = &arguments.records.table;
    let store = store(client.clone(), table);
    let now = Moment::at(SystemTime::now());
    let mut found = Vec::new();
    let (mut exit, mut has_unknown, mut splits_a_key) = (Exit::Clean, false, false);
    // Look at the records of messages first. Whether the record of a `run` call may be deleted
    // depends on what happens to the record of its message.
    let mut wanted = Vec::from_iter(ids.iter().cloned().zip(&arguments.keys));
    wanted.sort_by_key(|(id, _)| id.contains(CALL));
    let mut to_delete = HashSet::new();
    for (id, key) in wanted {
        if !named.insert(id.clone()) {
            continue;
        }
        let record = read(&store, &id).await?;
        let runs = read_runs(&store, &id, key, record.as_ref()).await?;
        let of_message = read_message(&store, &id).await?;
        let mut all = record
            .iter()
            .chain(&of_message)
            .chain(runs.iter().map(|(_, run)| run));
        let is_held = all.any(is_in_progress);
        let work = record
            .as_ref()
            .filter(|_| arguments.unfinished)
            .and_then(|record| {
                work(&id, record, of_message.as_ref(), &arguments.records)
                    .or_else(|| work_of_runs(&runs))
            });
        let message = message_id(&id);
        let stays = of_message
            .as_ref()
            .filter(|_| !to_delete.contains(&message));
        let parked = match record {
            Some(_) => parked_id(&client, &arguments.records, &id, key).await?,
            None => None,
        };
        let parked = parked.filter(|id| !to_delete.contains(id));
        let mut of_runs = "";
        for (call, record) in runs.iter().filter(|(call, _)| !ids.contains(call)) {
            // The list has the `run` call before the record of the reprocessing. Only the first
            // with work is mentioned, because the `run` call matters more.
            if has_work(record) && of_runs.is_empty() {
                of_runs = what_a_kept_run_does(record, *call != id_of_run(&id));
            }
            let line = format!(
                "{call}: {}; kept, because it belongs to a call of `run`",
                State::of(record, now)
            );
            print_line(&Topic::ForgetRun.after(&line))?;
        }
        match record {
            None => {
                has_unknown = true;
                let doubt = doubt(key, &arguments.records)
                    .map_or_else(String::new, |why| format!("; {why}"));
                let mut notes = Vec::new();
                let run = (!id.contains(CALL)).then(|| id_of_run(&id));
                let is_gone = |run: &String| *run != id && runs.iter().all(|(id, _)| id != run);
                for id in [id.clone()].into_iter().chain(run.filter(is_gone)) {
                    match EndNote::read(&client, table, &id).await {
                        Ok(None) => {}
                        Ok(Some(note)) => {
                            notes.push(format!("{id}: {}. {PAST_A_NOTE}", note.text()))
                        }
                        Err(why) => tell(&format!("not checked: whether {id} had a record: {why}")),
                    }
                }
                if notes.is_empty() {
                    notes.push(Topic::NoRecord.after(&format!("{id}: no record{doubt}")));
                }
                notes.iter().try_for_each(|line| print_line(line))?;
                exit = Exit::Wrong;
            }
            Some(record) if is_foreign(&client, table, &id, &record).await? => {
                return Err(Failure::new(format!(
                    "the item {id} is not a record of this crate, because it has no {TOKEN} and its id, {EXPIRATION} or other attributes do not fit. Nothing was deleted: check --table"
                )));
            }
            Some(_) if is_held && !arguments.force => {
                keep(
                    &id,
                    "a running attempt holds it or another record of its key",
                    Topic::ForgetRunning,
                )?;
                exit = Exit::Wrong;
            }
            Some(_) if work.is_some() => {
                keep(&id, &work.unwrap_or_default(), Topic::ForgetUnfinished)?;
                exit = Exit::Wrong;
            }
            Some(_) if stays.is_some_and(|one| has_work(one) || named.contains(&message)) => {
                let state = stays.map_or("", |one| State::of(one, now).as_str());
                let why = format!("the record of its message stays: {message} is {state}");
                keep(&id, &why, Topic::ForgetRun)?;
                exit = Exit::Wrong;
            }
            Some(_) if parked.as_ref().is_some_and(|id| named.contains(id)) => {
                keep(&id, "its parked record stays", Topic::ForgetRun)?;
                exit = Exit::Wrong;
            }
            Some(record) => {
                let line = format!(
                    "{id}: {}{}{of_runs}",
                    State::of(&record, now),
                    loss(&record)
                );
                print_line(&Topic::Forget.after(&line))?;
                if may_be_parked(&id, &record, &arguments.records) {
                    print_line(ITEM_FIRST)?;
                }
                if id == *key && id.contains("#sha256:") && !id.contains(CALL) {
                    print_line(
                        "  its redrive, if it has one, is found only by the key: pass that, with --consumer",
                    )?;
                }
                if id == *key && id.contains(CALL) && id.contains("#sha256:") {
                    print_line(
                        "  a hashed id names no message: check with `show` that none uses these results. If this is a redrive, its parked item can take effect again",
                    )?;
                }
                if let Some(parked) = &parked {
                    print_line(&format!(
                        "  {parked} stays, so its parked item can take effect again"
                    ))?;
                }
                splits_a_key |= !of_runs.is_empty() || parked.is_some();
                to_delete.insert(id.clone());
                found.push(Shown {
                    id,
                    key,
                    record,
                    runs,
                });
            }
        }
    }
    if found.is_empty() {
        return Ok(exit);
    }
    if has_unknown && splits_a_key {
        return Err(Failure::new(Topic::ForgetRun.after("nothing was deleted, because an id has no record and a part of the records of one key would stay")));
    }
    if found.iter().any(|one| is_completed(&one.record)) {
        tell(UNDO_FIRST);
    }
    if !arguments.yes && !arguments.dry_run {
        confirm(
            &format!("Delete {} records?", found.len()),
            "nothing was deleted",
        )?;
    }
    if arguments.dry_run {
        return Ok(exit);
    }
    Ok(exit.or_worse(delete_all(&client, &arguments, &found, &named).await?))
}

/// Deletes the records that were shown, unless a delivery has changed them since. A message's
/// record is deleted together with those of its `run` calls that were shown, too.
async fn delete_all(
    client: &Client,
    arguments: &Forget,
    found: &[Shown<'_>],
    named: &HashSet<String>,
) -> Result<Exit, Failure> {
    let table = &arguments.records.table;
    let store = store(client.clone(), table);
    let (mut deleted, mut exit) = (0, Exit::Clean);
    let and_before = |why: Failure, deleted| {
        Failure::new(format!("{why}; {deleted} records were deleted before"))
    };
    let by_id = HashMap::<_, _>::from_iter(found.iter().map(|one| (one.id.as_str(), &one.record)));
    // These records are deleted in one transaction with their message's record. Otherwise a
    // delivery could find only one of the two, and reuse its results.
    let with_others =
        HashSet::<_>::from_iter(found.iter().flat_map(|one| &one.runs).map(|(id, _)| id));
    for shown in found.iter().filter(|one| !with_others.contains(&one.id)) {
        let Shown {
            id, key, record, ..
        } = shown;
        let of_message = read_message(&store, id)
            .await
            .map_err(|error| and_before(error, deleted))?;
        let runs = read_runs(&store, id, key, Some(record)).await;
        let runs = runs.map_err(|error| and_before(error, deleted))?;
        let is_named = named.contains(&message_id(id));
        let is_held = |one: &Record| is_in_progress(one) && !arguments.force;
        if of_message.is_some_and(|one| is_named || is_held(&one) || has_work(&one)) {
            exit = Exit::Wrong;
            keep(
                id,
                "a delivery has written the record of its message meanwhile",
                Topic::ForgetRun,
            )?;
            continue;
        }
        let is_new_work = |run: &(String, Record)| has_work(&run.1) && !shown.runs.contains(run);
        if let Some((run, _)) = runs.iter().find(|run| is_held(&run.1) || is_new_work(run)) {
            exit = Exit::Wrong;
            let why = format!("its `run` or its redrive has begun or gone on meanwhile, as {run}");
            keep(id, &why, Topic::ForgetChanged)?;
            continue;
        }
        let mut records = vec![(id.as_str(), record)];
        let named_runs = shown
            .runs
            .iter()
            .filter_map(|(id, _)| by_id.get_key_value(&**id));
        records.extend(named_runs.map(|(id, record)| (*id, *record)));
        let is_deleted = delete(client, table, &records).await;
        // If a reply is lost, the SDK retries, and the retry fails its condition because the record
        // is already gone. So check whether any record is left.
        let is_gone = is_deleted.map_err(|error| and_before(error, deleted))? || {
            let left = try_join_all(records.iter().map(|(id, _)| read(&store, id))).await;
            left.map_err(|error| and_before(error, deleted))?
                .iter()
                .all(Option::is_none)
        };
        for &(id, record) in records.iter().filter(|_| is_gone) {
            match EndNote::delete(client, table, (id, record)).await {
                Ok(None) => {}
                Ok(Some(earlier)) => {
                    print_line(&format!("{id}: {}. {PAST_A_NOTE}", earlier.text()))?
                }
                Err(why) => tell(&format!("warning: {why}. {PAST_A_NOTE}")),
            }
        }
        let id = Vec::from_iter(records.iter().map(|(id, _)| *id)).join(" with ");
        if is_gone {
            deleted += records.len();
            tell(&format!(
                "{id} is deleted: leave it out if you repeat this command"
            ));
        } else {
            keep(
                &id,
                "it has changed meanwhile; it may have been deleted and written again",
                Topic::ForgetChanged,
            )?;
            exit = Exit::Wrong;
        }
    }
    print_line(&format!("{deleted} deleted"))?;
    Ok(exit)
}

/// Says in one line why a record is not deleted.
fn keep(id: &str, why: &str, topic: Topic) -> Result<(), Failure> {
    print_line(&topic.after(&format!("{id}: kept, because {why}")))
}

/// Returns why `--unfinished` may not delete this record, or `None` if it may. `of_message` is the
/// message's record if `record` belongs to a `run` call, which is part of that message's work.
fn work(
    id: &str,
    record: &Record,
    of_message: Option<&Record>,
    records: &Records,
) -> Option<String> {
    let steps = steps(record).join(", ");
    if may_be_parked(id, record, records) {
        Some("it is or may be parked".to_owned())
    } else if is_completed(record) {
        Some("its work is completed".to_owned())
    } else if of_message.is_some_and(is_completed) {
        Some("its message is completed or parked".to_owned())
    } else {
        (!steps.is_empty()).then(|| format!("it has steps: {steps}"))
    }
}

/// Describes the first of these `run` records that shows work, if any does.
fn work_of_runs(runs: &[(String, Record)]) -> Option<String> {
    let (id, _) = runs.iter().find(|(_, run)| has_work(run))?;
    Some(format!("its `run` {id} has done or begun work"))
}

/// Describes what happens to the calls to other services if this record is deleted.
fn loss(record: &Record) -> String {
    let mut text = String::new();
    if let steps @ [_, ..] = &steps(record)[..] {
        let count = calls(record).count();
        text += &format!(
            "; the results of {count} calls are lost (steps: {})",
            steps.join(", ")
        );
    }
    text += "; any calls are repeated with the same downstream keys, so read `explain forget` before you undo one";
    if !is_completed(record) {
        text += &format!("; {UNLISTED}");
    }
    text
}

fn what_a_kept_run_does(run: &Record, is_redrive: bool) -> &'static str {
    if is_redrive {
        return ". To use the key for new work, also forget the kept redrive";
    }
    if run
        .expiration
        .is_some_and(|end| end < Moment::at(SystemTime::now()).seconds)
    {
        ". The kept `run` has expired, so its work is repeated, too"
    } else {
        ". Until its record expires, the kept `run` answers with its old results"
    }
}

fn is_completed(record: &Record) -> bool {
    record.status == Status::Completed
}

fn is_in_progress(record: &Record) -> bool {
    // This machine's clock may be ahead of the function's.
    let skew = Duration::from_secs(SKEW_SECONDS);
    State::of(record, Moment::at(SystemTime::now() - skew)) == State::InProgress
}

/// Returns the record id of the message that has the same key as this `run` record. Any other id is
/// returned unchanged.
fn message_id(id: &str) -> String {
    id.replacen(CALL, "#", 1)
}

/// Reads the record of the message with the same key, if this is the id of a `run`.
async fn read_message(store: &DynamoDbStore, id: &str) -> Result<Option<Record>, Failure> {
    if id.contains(CALL) {
        read(store, &message_id(id)).await
    } else {
        Ok(None)
    }
}

/// If `id` is the record of reprocessing a parked stream record, returns the id of the parked
/// record, provided that it exists. This needs `key`, because a hashed id does not show the suffix
/// `#redrive`.
async fn parked_id(
    client: &Client,
    records: &Records,
    id: &str,
    key: &str,
) -> Result<Option<String>, Failure> {
    let Some(key) = key.strip_suffix(REDRIVE).filter(|_| id.contains(CALL)) else {
        return Ok(None);
    };
    let id = message_id(
        &record_ids(client, records, &[key.to_owned()])
            .await?
            .concat(),
    );
    let record = read(&store(client.clone(), &records.table), &id).await?;
    Ok(record.map(|_| id))
}
