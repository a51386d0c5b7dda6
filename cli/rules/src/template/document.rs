//! Applies a template's transforms, so that the other modules see plain resources. It unrolls
//! loops, merges `Globals` into functions, and adds the connectors and queues that SAM would
//! create.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::budget::Budget;
use super::events::flatten;
use super::parameters::{self, Parameter};
use super::tree::{intrinsic, is_yes, items, members, to_text, walk};
use crate::model::Unread;
use crate::settings::Settings;

pub(super) const SAM_FUNCTION: &str = "AWS::Serverless::Function";
pub(super) const CONNECTOR: &str = "AWS::Serverless::Connector";
pub(super) const SUBSCRIPTION: &str = "SqsSubscription";
/// Suffixes of resource types, such as nested stacks, that create resources which are not in this
/// template.
const NESTED: [&str; 3] = [
    "::CloudFormation::Stack",
    "::Serverless::Application",
    "::MODULE",
];
/// The maximum number of iterations of all loops together. A stack has at most 500 resources.
const MAX_ROUNDS: usize = 10_000;

/// A template, ready to be read with values for its parameters.
pub(super) struct Document<'a> {
    pub(super) root: &'a Value,
    pub(super) settings: &'a Settings,
    pub(super) parameters: BTreeMap<&'a str, Parameter>,
    /// The limit that an expression has exceeded in some scene. No result counts then.
    pub(super) exceeded: OnceCell<String>,
    by_kind: BTreeMap<&'a str, Vec<Resource<'a>>>,
}

/// A resource and its logical id.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resource<'a> {
    pub(super) id: &'a str,
    pub(super) kind: &'a str,
    pub(super) condition: Option<&'a str>,
    pub(super) metadata: &'a Value,
    pub(super) properties: &'a Value,
}

impl<'a> Resource<'a> {
    fn new((id, resource): (&'a String, &'a Value)) -> Self {
        Self {
            id,
            kind: resource["Type"].as_str().unwrap_or_default(),
            condition: resource["Condition"].as_str(),
            metadata: &resource["Metadata"],
            properties: &resource["Properties"],
        }
    }

    /// Returns the events of these types that a SAM function has.
    pub(super) fn events(self, kinds: &'static [&'static str]) -> impl Iterator<Item = Self> {
        members(&self.properties["Events"]).filter_map(move |(id, event)| {
            let kind = event["Type"].as_str()?;
            let properties = &event["Properties"];
            kinds.contains(&kind).then_some(Self {
                id,
                kind,
                properties,
                condition: event["Condition"].as_str(),
                ..self
            })
        })
    }
}

impl<'a> Document<'a> {
    /// Reads the result of [`transformed`].
    pub(super) fn new(root: &'a Value, settings: &'a Settings) -> Self {
        let mut by_kind = BTreeMap::<_, Vec<_>>::new();
        for resource in members(&root["Resources"]).map(Resource::new) {
            by_kind.entry(resource.kind).or_default().push(resource);
        }
        Self {
            root,
            settings,
            parameters: parameters::read(root, settings),
            exceeded: OnceCell::new(),
            by_kind,
        }
    }

    pub(super) fn resource(&self, id: &str) -> Option<Resource<'a>> {
        self.root["Resources"]
            .as_object()?
            .get_key_value(id)
            .map(Resource::new)
    }

    /// Returns the resources of these types, including those that exist only under a condition.
    pub(super) fn resources(
        &self,
        kinds: &'static [&'static str],
    ) -> impl Iterator<Item = Resource<'a>> {
        kinds
            .iter()
            .filter_map(|kind| self.by_kind.get(*kind))
            .flatten()
            .copied()
    }

    /// Returns the parts whose content is not in the template.
    pub(super) fn unread(&self) -> Vec<(String, Unread)> {
        let later = || {
            Unread("CloudFormation expands it at deployment; run `doctor` on the stack".to_owned())
        };
        let mut unread = Vec::new();
        if members(self.root)
            .chain(members(&self.root["Globals"]))
            .any(|(name, _)| is_macro(name))
        {
            unread.push(("an included section".to_owned(), later()));
        }
        for name in items(&self.root["Transform"]).iter().map(to_text) {
            if !name.starts_with("AWS::") {
                unread.push((format!("the macro {name}"), later()));
            }
        }
        for Resource {
            id,
            kind,
            properties,
            ..
        } in members(&self.root["Resources"]).map(Resource::new)
        {
            let mut has_macro = is_macro(id)
                || members(&self.root["Resources"][id]).any(|(name, _)| is_macro(name));
            walk(&properties["Events"], &mut |name, _| {
                has_macro |= is_macro(name)
            });
            if has_macro || members(properties).any(|(name, _)| is_macro(name)) {
                unread.push((id.to_owned(), later()));
            } else if kind == SAM_FUNCTION
                && members(&properties["Events"]).any(|(_, event)| !event["Type"].is_string())
            {
                unread.push((
                    id.to_owned(),
                    Unread("the Type of an event can't be read".to_owned()),
                ));
            } else if kind.is_empty() {
                unread.push((id.to_owned(), Unread("it has no Type".to_owned())));
            } else if NESTED.iter().any(|end| kind.ends_with(end)) {
                let why = format!("it is an {kind}, whose template is another one");
                unread.push((id.to_owned(), Unread(why)));
            }
        }
        unread
    }
}

