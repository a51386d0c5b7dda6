//! Applies the rules to each scene of one reading, and names the parameter values of each finding.
//!
//! A default value is named only if the finding depends on it, which shows once all scenes are checked.

use std::cmp::Reverse;
use std::collections::HashSet;

use super::scene::{Scene, Selection};
use crate::model::Deployment;
use crate::report::{Found, Severity, Tally};
use crate::rules;

#[derive(Default)]
pub(super) struct Findings(Vec<CheckedScene>);

struct CheckedScene {
    selection: Selection,
    /// A lighter finding is not reported for this scene.
    lightest: Severity,
    found: Vec<Found>,
}

impl Findings {
    pub(super) fn check(
        &mut self,
        scene: &Scene<'_>,
        deployment: &Deployment,
        lightest: Severity,
        tally: &mut Tally,
    ) {
        let at_minimum = |property: &str, value| scene.parameter_at_minimum(property, value);
        self.0.push(CheckedScene {
            selection: scene.selection(),
            lightest,
            found: rules::apply(deployment, lightest, &at_minimum, tally),
        });
    }

    /// Adds each finding to the tally, from the first of the scenes in which it asks for the most.
    pub(super) fn report(&self, tally: &mut Tally) {
        let mut candidates: Vec<_> = (self.0.iter())
            .flat_map(|scene| scene.found.iter().map(move |found| (scene, found)))
            .filter(|(scene, found)| found.finding.severity >= scene.lightest)
            .collect();
        candidates.sort_by_key(|(_, found)| Reverse(found.demand));
        let mut reported = HashSet::new();
        for (scene, found) in candidates {
            if reported.insert(found.identity()) {
                let parameters = scene.selection.describe(&self.selections_without(found));
                let mut found = found.clone();
                found.finding.parameters = parameters;
                tally.add(found);
            }
        }
    }

    fn selections_without(&self, found: &Found) -> Vec<&Selection> {
        let is_same = |other: &Found| other.identity() == found.identity();
        (self.0.iter())
            .filter(|scene| !scene.found.iter().any(is_same))
            .map(|scene| &scene.selection)
            .collect()
    }
}
