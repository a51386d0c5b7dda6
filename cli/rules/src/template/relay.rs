//! The function that is meant to be the relay of an outbox, and the schedules that start it.

use serde_json::Value;

use super::document::Resource;
use super::permissions::{allows, lacks_on_queue, lacks_on_table, may_invoke, may_send_to};
use super::scene::{FUNCTION, Scene};
use super::signs::signs_in;
use super::tree::members;
use super::{mappings, tables};
use crate::model::{Lack, Outbox, Read, Unread, all, any};
use crate::usage::Signs;

/// Returns whether a function is meant to be a relay, even if it lacks something that it needs as
/// one.
///
/// `Globals` give the variable of the outbox to every function. So it also must not keep records,
/// and it needs two of three signs: it is called a relay, a schedule starts it, and it may scan the
/// outbox.
pub(super) fn is_relay(scene: &Scene<'_>, function: Resource<'_>) -> bool {
    let table = tables::outbox(scene, function);
    let runtime = signs_in(scene, function).runtime;
    if scene.spell(&table).is_empty() || runtime.as_deref().is_some_and(Signs::is_other_language) {
        return false;
    }
    // A sender that uses `Claim::ByVersion` writes no records, but it does write to the outbox.
    let may_commit = tables::records(scene, function)
        .unwrap_or_else(|| Ok(table.clone()))
        .is_ok_and(|written| allows(scene, function, Outbox::PUT, &written) != Ok(false));
    let signs = || {
        let signs = [
            is_called_relay(scene, function),
            is_scheduled(scene, function),
            allows(scene, function, Outbox::SCAN, &table),
        ];
        signs.into_iter().filter(|sign| *sign == Ok(true)).count()
    };
    !may_commit && signs() >= 2
}

/// Returns the relays of an outbox.
pub(super) fn for_outbox<'a>(scene: &Scene<'a>, table: &Value) -> Vec<Resource<'a>> {
    let mut functions = tables::with_outbox(scene, table);
    functions.retain(|function| is_relay(scene, *function));
    functions
}

/// Returns the actions that the relay of an outbox lacks, each with the relay's logical id.
/// `queues` are those of a sender.
pub(super) fn lacks(
    scene: &Scene<'_>,
    table: &Value,
    queues: &[Resource<'_>],
) -> Vec<(String, Lack)> {
    let Some(relay) = for_outbox(scene, table).into_iter().next() else {
        return Vec::new();
    };
    let mut lacks = lacks_on_table(scene, relay, &Outbox::RELAY, table);
    // The sender may use some of its queues without the outbox, but not all.
    if queues
        .iter()
        .all(|queue| may_send_to(scene, relay, *queue) == Ok(false))
    {
        lacks.extend(
            queues
                .iter()
                .flat_map(|queue| lacks_on_queue(scene, relay, *queue)),
        );
    }
    lacks
        .into_iter()
        .flatten()
        .map(|lack| (relay.id.to_owned(), lack))
        .collect()
}

pub(super) fn is_called_relay(scene: &Scene<'_>, function: Resource<'_>) -> Read<bool> {
    let variables = scene.at(function.properties, &["Environment", "Variables"]);
    let settings = members(&variables).chain(members(&function.metadata["BuildProperties"]));
    Outbox::is_called_relay(
        function.id,
        settings.filter_map(|(_, value)| value.as_str()),
    )
}

pub(super) fn is_scheduled(scene: &Scene<'_>, function: Resource<'_>) -> Read<bool> {
    let resources = scene
        .document
        .resources(&["AWS::Events::Rule", "AWS::Scheduler::Schedule"])
        .filter_map(|schedule| {
            let is_function = |target: &Value| {
                scene
                    .target(&FUNCTION, &scene.at(target, &["Arn"]))
                    .is_ok_and(|invoked| invoked.id == function.id)
            };
            let target = scene.trial(|| {
                ["Targets", "Target"]
                    .iter()
                    .flat_map(|name| scene.list(schedule.properties, &[name]))
                    .find(is_function)
            })?;
            Some((schedule, target))
        });
    let events = function.events(&["Schedule", "ScheduleV2"]);
    any(events
        .map(|schedule| (schedule, schedule.properties.clone()))
        .chain(resources)
        .map(|(schedule, target)| {
            all([
                recurs(scene, schedule),
                may_invoke(scene, schedule, &target, function),
            ])
        }))
}

/// Returns whether a schedule is enabled, and fires more than once.
fn recurs(scene: &Scene<'_>, schedule: Resource<'_>) -> Read<bool> {
    let expression = ["Schedule", "ScheduleExpression"]
        .map(|name| scene.spell_at(schedule.properties, &[name]))
        .concat();
    let state = scene.text(schedule.properties, &["State"]);
    all([
        Ok(!expression.is_empty() && !expression.starts_with("at(") && scene.exists(schedule)),
        state.map(|state| state.as_deref() != Some("DISABLED")),
        mappings::is_enabled(scene, schedule),
        is_steady(scene, schedule, &expression),
    ])
}

/// Returns `true` for a schedule that fires at least once in every hour and has no end date.
fn is_steady(scene: &Scene<'_>, schedule: Resource<'_>, expression: &str) -> Read<bool> {
    scene.known(expression)?;
    let is_hourly = match expression.trim_end_matches(')').strip_prefix("cron(") {
        Some(fields) => fields
            .split_whitespace()
            .skip(1)
            .all(|field| matches!(field, "*" | "?")),
        None => {
            let minutes = expression.trim_start_matches("rate(").split_once(" minute");
            minutes.is_some_and(|(count, _)| matches!(count.parse::<u32>(), Ok(1..=60)))
                || expression == "rate(1 hour)"
        }
    };
    if is_hourly && scene.at(schedule.properties, &["EndDate"]).is_null() {
        return Ok(true);
    }
    Err(Unread(format!(
        "the schedule {} pauses for hours or ends, so messages wait unless something else starts the relay; use rate(1 minute)",
        schedule.id
    )))
}
