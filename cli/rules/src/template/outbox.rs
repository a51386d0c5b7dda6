//! The outbox of a function, its relay, and the schedules that start it.

use serde_json::Value;

use super::document::{Document, Resource};
use super::permissions::{
    allows, has_outbox_signs, may_invoke, may_send_alike, may_send_to, sends_elsewhere,
};
use super::scene::{FUNCTION, QUEUE, Scene, TABLE, explore};
use super::signs::signs_in;
use super::yaml::{members, walk};
use super::{mappings, tables};
use crate::model::{Deployment, Outbox, Read, Unread, all, any};
use crate::report::{Severity, Tally};
use crate::rules;
use crate::usage::Signs;

/// Applies the rules to the outbox of a function, if it has one.
pub(super) fn check(document: &Document<'_>, function: Resource<'_>, tally: &mut Tally) {
    let explored = explore(
        document,
        |scene| read(scene, function),
        |scene, deployment| {
            rules::apply(
                &deployment,
                Severity::Fail,
                scene.description().as_deref(),
                tally,
            );
            tally.notes.extend(deployment.notes);
            for (part, why) in &deployment.unread {
                tally.unread(part, why);
            }
        },
    );
    if let Err(why) = explored {
        tally.unread(function.id, &why);
    }
}

fn read(scene: &Scene<'_>, function: Resource<'_>) -> Deployment {
    let (settings, mut deployment) = (scene.document.settings, Deployment::default());
    let named = tables::variable(scene, function, settings.outbox_variable());
    if scene.spell(&named).is_empty() || !scene.exists(function) {
        return deployment;
    }
    let table = scene.target(&TABLE, &named);
    let has_stream = table.as_ref().is_ok_and(|table| {
        ["StreamSpecification", "KinesisStreamSpecification"]
            .iter()
            .any(|name| scene.has_block(table.properties, &[name]) != Ok(false))
    });
    if settings.outbox_variable.is_none()
        && (has_stream || !has_outbox_signs(scene, function, &named))
    {
        let why = settings.other_outbox(function.id);
        // The writer of a hand-made outbox has no use for a queue.
        if !has_stream
            && (!queues(scene, function).is_empty() || sends_elsewhere(scene, function))
            && allows(scene, function, Outbox::REMOVE, &named) != Ok(false)
        {
            deployment
                .unread
                .push((format!("the outbox of {}", function.id), Unread(why)));
        } else {
            deployment.notes.push(why);
        }
        return deployment;
    }
    let functions = || scene.document.resources(FUNCTION.types);
    let sweeps = |one| match is_scheduled(scene, one) {
        Ok(false) => Ok(false),
        scheduled => all([scheduled, is_relay(scene, one, function, &named)]),
    };
    let unread = scene.document.unread().into_iter().map(|(part, _)| {
        Err(Unread(format!(
            "its relay may be in {part}; run `doctor` on the stack"
        )))
    });
    let elsewhere = table.clone().map(|_| false);
    let is_swept = any([elsewhere]
        .into_iter()
        .chain(functions().map(sweeps))
        .chain(unread));
    deployment.outboxes.push(Outbox {
        name: table.as_ref().map_or_else(
            |_| scene.shown(&scene.spell(&named)),
            |one| one.id.to_owned(),
        ),
        variable: settings.outbox_variable().to_owned(),
        key: table.clone().and_then(|one| tables::key(scene, one)),
        ttl: table.and_then(|one| tables::time_to_live(scene, one.properties)),
        // Other functions stay unread where possible, because their parameters multiply the scenes.
        has_relay: match is_swept {
            Ok(false) => any(functions()
                .filter(|one| one.id != function.id)
                .map(|one| is_relay(scene, one, function, &named))),
            _ => is_swept.clone(),
        },
        is_swept,
        queues: queues(scene, function)
            .iter()
            .map(|one| one.id.to_owned())
            .collect(),
    });
    deployment
}

/// Returns the queues that a function's variables refer to. URLs are read with the defaults, because parameters
/// would multiply the scenes.
fn queues<'a>(scene: &Scene<'a>, function: Resource<'_>) -> Vec<Resource<'a>> {
    let variables = scene.at(function.properties, &["Environment", "Variables"]);
    let references = members(&variables).filter(|(_, value)| value.is_object());
    let text: String = references.map(|(_, value)| value.to_string()).collect();
    let words: Vec<&str> = text
        .split(|one: char| !one.is_ascii_alphanumeric())
        .collect();
    let usual = Scene::new(scene.document);
    let urls: Vec<String> = members(&variables)
        .map(|(_, value)| usual.spell(value))
        .filter(|url| url.contains("://sqs."))
        .collect();
    let has_url = |queue: &Resource<'_>| {
        urls.iter()
            .any(|url| url.ends_with(&format!("/{}", usual.name(&QUEUE, *queue))))
    };
    let queues = scene.document.resources(QUEUE.types);
    queues
        .filter(|one| (words.contains(&one.id) || has_url(one)) && scene.exists(*one))
        .collect()
}

