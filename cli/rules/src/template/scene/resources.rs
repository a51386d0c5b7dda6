//! The names and ARNs of resources, and the resource behind a reference, a name or an ARN.

use serde_json::Value;

use super::Scene;
use super::unknown::Origin;
use crate::model::{Read, Unread};
use crate::template::document::{Resource, SAM_FUNCTION};
use crate::template::tree::to_text;

/// A kind of resource that others refer to.
pub(crate) struct Kind {
    pub(crate) types: &'static [&'static str],
    noun: &'static str,
    /// The property with its name.
    property: &'static str,
    service: &'static str,
    /// The text before its name in an ARN.
    prefix: &'static str,
}

pub(crate) const FUNCTION: Kind = Kind {
    types: &[SAM_FUNCTION, "AWS::Lambda::Function"],
    noun: "function",
    property: "FunctionName",
    service: "lambda",
    prefix: "function:",
};
pub(crate) const QUEUE: Kind = Kind {
    types: &["AWS::SQS::Queue"],
    noun: "queue",
    property: "QueueName",
    service: "sqs",
    prefix: "",
};
pub(crate) const TABLE: Kind = Kind {
    types: &[
        "AWS::DynamoDB::Table",
        "AWS::DynamoDB::GlobalTable",
        "AWS::Serverless::SimpleTable",
    ],
    noun: "table",
    property: "TableName",
    service: "dynamodb",
    prefix: "table/",
};
pub(crate) const STREAM: Kind = Kind {
    types: &["AWS::Kinesis::Stream"],
    noun: "stream",
    property: "Name",
    service: "kinesis",
    prefix: "stream/",
};
pub(crate) const ROLE: Kind = Kind {
    types: &["AWS::IAM::Role"],
    noun: "role",
    property: "RoleName",
    service: "iam",
    prefix: "role/",
};
pub(crate) const MANAGED_POLICY: Kind = Kind {
    types: &["AWS::IAM::ManagedPolicy"],
    noun: "policy",
    property: "ManagedPolicyName",
    service: "iam",
    prefix: "policy/",
};
const LOG_GROUP: Kind = Kind {
    types: &["AWS::Logs::LogGroup"],
    noun: "log group",
    property: "LogGroupName",
    service: "logs",
    prefix: "log-group:",
};

impl Kind {
    /// Returns the name within an ARN, without a path, an alias or a stream. A name stays as it is.
    pub(crate) fn name_in<'t>(&self, text: &'t str) -> &'t str {
        let is_arn = text.split(':').nth(2) == Some(self.service);
        let rest = text
            .split_once(self.prefix)
            .filter(|(before, _)| before.ends_with(':'));
        let name = match self.service {
            "lambda" => rest.map_or(text, |(_, rest)| rest).split(':').next(),
            "sqs" | "iam" if is_arn => text.rsplit([':', '/']).next(),
            _ if is_arn => rest.and_then(|(_, rest)| rest.split('/').next()),
            _ => None,
        };
        name.unwrap_or(text)
    }

    /// Returns the ARN for a name in a partition, a Region and an account.
    pub(crate) fn arn_in(&self, [partition, region, account]: [&str; 3], name: &str) -> String {
        let service = self.service;
        let prefix = self.prefix;
        format!("arn:{partition}:{service}:{region}:{account}:{prefix}{name}")
    }
}

impl<'a> Scene<'a> {
    /// Returns the text that a value has in a deployment, with its unknown parts.
    pub(crate) fn spell(&self, value: &Value) -> String {
        let text = self.spell_resolved(self.resolve(value));
        self.spend(text.len()).map_or_default(|()| text)
    }

    fn spell_resolved(&self, value: Value) -> String {
        let Some((id, attribute)) = reference(&value) else {
            return if value.is_null() {
                String::new()
            } else {
                to_text(&value)
            };
        };
        let name = [id, attribute].join(".");
        let name = name.trim_end_matches('.');
        match self.within(format!("the name {name}"), || self.attribute(id, attribute)) {
            Ok(Some(text)) => text,
            Ok(None) => self.later(Origin::Outside, name),
            Err(why) => self.unreadable(name, &why),
        }
    }

