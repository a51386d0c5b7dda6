//! Alarms on queues, and metric filters on logs.

use lambda_idempotency::Outcome;
use serde_json::Value;

use super::document::Resource;
use super::scene::{FUNCTION, QUEUE, Scene};
use crate::model::{Alarm, Queue, Read, Unread, all, any};

const ALARM: &[&str] = &["AWS::CloudWatch::Alarm"];
const AGE: &str = "ApproximateAgeOfOldestMessage";
/// The metrics that show dead letters. `NumberOfMessagesSent` leaves out those that SQS moves.
const DEAD_LETTER_METRICS: [&str; 2] = ["ApproximateNumberOfMessagesVisible", AGE];

/// Returns whether a metric has one of the names, and is about the queue of this ARN.
fn watches(scene: &Scene<'_>, metric: &Value, names: &[&str], arn: &Value) -> bool {
    let is_queue = |dimension: &Value| {
        let name = scene.at(dimension, &["Value"]);
        scene.spell_at(dimension, &["Name"]) == "QueueName"
            && scene.is_same_queue(&name, arn)
            && !scene.spell(&name).starts_with("arn:")
    };
    scene.trial(|| {
        names.contains(&&*scene.spell_at(metric, &["MetricName"]))
            && scene.spell_at(metric, &["Namespace"]) == "AWS/SQS"
            && matches!(&scene.list(metric, &["Dimensions"])[..], [only] if is_queue(only))
    })
}

/// Returns the alarms on the age of a queue's oldest message.
pub(super) fn age_alarms(scene: &Scene<'_>, arn: &Value, queue: &Queue) -> Vec<Alarm> {
    let alarms = scene.document.resources(ALARM);
    alarms
        .filter(|alarm| watches(scene, alarm.properties, &[AGE], arn) && scene.exists(*alarm))
        .map(|alarm| Alarm {
            name: alarm.id.to_owned(),
            visibility: queue.visibility.clone(),
            threshold: scene
                .number(alarm.properties, &["Threshold"])
                .map(Option::unwrap_or_default),
        })
        .collect()
}

/// Returns whether an alarm shows messages in a dead-letter queue.
pub(super) fn has_alarm(scene: &Scene<'_>, arn: &Value) -> Read<bool> {
    let shows = |metric: &Value| watches(scene, metric, &DEAD_LETTER_METRICS, arn);
    let read = |alarm: Resource<'_>| {
        let parts = scene.list(alarm.properties, &["Metrics"]);
        if shows(alarm.properties)
            || parts
                .iter()
                .any(|part| shows(&scene.at(part, &["MetricStat", "Metric"])))
        {
            return Ok(scene.exists(alarm));
        }
        if parts
            .iter()
            .any(|part| scene.spell_at(part, &["Expression"]).contains("AWS/SQS"))
        {
            return Err(Unread(format!(
                "the query of {} may cover the dead-letter queue",
                alarm.id
            )));
        }
        Ok(false)
    };
    let alarms = scene
        .document
        .resources(ALARM)
        .map(|alarm| scene.trial(|| read(alarm)));
    // A queue of another stack may have its alarm there.
    any(alarms.chain([scene.target(&QUEUE, arn).map(|_| false)]))
}

/// Returns whether a metric filter counts the failed outcomes in a function's log.
pub(super) fn counts_failures(scene: &Scene<'_>, function: Resource<'_>) -> Read<bool> {
    let log = scene.at(function.properties, &["LoggingConfig"]);
    if scene.text(&log, &["LogFormat"])?.as_deref() != Some("JSON") {
        return Ok(false);
    }
    scene.is_whole(&log)?;
    let group = match scene.spell_at(&log, &["LogGroup"]) {
        name if name.is_empty() => format!("/aws/lambda/{}", scene.name(&FUNCTION, function)),
        name => name,
    };
    let term = format!("$.fields.outcome={}", Outcome::Failed);
    let filters = scene.document.resources(&["AWS::Logs::MetricFilter"]);
    any(filters
        .filter(|filter| {
            scene.trial(|| scene.spell_at(filter.properties, &["LogGroupName"]) == group)
        })
        .map(|filter| {
            let pattern = scene.text(filter.properties, &["FilterPattern"]);
            let counts = pattern.and_then(|text| {
                let text = text.unwrap_or_default().replace([' ', '"'], "");
                match text.contains(&term) {
                    true if text.contains("&&") => Err(Unread(format!(
                        "the pattern of {} may count only some failures",
                        filter.id
                    ))),
                    counts => Ok(counts),
                }
            });
            all([counts, Ok(scene.exists(filter))])
        }))
}
