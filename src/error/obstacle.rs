//! What has kept an attempt from its work. `protocol::verdict` decides by that what happens to the
//! message.

use super::{Cause, Error};

/// What has stopped an attempt, if that is a fact in a table and not a fault of the attempt.
#[derive(Clone, Copy)]
pub(crate) struct Obstacle {
    pub(crate) kind: ObstacleKind,
    /// Whether a `run` inside the handler has met the obstacle, and the handler has propagated its
    /// error while the effect of no call was in doubt (S5).
    pub(crate) is_in_run: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ObstacleKind {
    /// Another attempt holds the key for the same payload.
    Claim,
    /// Another attempt holds the key for another payload, and has begun no step.
    OtherClaim,
    /// Another payload has begun a step, and is not completed.
    OtherSteps,
    /// Another payload is completed or parked.
    OtherCompleted {
        /// Whether its record is kept for as long as SQS can keep a message.
        outlives_message: bool,
        /// Whether the default comparison has found the difference, and not one that the user has
        /// chosen.
        is_by_default: bool,
    },
    /// The fingerprint matches, but the record's steps belong to other work.
    ForeignSteps,
    /// A stream has parked the key, so its record is completed although its work is not done.
    ParkedKey,
    /// A version guard has failed in a way that no retry changes (G2, G3, G8).
    FinalGuard,
    /// The two versions of a `put_if_newer` can't be ordered (G4). A retry succeeds only after the
    /// stored item has changed.
    UnorderedVersions,
}

impl Error {
    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        let kind = match self.cause() {
            Cause::Record(error) => error.obstacle()?,
            Cause::Condition(error) => error.obstacle()?,
            Cause::Handler(failure) => {
                let kind = self.nested()?.obstacle()?.kind;
                // G5. A final guard can drop the message, so it counts only if no `run` is unfinished.
                let may_decide = if kind == ObstacleKind::FinalGuard {
                    failure.unsettled.is_none()
                } else {
                    !self.steps().has_call_in_doubt()
                };
                return may_decide.then_some(Obstacle {
                    kind,
                    is_in_run: true,
                });
            }
            Cause::Other { .. } => return None,
        };
        Some(Obstacle {
            kind,
            is_in_run: false,
        })
    }
}
