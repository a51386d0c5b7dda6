//! The default fingerprint of a change.
//!
//! DynamoDB keeps neither the attributes of an item nor the elements of a set in order, so the
//! images are written anew, with both sorted. Stored fingerprints depend on that text.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::ptr;

use serde::de::DeserializeOwned;
use serde_dynamo::AttributeValue;
use serde_json::json;

use super::DynamoDbRecord;
use crate::error::Error;
use crate::json::Pointer;
use crate::protocol::fingerprint::Fingerprint;
use crate::sources::stream::change::{Change, misfit, parse_image};
use crate::sources::stream::decoder::read_fingerprint;
use crate::transaction::decode::decode_with_skipped;

impl DynamoDbRecord {
    /// Decodes the change, and returns the fingerprint of the attributes that `T` has read.
    pub(super) fn change_with_fingerprint<T: DeserializeOwned>(
        &self,
        except: &[Pointer],
    ) -> Result<(Change<T>, Option<Fingerprint>), Error> {
        let mut images = Images::default();
        let change = self.decode_change(|image, name| {
            let item = parse_image(image, name)?;
            let (body, skipped) = decode_with_skipped(&item).map_err(|why| misfit(name, &why))?;
            images.add(name, &item, skipped);
            Ok(body)
        })?;
        Ok((change, images.fingerprint(except)))
    }
}

type Skipped = HashSet<*const AttributeValue>;

/// The images of a change, as a JSON object that is not closed yet.
#[derive(Default)]
struct Images {
    text: String,
    /// Where `text` has the values that the handler's type has skipped.
    skipped: Vec<Range<usize>>,
}

impl Images {
    fn add(
        &mut self,
        name: &str,
        item: &HashMap<String, AttributeValue>,
        skipped: Vec<&AttributeValue>,
    ) {
        let before = if self.text.is_empty() { '{' } else { ',' };
        self.text += &format!("{before}\"{name}\":");
        self.write_map(item, &skipped.into_iter().map(ptr::from_ref).collect());
    }

    fn fingerprint(mut self, except: &[Pointer]) -> Option<Fingerprint> {
        self.text.push('}');
        let skipped = self.skipped.into_iter();
        let skipped = skipped.filter_map(|place| self.text.get(place)).collect();
        read_fingerprint(&self.text, skipped, except)
    }

    fn write_map(&mut self, map: &HashMap<String, AttributeValue>, skipped: &Skipped) {
        let mut members = Vec::from_iter(map);
        members.sort_unstable_by_key(|(name, _)| *name);
        self.text.push('{');
        for (at, (name, value)) in members.into_iter().enumerate() {
            self.text += &format!("{}{}:", if at == 0 { "" } else { "," }, json!(name));
            let start = self.text.len();
            self.write(value, skipped);
            if skipped.contains(&ptr::from_ref(value)) {
                self.skipped.push(start..self.text.len());
            }
        }
        self.text.push('}');
    }

    // Recursive; the parser of the image has limited the depth.
    fn write(&mut self, value: &AttributeValue, skipped: &Skipped) {
        match value {
            AttributeValue::M(map) => {
                self.text += r#"{"M":"#;
                self.write_map(map, skipped);
                self.text.push('}');
            }
            AttributeValue::L(list) => {
                self.text += r#"{"L":["#;
                for (at, element) in list.iter().enumerate() {
                    self.text += if at == 0 { "" } else { "," };
                    self.write(element, skipped);
                }
                self.text += "]}";
            }
            AttributeValue::Ss(set) => self.write_plain(&AttributeValue::Ss(sorted(set))),
            AttributeValue::Ns(set) => self.write_plain(&AttributeValue::Ns(sorted(set))),
            AttributeValue::Bs(set) => self.write_plain(&AttributeValue::Bs(sorted(set))),
            scalar => self.write_plain(scalar),
        }
    }

    fn write_plain(&mut self, value: &AttributeValue) {
        self.text += &json!(value).to_string();
    }
}

fn sorted<T: Clone + Ord>(set: &[T]) -> Vec<T> {
    let mut set = set.to_vec();
    set.sort_unstable();
    set
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_an_image_never_changes() {
        let image = r#"{"s": {"SS": ["b", "a"]}, "n": {"N": "4"}, "b": {"BS": ["Ag==", "AQ=="]},
            "l": {"L": [{"NULL": true}, {"M": {"y": {"BOOL": true}, "x": {"B": "AQ=="}}}]}}"#;
        let mut images = Images::default();
        let item = parse_image(Some(image), "NewImage").unwrap();
        images.add("NewImage", &item, vec![&item["n"]]);
        assert_eq!(
            images.text,
            r#"{"NewImage":{"b":{"BS":["AQ==","Ag=="]},"l":{"L":[{"NULL":true},{"M":{"x":{"B":"AQ=="},"y":{"BOOL":true}}}]},"n":{"N":"4"},"s":{"SS":["a","b"]}}"#
        );
        assert_eq!(&images.text[images.skipped.remove(0)], r#"{"N":"4"}"#);
    }
}
