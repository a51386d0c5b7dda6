//! The rule for queues, tables and roles that do not exist.

use super::verdict::{Problem, Ruling, Verdict, together};
use crate::model::Deployment;

pub(super) fn resources(deployment: &Deployment) -> Verdict {
    if deployment.absent.is_empty() {
        return Ok(Ruling::Inapplicable);
    }
    together(deployment.absent.iter().map(|thing| {
        let description = format!("{thing} does not exist");
        let fix = format!(
            "create {thing}, or correct the setting that names it # if it was a table with records, first read \
             docs/operating.md#before-you-change-the-idempotency-table"
        );
        Problem::new(description, fix, "").about(thing).into()
    }))
}
