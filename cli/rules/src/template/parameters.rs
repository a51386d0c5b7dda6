//! The values with which each parameter is checked.

use std::collections::BTreeMap;

use serde_json::Value;

use super::tree::{items, members, to_text, walk};
use crate::model::Unread;
use crate::settings::Settings;

/// A parameter of a template.
pub(super) struct Parameter {
    /// The values to check, the default first. The list is empty if only a deployment knows the
    /// value. `None` stands for any value that no condition mentions.
    pub(super) values: Vec<Option<String>>,
    /// Whether a deployment may pass a value that none of `values` represents.
    pub(super) has_other_values: bool,
    pub(super) is_list: bool,
    /// Whether the default is the name of an entry in the Parameter Store, and not the value
    /// itself.
    pub(super) is_stored: bool,
    /// Whether the parameter selects a variant of the template, or has no default. Rules that only
    /// warn are then checked with all its values, and not only with the first.
    pub(super) is_switch: bool,
}

pub(super) fn read<'a>(root: &'a Value, settings: &Settings) -> BTreeMap<&'a str, Parameter> {
    let compared = compared(root);
    let keys = keys(root);
    let indirect = indirect(root);
    let read_parameter = |name: &str, declared: &Value| {
        let texts_in = |all: &[(&str, String)]| -> Vec<String> {
            all.iter()
                .filter(|(parameter, _)| *parameter == name)
                .map(|(_, text)| text.clone())
                .collect()
        };
        let is_indirect = declared["Type"] != "Number"
            && [format!(r#""Ref":"{name}""#), format!("${{{name}}}")]
                .iter()
                .any(|usage| indirect.contains(usage));
        let mut is_switch =
            is_indirect || declared["Default"].is_null() || !texts_in(&keys).is_empty();
        walk(&root["Conditions"], &mut |key, value| {
            is_switch |= key == "Ref" && value == name
        });
        let is_list = to_text(&declared["Type"]).contains("List");
        let is_stored = is_stored(declared);
        let values: Vec<_> = if is_list || is_stored || settings.parameters.contains_key(name) {
            usual(root, settings, name).into_iter().map(Some).collect()
        } else {
            allowed(declared, &texts_in(&compared), &texts_in(&keys), |values| {
                is_indirect
                    || (values
                        .iter()
                        .all(|value| texts_in(&compared).contains(value))
                        && !is_always_a_key(root, name))
            })
        };
        Parameter {
            has_other_values: declared["AllowedValues"].is_null()
                && !settings.parameters.contains_key(name)
                && values.last().is_some_and(Option::is_some),
            values,
            is_list,
            is_stored,
            is_switch,
        }
    };
    members(&root["Parameters"])
        .map(|(name, declared)| (name.as_str(), read_parameter(name, declared)))
        .collect()
}

/// Returns the given value of a parameter, or its default.
pub(super) fn usual(root: &Value, settings: &Settings, name: &str) -> Option<String> {
    let declared = &root["Parameters"][name];
    let default = if is_stored(declared) {
        None
    } else {
        declared.get("Default")
    };
    settings
        .parameters
        .get(name)
        .cloned()
        .or_else(|| default.map(to_text))
}

/// Returns whether a parameter's `AllowedValues` permit this value. For an SSM parameter they list
/// names in the Parameter Store, and so do not limit the value.
pub(super) fn takes(declared: &Value, value: &str) -> bool {
    let all = items(&declared["AllowedValues"]);
    let is_listed = |value: &str| all.iter().any(|allowed| to_text(allowed) == value);
    let is_list = to_text(&declared["Type"]).contains("List");
    all.is_empty()
        || is_stored(declared)
        || is_listed(value)
        || (is_list && split(value).iter().all(|item| is_listed(item)))
}

/// Splits the value of a parameter that is a list.
pub(super) fn split(list: &str) -> Vec<String> {
    list.split(',').map(|item| item.trim().to_owned()).collect()
}

fn is_stored(declared: &Value) -> bool {
    to_text(&declared["Type"]).starts_with("AWS::SSM::Parameter::Value")
}

fn allowed(
    declared: &Value,
    compared: &[String],
    keys: &[String],
    are_too_few: impl Fn(&[String]) -> bool,
) -> Vec<Option<String>> {
    let texts = |name| items(&declared[name]).iter().map(to_text);
    let mut all: Vec<String> = texts("Default").chain(texts("AllowedValues")).collect();
    let is_open = declared["AllowedValues"].is_null();
    if is_open {
        let limits: Vec<String> = texts("MinValue").chain(texts("MaxValue")).collect();
        if all.is_empty() && limits.len() < 2 {
            return Vec::new();
        }
        all.extend([&limits, compared, keys].concat());
    }
    let needs_another = is_open && are_too_few(&all);
    let mut values = Vec::new();
    for value in all
        .into_iter()
        .map(Some)
        .chain(needs_another.then_some(None))
    {
        if !values.contains(&value) {
            values.push(value);
        }
    }
    values
}

/// Returns whether a parameter is the key of an unconditional `Fn::FindInMap`. Only the keys of
/// that map are then valid values.
fn is_always_a_key(value: &Value, name: &str) -> bool {
    // Only resources and outputs count. Every event has a condition, which mostly holds.
    let is_event = value["Type"]
        .as_str()
        .is_some_and(|kind| !kind.contains("::"));
    if value["Condition"].is_string() && !is_event {
        return false;
    }
    let mut parts = members(value)
        .filter(|(key, _)| *key != "Fn::If")
        .flat_map(|(_, member)| items(member))
        .chain(value.as_array().into_iter().flatten());
    // A fourth part is a default, which stands for all other keys.
    matches!(items(&value["Fn::FindInMap"]), path @ [_, _, _] if path.iter().any(|key| key["Ref"] == name))
        || parts.any(|part| is_always_a_key(part, name))
}

/// Returns the loops whose list depends on a parameter with several values. Only its default is
/// unrolled.
pub(super) fn open_loops(root: &Value, settings: &Settings) -> Vec<(String, Unread)> {
    let all = read(root, settings);
    let mut found = Vec::new();
    walk(&root["Resources"], &mut |id, parts| {
        if !id.starts_with("Fn::ForEach::") {
            return;
        }
        walk(&parts[1], &mut |function, name| {
            let name = to_text(name);
            if function == "Ref"
                && all
                    .get(&*name)
                    .is_some_and(|parameter| parameter.values.len() > 1)
            {
                let why = format!(
                    "its list depends on {name}; check each value with --parameter {name}=VALUE"
                );
                found.push((id.to_owned(), Unread(why)));
            }
        });
    });
    found
}

/// Returns the strings with which conditions compare parameters.
fn compared(root: &Value) -> Vec<(&str, String)> {
    let mut found = Vec::new();
    walk(&root["Conditions"], &mut |function, sides| {
        for (side, other) in [(&sides[0], &sides[1]), (&sides[1], &sides[0])] {
            if function == "Fn::Equals" && !other.is_object() {
                let substituted = || side["Fn::Sub"].as_str()?.strip_circumfix("${", '}');
                found.extend(
                    side["Ref"]
                        .as_str()
                        .or_else(substituted)
                        .map(|name| (name, to_text(other))),
                );
            }
        }
    });
    found
}

/// Returns the keys of the maps in which parameters are looked up.
fn keys(root: &Value) -> Vec<(&str, String)> {
    let mut found = Vec::new();
    walk(root, &mut |function, path| {
        if function != "Fn::FindInMap" {
            return;
        }
        let fits = |part: &Value, key: &str| part.is_object() || to_text(part) == key;
        for (first, row) in members(&root["Mappings"][to_text(&path[0])]) {
            for (second, _) in members(row) {
                if fits(&path[1], first) && fits(&path[2], second) {
                    found.extend(path[1]["Ref"].as_str().map(|name| (name, first.clone())));
                    found.extend(path[2]["Ref"].as_str().map(|name| (name, second.clone())));
                }
            }
        }
    });
    found
}

/// Returns, as JSON, the expressions that choose a branch by a value that [`compared`] and [`keys`]
/// can't find, because it is not a plain parameter.
fn indirect(root: &Value) -> String {
    let mut found = String::new();
    for section in ["Conditions", "Resources"] {
        walk(&root[section], &mut |function, parts| {
            let has_unnamed = match function {
                "Fn::Equals" => parts[0].is_object() && parts[1].is_object(),
                "Fn::FindInMap" => parts[0].is_object() || parts[3].is_object(),
                _ => return,
            };
            // A lookup within it has its own visit. A fourth part is the default, which chooses
            // nothing.
            let parts = items(parts)
                .iter()
                .take(3)
                .filter(|part| part["Fn::FindInMap"].is_null());
            found.extend(
                parts
                    .filter(|part| has_unnamed || part["Ref"].is_null())
                    .map(Value::to_string),
            );
        });
    }
    found
}