fn is_relay(
    scene: &Scene<'_>,
    function: Resource<'_>,
    sender: Resource<'_>,
    table: &Value,
) -> Read<bool> {
    let may = |action, table: &Value| allows(scene, function, action, table);
    let may_relay = all(Outbox::RELAY.into_iter().map(|action| may(action, table)));
    if may_relay == Ok(false) || !scene.exists(function) {
        return Ok(false);
    }
    // A relay keeps no records, so it may well have `LambdaIdempotency: false`.
    let signs = signs_in(scene, function);
    if signs.declared != Some(true)
        && signs
            .runtime
            .as_deref()
            .is_some_and(Signs::is_other_language)
    {
        return Ok(false);
    }
    let variable = scene.document.settings.outbox_variable();
    let has_table = match &*scene.spell(&tables::variable(scene, function, variable)) {
        "" => Err(Unread(format!(
            "{} may be its relay, but has no variable {variable}",
            function.id
        ))),
        own => scene.covers(
            &scene.arn(&TABLE, own),
            &scene.arn(&TABLE, &scene.spell(table)),
        ),
    };
    let concurrency = scene.number(function.properties, &["ReservedConcurrentExecutions"]);
    let keeps_records = match tables::records(scene, function) {
        Ok(records) => may(Outbox::PUT, &records),
        Err(_) => Ok(function.id == sender.id),
    };
    let may_send = all([keeps_records, may(Outbox::PUT, table)]);
    let queues = queues(scene, sender).into_iter();
    let queues: Vec<_> = queues
        .map(|one| (one.id, may_send_to(scene, function, one)))
        .collect();
    let variables = scene.at(function.properties, &["Environment", "Variables"]);
    let settings = members(&variables).chain(members(&function.metadata["BuildProperties"]));
    let fits = all([
        may_relay,
        has_table,
        concurrency.map(|most| most != Some(0)),
        Outbox::only_relays(function.id, may_send),
        Outbox::is_called_relay(
            function.id,
            settings.filter_map(|(_, value)| value.as_str()),
        ),
        Outbox::reaches(function.id, &queues),
    ])?;
    // This comes last, because it reads each queue of a role, which all functions may share.
    Ok(fits
        && may_send_alike(scene, function, sender, |queue| {
            has_other_use(scene, sender, queue)
        })?)
}

/// Returns whether a queue takes failures or feeds the sender, which explains a permission without the outbox.
fn has_other_use(scene: &Scene<'_>, sender: Resource<'_>, queue: &Value) -> bool {
    let resources = scene.document.resources(&[mappings::MAPPING]);
    let is_own = |one| mappings::owner(scene, one).is_ok_and(|owner| owner.id == sender.id);
    let mut is_used = resources
        .filter(|one| scene.trial(|| is_own(*one)))
        .chain(mappings::events(sender))
        .filter_map(|one| mappings::queue_arn(scene, one))
        .any(|arn| scene.is_same_queue(&arn, queue));
    walk(&scene.document.root["Resources"], &mut |name, value| {
        let member = match name {
            "RedrivePolicy" => "deadLetterTargetArn",
            "OnFailure" => "Destination",
            "DeadLetterQueue" | "DeadLetterConfig" => "TargetArn",
            _ => return,
        };
        is_used =
            is_used || scene.trial(|| scene.is_same_queue(&scene.at(value, &[member]), queue));
    });
    is_used
}

fn is_scheduled(scene: &Scene<'_>, function: Resource<'_>) -> Read<bool> {
    let resources = scene
        .document
        .resources(&["AWS::Events::Rule", "AWS::Scheduler::Schedule"])
        .filter_map(|schedule| {
            let is_function = |target: &Value| {
                scene
                    .target(&FUNCTION, &scene.at(target, &["Arn"]))
                    .is_ok_and(|one| one.id == function.id)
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
        .map(|one| (one, one.properties.clone()))
        .chain(resources)
        .map(|(one, target)| {
            all([
                recurs(scene, one),
                may_invoke(scene, one, &target, function),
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

/// Returns yes for a schedule that fires in each hour, without an end.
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
