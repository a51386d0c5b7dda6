//! `resolve`: stores a provider's answer as the result of a step, so that the next attempt
//! continues without the call.

use std::time::SystemTime;

use lambda_idempotency::internal::MAX_RESULT_BYTES;
use lambda_idempotency::internal::{Moment, Record};
use serde::de::IgnoredAny;

use super::edit::{CHANGED, replace_steps, with_result};
use super::reprocessing::Reprocessing;
use super::step::Step;
use super::waiting::{check_run, no_record, obstacle};
use super::{State, read, read_all_runs, record_ids};
use crate::args::{Records, Resolve};
use crate::clients::{Clients, store};
use crate::failure::Failure;
use crate::output::{Exit, confirm, print_line};
use crate::record_id::RecordId;

/// Shows the change, asks for confirmation, and stores the result.
pub(crate) async fn resolve(arguments: Resolve) -> Result<Exit, Failure> {
    let ([key], Some(name), Some(result)) =
        (&arguments.keys[..], &arguments.step, &arguments.result)
    else {
        return Err(Failure::new(
            "a result belongs to one record, so pass one key. Only --call-again takes several"
                .to_owned(),
        ));
    };
    let result = result.trim();
    check_json(result)?;
    let records = arguments.records();
    let table = &records.table;
    let client = Clients::connect_for([table]).await?.dynamodb;
    let store = store(client.clone(), table);
    let id = record_ids(&client, &records, &arguments.keys)
        .await?
        .remove(0);
    let record = read(&store, &id).await?;
    let runs = read_all_runs(&store, &id, record.as_ref()).await?;
    let reject = |why: &str| {
        print_line(&format!("{id}: not changed, because {why}"))?;
        Ok(Exit::Wrong)
    };

    let step = record.as_ref().and_then(|record| Step::find(record, name));
    let (Some(record), Some(step)) = (&record, step) else {
        return reject(&why_unlisted(key, name, &records, record.as_ref(), &runs));
    };
    let now = Moment::at(SystemTime::now());
    if let Some(why) = obstacle(State::from_record(record, now)) {
        return reject(&why);
    }
    let reprocessing = match Reprocessing::find(&id, record, &runs, now) {
        Ok(reprocessing) => reprocessing,
        Err(why) => return reject(&why),
    };
    let saved_by_reprocessing = reprocessing.as_ref().and_then(|run| run.saved(name));
    let saved = saved_by_reprocessing.or(step.saved);
    if let Some(saved) = saved
        && !arguments.replace
    {
        return reject(&format!(
            "the step {name} already has the result {saved}. If that is wrong, pass --replace"
        ));
    }

    print_line(&format!("{id}: the step {name}"))?;
    if let Some(key) = step.downstream_key(&id) {
        print_line(&format!("  downstream key  {key}"))?;
    }
    print_line(&format!("  old result      {}", saved.unwrap_or("none")))?;
    print_line(&format!("  new result      {result}"))?;
    let exit = check_run(&client, table, &id, &runs, now).await;
    if arguments.dry_run {
        return Ok(exit);
    }
    if !arguments.yes {
        confirm("Store this result?", "nothing was changed")?;
    }

    let steps = with_result(record, name, result);
    let (is_stored, next) = match &reprocessing {
        Some(run) => {
            let own_steps = run.with_result(name, result);
            let stored = run.store(&client, table, (&id, record), &steps, own_steps);
            (stored.await?, "the reprocessing of its parked item")
        }
        None => {
            let stored = replace_steps(&client, table, &id, record, &steps);
            (stored.await?, "the next attempt of its message")
        }
    };
    if !is_stored {
        print_line(&format!("{id}: {CHANGED}"))?;
        return Ok(Exit::Wrong);
    }
    print_line(&format!("{id}: stored for {next}"))?;
    Ok(exit)
}

/// Fails unless a step could have saved this text.
pub(crate) fn check_json(result: &str) -> Result<(), Failure> {
    if result.len() > MAX_RESULT_BYTES {
        return Err(Failure::new(format!(
            "--result has {} bytes, but a step can save only {MAX_RESULT_BYTES}. Pass only the fields of the step's own type",
            result.len()
        )));
    }
    match serde_json::from_str(result) {
        Ok(IgnoredAny) => Ok(()),
        Err(error) => Err(Failure::new(format!(
            "--result is not valid JSON: {error}. Copy a result of this step from `show`, with all of its double quotes, and put single quotes around it"
        ))),
    }
}

/// Explains what to do about a step that the record does not list.
fn why_unlisted(
    key: &str,
    name: &str,
    records: &Records,
    record: Option<&Record>,
    runs: &[(RecordId, Record)],
) -> String {
    // Each `run` of a loop can have a step of this name, so all of them are named.
    let with_step = runs
        .iter()
        .filter(|(_, run)| Step::find(run, name).is_some());
    let ids = Vec::from_iter(with_step.map(|(id, _)| id.as_str()));
    if !ids.is_empty() {
        return format!(
            "the step {name} belongs to the record of a `run` call. Pass its id without \
             --consumer: {}",
            ids.join(" or ")
        );
    }
    let found = match record {
        Some(record) => {
            let names = Vec::from_iter(Step::all(record).map(|step| step.name));
            format!("its steps are {names:?}, and not {name:?}. Check the spelling")
        }
        None => no_record(key, records),
    };
    format!(
        "{found}. Only a listed step can be resolved, because the CLI could not tell any other name from a typo"
    )
}
