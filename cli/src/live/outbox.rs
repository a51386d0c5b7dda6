//! Reads a function's outbox and its relay from an account. For schedules, the command knows only
//! whether the stack has any, and when the relay has last run.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::types::{AttributeValue, TableDescription};
use lambda_idempotency::internal::SweepNote;
use lambda_idempotency_rules::Settings;
use lambda_idempotency_rules::model::{Deployment, Outbox, Read, Unread, all, any};

use super::permissions::allows;
use super::readers::is_foreign;
use super::{Configuration, Scope, reserved_concurrency, table, table_name, unread, variable};
use crate::arn::{is_same_table, region};
use crate::clients::Clients;
use crate::failure::cannot;
use crate::records::time_to_live;

/// A sweep within this time shows that a schedule starts the relay.
const RECENT_SWEEP: Duration = Duration::from_mins(5);

/// Adds the outbox of a function to the deployment, if it has one.
pub(super) async fn read(
    clients: &Clients,
    function: &Configuration,
    functions: &[Read<Configuration>],
    scope: &Scope,
    settings: &Settings,
    deployment: &mut Deployment,
) {
    let Ok(Some(name)) = variable(function, settings.outbox_variable()) else {
        return;
    };
    let queues: Vec<String> = queues(function)
        .into_iter()
        .map(|(_, name)| name.to_owned())
        .collect();
    if deployment
        .outboxes
        .iter()
        .any(|outbox| outbox.name == name && outbox.queues == queues)
    {
        return;
    }
    let table = table::describe(clients, name, &mut deployment.absent).await;
    let is_ours = match settings.outbox_variable {
        Some(_) => Ok(true),
        None => has_signs(clients, function, &table, settings).await,
    };
    let sender = function.function_name().unwrap_or_default();
    match is_ours {
        Ok(true) => {}
        Ok(false) => return deployment.notes.push(settings.other_outbox(sender)),
        Err(why) => {
            return deployment
                .unread
                .push((format!("the outbox of {sender}"), why));
        }
    }
    let relays_it = async |candidate: &Read<Configuration>| {
        let candidate = candidate.as_ref().map_err(Clone::clone)?;
        if is_foreign(candidate)
            || variable(candidate, settings.outbox_variable())?
                .is_none_or(|own| !is_same_table(own, name))
        {
            return Ok(false);
        }
        is_relay(clients, candidate, function, &table, settings).await
    };
    let mut relays = Vec::new();
    for candidate in functions {
        relays.push(relays_it(candidate).await);
    }
    let has_relay = any(relays);
    let sweep_note = sweep_note(clients, name).await;
    let in_scope = if scope.has_schedule {
        all([has_relay.clone(), has_run_recently(&sweep_note)])
    } else {
        Ok(false)
    };
    let elsewhere = if scope
        .tables
        .iter()
        .any(|listed| is_same_table(listed, name))
    {
        Ok(false)
    } else {
        Err(Unread(
            "its relay may be elsewhere; run `doctor --stack` on the stack of the table".to_owned(),
        ))
    };
    deployment.outboxes.push(Outbox {
        name: name.to_owned(),
        variable: settings.outbox_variable().to_owned(),
        key: table.map(|found| table::key(&found)),
        ttl: time_to_live(&clients.dynamodb, name).await.map_err(unread),
        has_relay,
        relay_lacks: Vec::new(),
        queues,
        is_swept: any([in_scope, elsewhere]),
        sweep_note: sweep_note.ok().flatten(),
    });
}

/// Reads the item in which the relay notes its runs. A new outbox does not have it yet.
async fn sweep_note(clients: &Clients, table: &str) -> Read<Option<SweepNote>> {
    let id = AttributeValue::S(SweepNote::ID.to_owned());
    let request = clients.dynamodb.get_item().table_name(table).key("id", id);
    let found = request.consistent_read(true).send().await;
    let found = found.map_err(cannot(format!("read the relay's last run from {table}")));
    let item = found.map_err(unread)?.item;
    Ok(item.and_then(|item| SweepNote::from_item(&item, SystemTime::now())))
}

/// Returns `true` after a recent sweep. Without one, the answer is unknown, because the stack may
/// be new, or its relay may have an older version of the crate.
fn has_run_recently(note: &Read<Option<SweepNote>>) -> Read<bool> {
    match note.clone()? {
        Some(SweepNote::Swept(age)) if age <= RECENT_SWEEP => Ok(true),
        _ => Err(Unread(
            "`doctor` sees a relay and a schedule, but not whether that starts it, because the outbox \
             shows no run in the last 5 minutes; run `check`, and alarm on the relay's Invocations"
                .to_owned(),
        )),
    }
}

