//! The actions that a role lacks on a queue or a table, and how a fix names that queue or table.
//!
//! A fix repeats the expression that the template has, and not its value in one scene. It therefore
//! needs no knowledge of the functions in that expression, and fits every value of its parameters.

use serde_json::{Value, json};

use super::role::{Decision, Role};
use crate::model::{Lack, Read};
use crate::template::document::Resource;
use crate::template::flow::flow;
use crate::template::scene::{Kind, QUEUE, Scene, TABLE};
use crate::template::tree::{intrinsic, walk};

/// The queue or the table of a call.
pub(super) struct Target<'a> {
    kind: &'static Kind,
    /// The ARN in this scene, with its unknown parts.
    pub(super) arn: String,
    resource: Option<Resource<'a>>,
    /// The ARN as the template could write it. It has an unknown part if the template does not show
    /// the value, for example because a macro sets it.
    expression: Value,
}

impl<'a> Target<'a> {
    /// Returns the table whose name or ARN the template writes in this way.
    pub(super) fn table(scene: &Scene<'a>, written: &Value) -> Self {
        let name = scene.spell(written);
        let arn = scene.arn(&TABLE, &name);
        let expression = if arn == name {
            written.clone()
        } else {
            table_arn(written)
        };
        let resource = scene.target(&TABLE, written).ok();
        Self::new(&TABLE, arn, resource, written, expression)
    }

    /// Returns the queue whose ARN the template writes in this way.
    pub(super) fn queue(scene: &Scene<'a>, written: &Value) -> Self {
        let arn = scene.spell(written);
        let resource = scene.target(&QUEUE, written).ok();
        Self::new(&QUEUE, arn, resource, written, written.clone())
    }

    fn new(
        kind: &'static Kind,
        arn: String,
        resource: Option<Resource<'a>>,
        written: &Value,
        expression: Value,
    ) -> Self {
        // A template may choose between its own table and an existing one. A fix that referred to
        // its own table would then fail each deployment that does not create that table.
        let is_chosen = matches!(intrinsic(written), Some(("Fn::If", _)));
        let expression = match resource {
            Some(resource) if resource.condition.is_none() || !is_chosen => {
                json!({"Fn::GetAtt": format!("{}.Arn", resource.id)})
            }
            _ => expression,
        };
        Self {
            kind,
            arn,
            resource,
            expression,
        }
    }

    /// Returns the `Resource` of a statement, or `None` if no valid one can be written.
    fn as_yaml(&self, scene: &Scene<'_>) -> Option<String> {
        let mut may_be_absent = self.expression.is_null();
        walk(&self.expression, &mut |function, argument| {
            may_be_absent |= function == "Ref" && argument == "AWS::NoValue"
        });
        let is_shown = scene.known(&self.expression.to_string()).is_ok();
        (is_shown && !may_be_absent).then(|| flow(&self.expression))
    }
}

/// Returns the ARN of the table with this name, in the Region and the account of the stack.
fn table_arn(name: &Value) -> Value {
    let start = TABLE.arn_in(
        ["${AWS::Partition}", "${AWS::Region}", "${AWS::AccountId}"],
        "",
    );
    match (name.as_str(), name["Ref"].as_str()) {
        // Braces belong to a dynamic reference, which stays a value of its own.
        (Some(text), _) if !text.contains('{') => json!({"Fn::Sub": start + text}),
        (_, Some(reference)) => json!({"Fn::Sub": format!("{start}${{{reference}}}")}),
        _ => json!({"Fn::Sub": [start + "${Table}", {"Table": name}]}),
    }
}

/// Returns those of these actions that a role lacks on a target, or may lack.
pub(super) fn lacks(role: &Role<'_>, actions: &[&str], target: &Target<'_>) -> Vec<Read<Lack>> {
    let scene = role.policies.scene;
    let name = match target.resource {
        Some(resource) => resource.id.to_owned(),
        None => scene.shown(target.kind.name_in(&target.arn)),
    };
    let decisions = role.decide(actions, &target.arn, target.resource);
    let needs_a_statement = decisions.contains(&Ok(Decision::NotAllowed));
    let completes_statement = |action| {
        needs_a_statement && role.grant_depends_on_a_name(action, &target.arn, target.resource)
    };
    let denied = actions
        .iter()
        .zip(decisions)
        .filter(|(_, decision)| *decision != Ok(Decision::Allowed));
    denied
        .map(|(&action, decision)| match decision {
            Err(why) if !completes_statement(action) => Err(why),
            _ => Ok(Lack {
                is_denied: decision == Ok(Decision::Denied),
                is_certain: decision.is_ok(),
                action: action.to_owned(),
                name: name.clone(),
                arn: target.as_yaml(scene),
            }),
        })
        .collect()
}
