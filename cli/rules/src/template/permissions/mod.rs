//! The permissions of a function's role, compared with its calls.

mod given;
mod lacks;
mod policies;
mod role;

use lambda_idempotency::DynamoDbStore;
use serde_json::{Value, json};
use wildmatch::WildMatch;

use self::lacks::{Target, lacks};
use self::policies::Statement;
use self::role::{Decision, Role};
pub(super) use self::role::{has_role, shares_role};
use super::document::{CONNECTOR, Resource};
use super::scene::{FUNCTION, QUEUE, Scene, TABLE};
use super::tables;
use super::tree::items;
use crate::model::{Lack, Outbox, Permissions, QUEUE_ACTIONS, Read, TABLE_ACTIONS, Unread, all};

/// Prefixes of actions that can't be limited to a resource, so that `*` is right for them.
const WITHOUT_RESOURCES: [&str; 4] = [
    "xray:",
    "cloudwatch:PutMetricData",
    "dynamodb:ListStreams",
    "ec2:Describe",
];

/// The actions that [Lambda demands on `*`][vpc] for a function in a VPC. These are matched
/// exactly, so that `ec2:CreateNetworkInterfacePermission` is still reported.
///
/// [vpc]: https://docs.aws.amazon.com/lambda/latest/dg/configuration-vpc.html
const FOR_A_VPC: [&str; 4] = [
    "ec2:CreateNetworkInterface",
    "ec2:DeleteNetworkInterface",
    "ec2:AssignPrivateIpAddresses",
    "ec2:UnassignPrivateIpAddresses",
];

/// Reads which permissions the function's role lacks for its table and this queue, and which of its
/// permissions are wider than needed. `queue` is the ARN as the template writes it.
pub(super) fn read(
    scene: &Scene<'_>,
    function: Resource<'_>,
    queue: Option<&Value>,
) -> Permissions {
    let role = Role::new(scene, function);
    let records = tables::records(scene, function);
    let table = records.map(|named| named.map(|named| Target::table(scene, &named)));
    let mut missing = match &table {
        Some(Ok(table)) => lacks(&role, &TABLE_ACTIONS, table),
        Some(Err(why)) => vec![Err(why.clone())],
        None => Vec::new(),
    };
    if let Some(queue) = queue {
        missing.extend(lacks(&role, &QUEUE_ACTIONS, &Target::queue(scene, queue)));
    }
    let arn = table.map(|table| table.map(|table| table.arn));
    let written = role
        .policies
        .statements
        .iter()
        .filter(|statement| !statement.is_given);
    let (found, unread): (Vec<_>, Vec<_>) = written
        .map(|statement| excess(scene, statement, arn.as_ref()))
        .filter(|phrases| !phrases.as_ref().is_ok_and(Vec::is_empty))
        .partition(Result::is_ok);
    let excess: Read<Vec<_>> = if found.is_empty() { unread } else { found }
        .into_iter()
        .collect();
    Permissions {
        missing,
        excess: Some(excess.map(|all| all.concat())),
    }
}

/// Returns whether the function's role allows an action on the table that a value names.
pub(super) fn allows(
    scene: &Scene<'_>,
    function: Resource<'_>,
    action: &str,
    table: &Value,
) -> Read<bool> {
    let arn = scene.arn(&TABLE, &scene.spell(table));
    is_allowed(Role::new(scene, function).decide(&[action], &arn, scene.target(&TABLE, table).ok()))
}

/// Returns whether the function's role has the [signs](Outbox::SIGNS) of a sender. SAM's policy
/// templates do not count as such a sign.
pub(super) fn has_outbox_signs(scene: &Scene<'_>, function: Resource<'_>, table: &Value) -> bool {
    let [needed, unneeded] = Outbox::SIGNS;
    let mut role = Role::new(scene, function);
    role.policies
        .statements
        .retain(|statement| !statement.is_given);
    let arn = scene.arn(&TABLE, &scene.spell(table));
    is_allowed(role.decide(&[needed], &arn, scene.target(&TABLE, table).ok())) == Ok(true)
        && allows(scene, function, unneeded, table) == Ok(false)
}

/// Returns whether the function's role may send to a queue.
pub(super) fn may_send_to(
    scene: &Scene<'_>,
    function: Resource<'_>,
    queue: Resource<'_>,
) -> Read<bool> {
    let arn = scene.arn(&QUEUE, &scene.name(&QUEUE, queue));
    is_allowed(Role::new(scene, function).decide(&[Outbox::SEND], &arn, Some(queue)))
}

