//! The policies that apply to a function's role, from wherever a template can put them.

use serde_json::{Value, json};

use super::given;
use super::policies::{Guards, Policies};
use crate::model::{QUEUE_ACTIONS, Read, all, any};
use crate::template::document::{CONNECTOR, Resource, SAM_FUNCTION};
use crate::template::scene::{FUNCTION, QUEUE, ROLE, Scene, TABLE, resource_id};
use crate::template::tree::items;

/// Resources that give their permissions to roles.
const ATTACHED: &[&str] = &[
    "AWS::IAM::Policy",
    "AWS::IAM::ManagedPolicy",
    "AWS::IAM::RolePolicy",
];

pub(super) struct Role<'a> {
    name: String,
    pub(super) policies: Policies<'a>,
    boundary: Option<Policies<'a>>,
}

/// The answer of IAM to a call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    Allowed,
    NotAllowed,
    /// A `Deny` or the permissions boundary denies it, so another `Allow` does not help.
    Denied,
}

impl<'a> Role<'a> {
    pub(super) fn new(scene: &'a Scene<'a>, function: Resource<'a>) -> Self {
        let reference = reference(scene, function);
        // SAM makes a role under this name, and other functions may use it, too.
        let id = resource_id(&reference);
        let maker = id.and_then(|id| scene.document.resource(id.strip_suffix("Role")?));
        let maker = maker.filter(|maker| maker.kind == SAM_FUNCTION && !has_role(scene, *maker));
        let mut role = Self {
            name: ROLE.name_in(&scene.spell(&reference)).to_owned(),
            policies: Policies::new(scene),
            boundary: None,
        };
        match maker.map_or_else(|| scene.target(&ROLE, &reference), Ok) {
            Ok(holder) => role.add_own(holder),
            Err(why) => role
                .policies
                .add_unread(&["Allow", "Deny"], &why, &Guards::new()),
        }
        for policy in scene.document.resources(ATTACHED) {
            if ["Roles", "RoleName"].iter().any(|name| {
                scene.has_item(&policy.properties[name], &|listed| Ok(listed == role.name))
                    == Ok(true)
            }) {
                role.policies.add(policy.properties, &guards(policy));
            }
        }
        for connector in scene.document.resources(&[CONNECTOR]) {
            role.add_connector(function, connector);
        }
        role
    }

    /// Adds the policies of a role, or of a function whose role SAM makes.
    fn add_own(&mut self, holder: Resource<'_>) {
        let scene = self.policies.scene;
        let always = Guards::new();
        for name in ["Policies", "ManagedPolicyArns"] {
            self.policies
                .add(&scene.at(holder.properties, &[name]), &always);
        }
        if holder.events(&["SQS"]).any(|event| scene.exists(event)) {
            self.policies.allow(&QUEUE_ACTIONS, &"*".into(), &always);
        }
        let boundary = scene.at(holder.properties, &["PermissionsBoundary"]);
        if !scene.spell(&boundary).is_empty() {
            self.boundary
                .insert(Policies::new(scene))
                .add(&boundary, &always);
        }
    }

    fn add_connector(&mut self, function: Resource<'_>, connector: Resource<'_>) {
        let scene = self.policies.scene;
        let names_role = |end: &Value| match end["Id"]
            .as_str()
            .and_then(|id| scene.document.resource(id))
        {
            Some(resource) => {
                resource.id == function.id
                    || ROLE.name_in(&scene.spell(&resource.properties["Role"])) == self.name
            }
            None => scene.spell(&end["RoleName"]) == self.name,
        };
        let is_role = |end: &Value| scene.trial(|| names_role(end));
        let source = &connector.properties["Source"];
        for destination in items(&connector.properties["Destination"]) {
            let (other, is_outward) = match (is_role(source), is_role(destination)) {
                (true, _) => (destination, true),
                (_, true) => (source, false),
                _ => continue,
            };
            let arn = match other.get("Id") {
                Some(id) => json!({"Fn::GetAtt": [id, "Arn"]}),
                None => other["Arn"].clone(),
            };
            let resource = other["Id"]
                .as_str()
                .and_then(|id| scene.document.resource(id));
            let kind = resource
                .map(|resource| resource.kind)
                .or(other["Type"].as_str())
                .unwrap_or_default();
            for permission in scene.spell_all(&connector.properties["Permissions"]) {
                let [on_queue, on_table] = given::connector(&permission, is_outward);
                // A connector from a table allows reading its stream only.
                if QUEUE.types.contains(&kind) {
                    self.policies.allow(on_queue, &arn, &guards(connector));
                } else if is_outward && TABLE.types.contains(&kind) {
                    self.policies.allow(on_table, &arn, &guards(connector));
                }
            }
        }
    }

