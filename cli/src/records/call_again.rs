//! `resolve --call-again`: opens the window of each step without a result anew, so that the next
//! attempt may repeat the step's call.

use std::collections::BTreeSet;
use std::time::SystemTime;

use aws_sdk_dynamodb::Client;
use lambda_idempotency::internal::{Moment, Record};

use super::edit::{CHANGED, after_changes, replace_steps, with_new_windows};
use super::reprocessing::Reprocessing;
use super::step::Step;
use super::waiting::{check_run, no_record, obstacle};
use super::{PROCEDURE, State, read, read_all_runs, record_ids};
use crate::args::Resolve;
use crate::clients::{Clients, store};
use crate::failure::Failure;
use crate::output::{Exit, confirm, print_line, tell};
use crate::record_id::RecordId;

/// A record with steps that may call again.
struct Change {
    id: RecordId,
    record: Record,
    /// The reprocessing of the record, if it is parked.
    reprocessing: Option<Reprocessing>,
    /// The steps that neither the record nor its reprocessing has a result for.
    names: BTreeSet<String>,
}

/// Shows the steps of each record, asks for confirmation, and allows their calls.
pub(crate) async fn call_again(arguments: Resolve) -> Result<Exit, Failure> {
    let records = arguments.records();
    let table = &records.table;
    let client = Clients::connect_for([table]).await?.dynamodb;
    let store = store(client.clone(), table);
    let ids = record_ids(&client, &records, &arguments.keys).await?;
    let mut changes = Vec::new();
    let mut exit = Exit::Clean;
    let mut seen = BTreeSet::new();
    let wanted = ids.iter().zip(&arguments.keys);
    for (id, key) in wanted.filter(|(id, _)| seen.insert(*id)) {
        let record = read(&store, id).await?;
        let runs = read_all_runs(&store, id, record.as_ref()).await?;
        let now = Moment::at(SystemTime::now());
        let change = record
            .ok_or_else(|| no_record(key, &records))
            .and_then(|record| Change::new(id, record, &runs, now));
        match &change {
            Ok(change) => {
                change.show(now)?;
                exit = exit.or_worse(check_run(&client, table, id, &runs, now).await);
            }
            Err(why) => {
                print_line(&format!("{id}: not changed, because {why}"))?;
                exit = Exit::Wrong;
            }
        }
        let change = change.ok();
        for (run_id, run) in runs.iter().filter(|(run_id, _)| !ids.contains(run_id)) {
            let mut names = run.steps_without_result();
            names.retain(|name| !change.iter().any(|change| change.covers(run_id, name)));
            if State::from_record(run, now) == State::GivenUp && !names.is_empty() {
                print_line(&format!(
                    "{id}: its `run` call has the steps {names:?} without a result. To let them \
                     call again, pass its id without --consumer: {run_id}"
                ))?;
                exit = Exit::Wrong;
            }
        }
        changes.extend(change);
    }
    if changes.is_empty() {
        return Ok(exit);
    }
    tell(&format!(
        "a call that has already taken effect can now take effect twice, so continue only if the \
         provider has none of these. More: {PROCEDURE}"
    ));
    if arguments.dry_run {
        return Ok(exit);
    }
    if !arguments.yes {
        let question = format!("Let the steps of {} records call again?", changes.len());
        confirm(&question, "nothing was changed")?;
    }
    // A reprocessing that the user has named, too, is changed by the write of its parked record. A
    // second write from the same read would fail its condition.
    let with_parked = changes
        .iter()
        .filter_map(|change| change.reprocessing.as_ref());
    let with_parked = BTreeSet::from_iter(with_parked.map(Reprocessing::id));
    let mut changed = 0;
    for change in changes
        .iter()
        .filter(|change| !with_parked.contains(&change.id))
    {
        let own = (change.reprocessing.as_ref())
            .and_then(|run| changes.iter().find(|other| other.id == *run.id()));
        let stored = change.store(&client, table, own).await;
        let is_stored = stored.map_err(after_changes(changed))?;
        let both = Vec::from_iter([change].into_iter().chain(own));
        let end = if is_stored {
            changed += both.len();
            "may call again. Its new window begins now"
        } else {
            exit = Exit::Wrong;
            CHANGED
        };
        for Change { id, .. } in both {
            print_line(&format!("{id}: {end}")).map_err(after_changes(changed))?;
        }
    }
    Ok(exit)
}

impl Change {
    /// The error says why the record stays as it is.
    fn new(
        id: &RecordId,
        record: Record,
        runs: &[(RecordId, Record)],
        now: Moment,
    ) -> Result<Self, String> {
        if let Some(why) = obstacle(State::from_record(&record, now)) {
            return Err(why);
        }
        let reprocessing = Reprocessing::find(id, &record, runs, now)?;
        let mut names = record.steps_without_result();
        names.retain(|name| reprocessing.iter().all(|run| run.saved(name).is_none()));
        if names.is_empty() {
            return Err("it has no step without a result".to_owned());
        }
        Ok(Self {
            id: id.clone(),
            record,
            reprocessing,
            names,
        })
    }

    /// Returns whether the change also holds for this step of a `run`. A reprocessing takes the
    /// window of a step from its parked record.
    fn covers(&self, run_id: &RecordId, name: &str) -> bool {
        self.reprocessing.iter().any(|run| run.id() == run_id) && self.names.contains(name)
    }

    fn show(&self, now: Moment) -> Result<(), Failure> {
        for step in Step::all(&self.record).filter(|step| self.names.contains(&step.name)) {
            print_line(&format!("{}: the step {}", self.id, step.name))?;
            for (caption, value) in step.details(&self.id, now) {
                print_line(&format!("  {caption:<15} {value}"))?;
            }
        }
        Ok(())
    }

    /// Writes the change, with `own`, which is that of the record's reprocessing. Returns `false` if
    /// a record has changed since it was read.
    async fn store(
        &self,
        client: &Client,
        table: &str,
        own: Option<&Self>,
    ) -> Result<bool, Failure> {
        let id = &self.id;
        let record = &self.record;
        let steps = with_new_windows(&self.record);
        match &self.reprocessing {
            Some(run) => {
                let own_steps = own.map(|own| with_new_windows(&own.record));
                run.store(client, table, (id, record), &steps, own_steps)
                    .await
            }
            None => replace_steps(client, table, id, record, &steps).await,
        }
    }
}