/// Returns those of these actions that the function's role lacks on the table that a value names.
pub(super) fn lacks_on_table(
    scene: &Scene<'_>,
    function: Resource<'_>,
    actions: &[&str],
    table: &Value,
) -> Vec<Read<Lack>> {
    let table = Target::table(scene, table);
    lacks(&Role::new(scene, function), actions, &table)
}

/// Returns the action for sending, if the function's role lacks it on a queue.
pub(super) fn lacks_on_queue(
    scene: &Scene<'_>,
    function: Resource<'_>,
    queue: Resource<'_>,
) -> Vec<Read<Lack>> {
    let queue = Target::queue(scene, &json!({"Fn::GetAtt": [queue.id, "Arn"]}));
    lacks(&Role::new(scene, function), &[Outbox::SEND], &queue)
}

/// Returns the queues in a role's statements about sending.
fn queues(role: &Role<'_>) -> Vec<Value> {
    let scene = role.policies.scene;
    let sends = |action: &String| WildMatch::new_case_insensitive(action).matches(Outbox::SEND);
    role.policies
        .statements
        .iter()
        .filter(|statement| scene.spell_all(&statement.body["Action"]).iter().any(sends))
        .flat_map(|statement| scene.list(&statement.body, &["Resource"]))
        .filter(|arn| {
            scene
                .spell(arn)
                .split(':')
                .nth(2)
                .is_none_or(|service| matches!(service, "sqs" | "*"))
        })
        .collect()
}

/// Returns whether the function's role names a queue of another stack to send to.
pub(super) fn sends_elsewhere(scene: &Scene<'_>, function: Resource<'_>) -> bool {
    queues(&Role::new(scene, function))
        .iter()
        .any(|queue| scene.target(&QUEUE, queue).is_err() && !scene.spell(queue).contains('*'))
}

/// Returns `true` if a relay may send to each queue that the sender's role names. A missing
/// permission makes the result unknown instead of `false`: the queue's own policy may allow the
/// call, or the sender may use that queue without the outbox.
pub(super) fn may_send_alike(
    scene: &Scene<'_>,
    relay: Resource<'_>,
    sender: Resource<'_>,
    has_other_use: impl Fn(&Value) -> bool,
) -> Read<bool> {
    let own = Role::new(scene, relay);
    let theirs = Role::new(scene, sender);
    let may = |role: &Role<'_>, queue: &Value| {
        is_allowed(role.decide(
            &[Outbox::SEND],
            &scene.spell(queue),
            scene.target(&QUEUE, queue).ok(),
        ))
    };
    // A relay may rightly lack a wildcard or a dead-letter queue of the sender, but it has to send
    // somewhere.
    let sends_nowhere = queues(&own).is_empty()
        && scene
            .document
            .resources(QUEUE.types)
            .all(|queue| may_send_to(scene, relay, queue) == Ok(false));
    let missed = queues(&theirs)
        .into_iter()
        .filter(|queue| may(&own, queue) != Ok(true) && may(&theirs, queue) != Ok(false))
        .find(|queue| sends_nowhere || !(scene.spell(queue).contains('*') || has_other_use(queue)));
    missed.map_or(Ok(true), |queue| {
        let name = scene.shown(QUEUE.name_in(&scene.spell(&queue)));
        Err(Unread(format!(
            "the template does not show that {} has {} on {}; \
             it needs that if the outbox sends there",
            relay.id,
            Outbox::SEND,
            scene
                .target(&QUEUE, &queue)
                .map_or(&*name, |queue| queue.id)
        )))
    })
}

