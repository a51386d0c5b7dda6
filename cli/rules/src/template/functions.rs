//! Reads one function from a template, and applies the rules to it in every scene.

use super::document::{Document, Resource, SUBSCRIPTION};
use super::findings::Findings;
use super::mappings::{self, MAPPING};
use super::scene::{FUNCTION, Scene, explore};
use super::signs::{is_by_version, signs_in};
use super::{monitoring, permissions, sender, tables};
use crate::model::{Deployment, Function, Read, Source};
use crate::report::{Severity, Tally};
use crate::usage::Signs;

/// A part of what belongs to a function. Each part is read separately, so that the parameters of
/// different parts do not multiply the number of scenes.
#[derive(Clone, Copy)]
enum Part {
    Mapping,
    Table,
    Role,
    Log,
}

/// Returns the signs of whether a function uses the library with any values of the parameters.
pub(super) fn signs(document: &Document<'_>, function: Resource<'_>) -> Signs {
    let mut signs = None;
    let weight = |signs: &Signs| (signs.excluded().is_none(), signs.declared == Some(true));
    let mut has_table = false;
    let explored = explore(
        document,
        |scene| {
            (
                signs_in(scene, function),
                matches!(tables::records(scene, function), Some(Ok(_))),
            )
        },
        |_, (other, has)| {
            has_table |= has;
            if Some(weight(&other)) > signs.as_ref().map(weight) {
                signs = Some(other);
            }
        },
    );
    let mut signs = signs.unwrap_or_else(|| signs_in(&Scene::new(document), function));
    signs.has_table = has_table || explored.is_err();
    signs
}

/// Applies the rules to a function with each mapping that it may have.
pub(super) fn check(
    document: &Document<'_>,
    function: Resource<'_>,
    mappings: &[Resource<'_>],
    tally: &mut Tally,
) {
    for event in mappings
        .iter()
        .filter(|mapping| mapping.properties[SUBSCRIPTION] == true)
    {
        tally.report.notes.push(format!(
            "an {SUBSCRIPTION} takes few settings: to fix {} of {}, make it an event of the type \
             SQS. SAM then drops the subscription, the queue's policy and any queue of its own, \
             and no message arrives. These must stay, so declare them yourself: see \
             cli/explain.md#sns-events-with-a-queue",
            event.id, function.id
        ));
    }
    for mapping in mappings
        .iter()
        .copied()
        .map(Some)
        .chain(mappings.is_empty().then_some(None))
    {
        for part in [Part::Mapping, Part::Table, Part::Role, Part::Log] {
            check_part(document, function, mapping, part, tally);
        }
    }
    let scene = Scene::new(document);
    let closed = permissions::closed_tables(&scene, function);
    if !closed.is_empty() {
        let id = function.id;
        let closed = closed.join(", ");
        tally.report.notes.push(format!(
            "the role of {id} may not write to {closed}: if its handler does, the commit fails"
        ));
    }
}

/// Applies the rules that hold for any function to the relay of an outbox. LI039 checks its role
/// and its schedule.
pub(super) fn check_relay(document: &Document<'_>, function: Resource<'_>, tally: &mut Tally) {
    check_part(document, function, None, Part::Log, tally);
}

fn check_part(
    document: &Document<'_>,
    function: Resource<'_>,
    mapping: Option<Resource<'_>>,
    part: Part,
    tally: &mut Tally,
) {
    let mut findings = Findings::default();
    let explored = explore(
        document,
        |scene| read(scene, function, mapping, part),
        |scene, deployment| {
            let lightest = if scene.is_usual() {
                Severity::Warn
            } else {
                Severity::Fail
            };
            findings.check(scene, &deployment, lightest, tally);
        },
    );
    findings.report(tally);
    if let Err(why) = explored {
        tally.unread(function.id, &why);
    }
}

fn read(
    scene: &Scene<'_>,
    resource: Resource<'_>,
    mapping: Option<Resource<'_>>,
    part: Part,
) -> Deployment {
    let mut deployment = Deployment::default();
    if !scene.exists(resource) {
        return deployment;
    }
    let is_own =
        |mapping| mappings::owner(scene, mapping).is_ok_and(|owner| owner.id == resource.id);
    let mapping = mapping
        .filter(|mapping| scene.exists(*mapping) && (mapping.kind != MAPPING || is_own(*mapping)));
    let queue = mapping.and_then(|mapping| mappings::queue_arn(scene, mapping));
    let properties = resource.properties;
    let variable = &scene.document.settings.retention_variable;
    let mut function = Function {
        name: resource.id.to_owned(),
        timeout: scene.number(properties, &["Timeout"]),
        has_capacity_provider: scene.has_block(properties, &["CapacityProviderConfig"]),
        reserved_concurrency: scene.number(properties, &["ReservedConcurrentExecutions"]),
        keeps_records: !is_by_version(resource),
        retention: scene.number(&tables::variable(scene, resource, variable), &[]),
        retention_variable: variable.clone(),
        log_level: scene.text(properties, &["LoggingConfig", "ApplicationLogLevel"]),
        log_settings: Vec::new(),
        is_unprotected: is_unprotected(scene, resource),
        counts_failures: None,
        records: None,
        permissions: None,
        mappings: Vec::new(),
    };
    match part {
        Part::Mapping => {
            let mapping = mapping.map(|mapping| mappings::read(scene, resource, mapping));
            if let Some((arn, Source::Queue(queue))) =
                queue.zip(mapping.as_ref().map(|mapping| &mapping.source))
            {
                deployment.alarms = monitoring::age_alarms(scene, &arn, queue);
            }
            function.mappings.extend(mapping);
        }
        Part::Table => {
            let batch = mapping.map_or(Ok(1), |mapping| mappings::batch_size(scene, mapping));
            function.records =
                tables::records(scene, resource).map(|named| tables::read(scene, &named?, batch));
        }
        Part::Role => {
            let queue = queue
                .and(mapping)
                .map(|mapping| mappings::written_source(scene, mapping));
            let mut permissions = permissions::read(scene, resource, queue.as_ref());
            permissions.missing.extend(sender::lacks(scene, resource));
            function.permissions = Some(permissions);
            let has_role = permissions::has_role(scene, resource);
            deployment.has_role.insert(function.name.clone(), has_role);
        }
        // Only a function that reads a queue needs a metric for failures. In other functions, a
        // failure is an error of the invocation.
        Part::Log => {
            function.counts_failures = queue.map(|_| monitoring::counts_failures(scene, resource))
        }
    }
    deployment.functions.push(function);
    deployment
}

fn is_unprotected(scene: &Scene<'_>, function: Resource<'_>) -> Read<bool> {
    let written = tables::written_variable(scene, function, Function::SWITCH);
    let switch = scene.spell(&scene.resolve(&written));
    // These values are for local work, and do not turn idempotency off in a deployed function.
    if matches!(&*switch, "" | "false" | "true" | "_") {
        return Ok(false);
    }
    let name = scene.name(&FUNCTION, function);
    // Values that can't be read for the same reason share a placeholder, for example if one macro
    // may set both. They are certainly equal only if the template repeats one expression.
    let is_repeated =
        written.is_object() && written == scene.written_at(function.properties, &["FunctionName"]);
    if switch != name || (scene.has_unreadable(&switch) && !is_repeated) {
        scene.known(&switch).and(scene.known(&name))?;
    }
    Ok(switch == name)
}