/// Returns whether a key of a map is a macro, which CloudFormation replaces with other keys.
pub(super) fn is_macro(name: &str) -> bool {
    name == "Fn::Transform" || name.starts_with("Fn::ForEach")
}

/// Applies the parts of `AWS::LanguageExtensions` and SAM that change the form of a template.
pub(super) fn transformed(root: &Value, settings: &Settings) -> Result<Value, String> {
    let budget = &Budget::default();
    let mut result = Loops {
        root,
        settings,
        budget,
        rounds: 0,
    }
    .unroll(root)?;
    let has_extensions = items(&root["Transform"]).contains(&"AWS::LanguageExtensions".into());
    let globals = result["Globals"]["Function"].clone();
    let mut conditions = result["Conditions"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    let Some(resources) = result["Resources"].as_object_mut() else {
        return Ok(result);
    };
    let mut added = Map::new();
    for (id, resource) in resources.iter_mut() {
        for (name, connector) in members(&resource["Connectors"]) {
            let source = json!({"Type": CONNECTOR, "Properties": {"Source": {"Id": id}}});
            added.insert(
                format!("{id}{name}"),
                merged(&source, connector, false, budget)?,
            );
        }
        if resource["Type"] == SAM_FUNCTION {
            budget.spend_on(&globals)?;
            let ignored = items(&resource["IgnoreGlobals"]);
            let mut globals = globals.as_object().cloned().unwrap_or_default();
            globals.retain(|name, _| !ignored.iter().any(|entry| entry == "*" || entry == name));
            resource["Properties"] = merged(
                &globals.into(),
                &resource["Properties"],
                has_extensions,
                budget,
            )?;
            spread_condition(resource);
            flatten(id, resource, &mut conditions);
            let events = resource
                .pointer_mut("/Properties/Events")
                .and_then(Value::as_object_mut);
            for (name, event) in events.into_iter().flatten() {
                let condition = event.get("Condition").cloned();
                spread_condition(event);
                subscribe(event, format!("{id}{name}Queue"), &mut added);
                if let Some(condition) = condition {
                    event["Condition"] = condition;
                }
            }
        } else {
            spread_condition(resource);
        }
    }
    resources.extend(added);
    result["Conditions"] = conditions.into();
    Ok(result)
}

/// Moves an `Fn::If` that wraps all `Properties` into each property that differs between its
/// branches. Each property can then be looked up by its name.
fn spread_condition(holder: &mut Value) {
    fn spread(properties: &Value) -> Option<Map<String, Value>> {
        let [condition, then, otherwise] = items(&properties["Fn::If"]) else {
            if intrinsic(properties).is_some() {
                return None;
            }
            return properties.as_object().cloned();
        };
        let then = spread(then)?;
        let otherwise = spread(otherwise)?;
        let either = |name: &String| match (then.get(name), otherwise.get(name)) {
            (Some(first), Some(second)) if first == second => (name.clone(), first.clone()),
            (first, second) => {
                let none = &json!({"Ref": "AWS::NoValue"});
                let branches = [condition, first.unwrap_or(none), second.unwrap_or(none)];
                (name.clone(), json!({"Fn::If": branches}))
            }
        };
        Some(then.keys().chain(otherwise.keys()).map(either).collect())
    }
    if let Some(properties) = holder.get_mut("Properties")
        && let Some(members) = spread(properties)
    {
        *properties = members.into();
    }
}

/// Turns an SNS event with an `SqsSubscription` into an SQS event. Unless the subscription names a
/// queue, this also adds the queue that SAM would create.
fn subscribe(event: &mut Value, id: String, added: &mut Map<String, Value>) {
    let subscription = &event["Properties"][SUBSCRIPTION];
    let queue = match subscription.get("QueueArn") {
        Some(arn) => arn.clone(),
        None if is_yes(&to_text(subscription)) => {
            added.insert(id.clone(), json!({"Type": "AWS::SQS::Queue"}));
            json!({"Fn::GetAtt": [id, "Arn"]})
        }
        // An intrinsic function decides the type of the event, so it is reported as unread.
        None if intrinsic(subscription).is_some() => return event["Type"] = Value::Null,
        None => return,
    };
    let size = &subscription["BatchSize"];
    let enabled = &subscription["Enabled"];
    let properties =
        json!({"Queue": queue, "BatchSize": size, "Enabled": enabled, SUBSCRIPTION: true});
    *event = json!({"Type": "SQS", "Properties": properties});
}

/// Merges maps by their members, and appends lists, [as SAM does][globals]. Of other values, the
/// second counts. `AWS::LanguageExtensions` chooses the branch of an `Fn::If` before SAM merges.
///
/// [globals]: https://docs.aws.amazon.com/serverless-application-model/latest/developerguide/sam-specification-template-anatomy-globals.html
fn merged(
    all: &Value,
    own: &Value,
    has_extensions: bool,
    budget: &Budget,
) -> Result<Value, String> {
    let merge = |all, own| merged(all, own, has_extensions, budget);
    let is_map = |value| intrinsic(value).is_none_or(|(name, _)| is_macro(name));
    Ok(match (all, own) {
        (all, Value::Null) => all.clone(),
        (Value::Object(members), Value::Object(own_members)) if is_map(all) && is_map(own) => {
            let mut members = members.clone();
            for (name, own) in own_members {
                members.insert(name.clone(), merge(&all[name], own)?);
            }
            Value::Object(members)
        }
        (Value::Array(all), Value::Array(own)) => all.iter().chain(own).cloned().collect(),
        (Value::Object(_), Value::Object(_)) if has_extensions => {
            match (items(&all["Fn::If"]), items(&own["Fn::If"])) {
                (_, [name, then, otherwise]) => {
                    budget.spend_on(all)?;
                    json!({"Fn::If": [name, merge(all, then)?, merge(all, otherwise)?]})
                }
                ([name, then, otherwise], _) if is_map(own) => {
                    budget.spend_on(own)?;
                    json!({"Fn::If": [name, merge(then, own)?, merge(otherwise, own)?]})
                }
                _ => own.clone(),
            }
        }
        _ => own.clone(),
    })
}

struct Loops<'a> {
    root: &'a Value,
    settings: &'a Settings,
    budget: &'a Budget,
    rounds: usize,
}

