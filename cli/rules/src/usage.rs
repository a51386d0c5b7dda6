//! Telling the functions that use the library from the others.

use crate::model::{Deployment, Unread};
use crate::settings::Settings;

/// Beginnings of the names of runtimes that run no Rust.
const OTHER_LANGUAGES: [&str; 6] = ["dotnet", "go1", "java", "nodejs", "python", "ruby"];

/// The signs of whether a function uses the library. No source sees its code.
#[derive(Clone, Debug)]
pub struct Signs {
    /// The user's own answer.
    pub declared: Option<bool>,
    /// The runtime. An image has none.
    pub runtime: Option<String>,
    /// A variable or `--table` names its table of records.
    pub has_table: bool,
}

/// A reason to leave a function out.
#[derive(Clone, Debug)]
pub struct Exclusion {
    why: String,
    is_certain: bool,
}

impl Signs {
    /// Returns the reason to leave this one of all functions out. The advice says how to end a doubt.
    pub fn against(&self, all: &[Self], settings: &Settings, advice: &str) -> Option<Exclusion> {
        if let Some(why) = self.excluded() {
            return Some(Exclusion {
                why,
                is_certain: true,
            });
        }
        let is_marked = |one: &Self| one.has_table || one.declared == Some(true);
        let others_have_tables = all
            .iter()
            .any(|one| one.has_table && one.excluded().is_none());
        (!is_marked(self) && others_have_tables).then(|| Exclusion {
            why: format!("unlike other functions it has no variable {}, so it may not use the crate; {advice}", settings.table_variable),
            is_certain: false,
        })
    }

    /// Returns whether a runtime runs no Rust.
    pub fn is_other_language(runtime: &str) -> bool {
        OTHER_LANGUAGES.iter().any(|one| runtime.starts_with(one))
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

    /// Notes that a function is left out. A doubt about one that reads messages counts as not checked.
    pub fn leave_out(&mut self, function: &str, reason: Exclusion, has_mapping: bool) {
        if has_mapping && !reason.is_certain {
            self.unread.push((function.to_owned(), Unread(reason.why)));
        } else {
            self.notes
                .push(format!("{function} is left out: {}", reason.why));
        }
    }
}
