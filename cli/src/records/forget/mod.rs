//! `forget`: deletes records, so that their messages can run again.
//!
//! It shows each record and asks for confirmation. Each deletion is conditional, and fails if a
//! delivery has changed the record since it was shown.

mod plan;
mod report;

use std::collections::BTreeSet;
use std::time::SystemTime;

use aws_sdk_dynamodb::Client;
use futures_util::future::try_join_all;
use lambda_idempotency::DynamoDbStore;
use lambda_idempotency::internal::{Moment, Record};

use self::plan::{Found, Plan};
use super::delete::delete;
use super::{EXPIRATION, EndNote, TOKEN, is_foreign, name_hint, read, read_runs, record_ids};
use crate::args::{Forget, Records};
use crate::clients::{Clients, store};
use crate::explain::Topic;
use crate::failure::Failure;
use crate::output::{Exit, confirm, print_line, tell};
use crate::record_id::RecordId;

const PAST_A_NOTE: &str =
    "A dead-lettered message with this key needs `redrive --repeat-expired --accept MESSAGE_ID`";

/// Shows the records, asks for confirmation, and deletes them.
pub(crate) async fn forget(arguments: Forget) -> Result<Exit, Failure> {
    let client = Clients::connect_for([&arguments.records.table])
        .await?
        .dynamodb;
    let (plan, exit) = show_plan(&client, &arguments).await?;
    report::writes_to_undo(&plan);
    if plan.deletions.is_empty() || arguments.dry_run {
        return Ok(exit);
    }
    if !arguments.yes {
        let question = format!("Delete {} records?", plan.deletions.len());
        confirm(&question, "nothing was deleted")?;
    }
    Ok(exit.or_worse(delete_all(&client, &plan).await?))
}

/// Reads each named record, and shows what the plan does with it.
async fn show_plan<'a>(
    client: &Client,
    arguments: &'a Forget,
) -> Result<(Plan<'a>, Exit), Failure> {
    let records = &arguments.records;
    let store = store(client.clone(), &records.table);
    let ids = record_ids(client, records, &arguments.keys).await?;
    let mut plan = Plan {
        arguments,
        now: Moment::at(SystemTime::now()),
        named: BTreeSet::new(),
        deletions: Vec::new(),
    };
    let mut wanted = Vec::from_iter(ids.into_iter().zip(&arguments.keys));
    wanted.retain(|(id, _)| plan.named.insert(id.clone()));
    wanted.sort_by_key(|(id, _)| id.is_run());

    let mut exit = Exit::Clean;
    let mut has_unknown = false;
    for (id, key) in wanted {
        let record = read(&store, &id).await?;
        let runs = read_runs(&store, &id, record.as_ref()).await?;
        let message = read_related(&store, id.message()).await?;
        report::unnamed_runs(&plan, &runs)?;
        let Some(record) = record else {
            show_absence(client, records, &id, key, &runs).await?;
            exit = Exit::Wrong;
            has_unknown = true;
            continue;
        };
        if is_foreign(client, &records.table, &id, &record).await? {
            return Err(Failure::new(format!(
                "the item {id} is not a record of this crate, because it has no {TOKEN} and its id, {EXPIRATION} or other attributes do not fit. Nothing was deleted: check --table"
            )));
        }
        let parked = read_related(&store, id.parked()).await?.map(|(id, _)| id);
        let found = Found {
            id,
            record,
            runs,
            message,
            parked,
        };
        if let Some((why, topic)) = plan.obstacle(&found) {
            report::kept(found.id.as_str(), &why, topic)?;
            exit = Exit::Wrong;
        } else {
            report::deletion(&plan, &found)?;
            plan.deletions.push(found);
        }
    }
    if has_unknown && plan.splits_a_key() {
        return Err(Failure::new(Topic::ForgetRun.after("nothing was deleted, because an id has no record and a part of the records of one key would stay")));
    }
    Ok((plan, exit))
}

