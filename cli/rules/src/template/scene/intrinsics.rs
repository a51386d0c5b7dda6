//! The intrinsic functions of CloudFormation.

use serde_json::{Value, json};

use super::Scene;
use super::unknown::Origin;
use crate::model::{Read, Unread, all, any};
use crate::template::flow::flow;
use crate::template::parameters::split;
use crate::template::tree::{intrinsic, items, members, to_text};

impl Scene<'_> {
    /// Evaluates the intrinsic functions at the top level of a value. References to resources are
    /// kept. A value that only a deployment knows becomes a placeholder (see `unknown`).
    pub(crate) fn resolve(&self, value: &Value) -> Value {
        let result = match intrinsic(value) {
            Some((function, argument)) => self.deeper(|| self.call(function, argument)).flatten(),
            None => Ok(value.clone()),
        };
        match result {
            Ok(Value::String(text)) if text.contains("{{resolve:") => {
                self.later(Origin::Outside, &self.shown(&text)).into()
            }
            Ok(value) => value,
            Err(why) => self.unreadable(&flow(value), &why).into(),
        }
    }

    fn call(&self, function: &str, argument: &Value) -> Read<Value> {
        let unread = || Unread(format!("{function} {argument} can't be read"));
        let list = |value| match self.resolve(value) {
            Value::Array(items) => Ok(items),
            other => self.known(&self.spell(&other)).and(Err(unread())),
        };
        Ok(match function {
            "Ref" => self.reference(&self.spell(argument)),
            "Fn::GetAtt" => {
                let path = self.spell_all(argument).join(".");
                json!({ function: path.split_once('.').ok_or_else(unread)? })
            }
            "Fn::If" => {
                let holds = self.condition(&self.spell(&argument[0]))?;
                self.resolve(&argument[if holds { 1 } else { 2 }])
            }
            "Fn::FindInMap" => self.find_in_map(argument)?,
            "Fn::Sub" => self.substitute(argument).ok_or_else(unread)?.into(),
            "Fn::Join" => {
                let parts = self.spell_all(&list(&argument[1])?.into());
                let separator = self.spell(&argument[0]);
                self.spend(parts.len().saturating_mul(separator.len()))?;
                parts.join(&separator).into()
            }
            "Fn::Split" => {
                let separator = self.spell(&argument[0]);
                let text = self.spell(&argument[1]);
                if self.has(&text, Origin::Outside) || !matches!(&*separator, ":" | "/" | ",") {
                    self.known(&text)?;
                }
                text.split(&separator).collect()
            }
            "Fn::Select" => {
                let place = self.number(&argument[0], &[])?.ok_or_else(unread)?;
                match list(&argument[1]) {
                    Ok(items) => self.resolve(items.get(place as usize).ok_or_else(unread)?),
                    // Each item is an unknown by itself.
                    Err(why) => self
                        .unknown(Origin::Outside, &format!("{function} {argument}"), || why.0)
                        .into(),
                }
            }
            "Fn::Length" => list(argument)?.len().into(),
            "Fn::ToJsonString" => self.resolve(argument),
            "Fn::ImportValue" => {
                let name = format!("{function} {}", self.shown(&self.spell(argument)));
                self.later(Origin::Outside, &name).into()
            }
            "Condition" => self.condition(&self.spell(argument))?.into(),
            "Fn::Not" => (!self.is_true(&argument[0])?).into(),
            "Fn::And" => all(items(argument)
                .iter()
                .map(|condition| self.is_true(condition)))?
            .into(),
            "Fn::Or" => any(items(argument)
                .iter()
                .map(|condition| self.is_true(condition)))?
            .into(),
            "Fn::Equals" => self
                .equals(&self.spell(&argument[0]), &self.spell(&argument[1]))
                .into(),
            "Fn::Contains" => {
                let text = self.spell(&argument[1]);
                list(&argument[0])?
                    .iter()
                    .any(|item| self.equals(&self.spell(item), &text))
                    .into()
            }
            _ => return Err(unread()),
        })
    }

    pub(super) fn reference(&self, name: &str) -> Value {
        let ask = |origin, why: &str| {
            let why = || format!("the parameter {name} {why}; pass --parameter {name}=VALUE");
            self.unknown(origin, name, why).into()
        };
        let Some(parameter) = self.document.parameters.get(name) else {
            return match self.document.settings.parameters.get(name) {
                Some(given) => given.as_str().into(),
                None if name == "AWS::NoValue" => Value::Null,
                None if name == "AWS::StackId" => self.later(Origin::Outside, name).into(),
                None if name.starts_with("AWS::") => {
                    ask(Origin::Word, "is known only at deployment")
                }
                None => json!({ "Ref": name }),
            };
        };
        // While the template's `Rules` are evaluated, one more option is tried: a value that the
        // template does not mention may be the only one that satisfies them.
        let another = usize::from(self.is_read.get() && parameter.has_other_values);
        match parameter
            .values
            .get(self.choose(name, None, parameter.values.len() + another))
        {
            Some(Some(value)) if parameter.is_list => split(value).into(),
            Some(Some(value)) => value.as_str().into(),
            None if parameter.is_stored => {
                ask(Origin::Outside, "gets its value from SSM at deployment")
            }
            None if parameter.values.is_empty() => ask(Origin::Outside, "has no default"),
            _ => ask(Origin::Outside, "can have any value"),
        }
    }

    /// Evaluates `Fn::FindInMap`. If a key is unknown, such as the Region, each row of the map is
    /// tried in a scene of its own.
    fn find_in_map(&self, argument: &Value) -> Read<Value> {
        let mut place = &self.document.root["Mappings"];
        let path = [0, 1, 2].map(|part| self.spell(&argument[part]));
        for key in &path {
            self.is_whole(place)?;
            place = match members(place).find(|(name, _)| self.equals(key, name)) {
                Some((_, found)) => found,
                None if argument[3].is_object() => {
                    return Ok(self.at(&argument[3], &["DefaultValue"]));
                }
                None => {
                    if self.known(key).is_err() {
                        self.failed_lookups.borrow_mut().push(argument.clone());
                    }
                    return Err(Unread(format!(
                        "Mappings has no {}",
                        self.shown(&path.join("."))
                    )));
                }
            };
        }
        Ok(place.clone())
    }

    fn substitute(&self, argument: &Value) -> Option<String> {
        let text = to_text(items(argument).first().filter(|text| !text.is_object())?);
        let mut result = String::new();
        let mut rest = text.as_str();
        while let Some((before, after)) = rest.split_once("${") {
            let (name, after) = after.split_once('}')?;
            result += before;
            result += &match (name.strip_prefix('!'), argument[1].get(name)) {
                (Some(literal), _) => format!("${{{literal}}}"),
                (_, Some(variable)) => self.spell(variable),
                _ => self.spell(&self.reference(name.trim())),
            };
            rest = after;
        }
        Some(result + rest)
    }

    pub(crate) fn condition(&self, name: &str) -> Read<bool> {
        let condition = self.document.root["Conditions"].get(name);
        let condition = condition.ok_or_else(|| Unread(format!("Conditions has no {name}")))?;
        self.within(format!("the condition {name}"), || {
            let known = self.decided.borrow().get(name).cloned();
            let holds = known.unwrap_or_else(|| self.is_true(condition));
            self.decided
                .borrow_mut()
                .insert(name.to_owned(), holds.clone());
            holds
        })?
    }

    pub(super) fn is_true(&self, value: &Value) -> Read<bool> {
        self.flag(value, &[])
    }
}
