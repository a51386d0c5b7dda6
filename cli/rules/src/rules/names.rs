//! The rule for names of a region, an account or a partition.

use std::collections::{BTreeMap, BTreeSet};

use super::verdict::{Ruling, Verdict, problem};
use crate::model::{Deployment, FixedName};

/// The most resources that the problem lists for one name.
const MAX_SHOWN: usize = 3;

pub(super) fn fixed_names(deployment: &Deployment) -> Verdict {
    let Some(names) = &deployment.fixed_names else {
        return Ok(Ruling::Inapplicable);
    };
    if names.is_empty() {
        return Ok(Ruling::Pass);
    }
    let mut resources = BTreeMap::<_, Vec<&str>>::new();
    for name in names {
        resources
            .entry(&name.text)
            .or_default()
            .push(&name.resource);
    }
    let places: Vec<_> = resources
        .iter()
        .map(|(name, resources)| format!("{name} in {}", shortened(resources)))
        .collect();
    let fixes: BTreeSet<_> = names
        .iter()
        .map(|name| format!("replace {} with {}", name.text, name.instead))
        .collect();
    // A number does not show whose account it is.
    let has_account = names
        .iter()
        .any(|name| name.instead == FixedName::OWN_ACCOUNT);
    let caution = if has_account {
        "; replace an account only if it is your own"
    } else {
        ""
    };
    problem(
        format!(
            "a region, an account or a partition is fixed: {}",
            places.join("; ")
        ),
        format!(
            "{} # within a !Sub{caution}",
            Vec::from_iter(fixes).join("; ")
        ),
        "",
    )
}

/// Lists the first resources, and counts the others.
fn shortened(resources: &[&str]) -> String {
    match resources.split_at_checked(MAX_SHOWN) {
        Some((shown, others @ [_, ..])) => {
            format!("{} and {} more", shown.join(", "), others.len())
        }
        _ => resources.join(", "),
    }
}
