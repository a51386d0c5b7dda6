//! What has kept an attempt from its work. `protocol::verdict` decides by that what happens to the
//! message.

use std::time::SystemTime;

/// What has refused an attempt, if that is a fact in a table and not a fault of the attempt.
#[derive(Clone)]
pub(crate) struct Obstacle {
    pub(crate) kind: ObstacleKind,
    /// Whether a `run` inside the handler has met the obstacle, and the handler has passed its error
    /// on while the effect of no call was in doubt (S5).
    pub(crate) is_of_run: bool,
}

#[derive(Clone)]
pub(crate) enum ObstacleKind {
    /// Another attempt holds the key for the same payload.
    Claim,
    /// The record's fingerprint is that of another payload.
    OtherPayload {
        progress: Progress,
        /// Whether the default comparison has found the difference, and not one that the user has
        /// chosen.
        is_by_default: bool,
    },
    /// A stream has parked the key, so its record is completed although its work is not done.
    ParkedKey,
    /// A version guard has failed in a way that no retry changes (G2, G3).
    FinalGuard,
    /// The two versions of a `put_if_newer` can't be ordered (G4). A retry succeeds only after the
    /// stored item has changed.
    UnorderedVersions,
}

/// How far the other payload has come.
#[derive(Clone)]
pub(crate) enum Progress {
    /// Its attempt holds the key until this time, and has begun no step. If that attempt fails, the
    /// key is free for any payload.
    Claimed {
        #[cfg_attr(not(any(feature = "event", feature = "streams")), allow(dead_code))]
        until: Option<SystemTime>,
    },
    /// It has begun a step, and is not completed.
    HasSteps,
    /// It is completed or parked.
    Completed {
        #[cfg_attr(not(feature = "streams"), allow(dead_code))]
        result: Option<String>,
        /// Whether its record is kept for as long as SQS can keep a message.
        outlasts_queue: bool,
    },
}

impl Obstacle {
    /// Returns an obstacle that the attempt itself has met.
    pub(crate) fn own(kind: ObstacleKind) -> Self {
        Self {
            kind,
            is_of_run: false,
        }
    }

    pub(crate) fn is_final_guard(&self) -> bool {
        matches!(self.kind, ObstacleKind::FinalGuard)
    }

    pub(crate) fn is_unordered_versions(&self) -> bool {
        matches!(self.kind, ObstacleKind::UnorderedVersions)
    }
}
