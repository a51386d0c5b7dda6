//! Limits the evaluation of one expression. Conditions and names refer to each other, so even a flat
//! template can hold a chain that overflows the stack, or a string that doubles with each link.

use std::cell::Cell;

use super::Scene;
use crate::model::{Read, Unread};
use crate::template::budget::Budget;

/// The most functions, conditions and names that are evaluated inside each other.
const MAX_DEPTH: usize = 256;

/// The depth and the cost so far of the expression that is being evaluated.
#[derive(Default)]
pub(super) struct Effort {
    levels: Cell<usize>,
    budget: Budget,
}

impl Scene<'_> {
    /// Calls `read` one level deeper. Once a limit is exceeded, nothing in the template is evaluated.
    pub(super) fn deeper<T>(&self, read: impl FnOnce() -> T) -> Read<T> {
        let levels = self.effort.levels.get();
        if levels == MAX_DEPTH {
            self.document.exceeded.get_or_init(|| {
                format!(
                    "the template has a chain of more than {MAX_DEPTH} functions, conditions and names that \
                     depend on each other. Shorten the chain"
                )
            });
        }
        self.spend(0)?;
        self.effort.levels.set(levels + 1);
        let result = read();
        self.effort.levels.set(levels);
        Ok(result)
    }

    /// Counts a part of the current expression that has this many bytes of text.
    pub(super) fn spend(&self, bytes: usize) -> Read<()> {
        if self.effort.levels.get() == 0 {
            self.effort.budget.reset();
        }
        if let Err(limit) = self.effort.budget.spend(bytes) {
            self.document.exceeded.get_or_init(|| limit);
        }
        let exceeded = self.document.exceeded.get();
        exceeded.map_or(Ok(()), |limit| Err(Unread(limit.clone())))
    }
}