    /// Returns the statements about this role in the policy of a queue or a table.
    fn resource_policies(&self, arn: &str, resource: Option<Resource<'_>>) -> Policies<'a> {
        let scene = self.policies.scene;
        let mut policies = Policies::new(scene);
        if let Some(table) = resource {
            policies.add(&table.properties["ResourcePolicy"], &Guards::new());
            // The policy of another Region's replica may rightly deny writes.
            let region = scene.spell(&json!({"Ref": "AWS::Region"}));
            let replicas = scene.list(table.properties, &["Replicas"]);
            for replica in &replicas {
                if let Some(policy) = replica.get("ResourcePolicy")
                    && (replicas.len() == 1 || scene.spell_at(replica, &["Region"]) == region)
                {
                    policies.add(policy, &Guards::new());
                }
            }
        }
        for policy in scene
            .document
            .resources(&["AWS::SQS::QueuePolicy", "AWS::SQS::QueueInlinePolicy"])
        {
            let is_queue = |url: &str| Ok(url.rsplit('/').next() == Some(QUEUE.name_in(arn)));
            let lists = |name| scene.has_item(&policy.properties[name], &is_queue) == Ok(true);
            if lists("Queues") || lists("Queue") {
                policies.add(policy.properties, &guards(policy));
            }
        }
        let account = scene.spell(&json!({"Ref": "AWS::AccountId"}));
        let is_account = |who: &str| {
            who == account
                || (who.ends_with(":root")
                    && scene.covers(&format!("arn:*:iam::{account}:root"), who) != Ok(false))
        };
        policies.statements.retain(|statement| {
            // An `Allow` for an account leaves the decision to the role's policies.
            let is_role = |who: &String| {
                who == "*"
                    || ROLE.name_in(who) == self.name
                    || (is_account(who) && statement.body["Effect"] == "Deny")
            };
            let names = |principal: &Value| {
                principal == "*" || scene.spell_all(&principal["AWS"]).iter().any(is_role)
            };
            statement.is_read.is_err()
                || statement.body.get("NotPrincipal").map_or_else(
                    || names(&statement.body["Principal"]),
                    |others| !names(others),
                )
        });
        policies
    }

    /// Returns IAM's decision for each action on a queue or a table. If that is a resource of the
    /// template, its own policy counts too.
    pub(super) fn decide(
        &self,
        actions: &[&str],
        arn: &str,
        resource: Option<Resource<'_>>,
    ) -> Vec<Read<Decision>> {
        let resource_policies = self.resource_policies(arn, resource);
        let granting = [&self.policies, &resource_policies];
        let decide = |action: &&str| {
            let is_denied = any(granting
                .into_iter()
                .chain(&self.boundary)
                .map(|policies| policies.decide("Deny", action, arn)));
            let is_within = all(self
                .boundary
                .iter()
                .map(|policies| policies.decide("Allow", action, arn)));
            if is_denied == Ok(true) || is_within == Ok(false) {
                return Ok(Decision::Denied);
            }
            if !any(granting
                .iter()
                .map(|policies| policies.decide("Allow", action, arn)))?
            {
                return Ok(Decision::NotAllowed);
            }
            is_denied.and(is_within).map(|_| Decision::Allowed)
        };
        actions.iter().map(decide).collect()
    }

    /// Returns whether a statement would grant this call if an unknown name turned out to match,
    /// and none grants it otherwise. Denials are not considered. For example, a grant on the table
    /// `${AWS::StackName}-accounts` may or may not cover a table whose name is generated.
    pub(super) fn grant_depends_on_a_name(
        &self,
        action: &str,
        arn: &str,
        resource: Option<Resource<'_>>,
    ) -> bool {
        let scene = self.policies.scene;
        let resource_policies = self.resource_policies(arn, resource);
        let mut grants = (self.policies.statements.iter())
            .chain(&resource_policies.statements)
            .filter(|statement| statement.applies(scene, "Allow", action, arn) != Ok(false))
            .peekable();
        grants.peek().is_some()
            && grants.all(|statement| {
                statement.is_about(scene, arn).is_err()
                    && statement.allows_unconditionally(scene, action)
            })
    }
}

fn guards(resource: Resource<'_>) -> Guards {
    resource
        .condition
        .map(|name| (name.to_owned(), true))
        .into_iter()
        .collect()
}

/// Returns whether a function names its role, so that SAM makes none.
pub(crate) fn has_role(scene: &Scene<'_>, function: Resource<'_>) -> bool {
    !scene.at(function.properties, &["Role"]).is_null()
}

fn reference(scene: &Scene<'_>, function: Resource<'_>) -> Value {
    match scene.at(function.properties, &["Role"]) {
        Value::Null => json!({"Ref": format!("{}Role", function.id)}),
        reference => reference,
    }
}

/// Returns whether another function has this one's role, however it is spelled.
pub(crate) fn shares_role(scene: &Scene<'_>, function: Resource<'_>) -> bool {
    let name = |function| {
        let reference = reference(scene, function);
        let id = scene
            .target(&ROLE, &reference)
            .map(|role| role.id)
            .ok()
            .or(resource_id(&reference));
        id.map_or_else(
            || ROLE.name_in(&scene.spell(&reference)).to_owned(),
            str::to_owned,
        )
    };
    let mut functions = scene.document.resources(FUNCTION.types);
    functions.any(|other| other.id != function.id && scene.trial(|| name(other) == name(function)))
}
