//! The reasons why the function may decide otherwise than the command predicts.

use crate::explain::Topic;

const ONE_DETAIL_TYPE: &str = "only one of the two bodies with its key has a `detail-type`: check --envelope, or compare by hand";

/// The reason why a message is `unchecked`.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Suspicion {
    /// The record of a call to `run` with the message's key can't be read.
    UnreadableRun,
    /// A call to `run` with the message's key is in progress.
    HeldRun,
    /// The message has `OriginalMessageId`, which may or may not be its own former id.
    TwoIds,
    /// The record's fingerprint was made with other settings. Holds the matching options, if there
    /// are any.
    Uncompared(Option<String>),
    /// The record has the default fingerprint, and either the message or the record has no
    /// `detail-type`, while the other has one.
    OneDetailType,
    /// `--fingerprint-at` asks for a comparison, but the record has no fingerprint.
    NoFingerprint,
    /// The message's key depends on the envelope, and `--envelope` was not passed.
    TwoKeys,
    /// The message has a record only with a different envelope than `--envelope` names.
    OtherEnvelope,
    /// The message's steps were saved with the envelope of this name.
    EnvelopeOfSteps(String),
}

impl Suspicion {
    /// Returns the section of the manual that has the advice.
    pub(super) fn topic(&self) -> Topic {
        match self {
            Self::UnreadableRun | Self::HeldRun => Topic::RunRecord,
            Self::TwoIds => Topic::OriginalId,
            Self::Uncompared(_) | Self::OneDetailType | Self::NoFingerprint => Topic::Fingerprint,
            Self::TwoKeys | Self::OtherEnvelope | Self::EnvelopeOfSteps(_) => Topic::Envelope,
        }
    }

    /// Returns a short description for the printed output.
    pub(super) fn summary(&self) -> String {
        match self {
            Self::UnreadableRun => {
                "the record of a call to `run` with its key can't be read".into()
            }
            Self::HeldRun => "a call to `run` with its key is in progress".into(),
            Self::TwoIds => {
                "it has `OriginalMessageId`, so its key depends on --original-id".into()
            }
            Self::Uncompared(Some(options)) => format!("its record was written with {options}"),
            Self::Uncompared(None) => {
                "its record has an unknown kind of fingerprint, so compare by hand".into()
            }
            Self::OneDetailType => ONE_DETAIL_TYPE.into(),
            Self::NoFingerprint => {
                "key only: the record has no fingerprint, so compare by hand".into()
            }
            Self::TwoKeys => {
                "its key depends on the envelope: pass the function's --envelope, even none".into()
            }
            Self::OtherEnvelope => {
                "it has a record only under another envelope: correct --envelope".into()
            }
            Self::EnvelopeOfSteps(name) => format!("its steps were saved with --envelope {name}"),
        }
    }

    /// Returns the text with its advice, for the output of `replay-check --json`.
    pub(super) fn in_json(&self) -> String {
        const UNCOMPARED: &str = "the payload was not compared with that of its record";
        match self {
            Self::UnreadableRun => "the record of a `run` under its key can't be read, so its work may be repeated: \
                see `show`"
                .into(),
            Self::HeldRun => "a `run` under its key is in progress, perhaps for another payload: wait until that is \
                done"
                .into(),
            Self::TwoIds => "it has `OriginalMessageId`, but no identity. If a function of an earlier version has \
                sent it here, pass --original-id use, or its calls are repeated. If a producer or handler has set \
                the attribute, pass --original-id ignore, or other messages get its key"
                .into(),
            Self::Uncompared(Some(options)) => format!(
                "{UNCOMPARED}: pass {options}, but only if the function still has these settings: others hide \
                 conflicts. If it has changed them, compare by hand; `redrive --accept ID` then moves it if it would \
                 continue recorded steps. If `show` says `given up` without steps, and no other payload waits for \
                 the key, `forget --unfinished` the record instead"
            ),
            Self::Uncompared(None) => format!(
                "{UNCOMPARED}: another tool, version or source has made its fingerprint, so compare by hand"
            ),
            Self::OneDetailType => format!("{UNCOMPARED}: {ONE_DETAIL_TYPE}"),
            Self::NoFingerprint => "key only: the record has no fingerprint, so compare by hand".into(),
            Self::TwoKeys => "it has one key in its envelope and another in its payload: pass the function's \
                --envelope, even none"
                .into(),
            Self::OtherEnvelope => "it has a record only under another envelope than the one you named: correct \
                --envelope. If you have named the function's, pass --trust-options"
                .into(),
            Self::EnvelopeOfSteps(name) => {
                format!("its steps were recorded with another envelope: pass --envelope {name}")
            }
        }
    }
}
