//! Flattens the events of a SAM function that are wrapped in `Fn::If`.

use serde_json::{Map, Value, json};

use super::tree::members;

/// Turns each branch of an `Fn::If` into an event of its own with a `Condition`, as a resource
/// would have. The new conditions are added to `conditions`.
pub(super) fn flatten(id: &str, function: &mut Value, conditions: &mut Map<String, Value>) {
    let own = function
        .get("Condition")
        .map(|name| json!({"Condition": name}));
    let Some(events) = function.pointer_mut("/Properties/Events") else {
        return;
    };
    let mut flat = Map::new();
    for (all, tests) in branches(events, own.as_slice()) {
        for (name, event) in members(all) {
            for (event, tests) in branches(event, &tests) {
                let mut name = name.clone();
                let mut event = event.clone();
                while flat.contains_key(&name) {
                    name += "Else";
                }
                // SAM ignores a `Condition` that is written on an event, so this replaces it.
                if event.is_object() {
                    let condition = format!("of {id}.{name}");
                    event["Condition"] = condition.as_str().into();
                    conditions.insert(condition, json!({"Fn::And": tests}));
                }
                flat.insert(name, event);
            }
        }
    }
    *events = flat.into();
}

/// Returns each value that nested `Fn::If`s can give, with the conditions that lead to it.
fn branches<'a>(value: &'a Value, tests: &[Value]) -> Vec<(&'a Value, Vec<Value>)> {
    match value["Fn::If"].as_array().map(Vec::as_slice) {
        Some([name, then, otherwise]) => {
            let holds = json!({"Condition": name});
            let fails = json!({"Fn::Not": [holds]});
            [(then, holds), (otherwise, fails)]
                .into_iter()
                .flat_map(|(branch, test)| branches(branch, &[tests, &[test]].concat()))
                .collect()
        }
        _ if value["Ref"] == "AWS::NoValue" => Vec::new(),
        _ => vec![(value, tests.to_vec())],
    }
}
