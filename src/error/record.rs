//! The errors of an attempt that the record of its key has turned away.

use std::fmt;
use std::time::SystemTime;

use super::{ErrorKind, ObstacleKind};

/// What each text says after it has offered `fingerprint_at` for a mismatch. That method has another
/// scheme, so a correction under an old key would be dropped as a duplicate.
pub(crate) const ENDS_COMPARISON: &str =
    "after which the keys that are already used are no longer compared";

const NO_NEW_KEY: &str = "Do not just resend it with a new key, because that can repeat work. \
    More: docs/outcomes.md#payload_mismatch";

pub(crate) enum RecordError {
    /// Another attempt holds the key, at most until the end of its lease.
    Held {
        until: Option<SystemTime>,
    },
    /// The record's fingerprint is that of another payload.
    OtherPayload {
        progress: Progress,
        compared: Compared,
    },
    ForeignSteps(ForeignSteps),
    /// The record belongs to another owner of this kind (I10).
    OtherOwner(OwnerKind),
    /// A stream has parked the key.
    Parked {
        has_called_others: bool,
    },
    /// The record holds results of steps, but steps are off.
    HoldsSteps,
    TakenOver,
    Deleted,
    /// The item is not a record of this crate, for this reason.
    Unreadable(String),
}

/// How far the other payload has come.
pub(crate) enum Progress {
    /// Its attempt holds the key until this time, and has begun no step. If that attempt fails, the
    /// key is free for any payload.
    Claimed {
        #[cfg_attr(
            not(any(feature = "event", feature = "http", feature = "streams")),
            allow(dead_code)
        )]
        until: Option<SystemTime>,
    },
    /// It has begun a step, and is not completed.
    HasSteps,
    /// It is completed or parked.
    Completed {
        #[cfg_attr(not(feature = "streams"), allow(dead_code))]
        result: Option<String>,
        /// Whether its record is kept for as long as SQS can keep a message.
        outlives_message: bool,
    },
}

/// Which comparison has found that two payloads differ.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compared {
    ByDefault,
    ByChoice,
    /// The caller of a `run` has none of a service's options, and chooses what is compared by the
    /// payload that it passes.
    RunPayload,
}

/// The other work for which steps have run under a key, although no fingerprint shows a difference.
pub(crate) enum ForeignSteps {
    ParkedPayload,
    #[cfg(feature = "event")]
    DetailType,
    #[cfg(feature = "http")]
    Request,
}

/// A kind of owner. A record can have one of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OwnerKind {
    /// The consumer, for a Powertools key, whose record id does not contain the consumer's name.
    Consumer,
    /// The HTTP client, for a `run` inside the handler of its request.
    Client,
}

impl RecordError {
    pub(super) fn kind(&self) -> ErrorKind {
        match self {
            Self::Held { .. } => ErrorKind::InProgress,
            Self::OtherPayload { .. } | Self::ForeignSteps(_) | Self::Parked { .. } => {
                ErrorKind::PayloadMismatch
            }
            Self::OtherOwner(_) => ErrorKind::OtherOwner,
            Self::TakenOver | Self::Deleted => ErrorKind::LeaseLost,
            Self::HoldsSteps | Self::Unreadable(_) => ErrorKind::Store,
        }
    }

