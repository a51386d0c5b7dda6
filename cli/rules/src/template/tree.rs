//! Looks into a parsed template: its strings, truth values, lists, maps and intrinsic functions.

use serde_json::Value;

/// Returns a value as text. CloudFormation accepts a number or a boolean wherever it expects a
/// text.
pub(super) fn to_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Returns whether a string is a spelling of `true` in YAML 1.1.
pub(super) fn is_yes(text: &str) -> bool {
    matches!(&*text.to_ascii_lowercase(), "true" | "yes" | "on")
}

/// Returns whether a string is a spelling of `false` in YAML 1.1.
pub(super) fn is_no(text: &str) -> bool {
    matches!(&*text.to_ascii_lowercase(), "false" | "no" | "off")
}

/// Returns whether two strings spell the same truth value in YAML 1.1.
pub(super) fn is_same_truth(left: &str, right: &str) -> bool {
    (is_yes(left) && is_yes(right)) || (is_no(left) && is_no(right))
}

/// Returns the items of a list. A single value is a list of one, as in policies.
pub(super) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        single => std::slice::from_ref(single),
    }
}

/// Returns the members of a map, or none.
pub(super) fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Visits the members of all maps within a value.
pub(super) fn walk<'a>(value: &'a Value, visit: &mut impl FnMut(&'a str, &'a Value)) {
    for (name, member) in members(value) {
        visit(name, member);
        walk(member, visit);
    }
    for item in value.as_array().into_iter().flatten() {
        walk(item, visit);
    }
}

/// Returns the name and the argument of an intrinsic function.
pub(super) fn intrinsic(value: &Value) -> Option<(&str, &Value)> {
    let members = value.as_object().filter(|members| members.len() == 1)?;
    let (name, argument) = members.iter().next()?;
    let is_function = name.starts_with("Fn::") || name == "Ref" || name == "Condition";
    is_function.then_some((name.as_str(), argument))
}