/// Returns `true` if the template lets a schedule invoke its target. A permission that is missing
/// here may be granted in another stack.
pub(super) fn may_invoke(
    scene: &Scene<'_>,
    schedule: Resource<'_>,
    target: &Value,
    function: Resource<'_>,
) -> Read<bool> {
    let arn = match scene.spell_at(target, &["Arn"]) {
        arn if arn.is_empty() => scene.arn(&FUNCTION, &scene.name(&FUNCTION, function)),
        arn => arn,
    };
    let grants = |permission: Resource<'_>| {
        let text = |name| scene.spell_at(permission.properties, &[name]);
        if permission.kind == CONNECTOR {
            return permission.properties["Source"]["Id"] == schedule.id
                && items(&permission.properties["Destination"])
                    .iter()
                    .any(|end| end["Id"] == function.id);
        }
        let rule = scene.spell(&json!({"Fn::GetAtt": [schedule.id, "Arn"]}));
        text("Principal").starts_with("events.")
            && ["", &rule].contains(&&*text("SourceArn"))
            && scene.arn(&FUNCTION, &text("FunctionName")) == arn
    };
    let may = match scene.at(target, &["RoleArn"]) {
        // SAM adds the permission for an event.
        Value::Null if !schedule.kind.starts_with("AWS::") => true,
        Value::Null => scene
            .document
            .resources(&["AWS::Lambda::Permission", CONNECTOR])
            .any(|permission| scene.trial(|| grants(permission)) && scene.exists(permission)),
        role => {
            let properties = &json!({"Role": role});
            let role = Role::new(
                scene,
                Resource {
                    properties,
                    ..schedule
                },
            );
            is_allowed(role.decide(&[given::INVOKE], &arn, None)) == Ok(true)
        }
    };
    may.then_some(true).ok_or_else(|| Unread(format!(
        "the template does not show that {} may invoke {}; allow {} in its role, or give a rule an AWS::Lambda::Permission with its ARN",
        schedule.id, function.id, given::INVOKE
    )))
}

fn is_allowed(decisions: Vec<Read<Decision>>) -> Read<bool> {
    all(decisions
        .into_iter()
        .map(|decision| Ok(decision? == Decision::Allowed)))
}

/// Describes the permissions of a statement that are wider than needed. `table` is the ARN of the
/// idempotency table, if the function keeps records.
fn excess(
    scene: &Scene<'_>,
    statement: &Statement,
    table: Option<&Read<String>>,
) -> Read<Vec<String>> {
    let mut found = Vec::new();
    if !statement.has_effect(scene, "Allow")? {
        return Ok(found);
    }
    let list = |name| scene.spell_all(&statement.body[name]);
    if !list("NotAction").is_empty() {
        found.push(format!(
            "may do everything but {}",
            scene.shown(&list("NotAction").join(", "))
        ));
    }
    let is_on_everything =
        scene.has_item(&statement.body["Resource"], &|resource| Ok(resource == "*")) == Ok(true)
            || !list("NotResource").is_empty();
    let mut wildcards = Vec::new();
    let mut on_everything = Vec::new();
    let mut unused = Vec::new();
    for action in list("Action") {
        scene.known(&action)?;
        let mut used = TABLE_ACTIONS
            .iter()
            .chain(&DynamoDbStore::GROUP_IAM_ACTIONS);
        if action.contains('*') {
            wildcards.push(action);
        } else if is_on_everything {
            if !WITHOUT_RESOURCES
                .iter()
                .any(|prefix| action.starts_with(prefix))
                && !FOR_A_VPC
                    .iter()
                    .any(|known| known.eq_ignore_ascii_case(&action))
            {
                on_everything.push(action);
            }
        } else if action.starts_with("dynamodb:")
            && !used.any(|used| used.eq_ignore_ascii_case(&action))
            && let Some(table) = table
            && statement.is_about(scene, &table.clone()?)?
        {
            unused.push(action);
        }
    }
    for (actions, scope) in [
        (wildcards, ""),
        (on_everything, " on everything"),
        (
            unused,
            " on the idempotency table, and the crate never does",
        ),
    ] {
        if !actions.is_empty() {
            found.push(format!("may do {}{scope}", actions.join(", ")));
        }
    }
    if found.is_empty() || !statement.exists(scene)? {
        return Ok(Vec::new());
    }
    statement.is_read.clone().map(|_| found)
}

/// Returns the other tables of the template to which the function certainly may not write.
pub(super) fn closed_tables<'a>(scene: &Scene<'a>, function: Resource<'_>) -> Vec<&'a str> {
    let role = Role::new(scene, function);
    let records =
        tables::named_table(scene, function).and_then(|named| scene.target(&TABLE, &named));
    let is_closed = |table: &Resource<'_>| {
        let decisions = role.decide(
            given::WRITES,
            &scene.arn(&TABLE, &scene.name(&TABLE, *table)),
            Some(*table),
        );
        decisions
            .into_iter()
            .all(|decision| decision.is_ok_and(|decision| decision != Decision::Allowed))
    };
    let tables = scene.document.resources(TABLE.types);
    let others = tables.filter(|table| {
        scene.exists(*table) && !records.as_ref().is_ok_and(|records| records.id == table.id)
    });
    others.filter(is_closed).map(|table| table.id).collect()
}
