//! Names in the properties of resources that tie a template to one region, account or partition.

use serde_json::Value;

use super::tree::{items, members, to_text, walk};
use crate::model::FixedName;

/// Returns each hard-coded Region, account and partition. Those in conditions and maps don't count,
/// because they are there to make the template fit several Regions. Nor does the ARN of a layer,
/// which often belongs to another publisher, whose account and version can differ in each Region.
pub(super) fn fixed_names(root: &Value) -> Vec<FixedName> {
    let mut found = Vec::new();
    for (id, resource) in members(&root["Resources"]) {
        let mut properties = resource["Properties"].clone();
        // `Fn::Join` may split the ARN of a function's layer into parts.
        if let Some(properties) = properties.as_object_mut() {
            properties.remove("Layers");
        }
        walk(&properties, &mut |name, value| {
            if name.ends_with("Description") || matches!(name, "Region" | "Fn::FindInMap") {
                return;
            }
            let texts = items(value)
                .iter()
                .flat_map(items)
                .filter(|item| item.is_string() || item.is_number());
            for text in texts.map(to_text).filter(|text| !text.contains(":layer:")) {
                let mut before = "";
                for word in text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-') {
                    let fixed = replacement(before, word).map(|(text, instead)| FixedName {
                        resource: id.clone(),
                        text,
                        instead,
                    });
                    found.extend(fixed.filter(|fixed| !found.contains(fixed)));
                    before = word;
                }
            }
        });
    }
    found
}

fn replacement(before: &str, word: &str) -> Option<(String, &'static str)> {
    if before == "arn" && word.starts_with("aws") {
        Some((format!("arn:{word}"), "arn:${AWS::Partition}"))
    } else if word.len() == 12 && word.bytes().all(|digit| digit.is_ascii_digit()) {
        Some((word.to_owned(), FixedName::OWN_ACCOUNT))
    } else {
        is_region(word).then(|| (word.to_owned(), "${AWS::Region}"))
    }
}

/// Returns whether a word has the form of a Region, such as `mx-central-1` or `us-gov-west-1`. Only
/// the form is tested, so future Regions match too.
fn is_region(word: &str) -> bool {
    let parts: Vec<&str> = word.split('-').collect();
    let ([area, direction, number] | [area, _, direction, number]) = parts.as_slice() else {
        return false;
    };
    (area.len() == 2 || *area == "eusc")
        && ["north", "south", "east", "west", "central"]
            .iter()
            .any(|prefix| direction.starts_with(prefix))
        && number.parse::<u8>().is_ok()
}
