//! A scene is one way in which a template can be deployed: one choice of values for its parameters.
//!
//! A reading is a closure that reads something from a scene. The scene chooses the value of a
//! parameter when the reading first needs it. [`explore`] then repeats the reading with the other
//! choices, so its cost depends only on the parameters that the reading uses.

mod effort;
mod intrinsics;
mod resources;
mod selection;
mod trial;
mod unknown;
mod values;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::Value;

use self::effort::Effort;
pub(super) use self::resources::{
    FUNCTION, Kind, MANAGED_POLICY, QUEUE, ROLE, STREAM, TABLE, resource_id,
};
pub(super) use self::selection::Selection;
use self::unknown::Unknown;
use super::document::{Document, Resource};
use super::tree::{is_same_truth, items, members, to_text, walk};
use crate::model::{Read, Unread};

/// The maximum number of scenes that [`explore`] tries for one reading.
const MAX_SCENES: usize = 5_000;

/// A template, and the choices made so far.
pub(super) struct Scene<'a> {
    pub(super) document: &'a Document<'a>,
    /// The options to take for the first choices, in order. Later choices take their first option.
    script: RefCell<Vec<usize>>,
    choices: RefCell<Vec<Choice>>,
    unknowns: RefCell<Vec<Unknown>>,
    /// The stack of conditions and names that are being evaluated. It detects one that refers to
    /// itself.
    open: RefCell<Vec<String>>,
    /// A cache of the conditions that were evaluated while `open` was not empty. Nested conditions
    /// often share one, and without the cache each level would double the work.
    decided: RefCell<BTreeMap<String, Read<bool>>>,
    /// Why the result is uncertain, if a resource was assumed to exist because its condition can't
    /// be read.
    uncertainty: RefCell<Option<Unread>>,
    /// The arguments of each `Fn::FindInMap` whose unknown key is assumed to match no row in this
    /// scene.
    failed_lookups: RefCell<Vec<Value>>,
    /// Whether the reading is over. Further choices then only decide whether the template's `Rules`
    /// accept the scene.
    is_read: Cell<bool>,
    effort: Effort,
}

/// The value of a parameter, or the answer to whether an unknown text equals another.
#[derive(Clone, PartialEq, Eq)]
struct Choice {
    name: String,
    equals: Option<String>,
    taken: usize,
    options: usize,
}

/// Calls `read` in each scene that can change its result, the defaults first, and passes each
/// result to `keep`.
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
    let mut uncertainty = None;
    let mut is_possible = false;
    let mut rejected = BTreeMap::<Vec<usize>, BTreeSet<usize>>::new();
    for _ in 0..MAX_SCENES {
        let Some(script) = scripts.pop_front() else {
            break;
        };
        let scene = Scene {
            script: script.into(),
            ..Scene::new(document)
        };
        let result = read(&scene);
        scene.is_read.set(true);
        let met = scene.choices.borrow().len();
        let rejection = scene.rejection();
        if rejection.is_none() && !scene.lacks_a_row() {
            is_possible = true;
            uncertainty = uncertainty.or(scene.uncertainty.take());
            keep(&scene, result);
            // Other ways to satisfy the template's rules would repeat this result.
            scene.choices.borrow_mut().truncate(met);
        }
        let choices = scene.choices.borrow();
        // If the template's `Rules` reject every value that it mentions for a parameter, it may
        // still be deployable with some other value. Add a scene for that.
        for (place, choice) in choices.iter().enumerate().take(met) {
            let parameter = document.parameters.get(&*choice.name);
            if parameter.is_some_and(|parameter| parameter.has_other_values)
                && rejection
                    .iter()
                    .flatten()
                    .any(|test| refers_to(test, &choice.name))
            {
                let before = choices.iter().take(place).map(|choice| choice.taken);
                let script: Vec<_> = before.chain([choice.options]).collect();
                let values = rejected.entry(script.clone()).or_default();
                if values.insert(choice.taken) && values.len() == choice.options {
                    scripts.push_back(script);
                }
            }
        }
        scripts.extend(scene.other_scripts());
    }
    if !scripts.is_empty() {
        return Err(Unread(format!(
            "its parameters allow more than the {MAX_SCENES} combinations that were checked; pass --parameter \
             NAME=VALUE to fix some"
        )));
    }
    if !is_possible {
        return Err(Unread(
            "the template's Rules or Mappings refuse the values of its parameters".to_owned(),
        ));
    }
    uncertainty.map_or(Ok(()), Err)
}

fn refers_to(value: &Value, name: &str) -> bool {
    let mut found = false;
    walk(value, &mut |key, member| {
        found |= key == "Ref" && member == name
    });
    found
}

impl<'a> Scene<'a> {
    /// Returns the scene of the defaults.
    pub(super) fn new(document: &'a Document<'a>) -> Self {
        Self {
            document,
            script: RefCell::default(),
            choices: RefCell::default(),
            unknowns: RefCell::default(),
            open: RefCell::default(),
            decided: RefCell::default(),
            uncertainty: RefCell::default(),
            failed_lookups: RefCell::default(),
            is_read: Cell::default(),
            effort: Effort::default(),
        }
    }

    fn choose(&self, name: &str, equals: Option<&str>, options: usize) -> usize {
        let mut choices = self.choices.borrow_mut();
        if let Some(made) = choices
            .iter()
            .find(|choice| choice.name == name && choice.equals.as_deref() == equals)
        {
            return made.taken;
        }
        let taken = self
            .script
            .borrow()
            .get(choices.len())
            .copied()
            .unwrap_or(0);
        choices.push(Choice {
            name: name.to_owned(),
            equals: equals.map(str::to_owned),
            taken,
            options,
        });
        taken
    }

