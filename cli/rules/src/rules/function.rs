//! The rules for a function by itself.

use std::collections::{BTreeMap, BTreeSet};

use lambda_idempotency::Outcome;

use super::verdict::{Problem, Ruling, Verdict, problem, together};
use crate::model::{Deployment, Function, Lack, TABLE_ACTIONS};

pub(super) fn timeout(function: &Function) -> Verdict {
    let timeout = function.effective_timeout()?;
    if timeout != Function::DEFAULT_TIMEOUT {
        return Ok(Ruling::Pass);
    }
    problem(
        format!(
            "the timeout is Lambda's default of {timeout} s: a cold start and a slow request use \
             it up. Check again after the fix: mappings depend on it (LI002, LI027)"
        ),
        "Timeout: 30",
        format!(
            "aws lambda update-function-configuration --function-name {} --timeout 30",
            function.name
        ),
    )
}

pub(super) fn invocations(function: &Function) -> Verdict {
    if function.reserved_concurrency.clone()? != Some(0) {
        return Ok(Ruling::Pass);
    }
    let description = "the reserved concurrency is 0: Lambda refuses every invocation, and no message runs. \
         Remove it only if no one has stopped the function on purpose";
    reserve_nothing(description.to_owned(), function)
}

/// Returns a problem whose fix is to remove the reserved concurrency. It is for a reservation below
/// the smallest `MaximumConcurrency` that a mapping accepts.
pub(super) fn reserve_nothing(description: String, function: &Function) -> Verdict {
    let command = format!(
        "aws lambda delete-function-concurrency --function-name {}",
        function.name
    );
    Problem::new(
        description,
        "remove ReservedConcurrentExecutions # no mapping can be limited to so few",
        command,
    )
    .in_the("function")
    .demanding(u64::MAX)
    .into()
}

pub(super) fn protection(function: &Function) -> Verdict {
    // The variable turns records off, but it can't turn off a version guard.
    if !function.keeps_records || !function.is_unprotected.clone()? {
        return Ok(Ruling::Pass);
    }
    let switch = Function::SWITCH;
    problem(
        format!("{switch} is the function's name: every delivery takes effect again"),
        format!("remove {switch}"),
        "",
    )
}

pub(super) fn missing_permissions(function: &Function, deployment: &Deployment) -> Verdict {
    let Some(permissions) = &function.permissions else {
        return Ok(Ruling::Inapplicable);
    };
    let place = policy_place(deployment, &function.name, "function's policies");
    let lacks = permissions.missing.iter().flatten();
    let problems = lacking("the function's role", place, lacks);
    let unread = permissions
        .missing
        .iter()
        .filter_map(|lack| lack.clone().err());
    together(
        problems
            .into_iter()
            .map(Verdict::from)
            .chain(unread.map(Err)),
    )
}

/// Returns the part of a template in which a function's permissions are changed. `usual` is that
/// part if SAM makes the function's role.
pub(super) fn policy_place(
    deployment: &Deployment,
    function: &str,
    usual: &'static str,
) -> &'static str {
    match deployment.has_role.get(function) {
        Some(false) => usual,
        Some(true) => "statements of a policy document of that role",
        // An account does not show whether SAM has made the role.
        None => "policies of that function, or in a policy document of its Role if it has one",
    }
}

/// Returns one problem for each resource on which a role lacks actions, with the statement to add.
pub(super) fn lacking<'a>(
    role: &str,
    place: &'static str,
    lacks: impl Iterator<Item = &'a Lack>,
) -> Vec<Problem> {
    let mut groups = BTreeMap::<_, Vec<&Lack>>::new();
    for lack in lacks {
        let group = (&lack.name, &lack.arn, lack.is_denied);
        groups.entry(group).or_default().push(lack);
    }
    let problems = groups.into_iter().map(|((name, arn, is_denied), lacks)| {
        let actions = Vec::from_iter(lacks.iter().map(|lack| &*lack.action)).join(", ");
        let certain = lacks.iter().filter(|lack| lack.is_certain);
        let certain = Vec::from_iter(certain.map(|lack| &*lack.action)).join(", ");
        let verb = if is_denied { "is denied" } else { "lacks" };
        let fix = match arn {
            _ if is_denied => {
                format!("remove the Deny of {actions}, or widen the permissions boundary")
            }
            Some(arn) => {
                format!("Statement: [{{ Effect: Allow, Action: [{actions}], Resource: {arn} }}]")
            }
            None => format!("allow {actions} on {name}"),
        };
        Problem::new(format!("{role} {verb} {certain} on {name}"), fix, "")
            .in_the(place)
            .about(format!("{name} {verb}"))
            .demanding(lacks.len() as u64)
    });
    problems.collect()
}

pub(super) fn excess_permissions(function: &Function, deployment: &Deployment) -> Verdict {
    let Some(excess) = function
        .permissions
        .as_ref()
        .and_then(|permissions| permissions.excess.clone())
    else {
        return Ok(Ruling::Inapplicable);
    };
    let mut excess = excess?;
    let mut seen = BTreeSet::new();
    excess.retain(|phrase| seen.insert(phrase.clone()));
    if excess.is_empty() {
        return Ok(Ruling::Pass);
    }
    // Only the user knows which calls the function makes, so this fix has no lines to paste.
    let mut fix = "narrow the actions that the problem names to the calls and resources that the \
                   function uses, and keep all other actions. Keep `*` where an action takes no resource"
        .to_owned();
    if function.keeps_records {
        let needed = TABLE_ACTIONS.join(", ");
        fix += &format!(". On the idempotency table, the crate needs {needed}");
    }
    let description = format!("the function's role {}", excess.join(", and "));
    let place = policy_place(deployment, &function.name, "function's policies");
    Problem::new(description, fix, "").in_the(place).into()
}

/// Checks that the log level lets Lambda keep the log lines with outcomes. Those lines have no
/// timestamp, so Lambda treats them as INFO, whatever level they state.
pub(super) fn log_level(function: &Function) -> Verdict {
    let level = function.log_level.clone()?;
    match level.as_deref() {
        Some(level @ ("WARN" | "ERROR" | "FATAL")) => problem(
            format!(
                "ApplicationLogLevel is {level}: Lambda drops every line of the crate, also errors"
            ),
            "ApplicationLogLevel: INFO",
            format!(
                "aws lambda update-function-configuration --function-name {} --logging-config \
                 LogFormat=JSON,{}",
                function.name,
                [
                    &function.log_settings[..],
                    &["ApplicationLogLevel=INFO".to_owned()]
                ]
                .concat()
                .join(",")
            ),
        ),
        _ => Ok(Ruling::Pass),
    }
}

pub(super) fn failure_metric(function: &Function) -> Verdict {
    let Some(counts) = function.counts_failures.clone() else {
        return Ok(Ruling::Inapplicable);
    };
    if counts? {
        return Ok(Ruling::Pass);
    }
    problem(
        "no metric filter counts failed outcomes in the function's log group, and Lambda's Errors leaves them out".to_owned(),
        format!("FilterPattern: '{{ $.fields.outcome = \"{}\" }}', with LogFormat: JSON", Outcome::Failed),
        "",
    )
}
