//! Checks the attributes that the actions of an update change.
//!
//! An action must not change a key attribute, or an attribute that another action changes, too.

use super::Update;
use super::mistake::Mistake;
use crate::transaction::expression::{Action, Segment};

pub(super) fn check<'a>(actions: &[Action<'a>], update: &'a Update) -> Result<(), Mistake<'a>> {
    let mut targets = Vec::with_capacity(actions.len());
    for action in actions {
        let segments = action.target.segments.iter();
        let path: Vec<_> = segments
            .map(|segment| segment.resolved(Some(&update.names)))
            .collect();
        if let Some(&Segment::Name(name)) = path.first()
            && update.key.contains_key(name)
        {
            let action = action.text;
            return Err(Mistake::ChangesKey { action, name });
        }
        targets.push((path, action.text));
    }
    // After sorting, a path such as `a` comes directly before the paths inside it, such as `a.b`.
    // So it is enough to compare neighbors.
    targets.sort_unstable();
    for ((outer, one), (inner, other)) in targets.iter().zip(targets.iter().skip(1)) {
        if inner.starts_with(outer) {
            return Err(Mistake::ChangesTwice([one, other]));
        }
        let first_difference = outer.iter().zip(inner).find(|(left, right)| left != right);
        if let Some((Segment::Name(_), Segment::Index(_))) = first_difference {
            return Err(Mistake::MapAndList([one, other]));
        }
    }
    Ok(())
}
