//! `forget`: deletes records, each only if it is still as it was shown.

use std::collections::HashSet;
use std::io::{self, IsTerminal as _};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::DynamoDbStore;
use lambda_idempotency::store::{Moment, Record, Status};

use super::age::SKEW_SECONDS;
use super::{
    CALL, EXPIRATION, ID, LEASE, REDRIVE, SPELLING, STATUS, STEPS, TOKEN, UNLISTED, calls, doubt,
    has_work, is_foreign, may_be_parked, read, read_any, read_runs, record_ids, state, steps,
};
use crate::args::{Forget, Records};
use crate::clients::{Clients, store};
use crate::failure::{Failure, cannot};
use crate::output::{Exit, print_line, tell, tell_unescaped};

const SAME_KEYS: &str = "; any calls are repeated under the same downstream keys, so a provider may return its old result. \
    If another payload is to run, first reverse what was done for this one";
const UNDO_FIRST: &str = "without its record, a message that comes back runs again: undo its writes, or they are applied a second time, and what it sends gets new identities. \
    With `cache_completed`, wait 5 minutes before you send it, or a warm function deletes it as a duplicate";
const WAY_ON: &str = "Only if the payload is wrong, and no message with it is left: reverse all that was done for it, \
    then `forget` the record without --unfinished and --yes, and answer no if it has changed";
const WITH_ITS_MESSAGE: &str = "If that is completed, it may have used these results, and does not run again while its record lives. \
    If you have reversed them, undo its writes, too, and forget both ids in one command";
const ITEM_FIRST: &str = "  if the parking table has its item, run or delete that first: otherwise, both the item and a message can take effect";

/// Deletes records after a question.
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
    let mut exit = Exit::Clean;
    // The fate of a `run` depends on that of its message.
    let mut wanted = Vec::from_iter(ids.iter().cloned().zip(&arguments.keys));
    wanted.sort_by_key(|(id, _)| id.contains(CALL));
    let mut doomed = HashSet::new();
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
        let stays = of_message.as_ref().filter(|_| !doomed.contains(&message));
        let mut of_runs = "";
        for (call, record) in runs.into_iter().filter(|(call, _)| !ids.contains(call)) {
            if has_work(&record) && !call.ends_with(REDRIVE) {
                of_runs = what_a_kept_run_does(&record);
            }
            print_line(&format!(
                "{call}: {}; kept, because it belongs to a call of `run`. To delete it, pass this id without --consumer",
                state(&record, now)
            ))?;
        }
        match record {
            None => {
                let doubt = doubt(key, &arguments.records)
                    .map_or_else(String::new, |why| format!("; {why}"));
                print_line(&format!("{id}: no record{doubt}. {SPELLING}"))?;
                exit = Exit::Wrong;
            }
            Some(record) if is_foreign(&client, table, &id, &record).await? => {
                return Err(Failure(format!(
                    "the item {id} is not a record of this library: it has no {TOKEN}, and lacks {EXPIRATION} or a consumer in its id, or has other attributes; nothing was deleted, check --table"
                )));
            }
            Some(_) if is_held && !arguments.force => {
                print_line(&format!(
                    "{id}: kept, because a running attempt holds it or another record of its key. That attempt may complete the work, so reverse nothing yet: a minute after its lease, check with `show` whether you still want to delete it. --force deletes it now"
                ))?;
                exit = Exit::Wrong;
            }
            Some(_) if work.is_some() => {
                print_line(&format!("{id}: kept, because {}", work.unwrap_or_default()))?;
                exit = Exit::Wrong;
            }
            Some(_) if stays.is_some_and(|one| is_completed(one) || named.contains(&message)) => {
                let state = stays.map(|one| state(one, now)).unwrap_or_default();
                print_line(&format!(
                    "{id}: kept with the record of its message, {message}: {state}. {WITH_ITS_MESSAGE}"
                ))?;
                exit = Exit::Wrong;
            }
            Some(record) => {
                print_line(&format!(
                    "{id}: {}{}{of_runs}",
                    state(&record, now),
                    loss(&record)
                ))?;
                if may_be_parked(&id, &record, &arguments.records) {
                    print_line(ITEM_FIRST)?;
                }
                if id == *key && id.contains("#sha256:") && !id.contains(CALL) {
                    print_line(
                        "  its redrive, if it has one, is found only by the key: pass that, with --consumer",
                    )?;
                }
                doomed.insert(id.clone());
                found.push((id, key, record));
            }
        }
    }
    if found.is_empty() {
        return Ok(exit);
    }
    if found.iter().any(|(.., record)| is_completed(record)) {
        tell(UNDO_FIRST);
    }
    if !arguments.yes && !arguments.dry_run {
        confirm(found.len())?;
    }
    if arguments.dry_run {
        return Ok(exit);
    }
    Ok(exit.or_worse(delete_all(&client, &arguments, &found, &named).await?))
}

