//! The statements of policies, and [their decision][logic] about a call.
//!
//! [logic]: https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_evaluation-logic.html

use serde_json::{Value, json};
use wildmatch::WildMatch;

use super::given;
use crate::model::{Read, Unread, all, any};
use crate::template::scene::{MANAGED_POLICY, QUEUE, Scene, TABLE};
use crate::template::tree::{intrinsic, members};

/// The template conditions under which a statement exists, each with the value that it must have.
/// They are evaluated only for a statement that matters, because each condition doubles the number
/// of scenes.
pub(super) type Guards = Vec<(String, bool)>;

pub(super) struct Statement {
    pub(super) body: Value,
    guards: Guards,
    /// Whether the statement comes from SAM or AWS, and has no wildcard among its actions.
    pub(super) is_given: bool,
    /// An error if this statement is a placeholder for a policy that can't be read.
    pub(super) is_read: Read<bool>,
}

impl Statement {
    pub(super) fn exists(&self, scene: &Scene<'_>) -> Read<bool> {
        all(self
            .guards
            .iter()
            .map(|(name, wanted)| Ok(scene.condition(name)? == *wanted)))
    }

    pub(super) fn has_effect(&self, scene: &Scene<'_>, effect: &str) -> Read<bool> {
        Ok(scene.text(&self.body, &["Effect"])?.as_deref() == Some(effect))
    }

    pub(super) fn is_about(&self, scene: &Scene<'_>, arn: &str) -> Read<bool> {
        self.lists(scene, ["Resource", "NotResource"], |pattern| {
            scene.covers(pattern, arn)
        })
    }

    /// Returns whether the statement has this effect on a call.
    pub(super) fn applies(
        &self,
        scene: &Scene<'_>,
        effect: &str,
        action: &str,
        arn: &str,
    ) -> Read<bool> {
        let tests: [&dyn Fn() -> Read<bool>; 4] = [
            &|| self.has_effect_on(scene, effect, action),
            &|| self.is_about(scene, arn),
            &|| self.meets_condition(scene, action),
            &|| self.exists(scene),
        ];
        all(tests.iter().map(|test| test()))
    }

    /// Returns whether the statement certainly allows an action on its resources, and has no
    /// `Condition` that a second grant would lift.
    pub(super) fn allows_unconditionally(&self, scene: &Scene<'_>, action: &str) -> bool {
        self.has_effect_on(scene, "Allow", action) == Ok(true)
            && scene.resolve(&self.body["Condition"]).is_null()
            && self.exists(scene) == Ok(true)
    }

    fn has_effect_on(&self, scene: &Scene<'_>, effect: &str, action: &str) -> Read<bool> {
        let covers = |pattern: &str| {
            scene.known(pattern)?;
            Ok(WildMatch::new_case_insensitive(pattern).matches(action))
        };
        let tests: [&dyn Fn() -> Read<bool>; 3] = [
            &|| self.is_read.clone(),
            &|| self.has_effect(scene, effect),
            &|| self.lists(scene, ["Action", "NotAction"], covers),
        ];
        all(tests.iter().map(|test| test()))
    }

    /// Evaluates a pair of policy elements such as `Resource` and `NotResource`. Returns whether an
    /// item of the first matches, or, if the negated element is used, whether none of its items
    /// does.
    fn lists(
        &self,
        scene: &Scene<'_>,
        [name, negated]: [&str; 2],
        matches: impl Fn(&str) -> Read<bool>,
    ) -> Read<bool> {
        let has_match = |name| scene.has_item(&self.body[name], &matches);
        match scene.resolve(&self.body[negated]) {
            Value::Null => has_match(name),
            _ => has_match(negated).map(|found| !found),
        }
    }

    fn meets_condition(&self, scene: &Scene<'_>, action: &str) -> Read<bool> {
        let condition = scene.resolve(&self.body["Condition"]);
        scene.known(condition.as_str().unwrap_or_default())?;
        all(members(&condition).flat_map(|(operator, keys)| {
            members(keys).map(move |(key, value)| match key.as_str() {
                // The SDK and Lambda use TLS.
                "aws:SecureTransport" if operator.starts_with("Bool") => any(scene
                    .list(value, &[])
                    .iter()
                    .map(|value| scene.flag(value, &[]))),
                _ => Err(Unread(format!(
                    "a statement about {action} has a Condition on {key}"
                ))),
            })
        }))
    }
}

/// The statements of several policies.
pub(super) struct Policies<'a> {
    pub(super) scene: &'a Scene<'a>,
    pub(super) statements: Vec<Statement>,
    /// The managed policies that are being read.
    open: Vec<String>,
}