    /// Returns an attribute of a resource. The empty attribute is the value of `Ref`.
    fn attribute(&self, id: &str, attribute: &str) -> Option<String> {
        let generated = || self.later(Origin::Generated, &format!("the name of {id}"));
        let Some(resource) = self.document.resource(id) else {
            // SAM adds resources whose ids begin with that of their function.
            return self
                .document
                .resources(&[SAM_FUNCTION])
                .find_map(|function| match id.strip_prefix(function.id)? {
                    "Role" if attribute == "Arn" => Some(self.arn(&ROLE, &generated())),
                    "Role" => Some(generated()),
                    rest if rest.starts_with("Alias") => self.attribute(function.id, "Alias"),
                    _ => None,
                });
        };
        let property = |name| self.spell_at(resource.properties, &[name]);
        match (resource.kind, attribute) {
            ("AWS::Lambda::Alias" | "AWS::Lambda::Version", "" | "AliasArn" | "FunctionArn") => {
                let function = self.arn(&FUNCTION, FUNCTION.name_in(&property("FunctionName")));
                return Some(format!("{function}:{}", generated()));
            }
            ("AWS::Kinesis::StreamConsumer", "" | "ConsumerARN") => {
                return Some(format!(
                    "{}/consumer/{}",
                    property("StreamARN"),
                    generated()
                ));
            }
            ("AWS::SSM::Parameter", "Value") => return Some(property("Value")),
            _ => {}
        }
        let kinds = [
            FUNCTION,
            QUEUE,
            TABLE,
            STREAM,
            ROLE,
            MANAGED_POLICY,
            LOG_GROUP,
        ];
        let kind = kinds
            .iter()
            .find(|kind| kind.types.contains(&resource.kind))?;
        let name = self.name(kind, resource);
        Some(match (kind.noun, attribute) {
            (_, "Arn") | ("policy", "" | "PolicyArn") => self.arn(kind, &name),
            (_, "StreamArn") => format!("{}/stream/{}", self.arn(kind, &name), generated()),
            (_, "Alias" | "Version") => format!("{}:{}", self.arn(kind, &name), generated()),
            ("queue", "" | "QueueUrl") => format!("https://sqs/account/{name}"),
            (_, "" | "QueueName") => name,
            _ => return None,
        })
    }

    /// Returns the name that a resource has in the account.
    pub(crate) fn name(&self, kind: &Kind, resource: Resource<'_>) -> String {
        match self.spell_at(resource.properties, &[kind.property]) {
            name if name.is_empty() => {
                self.later(Origin::Generated, &format!("the name of {}", resource.id))
            }
            name => name,
        }
    }

    /// Returns the ARN for a name. An ARN stays as it is.
    pub(crate) fn arn(&self, kind: &Kind, name: &str) -> String {
        if name.starts_with("arn:") {
            return name.to_owned();
        }
        self.arn_ending_in(kind, name)
    }

    /// Returns the ARN that ends in this text, whatever it is. SAM's policy templates make theirs
    /// so.
    pub(crate) fn arn_ending_in(&self, kind: &Kind, name: &str) -> String {
        let [partition, region, account] = ["AWS::Partition", "AWS::Region", "AWS::AccountId"]
            .map(|name| to_text(&self.reference(name)));
        kind.arn_in([&partition, &region, &account], name)
    }

    /// Returns whether two resolved names or ARNs are those of one queue.
    pub(crate) fn is_same_queue(&self, left: &Value, right: &Value) -> bool {
        let id = |value: &Value| {
            let found = self.document.resource(resource_id(value)?)?;
            QUEUE.types.contains(&found.kind).then_some(found.id)
        };
        // The name of an unrelated queue stays unread, because its parameters would multiply the
        // scenes.
        id(left)
            .zip(id(right))
            .is_none_or(|(left, right)| left == right)
            && QUEUE.name_in(&self.spell(left)) == QUEUE.name_in(&self.spell(right))
    }

    /// Returns the resource that a value points at.
    ///
    /// # Errors
    ///
    /// If it points elsewhere.
    pub(crate) fn target(&self, kind: &Kind, value: &Value) -> Read<Resource<'a>> {
        let value = self.resolve(value);
        let direct = resource_id(&value).and_then(|id| self.document.resource(id));
        if let Some(found) =
            direct.filter(|resource| kind.types.contains(&resource.kind) && self.exists(*resource))
        {
            return Ok(found);
        }
        let text = self.spell(&value);
        // Another account or region may use the same name.
        let is_elsewhere = kind.service != "iam"
            && text.starts_with("arn:")
            && self.covers(&self.arn(kind, "*"), &text) == Ok(false);
        let mut all = self.document.resources(kind.types);
        let found = all.find(|resource| {
            self.trial(|| self.name(kind, *resource) == kind.name_in(&text))
                && self.exists(*resource)
        });
        if !is_elsewhere && let Some(found) = found {
            return Ok(found);
        }
        let name = self.shown(&text);
        let noun = kind.noun;
        Err(Unread(format!(
            "the {noun} {name:?} is not in this template; run `doctor` on the stack"
        )))
    }
}

/// Returns the logical id and the attribute in a resolved reference.
fn reference(value: &Value) -> Option<(&str, &str)> {
    match value["Ref"].as_str() {
        Some(name) => Some(name.split_once('.').unwrap_or((name, ""))),
        None => value["Fn::GetAtt"][0]
            .as_str()
            .zip(value["Fn::GetAtt"][1].as_str()),
    }
}

/// Returns the logical id in a resolved reference.
pub(crate) fn resource_id(value: &Value) -> Option<&str> {
    reference(value).map(|(id, _)| id)
}
