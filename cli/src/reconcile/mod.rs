//! `reconcile`: settles the steps in doubt from the provider's export of its charges.
//!
//! `export` reads the file, and `ledger` joins its rows with the records. `units` finds out how to read
//! their amounts. A missing row lets a step charge again, so `period` first proves from the completed
//! records that no row is missing. `decision` then judges each unfinished record, and the writes are
//! those of `resolve`.

mod amount;
mod decision;
mod export;
mod ledger;
mod period;
mod plan;
mod template;
mod units;

use std::time::SystemTime;

use aws_sdk_dynamodb::Client;
use lambda_idempotency::internal::Moment;

use self::decision::{Action, Decline, Evidence};
use self::export::Export;
use self::ledger::{Entry, Ledger};
use self::period::Period;
use self::plan::{Decision, Plan};
use self::template::Template;
use crate::args::Reconcile;
use crate::clients::Clients;
use crate::failure::Failure;
use crate::interrupt;
use crate::output::{Exit, Progress, print, print_json, tell, tell_unescaped};
use crate::queues::read_amounts;
use crate::records::{
    CHANGED, Scan, after_changes, has_expired_run, store_steps, with_new_windows, with_result,
};

/// Checks the export, shows the plan, asks for confirmation, and changes the records.
pub(crate) async fn reconcile(arguments: Reconcile) -> Result<Exit, Failure> {
    let mut export = Export::read(
        &arguments.file,
        arguments.delimiter,
        &arguments.column,
        &arguments.paid,
    )?;
    let template = Template::parse(arguments.result.trim(), &export.columns)?;
    // The file's own number is never printed, because to copy it would defeat this check.
    if export.charges().len() != arguments.count {
        return Ok(reject(&format!(
            "the export does not have {} different ids and rows without an id. Take --count from the provider's unfiltered list for the same time, and not from the file. If that number is right, the file is incomplete, has an unclosed quote, or has lines that are not charges",
            arguments.count
        )));
    }

    let table = &arguments.records.table;
    let clients = Clients::connect_for([table].into_iter().chain(&arguments.queue)).await?;
    let scan = Scan::read(&clients.dynamodb, table, arguments.consumer()).await?;
    let now = Moment::at(SystemTime::now());
    let ledger = ledger::join(&scan, &export, &arguments.step, &arguments.records, now);
    let currencies = units::currencies_in_hundredths(&export, &ledger.entries, &template);
    // The entries borrow the rows, so they are joined again after this change.
    export.read_in_hundredths(&currencies);
    let Ledger {
        entries,
        paid_rows_without_record,
    } = ledger::join(&scan, &export, &arguments.step, &arguments.records, now);
    let period = match Period::prove(&entries, &template) {
        Ok(period) => period,
        Err(why) => return Ok(reject(&why)),
    };

    let mut exit = Exit::Clean;
    let mut amounts = None;
    if let Some((queue, pointer)) = arguments.queue.as_ref().zip(arguments.amount.as_ref()) {
        let (read, completeness) = read_amounts(
            &clients,
            queue,
            &arguments.function(),
            pointer,
            arguments.yes,
        )
        .await?;
        amounts = Some(read);
        exit = completeness;
    }
    let completed = entries.iter().filter(|entry| entry.is_completed());
    let evidence = Evidence {
        scan: &scan,
        period: &period,
        template: &template,
        amounts: amounts.as_ref(),
        declines: completed
            .filter_map(|entry| Decline::find(entry, &template))
            .collect(),
    };
    let decisions = decide_all(&clients.dynamodb, table, &entries, &evidence, now).await?;
    let mut plan = Plan::new(
        period,
        export.rows_by_status(),
        paid_rows_without_record,
        decisions,
    );
    if plan.needs_operator() {
        exit = Exit::Wrong;
    }

    let changes = plan.changes().count();
    let applies = changes > 0 && !arguments.dry_run;
    if !arguments.json {
        print(&plan.text())?;
    }
    if applies && !arguments.yes {
        if arguments.json {
            tell_unescaped(&plan.text());
        }
        interrupt::confirm(format!("Change {changes} records?"), "nothing was changed").await?;
    }
    if applies {
        exit = exit.or_worse(apply(&clients.dynamodb, table, &arguments.step, &mut plan).await?);
    }
    if arguments.json {
        print_json(&plan.json())?;
    }
    Ok(exit)
}

fn reject(why: &str) -> Exit {
    tell(&format!(
        "nothing was changed: {why}. More: docs/charges.md#finish-many-orders-at-once"
    ));
    Exit::Wrong
}

async fn decide_all<'a>(
    client: &Client,
    table: &str,
    entries: &'a [Entry<'a>],
    evidence: &Evidence<'_>,
    now: Moment,
) -> Result<Vec<Decision<'a>>, Failure> {
    let mut decisions = Vec::new();
    for entry in entries {
        let Some(mut action) = evidence.decide(entry) else {
            continue;
        };
        // This check can need a request, so it comes last.
        if !matches!(action, Action::ByHand(_) | Action::PaidTwice(_))
            && let Some(run) = entry.id.run()
            && has_expired_run(client, table, &run, evidence.scan.get(&run), now).await?
        {
            let reason =
                format!("its `run` {run} has expired, so a redrive would repeat that work");
            action = Action::by_hand(entry, &reason);
        }
        decisions.push(Decision {
            entry,
            action,
            is_applied: false,
        });
    }
    Ok(decisions)
}

/// Makes each change, unless its record has changed since the scan.
async fn apply(
    client: &Client,
    table: &str,
    step: &str,
    plan: &mut Plan<'_>,
) -> Result<Exit, Failure> {
    let total = plan.changes().count();
    let progress = Progress::new("records changed", u64::try_from(total).ok());
    let mut changed = 0;
    for decision in plan.changes() {
        if interrupt::is_asked() {
            return Err(after_changes(changed)(Failure::new(
                "interrupted".to_owned(),
            )));
        }
        let Entry { id, record, .. } = *decision.entry;
        let steps = match &decision.action {
            Action::Store(result) => with_result(record, step, result),
            Action::CallAgain => with_new_windows(record),
            Action::Ready | Action::ByHand(_) | Action::PaidTwice(_) => continue,
        };
        let stored = store_steps(client, table, id, record, &steps).await;
        decision.is_applied = stored.map_err(after_changes(changed))?;
        if decision.is_applied {
            changed += 1;
        } else {
            progress.clear();
            tell(&format!("{id}: {CHANGED}"));
        }
        progress.show(changed);
    }
    drop(progress);
    tell(&format!(
        "changed {changed} of {total} records. Any new window begins now, so redrive soon"
    ));
    Ok(if changed == total {
        Exit::Clean
    } else {
        Exit::Wrong
    })
}
