//! A function that sends through an outbox: its queues, and the permissions that it needs for that.

use serde_json::{Value, json};

use super::document::Resource;
use super::permissions::{allows, has_outbox_signs, lacks_on_queue, lacks_on_table, may_send_to};
use super::scene::{QUEUE, Scene};
use super::tree::{members, walk};
use super::{mappings, relay, tables};
use crate::model::{Lack, Mapping, Outbox, Read};

/// Returns the actions that a function certainly lacks as a sender. Returns none if it may be no
/// sender.
pub(super) fn lacks(scene: &Scene<'_>, function: Resource<'_>) -> Vec<Read<Lack>> {
    let table = tables::outbox(scene, function);
    if scene.spell(&table).is_empty() || tables::has_stream(scene, &table) {
        return Vec::new();
    }
    // Other functions are read with the defaults, because their parameters would multiply the
    // scenes.
    let usual = &Scene::new(scene.document);
    let usual_table = tables::outbox(usual, function);
    let relays = relay::for_outbox(usual, &usual_table);
    let has_signs = has_outbox_signs(scene, function, &table);
    if !has_signs && relays.is_empty() && scene.document.settings.outbox_variable.is_none() {
        return Vec::new();
    }
    // `Globals` give the variables to functions that send nothing, or that send to other queues.
    let is_other_sender = |other: &Resource<'_>| {
        other.id != function.id
            && relays.iter().all(|relay| relay.id != other.id)
            && allows(usual, *other, Outbox::PUT, &usual_table) != Ok(false)
    };
    let is_only_sender = !tables::with_outbox(usual, &usual_table)
        .iter()
        .any(is_other_sender);
    if !has_signs && !is_only_sender {
        return Vec::new();
    }
    let mut queues = queues(scene, function);
    queues
        .retain(|queue| !has_other_use(scene, function, &json!({"Fn::GetAtt": [queue.id, "Arn"]})));
    let sends_nowhere = queues
        .iter()
        .all(|queue| may_send_to(scene, function, *queue) == Ok(false));
    let is_relayed = |queue: Resource<'_>| {
        relays
            .iter()
            .any(|relay| may_send_to(usual, *relay, queue) == Ok(true))
    };
    queues.retain(|queue| sends_nowhere || (is_only_sender && is_relayed(*queue)));

    let mut lacks = lacks_on_table(scene, function, &[Outbox::PUT], &table);
    lacks.extend(
        queues
            .into_iter()
            .flat_map(|queue| lacks_on_queue(scene, function, queue)),
    );
    lacks.retain(Result::is_ok);
    lacks
}

/// Returns the queues that a function's variables refer to. URLs are read with the defaults,
/// because parameters would multiply the scenes.
pub(super) fn queues<'a>(scene: &Scene<'a>, function: Resource<'_>) -> Vec<Resource<'a>> {
    let variables = scene.at(function.properties, &["Environment", "Variables"]);
    // That variable lists the queues that the function reads, and not those to which it sends.
    let references = members(&variables)
        .filter(|(name, value)| *name != Mapping::NAMED_QUEUES && value.is_object());
    let text: String = references.map(|(_, value)| value.to_string()).collect();
    let words: Vec<&str> = text.split(|c: char| !c.is_ascii_alphanumeric()).collect();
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
        .filter(|queue| (words.contains(&queue.id) || has_url(queue)) && scene.exists(*queue))
        .collect()
}

/// Returns whether a queue takes failures or feeds the sender, which explains a permission without
/// the outbox.
pub(super) fn has_other_use(scene: &Scene<'_>, sender: Resource<'_>, queue: &Value) -> bool {
    let resources = scene.document.resources(&[mappings::MAPPING]);
    let is_own = |mapping| mappings::owner(scene, mapping).is_ok_and(|owner| owner.id == sender.id);
    let mut is_used = resources
        .filter(|mapping| scene.trial(|| is_own(*mapping)))
        .chain(mappings::events(sender))
        .filter_map(|mapping| mappings::queue_arn(scene, mapping))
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
