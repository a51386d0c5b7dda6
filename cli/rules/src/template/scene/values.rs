//! Numbers, flags, strings and lists at a path within a value.

use serde_json::Value;

use super::Scene;
use crate::model::{Read, Unread, any};
use crate::template::document::is_macro;
use crate::template::tree::{intrinsic, is_yes, items, members};

/// The name in reports of a queue or a table whose property can't be found, for example because a
/// macro may set it.
const HIDDEN: &str = "a resource that the template does not show";

impl Scene<'_> {
    /// Returns the resolved value at a path. Each part on the way may be an intrinsic function,
    /// such as `If`.
    pub(crate) fn at(&self, value: &Value, path: &[&str]) -> Value {
        self.resolve(&self.written_at(value, path))
    }

    /// Returns the value at a path as the template writes it. Only the parts on the way are
    /// resolved.
    pub(crate) fn written_at(&self, value: &Value, path: &[&str]) -> Value {
        let [name, rest @ ..] = path else {
            return value.clone();
        };
        let resolved = intrinsic(value).map(|_| self.resolve(value));
        let found = match resolved.as_ref().unwrap_or(value) {
            Value::Null => Ok(Value::Null),
            map if map.is_object() && intrinsic(map).is_none() => match map.get(name) {
                Some(member) => Ok(self.written_at(member, rest)),
                None => self.is_whole(map).map(|()| Value::Null),
            },
            // A policy may be written as a JSON string.
            other => {
                let text = self.spell(other);
                match serde_json::from_str(&text) {
                    Ok(map @ Value::Object(_))
                        if other.is_string() && intrinsic(&map).is_none() =>
                    {
                        Ok(self.written_at(&map, path))
                    }
                    _ => self
                        .known(&text)
                        .and(Err(Unread(format!("{text} is not a map with {name}")))),
                }
            }
        };
        found.unwrap_or_else(|why| self.unreadable(HIDDEN, &why).into())
    }

    /// Fails if a map contains a macro, which could add keys that the template does not show.
    pub(crate) fn is_whole(&self, map: &Value) -> Read<()> {
        match members(map).find(|(name, _)| is_macro(name)) {
            Some((name, _)) => Err(Unread(format!("{name} may set it at deployment"))),
            None => Ok(()),
        }
    }

    /// Returns whether a block of settings exists.
    pub(crate) fn has_block(&self, value: &Value, path: &[&str]) -> Read<bool> {
        let block = self.at(value, path);
        self.known(block.as_str().unwrap_or_default())?;
        Ok(members(&block).next().is_some())
    }

    /// Returns a string, or `None` where there is none.
    pub(crate) fn text(&self, value: &Value, path: &[&str]) -> Read<Option<String>> {
        let text = self.spell_at(value, path);
        self.known(&text)?;
        Ok(Some(text).filter(|text| !text.is_empty()))
    }

    /// Returns a number, or `None` where there is none.
    pub(crate) fn number(&self, value: &Value, path: &[&str]) -> Read<Option<u64>> {
        let Some(text) = self.text(value, path)? else {
            return Ok(None);
        };
        // YAML 1.1 allows `1_209_600`. No setting is larger than a u32, and sums of these can't
        // overflow.
        let number = text
            .trim()
            .trim_end_matches(".0")
            .replace('_', "")
            .parse::<u32>();
        number
            .map(|number| Some(number.into()))
            .map_err(|_| Unread(format!("{text} is not a whole number")))
    }

    /// Returns a flag, in any spelling of YAML 1.1. One that is not set is off.
    pub(crate) fn flag(&self, value: &Value, path: &[&str]) -> Read<bool> {
        let text = self.text(value, path)?.unwrap_or_default();
        match text.to_ascii_lowercase().as_str() {
            text if is_yes(text) => Ok(true),
            "false" | "no" | "off" | "" => Ok(false),
            _ => Err(Unread(format!("{text} is neither true nor false"))),
        }
    }

    /// Returns the resolved items of a list. An unknown list has one unknown item.
    pub(crate) fn list(&self, value: &Value, path: &[&str]) -> Vec<Value> {
        let list = self.at(value, path);
        items(&list)
            .iter()
            .map(|item| self.resolve(item))
            .filter(|item| !item.is_null())
            .collect()
    }

    /// Returns whether the text of an item matches. The condition of an `If` is read only for a
    /// branch that matches, because each doubles the scenes.
    pub(crate) fn has_item(
        &self,
        list: &Value,
        matches: &dyn Fn(&str) -> Read<bool>,
    ) -> Read<bool> {
        match (list, intrinsic(list)) {
            (Value::Array(items), _) => any(items.iter().map(|item| self.has_item(item, matches))),
            (_, Some(("Fn::If", argument))) => {
                let [then, otherwise] =
                    [1, 2].map(|branch| self.has_item(&argument[branch], matches));
                if then == otherwise {
                    return then;
                }
                if self.condition(&self.spell(&argument[0]))? {
                    then
                } else {
                    otherwise
                }
            }
            _ => self.trial(|| any(self.spell_all(list).iter().map(|text| matches(text)))),
        }
    }

    /// Returns the text at a path, with its unknown parts.
    pub(crate) fn spell_at(&self, value: &Value, path: &[&str]) -> String {
        self.spell(&self.at(value, path))
    }

    /// Returns the strings of a list, with their unknown parts.
    pub(crate) fn spell_all(&self, list: &Value) -> Vec<String> {
        self.list(list, &[])
            .iter()
            .map(|item| self.spell(item))
            .collect()
    }
}