/// Says that an id has no record, or what a redrive has noted about it and about its `run`. `key` is
/// the argument as the user has typed it.
async fn show_absence(
    client: &Client,
    records: &Records,
    id: &RecordId,
    key: &str,
    runs: &[(RecordId, Record)],
) -> Result<(), Failure> {
    let absent_run = id.run().filter(|run| runs.iter().all(|(id, _)| id != run));
    let mut lines = Vec::new();
    for id in [id].into_iter().chain(&absent_run) {
        match EndNote::read(client, &records.table, id).await {
            Ok(None) => {}
            Ok(Some(note)) => lines.push(format!("{id}: {}. {PAST_A_NOTE}", note.text())),
            Err(why) => tell(&format!("not checked: whether {id} had a record: {why}")),
        }
    }
    if lines.is_empty() {
        let hint = name_hint(key, records).map_or_default(|why| format!("; {why}"));
        lines.push(Topic::NoRecord.after(&format!("{id}: no record{hint}")));
    }
    lines.iter().try_for_each(|line| print_line(line))
}

/// Deletes the records that were shown, unless a delivery has changed them since. A message's
/// record is deleted together with those of its `run` calls that were shown, too.
async fn delete_all(client: &Client, plan: &Plan<'_>) -> Result<Exit, Failure> {
    let table = &plan.arguments.records.table;
    let store = store(client.clone(), table);
    let mut deleted = 0;
    let mut exit = Exit::Clean;
    let and_before = |why: Failure, deleted| {
        Failure::new(format!("{why}; {deleted} records were deleted before"))
    };
    // These records are deleted in one transaction with their message's record. Otherwise a
    // delivery could find only one of the two, and reuse its results.
    let all = plan.deletions.iter();
    let with_others =
        BTreeSet::from_iter(all.clone().flat_map(|found| &found.runs).map(|(id, _)| id));
    for found in all.filter(|found| !with_others.contains(&found.id)) {
        let Found { id, record, .. } = found;
        let message = read_related(&store, id.message()).await;
        let message = message.map_err(|error| and_before(error, deleted))?;
        let runs = read_runs(&store, id, Some(record)).await;
        let runs = runs.map_err(|error| and_before(error, deleted))?;
        let now = Moment::at(SystemTime::now());
        if let Some((why, topic)) = plan.late_obstacle(found, message.as_ref(), &runs, now) {
            report::kept(id.as_str(), &why, topic)?;
            exit = Exit::Wrong;
            continue;
        }
        let mut records = vec![(id, record)];
        let named_runs = found.runs.iter().filter_map(|(id, _)| plan.deletion(id));
        records.extend(named_runs.map(|run| (&run.id, &run.record)));
        let is_deleted = delete(client, table, &records).await;
        // If a reply is lost, the SDK retries, and the retry fails its condition because the record
        // is already gone. So check whether any record is left.
        let is_gone = is_deleted.map_err(|error| and_before(error, deleted))? || {
            let left = try_join_all(records.iter().map(|(id, _)| read(&store, id))).await;
            left.map_err(|error| and_before(error, deleted))?
                .iter()
                .all(Option::is_none)
        };
        if is_gone {
            for &(id, record) in &records {
                match EndNote::delete(client, table, (id, record)).await {
                    Ok(None) => {}
                    Ok(Some(earlier)) => {
                        print_line(&format!("{id}: {}. {PAST_A_NOTE}", earlier.text()))?
                    }
                    Err(why) => tell(&format!("warning: {why}. {PAST_A_NOTE}")),
                }
            }
        }
        let id = Vec::from_iter(records.iter().map(|(id, _)| id.as_str())).join(" with ");
        if is_gone {
            deleted += records.len();
            tell(&format!(
                "{id} is deleted: leave it out if you repeat this command"
            ));
        } else {
            report::kept(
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

/// Reads another record of a key, if there is such an id.
async fn read_related(
    store: &DynamoDbStore,
    id: Option<RecordId>,
) -> Result<Option<(RecordId, Record)>, Failure> {
    let Some(id) = id else {
        return Ok(None);
    };
    Ok(read(store, &id).await?.map(|record| (id, record)))
}