/// Deletes the records that were shown, each with its id and key, unless a delivery has come since.
async fn delete_all(
    client: &Client,
    arguments: &Forget,
    found: &[(String, &String, Record)],
    named: &HashSet<String>,
) -> Result<Exit, Failure> {
    let table = &arguments.records.table;
    let store = store(client.clone(), table);
    let (mut deleted, mut exit) = (0, Exit::Clean);
    let and_before =
        |Failure(why), deleted| Failure(format!("{why}; {deleted} records were deleted before"));
    for (id, key, record) in found {
        // A named record of a message is gone by now, unless a delivery has come.
        let of_message = read_message(&store, id)
            .await
            .map_err(|error| and_before(error, deleted))?;
        let runs = read_runs(&store, id, key, Some(record)).await;
        let runs = runs.map_err(|error| and_before(error, deleted))?;
        let is_named = named.contains(&message_id(id));
        let is_held = |one: &Record| is_in_progress(one) && !arguments.force;
        if of_message.is_some_and(|one| is_named || is_held(&one) || is_completed(&one)) {
            exit = Exit::Wrong;
            print_line(&format!(
                "{id}: kept with the record of its message, which a delivery has written meanwhile. {WITH_ITS_MESSAGE}"
            ))?;
            continue;
        }
        if runs.iter().any(|(_, run)| is_held(run))
            || (arguments.unfinished && work_of_runs(&runs).is_some())
        {
            exit = Exit::Wrong;
            print_line(&format!(
                "{id}: kept, because its `run` or its redrive has begun meanwhile: check with `show`"
            ))?;
            continue;
        }
        let is_deleted = delete(client, table, id, record).await;
        // A request whose reply was lost is sent again, and then finds no record.
        let is_gone = match is_deleted.map_err(|error| and_before(error, deleted))? {
            true => true,
            false => {
                let left = read(&store, id).await;
                left.map_err(|error| and_before(error, deleted))?.is_none()
            }
        };
        if is_gone {
            deleted += 1;
            tell(&format!(
                "{id} is deleted: leave it out if you repeat this command"
            ));
        } else {
            print_line(&format!(
                "{id}: kept, because it has changed meanwhile; if a reply was lost, it may have been deleted and run again: check with `show` before you repeat this"
            ))?;
            exit = Exit::Wrong;
        }
    }
    print_line(&format!("{deleted} deleted"))?;
    Ok(exit)
}

/// Says what keeps a record from counting as unfinished. A `run` is a part of the work of its message.
fn work(
    id: &str,
    record: &Record,
    of_message: Option<&Record>,
    records: &Records,
) -> Option<String> {
    let steps = steps(record).join(", ");
    if may_be_parked(id, record, records) {
        Some("it is or may be parked: see `show`".to_owned())
    } else if is_completed(record) || of_message.is_some_and(is_completed) {
        Some("its work is completed".to_owned())
    } else {
        (!steps.is_empty()).then(|| format!("it has steps: {steps}. {UNLISTED}. {WAY_ON}"))
    }
}

/// Says which `run` under the key of a message has done something.
fn work_of_runs(runs: &[(String, Record)]) -> Option<String> {
    let (id, _) = runs
        .iter()
        .find(|(_, run)| is_completed(run) || !steps(run).is_empty())?;
    Some(format!("its `run` {id} has done or begun work. {WAY_ON}"))
}

