//! Each SAM template that we offer has what `docs/operating.md` and `docs/charges.md` rely on.

use std::collections::BTreeSet;
use std::fs;

use serde_json::{Value, json};

use crate::support::{REPOSITORY, file};

const DAY: u64 = 24 * 60 * 60;

/// The outputs that the runbook reads for one source, each with its value.
type Outputs = Vec<(&'static str, Value)>;

/// A template as JSON, in which `!Ref Queue` is `{ "!Ref": "Queue" }`.
struct Stack {
    path: String,
    template: Value,
}

impl Stack {
    fn all() -> Vec<Self> {
        let mut paths = vec!["starter.yaml".to_owned(), "template.yaml".to_owned()];
        for folder in ["examples", "templates"] {
            for entry in fs::read_dir(format!("{REPOSITORY}/{folder}")).unwrap() {
                let entry = entry.unwrap();
                if entry.path().join("template.yaml").exists() {
                    paths.push(format!(
                        "{folder}/{}/template.yaml",
                        entry.file_name().display()
                    ));
                }
            }
        }
        let read = |path: String| {
            let yaml: yaml_serde::Value = yaml_serde::from_str(&file(&path)).unwrap();
            Self {
                path,
                template: json!(yaml),
            }
        };
        paths.into_iter().map(read).collect()
    }

    /// Returns the name and the properties of each resource of a type.
    fn resources(&self, kind: &str) -> impl Iterator<Item = (&String, &Value)> {
        let all = members(&self.template["Resources"]);
        all.filter(move |(_, resource)| resource["Type"] == kind)
            .map(|(name, resource)| (name, &resource["Properties"]))
    }

    /// Asserts that no message expires unseen in this source queue, and returns its outputs.
    fn check_queue(&self, queue: &str) -> Outputs {
        let (path, properties) = (&self.path, &self.template["Resources"][queue]["Properties"]);
        assert_eq!(
            properties["MessageRetentionPeriod"],
            14 * DAY,
            "{path}: {queue}"
        );
        let alarm = self.resources("AWS::CloudWatch::Alarm").find(|(_, alarm)| {
            alarm["MetricName"] == "ApproximateAgeOfOldestMessage"
                && resource_of(&alarm["Dimensions"][0]["Value"]) == queue
        });
        let (name, alarm) =
            alarm.unwrap_or_else(|| panic!("{path}: {queue} has no alarm on its age"));
        // The template for production derives its threshold from the function's timeout.
        assert!(
            alarm["Threshold"] == DAY || path == "template.yaml",
            "{path}: {name}"
        );

        let dead_letters = &properties["RedrivePolicy"]["deadLetterTargetArn"];
        vec![
            ("QueueUrl", reference(queue)),
            ("DeadLetterQueueUrl", reference(resource_of(dead_letters))),
            ("DeadLetterQueueArn", dead_letters.clone()),
        ]
    }

    /// Returns whether the stack has these outputs, all with the same prefix.
    fn has(&self, wanted: &Outputs) -> bool {
        let outputs = &self.template["Outputs"];
        let mut prefixes = members(outputs).filter_map(|(name, _)| name.strip_suffix(wanted[0].0));
        prefixes.any(|prefix| {
            wanted
                .iter()
                .all(|(name, value)| outputs[format!("{prefix}{name}")]["Value"] == *value)
        })
    }
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn reference(resource: &str) -> Value {
    json!({ "!Ref": resource })
}

fn resource_of(attribute: &Value) -> &str {
    attribute["!GetAtt"]
        .as_str()
        .unwrap()
        .split_once('.')
        .unwrap()
        .0
}

#[test]
fn each_stack_can_be_operated() {
    let mut checked = BTreeSet::new();
    for stack in Stack::all() {
        let path = &stack.path;
        let mut tables = stack.resources("AWS::DynamoDB::Table");
        let records = tables.find(|(_, table)| table["TimeToLiveSpecification"].is_object());
        let mut wanted = vec![vec![(
            "IdempotencyTableName",
            reference(records.unwrap().0),
        )]];
        for (_, pipe) in stack.resources("AWS::Pipes::Pipe") {
            wanted.push(stack.check_queue(resource_of(&pipe["Source"])));
        }
        for (name, function) in stack.resources("AWS::Serverless::Function") {
            for (event_name, event) in members(&function["Events"]) {
                let mut outputs = vec![("MappingId", reference(&format!("{name}{event_name}")))];
                if let Some(queue) = event["Properties"].get("Queue").map(resource_of) {
                    outputs.extend(stack.check_queue(queue));
                } else if event["Properties"].get("Stream").is_none() {
                    continue;
                }
                wanted.push(outputs);
            }
        }
        for outputs in wanted {
            assert!(stack.has(&outputs), "{path} lacks one of {outputs:?}");
            checked.extend(outputs.into_iter().map(|(name, _)| name));
        }
    }

    let runbook = [file("docs/operating.md"), file("docs/charges.md")].concat();
    let calls = runbook.split("$(output ").skip(1);
    let read = BTreeSet::from_iter(calls.filter_map(|rest| rest.split(')').next()));
    assert_eq!(checked, read);
}
