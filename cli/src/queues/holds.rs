//! The messages that a redrive leaves in the dead-letter queue for a person to decide on.

use super::conflicts::Rival;
use super::forecast::{EXPIRED, LOSES_STEPS, OVERTAKES, WAITING};
use super::notes;
use super::sources::UNKNOWN_SOURCE;
use super::suspicion::Suspicion;
use crate::explain::Topic;
use crate::output::Exit;

/// A held message.
pub(super) struct Hold {
    pub(super) id: String,
    pub(super) reason: Reason,
}

/// Why a message is held.
#[derive(Debug, PartialEq)]
pub(super) enum Reason {
    Conflict(Rival),
    /// An earlier redrive has moved the message with this id, the same key and a different body.
    EarlierRedrive(String),
    /// The record has expired or soon will, so work could be repeated.
    Expired,
    /// The forecast may be wrong.
    Unchecked(Suspicion),
    /// The last attempt for the key was made for a different body.
    KeyInUse,
    /// The message is not done, and the handler would not run for it.
    WouldNotRun(Topic, &'static str),
    /// The message has no room for its original message id, and would lose its record.
    NoRoom,
    /// The move has these risks, and `--accept` does not name the message.
    NeedsAccept(String),
    /// An earlier message of its FIFO message group stays, and is not done.
    Waiting,
    /// The message comes from the queue with this name.
    OtherQueue(String),
    /// The message may come from another queue.
    UnknownSource,
    /// The target queue has rejected the message with this error.
    Rejected(String),
}

impl Reason {
    /// Returns the section of the manual that has the advice. Its name is the reason's code.
    pub(super) fn topic(&self) -> Topic {
        match self {
            Self::Conflict(_) => Topic::Conflict,
            Self::EarlierRedrive(_) => Topic::EarlierRedrive,
            Self::Expired => Topic::Expired,
            Self::Unchecked(suspicion) => suspicion.topic(),
            Self::KeyInUse => Topic::KeyInUse,
            Self::WouldNotRun(topic, _) => *topic,
            Self::NoRoom => Topic::NoRoom,
            Self::NeedsAccept(_) => Topic::NeedsAccept,
            Self::Waiting => Topic::Waiting,
            Self::OtherQueue(_) => Topic::OtherQueue,
            Self::UnknownSource => Topic::UnknownSource,
            Self::Rejected(_) => Topic::Rejected,
        }
    }

    /// Returns the reason as one short sentence.
    pub(super) fn summary(&self) -> String {
        match self {
            Self::Conflict(rival) => rival.summary(false),
            Self::EarlierRedrive(rival) => notes::summary(rival),
            Self::Expired => EXPIRED.to_owned(),
            Self::Unchecked(suspicion) => suspicion.summary(),
            Self::KeyInUse => OVERTAKES.to_owned(),
            Self::WouldNotRun(_, why) => (*why).to_owned(),
            Self::NoRoom => LOSES_STEPS.to_owned(),
            Self::NeedsAccept(risk) => format!("it {risk}"),
            Self::Waiting => WAITING.to_owned(),
            Self::OtherQueue(queue) => format!("it comes from {queue}"),
            Self::UnknownSource => UNKNOWN_SOURCE.to_owned(),
            Self::Rejected(error) => error.clone(),
        }
    }

    /// Returns the exit code that a redrive has at least if it holds a message for this reason.
    pub(super) fn exit(&self) -> Exit {
        match self {
            Self::OtherQueue(_) => Exit::Clean,
            Self::Unchecked(_) | Self::UnknownSource => Exit::Unchecked,
            _ => Exit::Wrong,
        }
    }
}