/// Returns whether a function without a mapping is meant to be a relay: it has an outbox, is called
/// a relay, and keeps no records. The name alone does not tell, because a function such as
/// `sms-relay` may use the library like any other.
pub(super) async fn is_meant_as_relay(
    clients: &Clients,
    function: &Configuration,
    settings: &Settings,
) -> bool {
    let name = function.function_name().unwrap_or_default();
    variable(function, settings.outbox_variable()).is_ok_and(|table| table.is_some())
        && !is_foreign(function)
        && Outbox::is_called_relay(name, values(function)) == Ok(true)
        && keeps_records(clients, function, settings)
            .await
            .is_none_or(|keeps| keeps == Ok(false))
}

/// Returns whether a function may write to its idempotency table. Returns `None` if it names no
/// such table.
async fn keeps_records(
    clients: &Clients,
    function: &Configuration,
    settings: &Settings,
) -> Option<Read<bool>> {
    let records = table_name(function, settings).ok()?;
    let records = table::describe(clients, records, &mut Vec::new()).await;
    Some(may(clients, function, Outbox::PUT, &records).await)
}

async fn may(
    clients: &Clients,
    function: &Configuration,
    action: &str,
    table: &Read<TableDescription>,
) -> Read<bool> {
    let arn = table.as_ref().map_err(Clone::clone)?.table_arn();
    let role = function.role().unwrap_or_default();
    allows(clients, role, action, arn.unwrap_or_default()).await
}

/// Returns whether a table looks like the library's outbox.
async fn has_signs(
    clients: &Clients,
    function: &Configuration,
    table: &Read<TableDescription>,
    settings: &Settings,
) -> Read<bool> {
    let stream = table.as_ref().map_err(Clone::clone)?.stream_specification();
    let [needed, unneeded] = Outbox::SIGNS;
    let advice = settings.other_outbox(function.function_name().unwrap_or_default());
    let may = async |action| {
        let answer = may(clients, function, action, table).await;
        answer.map_err(|why| Unread(format!("{why}; {advice}")))
    };
    // The role alone can't tell, because SAM's `DynamoDBWritePolicy` allows the same actions.
    let may_be_ours = !stream.is_some_and(|stream| stream.stream_enabled)
        && !queues(function).is_empty()
        && may(needed).await?;
    if may_be_ours && may(unneeded).await? {
        return Err(Unread(advice));
    }
    Ok(may_be_ours)
}

async fn is_relay(
    clients: &Clients,
    function: &Configuration,
    sender: &Configuration,
    table: &Read<TableDescription>,
    settings: &Settings,
) -> Read<bool> {
    for action in Outbox::RELAY {
        if !may(clients, function, action, table).await? {
            return Ok(false);
        }
    }
    let name = function.function_name().unwrap_or_default();
    let keeps_records = keeps_records(clients, function, settings).await;
    let keeps_records = keeps_records.unwrap_or(Ok(function.function_name == sender.function_name));
    let may_put = may(clients, function, Outbox::PUT, table).await;
    let concurrency = reserved_concurrency(clients, name).await;
    let role = function.role().unwrap_or_default();
    let partition = role.split(':').nth(1).unwrap_or("aws");
    let own = function.function_arn().and_then(region);
    let mut reached = Vec::new();
    for (start, queue) in queues(sender) {
        let region = region(start).or(own).unwrap_or_default();
        let account = start.rsplit('/').next().unwrap_or_default();
        let arn = format!("arn:{partition}:sqs:{region}:{account}:{queue}");
        reached.push((queue, allows(clients, role, Outbox::SEND, &arn).await));
    }
    all([
        concurrency.map(|limit| limit != Some(0)),
        Outbox::only_relays(name, all([keeps_records, may_put])),
        Outbox::is_called_relay(name, values(function)),
        Outbox::reaches(name, &reached),
    ])
}

fn values(function: &Configuration) -> impl Iterator<Item = &str> {
    let variables = function
        .environment()
        .and_then(|environment| environment.variables());
    variables
        .into_iter()
        .flatten()
        .map(|(_, value)| value.as_str())
}

/// Returns the URLs of queues in a function's variables, each split before its name.
fn queues(function: &Configuration) -> BTreeSet<(&str, &str)> {
    let words = values(function).flat_map(|value| value.split([',', ';', ' ', '"']));
    words
        .filter(|word| word.contains("://sqs."))
        .filter_map(|url| url.rsplit_once('/'))
        .collect()
}
