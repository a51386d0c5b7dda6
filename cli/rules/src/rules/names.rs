//! The rule for names of a region, an account or a partition.

use std::collections::BTreeSet;

use super::verdict::{Ruling, Verdict, problem};
use crate::model::{Deployment, FixedName};

pub(super) fn fixed_names(deployment: &Deployment) -> Verdict {
    let Some(names) = &deployment.fixed_names else {
        return Ok(Ruling::Inapplicable);
    };
    if names.is_empty() {
        return Ok(Ruling::Pass);
    }
    let places: Vec<_> = names
        .iter()
        .map(|one| format!("{} in {}", one.text, one.resource))
        .collect();
    let fixes: BTreeSet<_> = names
        .iter()
        .map(|one| format!("replace {} with {}", one.text, one.instead))
        .collect();
    // A number does not show whose account it is.
    let has_account = names
        .iter()
        .any(|one| one.instead == FixedName::OWN_ACCOUNT);
    let caution = if has_account {
        "; replace an account only if it is your own"
    } else {
        ""
    };
    problem(
        format!(
            "a region, an account or a partition is fixed: {}",
            places.join(", ")
        ),
        format!(
            "{} # within a !Sub{caution}",
            Vec::from_iter(fixes).join("; ")
        ),
        "",
    )
}
