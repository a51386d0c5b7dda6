//! Tracks the placeholders in the expressions of one `Update`.
//!
//! It generates a placeholder such as `#status` for each attribute name that the user has written
//! directly. It also notes which of the user's own placeholders are used, so that `Update` can
//! report one that is undefined or unused.

use std::collections::{BTreeSet, HashMap, HashSet};

/// The most characters of an attribute name that are copied into its placeholder. DynamoDB limits a
/// placeholder to 255 bytes, and a name may be longer.
const MAX_COPIED_CHARS: usize = 200;

/// The placeholders of one update: those that the user has defined, and those that were generated
/// for attribute names.
pub(super) struct Placeholders {
    /// The attribute name for each placeholder that the user has defined with `Update::name`.
    given: HashMap<String, String>,
    /// The generated placeholder for each attribute name.
    made: HashMap<String, String>,
    /// All placeholders in `given` and `made`, so that a new one does not collide with them.
    taken: HashSet<String>,
    own_names: BTreeSet<String>,
    values: BTreeSet<String>,
}

impl Placeholders {
    pub(super) fn new(given: &HashMap<String, String>) -> Self {
        Self {
            given: given.clone(),
            made: HashMap::new(),
            taken: given.keys().cloned().collect(),
            own_names: BTreeSet::new(),
            values: BTreeSet::new(),
        }
    }

    /// Returns the placeholders for values, such as `:n`, that occur in the expressions.
    pub(super) fn values(&self) -> &BTreeSet<String> {
        &self.values
    }

    /// Returns the user's own placeholders for names, such as `#n`, that occur in the expressions.
    pub(super) fn own_names(&self) -> &BTreeSet<String> {
        &self.own_names
    }

    pub(super) fn into_names(self) -> HashMap<String, String> {
        let mut names = self.given;
        for (name, placeholder) in self.made {
            names.insert(placeholder, name);
        }
        names
    }

    pub(super) fn use_value(&mut self, placeholder: &str) {
        self.values.insert(placeholder.to_owned());
    }

    pub(super) fn use_own_name(&mut self, placeholder: &str) {
        self.own_names.insert(placeholder.to_owned());
    }

    /// Returns the placeholder for an attribute name, and generates it on first use. It resembles
    /// the name, so that an error of DynamoDB that quotes it is easy to understand.
    pub(super) fn name_placeholder(&mut self, name: &str) -> String {
        if let Some(placeholder) = self.made.get(name) {
            return placeholder.clone();
        }
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let plain: String = name
            .chars()
            .filter(|c| is_plain(*c))
            .take(MAX_COPIED_CHARS)
            .collect();
        let mut placeholder = format!("#{plain}");
        // A name without any ASCII letter, digit or `_` gets a number. Otherwise many such names
        // would differ only by ever more underscores, and their placeholders would grow too long.
        if plain.is_empty() {
            placeholder += &format!("_{}", self.made.len());
        }
        while !self.taken.insert(placeholder.clone()) {
            placeholder.push('_');
        }
        self.made.insert(name.to_owned(), placeholder.clone());
        placeholder
    }
}