    /// Returns a script for each other option of the choices that this script has left open.
    fn other_scripts(&self) -> Vec<Vec<usize>> {
        let choices = self.choices.borrow();
        let mut scripts = Vec::new();
        for (place, choice) in choices.iter().enumerate().skip(self.script.borrow().len()) {
            let before = choices.iter().take(place).map(|choice| choice.taken);
            scripts
                .extend((1..choice.options).map(|other| before.clone().chain([other]).collect()));
        }
        scripts
    }

    /// Returns the value that this scene assumes for an unknown text, if it has assumed one.
    fn assumed(&self, name: &str) -> Option<String> {
        let choices = self.choices.borrow();
        choices
            .iter()
            .find(|choice| choice.name == name && choice.taken == 1)?
            .equals
            .clone()
    }

    /// Compares strings. If one is unknown, each answer gets its scene.
    fn equals(&self, left: &str, right: &str) -> bool {
        let (unknown, text) = match (self.known(left), self.known(right)) {
            _ if left == right => return true,
            // Two spellings of a boolean, such as `yes` and `true`, are equal unless one is quoted.
            // The parser does not keep quotes, so both answers are tried.
            _ if is_same_truth(left, right) => return self.choose(left, Some(right), 2) == 1,
            (Ok(()), Ok(())) => return false,
            (Ok(()), Err(_)) => (right, left),
            (Err(_), _) => (left, right),
        };
        // Each value that the template mentions is tried in a scene of its own. In this scene, the
        // parameter stands for any other value.
        let parameter = self.document.parameters.get(&*self.shown(unknown));
        if parameter.is_some_and(|parameter| parameter.values.contains(&Some(text.to_owned()))) {
            return false;
        }
        match self.assumed(unknown) {
            Some(value) if self.known(&value).and(self.known(text)).is_ok() => value == text,
            _ => self.choose(unknown, Some(text), 2) == 1,
        }
    }

    /// Returns the name of the parameter that gives a property this value, if the parameter has the
    /// value only because it is its `MinValue`.
    pub(super) fn parameter_at_minimum(&self, property: &str, value: u64) -> Option<String> {
        let value = value.to_string();
        let root = self.document.root;
        let is_at_minimum = |choice: &&Choice| {
            let name = choice.name.as_str();
            let declared = &root["Parameters"][name];
            let parameter = self.document.parameters.get(name);
            let chosen = parameter.and_then(|parameter| parameter.values.get(choice.taken));
            chosen.is_some_and(|chosen| chosen.as_ref() == Some(&value))
                && to_text(&declared["MinValue"]) == value
                && to_text(&declared["Default"]) != value
                && declared["AllowedValues"].is_null()
                && !self.document.settings.parameters.contains_key(name)
        };
        let sets_property = |choice: &&Choice| {
            let mut found = false;
            walk(root, &mut |key, member| {
                found |= key == property && refers_to(member, &choice.name)
            });
            found
        };
        let choices = self.choices.borrow();
        let choice = choices.iter().filter(is_at_minimum).find(sets_property)?;
        Some(choice.name.clone())
    }

    /// Returns whether every parameter has its default, except those that select a variant of the
    /// template. Rules that only warn are applied only in such scenes.
    pub(super) fn is_usual(&self) -> bool {
        self.choices.borrow().iter().all(|choice| {
            let parameter = self.document.parameters.get(&*choice.name);
            choice.taken == 0 || parameter.is_none_or(|parameter| parameter.is_switch)
        })
    }

    /// Returns the condition and the assertion of an entry in the template's `Rules` that rejects
    /// this scene. An entry that can't be evaluated rejects nothing.
    fn rejection(&self) -> Option<[&'a Value; 2]> {
        let is_about_a_choice = |rule: &&Value| {
            let choices = self.choices.borrow();
            choices
                .iter()
                .any(|choice| refers_to(rule, &self.shown(&choice.name)))
        };
        let mut rules: Vec<&Value> = members(&self.document.root["Rules"])
            .map(|(_, rule)| rule)
            .collect();
        // A rule can make further choices, and so bring in further rules.
        while let Some(place) = rules.iter().position(is_about_a_choice) {
            let rule = rules.remove(place);
            let condition = &rule["RuleCondition"];
            let applies = condition.is_null() || self.is_true(condition) == Ok(true);
            let mut tests = items(&rule["Assertions"])
                .iter()
                .map(|assertion| &assertion["Assert"]);
            if applies && let Some(test) = tests.find(|test| self.is_true(test) == Ok(false)) {
                return Some([condition, test]);
            }
        }
        None
    }

    /// Returns whether a lookup in a map would stop the deployment.
    fn lacks_a_row(&self) -> bool {
        self.failed_lookups
            .take()
            .iter()
            .any(|lookup| self.evaluates(self.document.root, lookup))
    }

    /// Returns whether `value` contains this `Fn::FindInMap` in a part that is deployed in this
    /// scene. A failed lookup in another part would not stop the deployment.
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
            let uncertainty = format!("{why}; {} was checked as if it existed", resource.id);
            self.uncertainty.replace(Some(Unread(uncertainty)));
            true
        })
    }

    /// Calls `read`, or fails if `subject` is already being evaluated, which means that it refers to
    /// itself.
    fn within<T>(&self, subject: String, read: impl FnOnce() -> T) -> Read<T> {
        if self.open.borrow().contains(&subject) {
            return Err(Unread(format!("{subject} is about itself")));
        }
        self.open.borrow_mut().push(subject);
        let result = self.deeper(read);
        self.open.borrow_mut().pop();
        // Clear the cache after the outermost evaluation, because `trial` may undo the choices on
        // which it depends.
        if self.open.borrow().is_empty() {
            self.decided.take();
        }
        result
    }
}
