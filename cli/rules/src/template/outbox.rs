//! Reads a function's outbox from a template, and finds out whether a relay sends the rows that are
//! left in it.

use serde_json::Value;

use super::document::{Document, Resource};
use super::findings::Findings;
use super::permissions::{
    allows, has_outbox_signs, has_role, may_send_alike, may_send_to, sends_elsewhere,
};
use super::relay::{self, is_called_relay, is_scheduled};
use super::scene::{FUNCTION, Scene, TABLE, explore};
use super::sender::{has_other_use, queues};
use super::signs::signs_in;
use super::tables;
use crate::model::{Deployment, Outbox, Read, Unread, all, any};
use crate::report::{Severity, Tally};
use crate::usage::Signs;

/// Applies the rules to the outbox of a function, if it has one.
pub(super) fn check(document: &Document<'_>, function: Resource<'_>, tally: &mut Tally) {
    let mut findings = Findings::default();
    let explored = explore(
        document,
        |scene| read(scene, function),
        |scene, deployment| {
            findings.check(scene, &deployment, Severity::Fail, tally);
            tally.notes.extend(deployment.notes);
            for (part, why) in &deployment.unread {
                tally.unread(part, why);
            }
        },
    );
    findings.report(tally);
    if let Err(why) = explored {
        tally.unread(function.id, &why);
    }
}

fn read(scene: &Scene<'_>, function: Resource<'_>) -> Deployment {
    let settings = scene.document.settings;
    let mut deployment = Deployment::default();
    let named = tables::variable(scene, function, settings.outbox_variable());
    if scene.spell(&named).is_empty() || !scene.exists(function) {
        return deployment;
    }
    let table = scene.target(&TABLE, &named);
    let has_stream = tables::has_stream(scene, &named);
    if settings.outbox_variable.is_none()
        && (has_stream || !has_outbox_signs(scene, function, &named))
    {
        let why = settings.other_outbox(function.id);
        // A function that writes to a hand-made outbox does not send, so it needs no queue. A queue
        // is thus a sign of this crate's outbox.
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
    let sweeps = |candidate| match is_scheduled(scene, candidate) {
        Ok(false) => Ok(false),
        scheduled => all([scheduled, can_relay(scene, candidate, function, &named)]),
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
    let relay_lacks = match is_swept {
        Ok(false) => relay::lacks(scene, &named, &queues(scene, function)),
        _ => Vec::new(),
    };
    if let Some((id, _)) = relay_lacks.first()
        && let Some(relay) = scene.document.resource(id)
    {
        deployment
            .has_role
            .insert(id.clone(), has_role(scene, relay));
    }
    deployment.outboxes.push(Outbox {
        name: table.as_ref().map_or_else(
            |_| scene.shown(&scene.spell(&named)),
            |table| table.id.to_owned(),
        ),
        variable: settings.outbox_variable().to_owned(),
        key: table.clone().and_then(|table| tables::key(scene, table)),
        ttl: table.and_then(|table| tables::time_to_live(scene, table.properties)),
        // Other functions stay unread where possible, because their parameters multiply the scenes.
        has_relay: match is_swept {
            Ok(false) => any(functions()
                .filter(|candidate| candidate.id != function.id)
                .map(|candidate| can_relay(scene, candidate, function, &named))),
            _ => is_swept.clone(),
        },
        relay_lacks,
        is_swept,
        sweep_note: None,
        queues: queues(scene, function)
            .iter()
            .map(|queue| queue.id.to_owned())
            .collect(),
    });
    deployment
}

/// Returns whether a function has all that it needs to send the rows of this sender's outbox.
fn can_relay(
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
    let may_commit = match tables::records(scene, function) {
        Some(Ok(records)) => may(Outbox::PUT, &records),
        Some(Err(_)) => Ok(function.id == sender.id),
        // With `Claim::ByVersion`, a function commits without an idempotency table.
        None => Ok(true),
    };
    let may_send = all([may_commit, may(Outbox::PUT, table)]);
    let queues = queues(scene, sender).into_iter();
    let queues: Vec<_> = queues
        .map(|queue| (queue.id, may_send_to(scene, function, queue)))
        .collect();
    let fits = all([
        may_relay,
        has_table,
        concurrency.map(|most| most != Some(0)),
        Outbox::only_relays(function.id, may_send),
        is_called_relay(scene, function),
        Outbox::reaches(function.id, &queues),
    ])?;
    // This comes last, because it reads each queue of a role, which all functions may share.
    Ok(fits
        && may_send_alike(scene, function, sender, |queue| {
            has_other_use(scene, sender, queue)
        })?)
}
