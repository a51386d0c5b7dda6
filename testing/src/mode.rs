//! The modes in which the kit runs a service: when it claims its keys, and whether it combines
//! commits.

use std::fmt;
use std::time::Duration;

use lambda_idempotency::{Claim, SqsService};

/// The time that the commits of a batch wait for one another.
const LINGER: Duration = Duration::from_millis(20);

/// A way to run your function: whether a key is claimed before the handler runs or at the commit,
/// and whether the commits of a batch are combined into shared transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mode {
    /// [`Claim::First`], which is the crate's default.
    ClaimFirst,
    /// [`Claim::AtCommit`].
    AtCommit,
    /// [`Claim::AtCommit`] with [grouped](SqsService::group) commits.
    Grouped,
    /// [`Claim::First`] with [grouped](SqsService::group) commits.
    ClaimFirstGrouped,
}

impl Mode {
    /// All modes, the default first.
    pub const ALL: [Self; 4] = [
        Self::ClaimFirst,
        Self::AtCommit,
        Self::Grouped,
        Self::ClaimFirstGrouped,
    ];

    /// Returns the name, such as `claim-first`.
    pub fn name(self) -> &'static str {
        match self {
            Self::ClaimFirst => "claim-first",
            Self::AtCommit => "at-commit",
            Self::Grouped => "grouped",
            Self::ClaimFirstGrouped => "claim-first-grouped",
        }
    }

    /// Returns the mode with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mode| mode.name() == name)
    }

    /// Returns the point at which a message claims its key, for
    /// [`IdempotencyBuilder::claim`](lambda_idempotency::IdempotencyBuilder::claim).
    pub fn claim(self) -> Claim {
        match self {
            Self::ClaimFirst | Self::ClaimFirstGrouped => Claim::First,
            Self::AtCommit | Self::Grouped => Claim::AtCommit,
        }
    }

    /// Returns whether the commits of a batch share transactions.
    pub fn groups(self) -> bool {
        matches!(self, Self::Grouped | Self::ClaimFirstGrouped)
    }

    /// Groups the commits of a service, if this mode does.
    pub fn apply<B>(self, service: SqsService<B>) -> SqsService<B> {
        if self.groups() {
            service.group(LINGER)
        } else {
            service
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
