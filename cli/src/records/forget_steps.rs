//! `forget --step`: removes steps from an unfinished record, so that its message can continue
//! without them.

use std::time::SystemTime;

use lambda_idempotency::internal::{Moment, Record};

use super::edit::{CHANGED, after_changes, replace_steps};
use super::{State, read, record_ids, steps};
use crate::args::Forget;
use crate::clients::{Clients, store};
use crate::failure::Failure;
use crate::output::{Exit, confirm, print_line, tell};

const UNDO_LAST: &str = "note these keys, because their records will no longer show the call. If a later attempt \
    runs the step, it calls again with the same downstream key, so undo a call only when its message is completed \
    without it. To correct a result, use `resolve --replace` instead, and to repeat a call that has no result, \
    `resolve --call-again`. \
    More: docs/charges.md#a-message-is-stuck-on-a-step";

/// Removes the named steps from each record, after a question.
pub(crate) async fn forget_steps(arguments: Forget) -> Result<Exit, Failure> {
    let table = &arguments.records.table;
    let client = Clients::connect_for([table]).await?.dynamodb;
    let store = store(client.clone(), table);
    let names = arguments.step.join(", ");
    let mut changes = Vec::new();
    let mut exit = Exit::Clean;
    for id in record_ids(&client, &arguments.records, &arguments.keys).await? {
        let record = read(&store, &id)
            .await?
            .ok_or_else(|| "no record".to_owned());
        match record.and_then(|record| Ok((without(&record, &arguments.step)?, record))) {
            Ok((changed, record)) => {
                print_line(&format!(
                    "{id}: has the steps {}; loses {names}",
                    steps(&record).join(", ")
                ))?;
                changes.push((id, record, changed));
            }
            Err(why) => {
                print_line(&format!("{id}: {why}"))?;
                exit = Exit::Wrong;
            }
        }
    }
    if changes.is_empty() {
        return Ok(exit);
    }
    tell(UNDO_LAST);
    if arguments.dry_run {
        return Ok(exit);
    }
    if !arguments.yes {
        confirm(
            &format!("Change {} records?", changes.len()),
            "nothing was changed",
        )?;
    }
    let mut count = 0;
    for (id, record, changed) in changes {
        let stored = replace_steps(&client, table, &id, &record, &changed.steps).await;
        let line = if stored.map_err(after_changes(count))? {
            count += 1;
            format!("{id}: removed {names}")
        } else {
            exit = Exit::Wrong;
            format!("{id}: {CHANGED}")
        };
        print_line(&line).map_err(after_changes(count))?;
    }
    Ok(exit)
}

/// Returns the record without these steps, or the reason why it stays as it is.
fn without(record: &Record, names: &[String]) -> Result<Record, String> {
    let now = Moment::at(SystemTime::now());
    if !record.is_abandoned(now) {
        let state = State::from_record(record, now);
        return Err(format!(
            "kept, because it is {state}; steps are removed only while a record waits for its next attempt"
        ));
    }
    let mut changed = record.clone();
    match names.iter().find(|name| !changed.forget_step(name)) {
        Some(unknown) => Err(format!(
            "kept, because it has no step {unknown}; `show` lists its steps"
        )),
        None => Ok(changed),
    }
}
