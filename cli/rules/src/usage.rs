//! Guesses which functions use the crate, so that the rules skip the others. Neither a template nor
//! an account shows a function's code, so the guess rests on its runtime, its variables and the
//! user's declaration.

use crate::model::{Deployment, Unread};
use crate::settings::Settings;

/// Prefixes of the Lambda runtimes for languages other than Rust.
const OTHER_LANGUAGES: [&str; 6] = ["dotnet", "go1", "java", "nodejs", "python", "ruby"];

/// The signs of whether a function uses the crate.
#[derive(Clone, Debug)]
pub struct Signs {
    /// Whether the user has declared that the function uses the crate, if they have said so either
    /// way.
    pub declared: Option<bool>,
    /// The function's runtime. A container image has none.
    pub runtime: Option<String>,
    /// Whether a variable or `--table` names the function's idempotency table.
    pub has_table: bool,
}

/// A reason to leave a function out.
#[derive(Clone, Debug)]
pub struct Exclusion {
    why: String,
    is_certain: bool,
}

impl Signs {
    /// Returns why this function should not be checked, if there is a reason. `all` has the signs
    /// of all functions. `advice` tells the user how to have the function checked if the reason is
    /// uncertain.
    pub fn against(&self, all: &[Self], settings: &Settings, advice: &str) -> Option<Exclusion> {
        if let Some(why) = self.excluded() {
            return Some(Exclusion {
                why,
                is_certain: true,
            });
        }
        let is_marked = |signs: &Self| signs.has_table || signs.declared == Some(true);
        let others_have_tables = all
            .iter()
            .any(|signs| signs.has_table && signs.excluded().is_none());
        (!is_marked(self) && others_have_tables).then(|| Exclusion {
            why: format!("unlike other functions it has no variable {}, so it may not use the crate; {advice}", settings.table_variable),
            is_certain: false,
        })
    }

    /// Returns whether a runtime is for a language other than Rust.
    pub fn is_other_language(runtime: &str) -> bool {
        OTHER_LANGUAGES
            .iter()
            .any(|language| runtime.starts_with(language))
    }

    pub(crate) fn excluded(&self) -> Option<String> {
        match (self.declared, &self.runtime) {
            (Some(false), _) => Some("its Metadata has LambdaIdempotency: false".to_owned()),
            (None, Some(runtime)) if Self::is_other_language(runtime) => Some(format!(
                "it is built for {runtime}, so it does not use the crate"
            )),
            _ => None,
        }
    }
}

impl Deployment {
    /// Notes that a function is the relay of an outbox, and so keeps no records.
    pub fn note_relay(&mut self, function: &str) {
        self.notes.push(format!(
            "{function} is the relay of an outbox, so it needs no idempotency table"
        ));
    }

    /// Notes that a function is left out. If the reason is uncertain and the function has a
    /// mapping, it is reported as not checked.
    pub fn leave_out(&mut self, function: &str, reason: Exclusion, has_mapping: bool) {
        if has_mapping && !reason.is_certain {
            self.unread.push((function.to_owned(), Unread(reason.why)));
        } else {
            self.notes
                .push(format!("{function} is left out: {}", reason.why));
        }
    }
}
