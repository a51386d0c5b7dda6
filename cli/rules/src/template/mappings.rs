//! Event source mappings, with their queues and streams.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::document::Resource;
use super::flow::flow;
use super::scene::{FUNCTION, QUEUE, STREAM, Scene, TABLE, resource_id};
use super::signs::{is_by_version, signs_in};
use super::tree::intrinsic;
use super::{monitoring, permissions, tables};
use crate::model::{
    Mapping, Pollers, Queue, Read, Redrive, Source, Stream, StreamSettings, Table, Unread, all, any,
};
use crate::settings::Settings;

pub(super) const MAPPING: &str = "AWS::Lambda::EventSourceMapping";
/// The events of which SAM makes mappings.
const EVENTS: [&str; 7] = [
    "SQS",
    "Kinesis",
    "DynamoDB",
    "MSK",
    "SelfManagedKafka",
    "MQ",
    "DocumentDB",
];
/// The properties with the settings of a Kafka consumer, for each kind of cluster.
const KAFKA_CONFIGS: [&str; 2] = [
    "AmazonManagedKafkaEventSourceConfig",
    "SelfManagedKafkaEventSourceConfig",
];

/// Returns the events of a SAM function that become mappings.
pub(super) fn events(function: Resource<'_>) -> impl Iterator<Item = Resource<'_>> {
    function.events(&EVENTS)
}

/// Returns the function that an `AWS::Lambda::EventSourceMapping` resource invokes.
pub(super) fn owner<'a>(scene: &Scene<'a>, mapping: Resource<'_>) -> Read<Resource<'a>> {
    scene.target(&FUNCTION, &scene.at(mapping.properties, &["FunctionName"]))
}

/// Returns the ARN of a mapping's queue or stream, as the template writes it.
pub(super) fn written_source(scene: &Scene<'_>, mapping: Resource<'_>) -> Value {
    scene.written_at(mapping.properties, &[source_property(mapping)])
}

/// Returns the ARN of a mapping's queue, if it reads one.
pub(super) fn queue_arn(scene: &Scene<'_>, mapping: Resource<'_>) -> Option<Value> {
    let has = |name| !scene.at(mapping.properties, &[name]).is_null();
    let arn = scene.at(mapping.properties, &[source_property(mapping)]);
    let is_queue = mapping.kind == "SQS"
        || mapping.kind == MAPPING
            && match scene.spell(&arn).split(':').nth(2) {
                Some(service) => service == "sqs",
                None => !["StartingPosition", "Topics", "Queues"]
                    .into_iter()
                    .any(has),
            };
    is_queue.then_some(arn)
}

fn source_property(mapping: Resource<'_>) -> &'static str {
    match mapping.kind {
        MAPPING => "EventSourceArn",
        "SQS" => "Queue",
        _ => "Stream",
    }
}

pub(super) fn batch_size(scene: &Scene<'_>, mapping: Resource<'_>) -> Read<u64> {
    let size = scene.number(mapping.properties, &["BatchSize"])?;
    Ok(size.unwrap_or_else(|| Mapping::default_batch(queue_arn(scene, mapping).is_some())))
}

pub(super) fn read(scene: &Scene<'_>, function: Resource<'_>, mapping: Resource<'_>) -> Mapping {
    let properties = mapping.properties;
    let number = |path: &[&str]| scene.number(properties, path);
    let limit = |name| match scene.text(properties, &[name])?.as_deref() {
        Some("-1") => Ok(None),
        _ => number(&[name]),
    };
    let pollers = scene.at(properties, &["ProvisionedPollerConfig"]);
    let on_failure = scene.at(properties, &["DestinationConfig", "OnFailure"]);
    Mapping {
        name: mapping.id.to_owned(),
        source: source(scene, function, mapping),
        is_enabled: is_enabled(scene, mapping),
        has_filter: !filter(scene, mapping).is_empty(),
        rival: rival_by_filter(scene, mapping),
        rival_by_table: rival_by_table(scene, function, mapping),
        reports_failures: reports_failures(scene, mapping),
        missing_name: scene.trial(|| missing_name(scene, function, mapping)),
        batch_size: batch_size(scene, mapping),
        window: number(&["MaximumBatchingWindowInSeconds"]),
        maximum_concurrency: number(&["ScalingConfig", "MaximumConcurrency"]),
        pollers: scene
            .number(&pollers, &["MinimumPollers"])
            .and_then(|minimum| {
                Ok(Pollers::new(
                    minimum,
                    scene.number(&pollers, &["MaximumPollers"])?,
                ))
            }),
        stream: StreamSettings {
            retries: limit("MaximumRetryAttempts"),
            maximum_age: limit("MaximumRecordAgeInSeconds"),
            has_destination: scene
                .has_block(&on_failure, &[])
                .map(|_| !scene.spell_at(&on_failure, &["Destination"]).is_empty()),
            bisects: scene.flag(properties, &["BisectBatchOnFunctionError"]),
            has_tumbling_window: number(&["TumblingWindowInSeconds"])
                .map(|seconds| seconds > Some(0)),
            is_shared: any(KAFKA_CONFIGS.into_iter().map(|config| {
                let mode = scene.at(properties, &[config, "ConsumptionMode"]);
                is_word(scene, &mode, "queue")
            })),
        },
    }
}

/// Returns whether a value is this word, in any case.
fn is_word(scene: &Scene<'_>, value: &Value, word: &str) -> Read<bool> {
    Ok(scene
        .text(value, &[])?
        .is_some_and(|text| text.eq_ignore_ascii_case(word)))
}

fn reports_failures(scene: &Scene<'_>, mapping: Resource<'_>) -> Read<bool> {
    let types = scene.list(mapping.properties, &["FunctionResponseTypes"]);
    any(types
        .iter()
        .map(|kind| is_word(scene, kind, "ReportBatchItemFailures")))
}

/// Returns the value that the function's list of queues needs, if that list lacks the mapping's queue.
fn missing_name(
    scene: &Scene<'_>,
    function: Resource<'_>,
    mapping: Resource<'_>,
) -> Read<Option<String>> {
    let Some(arn) = queue_arn(scene, mapping) else {
        return Ok(None);
    };
    let list = tables::written_variable(scene, function, Mapping::NAMED_QUEUES);
    let queue = written_source(scene, mapping);
    let arn = scene.spell(&arn);
    let named = scene.spell(&list);
    let is_queue = |entry: &str| {
        // The library knows no wildcards.
        if entry.is_empty() || entry.contains(['*', '?']) {
            return Ok(false);
        }
        // Two values that can't be read may share a placeholder although they differ.
        if scene.has_unreadable(entry) && list != queue {
            scene.known(entry)?;
        }
        scene.covers(entry, &arn)
    };
    if any(named.split(',').map(str::trim).map(is_queue))? {
        return Ok(None);
    }
    // A value without any ARN, such as the queue's URL, is replaced.
    Ok(Some(if named.contains("arn:") {
        flow(&json!({ "Fn::Join": [",", [list, queue]] }))
    } else {
        flow(&queue)
    }))
}

pub(super) fn is_enabled(scene: &Scene<'_>, mapping: Resource<'_>) -> Read<bool> {
    match scene.at(mapping.properties, &["Enabled"]) {
        Value::Null => Ok(true),
        enabled => scene.flag(&enabled, &[]),
    }
}

/// Returns the patterns of a mapping's filter.
fn filter(scene: &Scene<'_>, mapping: Resource<'_>) -> BTreeSet<String> {
    let filters = scene.list(mapping.properties, &["FilterCriteria", "Filters"]);
    filters
        .iter()
        .map(|filter| scene.spell_at(filter, &["Pattern"]))
        .collect()
}

/// Returns another function or mapping that reads this queue with a different filter, whether or
/// not it uses the crate.
fn rival_by_filter(scene: &Scene<'_>, mapping: Resource<'_>) -> Read<Option<String>> {
    rival(
        scene,
        queue_arn(scene, mapping),
        |_, other| {
            let own = mapping.properties;
            let theirs = other.properties;
            match intrinsic(own).or(intrinsic(theirs)) {
                Some(_) => own == theirs,
                None => own["FilterCriteria"] == theirs["FilterCriteria"],
            }
        },
        |_, other| {
            let own = filter(scene, mapping);
            let theirs = filter(scene, other);
            any(own
                .symmetric_difference(&theirs)
                .map(|pattern| scene.known(pattern).map(|()| true)))
        },
    )
}

/// Returns another reader of a mapping's queue that names a different idempotency table.
fn rival_by_table(
    scene: &Scene<'_>,
    function: Resource<'_>,
    mapping: Resource<'_>,
) -> Read<Option<String>> {
    rival(
        scene,
        queue_arn(scene, mapping),
        |parent, other| {
            let named = resource_id(&other.properties["FunctionName"])
                .and_then(|id| scene.document.resource(id));
            tables::is_written_alike(scene, function, named.unwrap_or(parent))
        },
        |parent, other| match other.kind {
            // A mapping whose function is elsewhere is reported as unread.
            MAPPING => owner(scene, other).map_or(Ok(false), |reader| {
                tables_differ(scene, function, reader, other)
            }),
            _ => tables_differ(scene, function, parent, other),
        },
    )
}

/// Returns whether two functions keep their records in different tables. `mapping` belongs to the
/// second function.
fn tables_differ(
    scene: &Scene<'_>,
    function: Resource<'_>,
    other: Resource<'_>,
    mapping: Resource<'_>,
) -> Read<bool> {
    let id = other.id;
    let settings = scene.document.settings;
    let is_foreign = signs_in(scene, other).excluded().is_some();
    // A function without records has no table to share. Lambda still deletes the messages that fail
    // in the second function, unless its mapping reads the list of failures.
    if is_by_version(function) || is_by_version(other) {
        if is_foreign && !reports_failures(scene, mapping)? {
            return Err(Settings::unheard_reader(id));
        }
        return Ok(false);
    }
    let lacks_table = tables::variable(scene, other, &settings.table_variable).is_null();
    if is_foreign && lacks_table {
        return Err(settings.foreign_reader(id));
    }
    let own = tables::named_table(scene, function)?;
    let theirs = tables::named_table(scene, other)
        .map_err(|why| Unread(format!("{id} reads the same queue, and {why}")))?;
    let arn = |table| scene.arn(&TABLE, &scene.spell(table));
    let is_same = scene.covers(&arn(&own), &arn(&theirs))?;
    if is_same && is_foreign && !permissions::allows(scene, other, Table::CLAIM, &theirs)? {
        return Err(settings.foreign_reader(id));
    }
    let shares_role = || permissions::shares_role(scene, other);
    if is_same && lacks_table && shares_role() {
        return Err(settings.unnamed_reader(id));
    }
    if is_same && is_foreign && shares_role() {
        return Err(settings.foreign_reader(id));
    }
    if is_same && is_foreign && !reports_failures(scene, mapping)? {
        return Err(Settings::unheard_reader(id));
    }
    Ok(!is_same)
}

/// Returns the logical id of an enabled reader of the queue for which `differs` is true.
///
/// Both closures get a function and its event, or a mapping resource twice. A reader for which
/// `is_written_alike` is true is skipped without being evaluated, because its parameters would
/// multiply the scenes.
fn rival(
    scene: &Scene<'_>,
    queue: Option<Value>,
    is_written_alike: impl Fn(Resource<'_>, Resource<'_>) -> bool,
    differs: impl Fn(Resource<'_>, Resource<'_>) -> Read<bool>,
) -> Read<Option<String>> {
    let Some(arn) = queue else {
        return Ok(None);
    };
    let function_events = scene
        .document
        .resources(FUNCTION.types)
        .flat_map(|function| events(function).map(move |event| (function, event)));
    let resources = scene
        .document
        .resources(&[MAPPING])
        .map(|mapping| (mapping, mapping));
    let mut result = Ok(None);
    for (parent, other) in function_events.chain(resources) {
        let reads_it =
            || scene.is_same_queue(&arn, &scene.at(other.properties, &[source_property(other)]));
        if is_written_alike(parent, other) || !scene.trial(reads_it) || !scene.exists(other) {
            continue;
        }
        match all([differs(parent, other), is_enabled(scene, other)]) {
            Ok(true) => return Ok(Some(parent.id.to_owned())),
            Ok(false) => {}
            Err(why) => result = Err(why),
        }
    }
    result
}

fn source(scene: &Scene<'_>, function: Resource<'_>, mapping: Resource<'_>) -> Source {
    let properties = mapping.properties;
    let id = mapping.id.to_owned();
    let written = &properties[source_property(mapping)];
    let has = |name| !scene.at(properties, &[name]).is_null();
    if let Some(arn) = queue_arn(scene, mapping) {
        let queue = match scene.target(&QUEUE, &arn) {
            Ok(found) => Queue {
                redrive: redrive(scene, found),
                ..queue(scene, found)
            },
            Err(why) => {
                let name = resource_id(written).map_or_else(
                    || scene.shown(QUEUE.name_in(&scene.spell(&arn))),
                    str::to_owned,
                );
                Queue::unread(name, &why)
            }
        };
        Source::Queue(Box::new(queue))
    } else if matches!(mapping.kind, "MSK" | "SelfManagedKafka") || has("Topics") {
        Source::Kafka(id)
    } else if matches!(mapping.kind, "MQ" | "DocumentDB")
        || has("Queues")
        || has("DocumentDBEventSourceConfig")
    {
        Source::Other(id)
    } else {
        Source::Stream(stream(scene, function, mapping))
    }
}

fn stream(scene: &Scene<'_>, function: Resource<'_>, mapping: Resource<'_>) -> Stream {
    let arn = scene.at(mapping.properties, &[source_property(mapping)]);
    let text = scene.spell(&arn);
    let is_table = mapping.kind == "DynamoDB" || text.contains(":dynamodb:");
    let found = scene.target(if is_table { &TABLE } else { &STREAM }, &arn);
    let is_source = |records: Value| match scene.target(&TABLE, &records) {
        Ok(table) if is_table => Ok(found.as_ref().is_ok_and(|source| source.id == table.id)),
        Ok(table) => {
            let copy = scene.spell_at(
                table.properties,
                &["KinesisStreamSpecification", "StreamArn"],
            );
            Ok(!copy.is_empty() && STREAM.name_in(&copy) == STREAM.name_in(&text))
        }
        Err(_) if found.is_ok() => Ok(false),
        Err(_) if TABLE.name_in(&text) == TABLE.name_in(&scene.spell(&records)) => Ok(true),
        Err(why) => Err(why),
    };
    let reads_own_table = tables::records(scene, function).map(|named| named.and_then(is_source));
    let retention = |stream: Resource<'_>| {
        let hours = scene.number(stream.properties, &["RetentionPeriodHours"])?;
        Ok(hours.map_or(Stream::DEFAULT_RETENTION, |hours| hours * 60 * 60))
    };
    Stream {
        name: found
            .as_ref()
            .map_or(mapping.id, |source| source.id)
            .to_owned(),
        view: match &found {
            Ok(table) if is_table => scene
                .text(table.properties, &["StreamSpecification", "StreamViewType"])
                .transpose(),
            _ => None,
        },
        retention: Some(if is_table {
            Ok(Stream::DEFAULT_RETENTION)
        } else {
            found.and_then(retention)
        }),
        reads_own_table,
    }
}

/// Reads a queue without its dead-letter queue.
fn queue(scene: &Scene<'_>, resource: Resource<'_>) -> Queue {
    let number = |name, default| {
        Ok(scene
            .number(resource.properties, &[name])?
            .unwrap_or(default))
    };
    Queue {
        name: resource.id.to_owned(),
        owner: None,
        is_fifo: scene.flag(resource.properties, &["FifoQueue"]),
        visibility: number("VisibilityTimeout", Queue::DEFAULT_VISIBILITY),
        retention: number("MessageRetentionPeriod", Queue::DEFAULT_RETENTION),
        redrive: Ok(None),
    }
}

/// Returns a reader of a queue that has a filter, or does not use the library.
fn foreign_reader(scene: &Scene<'_>, arn: &Value) -> Read<Option<String>> {
    let may_drop = |parent: Resource<'_>, mapping: Resource<'_>| {
        let is_foreign = |function| signs_in(scene, function).excluded().is_some();
        let filters = scene.list(mapping.properties, &["FilterCriteria", "Filters"]);
        Ok(!filters.is_empty()
            || match mapping.kind {
                MAPPING => owner(scene, mapping).is_ok_and(is_foreign),
                _ => is_foreign(parent),
            })
    };
    rival(scene, Some(arn.clone()), |_, _| false, may_drop)
}

fn redrive(scene: &Scene<'_>, resource: Resource<'_>) -> Read<Option<Redrive>> {
    let policy = scene.at(resource.properties, &["RedrivePolicy"]);
    scene.known(
        policy
            .as_str()
            .filter(|text| !text.contains('{'))
            .unwrap_or_default(),
    )?;
    let arn = scene.at(&policy, &["deadLetterTargetArn"]);
    if arn.is_null() || arn == "" {
        return Ok(None);
    }
    let target = scene.target(&QUEUE, &arn);
    if target.as_ref().is_ok_and(|queue| queue.id == resource.id) {
        return Err(Unread(format!(
            "{} is its own dead-letter queue",
            resource.id
        )));
    }
    if let Ok(Resource { id, .. }) = target
        && arn["Ref"] == id
    {
        return Err(Unread(format!(
            "`!Ref {id}` is a URL, which SQS refuses as deadLetterTargetArn; write `!GetAtt {id}.Arn`"
        )));
    }
    Ok(Some(Redrive {
        target: target.as_ref().map_or("ARN", |queue| queue.id).to_owned(),
        receives: scene
            .number(&policy, &["maxReceiveCount"])
            .map(|receives| receives.unwrap_or(Redrive::DEFAULT_RECEIVES)),
        dead_letters: target.map(|target| Box::new(queue(scene, target))),
        uncertainty: foreign_reader(scene, &arn)
            .map_or_else(Some, |name| Some(Redrive::emptied_by(&name?))),
        has_alarm: Some(monitoring::has_alarm(scene, &arn)),
    }))
}
