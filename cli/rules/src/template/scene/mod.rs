//! One way in which a template can be deployed.
//!
//! A scene chooses the value of a parameter when it is first read. [`explore`] repeats a reading with the other
//! choices, so its cost depends only on the parameters that this reading meets.

mod intrinsics;
mod resources;
mod unknown;
mod values;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use serde_json::Value;

pub(super) use self::resources::{
    FUNCTION, MANAGED_POLICY, QUEUE, ROLE, STREAM, TABLE, resource_id,
};
use self::unknown::Unknown;
use super::document::{Document, Resource};
use super::yaml::{items, members, walk};
use crate::model::{Read, Unread};

/// The most scenes of one reading.
const MOST_SCENES: usize = 5_000;

/// A template, and the choices made so far.
pub(super) struct Scene<'a> {
    pub(super) document: &'a Document<'a>,
    /// The first choices. Later ones take their first option.
    script: Vec<usize>,
    choices: RefCell<Vec<Choice>>,
    unknowns: RefCell<Vec<Unknown>>,
    /// The conditions and names that are being read, each within the one before it.
    open: RefCell<Vec<String>>,
    /// The reason why a resource was taken to exist.
    doubt: RefCell<Option<Unread>>,
    /// The arguments of lookups whose unknown key is taken to fit no row.
    failed_lookups: RefCell<Vec<Value>>,
    /// The reading is over, so further choices matter only to whether the template accepts the scene.
    is_read: Cell<bool>,
}

/// The value of a parameter, or the answer to whether an unknown text equals another.
struct Choice {
    name: String,
    equals: Option<String>,
    taken: usize,
    options: usize,
}

