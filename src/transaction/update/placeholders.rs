//! Placeholders for the names and values of an update.

use std::collections::{BTreeSet, HashMap, HashSet};

/// The most characters of a name in its placeholder. DynamoDB takes longer names than placeholders.
const MOST_COPIED: usize = 200;

/// The placeholders of expressions: your own, and those made for plain names.
pub(super) struct Placeholders {
    /// The names that your own placeholders stand for.
    given: HashMap<String, String>,
    /// The placeholders that were made, by their names.
    made: HashMap<String, String>,
    /// The placeholders of both kinds.
    taken: HashSet<String>,
    own_names: BTreeSet<String>,
    values: BTreeSet<String>,
    /// A plain name looks like a value, and stands where one may be meant.
    pub(super) has_doubtful_name: bool,
}

impl Placeholders {
    pub(super) fn new(given: &HashMap<String, String>) -> Self {
        Self {
            given: given.clone(),
            made: HashMap::new(),
            taken: given.keys().cloned().collect(),
            own_names: BTreeSet::new(),
            values: BTreeSet::new(),
            has_doubtful_name: false,
        }
    }

    /// Returns the placeholders for values that expressions use.
    pub(super) fn values(&self) -> &BTreeSet<String> {
        &self.values
    }

    /// Returns your placeholders for names that expressions use.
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

    /// Returns a placeholder for this name. It resembles the name, so that DynamoDB's errors do too.
    pub(super) fn of_name(&mut self, name: &str) -> String {
        if let Some(placeholder) = self.made.get(name) {
            return placeholder.clone();
        }
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let plain: String = name
            .chars()
            .filter(|c| is_plain(*c))
            .take(MOST_COPIED)
            .collect();
        let mut placeholder = format!("#{plain}");
        // A number keeps the placeholders of many names without a plain character short.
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