/// Says what the deletion of a record means for its calls.
fn loss(record: &Record) -> String {
    let mut text = String::new();
    if let steps @ [_, ..] = &steps(record)[..] {
        let count = calls(record).count();
        text += &format!(
            "; the results of {count} calls are lost (steps: {})",
            steps.join(", ")
        );
    }
    text += SAME_KEYS;
    if !is_completed(record) {
        text += &format!(". {UNLISTED}");
    }
    text
}

fn what_a_kept_run_does(run: &Record) -> &'static str {
    match run
        .expiration
        .is_some_and(|end| end < Moment::at(SystemTime::now()).seconds)
    {
        true => ". The kept `run` has expired, so its work is repeated, too",
        false => {
            ". Until its record ends, the kept `run` answers with its old results: if you have reversed those, forget it, too, in the same command"
        }
    }
}

fn is_completed(record: &Record) -> bool {
    record.status == Status::Completed
}

fn is_in_progress(record: &Record) -> bool {
    // This machine's clock may be ahead of the function's. A released record has no token.
    let skew = Duration::from_secs(record.token.as_ref().map_or(0, |_| SKEW_SECONDS));
    state(record, Moment::at(SystemTime::now() - skew)) == "in progress"
}

/// Returns the id of the message with the same key as this `run`. Any other id stays as it is.
fn message_id(id: &str) -> String {
    id.replacen(CALL, "#", 1)
}

/// Reads the record of the message with the same key, if this is the id of a `run`.
async fn read_message(store: &DynamoDbStore, id: &str) -> Result<Option<Record>, Failure> {
    match id.contains(CALL) {
        true => read_any(store, &message_id(id)).await,
        false => Ok(None),
    }
}

/// Asks on the terminal.
fn confirm(count: usize) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure(
            "nothing was deleted, because no one can be asked: pass --yes".to_owned(),
        ));
    }
    tell_unescaped(&format!("Delete {count} records? [y/N] "));
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.map_err(|error| Failure(format!("can't read the answer: {error}")))?;
    match answer.trim() {
        "y" | "Y" | "yes" => Ok(()),
        _ => Err(Failure("nothing was deleted".to_owned())),
    }
}

/// Deletes a record if no attempt has touched it since it was read. Returns whether it did.
async fn delete(client: &Client, table: &str, id: &str, record: &Record) -> Result<bool, Failure> {
    let text = |text: &str| AttributeValue::S(text.to_owned());
    let mut request = client
        .delete_item()
        .table_name(table)
        .key(ID, text(id))
        .expression_attribute_names("#s", STATUS)
        .expression_attribute_names("#t", TOKEN)
        .expression_attribute_names("#l", LEASE)
        .expression_attribute_names("#steps", STEPS)
        .expression_attribute_values(":steps", AttributeValue::N(record.steps.len().to_string()))
        .expression_attribute_values(":s", text(record.status.as_str()));
    // The result of a step is recorded without a change of token or lease.
    let mut condition =
        "#s = :s AND (attribute_not_exists(#steps) OR size(#steps) = :steps)".to_owned();
    match &record.token {
        Some(token) => {
            request = request.expression_attribute_values(":t", text(token.as_str()));
            condition += " AND #t = :t";
        }
        None => condition += " AND attribute_not_exists(#t)",
    }
    match record.lease {
        Some(lease) => {
            let millis = AttributeValue::N(lease.as_millis().to_string());
            request = request.expression_attribute_values(":l", millis);
            condition += " AND #l = :l";
        }
        None => condition += " AND attribute_not_exists(#l)",
    }
    // A released record has neither token nor lease, but each claim renews its end.
    if let Some(end) = record.expiration {
        request = request
            .expression_attribute_names("#e", EXPIRATION)
            .expression_attribute_values(":e", AttributeValue::N(end.to_string()));
        condition += " AND #e = :e";
    }
    match request.condition_expression(condition).send().await {
        Ok(_) => Ok(true),
        Err(error)
            if error
                .as_service_error()
                .is_some_and(|error| error.is_conditional_check_failed_exception()) =>
        {
            Ok(false)
        }
        Err(error) => {
            let why = cannot(format!("delete the record {id}"))(error);
            // Any other answer may be to a repeat of a request that was applied.
            Err(if why.is_denial() {
                why
            } else {
                Failure(format!(
                    "{why}; it may have been deleted: check with `show`"
                ))
            })
        }
    }
}