    pub(super) fn obstacle(&self) -> Option<ObstacleKind> {
        match self {
            Self::Held { .. } => Some(ObstacleKind::Claim),
            Self::OtherPayload { progress, compared } => Some(match progress {
                Progress::Claimed { .. } => ObstacleKind::OtherClaim,
                Progress::HasSteps => ObstacleKind::OtherSteps,
                Progress::Completed {
                    outlives_message, ..
                } => ObstacleKind::OtherCompleted {
                    outlives_message: *outlives_message,
                    is_by_default: *compared == Compared::ByDefault,
                },
            }),
            Self::ForeignSteps(_) => Some(ObstacleKind::ForeignSteps),
            Self::Parked { .. } => Some(ObstacleKind::ParkedKey),
            Self::OtherOwner(_)
            | Self::HoldsSteps
            | Self::TakenOver
            | Self::Deleted
            | Self::Unreadable(_) => None,
        }
    }
}

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Held { .. } => "another attempt holds the key; call again later",
            Self::OtherPayload { progress, compared } => {
                return write_mismatch(f, progress, *compared);
            }
            Self::ForeignSteps(work) => return work.fmt(f),
            Self::OtherOwner(OwnerKind::Client) => {
                "another HTTP client has used the key of this `run` call, so nothing was written. \
                 If each client has its own work, add the client's id to the key, but only once no \
                 earlier request can be retried (docs/changing.md#change-the-key-or-the-consumer). \
                 If all clients share this work on purpose, pass `CallKey::of_all_clients(key)`. \
                 More: docs/outcomes.md#other_owner"
            }
            Self::OtherOwner(OwnerKind::Consumer) => {
                "another consumer has used this Powertools key, so nothing was written. If two functions \
                 do different work, give each its own prefix. If they do the same work, or you have \
                 renamed the consumer, use the name that the record was written with. Make either change \
                 only once no processed message can arrive again \
                 (docs/changing.md#change-the-key-or-the-consumer). \
                 More: docs/outcomes.md#other_owner"
            }
            Self::Parked { has_called_others: true } => {
                "a stream record with this key was parked and may have called other services, so nothing \
                 was written. Reprocess the parked record, unless that was already done or this payload \
                 needs different calls. More: docs/parking.md#if-you-need-to-correct-the-payload"
            }
            Self::Parked { has_called_others: false } => {
                "a stream record with this key was parked, so nothing was written. Unless it was already \
                 reprocessed, pass the correct payload to `run` with the `redrive_key` of that parked item"
            }
            Self::HoldsSteps => {
                "the record holds results of steps, but steps are off in this function, so nothing was \
                 written. To continue with those results, call `.strict_steps()` on the builder of \
                 `Idempotency` and use `Claim::First`, the default"
            }
            Self::TakenOver => "another attempt took the key over; nothing of this attempt was written",
            Self::Deleted => "the record no longer exists; nothing of this attempt was written",
            Self::Unreadable(problem) => {
                return write!(
                    f,
                    "the record of this key was edited, or not written by this crate: {problem}; nothing \
                     was written. Repair the item, because if you delete it, the handler and its steps run \
                     again. If other code writes such items, give the records their own table, but only \
                     once no earlier message can arrive again. \
                     More: docs/changing.md#change-the-key-or-the-consumer"
                );
            }
        })
    }
}

fn write_mismatch(
    f: &mut fmt::Formatter<'_>,
    progress: &Progress,
    compared: Compared,
) -> fmt::Result {
    let has_steps = matches!(progress, Progress::HasSteps);
    let advice = match compared {
        Compared::ByDefault if has_steps => {
            return write!(
                f,
                "a different payload has begun a step under this key, so nothing was written. Let \
                 that first payload finish. A copy that differs only in fields that your handler's \
                 type does not read is then a duplicate, except in a pipe. {NO_NEW_KEY}"
            );
        }
        Compared::ByDefault => {
            "leave it out with `fingerprint_except`, which helps only later keys, and only for a JSON \
             field that your handler's type reads. Otherwise the producer has reused the key, or a \
             deployment has changed that type"
        }
        Compared::ByChoice => {
            // Steps continue only with the first payload, whatever the service compares later.
            let first = if has_steps {
                "deliver the first payload again to finish its steps, and "
            } else {
                ""
            };
            &format!(
                "{first}compare fewer fields with `fingerprint_at`, {ENDS_COMPARISON}; otherwise fix the \
                 producer that reuses the key"
            )
        }
        Compared::RunPayload => {
            "give `run` the payload with which the key was first used, and leave that field out of \
             the payloads of new keys. If a deployment has changed the payload's type, see \
             docs/run.md#if-the-payload-changes. Otherwise fix the code that reuses the key"
        }
    };
    write!(
        f,
        "this key was already used with a different payload, so nothing was written. If only a \
         timestamp or trace id differs, {advice}. {NO_NEW_KEY}"
    )
}

impl fmt::Display for ForeignSteps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ParkedPayload => f.write_str(
                "the parked record may have called other services for a different payload, so \
                 nothing was written. Pass the `payload` of the parked item unchanged, or pass \
                 `&()` if your correction does not change the arguments of those calls. More: \
                 docs/parking.md#if-you-need-to-correct-the-payload",
            ),
            #[cfg(feature = "event")]
            Self::DetailType => write!(
                f,
                "an event with a different `detail-type` has already run steps under this key, so \
                 the handler did not run. If the two events are different operations, save this one, \
                 because it becomes a duplicate once the first is completed, and give each its own \
                 key only when no processed event can arrive again \
                 (docs/changing.md#change-the-key-or-the-consumer). If they are the same operation, \
                 name the fields to compare with `fingerprint_at`, {ENDS_COMPARISON}"
            ),
            #[cfg(feature = "http")]
            Self::Request => f.write_str(
                "a different request has already run steps under this key, so the handler did not run",
            ),
        }
    }
}