impl Loops<'_> {
    /// Replaces each `Fn::ForEach` whose list is known with its members.
    fn unroll(&mut self, value: &Value) -> Result<Value, String> {
        let all = match value {
            Value::Object(all) => all,
            Value::Array(items) => return items.iter().map(|item| self.unroll(item)).collect(),
            _ => return Ok(value.clone()),
        };
        let mut result = Map::new();
        for (name, member) in all {
            if !name.starts_with("Fn::ForEach::") {
                result.insert(name.clone(), self.unroll(member)?);
            } else if let Some(list) = self.texts(&member[1])
                && self.rounds < MAX_ROUNDS
            {
                self.rounds += list.len();
                for item in list {
                    let body = with_item(&member[2], &to_text(&member[0]), &item, self.budget)?;
                    let round = self.unroll(&body)?;
                    result.extend(round.as_object().cloned().unwrap_or_default());
                }
            } else {
                result.insert(name.clone(), member.clone());
            }
        }
        Ok(result.into())
    }

    /// Reads the list of a loop. A parameter has its given value or its default.
    fn texts(&self, value: &Value) -> Option<Vec<String>> {
        match (intrinsic(value), value) {
            (Some(("Ref", name)), _) => {
                let usual = parameters::usual(self.root, self.settings, name.as_str()?)?;
                Some(parameters::split(&usual))
            }
            (Some(("Fn::FindInMap", path)), _) => {
                let found = self
                    .texts(path)?
                    .iter()
                    .fold(&self.root["Mappings"], |map, key| &map[key]);
                Some(found.as_array()?.iter().map(to_text).collect())
            }
            (_, Value::Array(items)) => items
                .iter()
                .map(|item| Some(self.texts(item)?.join(",")))
                .collect(),
            (_, Value::Object(_) | Value::Null) => None,
            _ => Some(vec![to_text(value)]),
        }
    }
}

/// Returns the body of a loop for one item.
fn with_item(
    value: &Value,
    identifier: &str,
    item: &str,
    budget: &Budget,
) -> Result<Value, String> {
    let fill = |text: &str| {
        let uses = text.matches(&format!("{{{identifier}}}")).count();
        budget.spend(uses.saturating_mul(item.len()).saturating_add(text.len()))?;
        let plain: String = item.chars().filter(char::is_ascii_alphanumeric).collect();
        let text = text.replace(&format!("${{{identifier}}}"), item);
        Ok::<_, String>(text.replace(&format!("&{{{identifier}}}"), &plain))
    };
    let within = |value| with_item(value, identifier, item, budget);
    match value {
        _ if value["Ref"] == identifier => budget.spend(item.len()).map(|()| item.into()),
        Value::String(text) => fill(text).map(Value::from),
        Value::Array(items) => budget
            .spend(0)
            .and_then(|()| items.iter().map(within).collect()),
        Value::Object(all) => match value["Fn::Sub"].as_str().map(fill).transpose()? {
            Some(text) if !text.contains("${") => Ok(text.into()),
            _ => budget.spend(0).and_then(|()| {
                all.iter()
                    .map(|(name, member)| Ok((fill(name)?, within(member)?)))
                    .collect()
            }),
        },
        _ => budget.spend(0).map(|()| value.clone()),
    }
}
