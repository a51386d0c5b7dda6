//! Lists the resources of a CloudFormation stack that `doctor --stack` checks.

use crate::clients::Clients;
use crate::failure::{Failure, cannot};

/// The resources to check.
#[derive(Default)]
pub(crate) struct Scope {
    pub(crate) functions: Vec<String>,
    /// The ids of mappings. Their functions may be in other stacks.
    pub(crate) mappings: Vec<String>,
    pub(crate) tables: Vec<String>,
    /// Whether the stack has a schedule, or an EventBridge rule that may be one.
    pub(crate) has_schedule: bool,
}

/// Returns the resources of a stack and of the stacks within it.
pub(crate) async fn read_scope(clients: &Clients, stack: &str) -> Result<Scope, Failure> {
    let mut scope = Scope::default();
    let mut stacks = vec![stack.to_owned()];
    while let Some(stack) = stacks.pop() {
        let request = clients.cloudformation.list_stack_resources();
        let mut pages = request.stack_name(&stack).into_paginator().send();
        while let Some(page) = pages.next().await {
            let page = page.map_err(cannot(format!("read the stack {stack}")))?;
            for resource in page.stack_resource_summaries.unwrap_or_default() {
                let id = resource.physical_resource_id;
                match resource.resource_type.as_deref() {
                    Some("AWS::Lambda::Function") => scope.functions.extend(id),
                    Some("AWS::Lambda::EventSourceMapping") => scope.mappings.extend(id),
                    Some("AWS::CloudFormation::Stack") => stacks.extend(id),
                    Some("AWS::DynamoDB::Table" | "AWS::DynamoDB::GlobalTable") => {
                        scope.tables.extend(id)
                    }
                    Some("AWS::Events::Rule" | "AWS::Scheduler::Schedule") => {
                        scope.has_schedule = true
                    }
                    _ => {}
                }
            }
        }
    }
    if scope.functions.is_empty() && scope.mappings.is_empty() {
        return Err(Failure::new(format!("the stack {stack} has no function")));
    }
    Ok(scope)
}
