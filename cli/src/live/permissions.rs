//! Checks the permissions of a function's role with IAM's policy simulator. No call is made with
//! the role itself.

use std::collections::BTreeSet;

use aws_sdk_iam::error::ProvideErrorMetadata as _;
use aws_sdk_iam::types::{
    ContextEntry, ContextKeyTypeEnum, EvaluationResult, PolicyEvaluationDecisionType,
};
use lambda_idempotency_rules::model::{
    Lack, Mapping, Permissions, QUEUE_ACTIONS, Read, Source, TABLE_ACTIONS, Table, Unread,
};

use super::unread;
use crate::arn;
use crate::clients::Clients;
use crate::failure::cannot;

/// Asks IAM which of the needed actions the role lacks.
pub(super) async fn missing(
    clients: &Clients,
    role: &str,
    records: &Read<(Table, String)>,
    mappings: &Read<Vec<(Mapping, String)>>,
    absent: &mut Vec<String>,
) -> Permissions {
    let table = records
        .as_ref()
        .map(|(table, arn)| (&TABLE_ACTIONS[..], arn, &table.name));
    let queues = mappings
        .iter()
        .flatten()
        .filter_map(|(mapping, arn)| match &mapping.source {
            Source::Queue(queue) => Some(Ok((&QUEUE_ACTIONS[..], arn, &queue.name))),
            _ => None,
        });
    let mut missing = Vec::new();
    for need in [table]
        .into_iter()
        .chain(queues)
        .chain(mappings.as_ref().err().map(Err))
    {
        let found = match need {
            Ok((actions, arn, name)) => denied(clients, role, actions, arn, name, absent).await,
            Err(why) => Err(why.clone()),
        };
        match found {
            Ok(lacks) => missing.extend(lacks),
            Err(why) => missing.push(Err(why)),
        }
    }
    Permissions {
        missing,
        excess: None,
    }
}

/// Asks IAM whether the role allows one action.
pub(super) async fn allows(clients: &Clients, role: &str, action: &str, arn: &str) -> Read<bool> {
    let question = [role, action, arn].map(str::to_owned);
    let ask = async {
        let mut lacks = denied(clients, role, &[action], arn, arn, &mut Vec::new()).await?;
        Ok(lacks.pop().transpose()?.is_none())
    };
    clients.allowed.to(question, ask).await
}

async fn denied(
    clients: &Clients,
    role: &str,
    actions: &[&str],
    arn: &str,
    name: &str,
    absent: &mut Vec<String>,
) -> Read<Vec<Read<Lack>>> {
    let results = clients
        .iam
        .simulate_principal_policy()
        .policy_source_arn(role)
        .set_action_names(Some(
            actions.iter().map(|&action| action.to_owned()).collect(),
        ))
        .resource_arns(arn)
        .set_context_entries(Some(context(role, arn)))
        .into_paginator()
        .items()
        .send()
        .try_collect()
        .await
        .inspect_err(|error| {
            if error.code() == Some("NoSuchEntity") {
                absent.push(format!("the role {role}"));
            }
        })
        .map_err(|error| unread(cannot("simulate the function's role")(error)))?;
    if results.len() < actions.len() {
        return Err(Unread(
            "the simulation of the function's role is cut off".to_owned(),
        ));
    }
    Ok(results
        .into_iter()
        .filter_map(|result| lack(result, arn, name).transpose())
        .collect())
}

/// Returns the context values that AWS adds to a real request, and that the simulator does not know
/// by itself.
///
/// An organization that allows only some Regions has a policy that tests these values. Without
/// them, the simulation would deny every action.
fn context(role: &str, resource: &str) -> Vec<ContextEntry> {
    let known = [
        ("aws:PrincipalArn", Some(role)),
        ("aws:RequestedRegion", arn::region(resource)),
    ];
    let entries = known.into_iter().filter_map(|(name, value)| {
        let entry = ContextEntry::builder()
            .context_key_name(name)
            .context_key_type(ContextKeyTypeEnum::String);
        Some(entry.context_key_values(value?).build())
    });
    entries.collect()
}

fn lack(result: EvaluationResult, arn: &str, name: &str) -> Read<Option<Lack>> {
    let action = &result.eval_action_name;
    let mut missing_keys: BTreeSet<&str> = result
        .resource_specific_results()
        .iter()
        .flat_map(|resource| resource.missing_context_values())
        .chain(result.missing_context_values())
        .map(String::as_str)
        .collect();
    if result.eval_decision == PolicyEvaluationDecisionType::Allowed {
        // The SDK and Lambda always use TLS, so a `Deny` for requests without TLS does not matter.
        missing_keys.remove("aws:SecureTransport");
        return match missing_keys.first() {
            Some(key) => Err(Unread(format!(
                "the simulation allows {action} on {name}, but lacks {key} for a Condition"
            ))),
            None => Ok(None),
        };
    }
    let is_explicit = result.eval_decision == PolicyEvaluationDecisionType::ExplicitDeny;
    // The simulator also lists the keys of statements about other actions.
    if !is_explicit && !missing_keys.is_empty() {
        return Err(Unread(format!(
            "the simulation denies {action} on {name}, which is wrong only if a statement about that action has a \
             Condition on {}",
            Vec::from_iter(missing_keys).join(" or ")
        )));
    }
    let is_outside_boundary = !is_explicit
        && result
            .permissions_boundary_decision_detail()
            .is_some_and(|boundary| !boundary.allowed_by_permissions_boundary);
    let is_denied_by_organization = result
        .organizations_decision_detail()
        .is_some_and(|policy| !policy.allowed_by_organizations);
    // The simulator does not list the values that an organization's policy lacks, so its denial may
    // be wrong.
    if is_denied_by_organization && !is_outside_boundary {
        return Err(Unread(format!(
            "in the simulation, your organization's policy denies {action} on {name}. That policy may need values which \
             only a real request has, so look for AccessDenied in the function's log"
        )));
    }
    // Nor does it list the key of a negated condition, such as "unless aws:SourceVpce matches".
    if is_explicit {
        return Err(Unread(format!(
            "in the simulation, a Deny matches {action} on {name}. That is harmless only if its Condition needs a value \
             of a real request, such as aws:SourceVpce"
        )));
    }
    Ok(Some(Lack {
        action: action.clone(),
        name: name.to_owned(),
        arn: Some(arn.to_owned()),
        is_denied: is_outside_boundary,
        is_certain: true,
    }))
}
