//! The choices of a scene, and how a finding names them.

use super::{Choice, Scene};

pub(crate) struct Selection(Vec<Selected>);

struct Selected {
    choice: Choice,
    /// A text such as `Stage=prod`, or `None` if no finding names this choice.
    text: Option<String>,
}

impl Selection {
    /// Describes the choices on which a finding may depend. `healthy` has the scenes without that
    /// finding. A default is named only if another value of its parameter is enough to reach one of them.
    pub(crate) fn describe(&self, healthy: &[&Self]) -> Option<String> {
        let matters = |Selected { choice, .. }: &&Selected| {
            choice.taken != 0
                || healthy
                    .iter()
                    .any(|other| self.differences(other).eq([choice]))
        };
        let named = self.0.iter().filter(matters);
        let mut parts: Vec<&str> = named.filter_map(|named| named.text.as_deref()).collect();
        parts.sort_unstable();
        (!parts.is_empty()).then(|| parts.join(", "))
    }

    /// Returns the choices that the other scene has made differently.
    fn differences(&self, other: &Self) -> impl Iterator<Item = &Choice> {
        self.choices().filter(|own| {
            other.choices().any(|theirs| {
                theirs.name == own.name && theirs.equals == own.equals && theirs.taken != own.taken
            })
        })
    }

    fn choices(&self) -> impl Iterator<Item = &Choice> {
        self.0.iter().map(|selected| &selected.choice)
    }
}

impl Scene<'_> {
    pub(crate) fn selection(&self) -> Selection {
        let choices = self.choices.borrow();
        let select = |choice: &Choice| Selected {
            choice: choice.clone(),
            text: self.choice_text(choice),
        };
        Selection(choices.iter().map(select).collect())
    }

    /// Returns `None` for a default, unless its parameter has `AllowedValues`.
    fn choice_text(&self, choice: &Choice) -> Option<String> {
        let name = self.shown(&choice.name);
        if let Some(text) = &choice.equals {
            return (choice.taken != 0).then(|| format!("{name}={}", self.shown(text)));
        }
        let declared = &self.document.root["Parameters"][&*name];
        if choice.taken == 0 && declared["AllowedValues"].is_null() {
            return None;
        }
        let is_assumed = self.choices.borrow().iter().any(|other| {
            other.equals.is_some() && other.taken == 1 && self.shown(&other.name) == name
        });
        let parameter = self.document.parameters.get(&*name)?;
        match parameter.values.get(choice.taken) {
            Some(Some(value)) => Some(format!("{name}={value}")),
            // Only a rule has read it.
            None if choice.taken < choice.options => None,
            _ if is_assumed => None,
            _ => Some(format!("another {name}")),
        }
    }
}