/// Reads something in each scene that can change it, the defaults first, and passes each result on.
///
/// # Errors
///
/// If the results may be incomplete.
pub(super) fn explore<'a, T>(
    document: &'a Document<'a>,
    read: impl Fn(&Scene<'a>) -> T,
    mut keep: impl FnMut(&Scene<'a>, T),
) -> Read<()> {
    let mut scripts = VecDeque::from([Vec::new()]);
    let (mut doubt, mut is_possible) = (None, false);
    for _ in 0..MOST_SCENES {
        let Some(script) = scripts.pop_front() else {
            break;
        };
        let scene = Scene {
            script,
            ..Scene::new(document)
        };
        let result = read(&scene);
        scene.is_read.set(true);
        let met = scene.choices.borrow().len();
        if scene.is_allowed() {
            is_possible = true;
            doubt = doubt.or(scene.doubt.take());
            keep(&scene, result);
            // Other ways to satisfy the template's rules would repeat this result.
            scene.choices.borrow_mut().truncate(met);
        }
        let choices = scene.choices.borrow();
        for (place, choice) in choices.iter().enumerate().skip(scene.script.len()) {
            let before = choices.iter().take(place).map(|choice| choice.taken);
            scripts
                .extend((1..choice.options).map(|other| before.clone().chain([other]).collect()));
        }
    }
    if !scripts.is_empty() {
        return Err(Unread(format!(
            "its parameters allow more than the {MOST_SCENES} combinations that were checked; pass --parameter \
             NAME=VALUE to fix some"
        )));
    }
    if !is_possible {
        return Err(Unread(
            "the template's Rules or Mappings refuse the values of its parameters".to_owned(),
        ));
    }
    doubt.map_or(Ok(()), Err)
}

impl<'a> Scene<'a> {
    /// Returns the scene of the defaults.
    pub(super) fn new(document: &'a Document<'a>) -> Self {
        Self {
            document,
            script: Vec::new(),
            choices: RefCell::default(),
            unknowns: RefCell::default(),
            open: RefCell::default(),
            doubt: RefCell::default(),
            failed_lookups: RefCell::default(),
            is_read: Cell::default(),
        }
    }

    fn choose(&self, name: &str, equals: Option<&str>, options: usize) -> usize {
        let mut choices = self.choices.borrow_mut();
        if let Some(made) = choices
            .iter()
            .find(|one| one.name == name && one.equals.as_deref() == equals)
        {
            return made.taken;
        }
        let taken = self.script.get(choices.len()).copied().unwrap_or(0);
        choices.push(Choice {
            name: name.to_owned(),
            equals: equals.map(str::to_owned),
            taken,
            options,
        });
        taken
    }

    /// Returns the text that an unknown one is taken to equal.
    fn assumed(&self, name: &str) -> Option<String> {
        let choices = self.choices.borrow();
        choices
            .iter()
            .find(|one| one.name == name && one.taken == 1)?
            .equals
            .clone()
    }

    /// Compares texts. If one is unknown, each answer gets its scene.
    fn equals(&self, one: &str, other: &str) -> bool {
        let (unknown, text) = match (self.known(one), self.known(other)) {
            _ if one == other => return true,
            (Ok(()), Ok(())) => return false,
            (Ok(()), Err(_)) => (other, one),
            (Err(_), _) => (one, other),
        };
        // A value that the template names has its own scene.
        let parameter = self.document.parameters.get(&*self.shown(unknown));
        if parameter.is_some_and(|one| one.values.contains(&Some(text.to_owned()))) {
            return false;
        }
        match self.assumed(unknown) {
            Some(value) if self.known(&value).and(self.known(text)).is_ok() => value == text,
            _ => self.choose(unknown, Some(text), 2) == 1,
        }
    }

    /// Describes the choices that are no defaults.
    pub(super) fn description(&self) -> Option<String> {
        let choices = self.choices.borrow();
        let is_assumed = |name: &str| {
            choices
                .iter()
                .any(|one| one.equals.is_some() && one.taken == 1 && self.shown(&one.name) == name)
        };
        let describe = |choice: &Choice| {
            let name = self.shown(&choice.name);
            match (&choice.equals, choice.taken) {
                (_, 0) => None,
                (Some(text), _) => Some(format!("{name}={}", self.shown(text))),
                (None, taken) => Some(
                    match self.document.parameters.get(&*name)?.values.get(taken)? {
                        Some(value) => format!("{name}={value}"),
                        None if is_assumed(&name) => return None,
                        None => format!("another {name}"),
                    },
                ),
            }
        };
        let mut parts: Vec<String> = choices.iter().filter_map(describe).collect();
        parts.sort();
        (!parts.is_empty()).then(|| parts.join(", "))
    }

    /// Returns whether only switches differ from their defaults.
    pub(super) fn is_usual(&self) -> bool {
        self.choices.borrow().iter().all(|choice| {
            let parameter = self.document.parameters.get(&*choice.name);
            choice.taken == 0 || parameter.is_none_or(|one| one.is_switch)
        })
    }

    /// Returns whether the template's rules about the choices accept them. One that can't be read does.
    fn is_allowed(&self) -> bool {
        let is_about_a_choice = |rule: &&Value| {
            let (mut names, choices) = (Vec::new(), self.choices.borrow());
            walk(rule, &mut |key, name| {
                names.extend((key == "Ref").then_some(name))
            });
            choices
                .iter()
                .any(|one| names.contains(&&self.shown(&one.name).into()))
        };
        let mut rules: Vec<&Value> = members(&self.document.root["Rules"])
            .map(|(_, rule)| rule)
            .collect();
        // A rule can make further choices, and so bring in further rules.
        while let Some(place) = rules.iter().position(is_about_a_choice) {
            let rule = rules.remove(place);
            let condition = &rule["RuleCondition"];
            let applies = condition.is_null() || self.is_true(condition) == Ok(true);
            if applies
                && items(&rule["Assertions"])
                    .iter()
                    .any(|one| self.is_true(&one["Assert"]) == Ok(false))
            {
                return false;
            }
        }
        !self
            .failed_lookups
            .take()
            .iter()
            .any(|lookup| self.evaluates(self.document.root, lookup))
    }

    /// Returns whether a value has this lookup in a part that is deployed. A reading also meets the other parts.
    fn evaluates(&self, value: &Value, lookup: &Value) -> bool {
        let has = |part| self.evaluates(part, lookup);
        let may_be = |name: &Value, answer: bool| {
            name.as_str()
                .is_none_or(|name| self.condition(name) != Ok(!answer))
        };
        match (value, items(&value["Fn::If"])) {
            (_, [name, then, otherwise]) => {
                (has(then) && may_be(name, true)) || (has(otherwise) && may_be(name, false))
            }
            (Value::Array(all), _) => all.iter().any(has),
            (Value::Object(all), _) => {
                value["Fn::FindInMap"] == *lookup
                    || (all.values().any(has) && may_be(&value["Condition"], true))
            }
            _ => false,
        }
    }

    /// Returns whether the template creates the resource in this scene.
    pub(super) fn exists(&self, resource: Resource<'_>) -> bool {
        let holds = resource
            .condition
            .map_or(Ok(true), |name| self.condition(name));
        holds.unwrap_or_else(|why| {
            let doubt = format!("{why}; {} was checked as if it existed", resource.id);
            self.doubt.replace(Some(Unread(doubt)));
            true
        })
    }

    /// Reads something that may refer to itself.
    fn within<T>(&self, what: String, read: impl FnOnce() -> T) -> Read<T> {
        if self.open.borrow().contains(&what) {
            return Err(Unread(format!("{what} is about itself")));
        }
        self.open.borrow_mut().push(what);
        let result = read();
        self.open.borrow_mut().pop();
        Ok(result)
    }
}
