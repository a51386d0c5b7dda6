//! Writes a part of a template in YAML's flow style, so that a finding can show it in one line.

use serde_json::Value;

use super::tree::{intrinsic, is_no, is_yes};

/// Writes a value as one line of YAML, which can stand within a list or a map.
pub(super) fn flow(value: &Value) -> String {
    // A short form can't directly follow another. For a function that takes a map, such as
    // `Fn::GetStackOutput`, only the long form can have short forms inside it.
    if let Some((function, argument)) =
        intrinsic(value).filter(|(_, argument)| !argument.is_object())
    {
        let tag = function.trim_prefix("Fn::");
        return format!("!{tag} {}", flow(argument));
    }
    match value {
        Value::String(text) => scalar(text),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(flow)).join(", ")),
        Value::Object(all) => {
            let member = |(name, value): (&String, _)| format!("{}: {}", scalar(name), flow(value));
            format!(
                "{{ {} }}",
                Vec::from_iter(all.iter().map(member)).join(", ")
            )
        }
        other => other.to_string(),
    }
}

/// Writes a string, in quotes unless it is a name that YAML 1.1 reads as a string.
fn scalar(text: &str) -> String {
    let is_name = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.ends_with(|c: char| c.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c));
    if is_name && !is_yes(text) && !is_no(text) && !text.eq_ignore_ascii_case("null") {
        text.to_owned()
    } else {
        Value::from(text).to_string()
    }
}