impl<'a> Policies<'a> {
    pub(super) fn new(scene: &'a Scene<'a>) -> Self {
        Self {
            scene,
            statements: Vec::new(),
            open: Vec::new(),
        }
    }

    /// Returns whether a statement with this effect applies to a call.
    pub(super) fn decide(&self, effect: &str, action: &str, arn: &str) -> Read<bool> {
        let statements = self.statements.iter();
        any(statements.map(|statement| statement.applies(self.scene, effect, action, arn)))
    }

    pub(super) fn allow(&mut self, actions: &[&str], arn: &Value, guards: &Guards) {
        self.statements.push(Statement {
            body: json!({"Effect": "Allow", "Action": actions, "Resource": arn}),
            guards: guards.clone(),
            is_given: !actions.iter().any(|action| action.contains('*')),
            is_read: Ok(true),
        });
    }

    /// Adds a placeholder for a policy that can't be read, and so may have these effects on any
    /// action and resource.
    pub(super) fn add_unread(&mut self, effects: &[&str], why: &Unread, guards: &Guards) {
        self.statements
            .extend(effects.iter().map(|effect| Statement {
                body: json!({"Effect": effect, "Action": "*", "Resource": "*"}),
                guards: guards.clone(),
                is_given: false,
                is_read: Err(why.clone()),
            }));
    }

    /// Adds a statement, a document, a policy in any form that IAM or SAM takes, or a list of
    /// these.
    pub(super) fn add(&mut self, value: &Value, guards: &Guards) {
        let scene = self.scene;
        if let Some(("Fn::If", argument)) = intrinsic(value) {
            for (branch, holds) in [(1, true), (2, false)] {
                self.add(
                    &argument[branch],
                    &[&guards[..], &[(scene.spell(&argument[0]), holds)]].concat(),
                );
            }
            return;
        }
        let value = scene.resolve(value);
        if let Some(inner) = value.get("PolicyDocument").or(value.get("Statement")) {
            return self.add(inner, guards);
        }
        match &value {
            Value::Null => {}
            Value::Array(items) => items.iter().for_each(|item| self.add(item, guards)),
            Value::Object(all) if all.contains_key("Effect") => self.statements.push(Statement {
                body: value,
                guards: guards.clone(),
                is_given: false,
                is_read: Ok(true),
            }),
            Value::Object(all) if all.len() == 1 && intrinsic(&value).is_none() => {
                for (name, argument) in all
                    .iter()
                    .filter(|(name, _)| !given::template(name).is_empty())
                {
                    let (kind, target) =
                        match (argument.get("QueueName"), argument.get("TableName")) {
                            (Some(queue), _) => (&QUEUE, queue.clone()),
                            (_, Some(table)) => (&TABLE, table.clone()),
                            _ => (&TABLE, scene.at(argument, &["TableName"])),
                        };
                    // The name is read only when a call is compared with it.
                    let arn = json!({"Fn::Join": ["", [scene.arn_ending_in(kind, ""), target]]});
                    self.allow(given::template(name), &arn, guards);
                }
            }
            Value::String(text) if text.trim_start().starts_with('{') => {
                self.add(&scene.at(&value, &["Statement"]), guards)
            }
            _ => self.add_named(&value, guards),
        }
    }

    fn add_named(&mut self, policy: &Value, guards: &Guards) {
        let text = self.scene.spell(policy);
        let name = MANAGED_POLICY.name_in(&text);
        // SAM takes a policy of AWS by its name alone.
        let is_aws_managed = text.contains(":iam::aws:policy/")
            || (policy.is_string() && name == text && self.scene.known(name).is_ok());
        if !is_aws_managed {
            return match self.scene.target(&MANAGED_POLICY, policy) {
                // A document that names its own policy would be read forever.
                Ok(found) if self.open.iter().any(|id| id == found.id) => {}
                Ok(found) => {
                    self.open.push(found.id.to_owned());
                    self.add(found.properties, guards);
                    self.open.pop();
                }
                Err(why) => self.add_unread(&["Allow", "Deny"], &why, guards),
            };
        }
        if let Some(actions) = given::managed(name) {
            return self.allow(actions, &"*".into(), guards);
        }
        let why = Unread(format!(
            "the content of the policy {} is not known; run `doctor` on the stack",
            self.scene.shown(name)
        ));
        self.add_unread(&["Allow"], &why, guards);
        if name.contains("Deny") || name.contains("Quarantine") {
            self.add_unread(&["Deny"], &why, guards);
        }
    }
}
