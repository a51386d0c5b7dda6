//! The text of a template as JSON values, with short forms (`!Ref x`) in their long form
//! (`{"Ref": "x"}`).
//!
//! `sam` and `aws` read JSON first, and then YAML with PyYAML. The parser here is a port of its
//! sibling libyaml. A parser of YAML 1.2 rejects indentation that they accept.

use std::fmt;

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess as _,
    Visitor,
};
use serde_json::{Map, Value, json};

use super::budget::Budget;
use super::tree::{items, to_text};

/// The largest file, in MiB. CloudFormation accepts 1 MB, but comments may be removed before that.
const MAX_FILE_MB: usize = 2;
/// The most steps that libyaml may need for the text between two of the [`beginnings`].
const MAX_STEPS: usize = 50_000_000;

/// Parses the content of a file. It is UTF-8, unless a byte order mark declares UTF-16, as `>` in
/// Windows PowerShell writes it.
pub(super) fn parse(bytes: &[u8]) -> Result<Value, String> {
    if bytes.len() > MAX_FILE_MB << 20 {
        return Err(format!(
            "the file has more than {MAX_FILE_MB} MiB, and CloudFormation accepts only 1 MB. Split the template"
        ));
    }
    let (text, encoding, has_invalid_bytes) = encoding_rs::UTF_8.decode(bytes);
    if has_invalid_bytes {
        let encoding = encoding.name();
        return Err(format!(
            "the file has bytes that are not valid {encoding}. Save it as UTF-8"
        ));
    }
    if let Ok(json) = serde_json::from_str(&text) {
        return Budget::default().spend_on(&json).map(|()| json);
    }
    // A beginning may fail only because it is cut off. If the next one fails at the same place, the
    // whole text would, too.
    let mut last = None;
    for beginning in beginnings(&text) {
        match read(beginning).err() {
            Some(fault) if last.as_ref() == Some(&fault) => return Err(fault.text),
            fault => last = fault,
        }
    }
    read(&text).map_err(|fault| fault.text)
}

/// Returns ever longer prefixes of a document that has many brackets, and none of a usual template.
///
/// For each token, libyaml takes a step for each open bracket, and the limit on nesting is applied
/// only after it has read everything. So 100,000 levels would take a minute, unless a beginning
/// reveals them. Closing brackets are not counted, because they may be in quotes.
fn beginnings(text: &str) -> impl Iterator<Item = &str> {
    let mut brackets = 0;
    let mut steps = 0;
    text.char_indices().filter_map(move |(at, character)| {
        brackets += usize::from(matches!(character, '[' | '{'));
        steps += brackets;
        if steps < MAX_STEPS {
            return None;
        }
        (brackets, steps) = (0, 0);
        text.get(..at)
    })
}

/// The reason why a document is rejected, and the byte at which the parser has stopped.
#[derive(PartialEq)]
struct Fault {
    text: String,
    at: Option<usize>,
}

fn read(text: &str) -> Result<Value, Fault> {
    let budget = Budget::default();
    let result = Nodes(&budget).deserialize(yaml_serde::Deserializer::from_str(text));
    result.map_err(|error| {
        let message = error.to_string();
        let text = match (budget.check(), message.strip_prefix("recursion limit exceeded")) {
            (Err(too_large), _) => too_large,
            (_, Some(place)) => format!(
                "the template has more than 128 levels of lists and maps{place}. Nest them less deeply"
            ),
            _ => format!("not YAML: {message}"),
        };
        let at = error.location().map(|place| place.index());
        Fault { text, at }
    })
}

/// Reads a value of YAML. The parser's own type rejects a repeated key, of which PyYAML keeps the
/// last.
#[derive(Clone, Copy)]
struct Nodes<'a>(&'a Budget);

impl<'de> DeserializeSeed<'de> for Nodes<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        let value = deserializer.deserialize_any(self)?;
        let bytes = value.as_str().map_or(0, str::len);
        self.0.spend(bytes).map_err(Error::custom)?;
        Ok(value)
    }
}

/// Reads scalars as their text, as CloudFormation does.
macro_rules! as_text {
    ($($method:ident($kind:ty))*) => {
        $(fn $method<E>(self, scalar: $kind) -> Result<Value, E> {
            Ok(scalar.to_string().into())
        })*
    };
}

impl<'de> Visitor<'de> for Nodes<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a part of a template")
    }

    as_text! {
        visit_bool(bool) visit_i64(i64) visit_u64(u64) visit_i128(i128) visit_u128(u128) visit_f64(f64) visit_str(&str)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element_seed(self)? {
            items.push(item);
        }
        Ok(items.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut merged = Map::new();
        let mut own = Map::new();
        while let Some((name, member)) = map.next_entry_seed(self, self)? {
            if name != "<<" {
                let text = to_text(&name);
                // A key that is a map becomes JSON, whose escapes double with each level.
                if !name.is_string() {
                    self.0.spend(text.len()).map_err(Error::custom)?;
                }
                own.insert(text, member);
                continue;
            }
            // If a merge key has a list of maps, earlier maps take precedence over later ones.
            for other in items(&member).iter().rev() {
                let other = other.as_object().cloned();
                merged.extend(other.ok_or_else(|| Error::custom("<< takes only maps"))?);
            }
        }
        merged.extend(own);
        Ok(merged.into())
    }

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<Value, A::Error> {
        let (tag, argument): (String, _) = tagged.variant()?;
        self.0.spend(tag.len()).map_err(Error::custom)?;
        let argument = argument.newtype_variant_seed(self)?;
        Ok(match tag.as_str() {
            "Ref" | "Condition" => json!({ tag: argument }),
            _ => json!({ format!("Fn::{tag}"): argument }),
        })
    }
}
