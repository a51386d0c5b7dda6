//! Reorders the members of JSON objects so that the tag of an enum comes before its content.
//!
//! This is for JSON whose members have lost their original order, such as a result that was stored
//! as a DynamoDB map. The tag is the member that names the variant, as in `#[serde(tag = "type")]`.
//! It is always a string, so all strings are moved to the front.

use super::Node;

/// Returns the text with the string members of each object before its other members.
///
/// If an enum's content comes before its tag, serde buffers the content, and can't read integer map
/// keys or 128-bit numbers from that buffer.
pub(crate) fn with_tags_first(text: &str) -> Result<String, serde_json::Error> {
    let mut json = String::with_capacity(text.len());
    write(Node::read(text)?, &mut json)?;
    Ok(json)
}

/// Appends `node` to `json`, with the string members of each object moved to the front.
fn write(node: Node<'_>, json: &mut String) -> Result<(), serde_json::Error> {
    match node {
        Node::Word(text) | Node::Number(text) | Node::Text(text) => *json += text,
        Node::Array(elements) => {
            json.push('[');
            for (at, element) in elements.into_iter().enumerate() {
                *json += if at == 0 { "" } else { "," };
                write(element, json)?;
            }
            json.push(']');
        }
        Node::Object(mut members) => {
            members.sort_by_key(|(_, member)| !matches!(member, Node::Text(_)));
            json.push('{');
            for (at, (name, member)) in members.into_iter().enumerate() {
                *json += if at == 0 { "" } else { "," };
                *json += &serde_json::to_string(&name)?;
                json.push(':');
                write(member, json)?;
            }
            json.push('}');
        }
    }
    Ok(())
}
